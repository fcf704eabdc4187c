//! Keeps the directory of chunks, their headers, their patches and their files in step.

use super::chunk::{HEADERS, StoredChunk};
use super::damage::PatchDamage;
use super::directory::{Directory, Keys};
use super::file::ChunkFile;
use crate::data::batch::DataBatch;
use crate::data::database::{AGG, Database};
use crate::data::raw_snapshot::within;
use crate::key::bounds;
use crate::rewrite::numbered_files;
use crate::{Result, metrics as names};
use isotherm_types::{Fault, KeyRange};
use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use rocksdb::{BottommostLevelCompaction, CompactOptions, IteratorMode, ReadOptions, WriteBatch};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// Number of chunks that are listed or dropped at once. Writers wait meanwhile.
const PAGE: usize = 256;

/// The stored chunks of all ranges of a node.
pub struct ChunkStore {
    pub(super) db: Database,
    pub(super) dir: PathBuf,
    /// A write shares it from its look into the directory until the engine has its rows. Chunks and claims are added and chunks
    /// are removed only between writes. Reads never take it, because a write can stall.
    pub(super) gate: RwLock<()>,
    pub(super) directory: Mutex<Directory>,
    /// Advances after chunks were added to the engine.
    clock: AtomicU64,
    pub(super) next_id: AtomicU64,
    /// The numbers of the builds that exist. One whose claim has ended can still write files.
    pub(super) builds: Mutex<BTreeSet<u64>>,
    /// The files that the next flush makes needless. Until then, a crash would bring their headers back.
    retired: Mutex<Vec<u64>>,
    needs_flush: AtomicBool,
    has_garbage: AtomicBool,
    pub(in crate::data) damage: Arc<PatchDamage>,
    compacts: AtomicBool,
    /// Only for negative controls.
    pub(super) fault: Option<Fault>,
    skips_patches: AtomicBool,
}

/// Why chunks are dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropReason {
    /// They are damaged or wrong, or have another format.
    Unusable,
    /// They have too many patches.
    Behind,
    /// The disk is short, or they exceed their limit.
    NoSpace,
    /// No query has asked for them for long.
    Unused,
    /// Their rows leave the node, or are replaced.
    Removed,
}

impl DropReason {
    fn label(self) -> &'static str {
        match self {
            Self::Unusable => "unusable",
            Self::Behind => "behind",
            Self::NoSpace => "no_space",
            Self::Unused => "unused",
            Self::Removed => "removed",
        }
    }
}

/// The bytes that the chunks of a node take, without their patches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkUsage {
    /// Their files.
    pub disk_bytes: u64,
    /// Their list.
    pub memory_bytes: usize,
}

impl ChunkStore {
    /// The switches that break it on purpose.
    pub const FAULTS: [Fault; 5] = [
        Fault::ChunksCoveredLate,
        Fault::ChunksLosePatches,
        Fault::ChunksLoadedLate,
        Fault::ChunksSurviveCuts,
        Fault::ChunksSurviveInstalls,
    ];

    /// No row may be written before [`Self::load`].
    pub(in crate::data) fn new(
        db: Database,
        dir: PathBuf,
        damage: Arc<PatchDamage>,
        fault: Option<Fault>,
    ) -> Self {
        Self {
            db,
            dir,
            gate: RwLock::default(),
            directory: Mutex::default(),
            clock: 0.into(),
            next_id: 0.into(),
            builds: Mutex::default(),
            retired: Mutex::default(),
            needs_flush: false.into(),
            has_garbage: false.into(),
            damage,
            compacts: true.into(),
            fault,
            skips_patches: (fault == Some(Fault::ChunksLoadedLate)).into(),
        }
    }

