//! The second phase of an erasure on one node. Every step blocks, and can be repeated.
//!
//! Logs and deduplication records are not sorted by key, and those of any range can have values of the span: its keys may have belonged
//! to that range, or a transaction may have had its first key there. So they are removed for all ranges of the node.

use super::{ErasureOrder, ErasureWait};
use crate::context::{ErasureWatch, Floor, FreeSpace, Purpose, StoreContext};
use crate::replica::Replica;
use crate::store::Store;
use crate::store::collect::COMPACTION_BYTES;
use isotherm_storage::{DataBatch, ReplicaKey, StorageError};
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What the next step does.
#[derive(Clone)]
enum Stage {
    /// Deletes deduplication records and stored chunks, once nothing needs the old state.
    Delete,
    /// Waits until the logs are purged, and nothing reads the old state.
    Release,
    /// Compacts the first piece of this rest of the span.
    Rows(KeyRange),
    /// Compacts results and intents.
    Records,
    /// Rewrites the log. This and the next stage have the number of the last table that the compactions may have replaced.
    Log(u64),
    /// Waits until the replaced files are deleted.
    Files(u64),
    Complete,
}

/// How far things were at [`Stage::Delete`].
#[derive(Default)]
struct Marks {
    /// For each replica its applied index, and how many of its overflows of deadlines have to end.
    replicas: BTreeMap<ReplicaKey, (u64, u64)>,
    /// The last write of the data engine.
    sequence: u64,
    /// The next id of a stored chunk.
    chunk: u64,
}

/// The progress of one erasure.
pub struct Job {
    pub(super) order: ErasureOrder,
    settled_at: Timestamp,
    watch: Arc<ErasureWatch>,
    stage: Stage,
    marks: Marks,
    stepped_at: Instant,
    /// The error of the last step. The next request gets it, because that step may have outlasted its own.
    failure: Option<ErasureWait>,
}

impl Job {
    pub(super) fn new(ctx: &StoreContext, order: ErasureOrder, settled_at: Timestamp) -> Self {
        Self {
            watch: ctx.erasure_watches.watch(order.span.clone(), settled_at),
            order,
            settled_at,
            stage: Stage::Delete,
            marks: Marks::default(),
            stepped_at: Instant::now(),
            failure: None,
        }
    }

    pub(super) fn is_idle_for(&self, time: Duration) -> bool {
        self.stepped_at.elapsed() >= time
    }

    pub(super) fn waits_for_results(&self) -> bool {
        matches!(self.stage, Stage::Delete)
    }

    /// The logs that should be purged now, and up to which index.
    pub(super) fn purges(&self, store: &Store) -> Vec<(Arc<Replica>, u64)> {
        if !matches!(self.stage, Stage::Release) {
            return Vec::new();
        }
        let all = self.marks.replicas.iter();
        all.filter_map(|(key, (index, _))| Some((hosted(store, *key)?, *index))).collect()
    }

