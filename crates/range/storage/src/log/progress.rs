//! Measures how long writes take, to detect a slow or hanging disk.

use isotherm_types::activity::TimedMeter;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Start time of the current write.
#[derive(Debug)]
pub(super) struct Progress {
    opened: Instant,
    /// Milliseconds since `opened`, plus one; 0: no write is in progress.
    began: AtomicU64,
    /// The synced writes that have ended.
    pub syncs: TimedMeter,
    last_sync_us: AtomicU64,
}

impl Progress {
    pub fn new() -> Self {
        Self {
            opened: Instant::now(),
            began: AtomicU64::new(0),
            syncs: TimedMeter::default(),
            last_sync_us: AtomicU64::new(0),
        }
    }

    pub fn note_sync(&self, took: Duration) {
        self.syncs.record(1, took);
        self.last_sync_us.store(took.as_micros() as u64, Ordering::Relaxed);
    }

    pub fn last_sync(&self) -> Duration {
        Duration::from_micros(self.last_sync_us.load(Ordering::Relaxed))
    }

    /// Marks the start of a write with its sync. It ends when the returned value is dropped.
    pub fn begin(&self) -> Write<'_> {
        self.began.store(self.now_ms() + 1, Ordering::Release);
        Write(self)
    }

    /// How long the current write has taken so far; zero if there is none.
    pub fn waiting(&self) -> Duration {
        match self.began.load(Ordering::Acquire) {
            0 => Duration::ZERO,
            began => Duration::from_millis((self.now_ms() + 1).saturating_sub(began)),
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX - 1)
    }
}

/// A write in progress.
pub(super) struct Write<'a>(&'a Progress);

impl Drop for Write<'_> {
    fn drop(&mut self) {
        self.0.began.store(0, Ordering::Release);
    }
}
