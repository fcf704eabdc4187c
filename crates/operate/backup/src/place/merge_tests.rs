//! Merges restore the same instants, whatever interrupts them or runs beside them.
#![allow(clippy::unwrap_used)]

use super::storage::{Entries, Storage};
use super::{Place, Segments};
use crate::segment_tests::{append, backup, directory};
use crate::{
    BackupReader, Coverage, Manifest, ObjectRow, ObjectWriter, Recovery, Replay, Result,
    SavedSettings, Segment,
};
use bytes::Bytes;
use isotherm_types::{KeyRange, Timestamp, ValueKind};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::{self, File};
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::sync::{Arc, OnceLock};
use tempfile::TempDir;

const HOUR_MS: u64 = 3_600_000;
/// All segments of these tests are old by then.
const LATER: Timestamp = Timestamp::from_physical_ms(48 * HOUR_MS);
const BOUNDS: [[u64; 3]; 5] = [[0, 1, 10], [10, 10, 11], [11, 11, 30], [30, 30, 36], [36, 36, 40]];

#[derive(Debug)]
struct Faults {
    /// Number of files that can still be written or removed.
    steps: AtomicI64,
    /// Whether objects are stored with a wrong byte.
    damages: AtomicBool,
    written_bytes: AtomicU64,
    /// A file that vanishes at the next write.
    pruned: OnceLock<String>,
}

/// A storage with faults.
#[derive(Debug)]
struct Faulty(Arc<dyn Storage>, Arc<Faults>);

impl Faulty {
    fn step(&self) -> io::Result<()> {
        match self.1.steps.fetch_sub(1, Relaxed) > 0 {
            true => Ok(()),
            false => Err(io::Error::other("interrupted")),
        }
    }
}

impl Display for Faulty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.0, f)
    }
}

impl Storage for Faulty {
    fn id(&self) -> String {
        self.0.id()
    }

    fn create(&self) -> io::Result<()> {
        self.0.create()
    }

    fn lock(&self) -> io::Result<Option<File>> {
        self.0.lock()
    }

    fn entries(&self) -> io::Result<Entries> {
        self.0.entries()
    }

    fn read(&self, name: &str, max: u64) -> io::Result<Vec<u8>> {
        self.0.read(name, max)
    }

    fn write(&self, name: &str, mut bytes: Vec<u8>, replaces: bool) -> io::Result<()> {
        self.step()?;
        if let Some(pruned) = self.1.pruned.get() {
            self.0.remove(vec![pruned.clone()])?;
        }
        if self.1.damages.load(Relaxed) && name.ends_with(".rows") {
            *bytes.last_mut().unwrap() ^= 1;
        }
        self.1.written_bytes.fetch_add(bytes.len() as u64, Relaxed);
        self.0.write(name, bytes, replaces)?;
        // A write can take effect although it fails.
        self.step()
    }

    fn remove(&self, names: Vec<String>) -> io::Result<()> {
        names.into_iter().try_for_each(|name| self.step().and_then(|()| self.0.remove(vec![name])))
    }

    fn check_removal(&self) -> io::Result<()> {
        self.0.check_removal()
    }

    fn canonical(&self) -> io::Result<Arc<dyn Storage>> {
        self.0.canonical()
    }

    fn parent(&self) -> io::Result<Arc<dyn Storage>> {
        self.0.parent()
    }

    fn folder(&self, name: &str) -> Arc<dyn Storage> {
        Arc::new(Self(self.0.folder(name), self.1.clone()))
    }

    fn sibling(&self, name: &str) -> io::Result<Arc<dyn Storage>> {
        self.0.sibling(name)
    }
}

/// The same place, which fails after `steps`.
fn faulty(place: &Place, steps: i64) -> (Place, Arc<Faults>) {
    let faults = Arc::new(Faults {
        steps: AtomicI64::new(steps),
        damages: AtomicBool::new(false),
        written_bytes: AtomicU64::new(0),
        pruned: OnceLock::new(),
    });
    (Place { storage: Arc::new(Faulty(place.storage.clone(), faults.clone())) }, faults)
}

