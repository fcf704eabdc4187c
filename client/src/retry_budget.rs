//! Limits the retries of all operations of a client together, so that an overloaded cluster gets few more requests than a healthy one.

use isotherm_flow::TokenBucket;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout_at;

/// The tokens that a retry takes, and those that a success adds.
const RETRY: f64 = 10.0;
const EARNED: f64 = 2.0;
const MAX: f64 = 1000.0 * RETRY;
/// An empty budget allows one retry in this time, because only a success can fill it again.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// A token bucket that successes fill.
#[derive(Debug)]
pub(crate) struct RetryBudget {
    bucket: parking_lot::Mutex<TokenBucket>,
    /// Spares the successes of a healthy cluster the lock, which all threads of a gateway share. Written under that lock.
    is_full: AtomicBool,
    /// Held by the first of the retries that wait. The others need no timer and no wake-up. It has the time of the next probe,
    /// because in a long queue no retry stays the first for a whole interval.
    front: Mutex<Instant>,
    refilled: Notify,
}

impl RetryBudget {
    pub fn new() -> Self {
        let full = TokenBucket { level: MAX, rate: 0.0, capacity: MAX, debt_max: 0.0 };
        Self {
            bucket: parking_lot::Mutex::new(full),
            is_full: AtomicBool::new(true),
            front: Mutex::new(Instant::now()),
            refilled: Notify::new(),
        }
    }

    /// A retry from [`Self::acquire`] that succeeds `is_refunded`, so that a backlog drains as fast as the cluster takes it.
    pub fn succeeded(&self, is_refunded: bool) {
        if !self.is_full.load(Relaxed) {
            let mut bucket = self.bucket.lock();
            bucket.add(if is_refunded { RETRY + EARNED } else { EARNED });
            self.is_full.store(bucket.level >= MAX, Relaxed);
            drop(bucket);
            self.refilled.notify_one();
        }
    }

    /// Takes one retry; `false` if there is none.
    pub fn take(&self) -> bool {
        let mut bucket = self.bucket.lock();
        self.is_full.store(false, Relaxed);
        bucket.try_take(RETRY)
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

    #[tokio::test]
    async fn empty_budget_probes_although_every_waiter_gives_up_soon() {
        let (budget, mut probes) = (RetryBudget::new(), 0);
        while budget.take() {}
        for _ in 0..20 {
            let waited = tokio::time::timeout(PROBE_INTERVAL / 5, budget.acquire()).await;
            probes += usize::from(waited.is_ok());
        }
        assert!(probes >= 2, "{probes}");
    }
}
