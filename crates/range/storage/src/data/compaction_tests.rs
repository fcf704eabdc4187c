//! The size of compactions.

use super::database::LIVE;
use super::{DataEngine, DataOptions, RowBuffer};
use crate::LocalKey;
use isotherm_types::{Key, RangeId, Timestamp};
use rocksdb::{LiveFile, WaitForCompactOptions};
use std::collections::BTreeMap;

const FILE_BYTES: u64 = 128 << 10;
const DEFAULT_TRIGGER: (&str, &str) = ("level0_file_num_compaction_trigger", "4");

/// The most bytes of the next level that the compaction of one file would rewrite. Level 0 is always merged as a whole.
fn largest_overlap(files: &[LiveFile]) -> usize {
    let overlap = |upper: &LiveFile| {
        let below = files.iter().filter(|file| file.level == upper.level + 1);
        let met =
            below.filter(|file| file.start_key <= upper.end_key && upper.start_key <= file.end_key);
        met.map(|file| file.size).sum()
    };
    files.iter().filter(|file| file.level > 0).map(overlap).max().unwrap_or(0)
}

/// Flushes scattered rows `flushes` times with `changed` options, and shows the files after the compactions of each flush.
fn write_scattered(
    file_bytes: u64,
    changed: &[(&str, &str)],
    flushes: u64,
    mut see: impl FnMut(Vec<LiveFile>),
) {
    let tmp = tempfile::tempdir().expect("tempdir");
    let options = DataOptions { file_bytes, ..DataOptions::default() };
    let engine = DataEngine::open(tmp.path(), &options).expect("opens");
    if !changed.is_empty() {
        engine.db.set_options_cf(engine.cf(LIVE), changed).expect("known options");
    }
    let mut ids = fastrand::Rng::with_seed(1);
    for ts in 1..=flushes {
        let mut rows = RowBuffer::new(&engine);
        for _ in 0..200 {
            let key = Key::from(format!("usage/{:032x}", ids.u128(..)));
            rows.parts().0.set(&key, Some("1".into()), Timestamp(ts), 0).expect("readable");
        }
        rows.end_entries(vec![(LocalKey::Applied(RangeId(1)), Vec::new())]);
        rows.write().expect("in memory");
        engine.flush().expect("space");
        engine.db.wait_for_compact(&WaitForCompactOptions::default()).expect("space");
        let mut files = engine.db.live_files().expect("listed");
        files.retain(|file| file.column_family_name == LIVE);
        see(files);
    }
}

/// The largest overlap at any time, in files.
fn largest_step(changed: &[(&str, &str)]) -> f64 {
    let mut largest = 0;
    // Only a base level that is much smaller than a file is not cut for its size.
    let changed = [changed, &[DEFAULT_TRIGGER]].concat();
    write_scattered(FILE_BYTES, &changed, 120, |files| {
        largest = largest.max(largest_overlap(&files))
    });
    largest as f64 / FILE_BYTES as f64
}

#[test]
fn scattered_rows_never_have_a_whole_level_rewritten_at_once() {
    let default_limit = (25 * FILE_BYTES).to_string();
    let [own, unlimited] =
        [&[][..], &[("max_compaction_bytes", &*default_limit)]].map(largest_step);
    assert!(own < 3.0 && unlimited > 4.0, "steps of {own} files, and {unlimited} by default");
}

/// The rows in all files that were ever below level 0.
fn compacted_rows(changed: &[(&str, &str)]) -> u64 {
    let mut rows = BTreeMap::new();
    write_scattered(DataOptions::default().file_bytes, changed, 33, |files| {
        let compacted = files.into_iter().filter(|file| file.level > 0);
        rows.extend(compacted.map(|file| (file.name, file.num_entries)));
    });
    rows.into_values().sum()
}

#[test]
fn scattered_rows_are_rewritten_about_half_as_often_as_by_default() {
    let [own, usual] = [&[][..], &[DEFAULT_TRIGGER]].map(compacted_rows);
    assert!(own > 0 && own * 10 < usual * 6, "{own} rows, and {usual} by default");
}
