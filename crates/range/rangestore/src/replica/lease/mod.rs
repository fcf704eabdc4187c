//! When a leader may serve requests: how its leadership is confirmed, and what suspends its lease.

mod confirm;
mod read_index;
mod vote_quorum;

pub use read_index::Ensured;

use super::{Instance, Replica};
use confirm::Confirmed;
use isotherm_types::ReplicaId;
use parking_lot::Mutex;
use read_index::ReadIndex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Lease state of one replica.
#[derive(Default)]
pub struct Lease {
    read_index: Mutex<ReadIndex>,
    /// The last confirmation by votes.
    confirmed: Mutex<Option<Confirmed>>,
    /// Set before leadership is transferred. From then on the leader neither reads under its lease nor
    /// proposes.
    transferring: AtomicBool,
    /// Number of events after which a read needs a round of the read index, even with a lease.
    breaks: AtomicU64,
    /// Set while the disk is stalled and another replica was asked to lead: it may do so already.
    yielded: AtomicBool,
    /// The last term in which openraft was told to transfer the leadership. Terms of leaders begin at 1.
    handed_over_term: AtomicU64,
}

/// Marks a running transfer, during which the leader neither reads nor proposes. On drop the leader serves
/// again, unless openraft has already begun the transfer: then it stops itself until the next election.
pub struct TransferGuard(Arc<Replica>);

impl Drop for TransferGuard {
    fn drop(&mut self) {
        self.0.lease.transferring.store(false, Ordering::Release);
    }
}

/// Stops a leader from serving requests while its disk is stalled. On drop it serves again, unless the guard
/// was committed.
pub struct YieldGuard(Option<Arc<Replica>>);

impl YieldGuard {
    /// Another replica was asked to lead: this one serves nothing before [`Replica::serve_again`].
    pub fn commit(mut self) {
        self.0 = None;
    }
}

impl Drop for YieldGuard {
    fn drop(&mut self) {
        if let Some(replica) = &self.0 {
            replica.serve_again();
        }
    }
}

impl Replica {
    /// Whether this leader serves no requests, because another replica is about to lead.
    pub(crate) fn is_transferring(&self) -> bool {
        self.lease.transferring.load(Ordering::Acquire) || self.has_yielded() || self.is_interim()
    }

    /// Stops serving for a transfer of the leadership. `None` if a transfer is already running.
    pub(crate) fn begin_transfer(self: &Arc<Self>) -> Option<TransferGuard> {
        let was_running = self.lease.transferring.swap(true, Ordering::AcqRel);
        self.break_lease();
        self.end_delays();
        (!was_running).then(|| TransferGuard(self.clone()))
    }

    /// The successor needs the whole log, and its readers cannot reach the steps that are deferred here.
    fn end_delays(&self) {
        self.intents.note_met();
        if let Some(instance) = self.instance() {
            instance.hurry_followers();
        }
    }

    /// Tells openraft to transfer the leadership of `term` to `target`. Returns `false` if that leadership has ended:
    /// openraft would transfer a later one instead, for which the caller has checked nothing.
    pub(crate) async fn hand_over(
        &self,
        instance: &Instance,
        term: u64,
        target: ReplicaId,
    ) -> bool {
        let leads = instance.leadership().is_some_and(|now| now.term == term);
        if !leads || !instance.transfer_leader(target).await {
            return false;
        }
        // The term can have changed since the check, and openraft acts on the current one.
        self.lease.handed_over_term.fetch_max(instance.term(), Ordering::AcqRel);
        true
    }

    /// Whether the leadership of `term` was handed over. openraft then sends no more heartbeats in it, even if the target
    /// never takes over. Only an election ends that state, so the clocks of the followers must run.
    pub(crate) fn has_handed_over(&self, term: u64) -> bool {
        self.lease.handed_over_term.load(Ordering::Acquire) == term
    }

    /// Whether this replica has stepped down in a transfer, and has not heard who won the election that followed.
    pub(crate) fn awaits_successor(&self) -> bool {
        let Some(instance) = self.instance() else { return false };
        let handed_over = self.lease.handed_over_term.load(Ordering::Acquire);
        let status = instance.status();
        handed_over != 0 && status.term() <= handed_over + 1 && status.leader().is_none()
    }

    /// Stops serving because the disk does not respond.
    pub(crate) fn yield_leadership(self: &Arc<Self>) -> YieldGuard {
        self.lease.yielded.store(true, Ordering::Release);
        self.break_lease();
        self.end_delays();
        YieldGuard(Some(self.clone()))
    }

    /// Whether another replica was asked to lead because the disk does not respond.
    pub(crate) fn has_yielded(&self) -> bool {
        self.lease.yielded.load(Ordering::Acquire)
    }

    /// Called when the disk responds again.
    pub(crate) fn serve_again(&self) {
        self.lease.yielded.store(false, Ordering::Release);
    }

    /// Has the next read begin a round, even if this replica has a lease.
    pub(crate) fn break_lease(&self) {
        self.lease.breaks.fetch_add(1, Ordering::AcqRel);
    }
}
