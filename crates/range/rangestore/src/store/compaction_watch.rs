//! Lets RocksDB start compactions only while they fit on the disk, and keeps other writers out of their space.
//!
//! RocksDB would write until the disk is full, and the log could fail in that moment. While it is paused, only the
//! collector compacts.

use super::compaction_pace::CompactionPace;
use crate::context::StoreContext;
use isotherm_storage::StepEvent;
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
    let (pace, has_reserve) = (CompactionPace::new(&ctx), ctx.tuning.disk_reserve_bytes > 0);
    let _hook = ctx.data.watch_steps(move |event| match event {
        StepEvent::Begins => {
            if has_reserve {
                wait_for_replaced_files(&owned, &is_ended);
            }
            CompactionPace::begin_step(&owned);
        }
        StepEvent::Progresses if is_ended.is_cancelled() => {}
        StepEvent::Progresses => pace.pause(&owned),
    });
    // Dropped first, so that removing the hook waits for one pause at most.
    let _ends = ended.drop_guard();
    while has_reserve && ctx.stop.run_until_cancelled(tokio::time::sleep(INTERVAL)).await.is_some()
    {
        ctx.adjust_compactions().await;
    }
    ctx.stop.cancelled().await;
}

/// Delays a step that does not fit until reads have released the files of the earlier steps. Blocking.
fn wait_for_replaced_files(ctx: &StoreContext, ended: &CancellationToken) {
    // The next adjustment reports the error.
    let _ = ctx.note_compaction();
    let begun = Instant::now();
    while !ctx.disk.fits_compaction()
        && ctx.data.purge_replaced_files()
        && !ended.is_cancelled()
        && begun.elapsed() < STEP_WAIT_MAX
    {
        isotherm_task::pause_thread(STEP_PAUSE);
    }
}
