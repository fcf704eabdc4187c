//! The disk space of stored columns. They give way long before the node refuses a row.

use crate::context::{Floor, FreeSpace, Purpose, StoreContext};
use crate::metrics as names;
use isotherm_storage::DropReason;
use isotherm_types::KeyRange;
use std::sync::Arc;
use std::time::Instant;

/// Rounds (an hour) within which deleted patches leave the files.
const COLLECTION_ROUNDS: u32 = 3600;
/// The list of stored chunks may take this part of the memory for columns in addition …
const LIST_PART: usize = 8;
/// … and at least this size.
const LIST_BYTES_MIN: usize = 4 << 20;

/// The part of their limits that the chunks take.
fn fill(ctx: &StoreContext) -> f64 {
    let (usage, tuning) = (ctx.data.chunks().usage(), &ctx.tuning);
    if tuning.column_memory_bytes == 0 || tuning.column_disk_bytes == 0 {
        return f64::INFINITY;
    }
    let list_max = (tuning.column_memory_bytes / LIST_PART).max(LIST_BYTES_MIN);
    (usage.disk_bytes as f64 / tuning.column_disk_bytes as f64)
        .max(usage.memory_bytes as f64 / list_max as f64)
}

/// Whether the rest of the limits is needed for the growth of the chunks that exist.
pub(super) fn is_at_limit(ctx: &StoreContext) -> bool {
    fill(ctx) >= 0.9
}

/// The free space that is left well above the reserve, even during a compaction of all patches.
fn spare_bytes(ctx: &StoreContext) -> u64 {
    if ctx.free_space() != FreeSpace::Enough {
        return 0;
    }
    ctx.disk.above(Floor::Ample).saturating_sub(ctx.data.chunks().patch_bytes())
}

/// Whether further rows should get chunks. It ends before chunks are dropped, so that the two do not take turns. Blocking.
pub(super) fn has_capacity(ctx: &StoreContext) -> bool {
    !ctx.data.chunks().is_damaged()
        && !is_at_limit(ctx)
        && spare_bytes(ctx) > ctx.tuning.disk_reserve_bytes
}

/// Drops all stored chunks if the disk is short, and otherwise those beyond their limits. Blocking.
pub fn drop_columns_if_short(ctx: &StoreContext) {
    let store = ctx.data.chunks();
    if store.usage().disk_bytes == 0 {
        return;
    }
    let is_short = spare_bytes(ctx) == 0;
    let kept_part = if is_short { 0.0 } else { 1.0 / fill(ctx) };
    if kept_part >= 1.0 {
        return;
    }
    let all = store.list(&KeyRange::all());
    let dropped =
        store.drop_chunks(&all[(all.len() as f64 * kept_part) as usize..], DropReason::NoSpace);
    if is_short && dropped.is_ok() {
        tracing::warn!(
            "the stored columns were dropped to free disk space: totals may be slower until there is more"
        );
    }
}

/// Returns whether the compaction had room. Blocking.
fn collect_patches(ctx: &StoreContext) -> bool {
    let store = ctx.data.chunks();
    let bytes = if store.usage().disk_bytes == 0 { 0 } else { store.patch_bytes() };
    let reserved = ctx.disk.reserve(bytes, Floor::Margin, Purpose::Compaction);
    reserved.map(|_reserved| store.collect_garbage()).is_ok()
}

/// Runs until the store stops.
pub async fn watch_column_space(ctx: Arc<StoreContext>) {
    let (interval, store) = (ctx.tuning.round_interval(), ctx.data.chunks());
    let watch = async {
        loop {
            let own = ctx.clone();
            let check = move || {
                own.data.chunks().drop_if_damaged();
                drop_columns_if_short(&own);
                own.data.chunks().patch_bytes()
            };
            // An error means that the process is ending.
            let patch_bytes = isotherm_task::blocking(check).await.unwrap_or(0);
            for (part, bytes) in [("chunks", store.usage().disk_bytes), ("patches", patch_bytes)] {
                metrics::gauge!(names::COLUMN_DISK_BYTES, "part" => part).set(bytes as f64);
            }
            tokio::time::sleep(interval).await;
        }
    };
    let collect = async {
        // Soon after the merge of the patches that an earlier process has left.
        let mut due_at = Instant::now() + interval * COLLECTION_ROUNDS / 3;
        loop {
            tokio::time::sleep(interval).await;
            // Without chunks it writes nothing, once the flush has come that it would otherwise force.
            let is_free = store.usage().disk_bytes == 0 && !store.needs_flush();
            let own = ctx.clone();
            if store.has_garbage()
                && (is_free || Instant::now() >= due_at)
                && isotherm_task::blocking(move || collect_patches(&own)).await.unwrap_or(false)
            {
                due_at = Instant::now() + interval * COLLECTION_ROUNDS;
            }
        }
    };
    ctx.stop.run_until_cancelled(futures::future::join(watch, collect)).await;
}
