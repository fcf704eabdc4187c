//! Pending writes over the data engine, which later operations and log entries read through.

mod removal;
#[cfg(test)]
mod removal_tests;

use super::database::LIVE;
use super::row::{Kind, RawRow, Row};
use super::row_memory::RowMemory;
use super::{DataBatch, DataEngine, RowCount};
use crate::{Result, key};
use bytes::Bytes;
use foldhash::HashMap;
use isotherm_types::{Key, RowChange, Timestamp, ValueKind};
use removal::Removed;
use std::collections::hash_map::Entry;
use std::convert::Infallible;

/// Memory that a row takes beside its key and its value, roughly, in bytes.
const ROW_BYTES: usize = 200;

/// Length up to which the list of changed keys keeps its memory.
const CHANGED_KEPT: usize = 1024;
/// The table of rows shrinks if it has space for more than this many times its rows.
const SPARSE_FACTOR: usize = 8;
/// Rows that are read beyond this size, before the next write, bypass the block cache. They would be in memory twice.
const CACHED_READ_BYTES_MAX: usize = 4 << 20;
/// A value counts as garbage in `live` if it is more than this many times as large as what replaces it.
const MUCH_SMALLER: usize = 8;

/// Pending writes over the data engine.
///
/// Rules (each has a test in `tests.rs`): an overwritten value moves to `history`, with the new version's
/// timestamp as its end; a version whose start equals its end is not written; tombstones never enter
/// `history`; overwriting a tombstone or deleting an absent key writes no history row; only the final
/// version of each key is written.
///
/// Timestamps never fall for one key, but they can from one key to the next. A write first deletes an expired value
/// at its deadline, so no version in `history` ends after its deadline (`expiry_tests.rs`).
///
/// Newest versions that were read or written stay in memory afterwards, as far as the node has memory for them:
/// most keys that are written are written again soon, and a lookup in the engine costs more than everything else
/// that a write needs. They match the engine as long as there is no other writer of these keys. A new row stays only from its
/// second write on: most are events that never change, and would displace the counters.
pub struct Overlay {
    engine: DataEngine,
    /// Rows that were used since [`Overlay::age`] was last called, all rows with pending writes among them.
    rows: HashMap<Key, KeyState>,
    /// Rows that were not used since then.
    unused: HashMap<Key, KeyState>,
    /// Keys with pending writes.
    changed: Vec<Key>,
    /// Pending deletes that precede all other pending writes of their keys, ascending.
    removed: Vec<Removed>,
    /// Size of the pending writes.
    bytes: usize,
    /// Size of the rows that were read since the pending writes were last taken.
    read_bytes: usize,
    /// Size of the largest value that was set since this was last taken.
    largest_set: usize,
    /// Memory of `rows` and of `unused`.
    memory: (usize, usize),
    share: RowMemory,
    /// Changes of rows since they were last taken; `None`: they are not recorded.
    changes: Option<Vec<RowChange>>,
    /// Changes of deadlines since they were last taken.
    deadline_changes: Vec<DeadlineChange>,
    /// `None` until the state of the range is known.
    count: Option<RowCount>,
}

/// A row got a deadline, lost it, or has another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadlineChange {
    /// Key of the row. It can be a part of a much larger message: copy it to keep it.
    pub key: Key,
    /// The deadline before; `None` also if there was no row.
    pub old: Option<Timestamp>,
    /// The deadline afterwards; `None` also if the row was deleted.
    pub new: Option<Timestamp>,
}

struct KeyState {
    current: Option<Version>,
    changed: bool,
    /// Whether the key had no version when it was read.
    is_new: bool,
    history: Vec<(Version, Timestamp)>,
}

impl KeyState {
    fn deadline(&self) -> Option<Timestamp> {
        self.current.as_ref()?.expires_at
    }

    fn visible(&self) -> Option<Row> {
        self.current.as_ref()?.visible()
    }

    fn memory(&self, key: &[u8]) -> usize {
        key.len() + self.current.as_ref().map_or(0, |version| version.value.len()) + ROW_BYTES
    }
}

