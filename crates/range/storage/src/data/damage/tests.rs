//! Damage in each column family, at each level and in each part of a file.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::data::database::{HISTORY, LIVE, LOCK};
use crate::data::tests::open;
use isotherm_types::Timestamp;
use rocksdb::WriteBatch;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const ROWS: u64 = 2000;

fn user_key(n: u64) -> Vec<u8> {
    format!("k{n:04}").into_bytes()
}

fn row_key(family: &str, n: u64) -> Vec<u8> {
    match family {
        LIVE => key::encode(&user_key(n)),
        HISTORY => key::history(&key::encode(&user_key(n)), Timestamp(1)),
        LOCK => key::lock(&user_key(n), b"id"),
        _ => LocalKey::Dedup { origin: RangeId(n / 100), ts: Timestamp(n) }.encode(),
    }
}

/// Compression leaves it as it is, and no compaction filter drops it.
fn value(n: u64) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(n);
    std::iter::repeat_with(|| random.alphanumeric() as u8).take(200).collect()
}

/// Writes one file. `None` deletes a row.
fn write(engine: &DataEngine, family: &str, row: impl Fn(u64) -> Option<Vec<u8>>) -> PathBuf {
    let mut batch = WriteBatch::default();
    for n in 0..ROWS {
        match row(n) {
            Some(value) => batch.put_cf(engine.cf(family), row_key(family, n), value),
            None => batch.delete_cf(engine.cf(family), row_key(family, n)),
        }
    }
    engine.db.write_unlogged(batch).unwrap();
    engine.flush().unwrap();
    newest_file(engine, family)
}

fn newest_file(engine: &DataEngine, family: &str) -> PathBuf {
    let files = engine.db.live_files().unwrap().into_iter();
    let own = files.filter(|file| file.column_family_name == family);
    own.filter_map(|file| TableNumber::of(&file.name)).max().unwrap().path_in(engine.db.path())
}

fn flip(path: &Path, at: usize) {
    let byte = fs::read(path).unwrap()[at];
    fs::File::options()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(&[byte ^ 1], at as u64)
        .unwrap();
}

fn flip_row(path: &Path, n: u64) {
    let (bytes, part) = (fs::read(path).unwrap(), &value(n)[50..70]);
    flip(path, bytes.windows(part.len()).position(|window| window == part).unwrap());
}

fn compact(engine: &DataEngine, family: &str) {
    engine.compact(family, vec![0]..vec![u8::MAX; 2], false);
}

fn get(engine: &DataEngine, family: &str, n: u64) -> Option<Vec<u8>> {
    engine.db.get_cf(engine.cf(family), row_key(family, n)).unwrap()
}

fn is_lost(extent: &Extent, n: u64) -> bool {
    match extent {
        Extent::Rows(span) => span.contains(&user_key(n)),
        Extent::Results(origins) => origins.contains(&RangeId(n / 100)),
        Extent::Everything => true,
    }
}

/// Removes all damage of the only suspect, and returns the first extent.
fn repair(engine: &DataEngine) -> Extent {
    let [table] = engine.suspects()[..] else { panic!("{:?}", engine.suspects()) };
    let first = engine.examine(table).unwrap().unwrap().extent;
    while let Some(loss) = engine.examine(table).unwrap() {
        engine.remove_loss(&loss).unwrap();
    }
    engine.flush().unwrap();
    first
}

#[test]
fn damaged_block_of_level_0_costs_only_its_keys_in_every_column_family() {
    for (family, damaged) in FAMILIES.into_iter().flat_map(|f| [0, 1000, 1998].map(|n| (f, n))) {
        let tmp = tempfile::tempdir().unwrap();
        let engine = open(tmp.path());
        write(&engine, family, |_| Some(b"older".to_vec()));
        let row = |n| (n % 2 == 0).then(|| value(n));
        flip_row(&write(&engine, family, row), damaged);
        compact(&engine, family);
        engine.adjust_pauses().unwrap();
        assert!(engine.paused.lock().contains(family), "{family}");
        engine.flush().expect("the engine takes writes");

        let extent = repair(&engine);
        let (lost, kept): (Vec<_>, Vec<_>) = (0..ROWS).partition(|n| is_lost(&extent, *n));
        assert!(lost.contains(&damaged) && lost.len() <= 300, "{family}: {extent:?}");
        engine.adjust_pauses().unwrap();
        for _ in 0..2 {
            assert!(kept.iter().all(|n| get(&engine, family, *n) == row(*n)), "{family}");
            let is_gone = |n: &u64| get(&engine, family, *n).is_none();
            assert!(family == LOCAL || lost.iter().all(is_gone), "older rows of {family} are back");
            compact(&engine, family);
        }
        assert!(engine.suspects().is_empty() && engine.paused.lock().is_empty(), "{family}");
        engine.flush().unwrap();
    }
}

