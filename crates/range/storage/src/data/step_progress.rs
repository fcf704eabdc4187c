//! What a step of a compaction tells the hook of `step_hook.rs`.

use super::row::ROW_OVERHEAD_BYTES;
use parking_lot::RwLock;
use std::sync::Arc;

/// Bytes of rows between two reports of progress: one or two milliseconds of a compaction.
const PROGRESS_BYTES: u64 = 256 << 10;

/// Why the hook is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepEvent {
    /// A step is about to read its first row.
    Begins,
    /// It has read some more rows.
    Progresses,
}

/// A step only borrows the hook, because that may own the engine, which cannot close on the thread of a compaction.
pub(super) type HookSlot = Arc<RwLock<Option<Box<dyn Fn(StepEvent) + Send + Sync>>>>;

/// Calls the hook for one step.
pub(super) struct StepProgress {
    hook: HookSlot,
    /// Since the last call.
    bytes: u64,
}

impl StepProgress {
    pub fn begin(hook: HookSlot) -> Self {
        let progress = Self { hook, bytes: 0 };
        progress.call(StepEvent::Begins);
        progress
    }

    pub fn note_row(&mut self, bytes: usize) {
        self.bytes += bytes as u64 + ROW_OVERHEAD_BYTES;
        if self.bytes >= PROGRESS_BYTES {
            self.bytes = 0;
            self.call(StepEvent::Progresses);
        }
    }

    fn call(&self, event: StepEvent) {
        if let Some(hook) = &*self.hook.read() {
            hook(event);
        }
    }
}
