//! A removal of many keys equals their deletes one by one, whatever is in memory.

#![allow(clippy::unwrap_used)]

use super::{InMemory, Overlay};
use crate::data::tests::{history_rows, open, write};
use crate::data::{DataEngine, Row, RowCount};
use bytes::Bytes;
use isotherm_types::{Key, Timestamp, ValueKind};

const KEYS: u8 = 12;

fn key(n: u8) -> Key {
    Key::from(vec![b'a' + n])
}

fn one_by_one(
    overlay: &mut Overlay,
    keys: &[Key],
    (upto, ts): (Timestamp, Timestamp),
    bytes_max: u64,
    spared: &Key,
) -> (u32, Vec<u32>) {
    let (mut count, mut left, mut bytes) = (0, Vec::new(), 0);
    for (position, key) in (0..).zip(keys) {
        let is_left = bytes >= bytes_max || key == spared;
        bytes += overlay.value_bytes(key).unwrap();
        if is_left {
            left.push(position);
            continue;
        }
        match overlay.get_at_write(key, ts).unwrap() {
            Some(row) if row.ts > upto => left.push(position),
            Some(_) => {
                overlay.set(key, None, ts, 7).unwrap();
                count += 1;
            }
            None => {}
        }
    }
    (count, left)
}

/// What a read finds; `None` if it has to wait for the pending writes.
fn read(
    engine: &DataEngine,
    overlay: &Overlay,
    key: &Key,
    at: Option<Timestamp>,
) -> Option<Option<Row>> {
    match overlay.in_memory(key, at) {
        InMemory::Known(row) => Some(row),
        InMemory::InEngine => Some(engine.snapshot().get(key, at).unwrap()),
        InMemory::Pending => None,
    }
}

#[test]
fn removal_equals_single_deletes() {
    let mut listed = 0;
    for seed in 0..12 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [engine, plain_engine] = dirs.each_ref().map(|dir| open(dir.path()));
        let [mut overlay, mut plain] = [&engine, &plain_engine].map(|engine| {
            let mut overlay = Overlay::new(engine);
            overlay.record_changes(true);
            *overlay.count_mut() = Some(RowCount::new(Some(0), Timestamp::ZERO));
            overlay
        });
        let mut now = 1;
        for _ in 0..400 {
            let (ts, some) = (Timestamp(now), key(rng.u8(..KEYS)));
            match rng.u8(..10) {
                0..6 => {
                    let value = Bytes::from(vec![rng.u8(..); rng.usize(..9)]);
                    let deadline = rng.bool().then(|| Timestamp(now + rng.u64(1..20)));
                    for overlay in [&mut overlay, &mut plain] {
                        overlay
                            .set_typed(&some, value.clone(), ValueKind::String, deadline, ts, 0)
                            .unwrap();
                    }
                }
                6..8 => {
                    let mut keys: Vec<_> =
                        (0..KEYS).filter(|_| rng.u8(..3) == 0).map(key).collect();
                    if rng.u8(..4) == 0 {
                        keys.push(key(rng.u8(..KEYS)));
                        rng.shuffle(&mut keys);
                    }
                    let (upto, bytes_max) =
                        (Timestamp(now.saturating_sub(rng.u64(..6))), rng.u64(1..30));
                    let removed =
                        overlay.remove_all(&keys, upto, (ts, 7), bytes_max, |key| *key == some);
                    let expected = one_by_one(&mut plain, &keys, (upto, ts), bytes_max, &some);
                    assert_eq!(removed.unwrap(), expected, "seed {seed}");
                    listed += overlay.removed.len();
                }
                _ => {
                    write(&engine, &mut overlay);
                    match rng.u8(..3) {
                        0 => overlay.forget(),
                        1 if overlay.unused.is_empty() => {
                            overlay.unused = std::mem::take(&mut overlay.rows);
                            overlay.memory = (0, overlay.memory.0);
                        }
                        _ => {}
                    }
                    // The writes of one timestamp are always written together.
                    write(&plain_engine, &mut plain);
                    now += 1;
                }
            }
            assert_eq!(overlay.take_changes(), plain.take_changes(), "seed {seed}");
            assert_eq!(
                overlay.take_deadline_changes(),
                plain.take_deadline_changes(),
                "seed {seed}"
            );
            assert_eq!(overlay.row_count(), plain.row_count(), "seed {seed}");
            for key in (0..KEYS).map(key) {
                for at in [None, Some(ts), Some(Timestamp(now.saturating_sub(rng.u64(..5))))] {
                    let expected = read(&plain_engine, &plain, &key, at);
                    if let Some((found, expected)) = read(&engine, &overlay, &key, at).zip(expected)
                    {
                        assert_eq!(found, expected, "seed {seed}: {key:?} at {at:?}");
                    }
                }
            }
            now += rng.u64(..2);
        }
        write(&engine, &mut overlay);
        write(&plain_engine, &mut plain);
        assert_eq!(history_rows(&engine), history_rows(&plain_engine), "seed {seed}");
        let snapshots = [engine.snapshot(), plain_engine.snapshot()];
        for key in (0..KEYS).map(key) {
            for at in (0..=now).map(|at| Some(Timestamp(at))).chain([None]) {
                let [found, expected] =
                    snapshots.each_ref().map(|snapshot| snapshot.get(&key, at).unwrap());
                assert_eq!(found, expected, "seed {seed}: {key:?} at {at:?}");
            }
        }
        let in_memory = overlay.rows.iter().chain(&overlay.unused);
        let memory: usize = in_memory.map(|(key, key_state)| key_state.memory(key)).sum();
        assert_eq!(overlay.memory.0 + overlay.memory.1, memory, "seed {seed}");
    }
    assert!(listed > 100, "only {listed} deletes have waited in the list");
}
