//! The rule of stored chunks: in every snapshot, a chunk with its patches equals the rows.
#![allow(clippy::unwrap_used)]

use super::tests::{apply, open, write};
use super::{
    ChunkBuild, ChunkStore, ChunkView, DataEngine, DataOptions, DataSnapshot, DropReason, Overlay,
    StoredChunk,
};
use bytes::Bytes;
use fastrand::Rng;
use isotherm_types::{Fault, Key, KeyRange, Timestamp, ValueKind};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const KEYS: u32 = 12;

/// The checksum of each value, and its deadline.
type Rows = BTreeMap<String, (u32, Option<u64>)>;

fn key(number: u32) -> String {
    format!("k\0{number:02}")
}

fn text(key: &[u8]) -> String {
    String::from_utf8(key.to_vec()).unwrap()
}

fn summary(value: &[u8], deadline: Option<Timestamp>) -> (u32, Option<u64>) {
    (crc32c::crc32c(value), deadline.map(|at| at.0))
}

fn scan(snapshot: &DataSnapshot, span: &KeyRange, at: u64) -> Rows {
    let rows = snapshot.scan(span, Timestamp(at), false, false).map(Result::unwrap);
    rows.map(|(key, row)| (text(&key), summary(&row.value, row.expires_at))).collect()
}

fn add(build: &mut ChunkBuild, snapshot: &DataSnapshot, span: &KeyRange, now: u64) {
    let rows = serde_json::to_vec(&scan(snapshot, span, now)).unwrap();
    build.add(span, false, &[now.to_be_bytes().to_vec(), rows]).unwrap();
}

/// Builds a chunk of the newest rows.
pub(super) fn store(engine: &DataEngine, span: &KeyRange) -> Option<Arc<StoredChunk>> {
    let mut build = engine.chunks().begin(span);
    add(&mut build, &engine.snapshot(), span, Timestamp::MAX.0);
    build.finish().unwrap().pop()
}

/// The rows at `at`, or at the time of the build if that is later, with that time.
pub(super) fn read(view: &ChunkView<'_>, at: u64) -> crate::Result<(Rows, u64)> {
    let file = view.open()?;
    let at = at.max(u64::from_be_bytes(file.section(0)?.try_into().unwrap()));
    let mut rows: Rows = serde_json::from_slice(&file.section(1)?).unwrap();
    rows.retain(|_, row| row.1.is_none_or(|deadline| at < deadline));
    view.visit_patches(&view.chunk().span, Timestamp(at), |row| {
        rows.remove(&text(row.key));
        rows.extend(row.value.map(|value| (text(row.key), summary(value, row.expires_at))));
    })?;
    Ok((rows, at))
}

/// Returns the number of chunks in the snapshot, or how one differs from its rows.
pub(super) fn compare(snapshot: &DataSnapshot, at: u64) -> Result<usize, String> {
    let (mut rest, mut count) = (Some(KeyRange::all()), 0);
    while let Some(view) = rest.as_ref().and_then(|rest| snapshot.first_chunk(rest)) {
        let span = &view.chunk().span;
        let (stored, at) = read(&view, at).map_err(|error| error.to_string())?;
        let rows = scan(snapshot, span, at);
        if stored != rows {
            return Err(format!("{span:?} at {at} has {stored:?} in place of {rows:?}"));
        }
        (rest, count) = (KeyRange::all().beyond(span), count + 1);
    }
    Ok(count)
}

pub(super) fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).into_iter().flatten().map(|file| file.unwrap().path());
    paths.filter(|path| path.is_file()).collect()
}

/// Copies what a crash would leave. Closing the engine would flush it.
pub(super) fn crash(engine: &DataEngine, to: &Path) {
    let from = engine.db.path();
    engine.db.disable_file_deletions().unwrap();
    std::fs::create_dir_all(to.join("columns")).unwrap();
    // The manifest comes first, so that it names no file that a compaction is still writing.
    for is_manifest in [true, false] {
        for file in [files(from), files(&from.join("columns"))].concat() {
            let name = file.strip_prefix(from).unwrap();
            if name.to_string_lossy().starts_with("MANIFEST") == is_manifest {
                // The removal of an obsolete file can be under way.
                assert!(std::fs::copy(&file, to.join(name)).is_ok() || !file.exists());
            }
        }
    }
}

