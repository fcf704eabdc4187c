//! Rate limit of outgoing snapshots.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The rate that all outgoing snapshots of a node share, so that moving replicas does not slow down clients.
#[derive(Debug)]
pub struct RateLimiter {
    /// 0: no limit.
    bytes_per_second: u64,
    /// When the bytes that were sent so far stay within the rate.
    free_at: Mutex<Instant>,
}

impl RateLimiter {
    /// At most `bytes_per_second`; 0 is no limit.
    pub fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, free_at: Mutex::new(Instant::now()) }
    }

    /// How long `bytes` have to wait from `now` on. Idle time gives no credit for later.
    fn wait(&self, bytes: usize, now: Instant) -> Duration {
        if self.bytes_per_second == 0 {
            return Duration::ZERO;
        }
        let cost = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        let mut free_at = self.free_at.lock();
        let from = (*free_at).max(now);
        *free_at = from + cost;
        from.saturating_duration_since(now)
    }

    /// Waits until `bytes` may be sent. Blocking.
    pub fn pass(&self, bytes: usize) {
        let wait = self.wait(bytes, Instant::now());
        if !wait.is_zero() {
            isotherm_task::pause_thread(wait);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn senders_share_the_rate_without_credit_for_idle_time() {
        let rate_limiter = RateLimiter::new(1000);
        let start = Instant::now() + Duration::from_secs(1);
        assert_eq!(rate_limiter.wait(500, start), Duration::ZERO);
        assert_eq!(rate_limiter.wait(500, start), Duration::from_millis(500));
        assert_eq!(rate_limiter.wait(1000, start), Duration::from_secs(1));
        let later = start + Duration::from_secs(60);
        assert_eq!(rate_limiter.wait(1000, later), Duration::ZERO);
        assert_eq!(rate_limiter.wait(1, later), Duration::from_secs(1));
        assert_eq!(RateLimiter::new(0).wait(usize::MAX, start), Duration::ZERO);
    }
}
