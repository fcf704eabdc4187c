//! The intents of transactions: waits for them, and reports about them. The proposer keeps the writes that they block
//! (`proposer/parking.rs`).

mod reports;
mod waits;
mod watchers;

pub use reports::{RangeWaits, Unfinished};
pub use waits::{WAIT_MAX, end_of_wait};

use super::Replica;
use isotherm_rangestate::locks::Locks;
use isotherm_types::Timestamp;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use watchers::IntentWaiters;

/// After a request has met an intent, others are expected to do so for this time.
const MET_FOR: Duration = Duration::from_millis(100);

/// The intents of one replica, and what waits for them.
pub struct Intents {
    /// The intents and records of the applied state, readable without its lock.
    locks: Arc<Locks>,
    /// The newest known timestamp and when it was first seen, for the age of transactions.
    newest_seen: Mutex<(Timestamp, Instant)>,
    /// Wait for writing intents.
    reads: Mutex<IntentWaiters>,
    /// Wait for their own queued operations.
    results: Mutex<IntentWaiters>,
    /// Set after something began to wait. Cleared before the proposer looks whether anything does.
    is_active: AtomicBool,
    /// Has the proposer look at the waits.
    changed: Notify,
    /// When a request last met an intent, and the notice of that.
    met_at: Mutex<Option<Instant>>,
    met: Notify,
}

impl Intents {
    pub fn new(locks: Arc<Locks>) -> Self {
        let newest_seen = Mutex::new((Timestamp::ZERO, Instant::now()));
        let (reads, results, is_active, changed, met_at, met) = Default::default();
        Self { locks, newest_seen, reads, results, is_active, changed, met_at, met }
    }

    /// Called after a request began to wait.
    pub fn activate(&self) {
        self.note_met();
        if !self.is_active.swap(true, Ordering::SeqCst) {
            self.changed.notify_one();
        }
    }

    /// Called when a request meets an intent.
    pub fn note_met(&self) {
        *self.met_at.lock() = Some(Instant::now());
        self.met.notify_waiters();
    }

    /// Returns when a request waits for an intent, and at once if one has done so lately.
    pub async fn met(&self) {
        let met = self.met.notified();
        let is_recent = self.met_at.lock().is_some_and(|at| at.elapsed() < MET_FOR);
        if !is_recent && !self.is_active.load(Ordering::SeqCst) {
            met.await;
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
    pub(super) fn locks(&self) -> &Locks {
        &self.intents.locks
    }
}
