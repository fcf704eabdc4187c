//! The files of chunks and patches: their damage costs no row, and deleted values leave them.
#![allow(clippy::unwrap_used)]

use super::chunk_tests::{compare, crash, files, read, store};
use super::database::{AGG, LIVE};
use super::tests::{apply, open, value_at};
use super::{DataBatch, DataEngine, DataOptions, ReadOnlyData};
use crate::LocalKey;
use isotherm_types::KeyRange;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Nothing in it repeats, so compression leaves it as it is.
const VALUE: &str = "q7Zp2Lx9Vb4Nc8Rt";

/// An engine with one chunk, whose header and patch are in different tables.
fn patched(dir: &Path) -> DataEngine {
    let engine = open(dir);
    store(&engine, &KeyRange::all()).unwrap();
    engine.flush().unwrap();
    apply(&engine, &[("k", Some(VALUE), 1)]);
    engine.flush().unwrap();
    engine
}

/// The oldest comes first.
fn tables(engine: &DataEngine, family: &str) -> Vec<PathBuf> {
    let mut all = engine.db.live_files().unwrap();
    all.retain(|file| file.column_family_name == family);
    all.sort_by_key(|file| file.name.clone());
    all.iter().map(|file| engine.db.path().join(file.name.trim_start_matches('/'))).collect()
}

fn flip(path: &Path, at: usize) {
    let byte = fs::read(path).unwrap()[at];
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[!byte], at as u64).unwrap();
}

/// The first one hits the rows of a table. The others keep it from being opened.
const HARMS: [fn(&Path); 4] = [
    |path| flip(path, 5),
    |path| flip(path, fs::read(path).unwrap().len() - 1),
    |path| fs::write(path, &fs::read(path).unwrap()[..35]).unwrap(),
    |path| fs::remove_file(path).unwrap(),
];

fn assert_starts_afresh(dir: &Path) {
    let engine = open(dir);
    assert_eq!(value_at(&engine, "k", 1).as_deref(), Some(VALUE));
    assert!(tables(&engine, AGG).is_empty() && files(&dir.join("columns")).is_empty());
    store(&engine, &KeyRange::all()).unwrap();
    apply(&engine, &[("k", Some("new"), 9)]);
    engine.flush().unwrap();
    drop(engine);
    assert_eq!(compare(&open(dir).snapshot(), 0), Ok(1));
}

#[test]
fn damaged_file_of_a_chunk_is_not_read() {
    let tmp = tempfile::tempdir().unwrap();
    let snapshot = patched(tmp.path()).snapshot();
    let view = snapshot.first_chunk(&KeyRange::all()).unwrap();
    let path = files(&tmp.path().join("columns")).remove(0);
    let content = fs::read(&path).unwrap();
    for harm in HARMS {
        assert!(read(&view, 0).is_ok());
        harm(&path);
        assert!(read(&view, 0).is_err());
        fs::write(&path, &content).unwrap();
    }
}

#[test]
fn start_removes_files_without_a_header_and_headers_without_a_file() {
    let tmp = tempfile::tempdir().unwrap();
    let (engine, after) = (open(&tmp.path().join("before")), tmp.path().join("after"));
    let [kept, lost, dropped] =
        [b"a", b"b", b"c"].map(|prefix| store(&engine, &KeyRange::prefix(prefix)).unwrap());
    engine.flush().unwrap();
    store(&engine, &KeyRange::prefix(b"unflushed")).unwrap();
    engine.drop_files(&dropped.span).unwrap();
    crash(&engine, &after);
    let path = |id: u64| after.join(format!("columns/{id:09}.chunk"));
    fs::remove_file(path(lost.id)).unwrap();
    assert_eq!(compare(&open(&after).snapshot(), 0), Ok(1));
    assert_eq!(files(&after.join("columns")), [path(kept.id)]);
}

#[test]
fn unknown_header_drops_all_chunks() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = patched(tmp.path());
    engine.db.put_cf(engine.cf(AGG), [0_u8; 10], b"\x02 of a later release").unwrap();
    engine.flush().unwrap();
    drop(engine);
    assert_starts_afresh(tmp.path());
}

#[test]
fn damaged_table_of_agg_fails_no_start() {
    for harm in HARMS {
        let tmp = tempfile::tempdir().unwrap();
        let headers = tables(&patched(tmp.path()), AGG).remove(0);
        harm(&headers);
        assert!(ReadOnlyData::open(tmp.path()).unwrap().is_some());
        assert_starts_afresh(tmp.path());
    }
}

#[test]
fn damaged_table_of_rows_still_fails_the_start() {
    for harm in &HARMS[1..] {
        let tmp = tempfile::tempdir().unwrap();
        let engine = patched(tmp.path());
        let damaged = [LIVE, AGG].map(|family| tables(&engine, family).remove(0));
        drop(engine);
        for table in damaged {
            harm(&table);
            assert!(
                DataEngine::open(tmp.path(), &DataOptions::default())
                    .is_err_and(|error| error.is_damage())
            );
        }
    }
}

#[test]
fn damaged_patches_end_storing_until_the_next_start() {
    for is_found_by_read in [true, false] {
        let tmp = tempfile::tempdir().unwrap();
        let (engine, all) = (patched(tmp.path()), KeyRange::all());
        flip(&tables(&engine, AGG)[1], 5);
        if is_found_by_read {
            assert!(read(&engine.snapshot().first_chunk(&all).unwrap(), 0).is_err());
        } else {
            engine.chunks().collect_garbage();
        }
        assert!(engine.chunks().is_damaged());
        apply(&engine, &[("j", Some("written"), 2)]);
        engine.chunks().drop_if_damaged();
        assert!(engine.chunks().list(&all).is_empty() && store(&engine, &all).is_none());
        engine.flush().unwrap();
        drop(engine);
        assert_starts_afresh(tmp.path());
    }
}

#[test]
fn compaction_of_damaged_rows_names_their_file_and_keeps_the_columns() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = patched(tmp.path());
    flip(&tables(&engine, LIVE)[0], 5);
    engine.collect_tombstones(&KeyRange::all());
    let mut batch = DataBatch::new();
    batch.put_local(&LocalKey::LastFlush, b"1");
    engine.write(batch).unwrap();
    assert_eq!(engine.suspects().len(), 1);
    assert!(!engine.chunks().is_damaged());
}

#[test]
fn deleted_value_leaves_the_files_of_patches() {
    let tmp = tempfile::tempdir().unwrap();
    let (engine, columns) = (patched(tmp.path()), tmp.path().join("columns"));
    let has_value =
        |path: &PathBuf| String::from_utf8_lossy(&fs::read(path).unwrap()).contains(VALUE);
    let replaced = files(&columns).remove(0);
    apply(&engine, &[("k", None, 2)]);
    store(&engine, &KeyRange::all()).unwrap();
    engine.flush().unwrap();
    assert!(engine.chunks().has_garbage() && tables(&engine, AGG).iter().any(has_value));
    engine.chunks().collect_garbage();
    assert!(!replaced.exists() && !tables(&engine, AGG).iter().any(has_value));
    assert_eq!(compare(&engine.snapshot(), 0), Ok(1));
}
