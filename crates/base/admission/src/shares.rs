//! Keeps one user or connection from filling a memory that all of them need.
//!
//! Each may hold a multiple of what is still free. So one that is alone gets most of it, and a newcomer always finds some.

use foldhash::HashMap;
use isotherm_types::Origin;
use std::collections::hash_map::Entry;
use std::hash::Hash;
use std::sync::Arc;

const CONNECTION_MULTIPLE: usize = 2;
const USER_MULTIPLE: usize = 8;

/// The bytes that users and connections hold.
#[derive(Debug, Default)]
pub struct Shares {
    users: HashMap<Arc<str>, usize>,
    connections: HashMap<u64, usize>,
}

impl Shares {
    /// Adds `bytes` to those of `origin`, unless it holds its share already. `free` is the unused part of the memory.
    pub fn try_take(&mut self, origin: &Origin, bytes: usize, free: usize) -> bool {
        let of_user = origin.user.as_ref().and_then(|user| self.users.get(user));
        let of_connection = self.connections.get(&origin.connection);
        if of_user.is_some_and(|held| held / USER_MULTIPLE >= free)
            || of_connection.is_some_and(|held| held / CONNECTION_MULTIPLE >= free)
        {
            return false;
        }
        if let Some(user) = &origin.user {
            *self.users.entry(user.clone()).or_default() += bytes;
        }
        *self.connections.entry(origin.connection).or_default() += bytes;
        true
    }

    /// Returns `bytes` that `origin` has taken.
    pub fn release(&mut self, origin: &Origin, bytes: usize) {
        if let Some(user) = &origin.user {
            subtract(&mut self.users, user.clone(), bytes);
        }
        subtract(&mut self.connections, origin.connection, bytes);
    }
}

fn subtract<K: Hash + Eq>(held: &mut HashMap<K, usize>, key: K, bytes: usize) {
    if let Entry::Occupied(mut entry) = held.entry(key) {
        *entry.get_mut() -= bytes;
        if *entry.get() == 0 {
            entry.remove();
        }
    }
}
