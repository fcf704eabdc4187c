//! Administration of ranges: splits, merges, changes of the members and of the leader.

mod change_members;
mod checksum;
mod evacuation;
mod merge;
mod remove_lossy_replica;
mod shortage;
mod split;
mod transfer_leader;

pub use remove_lossy_replica::{
    disable_voting, enable_voting, known_voters, spawn_lossy_reconciliation, take_log_loss_report,
};

use super::replica_table::ReplicaTable;
use crate::context::StoreContext;
use std::sync::Arc;

/// Administers the ranges of a node. Most requests succeed only on the node of the leader.
#[derive(Clone)]
pub struct RangeAdmin {
    pub(super) ctx: Arc<StoreContext>,
    pub(super) replicas: Arc<ReplicaTable>,
}
