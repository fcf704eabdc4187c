//! How much free space a compaction needs before it frees any.
//!
//! RocksDB compacts in *steps*, each of which merges some files into the next level and then deletes them. There are two
//! bounds: a step writes no more than it reads, and no more than the rows that survive it. The first one needs only the
//! list of files. The second one needs a scan, but lets a full disk drop files that consist of garbage.

use super::DataEngine;
use super::collector::Family;
use super::database::{HISTORY, LIVE};
use super::engine::{COMPACTION_BYTES_MAX, STEP_FILES};
use super::row::ROW_OVERHEAD_BYTES;
use super::suspects::FAMILIES;
use crate::Result;
use crate::key::bounds;
use isotherm_types::KeyRange;
use rocksdb::{ReadOptions, properties};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

/// Encoded keys from `first` to `last`, both included.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Interval {
    first: Vec<u8>,
    last: Vec<u8>,
}

impl Interval {
    fn of(span: &KeyRange) -> Self {
        let bounds = bounds(span);
        Self { first: bounds.start, last: bounds.end }
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }

    fn include(&mut self, other: &Self) {
        if other.first < self.first {
            self.first.clone_from(&other.first);
        }
        if other.last > self.last {
            self.last.clone_from(&other.last);
        }
    }
}

struct TableFile {
    level: i32,
    keys: Interval,
    bytes: u64,
}

/// Files that overlap each other, and no others.
struct Run {
    keys: Interval,
    files: Vec<TableFile>,
}

/// The runs that overlap `keys`. `files` are sorted by their first keys.
fn runs(files: Vec<TableFile>, keys: &Interval) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    for file in files {
        match runs.last_mut() {
            Some(run) if run.keys.overlaps(&file.keys) => {
                run.keys.include(&file.keys);
                run.files.push(file);
            }
            _ => runs.push(Run { keys: file.keys.clone(), files: vec![file] }),
        }
    }
    runs.retain(|run| run.keys.overlaps(keys));
    runs
}

/// The most that one step of a compaction of `keys` reads. RocksDB exceeds `limit` only for level 0, and for a single file
/// with those below it. Level 0 is merged into `base_level`. `files` are sorted by their first keys.
fn step_bytes(files: &[TableFile], keys: &Interval, base_level: i32, limit: u64) -> u64 {
    let sum = |files: &[&TableFile]| files.iter().map(|file| file.bytes).sum::<u64>();
    let mut levels: BTreeMap<i32, Vec<&TableFile>> = BTreeMap::new();
    files.iter().for_each(|file| levels.entry(file.level).or_default().push(file));
    let mut largest = limit.min(files.iter().map(|file| file.bytes).sum());
    for (level, upper) in &levels {
        let next = if *level == 0 { base_level.max(1) } else { level + 1 };
        let lower = levels.get(&next).map_or(&[][..], |files| &files[..]);
        let below = |keys: &Interval| {
            let from = lower.partition_point(|file| file.keys.last < keys.first);
            sum(&lower[from..lower.partition_point(|file| file.keys.first <= keys.last)])
        };
        let mut chosen = upper.iter().filter(|file| file.keys.overlaps(keys));
        if *level > 0 {
            largest = chosen.map(|file| file.bytes + below(&file.keys)).fold(largest, u64::max);
        } else if let Some(first) = chosen.next() {
            let mut all = first.keys.clone();
            upper.iter().for_each(|file| all.include(&file.keys));
            largest = largest.max(sum(upper) + below(&all));
        }
    }
    largest
}

/// A compaction, and the space that it needs.
#[derive(Debug, Clone)]
pub struct SizedCompaction {
    family: Family,
    keys: Interval,
    bytes: u64,
    /// Whether the disk has no space for every compaction.
    is_tight: bool,
}

impl SizedCompaction {
    /// The most that it writes before it deletes files.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// Sizes the compactions of neighbouring spans in one column family.
pub struct CompactionSizer {
    engine: DataEngine,
    family: Family,
    /// Keys of which too many survive. Neighbours share their files, and would all scan them.
    too_large: Option<Interval>,
}

impl CompactionSizer {
    /// For compactions of `family`.
    pub fn new(engine: &DataEngine, family: Family) -> Self {
        Self { engine: engine.clone(), family, too_large: None }
    }

