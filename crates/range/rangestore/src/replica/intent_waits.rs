//! Waits for the intents of transactions. The proposer ends them (`proposer/waiting.rs`), so they need no timers.

use super::Replica;
use super::watchers::Watchers;
use crate::context::{RangeError, Wait};
use crate::metrics as names;
use isotherm_types::{Fault, Key, Timestamp};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Longest wait for transactions: above the time in which the keys of a dead coordinator become free, and below that
/// of an attempt of a client.
pub const WAIT_MAX: Duration = Duration::from_secs(2);

/// When a request with `deadline` stops waiting: early enough for its client to receive the reason.
pub fn end_of_wait(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + (deadline.saturating_duration_since(now) / 4 * 3).min(WAIT_MAX)
}

/// What waits for the intents of one replica.
#[derive(Default)]
pub struct IntentWaits {
    /// Wait for writing intents.
    pub reads: Mutex<Watchers>,
    /// Wait for their own queued operations.
    pub results: Mutex<Watchers>,
    /// Set after something began to wait. Cleared before the proposer looks whether anything does.
    pub is_active: AtomicBool,
    /// Has the proposer look at the waits.
    pub changed: Notify,
}

impl IntentWaits {
    /// Called after a request began to wait.
    pub fn activate(&self) {
        if !self.is_active.swap(true, Ordering::SeqCst) {
            self.changed.notify_one();
        }
    }

    /// Called after an entry was applied.
    pub fn note_applied(&self) {
        if self.is_active.load(Ordering::SeqCst) {
            self.changed.notify_one();
        }
    }
}

impl Replica {
    /// Whether reads have to look for intents.
    pub(super) fn reads_meet_intents(&self) -> bool {
        self.locks.has_intents() && !self.ctx.faults.is_on(Fault::ReadIgnoresIntents)
    }

    /// Whether an intent may still write `key` at or below `at`.
    pub(super) fn may_be_written(&self, key: &Key, at: Timestamp) -> bool {
        self.locks.has_writer_until(key, at)
    }

    /// Whether `key` has any intent at or below `at`.
    pub(super) fn has_queued(&self, key: &Key, at: Timestamp) -> bool {
        self.locks.has_intent_before(key, at.next())
    }

    /// Whether a read waits for a transaction.
    pub(crate) fn has_waiting_reads(&self) -> bool {
        self.waits.reads.lock().count() > 0
    }

    /// Waits while [`Self::may_be_written`].
    pub(super) async fn wait_for_writers(
        &self,
        key: &Key,
        at: Timestamp,
        until: Instant,
    ) -> Result<(), RangeError> {
        metrics::counter!(names::TRANSACTION_WAITS, "kind" => "read").increment(1);
        self.watch(&self.waits.reads, key, at, until, Self::may_be_written).await
    }

    /// Waits while [`Self::has_queued`].
    pub(super) async fn wait_for_execution(
        &self,
        key: &Key,
        at: Timestamp,
        until: Instant,
    ) -> Result<(), RangeError> {
        self.watch(&self.waits.results, key, at, until, Self::has_queued).await
    }

    async fn watch(
        &self,
        watchers: &Mutex<Watchers>,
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
        self.waits.activate();
        passed.await.unwrap_or_else(|_| Err(Wait::Transaction.error()))
    }
}