fn some_span(rng: &mut Rng) -> KeyRange {
    let first = rng.u32(..KEYS);
    let bound = |number| if number == 0 || number >= KEYS { String::new() } else { key(number) };
    KeyRange::new(bound(first), bound(first + rng.u32(1..7))).unwrap()
}

fn write_some(engine: &DataEngine, rng: &mut Rng, now: u64) {
    let (mut overlay, ts) = (Overlay::new(engine), Timestamp(now));
    for index in 0..rng.u32(1..5) {
        let key = Key::from(key(rng.u32(..KEYS)));
        overlay.get_at_write(&key, ts).unwrap();
        let value = Bytes::from(vec![rng.u8(..); [0, 9, 9, 3000][rng.usize(..4)]]);
        let deadline = (rng.u8(..4) == 0).then(|| Timestamp(now + rng.u64(1..20)));
        match rng.u8(..4) {
            0 => overlay.set(&key, None, ts, index).unwrap(),
            _ => overlay.set_typed(&key, value, ValueKind::String, deadline, ts, index).unwrap(),
        }
    }
    write(engine, &mut overlay);
}

/// A build with the spans that it has yet to add, and its snapshot with the time.
struct Building(ChunkBuild, Vec<KeyRange>, Option<(DataSnapshot, u64)>);

impl Building {
    fn begin(engine: &DataEngine, rng: &mut Rng) -> Self {
        let span = some_span(rng);
        let parts = span.split_at(&[key(rng.u32(..KEYS)).into()]);
        Self(engine.chunks().begin(&span), parts.unwrap_or_else(|| vec![span.clone()]), None)
    }

    fn step(mut self, engine: &DataEngine, now: u64) -> Option<Self> {
        if self.1.is_empty() {
            self.0.finish().unwrap();
            return None;
        }
        match &self.2 {
            Some((snapshot, at)) => add(&mut self.0, snapshot, &self.1.remove(0), *at),
            None => self.2 = Some((engine.snapshot(), now)),
        }
        Some(self)
    }
}

/// Takes random steps, and returns how many chunks it has compared.
fn run(seed: u64, chunk_fault: Option<Fault>) -> Result<usize, String> {
    let (tmp, rng) = (tempfile::tempdir().unwrap(), &mut Rng::with_seed(seed));
    let options =
        DataOptions { chunk_fault, write_buffer_bytes: 1 << 20, ..DataOptions::default() };
    let mut engine = DataEngine::open(&tmp.path().join("first"), &options).unwrap();
    let mut builds: [Option<Building>; 2] = [None, None];
    let (mut old, mut compared) = (engine.snapshot(), 0);
    for now in 20..320_u64 {
        let (span, slot) = (some_span(rng), rng.usize(..2));
        let dir = tmp.path().join(now.to_string());
        match rng.u8(..100) {
            0..30 => write_some(&engine, rng, now),
            30..76 => {
                builds[slot] = match builds[slot].take() {
                    Some(build) => build.step(&engine, now),
                    None => Some(Building::begin(&engine, rng)),
                };
            }
            76 => builds[slot] = None,
            77..82 => old = engine.snapshot(),
            82..88 => {
                if let Some(view) = old.first_chunk(&span) {
                    view.count_patches().unwrap();
                }
            }
            88 => engine
                .chunks()
                .drop_chunks(&engine.chunks().list(&span), DropReason::Unused)
                .unwrap(),
            89..93 => engine.delete_span(&span).unwrap(),
            93..96 => engine.flush().unwrap(),
            96 => engine.chunks().collect_garbage(),
            97 => {
                std::fs::create_dir(&dir).unwrap();
                let files = Vec::from_iter(old.export(&span, &dir, 1 << 20).map(Result::unwrap));
                engine.delete_span(&span).unwrap();
                store(&engine, &span).unwrap();
                builds[slot] = Building::begin(&engine, rng).step(&engine, now);
                engine.flush().unwrap();
                engine.ingest(&files).unwrap();
                engine.chunks().drop_span(&span).unwrap();
            }
            _ => {
                crash(&engine, &dir);
                engine = DataEngine::open(&dir, &options).unwrap();
                (builds, old) = ([None, None], engine.snapshot());
                // The log is replayed before any query comes.
                write_some(&engine, rng, now);
            }
        }
        let (new, past) = (engine.snapshot(), now - rng.u64(..20));
        compared += compare(&new, now)? + compare(&new, past)? + compare(&old, past)?;
    }
    Ok(compared)
}

