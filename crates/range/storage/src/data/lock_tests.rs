//! The rows of `lock` go wherever their span goes.
#![allow(clippy::unwrap_used)]

use super::tests::{apply, open};
use super::{DataBatch, DataEngine, DataOptions, LockRow, SnapshotCf, SnapshotFile};
use isotherm_types::{Key, KeyRange};
use std::path::Path;

fn put_locks(engine: &DataEngine, keys: &[&str]) {
    let mut batch = DataBatch::new();
    keys.iter().for_each(|key| batch.put_lock(key.as_bytes(), &[0xFF, 0], vec![1]));
    engine.write(batch).unwrap();
}

fn lock(key: &'static str) -> LockRow {
    (Key::from(key), vec![0xFF, 0], vec![1])
}

fn locks(engine: &DataEngine) -> Vec<LockRow> {
    engine.snapshot().locks(&KeyRange::all()).unwrap()
}

fn export(engine: &DataEngine, span: &KeyRange, dir: &Path) -> Vec<SnapshotFile> {
    let snapshot = engine.snapshot();
    snapshot.export(span, dir, 1 << 20).map(Result::unwrap).collect()
}

#[test]
fn snapshot_replaces_the_locks_of_its_span() {
    let tmp = tempfile::tempdir().unwrap();
    let (from, to) = (open(&tmp.path().join("from")), open(&tmp.path().join("to")));
    let span = KeyRange::new(Key::from("b"), Key::from("c\0")).unwrap();
    put_locks(&from, &["a", "b", "c", "c\0"]);
    put_locks(&to, &["bb", "d"]);
    let sum = |engine: &DataEngine| engine.snapshot().checksum(&span).unwrap();
    assert_ne!(sum(&from), sum(&to));
    let files = export(&from, &span, tmp.path());
    assert_eq!(SnapshotCf::from_u8(files[0].cf as u8), Some(SnapshotCf::Lock));
    to.delete_span(&span).unwrap();
    to.flush().unwrap();
    to.ingest(&files).unwrap();
    assert_eq!(locks(&to), ["b", "c", "d"].map(lock));
    assert_eq!((sum(&from), sum(&from).rows), (sum(&to), 0));
}

#[test]
fn span_without_locks_has_the_checksum_and_files_that_older_nodes_know() {
    let tmp = tempfile::tempdir().unwrap();
    let (engine, span) = (open(&tmp.path().join("data")), KeyRange::prefix(b"k"));
    apply(&engine, &[("k", Some("u"), 4), ("k", Some("v"), 5)]);
    put_locks(&engine, &["other"]);
    let hashed = b"\0\0\0\x03k\0\x01\0\0\0\x0f\x01\0\0\0\0\0\0\0\0\x05\0\0\0\x01v";
    assert_eq!(engine.snapshot().checksum(&span).unwrap().hash, xxhash_rust::xxh3::xxh3_64(hashed));
    let families: Vec<_> = export(&engine, &span, tmp.path()).iter().map(|file| file.cf).collect();
    assert_eq!(families, [SnapshotCf::Live, SnapshotCf::History]);
}

#[test]
fn batch_keeps_only_the_last_change_of_a_lock() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    put_locks(&engine, &["a"]);
    let mut batch = DataBatch::new();
    batch.put_lock(b"a", &[0xFF, 0], vec![0; 1000]);
    batch.delete_lock(b"a", &[0xFF, 0]);
    assert_eq!(batch.size_bytes(), 5);
    batch.put_lock(b"b1", &[0xFF, 0], vec![1]);
    batch.delete_span(&KeyRange::prefix(b"b"));
    batch.put_lock(b"b2", &[0xFF, 0], vec![1]);
    engine.write(batch).unwrap();
    assert_eq!(locks(&engine), [lock("b2")]);
}

#[test]
fn removed_lock_leaves_a_tombstone_only_if_the_engine_has_it() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    put_locks(&engine, &["a"]);
    let mut batch = DataBatch::new();
    batch.delete_lock(b"a", &[0xFF, 0]);
    for key in [b"a", b"b"] {
        batch.create_lock(key, &[0xFF, 0], vec![1]);
        batch.put_lock(key, &[0xFF, 0], vec![2; 10]);
        batch.delete_lock(key, &[0xFF, 0]);
    }
    assert_eq!((batch.rows(), batch.size_bytes()), (1, 5));
    engine.write(batch).unwrap();
    assert!(locks(&engine).is_empty());
}

#[test]
fn verification_reads_locks_too() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    put_locks(&engine, &["a", "b"]);
    let (bytes, next) = engine.verify(&KeyRange::all(), None, 1).unwrap();
    assert_eq!(bytes, 6);
    assert_eq!(engine.verify(&KeyRange::all(), next, 1).unwrap(), (6, None));
}

#[test]
fn megabytes_of_locks_cause_no_flush() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
    for number in 0..8 {
        let mut batch = DataBatch::new();
        batch.put_lock(b"k", &[number], vec![0; 1 << 20]);
        engine.write(batch).unwrap();
    }
    assert!(engine.unflushed_bytes() >= 8 << 20, "{} bytes", engine.unflushed_bytes());
}
