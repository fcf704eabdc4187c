//! Decides when the next batch of a gentle import may be sent.

use std::time::Duration;
use tokio::time::Instant;

/// The pause after a batch, as a multiple of the time that the batch took. The import then occupies the cluster for a tenth
/// of the time, and slows down when other clients make the cluster slower. The pause also pays for the flushes and
/// compactions of the rows, which delay other clients more than the batch does (docs/book/operating/sizing.md).
const PAUSE_FACTOR: u32 = 9;
/// A batch that has waited for an election must not cause a much longer pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Spaces batches. Time that was not used is lost, so no burst follows a stall of the cluster.
pub struct Throttle {
    /// Upper limit of the rate.
    mb_per_s: Option<u32>,
    /// The earliest time for the next batch.
    next: Instant,
}

impl Throttle {
    pub fn new(mb_per_s: Option<u32>, now: Instant) -> Self {
        Self { mb_per_s, next: now }
    }

    /// The time at which a batch of `bytes` may be sent.
    pub fn reserve(&mut self, bytes: usize, now: Instant) -> Instant {
        let start = self.next.max(now);
        if let Some(mb_per_s) = self.mb_per_s {
            self.next = start + Duration::from_micros(bytes as u64) / mb_per_s;
        }
        start
    }

    /// Begins the pause after a batch that was sent and written during `time`.
    pub fn pause_after(&mut self, time: std::ops::Range<Instant>) {
        let pause = ((time.end - time.start) * PAUSE_FACTOR).min(PAUSE_MAX);
        self.next = self.next.max(time.end + pause);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limit_spaces_batches_and_saves_up_no_time() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let mut throttle = Throttle::new(Some(2), zero);
        let starts = [0, 1, 500, 501].map(|ms| throttle.reserve(20_000, at(ms)));
        assert_eq!(starts, [0, 10, 500, 510].map(at));
    }

    #[test]
    fn slower_batches_cause_longer_pauses_up_to_a_limit() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        // The limit of the rate alone would start the second batch after 10 ms.
        for (took, next) in [(1, 10), (5, 50), (100, 1000), (3000, 4000)] {
            let mut throttle = Throttle::new(Some(2), zero);
            throttle.reserve(20_000, zero);
            throttle.pause_after(zero..at(took));
            assert_eq!(throttle.reserve(20_000, at(took)), at(next), "after {took} ms");
        }
    }
}
