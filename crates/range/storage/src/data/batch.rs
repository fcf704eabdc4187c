//! Atomic write batches of the data engine.

use super::Garbage;
use super::database::{Database, HISTORY, LIVE, LOCAL, LOCK};
use crate::key::{self, LocalKey, bounds};
use foldhash::HashMap;
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::collections::hash_map::Entry;

/// Bytes that RocksDB adds to a row in a batch: its kind, its column family, and two lengths.
const ROW_HEAD_BYTES: usize = 8;

/// A batch of writes, applied atomically by [`DataEngine::write`](super::DataEngine::write).
#[derive(Debug, Default)]
pub struct DataBatch {
    ops: Vec<Op>,
    /// The last change of each row of `lock`. Most intents and records end before their batch is written, and then never reach
    /// the engine.
    locks: HashMap<Vec<u8>, LockChange>,
    bytes: usize,
    /// The part of `bytes` that is in `history`.
    history_bytes: usize,
    garbage: Garbage,
    deleted_spans: Vec<KeyRange>,
}

#[derive(Debug)]
struct LockChange {
    /// `None`: the row is deleted.
    value: Option<Vec<u8>>,
    /// Whether the engine lacks the row.
    is_new: bool,
}

impl LockChange {
    fn size_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Vec::len)
    }
}

