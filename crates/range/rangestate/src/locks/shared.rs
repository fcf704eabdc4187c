//! The table of a replica, as apply and the store share it.

use super::access::OpCounts;
use super::awaited::{Collected, Ticket};
use super::stored::{LockEntry, TxnRecord};
use super::table::{LockMemory, Table};
use crate::command::WriteOutcome;
use crate::txn::{Attempt, Conflict};
use isotherm_storage::{DataSnapshot, StorageError};
use isotherm_types::{Key, KeyRange, Timestamp};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// The intents and records of a replica.
///
/// Apply holds the mutex until rows, indexes and counts have all changes. So a reader that asks here first, and finds no
/// intent, then sees the effect of every earlier one. Do not ask while holding the lock of the indexes or deadlines,
/// which apply takes after this one.
#[derive(Debug, Default)]
pub struct Locks {
    table: Mutex<Table>,
    has_intents: AtomicBool,
    has_large_queues: AtomicBool,
    has_records: AtomicBool,
    has_awaited: AtomicBool,
    progress: AtomicU64,
    memory: Mutex<LockMemory>,
}

/// An attempt with undecided intents in a range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecided {
    /// The attempt.
    pub attempt: Attempt,
    /// Timestamp of its first Prepare here.
    pub prepared_at: Timestamp,
    /// Keys of the intents, ascending.
    pub keys: Vec<Key>,
}

/// What operators see of the table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockSummary {
    /// Number of intents, decided ones included.
    pub intents: u64,
    /// Number of records.
    pub records: u64,
    /// Most intents of one key.
    pub longest_queue: u64,
    /// The undecided intent that was prepared first: its timestamp, its key, and the first key of its transaction.
    pub oldest: Option<(Timestamp, Key, Key)>,
}

impl Locks {
    /// Reads the intents and records of `span`.
    pub fn load(snapshot: &DataSnapshot, span: &KeyRange) -> Result<Self, StorageError> {
        let mut loaded = Table::default();
        for (key, suffix, value) in snapshot.locks(span)? {
            match LockEntry::decode(&suffix, &value)? {
                LockEntry::Intent(intent) => loaded.insert(key, intent),
                LockEntry::Record(record) => loaded.insert_record(record),
            }
        }
        let locks = Self::default();
        *locks.edit().table = loaded;
        Ok(locks)
    }