    /// The compactions for `span` that need at most `bytes_max` each, and whether they leave no garbage in it. Flush
    /// first: it considers only files. Blocking.
    pub fn fit(&mut self, span: &KeyRange, bytes_max: u64) -> Result<(Vec<SizedCompaction>, bool)> {
        let (family, keys) = (self.family, Interval::of(span));
        let files = self.engine.table_files(family.column())?;
        let bytes = self.engine.step_bytes(family.column(), &files, &keys)?;
        let is_tight = bytes_max < COMPACTION_BYTES_MAX;
        if bytes <= bytes_max {
            return Ok((vec![SizedCompaction { family, keys, bytes, is_tight }], true));
        }
        // A hidden row is dropped only together with what hides it, so the second bound holds only for whole runs.
        let (mut fitting, mut is_complete) = (Vec::new(), true);
        for Run { keys, files } in runs(files, &keys) {
            if self.too_large.as_ref() == Some(&keys) {
                is_complete = false;
                continue;
            }
            let read = self.engine.step_bytes(family.column(), &files, &keys)?;
            let sequence = self.engine.db.latest_sequence_number();
            let (surviving, has_garbage) = self.measure_output(&keys, &files, bytes_max)?;
            // RocksDB keeps hidden rows for a snapshot from before they were hidden. 0: there is none.
            let oldest = self.engine.db.property_int_value("rocksdb.oldest-snapshot-sequence")?;
            let is_pinned = family == Family::Live && (1..sequence).contains(&oldest.unwrap_or(0));
            let bytes = if is_pinned || surviving > bytes_max { read } else { read.min(surviving) };
            if bytes > bytes_max {
                (self.too_large, is_complete) = (Some(keys), false);
            } else if has_garbage || files.len() > 1 || surviving < read / 2 {
                fitting.push(SizedCompaction { family, keys, bytes, is_tight });
            }
        }
        Ok((fitting, is_complete))
    }

    /// What a compaction of all `files` writes before compression, and whether its filter drops a row. Stops counting
    /// above `bytes_max`, except in a single file.
    fn measure_output(
        &self,
        keys: &Interval,
        files: &[TableFile],
        bytes_max: u64,
    ) -> Result<(u64, bool)> {
        let (engine, safe_point) = (&self.engine, self.engine.safe_point());
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_iterate_upper_bound([&keys.last[..], &[0]].concat());
        let mut rows = engine.db.raw_iterator_cf_opt(engine.cf(self.family.column()), options);
        rows.seek(&keys.first);
        let (mut kept, mut markers) = (0, 0);
        while let Some((key, value)) = rows.item()
            && (kept <= bytes_max || files.len() == 1)
        {
            let key_bytes = key.len() as u64 + ROW_OVERHEAD_BYTES;
            match self.family.is_garbage(value, safe_point) {
                true => markers += key_bytes,
                false => kept += key_bytes + value.len() as u64,
            }
            rows.next();
        }
        rows.status()?;
        // Above the last level with files, a dropped row leaves a deletion marker.
        let last = files.iter().map(|file| file.level).max().unwrap_or(0);
        let upper = files.iter().filter(|file| file.level < last).map(|file| file.bytes);
        Ok((kept + markers.min(upper.sum()), markers > 0))
    }
}

impl DataEngine {
    /// The files of a column family, sorted by their first keys.
    fn table_files(&self, family: &str) -> Result<Vec<TableFile>> {
        let all = self.db.live_files()?.into_iter();
        let mut files: Vec<TableFile> = all
            .filter(|file| file.column_family_name == family)
            .filter_map(|file| {
                let keys = Interval { first: file.start_key?, last: file.end_key? };
                Some(TableFile { level: file.level, keys, bytes: file.size as u64 })
            })
            .collect();
        files.sort_by(|a, b| a.keys.first.cmp(&b.keys.first));
        Ok(files)
    }

    /// Runs a compaction. Blocks for a long time.
    pub fn collect(&self, compaction: SizedCompaction) {
        let SizedCompaction { family, keys, is_tight, .. } = compaction;
        // A step that is queued behind an automatic compaction keeps the files that this one replaces.
        self.compact(family.column(), keys.first..keys.last, is_tight);
        self.purge_replaced_files();
    }

    /// The most space that one of RocksDB's own compactions of rows can need now. Lists all files.
    pub fn compaction_bytes_max(&self) -> Result<u64> {
        let all = Interval::of(&KeyRange::all());
        let live = self.step_bytes(LIVE, &self.table_files(LIVE)?, &all)?;
        Ok(live.max(self.step_bytes(HISTORY, &self.table_files(HISTORY)?, &all)?))
    }

    fn step_bytes(&self, family: &str, files: &[TableFile], keys: &Interval) -> Result<u64> {
        let base = self.db.property_int_value_cf(self.cf(family), properties::BASE_LEVEL)?;
        Ok(step_bytes(files, keys, base.unwrap_or(1) as i32, self.file_bytes * STEP_FILES))
    }

    /// Sets whether RocksDB starts compactions of rows by itself. Running ones go on. Blocking.
    pub fn set_compacts(&self, compacts: bool) -> Result<()> {
        self.compacts.store(compacts, Ordering::Relaxed);
        self.adjust_pauses()
    }

