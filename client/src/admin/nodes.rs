//! The nodes of a cluster, and what the operator wants them to do.

use super::Admin;
use super::meta_calls::Effect;
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

words! {
    /// The state of a node, as the meta service sees it.
    pub enum NodeState {
        /// The node sends heartbeats.
        Up = "up",
        /// The node sends heartbeats, but accepts no writes because its disk is nearly full.
        ReadOnly = "read-only",
        /// The node has registered and has not sent a heartbeat yet.
        Joining = "joining",
        /// The node sends no heartbeats.
        Down = "down",
        /// The leader of the meta service is new and has not heard of the node yet.
        Unknown = "unknown",
        /// The node was removed from the cluster for good.
        Decommissioned = "decommissioned",
    }
}

words! {
    /// The state that the operator wants a node to be in.
    pub enum NodeIntent {
        /// The node has replicas and leads ranges.
        Active = "active",
        /// The node leads no ranges; its replicas stay.
        Draining = "draining",
        /// The replicas of the node are moved to other nodes.
        Decommissioning = "decommissioning",
        /// The node has no replicas left, and can never register again. Set by the cluster.
        Decommissioned = "decommissioned",
    }
}

/// The status of one node in the meta service.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeStatus {
    /// Id of the node.
    pub id: NodeId,
    /// Advertised gRPC address.
    pub address: String,
    /// Advertised address of the HTTP server (health and metrics).
    pub http_address: String,
    /// Current state.
    pub state: NodeState,
    /// The state set by the operator.
    pub intent: NodeIntent,
    /// Number of replicas on the node.
    pub replicas: u64,
    /// Number of ranges that the node leads.
    pub leaders: u64,
    /// Location labels that the scheduler uses for placement.
    pub labels: BTreeMap<String, String>,
    /// Time since the last heartbeat.
    pub last_heartbeat: Duration,
    /// Size of the disk.
    pub disk_total_bytes: u64,
    /// Free space on the disk.
    pub disk_free_bytes: u64,
    /// CPU that the process uses, in cores.
    pub load: f64,
    /// CPU that the process may use, in cores.
    pub capacity_cores: f64,
    /// Software version.
    pub version: String,
}

impl From<pb::NodeStatus> for NodeStatus {
    fn from(node: pb::NodeStatus) -> Self {
        Self {
            id: NodeId(node.id),
            address: node.address,
            http_address: node.http_address,
            state: node.state.into(),
            intent: node.intent.into(),
            replicas: node.replicas,
            leaders: node.leaders,
            labels: node.labels.into_iter().collect(),
            last_heartbeat: Duration::from_millis(node.last_heartbeat_ms_ago),
            disk_total_bytes: node.disk_total_bytes,
            disk_free_bytes: node.disk_free_bytes,
            load: node.load,
            capacity_cores: node.capacity_cores,
            version: node.version,
        }
    }
}

impl Admin<'_> {
    /// Every node.
    pub async fn nodes(&self) -> Result<Vec<NodeStatus>, ClientError> {
        let nodes = self.read_meta().list_nodes(pb::ListNodesRequest {}).await?.nodes;
        Ok(nodes.into_iter().map(NodeStatus::from).collect())
    }

    /// Sets the intended state of a node. Does not wait until the node has reached it. Fails with
    /// [`crate::ErrorKind::Invalid`] for an intent that only the cluster sets.
    pub async fn set_intent(&self, node: NodeId, intent: NodeIntent) -> Result<(), ClientError> {
        self.send_intent(node, intent, false).await
    }

    /// Sets [`NodeIntent::Decommissioning`] even if the ranges need the node to survive the loss of a zone, which
    /// [`Self::set_intent`] refuses.
    pub async fn decommission_at_zone_risk(&self, node: NodeId) -> Result<(), ClientError> {
        self.send_intent(node, NodeIntent::Decommissioning, true).await
    }

    async fn send_intent(
        &self,
        node: NodeId,
        intent: NodeIntent,
        allows_zone_risk: bool,
    ) -> Result<(), ClientError> {
        let request = pb::SetIntentRequest {
            node_id: node.get(),
            intent: intent.to_string(),
            allows_zone_risk,
        };
        self.change_meta(Effect::Repeatable).set_intent(request).await.map(drop)
    }

    /// Runs the checks of [`Self::set_intent`] for [`NodeIntent::Decommissioning`], and changes nothing. Fails with
    /// [`crate::ErrorKind::Condition`] if the replicas of the node cannot move, or if the software of the meta leader
    /// has no such check.
    pub async fn check_decommission(&self, node: NodeId) -> Result<(), ClientError> {
        self.send_check(node, false).await
    }

    /// Like [`Self::check_decommission`], for [`Self::decommission_at_zone_risk`].
    pub async fn check_decommission_at_zone_risk(&self, node: NodeId) -> Result<(), ClientError> {
        self.send_check(node, true).await
    }

    async fn send_check(&self, node: NodeId, allows_zone_risk: bool) -> Result<(), ClientError> {
        let intent = "check-decommissioning".to_owned();
        let request = pb::SetIntentRequest { node_id: node.get(), intent, allows_zone_risk };
        self.read_meta().set_intent(request).await.map(drop)
    }
}
