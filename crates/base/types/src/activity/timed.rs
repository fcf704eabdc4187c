//! A number of events with their total time.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A number of events with their total time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Timed {
    /// Number of events.
    pub count: u64,
    /// The sum of their durations.
    pub micros: u64,
}

impl Timed {
    /// Adds the events of `other`.
    pub fn add(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.micros = self.micros.saturating_add(other.micros);
    }

    /// The mean duration in milliseconds; 0 without events.
    pub fn mean_ms(&self) -> f64 {
        self.micros as f64 / 1000.0 / self.count.max(1) as f64
    }
}

/// Collects a [`Timed`] from several threads.
#[derive(Debug, Default)]
pub struct TimedMeter {
    count: AtomicU64,
    micros: AtomicU64,
}

impl TimedMeter {
    /// Counts events that have each taken `took`.
    pub fn record(&self, count: u64, took: Duration) {
        self.count.fetch_add(count, Relaxed);
        self.micros.fetch_add(micros(took).saturating_mul(count), Relaxed);
    }

    /// The events since the last call.
    pub fn take(&self) -> Timed {
        Timed { count: self.count.swap(0, Relaxed), micros: self.micros.swap(0, Relaxed) }
    }
}

pub(super) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
