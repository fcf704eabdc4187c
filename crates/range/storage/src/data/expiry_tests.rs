//! Rows with deadlines, and writes below the timestamps of other keys.
#![allow(clippy::unwrap_used)]

use super::row::{Kind, RawRow};
use super::tests::{collect, history_rows, open, value_at, write};
use super::{DataEngine, DataSnapshot, InMemory, Overlay, Row};
use bytes::Bytes;
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

fn put(overlay: &mut Overlay, key: &'static str, ts: u64, deadline: Option<u64>) {
    let (key, value) = (Key::from(key), Bytes::from("v"));
    overlay
        .set_typed(&key, value, ValueKind::String, deadline.map(Timestamp), Timestamp(ts), 0)
        .unwrap();
}

/// The rows of a scan, after checking that a visit has the same.
fn rows(snapshot: &DataSnapshot, span: &KeyRange, at: Timestamp) -> Vec<(Key, Row)> {
    let scanned: Vec<_> = snapshot.scan(span, at, false, false).map(Result::unwrap).collect();
    let mut rest = scanned.iter();
    let end = snapshot.visit(span, at, false, |seen| {
        if let Some(value) = seen.value {
            let (key, row) = rest.next().expect("the scan has the row too");
            assert_eq!(
                (seen.key, value, seen.kind, seen.expires_at),
                (&key[..], &row.value[..], row.kind, row.expires_at)
            );
        }
        ControlFlow::Continue(())
    });
    assert!(end.unwrap().is_none() && rest.next().is_none(), "the visit at {at} lacks a row");
    scanned
}

#[test]
fn only_hashes_and_rows_with_a_deadline_have_format_2() {
    let row = RawRow {
        kind: Kind::Value,
        ts: Timestamp(5),
        index: 6,
        expires_at: None,
        value_kind: ValueKind::String,
        value: b"v",
    };
    assert_eq!(row.encode(), b"\x01\0\0\0\0\0\0\0\0\x05\0\0\0\x06v");
    let encoded = RawRow { expires_at: Some(Timestamp(7)), ..row }.encode();
    assert_eq!(encoded, b"\x02\0\0\0\0\0\0\0\0\x05\0\0\0\x06\0\0\0\0\0\0\0\0\x07v");
    for (at, byte, why) in
        [(0, 3, "format 3"), (1, 1, "kind 1"), (14, 2, "type 2"), (22, 0, "zero")]
    {
        let mut damaged = encoded.clone();
        damaged[at] = byte;
        let error = RawRow::decode(&damaged).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
    assert!(RawRow::decode(&encoded[..22]).is_err());
    let hash = RawRow { value_kind: ValueKind::Hash, ..row }.encode();
    assert_eq!(hash, b"\x02\0\0\0\0\0\0\0\0\x05\0\0\0\x06\x01\0\0\0\0\0\0\0\0v");
}

#[test]
fn write_deletes_an_expired_row_at_its_deadline_first() {
    let tmp = tempfile::tempdir().unwrap();
    let mut overlay = Overlay::new(&open(tmp.path()));
    overlay.record_changes(true);
    put(&mut overlay, "k", 1, Some(5));
    put(&mut overlay, "k", 8, Some(20));
    put(&mut overlay, "k", 9, Some(3));
    let changes: Vec<_> =
        overlay.take_changes().iter().map(|c| (c.ts.get(), c.new.is_some())).collect();
    assert_eq!(changes, [(1, true), (5, false), (8, true), (9, false)]);
    let deadlines: Vec<_> =
        overlay.take_deadline_changes().iter().map(|c| (c.old, c.new)).collect();
    let (first, second) = (Some(Timestamp(5)), Some(Timestamp(20)));
    assert_eq!(deadlines, [(None, first), (first, None), (None, second), (second, None)]);
}

#[test]
fn expired_row_stays_until_it_is_swept_below_the_safe_point() {
    let tmp = tempfile::tempdir().unwrap();
    let (engine, all) = (open(tmp.path()), KeyRange::all());
    let mut overlay = Overlay::new(&engine);
    put(&mut overlay, "k", 1, Some(5));
    write(&engine, &mut overlay);
    let before = engine.snapshot().checksum(&all).unwrap();
    collect(&engine, 50);
    assert_eq!(value_at(&engine, "k", 50), None);
    assert_eq!(engine.snapshot().checksum(&all).unwrap(), before);
    assert!(engine.snapshot().get(b"k", None).unwrap().is_some());
    assert_eq!(rows(&engine.snapshot().with_expired(), &all, Timestamp(50)).len(), 1);

    assert!(overlay.expire(&Key::from("k"), Timestamp(60)).unwrap());
    write(&engine, &mut overlay);
    collect(&engine, 50);
    assert!(engine.snapshot().get(b"k", None).unwrap().is_none());
    assert_eq!(
        (history_rows(&engine), engine.scan_garbage(&all).unwrap().0.tombstone_bytes),
        (0, 0)
    );
}

#[test]
fn scan_of_deadlines_can_stop_at_every_row() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    let mut overlay = Overlay::new(&engine);
    for (key, deadline) in [("a", Some(5)), ("b", None), ("c", Some(3))] {
        put(&mut overlay, key, 1, deadline);
    }
    write(&engine, &mut overlay);
    let (snapshot, mut rest, mut found) = (engine.snapshot(), Some(KeyRange::all()), Vec::new());
    while let Some(span) = rest {
        let last = snapshot.deadlines(&span, |row| {
            found.push(row.expires_at);
            ControlFlow::Break(())
        });
        rest = last.unwrap().and_then(|last| span.after(&last));
    }
    assert_eq!(found, [Some(Timestamp(5)), None, Some(Timestamp(3))]);
}

