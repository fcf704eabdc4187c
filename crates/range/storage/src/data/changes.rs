//! The changes of rows between two timestamps, derived from their versions.
//!
//! A key *changes* at `t` if reads at `t` and at `t - 1` return different versions. So several writes at one timestamp are one
//! change, and a row expires at its deadline whether or not it was swept.

use super::DataSnapshot;
use super::cursor::{Cursor, Item};
use super::database::{HISTORY, LIVE};
use super::raw_snapshot::RawSnapshot;
use super::row::{Kind, RawRow, Row};
use super::versions::cost;
use crate::Result;
use crate::key::{self, bounds, decode_whole};
use isotherm_types::{Key, KeyRange, Timestamp, fault};
use std::ops::ControlFlow;

/// What a change counts beside its key and its values, in bytes.
const CHANGE_BYTES: usize = 96;

/// Which changes are wanted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ChangeWindow {
    /// Only changes above this timestamp. The versions that end above it must not have been collected.
    pub after: Timestamp,
    /// Only changes up to this timestamp.
    pub until: Timestamp,
    /// Only the last change of each key. Its previous row is then the one at `after`.
    pub coalesce: bool,
    /// With the rows before the changes.
    pub with_previous: bool,
    /// Without values.
    pub keys_only: bool,
}

impl ChangeWindow {
    fn contains(&self, ts: Timestamp) -> bool {
        self.after < ts && ts <= self.until
    }
}

/// The change of one key at one timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Key,
    /// The first timestamp at which reads see the change.
    pub ts: Timestamp,
    /// The new row; `None`: the key was deleted, or has expired.
    pub row: Option<Row>,
    /// Whether the key has reached its deadline.
    pub is_expiry: bool,
    /// The row before, if there was one and it was asked for.
    pub previous: Option<Row>,
}

/// The changes of the first keys of a span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changes {
    /// In the order of their keys, and then of their timestamps.
    pub changes: Vec<Change>,
    /// The last key that was examined; `None`: all were.
    pub last: Option<Key>,
    /// Set if that key alone has filled the result: its changes are complete only up to this timestamp.
    pub cut_at: Option<Timestamp>,
}

/// A value, which is visible from `row.ts` to below `end`.
#[derive(Clone)]
struct Version {
    row: Row,
    end: Timestamp,
    /// The size of the value, if `row` lacks it.
    omitted_bytes: usize,
}

struct Reader<'a> {
    snapshot: &'a RawSnapshot,
    span: &'a KeyRange,
    window: ChangeWindow,
    bytes_max: usize,
    history: Option<Cursor<'a>>,
    /// Whether the key that is examined has older versions.
    has_history: bool,
    changes: Vec<Change>,
    /// Also of values that were read and left out.
    bytes: usize,
    cut_at: Option<Timestamp>,
}

impl DataSnapshot {
    /// The changes in `span`, until they have about `bytes_max`, or `spend` breaks. That is called with the cost of each key.
    /// `candidates` are ascending keys of `span` among which all changed ones are; without them, all rows are examined.
    pub fn changes(
        &self,
        span: &KeyRange,
        candidates: Option<&[&[u8]]>,
        window: ChangeWindow,
        bytes_max: usize,
        mut spend: impl FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Changes> {
        let (snapshot, changes) = (&self.raw, Vec::new());
        let mut reader = Reader {
            snapshot,
            span,
            window,
            bytes_max,
            history: None,
            has_history: false,
            changes,
            bytes: 0,
            cut_at: None,
        };
        if let Some(candidates) = candidates {
            for candidate in candidates {
                debug_assert!(span.contains(candidate), "a candidate lies outside of the span");
                let encoded = key::encode(candidate);
                let Some(live) = snapshot.get(LIVE, &encoded)? else { continue };
                if reader.examine(&encoded, &live, &mut spend)?.is_break() {
                    return Ok(reader.finish(Some(Key::copy_from_slice(candidate))));
                }
            }
            return Ok(reader.finish(None));
        }
        let mut rows = snapshot.iterate(LIVE, bounds(span));
        rows.seek_to_first();
        while let Some((encoded, live)) = rows.item() {
            if reader.examine(encoded, live, &mut spend)?.is_break() {
                return Ok(reader.finish(Some(decode_whole(encoded)?.into())));
            }
            rows.next();
        }
        rows.status()?;
        Ok(reader.finish(None))
    }
}

impl<'a> Reader<'a> {
    fn finish(self, last: Option<Key>) -> Changes {
        Changes { changes: self.changes, last, cut_at: self.cut_at }
    }

