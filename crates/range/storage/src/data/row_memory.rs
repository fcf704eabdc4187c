//! The memory in which a node keeps the newest versions of rows that are written often.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The memory of all ranges together.
#[derive(Debug)]
pub(super) struct RowMemoryTotal {
    bytes_max: usize,
    used: AtomicUsize,
}

impl RowMemoryTotal {
    pub fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { bytes_max, used: AtomicUsize::new(0) })
    }

    /// Bytes in use.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

/// The part of it that one range uses. Returned when it is dropped.
#[derive(Debug)]
pub(super) struct RowMemory {
    total: Arc<RowMemoryTotal>,
    bytes: usize,
}

impl RowMemory {
    pub fn new(total: Arc<RowMemoryTotal>) -> Self {
        Self { total, bytes: 0 }
    }

    /// Sets how much the range uses.
    pub fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes >= before {
            self.total.used.fetch_add(bytes - before, Ordering::Relaxed);
        } else {
            self.total.used.fetch_sub(before - bytes, Ordering::Relaxed);
        }
    }

    /// How much is left for all ranges.
    pub fn left(&self) -> usize {
        self.total.bytes_max.saturating_sub(self.total.used())
    }
}

impl Drop for RowMemory {
    fn drop(&mut self) {
        self.set(0);
    }
}
