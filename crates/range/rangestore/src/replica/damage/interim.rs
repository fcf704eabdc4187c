//! A damaged replica as the interim leader of its range (ADR 0068).
//!
//! Raft gives no vote to a shorter log. If the intact replicas lack entries that only damaged ones have, one of those has to
//! lead. It serves nothing: it replicates its log, and transfers the leadership (`store/admin/remove_lossy_replica.rs`).

use crate::replica::{Instance, Replica, WakeReason};
use bytes::Bytes;
use isotherm_types::fault;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// An interim leader resigns after this number of election timeouts.
const ELECTION_TIMEOUTS_MAX: u64 = 4;

/// What a damaged replica knows about the elections of its range.
#[derive(Default)]
pub(super) struct Interim {
    /// Since the last campaign, a candidate has asked for a vote that it can get only with entries of this log.
    is_needed: AtomicBool,
    /// Set for good by the first campaign, because the replica stays damaged.
    has_campaigned: AtomicBool,
    /// When the last campaign began; `None` after a resignation.
    began: Mutex<Option<Instant>>,
}

impl Replica {
    /// Notes whether the candidate of the pre-vote `request` needs an interim leader.
    pub(in crate::replica) fn note_pre_vote(&self, instance: &Instance, request: &Bytes) {
        if self.is_damaged() && instance.can_complete_log_of(request) {
            self.damage.interim.is_needed.store(true, Ordering::Release);
        }
    }

    /// Whether any leadership of this replica is an interim one.
    pub(crate) fn is_interim(&self) -> bool {
        self.damage.interim.has_campaigned.load(Ordering::Acquire)
    }

    /// The first entry that this replica could pass on as an interim leader; `None` if it cannot be one.
    pub(in crate::replica) fn interim_from(&self) -> Option<u64> {
        let instance =
            self.instance().filter(|_| self.is_damaged() && !self.is_voting_disabled())?;
        Some(instance.log.first_index().max(1))
    }

    /// Campaigns if a candidate needs an interim leader, and returns whether it did. The pre-vote protects a leader that
    /// was elected meanwhile.
    pub(crate) async fn campaign_as_interim(&self) -> bool {
        let (Some(instance), interim) = (self.instance(), &self.damage.interim) else {
            return false;
        };
        if !interim.is_needed.swap(false, Ordering::AcqRel)
            || self.is_voting_disabled()
            || instance.withholds_votes()
            || instance.leadership().is_some()
            || fault!(NoInterimLeader)
        {
            return false;
        }
        interim.has_campaigned.store(true, Ordering::Release);
        *interim.began.lock() = Some(Instant::now());
        self.wake(WakeReason::Asked);
        tracing::info!(range_id = %self.range, replica_id = %self.id, "a damaged replica campaigns, to pass its log to an intact one");
        instance.campaign().await.is_ok()
    }

    /// Ends an interim leadership that has found no successor in time. Its heartbeats would keep a replica from being elected
    /// that it cannot transfer to, and a recovery from seeing that the range is lost.
    pub(crate) async fn resign_if_overdue(&self) {
        let Some(instance) = self.instance().filter(|one| one.leadership().is_some()) else {
            return;
        };
        let limit = Duration::from_millis(self.ctx.timing.election_max_ms * ELECTION_TIMEOUTS_MAX);
        let overdue = self.damage.interim.began.lock().take_if(|began| began.elapsed() > limit);
        if overdue.is_some() {
            tracing::warn!(range_id = %self.range, replica_id = %self.id, "a damaged replica resigns: no intact one has taken over");
            // openraft has no call to step down. The supervision builds a new instance, which starts as a follower.
            instance.shutdown().await;
        }
    }
}
