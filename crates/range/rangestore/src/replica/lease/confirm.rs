//! How a read learns that its replica has not been replaced as the leader (ADR 0073).
//!
//! A quorum confirms that by its votes (`vote_quorum.rs`), unless `read.confirm lease` trusts the lease instead. Where neither
//! succeeds, a round of the read index decides (`read_index.rs`).
//!
//! One confirmation also serves all reads at the timestamps that were issued before it began. A later leader was elected after
//! that moment, and its entries get higher timestamps. So a query pays once for a range, however many slices it reads.
//!
//! Under `read.confirm quorum` a clock can only cause a further question here, and never save one.

use super::read_index::{Ensured, ReadIndexResult};
use crate::replica::read::WhenAsleep;
use crate::replica::{BatchNumber, Replica};
use isotherm_raft::types::CommittedLeaderId;
use isotherm_types::{Fault, Timestamp};
use std::sync::Arc;
use std::time::Instant;

/// A leadership that a quorum has confirmed by its votes.
#[derive(Clone, Copy)]
pub(super) struct Confirmed {
    ensured: Ensured,
    /// The newest timestamp that this node knew before it asked.
    until: Timestamp,
    /// The first batch of writes that began afterwards.
    next_batch: BatchNumber,
    began: Instant,
}

impl Replica {
    /// Returns when this replica has applied all writes that a read has to see, apart from its own pending ones. The read is at
    /// the timestamp `at`, which this node knows to be issued; `None`: it reads the newest values.
    pub(in crate::replica) async fn confirm_read(
        self: &Arc<Self>,
        at: Option<Timestamp>,
        when_asleep: WhenAsleep,
    ) -> ReadIndexResult {
        match self.confirm_without_round(at, when_asleep).await {
            Some(leadership) => Ok(leadership),
            None => self.ensure_leadership().await,
        }
    }

    /// Asks the quorum ahead of the reads of a query at `at`, so that they need not. A failure is left for them to report.
    pub(crate) async fn confirm_ahead(self: &Arc<Self>, at: Timestamp) {
        if at <= self.ctx.oracle.newest() {
            self.confirm_without_round(Some(at), WhenAsleep::SleepOn).await;
        }
    }

    /// The first batch that is certain to get a timestamp above `at`, because it begins after this node has learned of `at`. So
    /// the slices of a query do not each wait for the timestamps of the newest writes.
    pub(in crate::replica) fn first_batch_above(&self, at: Timestamp) -> BatchNumber {
        let last = *self.lease.confirmed.lock();
        match last.filter(|last| at <= last.until) {
            Some(last) => last.next_batch,
            None => self.pending.next_batch(),
        }
    }

    async fn confirm_without_round(
        self: &Arc<Self>,
        at: Option<Timestamp>,
        when_asleep: WhenAsleep,
    ) -> Option<CommittedLeaderId> {
        let leased = self.within_lease();
        match (leased, when_asleep) {
            (Some(_), WhenAsleep::Wake) => self.touch(),
            (Some(_), WhenAsleep::SleepOn) => {}
            (None, WhenAsleep::SleepOn) if self.hibernation.is_stopped_leader() => {}
            // The quorum that has missed the heartbeats would hardly answer now.
            (None, _) => return None,
        }
        if let Some(ensured) = leased
            && self.ctx.trusts_leases()
        {
            return Some(ensured.leadership);
        }
        if let Some(leadership) = at.and_then(|at| self.confirmed_until(at, leased.is_some())) {
            return Some(leadership);
        }
        let until = self.ctx.oracle.newest();
        let (next_batch, began) = (self.pending.next_batch(), Instant::now());
        let (ensured, _) = self.vote_quorum().await?;
        let mut last = self.lease.confirmed.lock();
        if last.is_none_or(|last| last.ensured != ensured || last.until <= until) {
            *last = Some(Confirmed { ensured, until, next_batch, began });
        }
        Some(ensured.leadership)
    }

    /// The leadership whose last confirmation serves a read at `at`.
    fn confirmed_until(&self, at: Timestamp, has_lease: bool) -> Option<CommittedLeaderId> {
        let Confirmed { ensured, until, began, .. } = (*self.lease.confirmed.lock())?;
        let is_covered = at <= until || self.ctx.faults.is_on(Fault::ConfirmLaterReads);
        // A leader that is cut off would stay correct, but its readers would wait in vain for the intents that they meet.
        let is_recent = has_lease || began.elapsed() < self.lease_period();
        (is_covered && is_recent && self.still_leads(&ensured)).then_some(ensured.leadership)
    }
}
