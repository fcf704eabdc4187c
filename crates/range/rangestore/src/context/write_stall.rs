//! Whether a write to the data engine may block, cheap enough to ask before every apply.

use isotherm_storage::DataEngine;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

/// Much less than it takes to fill a memtable, which is the margin of the engine's answer.
const CHECK_INTERVAL_MS: u64 = 10;

/// Caches [`DataEngine::is_near_write_stall`].
pub struct WriteStall {
    data: DataEngine,
    opened: Instant,
    /// Since `opened`.
    next_check_ms: AtomicU64,
    is_near: AtomicBool,
}

impl WriteStall {
    /// Watches `data`.
    pub fn new(data: DataEngine) -> Self {
        let (next_check_ms, is_near) = (AtomicU64::new(0), AtomicBool::new(false));
        Self { data, opened: Instant::now(), next_check_ms, is_near }
    }

    /// Whether writes are stalled, or nearly.
    pub fn is_near(&self) -> bool {
        let now = self.opened.elapsed().as_millis() as u64;
        if now >= self.next_check_ms.load(Ordering::Acquire) {
            self.is_near.store(self.data.is_near_write_stall(), Ordering::Relaxed);
            self.next_check_ms.fetch_max(now + CHECK_INTERVAL_MS, Ordering::Release);
        }
        self.is_near.load(Ordering::Relaxed)
    }

    /// Replaces the answer of the engine from now on.
    #[cfg(test)]
    pub fn pretend(&self, is_near: bool) {
        self.next_check_ms.store(u64::MAX, Ordering::Release);
        self.is_near.store(is_near, Ordering::Relaxed);
    }
}
