//! How many bytes of bulk writes a node has in flight beside other clients.
//!
//! Bulk writes pass the same cores, links and logs as other writes, so their own latency shows what they do to those. The
//! window grows while it is near the lowest recent one, and shrinks otherwise. A window below the size of one write turns
//! into a pause after it.

use std::time::{Duration, Instant};

/// The queueing delay that bulk writes may cause. More gives them a higher rate, and other clients a higher latency.
const DELAY_TARGET: Duration = Duration::from_millis(12);
const BYTES_MIN: usize = 32 << 10;
const BYTES_FIRST: usize = 128 << 10;
const BYTES_MAX: usize = 4 << 20;
/// Growth per round trip.
const BYTES_STEP: usize = 16 << 10;
/// A write that has waited for an election must not cause a much longer pause.
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// The lowest latency is forgotten after two of these, because disks and replicas change.
const BASE_PERIOD: Duration = Duration::from_secs(10);

/// The window of one node.
pub struct BulkWindow {
    bytes: usize,
    in_flight: usize,
    paused_until: Instant,
    shrunk_at: Instant,
    /// The lowest latencies of the previous period and of this one.
    lowest: [Duration; 2],
    period_began: Instant,
}

impl BulkWindow {
    pub fn new(now: Instant) -> Self {
        Self {
            bytes: BYTES_FIRST,
            in_flight: 0,
            paused_until: now,
            shrunk_at: now,
            lowest: [Duration::MAX; 2],
            period_began: now,
        }
    }

    /// When a write of `bytes` may begin; `None`: not before another has ended.
    pub fn opens_at(&self, bytes: usize) -> Option<Instant> {
        (self.in_flight == 0 || self.in_flight + bytes <= self.bytes).then_some(self.paused_until)
    }

    pub fn begin(&mut self, bytes: usize) {
        self.in_flight += bytes;
    }

    pub fn end(&mut self, bytes: usize) {
        self.in_flight -= bytes;
    }

    /// Learns from a write that was applied, before [`Self::end`].
    pub fn adapt(&mut self, bytes: usize, began: Instant, now: Instant, is_near_stall: bool) {
        let took = now - began;
        let delay = took - self.lowest_with(took, now);
        if is_near_stall || delay > DELAY_TARGET {
            // Writes that were in flight together report the same queue.
            if began >= self.shrunk_at {
                (self.bytes, self.shrunk_at) = ((self.bytes * 3 / 4).max(BYTES_MIN), now);
            }
        } else if self.in_flight * 2 >= self.bytes {
            // Only a window that is used has shown that it is not too large.
            let step = BYTES_STEP * bytes.min(self.bytes) / self.bytes;
            self.bytes = (self.bytes + step).min(BYTES_MAX);
        }
        let excess = bytes.saturating_sub(self.bytes) as f64 / self.bytes as f64;
        self.paused_until = self.paused_until.max(now + took.mul_f64(excess).min(PAUSE_MAX));
    }

    /// The lowest recent latency, including `took`.
    fn lowest_with(&mut self, took: Duration, now: Instant) -> Duration {
        if now - self.period_began >= BASE_PERIOD {
            (self.lowest, self.period_began) = ([self.lowest[1], took], now);
        }
        self.lowest[1] = self.lowest[1].min(took);
        self.lowest[0].min(self.lowest[1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE: usize = 128 << 10;

    /// Fills the window 200 times. `ms` is the latency, by round and number of writes in flight. Returns that number and
    /// the pause, of the last round.
    fn settle(is_near_stall: bool, ms: impl Fn(u64, u64) -> u64) -> (u64, Duration) {
        let mut now = Instant::now();
        let (mut window, mut writes) = (BulkWindow::new(now), 0);
        for round in 0..200 {
            let began = now.max(window.paused_until);
            writes = 0;
            while window.opens_at(WRITE).is_some() {
                window.begin(WRITE);
                writes += 1;
            }
            now = began + Duration::from_millis(ms(round, writes));
            (0..writes).for_each(|_| window.adapt(WRITE, began, now, is_near_stall));
            (0..writes).for_each(|_| window.end(WRITE));
        }
        (writes, window.paused_until - now)
    }

    #[test]
    fn window_grows_until_writes_queue() {
        let each = DELAY_TARGET.as_millis() as u64 / 4;
        let (writes, pause) = settle(false, |_, writes| writes * each);
        assert!((4..=7).contains(&writes), "{writes}");
        assert_eq!(pause, Duration::ZERO);
    }

    #[test]
    fn distance_between_replicas_is_not_taken_for_a_queue() {
        assert!(settle(false, |_, _| 150).0 > 16);
        // Also if it appears later.
        assert!(settle(false, |round, _| if round == 0 { 1 } else { 300 }).0 > 8);
    }

    #[test]
    fn delay_or_a_near_stall_leaves_single_writes_with_bounded_pauses() {
        let (writes, pause) = settle(false, |round, _| if round < 170 { 1 } else { 100 });
        assert_eq!((writes, pause), (1, PAUSE_MAX));
        let (writes, pause) = settle(true, |_, _| 10);
        assert!(writes == 1 && pause > Duration::from_millis(20), "{writes}, {pause:?}");
    }
}
