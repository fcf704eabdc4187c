//! Replicas that lost log entries which they had acknowledged, or that cannot be read.
//!
//! A leader keeps the set of such followers until they are removed from the range. A replica that is itself
//! one of them may have forgotten votes as well: it takes no part in elections.

use super::{DAMAGED, LOG_LOSS};
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_types::{ReplicaDescriptor, ReplicaId};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Replica {
    /// Called when a follower lacks entries that it had acknowledged: it is removed and rebuilt.
    pub(crate) fn note_log_loss(self: &Arc<Self>, follower: ReplicaId) {
        let why = "a replica lost log entries that it had acknowledged: its disk dropped synced \
                   data, or is an older copy; it is removed and rebuilt";
        self.mark_lossy(follower, LOG_LOSS, why);
    }

    /// Called when a follower has reported that it cannot be read: it is removed and rebuilt.
    pub(crate) fn note_reported_damage(self: &Arc<Self>, follower: ReplicaId) {
        let why = "a replica cannot be read: have the disk of its node checked; it is removed and \
                   rebuilt";
        self.mark_lossy(follower, DAMAGED, why);
    }

    fn mark_lossy(self: &Arc<Self>, follower: ReplicaId, kind: u8, why: &str) {
        {
            let mut lossy = self.damage.lossy.lock();
            if let Some(known) = lossy.get_mut(&follower) {
                // A lost log counts for more, because it makes votes and acknowledgements invalid.
                *known = kind.min(*known);
                return;
            }
            lossy.insert(follower, kind);
        }
        metrics::counter!(names::REPLICAS_LOST).increment(1);
        let node = self.descriptor().replica(follower).map(|r| r.node);
        tracing::error!(
            range_id = %self.range,
            replica_id = %follower,
            node_id = node.map(tracing::field::display),
            "{why}"
        );
        if let Some(host) = self.host() {
            host.reconcile_lossy(self);
        }
    }

    /// Whether `follower` lost entries that it had acknowledged to this leader, or cannot be read.
    pub(crate) fn is_lossy(&self, follower: ReplicaId) -> bool {
        self.damage.lossy.lock().contains_key(&follower)
    }

    /// Whether any follower is lossy.
    pub(crate) fn has_lossy(&self) -> bool {
        !self.damage.lossy.lock().is_empty()
    }

    /// Whether all lossy followers have kept their logs, so that their votes and acknowledgements are valid.
    pub(crate) fn are_lossy_only_damaged(&self) -> bool {
        self.damage.lossy.lock().values().all(|kind| *kind == DAMAGED)
    }

    /// Number of lossy followers.
    pub(in crate::replica) fn lossy_count(&self) -> usize {
        self.damage.lossy.lock().len()
    }

    /// The lossy members of the range. Forgets those that are not members any more.
    pub(crate) fn lossy_members(&self) -> Vec<ReplicaDescriptor> {
        let descriptor = self.descriptor();
        let mut lossy = self.damage.lossy.lock();
        lossy.retain(|id, _| descriptor.replica(*id).is_some());
        lossy.keys().filter_map(|id| descriptor.replica(*id)).copied().collect()
    }

    /// Called when `follower` was removed from the range, or must keep its vote.
    pub(crate) fn forget_lossy(&self, follower: ReplicaId) {
        self.damage.lossy.lock().remove(&follower);
    }

    /// Whether the intact voters other than `lossy` are a quorum of every set that votes.
    pub(crate) async fn has_quorum_without(&self, lossy: ReplicaId) -> bool {
        let sets = {
            let state = self.state.lock().await;
            state.applied.membership.membership().get_joint_config().clone()
        };
        let others = self.damage.lossy.lock();
        let is_intact = |id: &&u64| **id != lossy.get() && !others.contains_key(&ReplicaId(**id));
        sets.iter().all(|set| {
            !set.contains(&lossy.get()) || set.iter().filter(is_intact).count() > set.len() / 2
        })
    }

    /// Whether the replica takes no part in elections, because it lost a part of its log.
    pub(crate) fn is_voting_disabled(&self) -> bool {
        self.damage.is_voting_disabled.load(Ordering::Acquire)
    }

    /// Excludes the replica from elections.
    pub(crate) fn set_voting_disabled(&self) {
        self.damage.is_voting_disabled.store(true, Ordering::Release);
        self.ctx.wakes.note(self.range);
        if let Some(instance) = self.instance() {
            instance.set_elections(false);
        }
    }

    /// Lets the replica take part in elections again.
    pub(crate) fn set_voting_enabled(&self) {
        self.damage.is_voting_disabled.store(false, Ordering::Release);
        // While votes are withheld after a start, the task that ends this period enables elections.
        let instance = self.instance().filter(|i| !i.withholds_votes());
        if let Some(instance) = instance.filter(|_| self.may_lead()) {
            instance.set_elections(true);
        }
    }

    /// Counts `follower` as lossy, without having it removed.
    #[cfg(test)]
    pub fn count_as_lossy(&self, follower: ReplicaId) {
        self.damage.lossy.lock().insert(follower, LOG_LOSS);
    }
}