    /// Pauses the compactions that lack space, or that have failed on a suspect, and resumes the others. RocksDB would repeat
    /// a failed one every second, and stop all writes when level 0 is full. Blocking.
    pub fn adjust_pauses(&self) -> Result<()> {
        let (mut paused, mut result) = (self.paused.lock(), Ok(()));
        for family in FAMILIES {
            let lacks_space =
                matches!(family, LIVE | HISTORY) && !self.compacts.load(Ordering::Relaxed);
            let pauses = lacks_space || self.suspects.blocks(family);
            let is_change = if pauses { paused.insert(family) } else { paused.remove(family) };
            if is_change {
                let is_off = pauses || isotherm_task::is_simulated();
                // The option takes effect even if the disk has no space to record it, so the other calls are made in any case.
                let option = [("disable_auto_compactions", if is_off { "true" } else { "false" })];
                result = result.and(self.db.set_options_cf(self.cf(family), &option));
            }
        }
        Ok(result?)
    }

    /// Whether a compaction is running.
    pub fn is_compacting(&self) -> bool {
        self.is_positive(properties::NUM_RUNNING_COMPACTIONS)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{DataBatch, DataOptions, Overlay};
    use isotherm_types::{Key, Timestamp};

    fn keys(first: u8, last: u8) -> Interval {
        Interval { first: vec![first], last: vec![last] }
    }

    #[test]
    fn step_reads_a_file_with_those_below_it_or_all_of_level_0() {
        let files =
            [(6, 0, 9, 100), (0, 1, 2, 1), (5, 2, 12, 10), (6, 10, 19, 200), (0, 30, 31, 500)];
        let file = |(level, a, b, bytes)| TableFile { level, keys: keys(a, b), bytes };
        let files = Vec::from(files.map(file));
        assert_eq!(step_bytes(&files, &keys(15, 16), 5, 0), 200);
        assert_eq!(step_bytes(&files, &keys(5, 6), 5, 0), 310);
        assert_eq!(step_bytes(&files, &keys(1, 1), 5, 0), 511);
        assert_eq!(step_bytes(&files, &keys(1, 1), 4, 0), 501, "the base level is empty");
        let run = runs(files, &keys(15, 16)).remove(0);
        assert_eq!(run.keys, keys(0, 19));
        assert_eq!(step_bytes(&run.files, &run.keys, 5, 1000), 311);
    }

    /// A value that does not compress.
    fn noise(bytes: usize) -> Key {
        std::iter::repeat_with(|| fastrand::u8(..)).take(bytes).collect()
    }

    #[test]
    fn batch_that_overfills_a_memtable_is_pending_or_on_disk_as_a_whole() {
        let dir = tempfile::tempdir().unwrap();
        let options = DataOptions { write_buffer_bytes: 1 << 20, ..DataOptions::default() };
        let engine = DataEngine::open(dir.path(), &options).unwrap();
        let (mut overlay, mut batch) = (Overlay::new(&engine), DataBatch::new());
        for n in 0..80 {
            let value = Some(noise(100_000));
            overlay.set(&Key::from(vec![n]), value, Timestamp(1), 0).unwrap();
        }
        overlay.drain_into(&mut batch);
        engine.write(batch).unwrap();
        let known = engine.pending_bytes() + engine.live_size(&KeyRange::all());
        assert!(known >= 7_900_000, "{known}");
    }

    #[test]
    fn garbage_needs_only_the_space_of_the_rows_that_survive() {
        let dir = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(dir.path(), &DataOptions::default()).unwrap();
        let write = |rows: std::ops::Range<u8>, bytes: Option<usize>, ts| {
            let (mut overlay, mut batch) = (Overlay::new(&engine), DataBatch::new());
            for n in rows {
                overlay.set(&Key::from(vec![n]), bytes.map(noise), Timestamp(ts), 0).unwrap();
            }
            overlay.drain_into(&mut batch);
            engine.write(batch).unwrap();
            engine.flush().unwrap();
        };
        let (all, capacity) = (KeyRange::all(), 150_000);
        let fit =
            |family| CompactionSizer::new(&engine, family).fit(&all, capacity).unwrap().0.pop();
        write(0..100, Some(10_000), 1);
        assert!(fit(Family::Live).is_none());
        let snapshot = engine.snapshot();
        write(0..90, None, 2);
        assert!(fit(Family::Live).is_none(), "the snapshot keeps the values");
        drop(snapshot);
        engine.collect(fit(Family::Live).unwrap());
        assert!(engine.live_size(&all) < capacity);
        assert!(fit(Family::History).is_none(), "reads still need it");
        engine.raise_safe_point(Timestamp(3));
        engine.collect(fit(Family::History).unwrap());
        write(90..100, None, 3);
        assert_eq!(engine.history_size(&all), 0, "no version is written below the safe point");
    }
}
