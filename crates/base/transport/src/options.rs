//! Settings of the client side.

use crate::Incarnations;
use isotherm_types::NodeId;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// Settings of [`Peers`](crate::Peers).
#[derive(Debug, Clone)]
pub struct PeersOptions {
    /// Id of the cluster. 0 while it is not known: the other side then does not check it.
    pub cluster: Arc<AtomicU64>,
    /// Node id of this process.
    pub from: NodeId,
    /// The known incarnations of this process and of the others.
    pub incarnations: Incarnations,
}
