//! The scripts that a node knows, by their digest.

use super::shares::User;
use bytes::Bytes;
use isotherm_memory::{ByteBudget, BytesHeld};
use std::collections::{HashMap, VecDeque};

const SCRIPTS_MAX: usize = 10_000;

/// All users see all scripts. When it is full, the user who occupies most of it loses the oldest script that was not
/// used since eviction last looked at it. Clients load it again after `NOSCRIPT`.
pub(super) struct Cache {
    scripts: HashMap<Vec<u8>, Cached>,
    owners: HashMap<User, Owned>,
    memory: BytesHeld,
}

struct Cached {
    source: Bytes,
    owner: User,
    /// The user who has used it since eviction last looked at it, and who owns it after the next look. Other users take precedence over the owner.
    used_by: Option<User>,
}

/// The scripts that count against one user; at least one.
#[derive(Default)]
struct Owned {
    eviction_order: VecDeque<Vec<u8>>,
    bytes: usize,
}

impl Cache {
    pub(super) fn new(memory: &ByteBudget) -> Self {
        Self { scripts: HashMap::new(), owners: HashMap::new(), memory: memory.none() }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.memory.budget());
    }

    fn bytes_max(&self) -> usize {
        self.memory.budget().bytes_max()
    }

    pub(super) fn get(&mut self, user: &User, digest: &[u8]) -> Option<Bytes> {
        let script = self.scripts.get_mut(&digest.to_ascii_lowercase())?;
        if script.used_by.is_none() || script.owner != *user {
            script.used_by = Some(user.clone());
        }
        Some(script.source.clone())
    }

    /// Copies `source`, which would otherwise keep the buffer of a connection alive.
    pub(super) fn insert(&mut self, user: &User, digest: &[u8], source: &[u8]) {
        if self.get(user, digest).is_some() {
            return;
        }
        while (self.memory.bytes() + source.len() > self.bytes_max()
            || self.scripts.len() >= SCRIPTS_MAX)
            && let Some(owner) = self.largest_owner()
        {
            // Ends at the first unused script, which is dropped.
            while let Some((oldest, Cached { source, used_by: Some(next), .. })) = self.pop(&owner)
            {
                self.push(next, oldest, source);
            }
        }
        self.push(user.clone(), digest.to_vec(), Bytes::copy_from_slice(source));
    }

    fn largest_owner(&self) -> Option<User> {
        let size = |owned: &Owned| {
            owned.bytes.max(owned.eviction_order.len() * (self.bytes_max() / SCRIPTS_MAX))
        };
        self.owners.iter().max_by_key(|(_, owned)| size(owned)).map(|(owner, _)| owner.clone())
    }

    fn push(&mut self, owner: User, digest: Vec<u8>, source: Bytes) {
        let owned = self.owners.entry(owner.clone()).or_default();
        owned.eviction_order.push_back(digest.clone());
        owned.bytes += source.len();
        self.memory.grow(source.len());
        self.scripts.insert(digest, Cached { source, owner, used_by: None });
    }

    fn pop(&mut self, owner: &User) -> Option<(Vec<u8>, Cached)> {
        let owned = self.owners.get_mut(owner)?;
        let (digest, script) = self.scripts.remove_entry(&owned.eviction_order.pop_front()?)?;
        owned.bytes -= script.source.len();
        self.memory.shrink_to(self.memory.bytes() - script.source.len());
        if owned.eviction_order.is_empty() {
            self.owners.remove(owner);
        }
        Some((digest, script))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_MAX: usize = 16 << 20;

    #[test]
    fn a_full_cache_keeps_the_scripts_in_use_and_those_of_other_users() {
        let (greedy, other) = (&Some("a".into()), &Some("b".into()));
        for (count, size) in [(3 * SCRIPTS_MAX, 1), (50, BYTES_MAX / 16)] {
            let (mut cache, source) = (Cache::new(&ByteBudget::new(BYTES_MAX)), vec![b' '; size]);
            for (user, digest) in [
                (greedy, "hot"),
                (other, "idle"),
                (greedy, "both"),
                (other, "both"),
                (greedy, "both"),
            ] {
                cache.insert(user, digest.as_bytes(), b"return 1");
            }
            for number in 0..count {
                assert!(cache.get(greedy, b"HOT").is_some());
                cache.insert(greedy, number.to_string().as_bytes(), &source);
            }
            let known =
                ["0", "idle", "both"].map(|digest| cache.get(other, digest.as_bytes()).is_some());
            assert_eq!(known, [false, true, true]);
            assert!(cache.memory.bytes() <= BYTES_MAX && cache.scripts.len() <= SCRIPTS_MAX);
        }
    }
}
