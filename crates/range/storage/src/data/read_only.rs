//! The data engine's files without their process.

use super::database::{LIVE, LOCK};
use super::engine::{DataEngine, DataOptions};
use super::raw_snapshot::within;
use super::row::{Kind, RawRow};
use super::snapshot::{LockRow, decode_locks};
use crate::Result;
use crate::key::{LocalKey, bounds, decode_whole};
use bytes::Bytes;
use isotherm_types::{Key, KeyRange, RangeId, Timestamp, ValueKind};
use rocksdb::{IteratorMode, ReadOptions};
use std::path::Path;

/// Few blocks are read, and each only once.
const CACHE_BYTES: usize = 8 << 20;

/// The rows of all ranges as the last flush left them.
pub struct ReadOnlyData(DataEngine);

/// The newest version of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRow {
    /// Key of the row.
    pub key: Key,
    /// Timestamp of the write.
    pub ts: Timestamp,
    /// Value that was written; `None` for a tombstone.
    pub value: Option<Bytes>,
    /// Type of the value.
    pub kind: ValueKind,
    /// Deadline of the value.
    pub expires_at: Option<Timestamp>,
}

impl ReadOnlyData {
    /// Opens the engine in `dir`; `None` if nothing was ever written there. The caller makes sure that no
    /// process writes to it.
    pub fn open(dir: &Path) -> Result<Option<Self>> {
        if !dir.join("CURRENT").exists() {
            return Ok(None);
        }
        let options = DataOptions { block_cache_bytes: CACHE_BYTES, ..DataOptions::default() };
        Ok(Some(Self(DataEngine::open_read_only(dir, &options)?)))
    }

    /// All ranges that have a descriptor in the engine.
    pub fn local_ranges(&self) -> Result<Vec<RangeId>> {
        self.0.local_ranges()
    }

    /// Reads a `local` row.
    pub fn local(&self, key: &LocalKey) -> Result<Option<Vec<u8>>> {
        self.0.local(key)
    }

    /// The first `count` rows of `lock` in `span`.
    pub fn first_locks(&self, span: &KeyRange, count: usize) -> Result<Vec<LockRow>> {
        let options = within(bounds(span), ReadOptions::default());
        let rows = self.0.db.iterator_cf_opt(self.0.cf(LOCK), options, IteratorMode::Start);
        decode_locks(rows).take(count).collect()
    }

    /// The rows of `span` in key order, tombstones included, read one at a time.
    pub fn rows(&self, span: &KeyRange) -> impl Iterator<Item = Result<StoredRow>> + use<'_> {
        let std::ops::Range { start, end } = bounds(span);
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(start);
        options.set_iterate_upper_bound(end);
        let mut rows = self.0.db.raw_iterator_cf_opt(self.0.cf(LIVE), options);
        rows.seek_to_first();
        let mut is_over = false;
        std::iter::from_fn(move || {
            if is_over {
                return None;
            }
            let found = rows.item().map(|(key, row)| StoredRow::decode(key, row));
            // Also after an error.
            is_over = !rows.valid();
            if is_over {
                return rows.status().err().map(|error| Err(error.into()));
            }
            rows.next();
            found
        })
    }
}

impl StoredRow {
    fn decode(key: &[u8], row: &[u8]) -> Result<Self> {
        let RawRow { kind, ts, value, value_kind, expires_at, .. } = RawRow::decode(row)?;
        let value = (kind == Kind::Value).then(|| Bytes::copy_from_slice(value));
        Ok(Self { key: decode_whole(key)?.into(), ts, value, kind: value_kind, expires_at })
    }
}
