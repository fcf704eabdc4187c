//! Decides whether RocksDB may start compactions by itself. One that has started cannot be stopped.

use super::{Floor, FreeSpace, StoreContext};
use isotherm_storage::{COMPACTION_BYTES_MAX, StorageError};
use std::sync::Arc;

impl StoreContext {
    /// Whether a compaction may not fit. Blocking.
    pub(crate) fn is_disk_tight(&self) -> bool {
        self.disk.above(Floor::Margin) < COMPACTION_BYTES_MAX
    }

    /// Keeps other writers out of the space of a running compaction. Returns what one can need. Blocking.
    pub(crate) fn note_compaction(&self) -> Result<u64, StorageError> {
        let needed = if self.is_disk_tight() { self.data.compaction_bytes_max()? } else { 0 };
        // With half as much again, because the writes of this time make the next compaction larger.
        self.disk.set_compacting(if self.data.is_compacting() { needed + needed / 2 } else { 0 });
        Ok(needed)
    }

    /// Pauses compactions unless they fit after the writes that have reserved space, and resumes them otherwise.
    pub(crate) async fn adjust_compactions(self: &Arc<Self>) {
        let ctx = self.clone();
        if let Ok(Err(error)) = isotherm_task::blocking(move || ctx.adjust_blocking()).await {
            tracing::warn!(%error, "cannot pause or resume compactions");
        }
    }

    fn adjust_blocking(&self) -> Result<(), StorageError> {
        // In the order in which rows move, so that none is missed.
        let (_alone, writing) = self.disk.begin_adjustment();
        let needed = writing + self.data.pending_bytes() + self.note_compaction()?;
        let capacity = self.disk.above(Floor::Margin).saturating_sub(writing);
        // Below the reserve they would keep deletes waiting. Above it, a pause would let level 0 grow beyond the free space.
        let factor = if self.free_space() == FreeSpace::Enough { 1 } else { 2 };
        if needed * factor <= capacity {
            // A write both takes space and makes the next compaction larger.
            self.disk.set_headroom(Some((capacity - needed) / 2));
            return self.data.set_compacts(true);
        }
        let paused = self.data.set_compacts(false);
        // One may have started meanwhile.
        self.note_compaction()?;
        self.disk.set_headroom(None);
        paused
    }
}