/// A directory with the segments [`BOUNDS`], and their changes.
fn history(seed: u64) -> (TempDir, Place, Vec<ObjectRow>) {
    let random = |n: u64| crc32c::crc32c(&((seed << 32) + n).to_be_bytes()) >> 8;
    let change = |ts: u64| {
        let value = (random(ts + 500) % 4 > 0).then(|| Bytes::from(ts.to_string()));
        ObjectRow {
            key: format!("k{}", random(ts) % 7).into(),
            ts: Timestamp(ts),
            kind: if value.is_some() && ts % 5 == 1 { ValueKind::Hash } else { ValueKind::String },
            expires_at: (value.is_some() && ts % 3 == 1).then_some(Timestamp(ts + 1000)),
            value,
        }
    };
    let changes: Vec<_> = (2..=40).map(change).collect();
    let (directory, place) = directory();
    for bounds in BOUNDS {
        assert!(append(&place, bounds, &changes));
    }
    (directory, place, changes)
}

fn merge_all(segments: &Segments) -> Result<()> {
    let mut from = 0;
    while segments.merge_next(&mut from, LATER, &[])? {}
    Ok(())
}

fn files(place: &Place) -> Vec<String> {
    place.segments().unwrap().files
}

/// Checks every instant after a backup at `start`, and that a verification finds them all.
#[track_caller]
fn assert_restores(segments: &Segments, start: u64, changes: &[ObjectRow]) {
    for at in start + 1..=40 {
        let own = changes.iter().filter(|row| (start + 1..=at).contains(&row.ts.get()));
        let last: BTreeMap<_, _> = own.map(|row| (row.key.clone(), row.clone())).collect();
        let replay = Replay::new(segments, &backup(start), Timestamp(at)).unwrap().unwrap();
        let mut rows = BackupReader::new(&replay.layers, &KeyRange::all()).unwrap();
        let found: Vec<_> = std::iter::from_fn(|| rows.next_change().unwrap()).collect();
        assert_eq!(found, Vec::from_iter(last.into_values()), "at {at}");
    }
    let coverage =
        Coverage::new(segments, &[(segments.folder().clone(), backup(start))], true).unwrap();
    assert!(coverage.damage.is_empty(), "{:?}", coverage.damage);
    assert_eq!(coverage.periods, [(Timestamp(start), Timestamp(40))]);
}

#[test]
fn merged_segments_restore_every_instant_also_for_a_reader_that_listed_the_originals() {
    for seed in 0..3 {
        let (_directory, place, changes) = history(seed);
        let before = place.segments().unwrap();
        assert_restores(&before, 1, &changes);
        let too_early = Timestamp::from_physical_ms(2 * HOUR_MS - 1);
        assert!(!before.merge_next(&mut 0, too_early, &[]).unwrap());
        merge_all(&before).unwrap();
        let after = place.segments().unwrap();
        assert_eq!(after.numbers(), [0, 36]);
        assert_eq!(files(&place).len(), 4);
        for start in [1, 20] {
            assert_restores(&before, start, &changes);
            assert_restores(&after, start, &changes);
        }
        // The gate of earlier releases, which take every such name for a manifest.
        assert_eq!(after.folder().segment(&format!("{:020}.json", 35)).unwrap().unwrap().format, 2);
        // A second follower that has listed the originals.
        assert!(!before.merge_next(&mut 0, LATER, &[]).unwrap());
        assert_restores(&place.segments().unwrap(), 1, &changes);
    }
}

#[test]
fn merge_that_is_interrupted_at_any_step_loses_nothing_and_is_completed() {
    for steps in 0..100 {
        let (_directory, place, changes) = history(4);
        let first = merge_all(&faulty(&place, steps).0.segments().unwrap());
        assert_restores(&place.segments().unwrap(), 1, &changes);
        merge_all(&place.segments().unwrap()).unwrap();
        assert_eq!(files(&place).len(), 4, "after {steps} steps");
        assert_restores(&place.segments().unwrap(), 1, &changes);
        if first.is_ok() {
            // Two writes, and the removal of four manifests and five objects.
            assert_eq!(steps, 13);
            return;
        }
    }
    panic!("the merge never ends");
}

