//! Waits for the intents of transactions. The proposer ends them (`proposer/waiting.rs`), so they need no timers.

use super::watchers::IntentWaiters;
use crate::context::{RangeError, Wait};
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_types::{Fault, Key, Timestamp};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Longest wait for transactions: above the time in which the keys of a dead coordinator become free, and below that
/// of an attempt of a client.
pub const WAIT_MAX: Duration = Duration::from_secs(2);
/// How often time limits and the leadership are checked while something waits.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// When a request with `deadline` stops waiting: early enough for its client to receive the reason.
pub fn end_of_wait(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + (deadline.saturating_duration_since(now) / 4 * 3).min(WAIT_MAX)
}

impl Replica {
    /// Whether reads have to look for intents.
    pub(in crate::replica) fn reads_meet_intents(&self) -> bool {
        self.locks().has_intents() && !self.ctx.faults.is_on(Fault::ReadIgnoresIntents)
    }

    /// Whether an intent may still write `key` at or below `at`.
    pub(in crate::replica) fn may_be_written(&self, key: &Key, at: Timestamp) -> bool {
        self.locks().has_writer_until(key, at)
    }

    /// Whether `key` has any intent at or below `at`.
    fn has_queued(&self, key: &Key, at: Timestamp) -> bool {
        self.locks().has_intent_before(key, at.next())
    }

    /// Whether a read waits for a transaction.
    pub(crate) fn has_waiting_reads(&self) -> bool {
        self.intents.reads.lock().count() > 0
    }

    /// Waits while [`Self::may_be_written`].
    pub(in crate::replica) async fn wait_for_writers(
        &self,
        key: &Key,
        at: Timestamp,
        until: Instant,
    ) -> Result<(), RangeError> {
        metrics::counter!(names::TRANSACTION_WAITS, "kind" => "read").increment(1);
        self.watch(&self.intents.reads, key, at, until, Self::may_be_written).await
    }

    /// Waits while [`Self::has_queued`].
    pub(in crate::replica) async fn wait_for_execution(
        &self,
        key: &Key,
        at: Timestamp,
        until: Instant,
    ) -> Result<(), RangeError> {
        self.watch(&self.intents.results, key, at, until, Self::has_queued).await
    }

    async fn watch(
        &self,
        watchers: &Mutex<IntentWaiters>,
        key: &Key,
        at: Timestamp,
        until: Instant,
        must_wait: fn(&Self, &Key, Timestamp) -> bool,
    ) -> Result<(), RangeError> {
        if Instant::now() >= until {
            return Err(Wait::Transaction.error());
        }
        let passed = {
            let mut watchers = watchers.lock();
            // Both under the lock: the proposer finds this watcher after the next entry, and at its own end.
            if self.is_ending() {
                return Err(RangeError::NotLeader { leader: None });
            }
            if !must_wait(self, key, at) {
                return Ok(());
            }
            watchers.add(key, at, until)?
        };
        self.intents.activate();
        passed.await.unwrap_or_else(|_| Err(Wait::Transaction.error()))
    }

    /// Calls `advance` after each entry, and by a timer while it returns that something still waits. Its arguments say
    /// whether queues have changed, and whether time limits are to be checked.
    pub(in crate::replica) async fn follow_entries(
        self: &Arc<Self>,
        advance: fn(&Self, bool, bool) -> bool,
    ) {
        let (intents, mut checked) = (&self.intents, Instant::now());
        let mut seen = 0;
        loop {
            if self.locks().has_intents() {
                // A long apply holds the intents too.
                self.wait_for_rows().await;
            }
            intents.is_active.store(false, Ordering::SeqCst);
            let is_due = checked.elapsed() >= CHECK_INTERVAL;
            if is_due {
                checked = Instant::now();
            }
            let progress = self.locks().progress();
            let queues_changed = std::mem::replace(&mut seen, progress) != progress;
            if advance(self, queues_changed, is_due) {
                intents.is_active.store(true, Ordering::SeqCst);
                let _ = tokio::time::timeout(CHECK_INTERVAL, intents.changed.notified()).await;
            } else {
                intents.changed.notified().await;
            }
        }
    }

    /// Ends the waits that are over, those that are overdue at `now`, and all if `deposed`. Returns how many are left.
    pub(in crate::replica) fn advance_watchers(
        &self,
        queues_changed: bool,
        now: Option<Instant>,
        deposed: Option<&RangeError>,
    ) -> usize {
        if queues_changed {
            self.intents.reads.lock().wake(|key, at| self.may_be_written(key, at));
            self.intents.results.lock().wake(|key, at| self.has_queued(key, at));
        }
        let mut waiting = 0;
        for watchers in [&self.intents.reads, &self.intents.results] {
            let mut watchers = watchers.lock();
            match (deposed, now) {
                (Some(error), _) => watchers.fail(error),
                (None, Some(now)) => watchers.drop_overdue(now),
                (None, None) => {}
            }
            waiting += watchers.count();
        }
        waiting
    }
}
