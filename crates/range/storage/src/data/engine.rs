//! The data engine: opening, writing, flushing and compaction.

use super::chunks::{ChunkStore, PatchDamage};
use super::collector::{Collectors, Family};
use super::database::{AGG, ALL, Database, HISTORY, LIVE, LOCAL, LOCK};
use super::deleted_runs::DeletedRuns;
use super::export::{SnapshotCf, SnapshotFile};
use super::row::{Kind, ROW_OVERHEAD_BYTES, RawRow};
use super::row_memory::{RowMemory, RowMemoryTotal};
use super::step_progress::HookSlot;
use super::suspects::{self, Suspects};
use super::unflushed::Unflushed;
use super::{DataBatch, DataSnapshot, Garbage, level_0, tables};
use crate::key::{LocalKey, bounds};
use crate::metrics as names;
use crate::{Result, StorageError};
use isotherm_memory::Pool;
use isotherm_types::{Fault, KeyRange, RangeId, Timestamp};
use parking_lot::Mutex;
use rocksdb::{
    Cache, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB, DBCompressionType,
    FlushOptions, IngestExternalFileOptions, IteratorMode, Options, ReadOptions, ReadTier,
    WriteBatch,
};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

const MEMTABLES_PER_FAMILY: i32 = 4;
/// A file of `lock` is compacted at once if it has this number of deletions among twice as many consecutive rows.
const LOCK_DELETIONS: usize = 1024;
/// [`DataEngine::pending_bytes`] may miss a batch up to this size.
const UNCOUNTED_BYTES_MAX: u64 = 64 << 10;
/// Size of the level below level 0, in files. Scattered keys have all of it rewritten after every few flushes.
const BASE_LEVEL_FILES: u64 = 1;
/// The options for Zstandard in the last level. They belong together, because with a level LZ4 would use its slow variant.
/// Higher levels take much longer, and save little in small blocks.
const ZSTD: [(&str, &str); 2] = [
    ("bottommost_compression", "kZSTD"),
    ("bottommost_compression_opts", "{level=1;enabled=true}"),
];
/// Most bytes of a new file and the files below it that it overlaps, in file sizes. With more, the base level is
/// one file, and its compaction rewrites the whole next level in one burst of CPU time.
const OVERLAP_FILES: u64 = 2;
/// The files that one step of a compaction or of an ingest may take. RocksDB's 25 would need more than the reserve of a disk.
pub(super) const STEP_FILES: u64 = 8;
/// The free space in which every compaction fits: RocksDB stops writes at 40 files in level 0.
pub const COMPACTION_BYTES_MAX: u64 = 4 << 30;

/// Settings of the data engine.
#[derive(Debug, Clone)]
pub struct DataOptions {
    /// Size of the block cache that all column families share.
    pub block_cache_bytes: usize,
    /// Memory for the newest versions of rows that are written often, so that a write need not look them up.
    pub row_memory_bytes: usize,
    /// Size of one memtable.
    pub write_buffer_bytes: usize,
    /// Threads for flushes and compactions.
    pub background_jobs: i32,
    /// Size of the files that compactions write. The space that they need is a multiple of it.
    pub file_bytes: u64,
    /// The first value of [`DataEngine::set_compacts`].
    pub compacts: bool,
    /// Whether [`DataEngine::use_zstd`] is in force from the start.
    pub uses_zstd: bool,
    /// One of [`ChunkStore::FAULTS`], for negative controls.
    pub chunk_fault: Option<Fault>,
}

impl DataOptions {
    /// Most memtables of full size: `live` and `history` have them, the other three families those of half the size.
    pub const MEMTABLES: usize = 7 * MEMTABLES_PER_FAMILY as usize / 2;
}

impl Default for DataOptions {
    fn default() -> Self {
        Self {
            block_cache_bytes: 256 << 20,
            row_memory_bytes: 128 << 20,
            write_buffer_bytes: 64 << 20,
            background_jobs: 2,
            file_bytes: 64 << 20,
            compacts: true,
            uses_zstd: false,
            chunk_fault: ChunkStore::FAULTS.into_iter().find(|fault| fault.value() == 1),
        }
    }
}