#[derive(Clone)]
struct Version {
    kind: Kind,
    ts: Timestamp,
    index: u32,
    expires_at: Option<Timestamp>,
    value_kind: ValueKind,
    value: Bytes,
}

impl Version {
    fn decode(bytes: &[u8]) -> Result<Self> {
        let RawRow { kind, ts, index, expires_at, value_kind, value } = RawRow::decode(bytes)?;
        let value = Bytes::copy_from_slice(value);
        Ok(Self { kind, ts, index, expires_at, value_kind, value })
    }

    fn encode(&self, ts: Timestamp) -> Vec<u8> {
        let Self { kind, index, expires_at, value_kind, .. } = *self;
        RawRow { kind, ts, index, expires_at, value_kind, value: &self.value }.encode()
    }

    fn visible(&self) -> Option<Row> {
        (self.kind == Kind::Value).then(|| Row {
            value: self.value.clone(),
            kind: self.value_kind,
            ts: self.ts,
            index: self.index,
            expires_at: self.expires_at,
        })
    }
}

/// What the memory of an [`Overlay`] says about a key at a timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InMemory {
    /// The visible version; `None`: there is none.
    Known(Option<Row>),
    /// The engine has what is visible.
    InEngine,
    /// An older version is visible, which may be among the pending writes.
    Pending,
}

impl Overlay {
    /// An overlay without pending writes.
    pub fn new(engine: &DataEngine) -> Self {
        Self {
            engine: engine.clone(),
            rows: HashMap::default(),
            unused: HashMap::default(),
            removed: Vec::new(),
            changed: Vec::new(),
            bytes: 0,
            read_bytes: 0,
            largest_set: 0,
            memory: (0, 0),
            share: engine.row_memory(),
            changes: None,
            deadline_changes: Vec::new(),
            count: None,
        }
    }

    /// The number of rows, which learns of every change. `None` until the state of the range is known.
    pub fn count_mut(&mut self) -> &mut Option<RowCount> {
        &mut self.count
    }

    /// Number of rows, the pending writes included, if it is known.
    pub fn row_count(&self) -> Option<u64> {
        self.count.as_ref()?.rows()
    }

    /// From now on each change of a row is recorded, or none.
    pub fn record_changes(&mut self, is_recording: bool) {
        if self.changes.is_some() != is_recording {
            self.changes = is_recording.then(Vec::new);
        }
    }

    /// Takes the recorded changes, in their order.
    pub fn take_changes(&mut self) -> Vec<RowChange> {
        self.changes.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Takes the changes of deadlines, in their order. They are always recorded.
    #[inline]
    pub fn take_deadline_changes(&mut self) -> Vec<DeadlineChange> {
        std::mem::take(&mut self.deadline_changes)
    }

    /// Takes the size of the largest value that was set, in bytes.
    #[inline]
    pub fn take_largest_set(&mut self) -> usize {
        std::mem::take(&mut self.largest_set)
    }

    /// Reads many keys at once into memory, for later reads.
    pub fn prefetch<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) -> Result<()> {
        // The operations of a transaction often name a key several times in a row.
        let mut last = None;
        let is_wanted = |key: &&'a [u8]| last.replace(*key) != Some(*key) && !self.has(key);
        let mut wanted: Vec<&[u8]> = keys.filter(is_wanted).collect();
        if wanted.is_empty() {
            return Ok(());
        }
        wanted.sort_unstable();
        wanted.dedup();
        let encoded: Vec<Vec<u8>> = wanted.iter().map(|k| key::encode(k)).collect();
        let engine = self.engine.clone();
        let mut options = rocksdb::ReadOptions::default();
        options.fill_cache(self.read_bytes <= CACHED_READ_BYTES_MAX);
        let found =
            engine.db.batched_multi_get_cf_opt(engine.cf(LIVE), encoded.iter(), true, &options);
        for (user_key, row) in wanted.into_iter().zip(found) {
            let current = row?.map(|bytes| Version::decode(&bytes)).transpose()?;
            self.keep(user_key, current);
        }
        Ok(())
    }

