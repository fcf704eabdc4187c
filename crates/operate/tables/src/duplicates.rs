//! Notices keys that occur again, in bounded memory.
//!
//! A hash table of this size misses the processor's cache for every key, which costs as much as parsing the row. So
//! hashes are only appended to lists, and a list is searched for the few keys that a small Bloom filter may have seen.

use std::hash::{BuildHasher, RandomState};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Number of keys that are remembered, in 9 MiB.
const KEYS_MAX: usize = 900_000;
const LISTS: usize = 1 << 10;
/// 1 MiB. With `KEYS_MAX` keys in the filter, about one new key in forty causes a search.
const FILTER_WORDS: usize = 1 << 17;

/// Hashes of the first keys of a file, and the previous key.
pub struct SeenKeys {
    /// Random, so that no file can direct its keys to one list.
    seed: u64,
    /// Each hash in `lists` has set up to four bits of one word.
    filter: Vec<u64>,
    lists: Vec<Vec<u64>>,
    count: usize,
    /// Empty before the first key.
    previous: Vec<u8>,
    /// In a sorted file, a key can only repeat the previous one.
    is_sorted: bool,
    has_overflowed: bool,
}

impl Default for SeenKeys {
    fn default() -> Self {
        Self {
            seed: RandomState::new().hash_one(0_u8),
            filter: vec![0; FILTER_WORDS],
            lists: vec![Vec::new(); LISTS],
            count: 0,
            previous: Vec::new(),
            is_sorted: true,
            has_overflowed: false,
        }
    }
}

impl SeenKeys {
    /// Adds a key, which is not empty. Returns whether it is known to have occurred before.
    pub fn repeats(&mut self, key: &[u8]) -> bool {
        let order = key.cmp(&self.previous);
        if order.is_eq() {
            return true;
        }
        self.is_sorted &= order.is_gt();
        key.clone_into(&mut self.previous);
        let hash = xxh3_64_with_seed(key, self.seed);
        let bit = |shift: u32| 1_u64 << ((hash >> shift) & 63);
        let bits = bit(40) | bit(46) | bit(52) | bit(58);
        let word = &mut self.filter[hash as usize % FILTER_WORDS];
        let list = &mut self.lists[hash as usize % LISTS];
        if !self.is_sorted && (*word & bits) == bits && list.contains(&hash) {
            return true;
        }
        if self.count < KEYS_MAX {
            self.count += 1;
            *word |= bits;
            list.push(hash);
        } else {
            self.has_overflowed = true;
        }
        false
    }

    /// Whether a repetition can have gone unnoticed.
    pub fn may_have_missed(&self) -> bool {
        self.has_overflowed && !self.is_sorted
    }
}

#[cfg(test)]
mod tests {
    use super::{KEYS_MAX, SeenKeys};

    #[test]
    fn exactly_the_first_keys_and_the_previous_one_are_remembered() {
        let mut seen = SeenKeys { seed: 1, ..SeenKeys::default() };
        let mut repeats = |n: usize| seen.repeats(&n.to_le_bytes());
        assert!(!(0..=KEYS_MAX).any(&mut repeats));
        assert!(repeats(KEYS_MAX), "the previous key");
        assert!((0..KEYS_MAX).rev().step_by(101).all(&mut repeats));
        assert!(!repeats(KEYS_MAX), "beyond the limit");
        assert!(seen.may_have_missed());
    }

    #[test]
    fn no_repetition_is_missed_in_a_sorted_file_of_any_size() {
        let mut seen = SeenKeys::default();
        assert!(!(0..KEYS_MAX + 9).any(|n| seen.repeats(&n.to_be_bytes())));
        assert!(!seen.may_have_missed());
        assert!(seen.repeats(&7_usize.to_be_bytes()) && seen.may_have_missed());
    }
}