/// The storage of all range state machines on a node. Cheap to clone.
#[derive(Clone)]
pub struct DataEngine {
    pub(super) db: Database,
    /// Versions that ended at or before it may be dropped. Never decreases while the engine is open.
    safe_point: Arc<AtomicU64>,
    pub(super) unflushed: Arc<Unflushed>,
    row_memory: Arc<RowMemoryTotal>,
    /// The changes that wait in row buffers.
    pub(super) buffered: Arc<RowMemoryTotal>,
    /// Bytes of all rows that were written, and of those among them that [`Self::flush`] has covered.
    written: Arc<AtomicU64>,
    flushed: Arc<AtomicU64>,
    pub(super) file_bytes: u64,
    pub(super) compacts: Arc<AtomicBool>,
    uses_zstd: Arc<AtomicBool>,
    /// The column families that RocksDB does not compact by itself.
    pub(super) paused: Arc<Mutex<BTreeSet<&'static str>>>,
    pub(super) suspects: Arc<Suspects>,
    pub(super) step_hook: HookSlot,
    deleted_runs: Arc<DeletedRuns>,
    chunks: Arc<ChunkStore>,
}

/// Position at which the next call of [`DataEngine::verify`] continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifyPosition {
    /// Position of the column family among those that snapshots contain.
    family: usize,
    key: Vec<u8>,
}

/// What the engine shares with the threads of RocksDB.
struct Callbacks {
    safe_point: Arc<AtomicU64>,
    step_hook: HookSlot,
    patch_damage: Arc<PatchDamage>,
    suspects: Arc<Suspects>,
}

impl Callbacks {
    fn new(dir: &Path) -> Self {
        let (safe_point, step_hook, patch_damage) = Default::default();
        Self { safe_point, step_hook, patch_damage, suspects: Arc::new(Suspects::new(dir)) }
    }
}

/// What the database is opened for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Write,
    /// Without `agg`, whose damage thus does not matter.
    Read,
    /// Only to drop `agg`: damaged files are ignored, and nothing is compacted.
    Repair,
}

fn cf_options(
    name: &str,
    options: &DataOptions,
    cache: &Cache,
    safe_point: &Arc<AtomicU64>,
    step_hook: &HookSlot,
) -> Options {
    // The rows of a batch ascend, so the search in the memtable should begin where the last one has ended.
    let mut cf = Options::default()
        .get_options_from_string("memtable_insert_with_hint_prefix_extractor=capped:0")
        .expect("RocksDB knows this option");
    // One full memtable flushes all column families, so none that is in use may be much smaller than the others.
    cf.set_write_buffer_size(match name {
        LOCAL | LOCK | AGG => options.write_buffer_bytes / 2,
        _ => options.write_buffer_bytes,
    });
    cf.set_max_write_buffer_number(MEMTABLES_PER_FAMILY);
    level_0::limit_level_0(name, &mut cf);
    cf.set_target_file_size_base(options.file_bytes);
    cf.set_max_bytes_for_level_base(options.file_bytes * BASE_LEVEL_FILES);
    cf.set_max_compaction_bytes(options.file_bytes * OVERLAP_FILES);
    cf.set_level_compaction_dynamic_level_bytes(true);
    cf.set_compression_type(DBCompressionType::Lz4);
    cf.set_block_based_table_factory(&tables::cached(name, cache));
    if name == LIVE {
        // Each write reads the old row, which is hardly ever in a memtable if there are many keys.
        cf.set_memtable_whole_key_filtering(true);
        cf.set_memtable_prefix_bloom_ratio(0.01);
        if options.uses_zstd {
            let zstd = ZSTD.map(|(name, value)| format!("{name}={value}")).join(";");
            cf = cf.get_options_from_string(&zstd).expect("RocksDB knows these options");
        }
    }
    if name == LOCK {
        // Its files consist mostly of deletions, which every start, snapshot and checksum would have to skip.
        cf.add_compact_on_deletion_collector_factory(2 * LOCK_DELETIONS, LOCK_DELETIONS, 0.0);
    }
    let family = match name {
        LIVE => Some(Family::Live),
        HISTORY => Some(Family::History),
        _ => None,
    };
    if let Some(family) = family {
        let (safe_point, step_hook) = (safe_point.clone(), step_hook.clone());
        cf.set_compaction_filter_factory(Collectors { family, safe_point, step_hook });
    }
    cf
}

