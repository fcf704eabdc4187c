//! Deletes many neighbouring rows.
//!
//! Such rows are hardly ever written again soon, and keeping them in the overlay's maps would be a third of the work. So they are
//! read by an iterator, and wait for the engine in a sorted list. An unusual row takes the way of all other writes.

use super::{DeadlineChange, Overlay, Version, write_versions};
use crate::data::DataBatch;
use crate::data::cursor::Cursor;
use crate::data::database::LIVE;
use crate::data::row::Kind;
use crate::{Result, key};
use bytes::Bytes;
use isotherm_types::{Key, RowChange, Timestamp, ValueKind};

/// The delete of a row that the engine has.
pub(super) struct Removed {
    key: Key,
    old: Version,
    ts: Timestamp,
    index: u32,
}

impl Removed {
    fn tombstone(&self) -> Version {
        let (kind, value_kind) = (Kind::Tombstone, ValueKind::String);
        let Self { ts, index, .. } = *self;
        Version { kind, ts, index, expires_at: None, value_kind, value: Bytes::new() }
    }

    pub fn write(self, batch: &mut DataBatch, safe_point: Timestamp) {
        let tombstone = self.tombstone();
        write_versions(batch, &self.key, &[(self.old, self.ts)], &tombstone, safe_point);
    }
}

impl Overlay {
    /// Deletes the rows of `keys` that were written up to `upto`, at the timestamp `ts`. It is fast if the keys are neighbours in
    /// ascending order.
    ///
    /// Returns the number of deleted rows, and the positions of the keys that may still have a row: those with a newer one, those
    /// that `is_spared` names, and those after the values have reached `bytes_max`. Nothing of that depends on what is in memory.
    pub fn remove_all(
        &mut self,
        keys: &[Key],
        upto: Timestamp,
        (ts, index): (Timestamp, u32),
        bytes_max: u64,
        is_spared: impl Fn(&Key) -> bool,
    ) -> Result<(u32, Vec<u32>)> {
        let engine = self.engine.clone();
        let mut options = rocksdb::ReadOptions::default();
        options.fill_cache(false);
        // Otherwise the search for an absent key could pass any number of dropped rows.
        options.set_iterate_upper_bound(
            keys.iter().max().map(|last| key::history_end(&key::encode(last))).unwrap_or_default(),
        );
        let mut stored = Cursor::new(engine.db.raw_iterator_cf_opt(engine.cf(LIVE), options));
        let (mut count, mut left, mut bytes) = (0, Vec::new(), 0);
        for (position, key) in (0..).zip(keys) {
            if bytes >= bytes_max {
                left.push(position);
                continue;
            }
            if is_spared(key) {
                bytes += self.value_bytes(key)?;
                left.push(position);
                continue;
            }
            let is_usual = |old: &Version| {
                old.kind == Kind::Value
                    && old.ts <= upto
                    && old.ts < ts
                    && old.expires_at.is_none_or(|deadline| deadline > ts)
            };
            match self.take_unchanged(key, &mut stored)? {
                Some(Some(old)) if is_usual(&old) => {
                    bytes += old.value.len() as u64;
                    count += 1;
                    self.push_removed(Removed { key: key.clone(), old, ts, index });
                    continue;
                }
                Some(unusual) => self.keep(key, unusual),
                None => {}
            }
            bytes += self.value_bytes(key)?;
            match self.get_at_write(key, ts)? {
                Some(row) if row.ts > upto => left.push(position),
                Some(_) => {
                    self.set(key, None, ts, index)?;
                    count += 1;
                }
                None => {}
            }
        }
        Ok((count, left))
    }

    /// The newest version of a key, which is not in memory afterwards. `None` if it is in memory instead, because the key
    /// has pending writes, or does not follow those of `removed`.
    fn take_unchanged(
        &mut self,
        key: &Key,
        stored: &mut Cursor<'_>,
    ) -> Result<Option<Option<Version>>> {
        if self.removed.last().is_some_and(|last| last.key >= key) {
            if !self.has(key) {
                self.keep(key, read(stored, key)?);
            }
            return Ok(None);
        }
        if let Some((own_key, key_state)) = self.rows.remove_entry(key) {
            if key_state.changed {
                self.rows.insert(own_key, key_state);
                return Ok(None);
            }
            self.memory.0 -= key_state.memory(key);
            return Ok(Some(key_state.current));
        }
        if let Some(key_state) = self.unused.remove(key) {
            self.memory.1 -= key_state.memory(key);
            return Ok(Some(key_state.current));
        }
        read(stored, key).map(Some)
    }

    fn push_removed(&mut self, removed: Removed) {
        let Removed { key, old, ts, .. } = &removed;
        self.bytes += 2 * key.len() + old.value.len();
        if let Some(changes) = &mut self.changes {
            changes.push(RowChange {
                key: key.clone(),
                ts: *ts,
                old: Some(old.value.clone()),
                new: None,
                old_kind: old.value_kind,
                new_kind: ValueKind::String,
                expires_at: None,
            });
        }
        if old.expires_at.is_some() {
            self.deadline_changes.push(DeadlineChange {
                key: key.clone(),
                old: old.expires_at,
                new: None,
            });
        }
        if let Some(count) = &mut self.count {
            count.change(*ts, -1);
        }
        self.removed.push(removed);
    }

    /// The tombstone of a key of `removed`.
    pub(super) fn tombstone_of(&self, key: &[u8]) -> Option<Version> {
        let at = self.removed.binary_search_by(|removed| removed.key[..].cmp(key)).ok()?;
        Some(self.removed[at].tombstone())
    }
}

fn read(stored: &mut Cursor<'_>, key: &[u8]) -> Result<Option<Version>> {
    let found = stored.first_from(key::encode(key))?;
    let found = found.filter(|(found, _)| key::with_encoded(key, |wanted| wanted == *found));
    found.map(|(_, row)| Version::decode(row)).transpose()
}