/// The writes of one key. A sweep is not among them: no read may notice it.
#[derive(Default)]
struct Writes {
    /// Each key has its own clock, so most writes are late.
    now: u64,
    all: Vec<(Timestamp, Option<Row>)>,
}

impl Writes {
    fn at(&self, at: Timestamp) -> Option<Row> {
        let (_, row) = self.all.iter().rfind(|write| write.0 <= at)?;
        row.clone().filter(|row| row.expires_at.is_none_or(|deadline| at < deadline))
    }
}

/// Makes random writes to keys that begin with `seed`.
fn write_randomly(engine: &DataEngine, seed: u8, model: &mut BTreeMap<Key, Writes>) {
    let (mut rng, mut overlay) = (fastrand::Rng::with_seed(u64::from(seed)), Overlay::new(engine));
    for index in 0..60_u32 {
        let key = Key::from(vec![seed, rng.u8(..3)]);
        let writes = model.entry(key.clone()).or_default();
        writes.now += rng.u64(..4);
        let ts = Timestamp(writes.now + 1);
        match rng.u8(..8) {
            0 => {
                overlay.set(&key, None, ts, index).unwrap();
                writes.all.push((ts, None));
            }
            1 => assert!(
                !overlay.expire(&key, ts).unwrap() || writes.at(ts).is_none(),
                "seed {seed}"
            ),
            2 => assert_eq!(overlay.get_at_write(&key, ts).unwrap(), writes.at(ts), "seed {seed}"),
            3 => {
                write(engine, &mut overlay);
                overlay.forget();
            }
            _ => {
                let value = Bytes::from(index.to_string());
                let expires_at = (rng.u8(..4) > 0).then(|| Timestamp(writes.now + rng.u64(..7)));
                let kind =
                    if index.is_multiple_of(3) { ValueKind::Hash } else { ValueKind::String };
                overlay.set_typed(&key, value.clone(), kind, expires_at, ts, index).unwrap();
                writes.all.push((ts, Some(Row { value, kind, ts, index, expires_at })));
            }
        }
        for at in (0..writes.now + 8).map(Timestamp) {
            if let InMemory::Known(row) = overlay.in_memory(&key, Some(at)) {
                assert_eq!(row, writes.at(at), "seed {seed} at {at}");
            }
        }
    }
    write(engine, &mut overlay);
}

#[test]
fn all_reads_agree_about_expiring_rows_at_every_timestamp() {
    let tmp = tempfile::tempdir().unwrap();
    let (engine, mut model) = (open(tmp.path()), BTreeMap::<Key, Writes>::new());
    (0..40).for_each(|seed| write_randomly(&engine, seed, &mut model));
    for safe_point in [0, 25] {
        collect(&engine, safe_point);
        let snapshot = engine.snapshot();
        for at in (safe_point..60).map(Timestamp) {
            let mut expected = Vec::new();
            for (key, writes) in &model {
                assert_eq!(snapshot.get(key, Some(at)).unwrap(), writes.at(at), "{key:?} at {at}");
                expected.extend(writes.at(at).map(|row| (key.clone(), row)));
            }
            assert_eq!(rows(&snapshot, &KeyRange::all(), at), expected, "at {at}");
        }
    }
}
