//! Scans of a span in key order, at one timestamp.

use super::cursor::Cursor;
use super::database::HISTORY;
use super::live_rows::LiveRows;
use super::raw_snapshot::RawSnapshot;
use super::row::{RawRow, Row};
use super::versions::{cost, version_at};
use crate::Result;
use crate::key::{bounds, decode_whole};
use bytes::Bytes;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::ops::ControlFlow;

/// Result of a step of a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scanned {
    /// A visible row.
    Row(Key, Row),
    /// The scan was stopped by its caller at this key, which is not visible.
    Stopped(Key),
    /// There are no more rows.
    End,
}

/// Iterates over the visible rows of a span. A scan of current data reads exactly one row per key, however
/// often keys were overwritten. Only keys that were written after the timestamp need a lookup in `history`.
pub struct MvccScan<'a> {
    snapshot: &'a RawSnapshot,
    span: KeyRange,
    at: Timestamp,
    /// Rows with a deadline up to this are not visible.
    expired_upto: Timestamp,
    keys_only: bool,
    live: LiveRows<'a>,
    history: Option<Cursor<'a>>,
}

impl<'a> MvccScan<'a> {
    pub(super) fn new(
        snapshot: &'a RawSnapshot,
        span: &KeyRange,
        at: Timestamp,
        expired_upto: Timestamp,
        live: LiveRows<'a>,
        keys_only: bool,
    ) -> Self {
        let span = span.clone();
        Self { snapshot, span, at, expired_upto, keys_only, live, history: None }
    }

    /// Returns the next visible row. `spend` is called with the cost of each examined row, visible or not.
    /// If it breaks at a row that is not visible, the scan stops there.
    pub fn next_within(
        &mut self,
        mut spend: impl FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Scanned> {
        while let Some(((key, value), live)) = self.live.row()? {
            let has_sought = live.ts > self.at;
            let read = value.len();
            let row = if live.is_expired(self.expired_upto) {
                None
            } else if live.ts <= self.at {
                let value = if self.keys_only { &[][..] } else { live.value };
                RawRow { value, ..live }.visible()
            } else {
                let history = self.history.get_or_insert_with(|| {
                    Cursor::new(self.snapshot.iterate(HISTORY, bounds(&self.span)))
                });
                version_at(history, key, self.at)?
            };
            let older = row.as_ref().filter(|_| has_sought).map_or(0, |row| row.value.len());
            let is_over = spend(cost(read + older, has_sought)).is_break();
            let key = match row {
                None if !is_over => None,
                _ => Some(Key::from(decode_whole(key)?)),
            };
            self.live.step();
            match (key, row) {
                (Some(key), Some(mut row)) => {
                    if self.keys_only {
                        row.value = Bytes::new();
                    }
                    return Ok(Scanned::Row(key, row));
                }
                (Some(key), None) => return Ok(Scanned::Stopped(key)),
                (None, _) => {}
            }
        }
        Ok(Scanned::End)
    }
}

impl Iterator for MvccScan<'_> {
    type Item = Result<(Key, Row)>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.next_within(|_| ControlFlow::Continue(())) {
            Ok(Scanned::Row(key, row)) => Some(Ok((key, row))),
            Ok(Scanned::Stopped(_) | Scanned::End) => None,
            Err(error) => Some(Err(error)),
        }
    }
}
