//! What a range reports about its transactions: to their recovery, and to operators.

use crate::replica::Replica;
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::locks::LockMemory;
use isotherm_rangestate::txn::{Attempt, AttemptId, Position, TxnStep};
use isotherm_types::{Key, RangeId, Timestamp};
use std::cmp::Reverse;
use std::time::Instant;

/// Age at which the coordinator of an undecided intent is presumed dead …
const UNDECIDED_MS: u64 = 1000;
/// … and that of a committed record.
const COMMITTED_MS: u64 = 2000;
/// Factor by which an overloaded node extends these ages. Its coordinators are only slow, and a recovery would double their
/// steps.
const OVERLOAD_PATIENCE: u64 = 3;
/// Most transactions of each kind that a range reports at once.
const REPORTED_MAX: usize = 4000;

/// Transactions that their coordinators should have ended by now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unfinished {
    /// Attempts with undecided intents, and the keys of these in one range.
    pub undecided: Vec<(Attempt, Vec<Key>)>,
    /// Committed records: first key, attempt, position and prepared keys.
    pub committed: Vec<(Key, AttemptId, Position, Vec<Key>)>,
    /// First key and attempt of aborted records that are probably past their time limit.
    pub aborted: Vec<(Key, AttemptId)>,
}

/// The unfinished transactions of a range, and what waits for them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeWaits {
    /// The range.
    pub range: RangeId,
    /// Number of intents, decided ones included.
    pub intents: u64,
    /// Number of records.
    pub records: u64,
    /// Writes that are blocked, or that wait for their result.
    pub parked_writes: u64,
    /// Reads that wait for an intent.
    pub waiting_reads: u64,
    /// Estimated age of the oldest undecided intent; 0 without one.
    pub oldest_ms: u64,
    /// Its key; empty without one.
    pub key: Key,
    /// The first key of its transaction; empty without one.
    pub primary: Key,
    /// Most intents of one key.
    pub longest_queue: u64,
}

/// Cuts `overdue` to [`REPORTED_MAX`]. Those that wait for a lost range stay for long, and must not hide others: half of
/// the places go to the newest, and the rest are drawn anew each time.
fn reported<T>(mut overdue: Vec<T>, since: impl Fn(&T) -> Timestamp) -> Vec<T> {
    if overdue.len() > REPORTED_MAX {
        overdue.sort_by_key(|item| Reverse(since(item)));
        fastrand::shuffle(&mut overdue[REPORTED_MAX / 2..]);
        overdue.truncate(REPORTED_MAX);
    }
    overdue
}

impl Replica {
    /// Whether the range has intents or records.
    pub(crate) fn has_transactions(&self) -> bool {
        !self.locks().is_empty()
    }

    /// Approximate memory of its intents and records.
    pub(crate) fn lock_memory(&self) -> LockMemory {
        self.locks().memory()
    }

    /// Whether `request` would add intents to a range that has used up its share of the node's memory for them.
    pub(in crate::replica) fn lacks_memory_for(&self, request: &WriteRequest) -> bool {
        if !self.has_transactions() {
            return false;
        }
        let Some(share) = *self.ctx.lock_share.read() else { return false };
        let used = self.lock_memory();
        match request.as_step() {
            Some(TxnStep::Prepare { .. }) if used.open_bytes > share.open_bytes => true,
            Some(TxnStep::Prepare { .. } | TxnStep::Commit { .. }) | None => {
                used.queued_bytes > share.queued_bytes
                    && request.keys().any(|key| self.locks().access(key).is_some())
            }
            Some(_) => false,
        }
    }

    /// The oracle's time, estimated without a request: the newest known timestamp, and the time since a call first saw it.
    fn estimated_now(&self) -> Timestamp {
        let applied = self.state.try_lock().map_or(Timestamp::ZERO, |state| state.applied.last_ts);
        let newest = applied.max(self.ctx.oracle.newest());
        let mut seen = self.intents.newest_seen.lock();
        if newest > seen.0 {
            *seen = (newest, Instant::now());
        }
        Timestamp::from_physical_ms(seen.0.physical_ms() + seen.1.elapsed().as_millis() as u64)
    }

    /// Adds the overdue transactions of the range, if this replica leads it.
    pub(crate) fn add_unfinished(&self, all: &mut Unfinished) {
        // Also on followers, so that a new leader does not count the time anew.
        let now = self.estimated_now();
        if self.leadership().is_none() {
            return;
        }
        let patience = if self.ctx.pacer.is_overloaded() { OVERLOAD_PATIENCE } else { 1 };
        let undecided = self.locks().undecided(now.minus_ms(UNDECIDED_MS * patience), usize::MAX);
        let undecided = reported(undecided, |found| found.prepared_at);
        all.undecided.extend(undecided.into_iter().map(|found| (found.attempt, found.keys)));
        // Separate limits, so that records that wait for a lost range do not hide the aborted ones.
        let old = now.minus_ms(COMMITTED_MS * patience);
        let committed = self.locks().records(
            |r| r.commit.is_some() && r.decided_at <= old && r.keep_until <= now,
            usize::MAX,
        );
        let committed = reported(committed, |record| record.decided_at);
        let aborted =
            self.locks().records(|r| r.commit.is_none() && r.keep_until <= now, REPORTED_MAX);
        for record in committed.into_iter().chain(aborted) {
            match record.commit {
                Some(at) => all.committed.push((record.primary, record.attempt, at, record.others)),
                None => all.aborted.push((record.primary, record.attempt)),
            }
        }
    }

    /// What waits in the range.
    pub(crate) fn transaction_waits(&self) -> RangeWaits {
        let (summary, now) = (self.locks().summary(), self.estimated_now());
        let (since, key, primary) = summary.oldest.unwrap_or((now, Key::new(), Key::new()));
        let parked = self.proposals.parked();
        let queued = self.intents.results.lock().count();
        let reads = self.intents.reads.lock().count();
        RangeWaits {
            range: self.range,
            intents: summary.intents,
            records: summary.records,
            parked_writes: (parked + queued) as u64,
            waiting_reads: reads as u64,
            oldest_ms: now.physical_ms().saturating_sub(since.physical_ms()),
            key,
            primary,
            longest_queue: summary.longest_queue,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn full_reports_have_the_newest_transaction_and_all_others_in_turn() {
        fastrand::seed(1);
        let overdue: Vec<Timestamp> = (0..REPORTED_MAX as u64 + 100).map(Timestamp).collect();
        let mut seen: BTreeSet<Timestamp> = BTreeSet::new();
        for _ in 0..10 {
            let report = reported(overdue.clone(), |since| *since);
            assert_eq!((report.len(), report.first()), (REPORTED_MAX, overdue.last()));
            seen.extend(report);
        }
        assert_eq!(seen.len(), overdue.len());
    }
}
