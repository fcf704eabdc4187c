//! The queued writes and the in-flight entries of one proposer, and the wait until `window.rs` lets the next entry begin.

use super::window::{EntrySize, EntryWindow};
use crate::context::StoreTuning;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering, fence};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The in-flight entries of one proposer.
#[derive(Debug)]
pub struct InflightEntries {
    window: Mutex<EntryWindow>,
    /// Number of writes that wait for an entry.
    queued: AtomicUsize,
    /// Number of queued writes that the proposer waits for. Queueing fewer does not wake it.
    wanted: AtomicUsize,
    changed: Notify,
}

impl Default for InflightEntries {
    fn default() -> Self {
        let (window, queued, changed) = Default::default();
        Self { window, queued, wanted: AtomicUsize::new(usize::MAX), changed }
    }
}

/// One in-flight entry; it ends when this is dropped.
#[derive(Debug)]
pub struct InflightGuard {
    of: Arc<InflightEntries>,
    number: u64,
}

/// Counts writes as queued until it is dropped.
#[derive(Debug)]
pub struct QueuedGuard {
    of: Arc<InflightEntries>,
    writes: usize,
}

impl Drop for QueuedGuard {
    fn drop(&mut self) {
        self.of.queued.fetch_sub(self.writes, Ordering::Relaxed);
    }
}

impl InflightEntries {
    /// Counts `writes` more writes as queued; `None` if there are `max` already.
    pub fn queue(self: &Arc<Self>, writes: usize, max: usize) -> Option<QueuedGuard> {
        let before = self.queued.fetch_add(writes, Ordering::Relaxed);
        let guard = QueuedGuard { of: self.clone(), writes };
        (before < max).then_some(guard)
    }

    /// Number of writes that wait for an entry.
    pub fn queued(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Notes the best recent round trip to a quorum.
    pub fn set_round_trip(&self, round_trip: Duration) {
        self.window.lock().set_round_trip(round_trip);
    }

    /// Whether that round trip is a good part of the time that entries take.
    pub fn is_link_slow(&self) -> bool {
        self.window.lock().is_link_slow()
    }

    /// Waits until an entry may begin with the `buffered` writes and those that `queued` counts. Supports one
    /// waiter.
    pub async fn may_begin(
        &self,
        buffered: usize,
        queued: impl Fn() -> usize,
        tuning: &StoreTuning,
    ) {
        loop {
            let opening = self.window.lock().opening(Instant::now(), tuning);
            let enough = opening.writes.unwrap_or(usize::MAX).saturating_sub(buffered);
            if queued() >= enough {
                return;
            }
            self.wanted.store(enough, Ordering::Relaxed);
            // A writer queues first and reads `wanted` afterwards; this stores `wanted` first and reads the
            // queue afterwards.
            fence(Ordering::SeqCst);
            if queued() < enough {
                let changed = self.changed.notified();
                match opening.changes_at {
                    Some(at) => tokio::time::timeout_at(at.into(), changed).await.unwrap_or(()),
                    None => changed.await,
                }
            }
            self.wanted.store(usize::MAX, Ordering::Relaxed);
        }
    }

    /// Called after a write was queued; `queued` is the length of the queue.
    pub fn note_queued(&self, queued: usize) {
        fence(Ordering::SeqCst);
        if queued >= self.wanted.load(Ordering::Relaxed) {
            self.changed.notify_one();
        }
    }

    /// Begins an entry.
    pub fn begin(self: &Arc<Self>, size: EntrySize) -> InflightGuard {
        InflightGuard { of: self.clone(), number: self.window.lock().begin(size, Instant::now()) }
    }
}

impl Drop for InflightGuard {
    fn drop(&mut self) {
        self.of.window.lock().end(self.number, Instant::now());
        self.of.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::time::timeout;

    #[test]
    fn queue_is_limited_in_writes_and_not_in_groups() {
        let entries = Arc::new(InflightEntries::default());
        let group = entries.queue(10, 10).unwrap();
        assert!(entries.queue(1, 10).is_none());
        assert_eq!(entries.queued(), 10);
        drop(group);
        assert!(entries.queue(1, 10).is_some());
    }

    /// Enough queued writes wake the waiting proposer, and so does the end of an entry.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn waiting_proposer_is_woken_by_writes_or_by_the_end_of_an_entry() {
        let (entries, queued) =
            (Arc::new(InflightEntries::default()), Arc::new(AtomicUsize::new(0)));
        let wait = || {
            let (entries, queued) = (entries.clone(), queued.clone());
            isotherm_task::spawn(async move {
                let tuning = StoreTuning::default();
                entries.may_begin(0, || queued.load(Ordering::SeqCst), &tuning).await;
            })
        };
        for round in 0..200 {
            queued.store(0, Ordering::SeqCst);
            let entry = entries.begin(EntrySize { writes: 3, awaited: 3, ..EntrySize::default() });
            let waiter = wait();
            if round % 2 == 0 {
                for _ in 0..3 {
                    entries.note_queued(queued.fetch_add(1, Ordering::SeqCst) + 1);
                }
                timeout(Duration::from_secs(10), waiter).await.unwrap().unwrap();
            } else {
                drop(entry);
                timeout(Duration::from_secs(10), waiter).await.unwrap().unwrap();
            }
        }
    }
}