    /// Whether the newest version of a key is in memory. If so, it is among the used ones afterwards.
    fn has(&mut self, user_key: &[u8]) -> bool {
        if self.rows.contains_key(user_key) {
            return true;
        }
        if let Some(tombstone) = self.tombstone_of(user_key) {
            self.keep(user_key, Some(tombstone));
            return true;
        }
        let Some((key, key_state)) = self.unused.remove_entry(user_key) else { return false };
        let bytes = key_state.memory(&key);
        self.memory = (self.memory.0 + bytes, self.memory.1 - bytes);
        self.rows.insert(key, key_state);
        true
    }

    fn keep(&mut self, user_key: &[u8], current: Option<Version>) {
        let key_state =
            KeyState { is_new: current.is_none(), current, changed: false, history: Vec::new() };
        let bytes = key_state.memory(user_key);
        self.read_bytes += bytes - ROW_BYTES;
        self.memory.0 += bytes;
        self.rows.insert(Key::copy_from_slice(user_key), key_state);
    }

    fn key_state(&mut self, user_key: &[u8]) -> Result<&mut KeyState> {
        if !self.has(user_key) {
            let row = self.engine.db.get_pinned_cf(self.engine.cf(LIVE), key::encode(user_key))?;
            let current = row.map(|bytes| Version::decode(&bytes)).transpose()?;
            self.keep(user_key, current);
        }
        Ok(self.rows.get_mut(user_key).expect("inserted above"))
    }

    /// What `read` finds in the state of a key. Nearly every key was read ahead, and `key_state` would look it up twice.
    #[inline]
    fn look<T>(&mut self, user_key: &[u8], read: impl FnOnce(&KeyState) -> T) -> Result<T> {
        match self.rows.get(user_key) {
            Some(key_state) => Ok(read(key_state)),
            None => Ok(read(self.key_state(user_key)?)),
        }
    }

    /// The newest version, pending writes included, whatever its deadline; `None` for a tombstone.
    pub fn get(&mut self, user_key: &[u8]) -> Result<Option<Row>> {
        self.look(user_key, KeyState::visible)
    }

    /// The newest version as a write at `ts` finds it: an expired one is deleted first, as by [`Overlay::expire`].
    pub fn get_at_write(&mut self, user_key: &Key, ts: Timestamp) -> Result<Option<Row>> {
        let row = self.look(user_key, KeyState::visible)?;
        if row.as_ref().and_then(|row| row.expires_at).is_some_and(|deadline| deadline <= ts) {
            return self.expire(user_key, ts).map(|_| None);
        }
        Ok(row)
    }

    /// Deletes a row at its deadline, if that is at or below `now`. Returns whether it did. The key must not be
    /// written below that deadline afterwards.
    pub fn expire(&mut self, user_key: &Key, now: Timestamp) -> Result<bool> {
        match self.key_state(user_key)?.deadline() {
            Some(deadline) if deadline <= now => {
                self.set(user_key, None, deadline, 0).map(|()| true)
            }
            _ => Ok(false),
        }
    }

    /// What is known without the engine about a key at `at`, or about its newest version, whatever its deadline.
    pub fn in_memory(&self, user_key: &[u8], at: Option<Timestamp>) -> InMemory {
        let Some(key_state) = self.rows.get(user_key) else {
            return match self.tombstone_of(user_key) {
                Some(tombstone) if at.is_none_or(|at| at >= tombstone.ts) => InMemory::Known(None),
                _ => InMemory::InEngine,
            };
        };
        match &key_state.current {
            Some(newest) if at.is_some_and(|at| newest.ts > at) => match key_state.changed {
                true => InMemory::Pending,
                false => InMemory::InEngine,
            },
            Some(Version { expires_at: Some(deadline), .. }) if at >= Some(*deadline) => {
                InMemory::Known(None)
            }
            newest => InMemory::Known(newest.as_ref().and_then(Version::visible)),
        }
    }

    /// Size of the newest value in bytes, pending writes included; 0 if there is none.
    pub fn value_bytes(&mut self, user_key: &[u8]) -> Result<u64> {
        self.look(user_key, |key_state| {
            let current = key_state.current.as_ref();
            current.filter(|v| v.kind == Kind::Value).map_or(0, |v| v.value.len() as u64)
        })
    }

