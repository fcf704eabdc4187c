//! Spaces the pieces of a transfer.

use std::time::{Duration, Instant};

/// Limits the bytes per second. Time that was not used is lost, so no burst follows a stall.
#[derive(Debug)]
pub struct RateLimiter {
    /// 0: no limit.
    bytes_per_second: u64,
    /// The earliest time for the next piece.
    next: Instant,
}

impl RateLimiter {
    /// At most `bytes_per_second`; 0 is no limit.
    pub fn new(bytes_per_second: u64, now: Instant) -> Self {
        Self { bytes_per_second, next: now }
    }

    /// The time at which a piece of `bytes` may be sent.
    pub fn reserve(&mut self, bytes: usize, now: Instant) -> Instant {
        let start = self.next.max(now);
        if self.bytes_per_second > 0 {
            self.next =
                start + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        }
        start
    }

    /// Lets no further piece be sent before `time`.
    pub fn pause_until(&mut self, time: Instant) {
        self.next = self.next.max(time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn senders_share_the_rate_without_credit_for_idle_time() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let mut limiter = RateLimiter::new(1000, zero);
        let pieces = [(500, 1000), (500, 1000), (1000, 1000), (1000, 60_000), (1, 60_001)];
        let starts = pieces.map(|(bytes, ms)| limiter.reserve(bytes, at(ms)));
        assert_eq!(starts, [1000, 1500, 2000, 60_000, 61_000].map(at));
        let mut unlimited = RateLimiter::new(0, zero);
        assert_eq!([usize::MAX; 2].map(|bytes| unlimited.reserve(bytes, zero)), [zero; 2]);
    }
}
