//! Keys with shared prefixes must behave like a sorted list, however often they are spliced.

use fastrand::Rng;
use isotherm_plan::batch::{Cell, KeyColumn};

/// Often empty, a prefix of another, or with a difference that needs a long header.
fn random_key(rng: &mut Rng) -> Vec<u8> {
    let parts = rng.usize(..6);
    let part = |_| vec![[0, 1, 255][rng.usize(..3)]; [1, 1, 2, 14, 15, 16, 128][rng.usize(..7)]];
    (0..parts).flat_map(part).collect()
}

fn column_of(keys: &[Vec<u8>]) -> KeyColumn {
    KeyColumn::of(keys.iter().map(Vec::as_slice))
}

/// Deletes `key` if it is there, and inserts it otherwise.
fn toggle(column: &mut KeyColumn, keys: &mut Vec<Vec<u8>>, key: Vec<u8>) {
    let (found, new, count) = (keys.binary_search(&key), KeyColumn::of([&key[..]]), keys.len());
    assert_eq!(column.search(&key), found);
    *column = match found {
        Ok(row) => {
            keys.remove(row);
            KeyColumn::splice(&[(column, 0..row), (column, row + 1..count)])
        }
        Err(row) => {
            keys.insert(row, key);
            KeyColumn::splice(&[(column, 0..row), (&new, 0..1), (column, row..count)])
        }
    };
}

#[test]
fn spliced_keys_equal_a_sorted_list() {
    for seed in 0..40 {
        let (rng, buffer) = (&mut Rng::with_seed(seed), &mut b"old".to_vec());
        let mut keys: Vec<_> = (0..3 * seed).map(|_| random_key(rng)).collect();
        keys.sort();
        keys.dedup();
        let mut column = column_of(&keys);
        for _ in 0..60 {
            assert!(column.cells(None).iter().eq(keys.iter().map(|key| Cell::Plain(key))));
            assert_eq!(column.longest(), keys.iter().map(Vec::len).max().unwrap_or(0));
            assert_eq!(column.text_bytes(), keys.iter().map(Vec::len).sum::<usize>());
            let rows: Vec<u16> = (0..keys.len() as u16).filter(|_| rng.u8(..8) == 0).collect();
            let cells = column.cells(Some(&rows));
            for (at, row) in rows.into_iter().map(usize::from).enumerate() {
                assert_eq!(cells.get(at), Cell::Plain(&keys[row]));
                assert_eq!(column.key(row, buffer), keys[row]);
                assert_eq!(column.rank(&keys[row]), row);
            }
            let known = rng.choice(&keys).filter(|_| rng.bool()).cloned();
            toggle(&mut column, &mut keys, known.unwrap_or_else(|| random_key(rng)));
        }
    }
}

#[test]
fn splices_keep_keys_small() {
    let (mut rng, mut column, mut keys) = (Rng::with_seed(1), KeyColumn::default(), Vec::new());
    for _ in 0..2000 {
        toggle(&mut column, &mut keys, format!("orders/{:09}", rng.u32(..600)).into_bytes());
    }
    assert!(column.heap_bytes() < column_of(&keys).heap_bytes() * 9 / 8);
}