/// Without the range deletion that follows in a repair, so that the reads reach the block.
#[test]
fn point_reads_of_an_emptied_block_find_no_row() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    let file = write(&engine, LIVE, |n| Some(value(n)));
    flip_row(&file, 1000);
    let error = engine.db.get_cf(engine.cf(LIVE), row_key(LIVE, 1000)).unwrap_err();
    let block = Block::named_in(error.as_ref(), fs::metadata(&file).unwrap().len());
    block.unwrap().blank(&file).unwrap();
    assert_eq!(get(&engine, LIVE, 1000), None);
    let keys = [0, 1000, 1999].map(|n| row_key(LIVE, n));
    let rows = engine.db.batched_multi_get_cf(engine.cf(LIVE), keys.iter(), true);
    let found: Vec<bool> = rows.into_iter().map(|row| row.unwrap().is_some()).collect();
    assert_eq!(found, [true, false, true]);
}

#[test]
fn first_extent_has_all_damaged_blocks_of_a_file() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    let file = write(&engine, LIVE, |n| Some(value(n)));
    [500, 1500].into_iter().for_each(|n| flip_row(&file, n));
    let error = engine.db.get_cf(engine.cf(LIVE), row_key(LIVE, 1500)).unwrap_err();
    engine.note_damage(error.as_ref());
    let extent = repair(&engine);
    assert_eq!([300, 500, 1500, 1700].map(|n| is_lost(&extent, n)), [false, true, true, false]);
    assert_eq!(get(&engine, LIVE, 300), Some(value(300)));
}

#[test]
fn file_that_is_cut_short_is_dropped_unless_it_is_in_level_0() {
    for is_compacted in [false, true] {
        let tmp = tempfile::tempdir().unwrap();
        let engine = open(tmp.path());
        write(&engine, LOCK, |n| Some(value(n)));
        if is_compacted {
            compact(&engine, LOCK);
        }
        let file = fs::File::options().write(true).open(newest_file(&engine, LOCK)).unwrap();
        file.set_len(100_000).unwrap();
        let error = engine.db.get_cf(engine.cf(LOCK), row_key(LOCK, 1500)).unwrap_err();
        engine.note_damage(error.as_ref());
        if is_compacted {
            let extent = repair(&engine);
            assert!(
                (0..ROWS).all(|n| is_lost(&extent, n)) && !is_lost(&extent, ROWS),
                "{extent:?}"
            );
            assert_eq!(get(&engine, LOCK, 1500), None);
        } else {
            let loss = engine.examine(engine.suspects()[0]).unwrap().unwrap();
            assert_eq!(loss.extent, Extent::Everything);
        }
    }
}

#[test]
fn damaged_block_of_an_ingested_file_is_found() {
    let (tmp, staged) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (engine, path) = (open(tmp.path()), staged.path().join("rows.sst"));
    let mut options = rocksdb::Options::default();
    options.set_block_based_table_factory(&crate::data::tables::layout(LIVE));
    let mut writer = rocksdb::SstFileWriter::create(&options);
    writer.open(&path).unwrap();
    (0..ROWS).for_each(|n| writer.put(row_key(LIVE, n), value(n)).unwrap());
    writer.finish().unwrap();
    engine.db.ingest_external_file_cf(engine.cf(LIVE), vec![path]).unwrap();
    flip_row(&newest_file(&engine, LIVE), 1000);
    let error = engine.db.get_cf(engine.cf(LIVE), row_key(LIVE, 1000)).unwrap_err();
    engine.note_damage(error.as_ref());
    let extent = repair(&engine);
    assert_eq!([800, 1000, 1200].map(|n| is_lost(&extent, n)), [false, true, false]);
}

#[test]
fn block_with_descriptors_costs_everything() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    let mut batch = DataBatch::new();
    batch.put_local(&LocalKey::Descriptor(RangeId(1)), b"descriptor");
    engine.write(batch).unwrap();
    flip_row(&write(&engine, LOCAL, |n| Some(value(n))), 0);
    engine.note_damage(&engine.local_ranges().unwrap_err().to_string());
    assert_eq!(engine.examine(engine.suspects()[0]).unwrap().unwrap().extent, Extent::Everything);
}

#[test]
fn damage_in_the_durable_state_makes_its_file_a_suspect() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    let mut batch = DataBatch::new();
    batch.put_local(&LocalKey::LastFlush, b"1");
    engine.write(batch).unwrap();
    engine.flush().unwrap();
    flip(&newest_file(&engine, LOCAL), 0);
    assert!(engine.durable_local(&LocalKey::LastFlush).unwrap_err().is_damage());
    let [table] = engine.suspects()[..] else { panic!("{:?}", engine.suspects()) };
    assert_eq!(engine.examine(table).unwrap().unwrap().extent, Extent::Everything);
}

#[test]
fn suspect_that_can_be_read_again_costs_nothing() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    write(&engine, LIVE, |n| Some(value(n)));
    let file = write(&engine, LIVE, |n| Some(value(n)));
    flip(&file, 30_000);
    compact(&engine, LIVE);
    flip(&file, 30_000);
    assert!(engine.examine(engine.suspects()[0]).unwrap().is_none());
    assert!(engine.suspects().is_empty() && !engine.suspects.blocks(LIVE));
}