impl DataEngine {
    /// Opens the engine in `dir`, creating it if it does not exist. The safe point is 0: nothing is dropped
    /// before [`DataEngine::raise_safe_point`] is called.
    pub fn open(dir: &Path, options: &DataOptions) -> Result<Self> {
        match Self::open_with(dir, options, Access::Write) {
            Ok(engine) => {
                if engine.chunks.load()? {
                    return Ok(engine);
                }
            }
            Err(error) if error.is_damage() && Self::open_read_only(dir, options).is_ok() => {
                tracing::warn!(%error, "stored columns are damaged: they are rebuilt from the rows");
            }
            Err(error) => return Err(error),
        }
        // Nothing else removes files of level 0 without reading them. The next open creates the family, and checks the others.
        Self::open_database(dir, options, Access::Repair, &Callbacks::new(dir))?.drop_cf(AGG)?;
        let engine = Self::open_with(dir, options, Access::Write)?;
        engine.chunks.load()?;
        Ok(engine)
    }

    /// Opens the files in `dir` without changing them. Only rows may be read.
    pub(super) fn open_read_only(dir: &Path, options: &DataOptions) -> Result<Self> {
        Self::open_with(dir, options, Access::Read)
    }

    fn open_database(
        dir: &Path,
        options: &DataOptions,
        access: Access,
        callbacks: &Callbacks,
    ) -> Result<DB> {
        let Callbacks { safe_point, step_hook, patch_damage, suspects } = callbacks;
        let cache = tables::block_cache(options.block_cache_bytes);
        // A compaction would allocate a whole file in advance, even if it writes a single row. A file with a blanked block has
        // fewer rows than its properties say (ADR 0058).
        let mut db = crate::files::with_paced_writes().get_options_from_string(
            "allow_fallocate=false;compaction_verify_record_count=false",
        )?;
        db.create_if_missing(true);
        db.create_missing_column_families(true);
        db.set_atomic_flush(true);
        db.set_max_background_jobs(options.background_jobs);
        crate::files::limit_text_log(&mut db);
        db.set_max_open_files(crate::files::open_files_max(4096));
        db.set_paranoid_checks(access != Access::Repair);
        suspects::listen(&mut db, patch_damage.clone(), suspects.clone());
        let opened = ALL.into_iter().filter(|name| access != Access::Read || *name != AGG);
        let families = opened.map(|name| {
            let mut family = cf_options(name, options, &cache, safe_point, step_hook);
            let is_paused =
                access == Access::Repair || (!options.compacts && matches!(name, LIVE | HISTORY));
            // When RocksDB's threads compact depends on real time, and so would the sizes that nodes report.
            family.set_disable_auto_compactions(is_paused || isotherm_task::is_simulated());
            ColumnFamilyDescriptor::new(name, family)
        });
        Ok(match access {
            Access::Read => DB::open_cf_descriptors_read_only(&db, dir, families, false)?,
            Access::Write | Access::Repair => DB::open_cf_descriptors(&db, dir, families)?,
        })
    }

    fn open_with(dir: &Path, options: &DataOptions, access: Access) -> Result<Self> {
        let callbacks = Callbacks::new(dir);
        let db = Database::new(Self::open_database(dir, options, access, &callbacks)?);
        let Callbacks { safe_point, step_hook, patch_damage, suspects } = callbacks;
        let paused = [LIVE, HISTORY].into_iter().filter(|_| !options.compacts).collect();
        let chunks =
            ChunkStore::new(db.clone(), dir.join("columns"), patch_damage, options.chunk_fault);
        let row_memory = RowMemoryTotal::new(options.row_memory_bytes);
        Ok(Self {
            chunks: chunks.into(),
            db,
            safe_point,
            unflushed: Arc::default(),
            row_memory,
            written: Arc::default(),
            flushed: Arc::default(),
            buffered: RowMemoryTotal::new(usize::MAX),
            file_bytes: options.file_bytes,
            compacts: Arc::new(AtomicBool::new(options.compacts)),
            uses_zstd: Arc::new(AtomicBool::new(options.uses_zstd)),
            paused: Arc::new(Mutex::new(paused)),
            suspects,
            step_hook,
            deleted_runs: Arc::default(),
        })
    }