    /// Adds the changes of one key. Breaks if no further key should follow.
    fn examine(
        &mut self,
        encoded: &[u8],
        stored: &[u8],
        spend: &mut impl FnMut(u64) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>> {
        let (live, window, before) = (RawRow::decode(stored)?, self.window, self.bytes);
        let may_have_changed =
            live.ts > window.after || live.expires_at.is_some_and(|end| window.contains(end));
        self.has_history = may_have_changed && {
            let newest = self.history().first_from(key::history(encoded, Timestamp::MAX))?;
            newest.is_some_and(|(key, _)| key::history_start(key, encoded).is_some())
        };
        if self.has_history || (may_have_changed && live.ts <= window.until) {
            let key = Key::from(decode_whole(encoded)?);
            match window.coalesce {
                true => self.add_last(&key, encoded, live)?,
                false => self.add_all(&key, encoded, live)?,
            }
        }
        let spent = spend(cost(stored.len() + self.bytes - before, may_have_changed));
        Ok(if self.bytes >= self.bytes_max { ControlFlow::Break(()) } else { spent })
    }

    fn add_last(&mut self, key: &Key, encoded: &[u8], live: RawRow<'_>) -> Result<()> {
        let window = self.window;
        let Some(last) = self.latest(encoded, live, window.until, true)? else { return Ok(()) };
        let previous = match window.with_previous {
            true => self.latest(encoded, live, window.after, true)?,
            false => None,
        };
        let previous = previous.filter(|old| old.end > window.after).map(|old| old.row);
        self.bytes += last.omitted_bytes;
        if last.end <= window.until {
            if last.row.ts <= window.after || !fault!(WatchDropsBriefKeys) {
                self.add_removal(key, &last, previous);
            }
        } else {
            self.add(key, last.row.ts, Some(last.row), false, previous);
        }
        Ok(())
    }

    fn add_all(&mut self, key: &Key, encoded: &[u8], live: RawRow<'_>) -> Result<()> {
        let (window, before) = (self.window, self.bytes);
        let mut current = self.latest(encoded, live, window.after, window.with_previous)?;
        loop {
            let next = self.following(encoded, live, current.as_ref())?;
            let start = next.as_ref().map_or(Timestamp::MAX, |next| next.row.ts);
            if let Some(ended) = current.take_if(|current| current.end < start) {
                self.add_removal(key, &ended, Some(ended.row.clone()));
            }
            let Some(next) = next.filter(|_| start <= window.until) else { return Ok(()) };
            if self.bytes - before >= self.bytes_max {
                self.cut_at = Some(Timestamp(start.get() - 1));
                return Ok(());
            }
            let previous = current.map(|replaced| replaced.row);
            self.add(key, start, Some(next.row.clone()), false, previous);
            self.bytes += next.omitted_bytes;
            current = Some(next);
        }
    }

    fn add_removal(&mut self, key: &Key, ended: &Version, previous: Option<Row>) {
        self.add(key, ended.end, None, ended.row.expires_at == Some(ended.end), previous);
    }

    /// Does nothing for a timestamp outside of the window.
    fn add(
        &mut self,
        key: &Key,
        ts: Timestamp,
        row: Option<Row>,
        is_expiry: bool,
        previous: Option<Row>,
    ) {
        if !self.window.contains(ts) {
            return;
        }
        let previous = previous.filter(|_| self.window.with_previous);
        let values: usize = row.iter().chain(&previous).map(|row| row.value.len()).sum();
        self.bytes += CHANGE_BYTES + key.len() + values;
        self.changes.push(Change { key: key.clone(), ts, row, is_expiry, previous });
    }

    /// The last version that begins at or below `at`. It may have ended. `None` also if it has ended before the window.
    fn latest(
        &mut self,
        encoded: &[u8],
        live: RawRow<'_>,
        at: Timestamp,
        with_value: bool,
    ) -> Result<Option<Version>> {
        let with_value = with_value && !self.window.keys_only;
        if live.kind == Kind::Value && live.ts <= at {
            return Ok(newest(live, with_value));
        }
        if !self.has_history {
            return Ok(None);
        }
        older(self.history().first_from(key::history(encoded, at))?, encoded, with_value)
    }

    /// The first version after `current` that begins within the window or later.
    fn following(
        &mut self,
        encoded: &[u8],
        live: RawRow<'_>,
        current: Option<&Version>,
    ) -> Result<Option<Version>> {
        let (after, with_value) = (self.window.after, !self.window.keys_only);
        let from = current.map_or(after, |current| current.row.ts.max(after)).next();
        if live.ts < from {
            return Ok(None);
        }
        if self.has_history && current.is_none_or(|current| current.end < live.ts) {
            // Later versions sort first.
            let found = self.history().last_until(&key::history(encoded, from))?;
            if let Some(version) = older(found, encoded, with_value)? {
                return Ok(Some(version));
            }
        }
        Ok(newest(live, with_value))
    }

    fn history(&mut self) -> &mut Cursor<'a> {
        let (snapshot, span) = (self.snapshot, self.span);
        self.history.get_or_insert_with(|| Cursor::new(snapshot.iterate(HISTORY, bounds(span))))
    }
}

fn version(raw: RawRow<'_>, end: Timestamp, with_value: bool) -> Option<Version> {
    let value = if with_value { raw.value } else { &[] };
    Some(Version {
        row: RawRow { value, ..raw }.visible()?,
        end,
        omitted_bytes: raw.value.len() - value.len(),
    })
}

/// `None` for a tombstone.
fn newest(live: RawRow<'_>, with_value: bool) -> Option<Version> {
    version(live, live.expires_at.unwrap_or(Timestamp::MAX), with_value)
}

/// The version in a row of `history`, if it is one of the key `encoded`.
fn older(found: Option<Item<'_>>, encoded: &[u8], with_value: bool) -> Result<Option<Version>> {
    let Some((key, value)) = found else { return Ok(None) };
    let Some(start) = key::history_start(key, encoded) else { return Ok(None) };
    let raw = RawRow::decode(value)?;
    Ok(version(RawRow { ts: start, ..raw }, raw.ts, with_value))
}
