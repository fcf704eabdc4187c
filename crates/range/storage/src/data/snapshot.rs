//! Consistent snapshots of the data engine, with MVCC reads.

use super::chunks::ChunkStore;
use super::cursor::Cursor;
use super::database::{Database, HISTORY, LIVE, LOCAL, LOCK};
use super::deleted_runs::DeletedRuns;
use super::export::SnapshotExport;
use super::live_rows::LiveRows;
use super::raw_snapshot::RawSnapshot;
use super::row::{Kind, RawRow, Row};
use super::scan::MvccScan;
use super::versions::version_at;
use crate::key::{self, LocalKey, bounds};
use crate::{Result, StorageError};
use isotherm_types::{Key, KeyRange, RangeId, Timestamp};
use rocksdb::{DBIterator, ReadOptions};
use std::path::Path;
use std::sync::Arc;
use xxhash_rust::xxh3::Xxh3;

/// A hash over the newest values of a span, expired or not, and over its intents and transaction records.
///
/// Excludes older versions and tombstones: each node drops them at a different time, and there is no safe
/// point that every replica has certainly not passed when it computes the checksum. The newest values must
/// be equal on all replicas at the same applied index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checksum {
    /// xxh3 over the raw keys and rows of the values in `live`, and then of `lock`, in order.
    pub hash: u64,
    /// Number of values in the hash, without the rows of `lock`.
    pub rows: u64,
}

/// A row of `lock`: the user key, the bytes after it, and the value.
pub type LockRow = (Key, Vec<u8>, Vec<u8>);

/// Decodes the rows of an iterator over `lock`.
pub(super) fn decode_locks(rows: DBIterator<'_>) -> impl Iterator<Item = Result<LockRow>> {
    rows.map(|row| {
        let (encoded, value) = row?;
        let (user_key, len) = key::decode(&encoded)?;
        Ok((Key::from(user_key), encoded[len..].to_vec(), value.into_vec()))
    })
}

/// A consistent snapshot of the engine. It owns its data, so it can be sent to other threads and kept.
pub struct DataSnapshot {
    pub(super) raw: RawSnapshot,
    shows_expired: bool,
    /// With the value of their clock.
    deleted_runs: (Arc<DeletedRuns>, u64),
    pub(super) chunks: (Arc<ChunkStore>, u64),
}

impl DataSnapshot {
    pub(super) fn new(db: Database, runs: Arc<DeletedRuns>, chunks: Arc<ChunkStore>) -> Self {
        let clocks = (runs.clock(), chunks.clock());
        Self {
            raw: RawSnapshot::new(db),
            shows_expired: false,
            deleted_runs: (runs, clocks.0),
            chunks: (chunks, clocks.1),
        }
    }

    /// The rows of `live` in `span`, for a read at `at`.
    pub(super) fn live_rows(
        &self,
        span: &KeyRange,
        at: Timestamp,
        is_reversed: bool,
        options: ReadOptions,
    ) -> LiveRows<'_> {
        let (runs, clock) = &self.deleted_runs;
        LiveRows::new(
            self.raw.iterate_with(LIVE, bounds(span), options),
            (runs, *clock),
            at,
            is_reversed,
        )
    }

    /// Makes reads ignore deadlines, so that a row is visible until its deletion is written. Indexes and the number of
    /// rows need that, because they subtract the row only then.
    pub fn with_expired(mut self) -> Self {
        self.shows_expired = true;
        self
    }

    /// The highest deadline that hides a row from a read at `at`.
    pub(super) fn expired_upto(&self, at: Timestamp) -> Timestamp {
        if self.shows_expired { Timestamp::ZERO } else { at }
    }

    /// Approximate size of a span on disk in bytes.
    pub fn approximate_size(&self, span: &KeyRange) -> u64 {
        self.raw.approximate_size(span)
    }

    /// Reads `key` at `at`, or its newest version, whatever its deadline.
    pub fn get(&self, key: &[u8], at: Option<Timestamp>) -> Result<Option<Row>> {
        key::with_encoded(key, |encoded| self.get_encoded(encoded, at))
    }

    fn get_encoded(&self, encoded: &[u8], at: Option<Timestamp>) -> Result<Option<Row>> {
        let found = self.raw.get(LIVE, encoded)?;
        let Some(bytes) = found else { return Ok(None) };
        let live = RawRow::decode(&bytes)?;
        match at {
            Some(at) if live.ts > at => {
                let bounds = key::history(encoded, at)..key::history_end(encoded);
                version_at(&mut Cursor::new(self.raw.iterate(HISTORY, bounds)), encoded, at)
            }
            Some(at) if live.is_expired(self.expired_upto(at)) => Ok(None),
            _ => Ok(live.visible()),
        }
    }

    /// Scans a span in key order, at `at`.
    pub fn scan(
        &self,
        span: &KeyRange,
        at: Timestamp,
        reverse: bool,
        keys_only: bool,
    ) -> MvccScan<'_> {
        let live = self.live_rows(span, at, reverse, ReadOptions::default());
        MvccScan::new(&self.raw, span, at, self.expired_upto(at), live, keys_only)
    }

    /// The rows of `lock` in a span, ascending by user key and then by suffix.
    pub fn locks(&self, span: &KeyRange) -> Result<Vec<LockRow>> {
        decode_locks(self.raw.rows(LOCK, bounds(span))).collect()
    }

    /// Reads a `local` row.
    pub fn local(&self, key: &LocalKey) -> Result<Option<Vec<u8>>> {
        Ok(self.raw.get(LOCAL, &key.encode())?.map(|row| row.to_vec()))
    }

    /// The deduplication rows of `origin` above `above`, ascending.
    pub fn dedup_rows(
        &self,
        origin: RangeId,
        above: Timestamp,
    ) -> impl Iterator<Item = Result<(Timestamp, Vec<u8>)>> + '_ {
        let bounds = LocalKey::dedup_from(origin, Timestamp(above.get().saturating_add(1)));
        self.raw.rows(LOCAL, bounds).map(|row| {
            let (key, value) = row?;
            let ts = key.last_chunk::<8>();
            let ts = ts.ok_or_else(|| StorageError::corrupt("local key", "wrong length"))?;
            Ok((Timestamp(u64::from_be_bytes(*ts)), value.into_vec()))
        })
    }

    /// Computes the checksum of a span.
    pub fn checksum(&self, span: &KeyRange) -> Result<Checksum> {
        let mut hash = Xxh3::new();
        let mut add = |key: &[u8], value: &[u8]| {
            hash.update(&(key.len() as u32).to_be_bytes());
            hash.update(key);
            hash.update(&(value.len() as u32).to_be_bytes());
            hash.update(value);
        };
        let mut rows = 0;
        let mut it = self.raw.iterate(LIVE, bounds(span));
        it.seek_to_first();
        while let Some((key, value)) = it.item() {
            if RawRow::decode(value)?.kind == Kind::Value {
                add(key, value);
                rows += 1;
            }
            it.next();
        }
        it.status()?;
        // Without a separator, so that a span without such rows has the same checksum in every release.
        for row in self.raw.rows(LOCK, bounds(span)) {
            let (key, value) = row?;
            add(&key, &value);
        }
        Ok(Checksum { hash: hash.digest(), rows })
    }

    /// Writes the rows of a span into files, one per step of the iterator. The caller deletes them.
    pub fn export<'a>(
        &'a self,
        span: &KeyRange,
        dir: &Path,
        file_bytes_max: u64,
    ) -> SnapshotExport<'a> {
        SnapshotExport::new(&self.raw, span, dir, file_bytes_max)
    }
}