    /// Has compactions write the last level of the rows with Zstandard. The directory must have
    /// [`NodeFormat::Zstandard`](crate::NodeFormat::Zstandard). Blocking.
    pub fn use_zstd(&self) -> Result<()> {
        self.db.set_options_cf(self.cf(LIVE), &ZSTD)?;
        self.uses_zstd.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Whether [`Self::use_zstd`] is in force.
    pub fn uses_zstd(&self) -> bool {
        self.uses_zstd.load(Ordering::Relaxed)
    }

    /// Memory for the rows of one more range.
    pub(super) fn row_memory(&self) -> RowMemory {
        RowMemory::new(self.row_memory.clone())
    }

    /// Memory that the newest versions of rows take, in bytes.
    pub(super) fn row_memory_used(&self) -> usize {
        self.row_memory.used()
    }

    pub(super) fn cf(&self, name: &str) -> &ColumnFamily {
        self.db.cf(name)
    }

    /// Writes a batch atomically, to memory only. A flush makes it durable.
    pub fn write(&self, batch: DataBatch) -> Result<()> {
        metrics::counter!(names::DATA_WRITE_BYTES).increment(batch.size_bytes() as u64);
        self.unflushed.note(batch.user_rows());
        let plain_bytes = batch.size_bytes() as u64 + batch.rows() as u64 * ROW_OVERHEAD_BYTES;
        let bytes =
            plain_bytes + self.chunks.write(batch, |keys| self.deleted_runs.cut(keys))? as u64;
        self.written.fetch_add(bytes, Ordering::SeqCst);
        if bytes > UNCOUNTED_BYTES_MAX {
            // RocksDB stops counting the size of a memtable when it is full, until the next write replaces it.
            self.db.write_unlogged(WriteBatch::default())?;
        }
        Ok(())
    }

    /// The stored chunks.
    pub fn chunks(&self) -> &Arc<ChunkStore> {
        &self.chunks
    }

    /// A consistent snapshot of the current state.
    pub fn snapshot(&self) -> DataSnapshot {
        DataSnapshot::new(self.db.clone(), self.deleted_runs.clone(), self.chunks.clone())
    }

    /// A snapshot for a caller that does not know which writes have returned: a scan can miss the row of one that is under way.
    /// Blocks during a write stall.
    pub fn snapshot_between_writes(&self) -> DataSnapshot {
        self.chunks.between_writes(|| self.snapshot())
    }

    /// Makes earlier writes durable, atomically over all column families (an atomic flush covers only those that are
    /// passed to it). Blocking. While other flushes run, RocksDB may return before all of these writes are durable:
    /// `WaitForFlushMemTables` compares the memtables of one column family with those of another. So check with
    /// [`Self::durable_local`].
    pub fn flush(&self) -> Result<()> {
        let families: Vec<_> = ALL.iter().map(|name| self.cf(name)).collect();
        let mut options = FlushOptions::default();
        options.set_wait(true);
        let started = Instant::now();
        let written = self.written.load(Ordering::SeqCst);
        self.unflushed.begin_flush();
        let retired = self.chunks.begin_flush();
        let flushed = self.db.flush_cfs_opt(&families.iter().collect::<Vec<_>>(), &options);
        self.chunks.remove_files(retired);
        flushed.map_err(|source| StorageError::EngineStopped { source })?;
        self.unflushed.end_flush();
        self.deleted_runs.forget_old();
        self.flushed.fetch_max(written, Ordering::SeqCst);
        metrics::counter!(names::DATA_FLUSHES).increment(1);
        metrics::histogram!(names::DATA_FLUSH_SECONDS).record(started.elapsed().as_secs_f64());
        Ok(())
    }

    /// Size of the memtables in bytes.
    pub fn unflushed_bytes(&self) -> u64 {
        let size = |name| {
            let property = rocksdb::properties::CUR_SIZE_ALL_MEM_TABLES;
            self.db.property_int_value_cf(self.cf(name), property).ok().flatten().unwrap_or(0)
        };
        ALL.into_iter().map(size).sum()
    }

    /// The disk space that the rows in row buffers and memtables will take, in bytes.
    pub fn pending_bytes(&self) -> u64 {
        let buffered = self.buffered.used() as u64;
        // The counters miss RocksDB's own flushes, and memtables grow by large blocks.
        buffered + self.bytes_since_flush().min(self.unflushed_bytes())
    }

    /// The bytes of the rows that no call of [`Self::flush`] has covered.
    pub fn bytes_since_flush(&self) -> u64 {
        let flushed = self.flushed.load(Ordering::SeqCst);
        self.written.load(Ordering::SeqCst) - flushed
    }

    /// Whether a flush is running. Never true in a simulation, because it depends on RocksDB's threads.
    pub fn is_flushing(&self) -> bool {
        !isotherm_task::is_simulated() && self.is_positive(rocksdb::properties::NUM_RUNNING_FLUSHES)
    }

    /// Whether a [`DataSnapshot`] exists.
    pub fn has_snapshots(&self) -> bool {
        self.is_positive(rocksdb::properties::NUM_SNAPSHOTS)
    }

    /// The number of the last write.
    pub fn sequence(&self) -> u64 {
        self.db.latest_sequence_number()
    }

    /// Whether a [`DataSnapshot`] exists that lacks the write with this number.
    pub fn has_snapshot_before(&self, sequence: u64) -> bool {
        let oldest = self.db.property_int_value("rocksdb.oldest-snapshot-sequence");
        // 0: there is none.
        oldest.ok().flatten().is_some_and(|oldest| (1..sequence).contains(&oldest))
    }

    pub(super) fn is_positive(&self, property: &rocksdb::properties::PropName) -> bool {
        self.db.property_int_value(property).ok().flatten().is_some_and(|value| value > 0)
    }

    /// Updates the memory metrics. Visits every open file, so do not call it more often than every few
    /// seconds.
    pub fn note_memory(&self) {
        use rocksdb::properties as of;
        let int = |name, property| {
            self.db.property_int_value_cf(self.cf(name), property).ok().flatten().unwrap_or(0)
        };
        let sum = |property| ALL.into_iter().map(|name| int(name, property)).sum::<u64>();
        let parts = [
            // One cache serves all column families.
            ("block_cache", int(LIVE, of::BLOCK_CACHE_USAGE)),
            ("block_cache_pinned", int(LIVE, of::BLOCK_CACHE_PINNED_USAGE)),
            // Includes flushed memtables that an iterator still reads.
            ("memtables", sum(of::SIZE_ALL_MEM_TABLES)),
            ("tables", sum(of::ESTIMATE_TABLE_READERS_MEM)),
            ("rows", self.row_memory_used() as u64),
        ];
        for (part, bytes) in parts {
            metrics::gauge!(names::DATA_MEMORY_BYTES, "part" => part).set(bytes as f64);
            if let Some(pool) = Pool::ALL.iter().find(|pool| pool.name() == part) {
                pool.report(bytes as usize);
            }
        }
    }

    /// Reads a `local` row in its durable state: memtables are ignored. A damaged file becomes a suspect, because no
    /// replica may read it for a long time.
    pub fn durable_local(&self, key: &LocalKey) -> Result<Option<Vec<u8>>> {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::Persisted);
        let row = self.db.get_cf_opt(self.cf(LOCAL), key.encode(), &options);
        Ok(row.inspect_err(|error| self.note_damage(error.as_ref()))?)
    }

