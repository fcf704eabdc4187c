//! The positions of the cursors that this node has issued. A user's cursors displace only that user's.

use isotherm_memory::Pool;
use isotherm_types::Key;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// Bits of the random number of an entry, which makes a cursor from before a restart unknown.
pub(super) const ENTRY_BITS: u32 = 36;
/// How long an entry is kept after its last use.
const LIFETIME: Duration = Duration::from_secs(3600);
/// Memory of an entry without its key, and of each of the two queues of a user.
const ENTRY_BYTES: usize = 128;
const QUEUE_BYTES_MAX: usize = 512 << 10;

pub(super) struct CursorTable {
    users: BTreeMap<Vec<u8>, User>,
    bytes_max: usize,
}

#[derive(Default)]
struct User {
    unused: Queue,
    /// Kept for repeated requests. They are apart, so that a fast scan does not displace the cursor of a slow one.
    used: Queue,
}

/// The oldest entry is first.
#[derive(Default)]
struct Queue {
    entries: VecDeque<Entry>,
    bytes: usize,
}

struct Entry {
    id: u64,
    next: Key,
    touched: Instant,
}

impl CursorTable {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { users: BTreeMap::new(), bytes_max }
    }

    /// The number of a new entry; `None` if other users fill the table.
    pub(super) fn insert(&mut self, user: &[u8], next: &[u8], now: Instant) -> Option<u64> {
        self.expire(now);
        let total: usize = self.users.values().map(User::bytes).sum();
        Pool::Cursors.report(total);
        let mut excess = (total + ENTRY_BYTES + next.len()).saturating_sub(self.bytes_max);
        let user = self.users.entry(user.to_vec()).or_default();
        if excess > user.bytes() {
            return None;
        }
        while excess > 0 {
            let oldest = user.used.remove(0).or_else(|| user.unused.remove(0))?;
            excess = excess.saturating_sub(oldest.bytes());
        }
        let id = std::iter::repeat_with(|| fastrand::u64(..(1_u64 << ENTRY_BITS)))
            .find(|id| user.unused.find(*id).is_none() && user.used.find(*id).is_none())?;
        user.unused.push(Entry { id, next: Key::copy_from_slice(next), touched: now });
        Some(id)
    }

    /// The position of an entry of `user`.
    pub(super) fn resume(&mut self, user: &[u8], id: u64, now: Instant) -> Option<Key> {
        self.expire(now);
        let user = self.users.get_mut(user)?;
        let next = user.unused.take(id).or_else(|| user.used.take(id))?.next;
        user.used.push(Entry { id, next: next.clone(), touched: now });
        Some(next)
    }

    fn expire(&mut self, now: Instant) {
        self.users.retain(|_, user| {
            for queue in [&mut user.unused, &mut user.used] {
                while queue.entries.front().is_some_and(|entry| entry.touched + LIFETIME <= now) {
                    queue.remove(0);
                }
            }
            user.bytes() > 0
        });
    }
}

impl User {
    fn bytes(&self) -> usize {
        self.unused.bytes + self.used.bytes
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.next.len()
    }
}

impl Queue {
    fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
        while self.bytes > QUEUE_BYTES_MAX {
            self.remove(0);
        }
    }

    fn find(&self, id: u64) -> Option<usize> {
        self.entries.iter().rposition(|entry| entry.id == id)
    }

    fn take(&mut self, id: u64) -> Option<Entry> {
        let index = self.find(id)?;
        self.remove(index)
    }

    fn remove(&mut self, index: usize) -> Option<Entry> {
        let entry = self.entries.remove(index)?;
        self.bytes -= entry.bytes();
        Some(entry)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const TABLE_BYTES_MAX: usize = 64 << 20;
    /// 128 entries with this key fill a queue.
    const LONG: &[u8] = &[b'k'; QUEUE_BYTES_MAX / 128 - ENTRY_BYTES];

    #[test]
    fn user_can_neither_use_nor_displace_the_cursor_of_another() {
        let (mut table, now) = (CursorTable::new(TABLE_BYTES_MAX), Instant::now());
        let kept = table.insert(b"a", b"k", now).unwrap();
        let many: Vec<_> = (0..129).map(|_| table.insert(b"b", LONG, now).unwrap()).collect();
        assert_eq!(table.resume(b"b", many[0], now), None);
        assert!(table.resume(b"b", many[1], now).is_some());
        assert_eq!(table.resume(b"b", kept, now), None);
        assert_eq!(table.resume(b"a", kept, now).unwrap(), "k");
    }

    #[test]
    fn fast_scan_does_not_displace_a_slow_one() {
        let (mut table, now) = (CursorTable::new(TABLE_BYTES_MAX), Instant::now());
        let slow = table.insert(b"a", b"k", now).unwrap();
        for _ in 0..500 {
            let fast = table.insert(b"a", LONG, now).unwrap();
            assert!(table.resume(b"a", fast, now).is_some());
        }
        assert_eq!(table.resume(b"a", slow, now).unwrap(), "k");
    }

    #[test]
    fn cursor_expires_after_its_last_use() {
        let (mut table, now) = (CursorTable::new(TABLE_BYTES_MAX), Instant::now());
        let id = table.insert(b"a", b"k", now).unwrap();
        assert!(table.resume(b"a", id, now + LIFETIME / 2).is_some());
        assert!(table.resume(b"a", id, now + LIFETIME).is_some());
        assert_eq!(table.resume(b"a", id, now + LIFETIME * 2), None);
        assert!(table.users.is_empty());
    }

    #[test]
    fn full_table_refuses_only_new_users() {
        let (mut table, now) = (CursorTable::new(TABLE_BYTES_MAX), Instant::now());
        let whole = vec![0; QUEUE_BYTES_MAX - ENTRY_BYTES];
        for user in 0..TABLE_BYTES_MAX / QUEUE_BYTES_MAX {
            table.insert(user.to_string().as_bytes(), &whole, now).unwrap();
        }
        assert_eq!(table.insert(b"new", b"k", now), None);
        assert!(table.insert(b"0", &whole, now).is_some());
        assert!(table.insert(b"new", b"k", now + LIFETIME).is_some());
    }
}
