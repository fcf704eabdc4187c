//! A handle of a log for components that do not write entries.

use super::state::Shared;
use crate::types::{CommittedLeaderId, LogId};
use openraft::vote::RaftLeaderId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// A handle of one log, for the consensus instance that owns the log.
#[derive(Clone)]
pub struct LogView {
    shared: Arc<Shared>,
}

impl LogView {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    /// Index up to which the log is durable on this node. Entries that were recovered at the start, or purged
    /// because a snapshot covers them, count as durable. The index falls when uncommitted entries are
    /// truncated.
    pub fn flushed(&self) -> watch::Receiver<u64> {
        self.shared.flushed.subscribe()
    }

    /// Cancelled when a provisional entry is withdrawn. The log is closed then, and the instance has to be replaced.
    pub fn withdrawn(&self) -> CancellationToken {
        self.shared.withdrawn.clone()
    }

    /// Whether entries wait for their sync.
    pub fn has_unflushed(&self) -> bool {
        let last = self.shared.state.lock().last;
        last.is_some_and(|last| last.index > *self.shared.flushed.borrow())
    }

    /// Whether a part of the log could not be read.
    pub fn is_damaged(&self) -> bool {
        self.shared.is_damaged.load(Ordering::Acquire)
    }

    /// Whether the newest vote of this replica is for `leader`.
    pub fn has_voted_for(&self, leader: CommittedLeaderId) -> bool {
        self.voted_for() == Some(leader)
    }

    /// The candidate of the newest vote of this replica.
    pub(crate) fn voted_for(&self) -> Option<CommittedLeaderId> {
        self.shared.state.lock().vote.map(|vote| vote.leader_id.to_committed())
    }

    /// Whether a log that ends with `other` is behind this one, and needs none of the purged entries.
    pub(crate) fn can_complete(&self, other: Option<LogId>) -> bool {
        let state = self.shared.state.lock();
        state.purged <= other && other < state.last
    }

    /// Index of the last entry, synced or not; `None` if there never was one.
    pub(crate) fn last_index(&self) -> Option<u64> {
        self.shared.state.lock().last.map(|id| id.index)
    }

    /// Index of the first entry, or of the next one if the log is empty.
    pub fn first_index(&self) -> u64 {
        self.shared.state.lock().first_index()
    }

    /// The last index up to which entries can be purged, so that at least about `keep_bytes` are left and no
    /// entry above `durable` is purged. `None` if nothing can be purged.
    pub fn purgeable(&self, durable: u64, keep_bytes: u64) -> Option<u64> {
        let state = self.shared.state.lock();
        let upto = state.sizes.index_before(keep_bytes)?.min(durable);
        (upto >= state.first_index() && upto > 0).then_some(upto)
    }

    /// Refuses all further writes of the instance. After this returns, the instance submits nothing to the
    /// engine.
    pub fn close(&self) {
        self.shared.state.lock().closed = true;
    }
}
