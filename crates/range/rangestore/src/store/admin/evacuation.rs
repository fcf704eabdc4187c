//! Moves leaderships away from a node that refuses writes while other nodes would accept them.
//!
//! A leader with a full disk, or without a connection to the meta service, still sends heartbeats, so no follower starts
//! an election. Its leaderships stay if the other nodes refuse writes as well: it still serves reads.

use super::RangeAdmin;
use crate::context::{FreeSpace, StoreMethod};
use bytes::Bytes;
use futures::future::join_all;
use isotherm_types::{NodeId, fault};
use std::collections::BTreeSet;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Consecutive checks that must find a better node. Nodes connect to a new leader of the meta service at different times.
const CHECKS_MIN: u32 = 3;
const CALL_TIMEOUT: Duration = Duration::from_millis(500);
/// Time for transfers until the next check.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

impl RangeAdmin {
    /// Transfers the leaderships of this node whenever it has refused writes for some seconds, to nodes that accept them.
    /// Runs until it is dropped.
    pub async fn evacuate_while_writes_are_refused(&self) {
        let mut checks = 0_u32;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let targets = self.evacuation_targets().await;
            checks = if targets.is_empty() { 0 } else { checks.saturating_add(1) };
            if checks == CHECKS_MIN {
                tracing::warn!(?targets, "this node refuses writes: transferring its leaderships");
            }
            if checks >= CHECKS_MIN && !fault!(NoEvacuation) {
                self.transfer_all(Some(&targets), TRANSFER_TIMEOUT).await;
            }
        }
    }

    /// The nodes that follow a leader on this node and accept writes. Empty if this node accepts writes itself.
    async fn evacuation_targets(&self) -> BTreeSet<NodeId> {
        let (ctx, mut nodes) = (&self.ctx, BTreeSet::new());
        if ctx.free_space() == FreeSpace::Enough && !ctx.oracle.is_down() {
            return nodes;
        }
        for replica in self.replicas.all() {
            if replica.leadership().is_some() {
                nodes.extend(replica.descriptor().voters().map(|voter| voter.node));
            }
        }
        nodes.remove(&ctx.node);
        let requests = nodes.into_iter().map(|node| async move {
            let header = StoreMethod::AcceptsWrites.to_node();
            ctx.sender.call(node, header, Bytes::new(), CALL_TIMEOUT).await.is_ok().then_some(node)
        });
        join_all(requests).await.into_iter().flatten().collect()
    }
}
