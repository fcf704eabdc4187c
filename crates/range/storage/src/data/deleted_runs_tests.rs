//! Scans that skip runs of tombstones find the same rows as a model.
#![allow(clippy::unwrap_used)]

use super::tests::{apply, open, write};
use super::{DataEngine, DataSnapshot, Overlay};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::collections::BTreeSet;
use std::ops::ControlFlow;

fn key(number: u32) -> Key {
    format!("k{number:06}").into()
}

fn set(engine: &DataEngine, keys: impl Iterator<Item = u32>, value: Option<&'static str>, ts: u64) {
    let mut overlay = Overlay::new(engine);
    keys.for_each(|number| {
        overlay.set(&key(number), value.map(Key::from), Timestamp(ts), 0).unwrap()
    });
    write(engine, &mut overlay);
}

/// The first row in a direction, and the number of rows that were examined for it.
fn head(engine: &DataEngine, at: u64, is_reversed: bool) -> (super::Scanned, usize) {
    let (snapshot, mut examined) = (engine.snapshot(), 0);
    let found =
        snapshot.scan(&KeyRange::all(), Timestamp(at), is_reversed, true).next_within(|_| {
            examined += 1;
            ControlFlow::Continue(())
        });
    (found.unwrap(), examined)
}

#[test]
fn head_of_a_queue_costs_few_rows_however_many_were_deleted() {
    for is_reversed in [false, true] {
        let tmp = tempfile::tempdir().unwrap();
        let engine = open(tmp.path());
        let place = |number: u32| if is_reversed { 20_000 - number } else { number };
        set(&engine, 0..=20_000, Some("job"), 1);
        set(&engine, (0..10_000).map(place), None, 2);
        for (ts, first) in (3..).zip((10_000..12_000).step_by(10)) {
            let (found, examined) = head(&engine, ts, is_reversed);
            assert!(matches!(found, super::Scanned::Row(found, _) if found == key(place(first))));
            assert!(ts < 5 || examined < 300, "{examined} rows at {ts}");
            set(&engine, (first..first + 10).map(place), None, ts + 1);
        }
        assert!(
            matches!(head(&engine, 1, is_reversed).0, super::Scanned::Row(found, _) if found == key(place(0)))
        );
    }
}

/// Compares all kinds of reads with `expected`. Returns how many rows they have skipped.
fn check(snapshot: &DataSnapshot, span: &KeyRange, at: u64, expected: &BTreeSet<Key>) -> usize {
    let expected: Vec<&Key> = expected.iter().filter(|key| span.contains(key)).collect();
    for is_reversed in [false, true] {
        let scan = snapshot.scan(span, Timestamp(at), is_reversed, true);
        let mut found: Vec<Key> = scan.map(|row| row.unwrap().0).collect();
        if is_reversed {
            found.reverse();
        }
        assert!(found.iter().eq(expected.iter().copied()), "at {at}, reversed: {is_reversed}");
    }
    let (mut found, mut examined, mut changed_at) = (Vec::new(), 0, Timestamp::ZERO);
    let visited = snapshot.visit(span, Timestamp(at), false, |row| {
        found.extend(row.value.map(|_| Key::copy_from_slice(row.key)));
        (examined, changed_at) = (examined + 1, changed_at.max(row.changed_at));
        ControlFlow::Continue(())
    });
    assert!(visited.unwrap().is_none() && found.iter().eq(expected.iter().copied()), "at {at}");
    let stored = snapshot.raw.rows(super::database::LIVE, crate::key::bounds(span));
    let stamps: Vec<_> =
        stored.map(|row| super::row::RawRow::decode(&row.unwrap().1).unwrap().ts).collect();
    assert!(stamps.iter().all(|ts| *ts <= changed_at), "cached columns need the newest change");
    stamps.len() - examined
}

#[test]
fn skipped_runs_hide_no_row_from_any_snapshot_or_timestamp() {
    const KEYS: u32 = 1500;
    let mut skipped = 0;
    for seed in 0..8 {
        let (tmp, mut rng) = (tempfile::tempdir().unwrap(), fastrand::Rng::with_seed(seed));
        let engine = open(tmp.path());
        set(&engine, 0..KEYS, Some("v"), 0);
        let (mut states, mut snapshots) =
            (vec![(0..KEYS).map(key).collect::<BTreeSet<_>>()], Vec::new());
        for ts in 1..60 {
            let (first, deletes) = (rng.u32(..KEYS), rng.bool());
            let keys =
                first..KEYS.min(first + if deletes { rng.u32(..900) } else { rng.u32(1..4) });
            set(&engine, keys.clone(), (!deletes).then_some("v"), ts);
            let mut state = states[states.len() - 1].clone();
            for key in keys.map(key) {
                if deletes {
                    state.remove(&key)
                } else {
                    state.insert(key)
                };
            }
            states.push(state);
            snapshots.push((ts, engine.snapshot()));
            for _ in 0..3 {
                let fresh = (ts, engine.snapshot());
                let (taken, snapshot) =
                    if rng.bool() { &fresh } else { &snapshots[rng.usize(..snapshots.len())] };
                let span = KeyRange::new(key(rng.u32(..500)), key(rng.u32(1000..=KEYS))).unwrap();
                let at = rng.u64(..=*taken + 40);
                skipped += check(snapshot, &span, at, &states[at.min(*taken) as usize]);
            }
        }
    }
    assert!(skipped > 50_000, "{skipped}");
}

/// A stored chunk would lack that row for good.
#[test]
fn snapshot_between_writes_skips_no_row_of_a_running_write() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = open(tmp.path());
    for round in 0..10 {
        let keys: Vec<_> = (0..300).map(|n| format!("{round}/{n:03}")).collect();
        for (value, ts) in [(Some("old"), 1), (None, 2)] {
            apply(&engine, &Vec::from_iter(keys.iter().map(|key| (&key[..], value, ts))));
        }
        let span = KeyRange::prefix(format!("{round}/").as_bytes());
        let look = || {
            let snapshot = engine.snapshot_between_writes();
            let found = snapshot.visit(&span, Timestamp::MAX, false, |row| {
                row.value.map_or(ControlFlow::Continue(()), |_| ControlFlow::Break(()))
            });
            let has_row = snapshot.get(keys[150].as_bytes(), None).unwrap().is_some();
            assert_eq!(found.unwrap().is_some(), has_row, "round {round}");
            has_row
        };
        assert!(!look() && !look());
        // They delay the cut.
        let others: Vec<_> = (0..10_000).map(|n| format!("other/{n}")).collect();
        let rows =
            Vec::from_iter(others.iter().chain([&keys[150]]).map(|key| (&key[..], Some("new"), 3)));
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| apply(&engine, &rows));
            while !look() && !writer.is_finished() {}
        });
    }
}
