//! Visits the rows of a span without copying them.

use super::cursor::Cursor;
use super::database::{HISTORY, LIVE};
use super::row::{Kind, RawRow};
use super::snapshot::DataSnapshot;
use super::versions::{cost, raw_version_at};
use crate::Result;
use crate::key::{self, bounds};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind, boundary};
use rocksdb::ReadOptions;
use std::ops::ControlFlow;

/// An examined row.
#[derive(Debug, Clone, Copy)]
pub struct Visited<'a> {
    /// Key of the row.
    pub key: &'a [u8],
    /// Value at the timestamp of the visit; `None` if the row is not visible.
    pub value: Option<&'a [u8]>,
    /// Type of that value. It has no meaning without one.
    pub kind: ValueKind,
    /// Deadline of that value.
    pub expires_at: Option<Timestamp>,
    /// When that value was written.
    pub written_at: Timestamp,
    /// When the row was last written or deleted.
    pub changed_at: Timestamp,
    /// Value, type and deadline since then, expired or not; `None` after a delete.
    pub newest: Option<(&'a [u8], ValueKind, Option<Timestamp>)>,
    /// Cost of examining the row, in units of one byte read.
    pub cost: u64,
}

impl DataSnapshot {
    /// Calls `see` for every examined row of `span` in key order, visible at `at` or not, until it breaks. One
    /// deleted row can stand for a run of them.
    /// Returns the key at which it broke. `is_large` keeps the blocks out of the cache, because rows that
    /// are read once must not evict rows that are read often.
    pub fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        is_large: bool,
        see: impl FnMut(Visited<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>> {
        self.visit_versions(span, at, self.expired_upto(at), is_large, see)
    }

    /// Like a large [`Self::visit`] of the newest versions, expired or not, to find their [`Visited::expires_at`].
    /// Rows without a deadline are visited too, so that `see` can count their cost.
    pub fn deadlines(
        &self,
        span: &KeyRange,
        see: impl FnMut(Visited<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>> {
        self.visit_versions(span, Timestamp::MAX, Timestamp::ZERO, true, see)
    }

    /// The deadline of the newest version of a row, whether it has expired or not.
    pub fn deadline(&self, key: &[u8]) -> Result<Option<Timestamp>> {
        let Some(stored) = self.raw.get(LIVE, &key::encode(key))? else { return Ok(None) };
        let row = RawRow::decode(&stored)?;
        Ok(row.expires_at.filter(|_| row.kind == Kind::Value))
    }

    fn visit_versions(
        &self,
        span: &KeyRange,
        at: Timestamp,
        expired_upto: Timestamp,
        is_large: bool,
        mut see: impl FnMut(Visited<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>> {
        let mut live = self.live_rows(span, at, false, options(is_large));
        let mut history: Option<Cursor<'_>> = None;
        let mut unescaped = Vec::new();
        while let Some(((encoded, bytes), row)) = live.row()? {
            let changed_at = row.ts;
            let newest =
                (row.kind == Kind::Value).then_some((row.value, row.value_kind, row.expires_at));
            let visible =
                |row: RawRow<'_>| row.kind == Kind::Value && !row.is_expired(expired_upto);
            let step = if row.ts <= at {
                let value = visible(row).then_some(row.value);
                let kind = row.value_kind;
                let expires_at = value.and(row.expires_at);
                let key = key::borrow(encoded, &mut unescaped)?;
                see(Visited {
                    key,
                    value,
                    kind,
                    expires_at,
                    written_at: changed_at,
                    changed_at,
                    newest,
                    cost: cost(bytes.len(), false),
                })
            } else {
                let history = history.get_or_insert_with(|| {
                    Cursor::new(self.raw.iterate_with(HISTORY, bounds(span), options(is_large)))
                });
                let row = raw_version_at(history, encoded, at)?.filter(|row| visible(*row));
                let value = row.map(|row| row.value);
                let kind = row.map_or(ValueKind::String, |row| row.value_kind);
                let expires_at = row.and_then(|row| row.expires_at);
                let read = bytes.len() + value.map_or(0, <[u8]>::len);
                let key = key::borrow(encoded, &mut unescaped)?;
                see(Visited {
                    key,
                    value,
                    kind,
                    expires_at,
                    written_at: row.map_or(changed_at, |row| row.ts),
                    changed_at,
                    newest,
                    cost: cost(read, true),
                })
            };
            if step.is_break() {
                return Ok(Some(Key::copy_from_slice(key::borrow(encoded, &mut unescaped)?)));
            }
            live.step();
        }
        Ok(None)
    }

    /// Keys that split `span` into about `parts` parts whose newest rows are equally large on disk. Returns fewer keys, or none,
    /// if there is too little data on disk.
    pub fn cuts(&self, span: &KeyRange, parts: usize) -> Result<Vec<Key>> {
        let (Some(first), Some(last)) = (self.edge(span, true)?, self.edge(span, false)?) else {
            return Ok(Vec::new());
        };
        // Keys are compared by the eight bytes after their common prefix.
        let shared = first.iter().zip(&last).take_while(|(a, b)| a == b).count();
        let number = |key: &[u8]| {
            let mut bytes = [0; 8];
            let rest = &key[shared..];
            let len = rest.len().min(8);
            bytes[..len].copy_from_slice(&rest[..len]);
            u64::from_be_bytes(bytes)
        };
        let (low, high) = (number(&first), number(&last));
        let key_at = |number: u64| Key::from([&first[..shared], &number.to_be_bytes()].concat());
        let size_to = |number: u64| match KeyRange::new(first.clone(), key_at(number)) {
            Ok(span) => self.raw.live_size(&span),
            Err(_) => 0,
        };
        let whole = size_to(high);
        let mut cuts = Vec::new();
        for part in 1..parts as u64 {
            let wanted = whole / parts as u64 * part;
            let (mut below, mut above) = (low, high);
            while below < above {
                let middle = below + (above - below) / 2;
                if size_to(middle) < wanted { below = middle + 1 } else { above = middle }
            }
            let cut = key_at(below);
            if wanted > 0
                && cut > *span.start()
                && span.is_before_end(&cut)
                && cuts.last() < Some(&cut)
            {
                cuts.push(cut);
            }
        }
        Ok(cuts)
    }

    /// A key that about halves `span` by size on disk, if possible without dividing the keys of a prefix.
    pub fn middle(&self, span: &KeyRange) -> Result<Option<Key>> {
        let Some(cut) = self.cuts(span, 2)?.pop() else { return Ok(None) };
        let whole = self.raw.live_size(span).max(1) as f64;
        let share_below = |key: &Key| match KeyRange::new(span.start().clone(), key.clone()) {
            Ok(below) => self.raw.live_size(&below) as f64 / whole,
            Err(_) => 0.0,
        };
        let first_from = |key: &Key| {
            let rest = KeyRange::new(key.clone(), span.end().clone()).ok()?;
            self.edge(&rest, true).ok().flatten()
        };
        // The cut is computed, and only stored keys show where the separators are.
        let near =
            first_from(&cut).and_then(|key| boundary::near_middle(&key, share_below, first_from));
        Ok(near.or(Some(cut)))
    }

    /// The first or the last key of a span, visible or not.
    fn edge(&self, span: &KeyRange, is_first: bool) -> Result<Option<Key>> {
        let mut live = self.raw.iterate(LIVE, bounds(span));
        if is_first {
            live.seek_to_first()
        } else {
            live.seek_to_last()
        }
        let key = live.key().map(key::decode_whole).transpose()?;
        live.status()?;
        Ok(key.map(Key::from))
    }
}

fn options(is_large: bool) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.fill_cache(!is_large);
    // RocksDB increases the readahead up to this size by itself. Seeks within a cached span need none.
    options.set_readahead_size(if is_large { 2 << 20 } else { 0 });
    options
}
