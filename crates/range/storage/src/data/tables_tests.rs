//! How many bytes a get reads from files whose filters are larger than the cache.
#![allow(clippy::unwrap_used)]

use super::row::{Kind, RawRow};
use super::{DataBatch, DataEngine, DataOptions, SnapshotCf, SnapshotFile};
use crate::key;
use isotherm_types::{KeyRange, Timestamp, ValueKind};
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use rocksdb::{BlockBasedOptions, Options, SstFileWriter};
use std::path::Path;

/// Their filter has 125 kB.
const ROWS: u32 = 100_000;
const CACHE_BYTES: usize = 4 << 10;

fn open(dir: &Path) -> DataEngine {
    let options = DataOptions { block_cache_bytes: CACHE_BYTES, ..DataOptions::default() };
    DataEngine::open(dir, &options).unwrap()
}

/// Rows with the even numbers as their keys.
fn rows() -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let row = RawRow {
        kind: Kind::Value,
        ts: Timestamp(1),
        index: 0,
        expires_at: None,
        value_kind: ValueKind::String,
        value: b"1",
    }
    .encode();
    (0..ROWS).map(move |n| (key::encode(&(2 * n).to_be_bytes()), row.clone()))
}

#[track_caller]
fn assert_gets_read_little(engine: &DataEngine) {
    set_perf_stats(PerfStatsLevel::EnableCount);
    let (mut counts, snapshot) = (PerfContext::default(), engine.snapshot());
    counts.reset();
    for n in (0..100_u32).map(|n| n * 1999) {
        assert_eq!(snapshot.get(&n.to_be_bytes(), None).unwrap().is_some(), n.is_multiple_of(2));
    }
    let each = counts.metric(PerfMetric::BlockReadByte) / 100;
    assert!((1..32_000).contains(&each), "{each} bytes per get");
    let filtered = counts.metric(PerfMetric::BloomSstMissCount);
    assert!(filtered > 40, "the filter answered for {filtered} of 50 absent keys");
}

#[test]
fn get_reads_a_few_blocks_of_compacted_files_and_of_snapshots() {
    let tmp = tempfile::tempdir().unwrap();
    let (sender, receiver) = (open(&tmp.path().join("a")), open(&tmp.path().join("b")));
    let mut batch = DataBatch::new();
    rows().for_each(|(key, row)| batch.put_live(key, row));
    sender.write(batch).unwrap();
    sender.flush().unwrap();
    sender.collect_tombstones(&KeyRange::all());
    let snapshot = sender.snapshot();
    let files: Vec<_> =
        snapshot.export(&KeyRange::all(), tmp.path(), u64::MAX).map(Result::unwrap).collect();
    receiver.ingest(&files).unwrap();
    assert_gets_read_little(&sender);
    assert_gets_read_little(&receiver);
    let pinned = rocksdb::properties::BLOCK_CACHE_PINNED_USAGE;
    let pinned = receiver
        .db
        .property_int_value_cf(receiver.cf(super::database::LIVE), pinned)
        .unwrap()
        .unwrap();
    assert!(pinned < 32_000, "{pinned} bytes stay in memory");
}

#[test]
fn unpartitioned_filter_of_an_older_version_is_read_once() {
    let tmp = tempfile::tempdir().unwrap();
    let (mut options, mut table) = (Options::default(), BlockBasedOptions::default());
    table.set_format_version(5);
    table.set_bloom_filter(10.0, false);
    options.set_block_based_table_factory(&table);
    let (mut writer, path) = (SstFileWriter::create(&options), tmp.path().join("old.sst"));
    writer.open(&path).unwrap();
    rows().for_each(|(key, row)| writer.put(key, row).unwrap());
    writer.finish().unwrap();
    let file = SnapshotFile { cf: SnapshotCf::Live, path, bytes: writer.file_size() };
    let dir = tmp.path().join("data");
    open(&dir).ingest(&[file]).unwrap();
    assert_gets_read_little(&open(&dir));
}