    /// Reads the headers. It removes the files without a header and the headers without a file, which a crash can leave.
    ///
    /// Returns false if `agg` has to be created again, because its files serve no chunk. That is also how it recovers after
    /// [`Self::drop_if_damaged`].
    pub(crate) fn load(&self) -> Result<bool> {
        let names = std::fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let mut files: BTreeSet<u64> = names
            .filter_map(|file| file.file_name().to_str()?.strip_suffix(".chunk")?.parse().ok())
            .collect();
        // The size depends on RocksDB's threads, which a simulation must not.
        self.has_garbage.store(!isotherm_task::is_simulated() && self.patch_bytes() > 0, SeqCst);
        let Some(directory) = self.read_headers() else {
            tracing::warn!("the list of stored columns cannot be read: they are rebuilt");
            return Ok(false);
        };
        let mut lost: Vec<_> = directory.overlapping(&bounds(&KeyRange::all())).cloned().collect();
        let last = lost.iter().map(|chunk| chunk.id).max();
        self.next_id.store(last.map_or(0, |id| id.wrapping_add(1)), SeqCst);
        *self.directory.lock() = directory;
        lost.retain(|chunk| !files.remove(&chunk.id));
        self.remove_files(files);
        self.drop_chunks(&lost, DropReason::Unusable)?;
        Ok(self.usage().memory_bytes > 0 || self.patch_bytes() == 0)
    }

    /// Whether a read or a compaction has met a damaged file of `agg`. No chunk is added then until the next start.
    pub fn is_damaged(&self) -> bool {
        self.damage.first().is_some()
    }

    /// After damage, drops all chunks and stops the compactions of `agg`, which RocksDB would repeat every second until writes
    /// stall. To be called regularly, which also makes up for its errors. Blocking.
    pub fn drop_if_damaged(&self) {
        let Some(error) = self.damage.first() else { return };
        // Before the gate is taken, because it also ends a stall.
        if self.compacts.swap(false, SeqCst) {
            tracing::warn!(
                error,
                "stored columns are damaged, but no row is lost: check the disk, and restart the node to store them again"
            );
            // It takes effect even if the file of options cannot be written.
            let _ =
                self.db.set_options_cf(self.db.cf(AGG), &[("disable_auto_compactions", "true")]);
        }
        let _ = self.drop_chunks(&self.list(&KeyRange::all()), DropReason::Unusable);
    }

    fn read_headers(&self) -> Option<Directory> {
        let options = within(HEADERS.start.to_vec()..HEADERS.end.to_vec(), ReadOptions::default());
        let mut directory = Directory::default();
        for row in self.db.iterator_cf_opt(self.db.cf(AGG), options, IteratorMode::Start) {
            let (key, header) = row.ok()?;
            let chunk = StoredChunk::decode(&key, &header)
                .filter(|chunk| directory.overlapping(&chunk.keys).next().is_none())?;
            directory.insert(chunk.into(), 0);
        }
        Some(directory)
    }

    pub(super) fn path(&self, id: u64) -> PathBuf {
        self.dir.join(format!("{id:09}.chunk"))
    }

    /// The next start removes a file that stays after an error.
    pub(crate) fn remove_files(&self, ids: impl IntoIterator<Item = u64>) {
        ids.into_iter().for_each(|id| drop(std::fs::remove_file(self.path(id))));
    }

    /// Opens the file of a chunk. It may be missing if the chunk [is gone](StoredChunk::is_gone).
    pub fn open(&self, chunk: &StoredChunk) -> Result<ChunkFile> {
        ChunkFile::open(&self.path(chunk.id), chunk.fingerprint)
    }

    /// To be read before a snapshot is taken.
    pub(crate) fn clock(&self) -> u64 {
        self.clock.load(SeqCst)
    }

    fn page(&self, keys: &Keys, count: usize) -> Vec<Arc<StoredChunk>> {
        if self.fault.is_some() {
            self.skips_patches.store(false, SeqCst);
        }
        self.directory.lock().overlapping(keys).take(count).cloned().collect()
    }

    /// The first chunk that overlaps `span`.
    pub fn first_in(&self, span: &KeyRange) -> Option<Arc<StoredChunk>> {
        self.page(&bounds(span), 1).pop()
    }

    /// The chunks that overlap `span`, in key order. They need not be of one moment.
    pub fn list(&self, span: &KeyRange) -> Vec<Arc<StoredChunk>> {
        let (mut all, mut keys) = (Vec::new(), bounds(span));
        while keys.start < keys.end {
            let page = self.page(&keys, PAGE);
            let Some(last) = page.last() else { break };
            keys.start.clone_from(&last.keys.end);
            all.extend(page);
        }
        all
    }

