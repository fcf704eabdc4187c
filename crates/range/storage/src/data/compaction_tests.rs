//! The size of compactions.

use super::database::LIVE;
use super::{DataEngine, DataOptions, RowBuffer};
use crate::LocalKey;
use isotherm_types::{Key, RangeId, Timestamp};
use rocksdb::{LiveFile, WaitForCompactOptions};

const FILE_BYTES: u64 = 128 << 10;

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

/// Writes scattered rows, and returns the largest overlap at any time, in files.
fn largest_step(changed: &[(&str, &str)]) -> f64 {
    let tmp = tempfile::tempdir().expect("tempdir");
    let options = DataOptions { file_bytes: FILE_BYTES, ..DataOptions::default() };
    let engine = DataEngine::open(tmp.path(), &options).expect("opens");
    if !changed.is_empty() {
        engine.db.set_options_cf(engine.cf(LIVE), changed).expect("known options");
    }
    let (mut ids, mut largest) = (fastrand::Rng::with_seed(1), 0);
    for ts in 1..=120 {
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
        largest = largest.max(largest_overlap(&files));
    }
    largest as f64 / FILE_BYTES as f64
}

#[test]
fn scattered_rows_never_have_a_whole_level_rewritten_at_once() {
    let default_limit = (25 * FILE_BYTES).to_string();
    let [own, unlimited] =
        [&[][..], &[("max_compaction_bytes", &*default_limit)]].map(largest_step);
    assert!(own < 3.0 && unlimited > 4.0, "steps of {own} files, and {unlimited} by default");
}