    /// Reads a `local` row.
    pub fn local(&self, key: &LocalKey) -> Result<Option<Vec<u8>>> {
        Ok(self.db.get_cf(self.cf(LOCAL), key.encode())?)
    }

    /// All ranges that have a descriptor in the engine.
    pub fn local_ranges(&self) -> Result<Vec<RangeId>> {
        let mut options = ReadOptions::default();
        let bounds = LocalKey::descriptors();
        options.set_iterate_lower_bound(bounds.start);
        options.set_iterate_upper_bound(bounds.end);
        let rows = self.db.iterator_cf_opt(self.cf(LOCAL), options, IteratorMode::Start);
        let mut ranges = Vec::new();
        for row in rows {
            let (key, _) = row?;
            match LocalKey::decode(&key)? {
                LocalKey::Descriptor(range) => ranges.push(range),
                other => {
                    let why = format!("{other:?} among descriptors");
                    return Err(StorageError::corrupt("local key", why));
                }
            }
        }
        Ok(ranges)
    }

    /// Deletes all user rows of a span.
    pub fn delete_span(&self, span: &KeyRange) -> Result<()> {
        let mut batch = DataBatch::new();
        batch.delete_span(span);
        self.write(batch)
    }

    /// Adds the rows of snapshot files. The span of each file must have been deleted and flushed before, and
    /// needs [`ChunkStore::drop_span`] afterwards. Consumes the files. Blocking.
    pub fn ingest(&self, files: &[SnapshotFile]) -> Result<()> {
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        let begun = Instant::now();
        for cf in SnapshotCf::ALL {
            let paths: Vec<_> = files.iter().filter(|f| f.cf == cf).map(|f| &f.path).collect();
            // They usually land in level 0, above the delete of their span. Too many there would stop all writes of the node.
            for (step, paths) in paths.chunks(STEP_FILES as usize).enumerate() {
                if step > 0 {
                    self.wait_for_level_0(cf.name(), begun);
                }
                let ingested = self.db.ingest_external_file_cf_opts(
                    self.cf(cf.name()),
                    &options,
                    paths.to_vec(),
                );
                self.deleted_runs.clear();
                ingested?;
            }
        }
        Ok(())
    }

