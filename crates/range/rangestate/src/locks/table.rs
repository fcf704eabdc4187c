//! All queues and records of a range. Apply enforces the limits, so other values need a new cluster version.

use super::awaited::AwaitedResults;
use super::capacity::IntentCapacity;
use super::queue::Queue;
use super::stored::{Intent, TxnRecord};
use crate::txn::{AttemptId, Conflict};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// A record is admitted while the range is below this, so that no valid one is too large for ever.
const RECORD_BYTES_MAX: u64 = 32 << 20;

/// Intents of this size can rewrite 8 MiB of rows. It only decides where apply runs.
const LARGE_INTENT_BYTES: u64 = 1 << 20;

/// Approximate memory of a table. A node limits the parts separately, because blocked keys can fill the second one.
#[derive(Debug, Clone, Copy, Default)]
pub struct LockMemory {
    /// Undecided intents, and records.
    pub open_bytes: u64,
    /// Decided intents that wait for their turn.
    pub queued_bytes: u64,
}

impl LockMemory {
    fn part_of(&mut self, intent: &Intent) -> &mut u64 {
        if intent.commit.is_none() { &mut self.open_bytes } else { &mut self.queued_bytes }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Table {
    /// None is empty.
    pub(super) queues: BTreeMap<Key, Box<Queue>>,
    pub(super) records: BTreeMap<AttemptId, TxnRecord>,
    pub capacity: IntentCapacity,
    /// Without the records.
    memory: LockMemory,
    record_bytes: u64,
    pub awaited: AwaitedResults,
    /// Whether an intent was decided or removed since the table was locked.
    pub(super) has_progressed: bool,
}

impl Table {
    #[inline]
    pub fn has_queues(&self) -> bool {
        !self.queues.is_empty()
    }

    pub fn has_large_queues(&self) -> bool {
        self.capacity.all.bytes >= LARGE_INTENT_BYTES
    }

    pub fn queue(&self, key: &[u8]) -> Option<&Queue> {
        self.queues.get(key).map(|queue| &**queue)
    }

    /// Whether an intent of `key` is positioned below `ts`, so that nothing may be written at `ts` yet.
    pub fn has_intent_before(&self, key: &[u8], ts: Timestamp) -> bool {
        self.queue(key).is_some_and(|queue| queue.starts_before(ts))
    }

    pub fn intent(&self, key: &[u8], attempt: AttemptId) -> Option<&Intent> {
        self.queue(key)?.of_attempt(attempt)
    }

    pub fn record(&self, attempt: AttemptId) -> Option<&TxnRecord> {
        self.records.get(&attempt)
    }

    /// The keys of all queues, and the first keys of all records.
    pub fn locked_keys(&self) -> Vec<Key> {
        self.queues
            .keys()
            .chain(self.records.values().map(|record| &record.primary))
            .cloned()
            .collect()
    }

    /// Approximate memory of the intents and records.
    pub fn memory(&self) -> LockMemory {
        LockMemory { open_bytes: self.memory.open_bytes + self.record_bytes, ..self.memory }
    }

    pub fn has_capacity_for_record(&self) -> bool {
        self.record_bytes < RECORD_BYTES_MAX
    }

    /// The oldest undecided intent on any of `keys`; `None` if they have no queue.
    pub fn conflict<'a>(&self, keys: impl IntoIterator<Item = &'a Key>) -> Option<Conflict> {
        let ages = keys.into_iter().filter_map(|key| Some((self.queue(key)?.oldest(), key)));
        ages.min().map(|(oldest, key)| Conflict { key: key.clone(), oldest })
    }

    pub fn insert(&mut self, key: Key, intent: Box<Intent>) {
        *self.memory.part_of(&intent) += intent.memory_bytes();
        self.capacity.insert(self.queues.entry(key).or_default(), intent);
    }

    /// Removes the intent of `attempt`, unless it is decided. Also returns whether it was the last one of its key.
    pub fn take_undecided(&mut self, key: &Key, attempt: AttemptId) -> Option<(Box<Intent>, bool)> {
        self.take(key, |queue| queue.of_attempt(attempt).filter(|intent| intent.commit.is_none()))
    }

    /// Removes the first intent, if it is decided.
    pub fn take_ready(&mut self, key: &Key) -> Option<Box<Intent>> {
        let taken = self.take(key, |queue| queue.head().filter(|intent| intent.commit.is_some()));
        taken.map(|(intent, _)| intent)
    }

    fn take(
        &mut self,
        key: &Key,
        choose: impl FnOnce(&Queue) -> Option<&Intent>,
    ) -> Option<(Box<Intent>, bool)> {
        let Entry::Occupied(mut found) = self.queues.entry(key.clone()) else { return None };
        let queue = found.get_mut();
        let place = choose(queue).map(|intent| (intent.position(), intent.admitted))?;
        let intent = self.capacity.remove(queue, place)?;
        let is_last = queue.count() == 0;
        if is_last {
            found.remove();
        }
        *self.memory.part_of(&intent) -= intent.memory_bytes();
        self.has_progressed = true;
        Some((intent, is_last))
    }

    pub fn insert_record(&mut self, record: TxnRecord) {
        self.record_bytes += record.size_bytes();
        if let Some(old) = self.records.insert(record.attempt, record) {
            self.record_bytes -= old.size_bytes();
        }
    }

    pub fn remove_record(&mut self, attempt: AttemptId) {
        if let Some(record) = self.records.remove(&attempt) {
            self.record_bytes -= record.size_bytes();
        }
    }

    /// Adds the intents and records that `other` has in `span`.
    pub fn copy_from(&mut self, other: &Self, span: &KeyRange) {
        for (key, queue) in other.queues_in(span) {
            queue.intents().for_each(|intent| self.insert(key.clone(), Box::new(intent.clone())));
        }
        let records = other.records.values().filter(|record| span.contains(&record.primary));
        records.for_each(|record| self.insert_record(record.clone()));
    }

    pub fn queues_in(&self, span: &KeyRange) -> impl Iterator<Item = (&Key, &Queue)> {
        self.queues
            .range(span.start().clone()..)
            .take_while(move |(key, _)| span.is_before_end(key))
            .map(|(key, queue)| (key, &**queue))
    }

    /// Becomes `other`, and returns what it was. Awaited results are lost, and waiting requests look again.
    pub fn replace(&mut self, other: Self) -> Self {
        std::mem::replace(self, Self { has_progressed: true, ..other })
    }
}
