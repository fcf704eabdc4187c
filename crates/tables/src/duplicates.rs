//! Notices keys that occur again, in bounded memory.

use std::collections::HashSet;
use std::hash::BuildHasher;

/// Number of keys that are remembered, in 9 MiB.
const KEYS_MAX: usize = 900_000;

/// Hashes of the first keys of a file, and of the previous key.
#[derive(Default)]
pub struct SeenKeys {
    first: HashSet<u64>,
    previous: Option<u64>,
}

impl SeenKeys {
    /// Adds a key. Returns whether it is known to have occurred before.
    pub fn repeats(&mut self, key: &[u8]) -> bool {
        let hash = self.first.hasher().hash_one(key);
        if self.previous.replace(hash) == Some(hash) {
            true
        } else if self.first.len() < KEYS_MAX {
            !self.first.insert(hash)
        } else {
            self.first.contains(&hash)
        }
    }
}
