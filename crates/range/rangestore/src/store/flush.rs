//! Flushes the data and purges the logs.
//!
//! One flush covers all column families. After it, the *durable* log id of each range is read from disk with
//! the persisted read tier: only this id says what survives a crash. Logs are purged up to it at most; some
//! more entries are kept for slow followers, until all of them have these entries (`purge.rs`).

use super::feed::trim_changed_keys;
use super::replica_table::ReplicaTable;
use crate::context::{FreeSpace, StoreContext, StoreTuning};
use crate::replica::Replica;
use isotherm_storage::{DataBatch, DataEngine};
use isotherm_types::{RangeId, Timestamp};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Bytes of log that each range keeps while the disk is nearly full.
const LOG_BYTES_DISK_LOW: u64 = 64 << 10;

/// Interval at which the memory use of the data engine is reported to the metrics.
const MEMORY_METRICS_INTERVAL: Duration = Duration::from_secs(5);

/// No flush is brought forward to less than this time after the first write that it covers.
const EARLY_FLUSH_AGE_MIN: Duration = Duration::from_secs(10);
/// Writes count as steady unless they pause for this time. A client may send one batch each second.
const WRITE_PAUSE: Duration = Duration::from_secs(2);

/// The data that are only in memory.
#[derive(Debug, Clone, Copy)]
struct UnflushedData {
    /// Time since the first write.
    age: Duration,
    memtable_bytes: u64,
    /// Includes what RocksDB has flushed by itself, because that purges no log.
    written_bytes: u64,
    /// Whether entries were applied within [`WRITE_PAUSE`].
    is_growing: bool,
    is_disk_low: bool,
}

impl UnflushedData {
    /// A compaction of level 0 costs about the same however small its files are, so steady writes get the whole interval. Otherwise
    /// the wait would only keep the log long (ADR 0075).
    fn is_flush_due(self, tuning: &StoreTuning) -> bool {
        let gains_by_waiting =
            self.is_growing && self.written_bytes < tuning.flush_bytes && !self.is_disk_low;
        let is_old = self.age >= EARLY_FLUSH_AGE_MIN.max(tuning.flush_interval / 3);
        self.memtable_bytes >= tuning.flush_bytes
            || self.age >= tuning.flush_interval
            || (is_old && !gains_by_waiting)
    }
}

/// For each range, the timestamp below which its deduplication records are no longer needed.
type Floors = HashMap<RangeId, Timestamp>;

/// Flushes the data of a node and purges the logs of its replicas.
pub struct Flusher {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    /// Floors up to which deduplication records were deleted, so that unchanged ones cost nothing.
    collected: Floors,
}

impl Flusher {
    /// Purges the logs of `replicas`.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self { ctx: ctx.clone(), replicas: replicas.clone(), collected: Floors::new() }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.ctx.stop.clone();
        let tuning = self.ctx.tuning.clone();
        let interval = (tuning.flush_interval / 20)
            .clamp(Duration::from_millis(20), Duration::from_millis(500));
        let mut clean_since = Instant::now();
        let mut was_disk_low = false;
        let (mut last_applied, mut applied_at) = (0, Instant::now());
        let mut memory_reported: Option<Instant> = None;
        while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
            if memory_reported.is_none_or(|at| at.elapsed() >= MEMORY_METRICS_INTERVAL) {
                memory_reported = Some(Instant::now());
                let ctx = self.ctx.clone();
                // On an error the metric is updated the next time.
                let _ = isotherm_task::blocking(move || ctx.note_memory()).await;
            }
            trim_changed_keys(&self.ctx, &self.replicas);
            let is_disk_low = self.ctx.free_space() != FreeSpace::Enough;
            if is_disk_low && !std::mem::replace(&mut was_disk_low, is_disk_low) {
                self.flush_and_purge().await;
                continue;
            }
            was_disk_low = is_disk_low;
            let replicas = self.replicas.all();
            let dirty = self.ctx.data.chunks().needs_flush()
                || replicas.iter().any(|r| r.applied_index() > r.durable_index());
            let applied =
                replicas.into_iter().map(|r| r.applied_index()).fold(0, u64::wrapping_add);
            if std::mem::replace(&mut last_applied, applied) != applied {
                applied_at = Instant::now();
            }
            if !dirty {
                clean_since = Instant::now();
                continue;
            }
            let unflushed = UnflushedData {
                age: clean_since.elapsed(),
                memtable_bytes: self.ctx.data.unflushed_bytes(),
                written_bytes: self.ctx.data.bytes_since_flush(),
                is_growing: applied_at.elapsed() < WRITE_PAUSE,
                is_disk_low,
            };
            if !unflushed.is_flush_due(&tuning) {
                continue;
            }
            clean_since = Instant::now();
            self.flush_and_purge().await;
        }
    }

    /// Flushes the data, updates the durable ids and purges the logs.
    async fn flush_and_purge(&mut self) {
        // Another program has taken the space. After a failed flush, RocksDB would accept no writes.
        if !self.ctx.disk.can_flush() {
            return self.purge(self.replicas.all()).await;
        }
        let (ctx, all) = (self.ctx.clone(), self.replicas.all());
        let flush = move || {
            for replica in all {
                if let Err(error) = replica.rows().write_and_trim() {
                    replica.reload_after(&error);
                }
            }
            ctx.data_flushes.flush()
        };
        match isotherm_task::blocking(flush).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) if error.stops_engine() => {
                self.ctx.engine_stopped(&error);
                return;
            }
            Ok(Err(error)) if error.is_out_of_space() && self.ctx.stop.is_cancelled() => return,
            Ok(Err(error)) => {
                // RocksDB accepts no writes after this. All acknowledged writes are in the logs: a restart
                // replays them.
                tracing::error!(error = %error, "cannot flush the data: the process ends");
                std::process::abort();
            }
            Err(_) => return,
        }
        let replicas = self.replicas.all();
        let is_dirty = |r: &&Arc<Replica>| r.applied_index() > r.durable_index();
        let dirty: Vec<_> = replicas.iter().filter(is_dirty).cloned().collect();
        let note = move || dirty.iter().for_each(|r| r.update_durable_index());
        if isotherm_task::blocking(note).await.is_err() {
            return;
        }
        let (data, all) = (self.ctx.data.clone(), replicas.clone());
        let mut floors = std::mem::take(&mut self.collected);
        let collect = move || {
            collect_session_rows(&data, &all, &mut floors);
            floors
        };
        // The task fails only if the process is ending.
        if let Ok(floors) = isotherm_task::blocking(collect).await {
            self.collected = floors;
        }
        self.purge(replicas).await;
    }

    async fn purge(&self, replicas: Vec<Arc<Replica>>) {
        let catching_up = replicas.iter().filter(|replica| replica.has_catch_ups()).count();
        let (keep, catch_up) = match self.ctx.free_space() {
            FreeSpace::Enough => {
                retention(&self.ctx.tuning, replicas.len() as u64, catching_up as u64)
            }
            // Disk space is scarce: slow followers may need a snapshot.
            FreeSpace::Little | FreeSpace::None => (LOG_BYTES_DISK_LOW, LOG_BYTES_DISK_LOW),
        };
        for replica in replicas {
            replica.purge_log(keep, catch_up).await;
        }
    }
}

