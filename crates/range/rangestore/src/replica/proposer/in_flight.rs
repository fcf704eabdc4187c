//! The in-flight entries of one proposer, and when the next one may begin.
//!
//! Every replica pays about the same for each entry, however many writes are in it, so a small entry beside a
//! large one is inefficient. So the next entry begins when no other is in flight, or when at least as many
//! writes wait for it as the entries in flight have on average. Half of a range's closed-loop clients are
//! then in one entry and half in the other. If an entry began with the first write that arrives, one entry
//! would hold a single write and the other all the rest. No timer delays an entry: when one ends, the next
//! takes whatever waits.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering, fence};
use tokio::sync::Notify;

#[derive(Debug, Default)]
struct State {
    entries: usize,
    writes: usize,
}

/// The in-flight entries of one proposer.
#[derive(Debug)]
pub struct InflightEntries {
    state: Mutex<State>,
    /// Number of writes that wait for an entry.
    queued: AtomicUsize,
    /// Number of queued writes that the proposer waits for. Queueing fewer does not wake it.
    wanted: AtomicUsize,
    changed: Notify,
}

impl Default for InflightEntries {
    fn default() -> Self {
        let (state, queued, changed) = Default::default();
        Self { state, queued, wanted: AtomicUsize::new(usize::MAX), changed }
    }
}

/// One in-flight entry; it ends when this is dropped.
#[derive(Debug)]
pub struct InflightGuard {
    of: Arc<InflightEntries>,
    writes: usize,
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

    /// Number of writes that must wait before another entry may begin. `full` writes are always enough;
    /// `None`: there are `entries_max` entries in flight already.
    fn enough(&self, full: usize, entries_max: usize) -> Option<usize> {
        let state = self.state.lock();
        match state.entries {
            0 => Some(0),
            entries if entries < entries_max => Some(state.writes.div_ceil(entries).min(full)),
            _ => None,
        }
    }

    /// Waits until an entry may begin with the `buffered` writes and those that `queued` counts. Supports one
    /// waiter.
    pub async fn may_begin(
        &self,
        buffered: usize,
        queued: impl Fn() -> usize,
        full: usize,
        entries_max: usize,
    ) {
        loop {
            let enough = self.enough(full, entries_max).unwrap_or(usize::MAX);
            let enough = enough.saturating_sub(buffered);
            if queued() >= enough {
                return;
            }
            self.wanted.store(enough, Ordering::Relaxed);
            // A writer queues first and reads `wanted` afterwards; this stores `wanted` first and reads the
            // queue afterwards.
            fence(Ordering::SeqCst);
            if queued() < enough {
                self.changed.notified().await;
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

    /// Begins an entry of `writes` writes.
    pub fn begin(self: &Arc<Self>, writes: usize) -> InflightGuard {
        let mut state = self.state.lock();
        state.entries += 1;
        state.writes += writes;
        InflightGuard { of: self.clone(), writes }
    }
}

impl Drop for InflightGuard {
    fn drop(&mut self) {
        let mut state = self.of.state.lock();
        state.entries -= 1;
        state.writes -= self.writes;
        drop(state);
        self.of.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::time::Duration;
    use tokio::time::timeout;

    /// Whether an entry of `waiting` writes may begin, with at most two in flight.
    async fn may_begin_with(entries: &InflightEntries, waiting: usize) -> bool {
        let may_begin = entries.may_begin(1, || waiting - 1, 64, 2);
        timeout(Duration::from_millis(10), may_begin).await.is_ok()
    }

    #[tokio::test]
    async fn small_entry_waits_for_a_large_one_but_not_the_reverse() {
        let entries = Arc::new(InflightEntries::default());
        assert!(may_begin_with(&entries, 1).await, "an entry waits although none is in flight");
        let small = entries.begin(1);
        assert!(may_begin_with(&entries, 1).await && may_begin_with(&entries, 7).await);
        let large = entries.begin(7);
        assert!(!may_begin_with(&entries, 64).await, "a third entry began");
        drop(small);
        assert!(!may_begin_with(&entries, 6).await && may_begin_with(&entries, 7).await);
        drop(large);
        assert!(may_begin_with(&entries, 1).await);
        let _larger_than_an_entry = entries.begin(90);
        assert!(
            !may_begin_with(&entries, 63).await && may_begin_with(&entries, 64).await,
            "a full entry is enough"
        );
    }

    #[tokio::test]
    async fn next_entry_needs_the_average_size_of_those_in_flight() {
        let entries = Arc::new(InflightEntries::default());
        let _others = [entries.begin(10), entries.begin(4)];
        assert_eq!(entries.enough(64, 3), Some(7));
        assert_eq!(entries.enough(64, 2), None);
    }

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
                entries.may_begin(0, || queued.load(Ordering::SeqCst), 64, 2).await;
            })
        };
        for round in 0..200 {
            queued.store(0, Ordering::SeqCst);
            let entry = entries.begin(3);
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
