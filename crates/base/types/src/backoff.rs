//! Pauses that double after each failure.

use std::time::Duration;

/// Exponential backoff, from a first pause up to a longest one.
///
/// It only computes lengths. The caller sleeps and supplies random numbers, so a simulation controls both, and code without
/// a clock can use it too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    doublings: u32,
}

impl Backoff {
    /// A backoff whose next pause is `first`.
    #[inline]
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, doublings: 0 }
    }

    /// The first pause, doubled `doublings` times, for a caller that counts the failures itself.
    pub fn pause(&self, doublings: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(doublings)).min(self.longest)
    }

    /// Counts a failure, and returns the pause after it.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.pause(self.doublings);
        self.doublings = self.doublings.saturating_add(1);
        pause
    }

    /// Whether the next pause is the first one.
    pub fn is_first(&self) -> bool {
        self.doublings == 0
    }

    /// Begins again with the first pause.
    pub fn reset(&mut self) {
        self.doublings = 0;
    }

    /// Shortens or lengthens `pause` by up to the fraction `spread`, so that callers that failed together do not retry together.
    /// Both `spread` and `random` must be between 0 and 1.
    pub fn jitter(pause: Duration, spread: f64, random: f64) -> Duration {
        pause.mul_f64(1.0 - spread + 2.0 * spread * random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest_until_a_reset() {
        let mut backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(30));
        assert_eq!([(); 5].map(|()| backoff.next_pause().as_millis()), [5, 10, 20, 30, 30]);
        assert_eq!(backoff.pause(u32::MAX).as_millis(), 30);
        assert!(!backoff.is_first());
        backoff.reset();
        assert!(backoff.is_first());
        assert_eq!(backoff.next_pause().as_millis(), 5);
    }

    #[test]
    fn jitter_spreads_evenly_around_the_pause() {
        let jittered = |random| Backoff::jitter(Duration::from_secs(4), 0.25, random);
        assert_eq!([0.0, 0.5, 1.0].map(jittered), [3, 4, 5].map(Duration::from_secs));
    }
}