#[derive(Debug)]
enum Op {
    Put(&'static str, Vec<u8>, Vec<u8>),
    Delete(&'static str, Vec<u8>),
    DeleteRange(&'static str, Vec<u8>, Vec<u8>),
}

impl DataBatch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    fn put(&mut self, cf: &'static str, key: Vec<u8>, value: Vec<u8>) {
        self.bytes += key.len() + value.len();
        self.ops.push(Op::Put(cf, key, value));
    }

    pub(super) fn put_live(&mut self, key: Vec<u8>, row: Vec<u8>) {
        self.put(LIVE, key, row);
    }

    pub(super) fn put_tombstone(&mut self, key: Vec<u8>, row: Vec<u8>) {
        self.garbage.tombstone_bytes += (key.len() + row.len()) as u64;
        self.put(LIVE, key, row);
    }

    /// Counts a row of `live` that this batch hides.
    pub(super) fn note_hidden(&mut self, bytes: usize) {
        self.garbage.hidden_bytes += bytes as u64;
    }

    pub(super) fn put_history(&mut self, key: Vec<u8>, row: Vec<u8>) {
        self.garbage.history_bytes += (key.len() + row.len()) as u64;
        self.history_bytes += key.len() + row.len();
        self.put(HISTORY, key, row);
    }

    /// Moves the rows that it sets in `history` to a new batch, if they have more than `bytes_max`. Their garbage stays counted here.
    pub(super) fn take_history_above(&mut self, bytes_max: usize) -> Option<Self> {
        // A span that is deleted later would take those rows with it.
        if self.history_bytes <= bytes_max || !self.deleted_spans.is_empty() {
            return None;
        }
        let ops = self.ops.extract_if(.., |op| matches!(op, Op::Put(HISTORY, ..))).collect();
        let bytes = std::mem::take(&mut self.history_bytes);
        self.bytes -= bytes;
        Some(Self { ops, bytes, history_bytes: bytes, ..Self::default() })
    }

    /// Sets a row of `lock`. It belongs to the span of `user_key`; `suffix` distinguishes the rows of one key.
    pub fn put_lock(&mut self, user_key: &[u8], suffix: &[u8], value: Vec<u8>) {
        self.change_lock(
            key::lock(user_key, suffix),
            LockChange { value: Some(value), is_new: false },
        );
    }

    /// The same for a row that does not exist. If this batch also removes it, it leaves no tombstone.
    pub fn create_lock(&mut self, user_key: &[u8], suffix: &[u8], value: Vec<u8>) {
        self.change_lock(
            key::lock(user_key, suffix),
            LockChange { value: Some(value), is_new: true },
        );
    }

    /// Removes a row of `lock`.
    pub fn delete_lock(&mut self, user_key: &[u8], suffix: &[u8]) {
        self.change_lock(key::lock(user_key, suffix), LockChange { value: None, is_new: false });
    }

    fn change_lock(&mut self, key: Vec<u8>, change: LockChange) {
        self.bytes += change.size_bytes();
        match self.locks.entry(key) {
            Entry::Vacant(first) => {
                self.bytes += first.key().len();
                first.insert(change);
            }
            Entry::Occupied(mut earlier) => {
                self.bytes -= earlier.get().size_bytes();
                if earlier.get().is_new && change.value.is_none() {
                    self.bytes -= earlier.remove_entry().0.len();
                } else {
                    earlier.get_mut().value = change.value;
                }
            }
        }
    }

    /// Sets a `local` row.
    pub fn put_local(&mut self, key: &LocalKey, value: &[u8]) {
        self.put(LOCAL, key.encode(), value.to_vec());
    }

    /// Removes a `local` row.
    pub fn delete_local(&mut self, key: &LocalKey) {
        self.ops.push(Op::Delete(LOCAL, key.encode()));
    }

    /// Removes the `local` rows of a range, except for the results that its children may need.
    pub fn delete_range(&mut self, range: RangeId) {
        let rows = [
            LocalKey::Descriptor(range),
            LocalKey::Applied(range),
            LocalKey::RowCount(range),
            LocalKey::EarliestDeadline(range),
            LocalKey::Stats(range),
        ];
        rows.iter().for_each(|row| self.delete_local(row));
    }

    /// Removes the deduplication rows of `origin` below `ts`.
    pub fn delete_dedup_below(&mut self, origin: RangeId, ts: Timestamp) {
        let first = LocalKey::Dedup { origin, ts: Timestamp::ZERO }.encode();
        let end = LocalKey::Dedup { origin, ts }.encode();
        self.ops.push(Op::DeleteRange(LOCAL, first, end));
    }

    /// Removes all user rows of a span, its rows of `lock`, and the stored chunks that overlap it.
    pub fn delete_span(&mut self, span: &KeyRange) {
        let std::ops::Range { start, end } = bounds(span);
        // They are written last, and would survive.
        self.locks.retain(|key, _| *key < start || *key >= end);
        self.deleted_spans.push(span.clone());
        for cf in [LIVE, HISTORY, LOCK] {
            self.ops.push(Op::DeleteRange(cf, start.clone(), end.clone()));
        }
    }

    /// Bytes of keys and values, by which callers limit the size of a batch.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// Number of rows that it sets or removes.
    pub(super) fn rows(&self) -> usize {
        self.ops.len() + self.locks.len()
    }

    /// The encoded keys of its user rows, and their sizes in bytes.
    pub(super) fn user_rows(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.ops.iter().filter_map(|op| match op {
            Op::Put(LIVE | HISTORY, key, value) => {
                Some((key.as_slice(), (key.len() + value.len()) as u64))
            }
            _ => None,
        })
    }

    pub(super) fn deleted_spans(&self) -> &[KeyRange] {
        &self.deleted_spans
    }

    /// The encoded keys and rows that it sets in `live`.
    pub(super) fn live_rows(&self) -> impl Iterator<Item = (&[u8], &[u8])> + Clone {
        self.ops.iter().filter_map(|op| match op {
            Op::Put(LIVE, key, row) => Some((&key[..], &row[..])),
            _ => None,
        })
    }

    /// Frees the rows that it sets, and keeps their keys.
    pub(super) fn free_rows(&mut self) {
        for op in &mut self.ops {
            if let Op::Put(_, _, row) = op {
                *row = Vec::new();
            }
        }
    }

    /// The rows of the batch that will become garbage.
    pub fn garbage(&self) -> Garbage {
        self.garbage
    }

    pub(super) fn to_rocksdb(&self, db: &Database) -> rocksdb::WriteBatch {
        // Batches are large, and would be copied again and again while they grow.
        let bytes = self.bytes + self.rows() * ROW_HEAD_BYTES;
        let mut batch = rocksdb::WriteBatch::with_capacity_bytes(bytes);
        for op in &self.ops {
            match op {
                Op::Put(cf, key, value) => batch.put_cf(db.cf(cf), key, value),
                Op::Delete(cf, key) => batch.delete_cf(db.cf(cf), key),
                Op::DeleteRange(cf, start, end) => {
                    batch.delete_range_cf(db.cf(cf), start, end);
                }
            }
        }
        let lock = db.cf(LOCK);
        // The engine inserts ascending keys faster.
        let mut changes: Vec<_> = self.locks.iter().collect();
        changes.sort_unstable_by_key(|(key, _)| *key);
        for (key, change) in changes {
            match &change.value {
                Some(value) => batch.put_cf(lock, key, value),
                None => batch.delete_cf(lock, key),
            }
        }
        batch
    }
}