    /// Approximate size of a span on disk in bytes.
    pub fn approximate_size(&self, span: &KeyRange) -> u64 {
        self.db.approximate_size(span)
    }

    /// Approximate size of a span on disk and in memtables, in bytes. Data reach the disk with the next
    /// flush.
    pub fn approximate_size_with_memory(&self, span: &KeyRange) -> u64 {
        self.approximate_size(span) + self.unflushed.within(&bounds(span))
    }

    /// Approximate size on disk of the newest versions in a span, in bytes.
    pub fn live_size(&self, span: &KeyRange) -> u64 {
        self.db.size_of(LIVE, span)
    }

    /// Approximate size on disk of the older versions in a span, in bytes.
    pub fn history_size(&self, span: &KeyRange) -> u64 {
        self.db.size_of(HISTORY, span)
    }

    /// The safe point: versions that ended at or before it may have been dropped.
    pub fn safe_point(&self) -> Timestamp {
        Timestamp(self.safe_point.load(Ordering::SeqCst))
    }

    /// Permits compactions to drop versions that no read at or above `to` needs. The caller must have
    /// synced the safe point before: after a restart, reads below it must still be rejected.
    pub fn raise_safe_point(&self, to: Timestamp) {
        self.safe_point.fetch_max(to.get(), Ordering::SeqCst);
    }

    /// Compacts the older versions in a span down to the last level. Blocks for a long time.
    pub fn collect_history(&self, span: &KeyRange) {
        self.compact(HISTORY, bounds(span), false);
    }

    /// Compacts the newest versions in a span, which drops tombstones and hidden values. Blocks for a long time.
    pub fn collect_tombstones(&self, span: &KeyRange) {
        self.compact(LIVE, bounds(span), false);
    }

    /// Compacts the files that overlap `keys`, whose end RocksDB includes. `alone`: automatic compactions wait.
    pub(super) fn compact(&self, family: &str, keys: std::ops::Range<Vec<u8>>, alone: bool) {
        let std::ops::Range { start, end } = keys;
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(alone);
        self.db.compact_range_cf_opt(self.cf(family), Some(start), Some(end), &options);
    }

    /// Measures the garbage in a span by reading all of its rows, whether it may be dropped yet or not.
    /// Also returns the size of the largest current value. Blocking; does not fill the block cache.
    pub fn scan_garbage(&self, span: &KeyRange) -> Result<(Garbage, usize)> {
        self.scan_garbage_while(span, || true)
    }