/// Divides the node's limit for logs among `ranges` ranges, `catching_up` of which have a follower that catches up after a
/// snapshot. Returns the bytes that an ordinary range keeps, and those for one of the latter, which together get at least half of
/// the limit.
fn retention(tuning: &StoreTuning, ranges: u64, catching_up: u64) -> (u64, u64) {
    let limit = tuning.log_retain_node_bytes;
    let shared = if catching_up > 0 { limit / 2 } else { limit };
    let keep = tuning.log_retain_bytes.min((shared / ranges.max(1)).max(1 << 16));
    (keep, keep + limit.saturating_sub(keep * ranges) / catching_up.max(1))
}

/// Deletes the rows of deduplication records that no replica on this node consults any more. A range that
/// descends from another one by a split or merge needs the results of that one until its own floor is
/// above them. `collected` holds the floors of the previous call, so that unchanged ones cost nothing.
/// Blocking: it waits for the lock of each replica.
fn collect_session_rows(data: &DataEngine, replicas: &[Arc<Replica>], collected: &mut Floors) {
    let mut floors = Floors::new();
    for replica in replicas {
        // The floor of this replica is unknown: no result may be deleted.
        let Some(needed) = replica.needed_results() else {
            tracing::debug!(range_id = %replica.range, "cannot delete old session rows now: a replica is busy");
            return;
        };
        for range in needed.of {
            let floor = floors.entry(range).or_insert(Timestamp::MAX);
            *floor = (*floor).min(needed.floor);
        }
    }
    let moved = |origin, floor| floor > collected.get(origin).copied().unwrap_or_default();
    let due = floors.iter().filter(|(origin, floor)| moved(origin, **floor));
    let mut batch = DataBatch::new();
    due.for_each(|(origin, floor)| batch.delete_dedup_below(*origin, *floor));
    match data.write(batch) {
        Ok(()) => *collected = floors,
        Err(error) => tracing::error!(error = %error, "cannot delete old session rows"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_steady_writes_wait_the_whole_interval_for_their_flush() {
        let usual = StoreTuning::default();
        let due_after = |data: UnflushedData, tuning: &StoreTuning| {
            let aged = |seconds| UnflushedData { age: Duration::from_secs(seconds), ..data };
            (0..).find(|seconds| aged(*seconds).is_flush_due(tuning))
        };
        let steady = UnflushedData {
            age: Duration::ZERO,
            memtable_bytes: 1 << 20,
            written_bytes: 1 << 20,
            is_growing: true,
            is_disk_low: false,
        };
        let ended = UnflushedData { is_growing: false, ..steady };
        for (data, seconds) in [
            (steady, 30),
            (ended, 10),
            (UnflushedData { is_disk_low: true, ..steady }, 10),
            (UnflushedData { written_bytes: usual.flush_bytes, ..steady }, 10),
            (UnflushedData { memtable_bytes: usual.flush_bytes, ..steady }, 0),
        ] {
            assert_eq!(due_after(data, &usual), Some(seconds), "{data:?}");
        }
        let short = StoreTuning { flush_interval: Duration::from_secs(3), ..usual };
        assert_eq!([steady, ended].map(|data| due_after(data, &short)), [Some(3); 2]);
    }

    #[test]
    fn logs_for_followers_after_a_snapshot_stay_within_the_limit_of_the_node() {
        let tuning = StoreTuning::default();
        assert_eq!(retention(&tuning, 1, 1), (64 << 20, 1 << 30));
        assert_eq!(retention(&tuning, 512, 0).0, 2 << 20);
        assert_eq!(retention(&tuning, 512, 2), (1 << 20, 257 << 20));
    }
}