    /// What all chunks take.
    pub fn usage(&self) -> ChunkUsage {
        let Directory { disk_bytes, memory_bytes, .. } = *self.directory.lock();
        ChunkUsage { disk_bytes, memory_bytes }
    }

    /// The disk space of patches and headers, with those that wait for a compaction.
    pub fn patch_bytes(&self) -> u64 {
        let size = self
            .db
            .property_int_value_cf(self.db.cf(AGG), rocksdb::properties::LIVE_SST_FILES_SIZE);
        size.ok().flatten().unwrap_or(0)
    }

    /// Writes a batch with its patches, and returns their size in bytes. No build begins before `reveal` has let scans find the
    /// rows with the keys that it gets.
    pub(crate) fn write(
        &self,
        mut batch: DataBatch,
        reveal: impl FnOnce(&mut dyn Iterator<Item = &[u8]>),
    ) -> Result<usize> {
        let mut encoded = batch.to_rocksdb(&self.db);
        let plain_bytes = encoded.size_in_bytes();
        // Held until the rows are gone, so that no build begins in between.
        let alone = batch.deleted_spans().first().map(|_| self.gate.write());
        if let Some(gate) = &alone {
            batch.deleted_spans().iter().try_for_each(|span| self.clear(gate, &bounds(span)))?;
        }
        let shared = alone.is_none().then(|| self.gate.read());
        let patched = self.directory.lock().patch(batch.live_rows());
        if !patched.patches.is_empty() && !self.skips_patches.load(SeqCst) {
            let agg = self.db.cf(AGG);
            patched.patches.iter().for_each(|(key, patch)| encoded.put_cf(agg, key, patch));
            metrics::counter!(names::COLUMN_PATCHES).increment(patched.patches.len() as u64);
        }
        let bytes = encoded.size_in_bytes() - plain_bytes;
        let behind = patched.behind;
        // The memtable is about to copy the rows a third time, and can use this memory.
        batch.free_rows();
        let written = self.db.write_unlogged(encoded);
        reveal(&mut batch.live_rows().map(|(key, _)| key));
        // After an error the claims have rows that the engine lacks.
        written.inspect_err(|_| self.directory.lock().claims.clear())?;
        drop((alone, shared));
        // The batch is written. After an error the chunks are still right, and the next write tries again.
        let _ = self.drop_chunks(&behind, DropReason::Behind);
        Ok(bytes)
    }

    /// Runs `work` while no write is under way.
    pub(crate) fn between_writes<T>(&self, work: impl FnOnce() -> T) -> T {
        let _gate = self.gate.write();
        work()
    }

    /// Drops the chunks and ends the builds that overlap `span`, whose rows change in another way than by a batch.
    pub fn drop_span(&self, span: &KeyRange) -> Result<()> {
        self.clear(&self.gate.write(), &bounds(span))?;
        // Such a change is durable at once, while a crash before the next flush would bring the headers back.
        self.remove_files(self.take_retired());
        Ok(())
    }

    fn clear(&self, gate: &RwLockWriteGuard<'_, ()>, keys: &Keys) -> Result<()> {
        let mut chunks = self.page(keys, usize::MAX);
        if self.fault == Some(Fault::ChunksSurviveCuts) {
            chunks.retain(|chunk| chunk.keys.start >= keys.start);
        }
        if self.fault != Some(Fault::ChunksSurviveInstalls) {
            self.directory.lock().end_claims(keys);
        }
        self.drop_listed(gate, &chunks, DropReason::Removed)
    }

    /// Drops those of the `chunks` that still exist. The next flush frees their space, unless it is needed at once.
    pub fn drop_chunks(&self, chunks: &[Arc<StoredChunk>], why: DropReason) -> Result<()> {
        // First, because a full disk can stall the engine. A wrong chunk must not come back after a crash either.
        if matches!(why, DropReason::NoSpace | DropReason::Unusable) && !chunks.is_empty() {
            self.remove_files(chunks.iter().map(|chunk| chunk.id).chain(self.take_retired()));
        }
        for page in chunks.chunks(PAGE) {
            let (gate, mut seen) = (self.gate.write(), BTreeSet::new());
            let listed = page.iter().filter(|chunk| !chunk.is_gone() && seen.insert(chunk.id));
            self.drop_listed(&gate, &Vec::from_iter(listed.cloned()), why)?;
        }
        Ok(())
    }