    /// The same, and asks every few rows whether it `goes_on`. If not, the result is incomplete.
    pub fn scan_garbage_while(
        &self,
        span: &KeyRange,
        goes_on: fn() -> bool,
    ) -> Result<(Garbage, usize)> {
        let std::ops::Range { start, end } = bounds(span);
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(start);
        options.set_iterate_upper_bound(end);
        options.fill_cache(false);
        let mut rows = self.db.raw_iterator_cf_opt(self.cf(LIVE), options);
        rows.seek_to_first();
        let (mut count, mut bytes, mut tombstones, mut tombstone_bytes) = (0_u64, 0, 0, 0);
        let mut largest = 0_usize;
        while let Some((key, value)) = rows.item() {
            let row_bytes = (key.len() + value.len()) as u64;
            count += 1;
            if count.is_multiple_of(128) && !goes_on() {
                break;
            }
            bytes += row_bytes + ROW_OVERHEAD_BYTES;
            let row = RawRow::decode(value)?;
            largest = largest.max(row.value.len());
            if row.kind == Kind::Tombstone {
                tombstones += 1;
                tombstone_bytes += row_bytes;
            }
            rows.next();
        }
        rows.status()?;
        // No iterator shows hidden rows. They take the space that the visible ones do not explain. Compression can
        // conceal that, so each tombstone is assumed to hide at least an average row, before compression.
        let size = self.live_size(span);
        let value_bytes = bytes - tombstone_bytes - tombstones * ROW_OVERHEAD_BYTES;
        let average = (size / count.max(1)).max(value_bytes / (count - tombstones).max(1));
        let hidden_bytes = size.saturating_sub(bytes).max(average * tombstones);
        let history_bytes = self.history_size(span);
        Ok((Garbage { history_bytes, tombstone_bytes, hidden_bytes }, largest))
    }

    /// Reads the rows of a span from `from` on (a position that an earlier call returned) and verifies
    /// their block checksums, up to about `bytes_max`. Returns the bytes read and the next position, or
    /// `None` at the end of the span. Blocking; does not fill the block cache.
    pub fn verify(
        &self,
        span: &KeyRange,
        from: Option<VerifyPosition>,
        bytes_max: u64,
    ) -> Result<(u64, Option<VerifyPosition>)> {
        let std::ops::Range { start, end } = bounds(span);
        let (mut family, mut first) = match from {
            Some(VerifyPosition { family, key }) => (family, key),
            None => (0, start.clone()),
        };
        let mut bytes = 0;
        while let Some(name) = SnapshotCf::ALL.get(family).map(|cf| cf.name()) {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(end.clone());
            options.set_verify_checksums(true);
            options.fill_cache(false);
            let mut rows = self.db.raw_iterator_cf_opt(self.cf(name), options);
            rows.seek(&first);
            while let Some((key, value)) = rows.item() {
                if bytes >= bytes_max {
                    let next = VerifyPosition { family, key: key.to_vec() };
                    return Ok((bytes, Some(next)));
                }
                bytes += (key.len() + value.len()) as u64;
                rows.next();
            }
            rows.status()?;
            (family, first) = (family + 1, start.clone());
        }
        Ok((bytes, None))
    }

    /// Deletes files that contain only rows of a span, without reading them, except in the newest level,
    /// which RocksDB keeps. The caller must delete the remaining rows, and the span must not be read
    /// meanwhile.
    pub fn drop_files(&self, span: &KeyRange) -> Result<()> {
        self.chunks.drop_span(span)?;
        let std::ops::Range { start, mut end } = bounds(span);
        // RocksDB includes the end, but the first key of the next span must not be included. There is no
        // key between this shortened end and the real one, because keys end with 0x00 0x01.
        if end.ends_with(&[0, 1]) {
            end.pop();
            end.push(0);
        }
        for name in SnapshotCf::ALL.map(SnapshotCf::name) {
            self.db.delete_file_in_range_cf(self.cf(name), &start, &end)?;
        }
        Ok(())
    }

    /// Cancels running compactions and starts no more, because they would delay the end of the process. No
    /// flush is possible afterwards.
    pub fn stop_compactions(&self) {
        self.compacts.store(false, Ordering::Relaxed);
        self.db.cancel_all_background_work(false);
    }
}
