//! Lets RocksDB start compactions only while they fit on the disk, and keeps other writers out of their space.
//!
//! RocksDB would write until the disk is full, and the log could fail in that moment. While it is paused, only the
//! collector compacts.

use crate::context::{DiskRoom, Floor, StoreContext};
use isotherm_storage::{COMPACTION_BYTES_MAX, StorageError};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const INTERVAL: Duration = Duration::from_millis(200);
const STEP_PAUSE: Duration = Duration::from_millis(20);
/// After this time a step runs in any case: the read that it waits for may itself wait for a compaction.
const STEP_WAIT_MAX: Duration = Duration::from_secs(60);

/// Runs until the store stops.
pub async fn watch_compactions(ctx: Arc<StoreContext>) {
    let ended = ctx.stop.child_token();
    let (owned, is_ended) = (ctx.clone(), ended.clone());
    let _hook = ctx.data.before_each_step(move || wait_for_replaced_files(&owned, &is_ended));
    // Dropped first, so that removing the hook does not wait.
    let _ends = ended.drop_guard();
    while ctx.stop.run_until_cancelled(tokio::time::sleep(INTERVAL)).await.is_some() {
        let ctx = ctx.clone();
        if let Ok(Err(error)) = isotherm_task::blocking(move || adjust(&ctx)).await {
            tracing::warn!(%error, "cannot pause or resume compactions");
        }
    }
}

/// Delays a step that does not fit until reads have released the files of the earlier steps. Blocking.
fn wait_for_replaced_files(ctx: &StoreContext, ended: &CancellationToken) {
    // `adjust` reports the error.
    let _ = note_compaction(ctx);
    let begun = Instant::now();
    while !ctx.disk.fits_compaction()
        && ctx.data.purge_replaced_files()
        && !ended.is_cancelled()
        && begun.elapsed() < STEP_WAIT_MAX
    {
        isotherm_task::pause_thread(STEP_PAUSE);
    }
}

/// Keeps other writers out of the space of a running compaction. Returns what one can need, and the room for it.
fn note_compaction(ctx: &StoreContext) -> Result<(u64, u64), StorageError> {
    let room = ctx.disk.above(Floor::Margin);
    let needed = if room < COMPACTION_BYTES_MAX { ctx.data.compaction_bytes_max()? } else { 0 };
    // With half as much again, because the writes of this time make the next compaction larger.
    ctx.disk.set_compacting(if ctx.data.is_compacting() { needed + needed / 2 } else { 0 });
    Ok((needed, room))
}

fn adjust(ctx: &StoreContext) -> Result<(), StorageError> {
    let (needed, room) = note_compaction(ctx)?;
    // Below the reserve they would keep deletes waiting. Above it, a pause would let level 0 grow beyond all room.
    let factor = if ctx.disk_room() == DiskRoom::Enough { 1 } else { 2 };
    ctx.data.set_compacts(needed * factor <= room)
}
