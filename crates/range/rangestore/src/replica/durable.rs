//! Which part of the applied state is durable without the log, and purging the log up to there.

use super::Replica;
use crate::context::StoreContext;
use isotherm_rangestate::state::AppliedState;
use isotherm_storage::LocalKey;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use std::io;
use std::sync::atomic::Ordering;

/// The applied state that survives a crash without the log.
pub fn durable_state(ctx: &StoreContext, range: RangeId) -> io::Result<Option<AppliedState>> {
    let row = ctx.data.durable_local(&LocalKey::Applied(range)).map_err(io::Error::other)?;
    row.map(|bytes| AppliedState::decode(&bytes)).transpose().map_err(io::Error::other)
}

impl Replica {
    /// Index of the last applied entry.
    pub fn applied_index(&self) -> u64 {
        *self.applied.borrow()
    }

    /// Index up to which the applied state survives a crash without the log.
    pub fn durable_index(&self) -> u64 {
        self.durable.load(Ordering::Acquire)
    }

    /// Called after a flush: reads from disk what it made durable. Blocking.
    pub(crate) fn update_durable_index(&self) {
        match durable_state(&self.ctx, self.range) {
            Ok(state) => {
                let index = state.map_or(0, |s| s.index());
                self.durable.store(index, Ordering::Release);
            }
            Err(error) => {
                tracing::error!(range_id = %self.range, error = %error, "cannot read the durable state");
            }
        }
    }

    /// On the leader: the index up to which all members have the log, learners included. `None` if one of them has
    /// not acknowledged anything yet, as during its first snapshot.
    pub(crate) fn replicated_index(&self) -> Option<u64> {
        let (instance, mut index) = (self.instance()?, self.applied_index());
        let status = instance.status();
        for (id, _) in status.membership().nodes() {
            if *id != self.id.get() {
                index = index.min(status.matched_index(ReplicaId(*id))?);
            }
        }
        status.is_leader().then_some(index)
    }

    /// The node of the leader, if this log has entries that only other members can need.
    pub(crate) fn leader_to_ask_for_purge(&self) -> Option<NodeId> {
        let instance = self.instance()?;
        instance.log.purgeable(self.durable_index(), 0)?;
        let leader = instance.leader()?;
        self.descriptor().replica(leader).map(|host| host.node)
    }

    /// Purges the durable entries up to `replicated`. It can take a second call, after the snapshot that the first one
    /// requests was built.
    pub(crate) async fn purge_replicated(&self, replicated: u64) {
        let Some(instance) = self.instance() else { return };
        let Some(upto) = instance.log.purgeable(self.durable_index().min(replicated), 0) else {
            return;
        };
        instance.purge_log(upto).await;
    }

    /// Whether a follower was sent a snapshot, and had not caught up at the last purge.
    pub(crate) fn has_catch_ups(&self) -> bool {
        !self.catch_ups().is_empty()
    }

    /// Purges the log up to the durable index, except for `keep_bytes` that are kept for slow followers, or up to
    /// `catch_up_bytes` for those that were sent a snapshot.
    pub(crate) async fn purge_log(&self, keep_bytes: u64, catch_up_bytes: u64) {
        let Some(instance) = self.instance() else { return };
        let purgeable = |keep| instance.log.purgeable(self.durable_index(), keep).unwrap_or(0);
        let matched = |follower| {
            instance.leadership()?;
            self.descriptor().replica(follower)?;
            Some(instance.matched_index(follower).unwrap_or(0))
        };
        let unneeded = self.catch_ups().purgeable(purgeable(keep_bytes), matched);
        let upto = unneeded.max(purgeable(catch_up_bytes));
        if upto < instance.log.first_index().max(1) {
            return;
        }
        // This builds a snapshot, which consists of metadata only and has the durable id.
        instance.purge_log(upto).await;
    }
}
