//! The results of recent reads, for callers that accept a bound on staleness.

use isotherm_proto::internal::PointResult;
use isotherm_types::Key;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Instant;

/// The memory of each of the two generations.
const GENERATION_BYTES: usize = 8 << 20;
/// Approximate memory of a row, without its key and value.
const ROW_BYTES: usize = 256;

/// Keeps the rows that were read last.
#[derive(Default)]
pub(crate) struct RecentRows(Mutex<Generations>);

/// When the young generation is full, it replaces the old one.
#[derive(Default)]
struct Generations {
    young: HashMap<Key, (Instant, PointResult)>,
    young_bytes: usize,
    old: HashMap<Key, (Instant, PointResult)>,
}

fn size_bytes(key: &Key, row: &PointResult) -> usize {
    ROW_BYTES + key.len() + row.value.len()
}

impl RecentRows {
    /// The last result for `key`, and a time before its request was sent. The response may have taken any time, so that says
    /// nothing about the age of the row.
    pub fn get(&self, key: &Key) -> Option<(Instant, PointResult)> {
        let rows = self.0.lock();
        rows.young.get(key).or_else(|| rows.old.get(key)).cloned()
    }

    /// Keeps the result of a read that began at `asked_at`.
    pub fn insert(&self, key: &Key, asked_at: Instant, row: &PointResult) {
        let mut rows = self.0.lock();
        if rows.young.get(key).is_some_and(|(at, _)| *at >= asked_at) {
            return;
        }
        if let Some((_, replaced)) = rows.young.remove(key) {
            rows.young_bytes -= size_bytes(key, &replaced);
        }
        if rows.young_bytes + size_bytes(key, row) > GENERATION_BYTES {
            rows.old = std::mem::take(&mut rows.young);
            rows.young_bytes = 0;
        }
        rows.young_bytes += size_bytes(key, row);
        // Copied, because slices would keep whole messages in memory.
        let row = PointResult { value: row.value.to_vec().into(), ..*row };
        rows.young.insert(Key::copy_from_slice(key), (asked_at, row));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn row(bytes: usize) -> PointResult {
        PointResult { value: vec![0; bytes].into(), ..PointResult::default() }
    }

    #[test]
    fn late_response_does_not_replace_a_newer_one() {
        let (rows, key, first) = (RecentRows::default(), Key::from("k"), Instant::now());
        let second = first + Duration::from_secs(1);
        rows.insert(&key, second, &row(2));
        rows.insert(&key, first, &row(1));
        assert_eq!(rows.get(&key), Some((second, row(2))));
    }

    #[test]
    fn only_the_last_rows_are_kept() {
        let rows = RecentRows::default();
        let keys: Vec<Key> = (0..100).map(|n| n.to_string().into()).collect();
        keys.iter().for_each(|key| rows.insert(key, Instant::now(), &row(1 << 20)));
        let kept = keys.iter().filter(|key| rows.get(key).is_some()).count();
        assert!((7..=16).contains(&kept) && rows.get(&keys[99]).is_some(), "{kept}");
    }
}