#[test]
fn damaged_merged_file_keeps_the_originals() {
    let (directory, place, changes) = history(5);
    let originals = files(&place);
    let (damaging, faults) = faulty(&place, i64::MAX);
    faults.damages.store(true, Relaxed);
    assert!(merge_all(&damaging.segments().unwrap()).unwrap_err().is_damage());
    assert_eq!(files(&place), originals);

    // This one is damaged between its manifest and the first removal.
    assert!(merge_all(&faulty(&place, 4).0.segments().unwrap()).is_err());
    let folder = directory.path().join("segments");
    let object = files(&place).into_iter().find(|name| name.contains("-from-")).unwrap();
    fs::write(folder.join(object), "damaged").unwrap();
    let error = merge_all(&place.segments().unwrap()).unwrap_err();
    assert!(error.to_string().contains("move this manifest"), "{error}");
    fs::remove_file(folder.join(format!("{:020}.json", 35))).unwrap();
    assert_restores(&place.segments().unwrap(), 1, &changes);
}

#[test]
fn merge_passes_over_damage_and_keeps_gaps() {
    let (directory, place) = directory();
    for bounds in [
        [0, 1, 10],
        [10, 10, 20],
        [20, 20, 30],
        [30, 30, 40],
        [40, 50, 60],
        [60, 60, 70],
        [70, 70, 80],
    ] {
        assert!(append(&place, bounds, &[]));
    }
    fs::write(directory.path().join(format!("segments/{:020}.json", 10)), "damaged").unwrap();
    let (segments, mut from) = (place.segments().unwrap(), 0);
    let steps = [(); 5].map(|()| segments.merge_next(&mut from, LATER, &[]).ok());
    assert_eq!(steps, [Some(true), None, Some(true), Some(true), Some(false)]);
    let segments = place.segments().unwrap();
    assert_eq!(segments.numbers(), [0, 10, 20, 40, 70]);
    assert!(segments.between(&backup(20), Timestamp(41)).unwrap().is_none());
    assert!(segments.between(&backup(50), Timestamp(80)).unwrap().is_some());

    // A follower that has slept since the first segment finds the name of a merged one free.
    let late = Segment { until: 90, ..Segment::after_backup(&backup(20), 20) };
    assert!(!segments.append(&late, Some(0)).unwrap());
}

#[test]
fn merge_ends_where_the_settings_or_the_recovery_change() {
    let object = ObjectWriter::default().finish(String::new(), b"", b"").1;
    let saved = |after| SavedSettings { after, object: object.clone() };
    let storing =
        Segment { until: 20, settings: vec![saved(10)], ..Segment::after_backup(&backup(10), 0) };
    let second = Segment { until: 30, ..storing.successor() };
    let third = Segment { until: 40, ..second.successor() };
    assert!(!storing.merges_with(&second) && second.merges_with(&third));
    let changed = Segment { settings: vec![saved(10), saved(30)], ..third.clone() };
    let recovered = Segment { recovery: Some(Recovery { at: 5, acknowledged: None }), ..third };
    assert!(!second.merges_with(&changed) && !second.merges_with(&recovered));
}

#[test]
fn prune_beside_a_merge_keeps_what_its_backup_needs() {
    for lists_first in [true, false] {
        let (_directory, place, changes) = history(6);
        let early = place.segments().unwrap();
        merge_all(&place.segments().unwrap()).unwrap();
        let listed = if lists_first { early } else { place.segments().unwrap() };
        listed.delete_before(32).unwrap();
        assert_restores(&place.segments().unwrap(), 32, &changes);
        place.segments().unwrap().delete_before(36).unwrap();
        assert_eq!(files(&place).len(), 2);
        assert_restores(&place.segments().unwrap(), 36, &changes);
    }
}

