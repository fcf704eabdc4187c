//! The limits that other tables give to the groups of counters.
//!
//! Every write of such a table also changes a *copy* of the limit, which lies beside the counted rows. A write that needs the limit
//! guards that copy, so it stays within one range, and a cached value can only cost an attempt.

use bytes::Bytes;
use foldhash::HashMap;
use isotherm_types::Key;
use isotherm_values::Total;
use std::mem::take;

/// Each of the two generations of the cache has at most this size.
const GENERATION_BYTES_MAX: usize = 4 << 20;
/// Approximate memory of an entry beside its key and value.
const ENTRY_BYTES: usize = 128;

/// The table of a bound has no row for a group.
pub(crate) struct NoRow;

/// The limit in the `totals` of a copy with the scale `from`, in units of the scale `to`. It is rounded toward the allowed sums.
pub(crate) fn limit_of(
    totals: &[Total],
    (from, to): (u8, u8),
    is_max: bool,
) -> Result<Option<i128>, NoRow> {
    // In an older table, several keys can spell one primary key. None of their limits is more right than the others.
    let [Total { sum: 1, .. }, limit] = totals else { return Err(NoRow) };
    let factor = 10_i128.pow(from.abs_diff(to).into());
    let units = match from > to {
        true => limit.sum.div_euclid(factor) + i128::from(!is_max && limit.sum % factor != 0),
        false => limit.sum.saturating_mul(factor),
    };
    Ok((limit.values > 0).then_some(units))
}

/// The values that copies had when they were last read. What a whole generation has not used is dropped.
#[derive(Debug, Default)]
pub(crate) struct CopyCache {
    young: HashMap<Key, Bytes>,
    young_bytes: usize,
    old: HashMap<Key, Bytes>,
}

impl CopyCache {
    pub fn get(&mut self, key: &Key) -> Option<Bytes> {
        if let Some(value) = self.young.get(key) {
            return Some(value.clone());
        }
        let value = self.old.get(key)?.clone();
        self.set(key, Some(value.clone()));
        Some(value)
    }

    pub fn set(&mut self, key: &Key, value: Option<Bytes>) {
        self.old.remove(key);
        let Some(value) = value else {
            self.young.remove(key);
            return;
        };
        if self.young_bytes >= GENERATION_BYTES_MAX {
            (self.old, self.young_bytes) = (take(&mut self.young), 0);
        }
        self.young_bytes += ENTRY_BYTES + key.len() + value.len();
        self.young.insert(key.clone(), value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_with_more_digits_is_rounded_toward_the_allowed_sums() {
        let limit = |sum, scales, is_max| {
            let totals = [Total { values: 0, sum: 1 }, Total { values: 1, sum }];
            limit_of(&totals, scales, is_max).ok().flatten()
        };
        assert_eq!([limit(159, (2, 1), true), limit(151, (2, 1), false)], [Some(15), Some(16)]);
        assert_eq!([limit(-151, (2, 1), true), limit(-159, (2, 1), false)], [Some(-16), Some(-15)]);
        assert_eq!([limit(150, (2, 1), false), limit(7, (0, 2), true)], [Some(15), Some(700)]);
    }

    #[test]
    fn cache_keeps_what_is_used_within_its_size() {
        let (mut cache, used) = (CopyCache::default(), Key::from("used"));
        cache.set(&used, Some("1".into()));
        for n in 0..200_000 {
            cache.set(&n.to_string().into(), Some("1".into()));
            assert!(n % 1000 > 0 || cache.get(&used).is_some());
        }
        assert!(cache.young.len() + cache.old.len() <= 2 * GENERATION_BYTES_MAX / ENTRY_BYTES);
    }
}
