//! How fast the free space of the disk shrinks.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

const STEP: Duration = Duration::from_secs(60);
/// A day, so that its busy and its quiet hours count alike.
const POINTS_MAX: usize = 24 * 60;
/// Fewer say nothing about the following days.
const POINTS_MIN: usize = 10;

/// The most free space in each minute. The most, because compactions and snapshots take space only for a while.
#[derive(Debug, Default)]
pub struct DiskGrowth {
    points: VecDeque<u64>,
    /// When the last point began.
    since: Option<Instant>,
}

impl DiskGrowth {
    /// Takes a measurement, at least once a minute.
    pub fn note(&mut self, free_bytes: u64, now: Instant) {
        if let Some(last) = self.points.back_mut()
            && self.since.is_some_and(|since| now < since + STEP)
        {
            *last = free_bytes.max(*last);
            return;
        }
        self.points.drain(..self.points.len().saturating_sub(POINTS_MAX - 1));
        self.points.push_back(free_bytes);
        self.since = Some(now);
    }

    /// 0 unless the space has also shrunk in the last third of the time: an import that has ended predicts nothing.
    pub fn bytes_per_second(&self) -> f64 {
        let count = self.points.len();
        let is_growing = count >= POINTS_MIN && self.rate_from(count - count / 3) > 0.0;
        if is_growing { self.rate_from(0) } else { 0.0 }
    }

    /// Compares the most free space in the first and in the last tenth of the points from `first` on.
    fn rate_from(&self, first: usize) -> f64 {
        let width = ((self.points.len() - first) / 10).max(1);
        let last = self.points.len() - width;
        let most = |from: usize| self.points.range(from..from + width).copied().max().unwrap_or(0);
        most(first).saturating_sub(most(last)) as f64 / (STEP.as_secs_f64() * (last - first) as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rate at the end of `minutes`, if `used` says what is in use after each second.
    fn rate(minutes: u64, used: impl Fn(u64) -> u64) -> u64 {
        let (mut growth, start) = (DiskGrowth::default(), Instant::now());
        for second in (0..minutes * 60).step_by(10) {
            growth.note((1 << 50) - used(second), start + Duration::from_secs(second));
        }
        assert!(growth.points.len() <= POINTS_MAX);
        growth.bytes_per_second().round() as u64
    }

    #[test]
    fn steady_growth_is_found_beside_compactions() {
        let compactions = |second: u64| if second % 600 > 500 { 1 << 30 } else { 0 };
        assert_eq!(rate(5, |second| 1000 * second), 0);
        assert_eq!(rate(10, |second| 1000 * second), 1000);
        assert_eq!(rate(3000, |second| 1000 * second + compactions(second)), 1000);
        assert_eq!(rate(3000, compactions), 0);
    }

    #[test]
    fn growth_that_has_ended_predicts_nothing() {
        assert_eq!(rate(60, |second| 1_000_000 * second.min(1800)), 0);
    }
}