#[test]
fn prune_deletes_what_was_merged_since_its_listing() {
    let (_directory, place, changes) = history(7);
    let early = place.segments().unwrap();
    merge_all(&place.segments().unwrap()).unwrap();
    early.delete_before(36).unwrap();
    assert_eq!(files(&place).len(), 2);
    assert_restores(&place.segments().unwrap(), 36, &changes);
}

#[test]
fn prune_keeps_merged_objects_whose_manifest_its_listing_has_missed() {
    let (directory, place, changes) = history(8);
    merge_all(&place.segments().unwrap()).unwrap();
    let manifest = directory.path().join(format!("segments/{:020}.json", 35));
    let aside = directory.path().join("aside");
    fs::rename(&manifest, &aside).unwrap();
    place.segments().unwrap().delete_before(32).unwrap();
    fs::rename(&aside, &manifest).unwrap();
    assert_restores(&place.segments().unwrap(), 32, &changes);
}

#[test]
fn merge_that_a_prune_has_overtaken_leaves_no_file() {
    let (_directory, place, _) = history(9);
    let (mut expected, oldest) = (files(&place), format!("{:020}.json", 0));
    expected.retain(|name| *name != oldest);
    let (overtaken, faults) = faulty(&place, i64::MAX);
    faults.pruned.set(oldest).unwrap();
    merge_all(&overtaken.segments().unwrap()).unwrap();
    assert_eq!(files(&place), expected);
}

/// Adds 100 events at a time to a table of `rows`, until a backup is due. Counts the segments, their merges and that backup.
fn bytes_per_event(rows: u64) -> u64 {
    let event = |n: u64| ObjectRow {
        key: format!("event/{n:08}").into(),
        ts: Timestamp(n),
        value: Some(Sha256::digest(n.to_be_bytes())[..].repeat(2).into()),
        kind: ValueKind::String,
        expires_at: None,
    };
    let table = |count: u64| {
        let mut writer = ObjectWriter::default();
        for row in (1..=count).map(event) {
            writer.push(&row.key, row.ts, row.value.as_deref(), row.kind, row.expires_at);
        }
        writer.finish(String::new(), b"", b"").1
    };
    let (_directory, place) = directory();
    let (place, faults) = faulty(&place, i64::MAX);
    let base = Manifest { bytes: table(rows).bytes, ..backup(rows) };
    let mut end = rows;
    while !place.segments().unwrap().outweigh(&base, LATER).unwrap() {
        assert!(end <= 2 * rows, "a backup is overdue");
        for _ in 0..4 {
            let events: Vec<_> = (end + 1..=end + 25).map(event).collect();
            assert!(append(&place, [end, end, end + 25], &events));
            end += 25;
        }
        merge_all(&place.segments().unwrap()).unwrap();
    }
    let same_day = Timestamp::from_physical_ms(23 * HOUR_MS);
    assert!(!place.segments().unwrap().outweigh(&base, same_day).unwrap());
    (faults.written_bytes.load(Relaxed) + table(end).size) / (end - rows)
}

#[test]
fn bytes_per_event_do_not_grow_with_the_table() {
    let (small, large) = (bytes_per_event(200), bytes_per_event(2000));
    assert!(2 * large <= 3 * small, "{small} bytes, and {large} with ten times the rows");
}

#[test]
fn prune_deletes_as_many_changes_as_it_would_without_merges() {
    for (at, first_kept) in [(10, 10), (20, 11), (29, 11), (30, 30)] {
        let (_directory, place, changes) = history(0);
        let (segments, mut from) = (place.segments().unwrap(), 0);
        while segments.merge_next(&mut from, LATER, &[Timestamp(at)]).unwrap() {}
        let merged = place.segments().unwrap();
        assert!(merged.numbers().len() < BOUNDS.len(), "{:?}", merged.numbers());
        merged.delete_before(at).unwrap();
        let left = place.segments().unwrap();
        assert_eq!(left.numbers()[0], first_kept, "a backup at {at}");
        assert_restores(&left, at, &changes);
    }
}
