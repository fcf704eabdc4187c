//! Identity of the process that owns a data directory.

use isotherm_types::{ClusterId, NodeId, RaftTiming};
use serde::{Deserialize, Serialize};

/// Assigned by the cluster once and never changed: a directory belongs to one node of one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// Cluster of the process.
    pub cluster: ClusterId,
    /// Id of the node, or of the member of the meta service.
    pub node: NodeId,
    /// Timing of its Raft groups, fixed at bootstrap.
    pub timing: RaftTiming,
}
