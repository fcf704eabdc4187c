//! The compression of files.

use super::{DataEngine, DataOptions, RowBuffer};
use crate::LocalKey;
use isotherm_types::{Key, KeyRange, RangeId, Timestamp};

const ROWS: u64 = 20_000;

/// Writes the same events twice, so that a compaction has to merge two files. Returns their size afterwards.
fn compacted_bytes(engine: &DataEngine, first_ts: u64) -> u64 {
    for ts in [first_ts, first_ts + 1] {
        let (mut rows, mut ids) = (RowBuffer::new(engine), fastrand::Rng::with_seed(1));
        for _ in 0..ROWS {
            let key = Key::from(format!("usage/{:032x}", ids.u128(..)));
            let value = format!(r#"{{"feature":"search","units":{}}}"#, ids.u8(..));
            rows.parts().0.set(&key, Some(value.into()), Timestamp(ts), 0).expect("readable");
        }
        rows.end_entries(vec![(LocalKey::Applied(RangeId(1)), Vec::new())]);
        rows.write().expect("in memory");
        engine.flush().expect("space");
    }
    engine.collect_tombstones(&KeyRange::all());
    engine.live_size(&KeyRange::all())
}

#[test]
fn last_level_uses_zstd_only_when_told_and_stays_readable() {
    let tmp = tempfile::tempdir().expect("tempdir");
    let open = |uses_zstd| {
        DataEngine::open(tmp.path(), &DataOptions { uses_zstd, ..DataOptions::default() })
            .expect("opens")
    };
    let engine = open(false);
    let lz4 = compacted_bytes(&engine, 1);
    engine.use_zstd().expect("space");
    assert!(compacted_bytes(&engine, 3) < lz4 / 10 * 7);
    drop(engine);
    assert!(compacted_bytes(&open(true), 5) < lz4 / 10 * 7);
    let snapshot = open(false).snapshot();
    let rows = snapshot.scan(&KeyRange::all(), Timestamp(9), false, false);
    assert_eq!(rows.filter(Result::is_ok).count() as u64, ROWS);
}
