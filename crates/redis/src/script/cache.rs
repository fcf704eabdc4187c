//! The scripts that a node knows, by their digest.

use bytes::Bytes;
use std::collections::{HashMap, VecDeque};

const SCRIPTS_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// Drops the oldest script that was not used since its last turn. Clients load it again after `NOSCRIPT`.
#[derive(Default)]
pub(super) struct Cache {
    /// Each source, and whether it was used.
    scripts: HashMap<Vec<u8>, (Bytes, bool)>,
    turns: VecDeque<Vec<u8>>,
    bytes: usize,
}

impl Cache {
    pub(super) fn get(&mut self, digest: &[u8]) -> Option<Bytes> {
        let (source, used) = self.scripts.get_mut(&digest.to_ascii_lowercase())?;
        *used = true;
        Some(source.clone())
    }

    /// Copies `source`, which would otherwise keep the buffer of a connection alive.
    pub(super) fn insert(&mut self, digest: &[u8], source: &[u8]) {
        if self.scripts.contains_key(digest) {
            return;
        }
        self.bytes += source.len();
        while (self.bytes > BYTES_MAX || self.scripts.len() >= SCRIPTS_MAX)
            && let Some(oldest) = self.turns.pop_front()
        {
            if self.scripts.get_mut(&oldest).is_some_and(|(_, used)| std::mem::take(used)) {
                self.turns.push_back(oldest);
            } else if let Some((dropped, _)) = self.scripts.remove(&oldest) {
                self.bytes -= dropped.len();
            }
        }
        self.scripts.insert(digest.to_vec(), (Bytes::copy_from_slice(source), false));
        self.turns.push_back(digest.to_vec());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_cache_keeps_the_scripts_in_use() {
        for (count, size) in [(SCRIPTS_MAX + 1, 1), (20, BYTES_MAX / 16)] {
            let (mut cache, source) = (Cache::default(), vec![b' '; size]);
            cache.insert(b"hot", b"return 1");
            for number in 0..count {
                assert!(cache.get(b"HOT").is_some());
                cache.insert(number.to_string().as_bytes(), &source);
            }
            assert!(cache.get(b"0").is_none());
            assert!(cache.bytes <= BYTES_MAX && cache.scripts.len() <= SCRIPTS_MAX);
        }
    }
}