#[test]
fn chunks_with_their_patches_equal_the_rows() {
    let checked = |seed| run(seed, None).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    assert!((0..4).map(checked).sum::<usize>() > 1000);
}

#[test]
fn each_fault_makes_a_chunk_differ_from_its_rows() {
    for fault in ChunkStore::FAULTS {
        assert!((0..30).any(|seed| run(seed, Some(fault)).is_err()), "{fault:?} is not caught");
    }
}

#[test]
fn chunks_equal_the_rows_while_threads_write_and_build() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = &open(tmp.path());
    std::thread::scope(|threads| {
        let builders = [0, 1].map(|seed| {
            threads.spawn(move || {
                let (rng, mut compared) = (&mut Rng::with_seed(seed), 0);
                for _ in 0..100 {
                    store(engine, &some_span(rng));
                    compared += compare(&engine.snapshot(), 0).unwrap();
                }
                assert!(compared > 0);
            })
        });
        let mut rng = Rng::with_seed(2);
        for now in (1..20_000_u64).take_while(|_| builders.iter().any(|one| !one.is_finished())) {
            apply(engine, &[(&key(rng.u32(..KEYS)), Some(&now.to_string()), now)]);
            if rng.u8(..) == 0 {
                engine.delete_span(&some_span(&mut rng)).unwrap();
            }
        }
    });
    compare(&engine.snapshot(), 0).unwrap();
}

#[test]
fn too_many_patches_drop_a_chunk_and_end_a_build() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
    let (stored, built) = (KeyRange::prefix(b"a"), KeyRange::prefix(b"b"));
    let (chunk, value) = (store(&engine, &stored).unwrap(), "v".repeat(1 << 20));
    let mut build = engine.chunks().begin(&built);
    add(&mut build, &engine.snapshot(), &built, 0);
    for n in 0..8 {
        assert!(!chunk.is_gone());
        apply(&engine, &[(&format!("a{n}"), Some(&value), 1), (&format!("b{n}"), Some(&value), 1)]);
    }
    assert!(chunk.is_gone() && build.finish().unwrap().is_empty());
    engine.flush().unwrap();
    assert!(files(&tmp.path().join("columns")).is_empty());
}

#[test]
fn discarded_chunk_gets_no_successor_until_it_is_dropped() {
    let tmp = tempfile::tempdir().unwrap();
    let (engine, all) = (open(tmp.path()), KeyRange::all());
    let chunk = store(&engine, &all).unwrap();
    chunk.discard();
    assert!(store(&engine, &all).is_none());
    engine.chunks().drop_chunks(&[chunk], DropReason::Unusable).unwrap();
    assert!(store(&engine, &all).is_some());
}

#[test]
fn exports_and_checksums_ignore_chunks() {
    let [with, without] = [true, false].map(|has_chunk| {
        let tmp = tempfile::tempdir().unwrap();
        let (engine, all) = (open(&tmp.path().join("data")), KeyRange::all());
        if has_chunk {
            store(&engine, &all).unwrap();
        }
        apply(&engine, &[("a", Some("1"), 1), ("b", Some("2"), 1)]);
        let snapshot = engine.snapshot();
        // Each row gets a file.
        let families =
            Vec::from_iter(snapshot.export(&all, tmp.path(), 1).map(|file| file.unwrap().cf));
        (families, snapshot.checksum(&all).unwrap())
    });
    assert_eq!(with, without);
}