    /// Locks the table for changes.
    pub(crate) fn edit(&self) -> Editing<'_> {
        Editing { table: self.table.lock(), locks: self }
    }

    /// Whether entries with only ordinary writes need the table.
    #[inline]
    pub(crate) fn concerns_writes(&self) -> bool {
        self.has_intents() || self.has_awaited.load(SeqCst)
    }

    /// Whether any key has a queue. It takes no lock.
    #[inline]
    pub fn has_intents(&self) -> bool {
        self.has_intents.load(SeqCst)
    }

    /// Whether executing the intents may take long, or much memory. It takes no lock.
    #[inline]
    pub fn has_large_queues(&self) -> bool {
        self.has_large_queues.load(SeqCst)
    }

    /// Whether there is neither an intent nor a record. It takes no lock.
    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.has_intents() && !self.has_records.load(SeqCst)
    }

    /// Approximate memory of the intents and records. It does not wait for apply.
    pub fn memory(&self) -> LockMemory {
        *self.memory.lock()
    }

    /// A number that rises whenever an intent is decided or leaves its queue. It takes no lock.
    #[inline]
    pub fn progress(&self) -> u64 {
        self.progress.load(SeqCst)
    }

    /// Whether a read of `key` at `at` must wait: a writing intent is positioned at or below it.
    pub fn has_writer_until(&self, key: &[u8], at: Timestamp) -> bool {
        self.has_intents()
            && self.table.lock().queue(key).is_some_and(|queue| queue.writes_until(at))
    }

    /// The first key for which a read of `span` at `at` must wait.
    pub fn first_writer_until(&self, span: &KeyRange, at: Timestamp) -> Option<Key> {
        if !self.has_intents() {
            return None;
        }
        let table = self.table.lock();
        table.queues_in(span).find(|(_, queue)| queue.writes_until(at)).map(|(key, _)| key.clone())
    }

    /// Whether `key` has any intent positioned below `ts`. Sweep skips a key if that holds for its deadline.
    pub fn has_intent_before(&self, key: &[u8], ts: Timestamp) -> bool {
        self.has_intents() && self.table.lock().has_intent_before(key, ts)
    }

    /// What the queue of `key` does, if it has one.
    pub fn access(&self, key: &[u8]) -> Option<OpCounts> {
        self.table.lock().queue(key).map(|queue| queue.access)
    }

    /// The oldest undecided intent on any of `keys`; `None` if they have no queue.
    pub fn conflict<'a>(&self, keys: impl IntoIterator<Item = &'a Key>) -> Option<Conflict> {
        self.table.lock().conflict(keys)
    }

    /// Replaces the queued results in `outcome` by those that are ready. Each is handed out once, and only on the
    /// replica where the entry was awaited.
    pub fn collect(&self, ticket: &Ticket, outcome: &mut WriteOutcome) -> Collected {
        self.table.lock().awaited.collect(ticket, outcome)
    }

    /// The attempts with undecided intents that were prepared at or below `upto`: the oldest `limit` of them.
    pub fn undecided(&self, upto: Timestamp, limit: usize) -> Vec<Undecided> {
        let mut found = BTreeMap::new();
        for (key, queue) in &self.table.lock().queues {
            for intent in queue.intents().take_while(|intent| intent.position().ts <= upto) {
                let Some(attempt) = intent.undecided() else { continue };
                let prepared_at = intent.admitted.ts;
                let new = || Undecided { attempt: attempt.clone(), prepared_at, keys: Vec::new() };
                let known = found.entry(attempt.id).or_insert_with(new);
                known.prepared_at = known.prepared_at.min(prepared_at);
                known.keys.push(key.clone());
            }
        }
        let mut found: Vec<Undecided> = found.into_values().collect();
        found.sort_by_key(|undecided| undecided.prepared_at);
        found.truncate(limit);
        found
    }

    /// Up to `limit` of the records that are `wanted`.
    pub fn records(
        &self,
        mut wanted: impl FnMut(&TxnRecord) -> bool,
        limit: usize,
    ) -> Vec<TxnRecord> {
        self.table
            .lock()
            .records
            .values()
            .filter(|record| wanted(record))
            .take(limit)
            .cloned()
            .collect()
    }

    /// Counts the intents and records.
    pub fn summary(&self) -> LockSummary {
        let table = self.table.lock();
        let lengths = || table.queues.values().map(|queue| queue.count() as u64);
        let heads = table.queues.iter().filter_map(|(key, queue)| {
            let head = queue.head()?;
            Some((head.admitted.ts, key, &head.undecided()?.primary))
        });
        LockSummary {
            intents: lengths().sum(),
            records: table.records.len() as u64,
            longest_queue: lengths().max().unwrap_or(0),
            oldest: heads.min().map(|(ts, key, primary)| (ts, key.clone(), primary.clone())),
        }
    }
}

/// The locked table. Dropping it updates what is read without the mutex.
pub(crate) struct Editing<'a> {
    pub table: MutexGuard<'a, Table>,
    locks: &'a Locks,
}

impl Drop for Editing<'_> {
    fn drop(&mut self) {
        let Self { table, locks } = self;
        locks.has_intents.store(table.has_queues(), SeqCst);
        locks.has_large_queues.store(table.has_large_queues(), SeqCst);
        locks.has_records.store(!table.records.is_empty(), SeqCst);
        locks.has_awaited.store(!table.awaited.is_empty(), SeqCst);
        *locks.memory.lock() = table.memory();
        if std::mem::take(&mut table.has_progressed) {
            locks.progress.fetch_add(1, SeqCst);
        }
    }
}
