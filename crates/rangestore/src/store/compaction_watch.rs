//! Lets RocksDB start compactions only while they fit on the disk, and keeps other writers out of their space.
//!
//! RocksDB would write until the disk is full, and the log could fail in that moment. While it is paused, only the
//! collector compacts.

use crate::context::{DiskRoom, Floor, StoreContext};
use isotherm_storage::{COMPACTION_BYTES_MAX, StorageError};
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(200);

/// Runs until the store stops.
pub async fn watch_compactions(ctx: Arc<StoreContext>) {
    while ctx.stop.run_until_cancelled(tokio::time::sleep(INTERVAL)).await.is_some() {
        let ctx = ctx.clone();
        if let Ok(Err(error)) = isotherm_task::blocking(move || adjust(&ctx)).await {
            tracing::warn!(%error, "cannot pause or resume compactions");
        }
    }
}

fn adjust(ctx: &StoreContext) -> Result<(), StorageError> {
    let room = ctx.disk.above(Floor::Margin);
    let needed = if room < COMPACTION_BYTES_MAX { ctx.data.compaction_bytes_max()? } else { 0 };
    // With half as much again, because the writes of this time make the next compaction larger.
    ctx.disk.set_compacting(if ctx.data.is_compacting() { needed + needed / 2 } else { 0 });
    // Below the reserve they would keep deletes waiting. Above it, a pause would let level 0 grow beyond all room.
    let factor = if ctx.disk_room() == DiskRoom::Enough { 1 } else { 2 };
    ctx.data.set_compacts(needed * factor <= room)
}
