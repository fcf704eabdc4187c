//! Health of the node for load balancers, the service manager and clients.

use crate::heartbeat::HeartbeatState;
use futures::future::BoxFuture;
use isotherm_rangestore::Store;
use isotherm_telemetry::Health;
use isotherm_transport::{DOUBTFUL_CLOCK, MetaLink};
use isotherm_types::NodeId;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

/// The state from which the health checks respond.
pub struct NodeHealth {
    pub state: Arc<HeartbeatState>,
    /// Empty until the replicas run.
    pub store: OnceLock<Arc<Store>>,
    /// Empty until the first registration of a new node.
    pub node: OnceLock<NodeId>,
    meta: Arc<MetaLink>,
}

impl NodeHealth {
    pub fn new(meta: Arc<MetaLink>, node: Option<NodeId>) -> Self {
        let node = node.map_or_else(OnceLock::new, OnceLock::from);
        Self { state: Arc::default(), store: OnceLock::new(), node, meta }
    }
}

impl Health for NodeHealth {
    fn alive(&self) -> Result<(), String> {
        Ok(())
    }

    fn can_stop(&self, reserves: bool) -> BoxFuture<'_, Result<(), String>> {
        match self.node.get() {
            Some(node) => Box::pin(self.meta.can_node_stop(*node, reserves)),
            // It has no replicas.
            None => Box::pin(async { Ok(()) }),
        }
    }

    fn ready(&self) -> Result<(), String> {
        // Not ready before the listener closes, so that clients stop sending requests to this node.
        if self.state.draining.load(Ordering::Acquire) {
            return Err("stopping".to_owned());
        }
        let is_connected = self.state.connected.load(Ordering::Acquire);
        if !is_connected && self.meta.waits_for_clock() {
            return Err(DOUBTFUL_CLOCK.to_owned());
        }
        let Some(store) = self.store.get() else {
            return Err("starting: waiting for the meta service".to_owned());
        };
        if !is_connected {
            return Err("the meta service does not respond".to_owned());
        }
        if !self.state.complete.load(Ordering::Acquire) {
            return Err("waiting for the first ranges of the cluster".to_owned());
        }
        let replicas = store.replicas();
        let leaderless = replicas.iter().filter(|r| r.leader_replica.is_none()).count();
        if leaderless > 0 {
            let all = replicas.len();
            return Err(format!("{leaderless} of {all} ranges here have no leader yet"));
        }
        Ok(())
    }
}