    fn drop_listed(
        &self,
        gate: &RwLockWriteGuard<'_, ()>,
        chunks: &[Arc<StoredChunk>],
        why: DropReason,
    ) -> Result<()> {
        if chunks.is_empty() {
            return Ok(());
        }
        if why != DropReason::Removed {
            // Their successors would have the same flaw.
            chunks.iter().for_each(|chunk| self.directory.lock().end_claims(&chunk.keys));
        }
        self.replace(gate, chunks, &[], &[])?;
        metrics::counter!(names::COLUMN_DROPS, "reason" => why.label())
            .increment(chunks.len() as u64);
        Ok(())
    }

    /// Replaces the `old` chunks and their patches by the `new` ones and theirs, in one batch.
    pub(super) fn replace(
        &self,
        _gate: &RwLockWriteGuard<'_, ()>,
        old: &[Arc<StoredChunk>],
        new: &[Arc<StoredChunk>],
        patches: &[(&[u8], &[u8])],
    ) -> Result<()> {
        let (mut batch, agg) = (WriteBatch::default(), self.db.cf(AGG));
        for neighbours in old.chunk_by(|left, right| left.keys.end == right.keys.start) {
            if neighbours.iter().any(|chunk| chunk.may_have_patches()) {
                let end = &neighbours[neighbours.len() - 1].keys.end;
                batch.delete_range_cf(agg, &neighbours[0].keys.start, end);
                self.has_garbage.store(true, SeqCst);
            }
        }
        old.iter().for_each(|chunk| batch.delete_cf(agg, chunk.header_key()));
        new.iter().for_each(|chunk| batch.put_cf(agg, chunk.header_key(), chunk.header()));
        patches.iter().for_each(|(key, patch)| batch.put_cf(agg, key, patch));
        // First, because a read trusts that its snapshot has the patches of a listed chunk.
        old.iter().for_each(|chunk| self.directory.lock().remove(chunk));
        let written = self.db.write_unlogged(batch);
        let clock = self.clock.fetch_add(1, SeqCst) + 1;
        // A header that has stayed needs further patches.
        let listed = if written.is_ok() { new } else { old };
        listed.iter().for_each(|chunk| self.directory.lock().insert(chunk.clone(), clock));
        written?;
        self.retired.lock().extend(old.iter().map(|chunk| chunk.id));
        self.needs_flush.store(true, SeqCst);
        Ok(())
    }

    fn take_retired(&self) -> Vec<u64> {
        std::mem::take(&mut self.retired.lock())
    }

    /// Whether chunks were added or dropped since the last flush began.
    pub fn needs_flush(&self) -> bool {
        self.needs_flush.load(SeqCst)
    }

    /// Returns the files to remove after the flush.
    pub(crate) fn begin_flush(&self) -> Vec<u64> {
        self.needs_flush.store(false, SeqCst);
        self.take_retired()
    }

    /// Later chunks and builds get at least this number.
    pub fn next_id(&self) -> u64 {
        self.next_id.load(SeqCst)
    }

    /// Whether a build, or the file of a dropped chunk, is left from before [`Self::next_id`] was `id`.
    pub fn has_leftover(&self, id: u64) -> Result<bool> {
        if self.builds.lock().range(..id).next().is_some() {
            return Ok(true);
        } else if !self.dir.try_exists()? {
            return Ok(false);
        }
        let listed: BTreeSet<u64> =
            self.list(&KeyRange::all()).iter().map(|chunk| chunk.id).collect();
        let files = numbered_files(&self.dir, ".chunk")?;
        Ok(files.iter().any(|(number, _)| *number < id && !listed.contains(number)))
    }

    /// Whether files may have patches that were deleted.
    pub fn has_garbage(&self) -> bool {
        self.has_garbage.load(SeqCst)
    }

    /// Rewrites the files of the patches without the deleted ones. Blocks for a long time.
    pub fn collect_garbage(&self) {
        self.has_garbage.store(false, SeqCst);
        if self.is_damaged() {
            return;
        }
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        self.db.compact_range_cf_opt(self.db.cf(AGG), None::<&[u8]>, None::<&[u8]>, &options);
    }
}