    /// Sets a string without a deadline, or removes it (`None`).
    #[inline]
    pub fn set(
        &mut self,
        user_key: &Key,
        value: Option<Bytes>,
        ts: Timestamp,
        index: u32,
    ) -> Result<()> {
        self.replace(user_key, value, ValueKind::String, None, ts, index)
    }

    /// Sets a value, its type and its deadline. With a deadline at or below `ts`, it removes the value at `ts` instead.
    #[inline]
    pub fn set_typed(
        &mut self,
        user_key: &Key,
        value: Bytes,
        kind: ValueKind,
        expires_at: Option<Timestamp>,
        ts: Timestamp,
        index: u32,
    ) -> Result<()> {
        match expires_at {
            Some(deadline) if deadline <= ts => self.set(user_key, None, ts, index),
            _ => self.replace(user_key, Some(value), kind, expires_at, ts, index),
        }
    }

    /// Every change of a row passes through here, or through `removal.rs`. Only a value has a deadline, which is above `ts`.
    fn replace(
        &mut self,
        user_key: &Key,
        value: Option<Bytes>,
        value_kind: ValueKind,
        expires_at: Option<Timestamp>,
        ts: Timestamp,
        index: u32,
    ) -> Result<()> {
        let is_recording = self.changes.is_some();
        // Nearly every key was read ahead, and `key_state` would look it up twice.
        let key_state = match self.rows.get_mut(&user_key[..]) {
            Some(key_state) => key_state,
            None => self.key_state(user_key)?,
        };
        let old_deadline = key_state.deadline();
        // A write exactly at the deadline ends the old version there by itself.
        if let Some(deadline) = old_deadline.filter(|deadline| *deadline < ts) {
            self.replace(user_key, None, ValueKind::String, None, deadline, 0)?;
            return self.replace(user_key, value, value_kind, expires_at, ts, index);
        }
        let old = key_state.current.take_if(|old| old.kind == Kind::Value);
        if value.is_none() && old.is_none() {
            return Ok(());
        }
        let change = is_recording.then(|| RowChange {
            key: user_key.clone(),
            ts,
            old: old.as_ref().map(|old| old.value.clone()),
            new: value.clone(),
            old_kind: old.as_ref().map_or(ValueKind::String, |old| old.value_kind),
            new_kind: value_kind,
            expires_at,
        });
        let added = i64::from(value.is_some()) - i64::from(old.is_some());
        let kind = if value.is_some() { Kind::Value } else { Kind::Tombstone };
        let version =
            Version { kind, ts, index, expires_at, value_kind, value: value.unwrap_or_default() };
        let (new_len, old_len) = (version.value.len(), old.as_ref().map_or(0, |v| v.value.len()));
        key_state.current = Some(version);
        let is_first = !std::mem::replace(&mut key_state.changed, true);
        let mut bytes = user_key.len() + new_len;
        if let Some(old) = old {
            assert!(old.ts <= ts, "a version at {ts} cannot replace a newer one at {}", old.ts);
            if old.ts < ts {
                bytes += user_key.len() + old_len;
                // Most keys are replaced once, and the first push would make space for four versions.
                if key_state.history.is_empty() {
                    key_state.history.reserve_exact(1);
                }
                key_state.history.push((old, ts));
            }
        }
        self.memory.0 = self.memory.0 + new_len - old_len;
        self.bytes += bytes;
        self.largest_set = self.largest_set.max(new_len);
        if is_first {
            self.changed.push(user_key.clone());
        }
        if let Some(changes) = &mut self.changes {
            changes.extend(change);
        }
        if old_deadline != expires_at {
            let key = user_key.clone();
            self.deadline_changes.push(DeadlineChange { key, old: old_deadline, new: expires_at });
        }
        if let Some(count) = &mut self.count {
            count.change(ts, added);
        }
        Ok(())
    }

    /// Approximate size of the pending writes in bytes.
    pub fn pending_bytes(&self) -> usize {
        self.bytes
    }