    /// Takes one step. It succeeds only if an earlier call has completed the work, and no snapshot has disturbed that since. The
    /// client relies on this: between two successes in a row, the node had none of the values.
    pub(super) fn advance(&mut self, store: &Store) -> Result<(), ErasureWait> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        let result = self.step(store);
        self.stepped_at = Instant::now();
        if let Err(failure @ ErasureWait::Failed(error)) = &result {
            tracing::warn!(%error, "a step of an erasure has failed");
            self.failure = Some(failure.clone());
        }
        result
    }

    fn step(&mut self, store: &Store) -> Result<(), ErasureWait> {
        let ctx = &*store.ctx;
        // In this order, because an install disturbs the watch before its files leave the staging directory.
        let transit = check_no_snapshots(ctx);
        if std::mem::take(&mut *self.watch.is_disturbed.lock()) {
            self.stage = Stage::Delete;
            return Err(ErasureWait::Snapshot);
        }
        let has_patches_left =
            matches!(self.stage, Stage::Delete | Stage::Release | Stage::Rows(_));
        require(!has_patches_left || !ctx.data.chunks().is_damaged(), ErasureWait::DamagedColumns)?;
        self.stage = match self.stage.clone() {
            Stage::Delete => {
                let safe_point = ctx.safe_point.get();
                require(safe_point >= self.order.before, ErasureWait::History(safe_point))?;
                transit?;
                self.marks = self.delete(store)?;
                Stage::Release
            }
            Stage::Release => {
                self.check_released(store)?;
                Stage::Rows(self.order.span.clone())
            }
            Stage::Rows(span) => {
                let (piece, rest) = first_piece(store, span);
                compact(store, || ctx.data.rewrite_span(&piece))?;
                rest.map_or(Stage::Records, Stage::Rows)
            }
            Stage::Records => {
                compact(store, || ctx.data.rewrite_records())?;
                Stage::Log(ctx.data.last_table()?)
            }
            Stage::Log(last_table) => {
                check_space(ctx)?;
                require(ctx.log.rewrite()?, ErasureWait::Read)?;
                Stage::Files(last_table)
            }
            Stage::Files(last_table) => {
                require(!ctx.data.has_replaced_table(last_table)?, ErasureWait::Read)?;
                require(!ctx.data.chunks().has_leftover(self.marks.chunk)?, ErasureWait::Read)?;
                tracing::info!(before = %self.order.before, "the files were rewritten for an erasure");
                Stage::Complete
            }
            Stage::Complete => return transit,
        };
        Err(ErasureWait::Working)
    }

    fn delete(&self, store: &Store) -> Result<Marks, ErasureWait> {
        let (ctx, replicas) = (&store.ctx, store.all());
        let mut indexes = Vec::with_capacity(replicas.len());
        for replica in &replicas {
            let marks = replica.applied_marks().filter(|_| !replica.is_damaged());
            let marks = marks.ok_or(ErasureWait::Replica(replica.range))?;
            require(marks.floor > self.settled_at, ErasureWait::Results(replica.range))?;
            indexes.push(marks.index);
        }
        // The child of a split that has not started yet may need old results, and a replica that is being destroyed still has rows.
        let checked: BTreeSet<RangeId> = replicas.iter().map(|replica| replica.range).collect();
        for range in ctx.data.local_ranges()? {
            require(checked.contains(&range), ErasureWait::Replica(range))?;
        }
        check_space(ctx)?;
        // The engine needs the floors before the results go: after a crash the log is replayed from what it has.
        for replica in &replicas {
            require(replica.needed_results().is_some(), ErasureWait::Replica(replica.range))?;
        }
        self.delete_results(ctx)?;
        ctx.data.chunks().drop_span(&self.order.span)?;
        let (sequence, chunk) = (ctx.data.sequence(), ctx.data.chunks().next_id());
        ctx.data_flushes.flush()?;
        let mut marks = Marks { replicas: BTreeMap::new(), sequence, chunk };
        for (replica, index) in replicas.iter().zip(indexes) {
            replica.update_durable_index();
            // A range that has lost the keys by a split can still have them in its file.
            marks.replicas.insert(replica.key(), (index, replica.abandon_overflow()));
        }
        Ok(marks)
    }

    /// Also deletes the results of ranges that have left the node, which otherwise stay until its next start.
    fn delete_results(&self, ctx: &StoreContext) -> Result<(), ErasureWait> {
        // On a node without replicas, no floor has limited the timestamp of the request.
        let end = Timestamp(self.settled_at.get().saturating_add(1));
        let mut batch = DataBatch::new();
        for origin in ctx.data.result_origins()? {
            batch.delete_dedup_below(origin, end);
        }
        // A replica that has arrived since the floors were checked may need them.
        let is_disturbed = self.watch.is_disturbed.lock();
        require(!*is_disturbed, ErasureWait::Snapshot)?;
        Ok(ctx.data.write(batch)?)
    }

    fn check_released(&self, store: &Store) -> Result<(), ErasureWait> {
        let ctx = &store.ctx;
        for key in ctx.log.replicas()? {
            let Some(first) = ctx.log.first_index(key)? else { continue };
            let is_purged = match self.marks.replicas.get(&key) {
                Some((index, _)) => first > *index,
                // A newer replica has only newer entries. Any other log is about to be deleted.
                None => hosted(store, key).is_some(),
            };
            require(is_purged, ErasureWait::Log(key.range))?;
        }
        for (key, (_, overflows)) in &self.marks.replicas {
            let has_ended =
                hosted(store, *key).is_none_or(|replica| replica.ended_overflows() >= *overflows);
            require(has_ended, ErasureWait::Expiry(key.range))?;
        }
        require(!ctx.data.has_snapshot_before(self.marks.sequence), ErasureWait::Read)
    }
}

fn require(holds: bool, otherwise: ErasureWait) -> Result<(), ErasureWait> {
    if holds { Ok(()) } else { Err(otherwise) }
}

fn hosted(store: &Store, key: ReplicaKey) -> Option<Arc<Replica>> {
    store.replica(key.range).filter(|replica| replica.id == key.replica)
}

/// Every snapshot that is sent, received or installed has a folder in the staging directory.
fn check_no_snapshots(ctx: &StoreContext) -> Result<(), ErasureWait> {
    let mut entries = std::fs::read_dir(&ctx.staging).map_err(StorageError::from)?;
    require(entries.next().is_none(), ErasureWait::Snapshot)
}

/// The keys for the next compaction, and those after them. Neighbours share files, so they are compacted together.
fn first_piece(store: &Store, span: KeyRange) -> (KeyRange, Option<KeyRange>) {
    let replicas = store.all();
    let mut parts: Vec<KeyRange> =
        replicas.iter().filter_map(|replica| replica.descriptor().span.intersect(&span)).collect();
    parts.sort_by(|left, right| left.start().cmp(right.start()));
    let mut bytes = 0;
    for part in parts {
        if bytes >= COMPACTION_BYTES
            && let Some([piece, rest]) =
                span.split_at(std::slice::from_ref(part.start())).as_deref()
        {
            return (piece.clone(), Some(rest.clone()));
        }
        bytes += store.ctx.data.approximate_size(&part);
    }
    (span, None)
}

/// After a flush that has failed, RocksDB accepts no writes.
fn check_space(ctx: &StoreContext) -> Result<(), ErasureWait> {
    require(ctx.free_space() == FreeSpace::Enough && ctx.disk.can_flush(), ErasureWait::Disk)
}

/// Runs a compaction if the disk has space for it, and no damage is known.
fn compact(
    store: &Store,
    run: impl FnOnce() -> Result<(), StorageError>,
) -> Result<(), ErasureWait> {
    let ctx = &*store.ctx;
    // A compaction that reads a damaged block fails, and neighbours share files.
    for replica in store.all() {
        require(!replica.is_damaged(), ErasureWait::Replica(replica.range))?;
    }
    check_space(ctx)?;
    let bytes = ctx.data.compaction_bytes_max()?;
    let reserved = ctx.disk.reserve(bytes, Floor::Collection, Purpose::Compaction);
    let _reserved = reserved.map_err(|_| ErasureWait::Disk)?;
    run()?;
    // The space may have gone meanwhile.
    check_space(ctx)?;
    // An engine that has stopped skips compactions without an error, but refuses this.
    Ok(ctx.data_flushes.flush()?)
}
