//! Tests of the changes that wait in memory, and of the rows that stay there.

use super::row_buffer::HISTORY_BYTES_MAX;
use super::tests::history_rows;
use super::{DataEngine, DataOptions, InMemory, RowBuffer};
use crate::{LocalKey, StorageError};
use bytes::Bytes;
use isotherm_types::{Key, RangeId, Timestamp};

const MEMORY_BYTES: usize = 1 << 20;

fn open(dir: &std::path::Path) -> DataEngine {
    let options = DataOptions { row_memory_bytes: MEMORY_BYTES, ..DataOptions::default() };
    DataEngine::open(dir, &options).expect("opens")
}

const PROGRESS: LocalKey = LocalKey::Applied(RangeId(1));

/// Applies an entry that sets `key` at `ts`.
fn set(rows: &mut RowBuffer, key: &str, value: &str, ts: u64) {
    let value = Some(Bytes::copy_from_slice(value.as_bytes()));
    rows.parts().0.set(&Key::from(key.to_owned()), value, Timestamp(ts), 0).expect("readable");
    rows.end_entries(vec![(PROGRESS, vec![ts as u8])]);
}

fn value_at(engine: &DataEngine, key: &str, at: u64) -> Option<Bytes> {
    let row = engine.snapshot().get(key.as_bytes(), Some(Timestamp(at))).expect("readable");
    row.map(|row| row.value)
}

#[test]
fn changes_reach_the_engine_together_with_the_progress() {
    let tmp = tempfile::tempdir().expect("tempdir");
    let engine = open(tmp.path());
    let mut rows = RowBuffer::new(&engine);
    for ts in 1..=3 {
        set(&mut rows, "k", &format!("v{ts}"), ts);
    }
    assert!(!rows.is_written() && engine.local(&PROGRESS).expect("readable").is_none());
    assert_eq!(value_at(&engine, "k", 3), None);
    rows.write().expect("in memory");
    assert!(rows.is_written());
    assert_eq!(engine.local(&PROGRESS).expect("readable"), Some(vec![3]));
    for ts in 1..=3 {
        assert_eq!(
            value_at(&engine, "k", ts),
            Some(format!("v{ts}").into()),
            "every version is kept"
        );
    }
}

#[test]
fn entry_that_replaces_megabytes_keeps_every_version() {
    let tmp = tempfile::tempdir().expect("tempdir");
    let engine = open(tmp.path());
    let mut rows = RowBuffer::new(&engine);
    let (keys, large) = (["a", "b", "c", "d", "e"], "x".repeat(HISTORY_BYTES_MAX / 2));
    for (ts, value) in [(1, &large[..]), (2, "new")] {
        keys.iter().for_each(|key| set(&mut rows, key, value, ts));
        rows.write().expect("in memory");
    }
    assert_eq!(history_rows(&engine), keys.len());
    assert_eq!(rows.garbage().history_bytes as usize / large.len(), keys.len());
    for key in keys {
        assert!(value_at(&engine, key, 1).is_some_and(|old| old == large));
        assert_eq!(value_at(&engine, key, 2), Some("new".into()));
    }
}

#[test]
fn nothing_of_an_entry_that_failed_reaches_the_engine() {
    let tmp = tempfile::tempdir().expect("tempdir");
    let engine = open(tmp.path());
    let mut rows = RowBuffer::new(&engine);
    set(&mut rows, "k", "whole", 1);
    rows.write().expect("in memory");
    set(&mut rows, "k", "part", 2);
    rows.break_off("a test");
    assert!(matches!(rows.write(), Err(StorageError::RowsLost { .. })));
    assert!(matches!(rows.write_and_trim(), Err(StorageError::RowsLost { .. })));
    rows.reset();
    rows.write().expect("nothing to write");
    assert_eq!(engine.local(&PROGRESS).expect("readable"), Some(vec![1]));
    let newest = rows.parts().0.get(b"k").expect("readable").expect("there");
    assert_eq!(newest.value, "whole");
}

#[test]
fn reads_learn_what_waits_in_memory() {
    let tmp = tempfile::tempdir().expect("tempdir");
    let engine = open(tmp.path());
    let mut rows = RowBuffer::new(&engine);
    set(&mut rows, "k", "old", 5);
    set(&mut rows, "k", "new", 7);
    let found = |rows: &mut RowBuffer, at| match rows.parts().0.in_memory(b"k", at) {
        InMemory::Known(row) => row.map_or("none".to_owned(), |row| format!("{:?}", row.value)),
        other => format!("{other:?}"),
    };
    assert_eq!(found(&mut rows, None), "b\"new\"");
    assert_eq!(found(&mut rows, Some(Timestamp(7))), "b\"new\"");
    assert_eq!(found(&mut rows, Some(Timestamp(6))), "Pending", "the older version waits too");
    assert_eq!(rows.parts().0.in_memory(b"other", None), InMemory::InEngine);
    rows.write().expect("in memory");
    assert_eq!(found(&mut rows, None), "b\"new\"");
    assert_eq!(found(&mut rows, Some(Timestamp(6))), "InEngine");
    rows.write_and_forget().expect("in memory");
    assert_eq!(found(&mut rows, None), "InEngine");
}

#[test]
fn new_row_stays_in_memory_only_after_its_second_write() {
    let tmp = tempfile::tempdir().expect("tempdir");
    let engine = open(tmp.path());
    let mut rows = RowBuffer::new(&engine);
    for (ts, stays) in [(1, false), (2, true)] {
        set(&mut rows, "k", &format!("v{ts}"), ts);
        rows.write().expect("in memory");
        assert_eq!(rows.parts().0.in_memory(b"k", None) != InMemory::InEngine, stays);
        assert_eq!(engine.row_memory_used() > 0, stays);
    }
    assert_eq!([1, 2].map(|at| value_at(&engine, "k", at)), [Some("v1".into()), Some("v2".into())]);
}

/// Two ranges write many more rows than there is memory for. What they keep stays below the limit, is correct, and is
/// released when they are idle.
#[test]
fn rows_in_memory_are_limited_for_all_ranges_together() {
    let tmp = tempfile::tempdir().expect("tempdir");
    let engine = open(tmp.path());
    let mut ranges = [RowBuffer::new(&engine), RowBuffer::new(&engine)];
    let used = || engine.row_memory_used();
    let (mut ts, mut most) = (0, 0);
    for round in 0..3 {
        for n in 0..6_000 {
            ts += 1;
            let which = n % 2;
            set(
                &mut ranges[which],
                &format!("{which}/{n:05}"),
                &format!("{round}{}", "x".repeat(100)),
                ts,
            );
            if n % 50 >= 48 {
                ranges[which].write().expect("in memory");
                most = most.max(used());
            }
        }
    }
    assert!((MEMORY_BYTES / 4..=MEMORY_BYTES).contains(&most), "{most}");
    for (which, rows) in ranges.iter_mut().enumerate() {
        for n in (which..6_000).step_by(2) {
            let row = rows.parts().0.get(format!("{which}/{n:05}").as_bytes()).expect("readable");
            assert!(row.is_some_and(|row| row.value.starts_with(b"2")), "{which}/{n}");
        }
        rows.write_and_trim().expect("in memory");
        rows.write_and_trim().expect("in memory");
    }
    assert_eq!(used(), 0);
}