    /// Approximate size of the pending writes, and of the rows read since they were last taken, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes + self.read_bytes
    }

    /// Whether the ranges of the node together use all memory for rows, pending writes included.
    pub fn is_memory_exhausted(&mut self) -> bool {
        let pending = self.bytes + (self.changed.len() + self.removed.len()) * ROW_BYTES;
        self.share.set(self.memory.0 + self.memory.1 + pending);
        self.share.left() == 0
    }

    /// Moves all pending writes into `batch`, in the order of their keys: the engine inserts neighbours faster than
    /// scattered rows.
    pub fn drain_into(&mut self, batch: &mut DataBatch) {
        let Ok(()) = self.drain_with(batch, |_| Ok::<(), Infallible>(()));
    }

    /// As [`Overlay::drain_into`], and calls `after_key` with the batch after each key. After an error the overlay must not be used.
    pub(super) fn drain_with<E>(
        &mut self,
        batch: &mut DataBatch,
        mut after_key: impl FnMut(&mut DataBatch) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.changed.sort_unstable();
        let safe_point = self.engine.safe_point();
        for row in std::mem::take(&mut self.removed) {
            row.write(batch, safe_point);
            after_key(batch)?;
        }
        for user_key in self.changed.drain(..) {
            let Entry::Occupied(mut row) = self.rows.entry(user_key) else {
                unreachable!("a changed key is in use")
            };
            let KeyState { current, is_new, history, .. } = row.get();
            let newest = current.as_ref().expect("a changed key has a version");
            write_versions(batch, row.key(), history, newest, safe_point);
            if *is_new && history.is_empty() {
                let (key, key_state) = row.remove_entry();
                self.memory.0 -= key_state.memory(&key);
            } else {
                let key_state = row.get_mut();
                (key_state.changed, key_state.is_new, key_state.history) =
                    (false, false, Vec::new());
            }
            after_key(batch)?;
        }
        self.changed.shrink_to(CHANGED_KEPT);
        // The new rows of a large entry leave an empty table of megabytes, which no pool counts.
        if self.rows.capacity() > SPARSE_FACTOR * self.rows.len().max(CHANGED_KEPT) {
            self.rows.shrink_to(CHANGED_KEPT);
        }
        (self.bytes, self.read_bytes) = (0, 0);
        self.age();
        Ok(())
    }

    /// Forgets the rows that were not used since the last time, if the others take more than half of the memory that
    /// is left for all ranges. So busy ranges share the memory equally, and one alone gets half of it
    /// (Choudhury and Hahne, "Dynamic queue length thresholds", 1998). Called without pending writes.
    fn age(&mut self) {
        self.share.set(self.memory.0 + self.memory.1);
        if self.memory.0 > self.share.left() / 2 {
            self.unused = std::mem::take(&mut self.rows);
            self.memory = (0, self.memory.0);
            self.share.set(self.memory.1);
        }
        // A single large entry.
        if self.share.left() == 0 {
            self.forget();
        }
    }

    /// Forgets all rows in memory. There must be no pending writes.
    pub fn forget(&mut self) {
        assert!(
            self.changed.is_empty() && self.removed.is_empty(),
            "pending writes cannot be forgotten"
        );
        (self.rows, self.unused, self.changed) = Default::default();
        self.memory = (0, 0);
        self.share.set(0);
    }
}

/// Adds the `newest` version of a key to `batch`, and the versions that it has replaced, each with its end.
fn write_versions(
    batch: &mut DataBatch,
    user_key: &[u8],
    history: &[(Version, Timestamp)],
    newest: &Version,
    safe_point: Timestamp,
) {
    let encoded = key::encode(user_key);
    if let Some((old, _)) = history.first()
        && newest.value.len() * MUCH_SMALLER < old.value.len()
    {
        batch.note_hidden(encoded.len() + old.value.len());
    }
    for (old, end) in history {
        // Otherwise the next compaction would drop it. So a late delete needs no disk space.
        if *end > safe_point {
            batch.put_history(key::history(&encoded, old.ts), old.encode(*end));
        }
    }
    let row = newest.encode(newest.ts);
    match newest.kind {
        Kind::Value => batch.put_live(encoded, row),
        Kind::Tombstone => batch.put_tombstone(encoded, row),
    }
}
