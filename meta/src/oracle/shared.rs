//! What the handle and the tasks of the oracle share.

use super::issuer::Issuer;
use crate::state::MetaState;
use isotherm_raft::Group;
use isotherm_types::{FaultSet, NodeId};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// State that the tasks of the oracle share.
pub(super) struct Shared {
    pub(super) me: NodeId,
    pub(super) group: Arc<Group<MetaState>>,
    pub(super) issuer: Mutex<Issuer>,
    pub(super) faults: FaultSet,
    /// Wakes the extender before the window is due to be extended.
    pub(super) extension_requested: Notify,
    /// Changes with every extension, and when this member does not lead. Requests wait for that.
    pub(super) extended: watch::Sender<u64>,
}
