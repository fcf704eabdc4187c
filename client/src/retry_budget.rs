//! Limits the retries of all operations of a client together, so that an overloaded cluster gets few more requests than a healthy one.
//!
//! A program that does not wait for answers can flood a node with first attempts too, until refusing them takes all its time. So
//! after an operation has failed for overload, those are held to a multiple of the successes (adaptive throttling).

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout_at;

/// What a retry takes, and what a success adds.
const RETRY: i64 = 10;
const EARNED: i64 = 2;
const MAX: i64 = 1000 * RETRY;
/// An empty budget allows one retry in this time, because only a success can fill it again.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// The first attempts that a success allows. The excess keeps the queues of the leaders filled.
const FIRST_EARNED: i64 = 2;
const FIRST_MAX: i64 = 1024;
/// They are throttled for so long after the last failure.
const THROTTLED_MS: u64 = 1000;

/// A token bucket that successes fill.
#[derive(Debug)]
pub(crate) struct Budget {
    left: AtomicI64,
    /// Held by the first of the retries that wait. The others need no timer and no wake-up. It has the time of the next probe,
    /// because in a long queue no retry stays the first for a whole interval.
    front: Mutex<Instant>,
    refilled: Notify,
    /// The first attempts that may begin while they are throttled.
    first_left: AtomicI64,
    /// Until when they are, counted from `created`; 0: they are not.
    throttled_until_ms: AtomicU64,
    created: Instant,
}

impl Budget {
    pub fn new() -> Self {
        Self {
            left: AtomicI64::new(MAX),
            front: Mutex::new(Instant::now()),
            refilled: Notify::new(),
            first_left: AtomicI64::new(0),
            throttled_until_ms: AtomicU64::new(0),
            created: Instant::now(),
        }
    }

    /// A retry from [`Self::acquire`] that succeeds `is_refunded`, so that a backlog drains as fast as the cluster takes it.
    pub fn succeeded(&self, is_refunded: bool) {
        if self.left.load(Relaxed) < MAX {
            self.left.fetch_add(if is_refunded { RETRY + EARNED } else { EARNED }, Relaxed);
            self.refilled.notify_one();
        }
        if self.throttled_until_ms.load(Relaxed) != 0 && self.first_left.load(Relaxed) < FIRST_MAX {
            self.first_left.fetch_add(FIRST_EARNED, Relaxed);
        }
    }

    fn ms_at(&self, time: Instant) -> u64 {
        time.saturating_duration_since(self.created).as_millis() as u64
    }

    /// Notes that an operation has failed which an overloaded node had refused.
    pub fn throttle(&self, now: Instant) {
        if self.throttled_until_ms.swap(self.ms_at(now) + THROTTLED_MS, Relaxed) == 0 {
            self.first_left.store(FIRST_EARNED, Relaxed);
        }
    }

    /// Whether a first attempt may begin. Otherwise it has to wait like a retry.
    pub fn allows_first(&self, now: Instant) -> bool {
        match self.throttled_until_ms.load(Relaxed) {
            0 => true,
            until if until <= self.ms_at(now) => {
                self.throttled_until_ms.store(0, Relaxed);
                true
            }
            _ => self
                .first_left
                .fetch_update(Relaxed, Relaxed, |left| (left > 0).then_some(left - 1))
                .is_ok(),
        }
    }

    /// Takes one retry; `false` if there is none.
    pub fn take(&self) -> bool {
        let take = |left| (left >= RETRY).then_some(left - RETRY);
        self.left.fetch_update(Relaxed, Relaxed, take).is_ok()
    }

    /// Waits for one retry, in the order of arrival. Cancel-safe.
    pub async fn acquire(&self) {
        let mut probe_at = self.front.lock().await;
        let earned = async {
            while !self.take() {
                self.refilled.notified().await;
            }
        };
        let _ = timeout_at((*probe_at).into(), earned).await;
        *probe_at = Instant::now() + PROBE_INTERVAL;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_attempts_are_held_to_the_successes_only_for_a_while_after_a_failure() {
        let (budget, now) = (Budget::new(), Instant::now());
        let allowed = |at| (0..100).filter(|_| budget.allows_first(at)).count();
        assert_eq!(allowed(now), 100);
        budget.throttle(now);
        assert_eq!(allowed(now), 2);
        (0..10).for_each(|_| budget.succeeded(false));
        assert_eq!(allowed(now), 20);
        assert_eq!(allowed(now + Duration::from_millis(THROTTLED_MS)), 100);
    }

    #[tokio::test]
    async fn empty_budget_probes_although_every_waiter_gives_up_soon() {
        let (budget, mut probes) = (Budget::new(), 0);
        while budget.take() {}
        for _ in 0..20 {
            let waited = tokio::time::timeout(PROBE_INTERVAL / 5, budget.acquire()).await;
            probes += usize::from(waited.is_ok());
        }
        assert!(probes >= 2, "{probes}");
    }
}
