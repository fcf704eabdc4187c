//! Iterates over `live`, and seeks past the runs of tombstones that earlier scans have found.

use super::cursor::Item;
use super::deleted_runs::{DeletedRuns, ROWS_MIN, Skip, after};
use super::row::{Kind, RawRow};
use crate::Result;
use isotherm_types::Timestamp;
use rocksdb::DBRawIterator;

/// Number of consecutive tombstones between two searches for a known run.
const SEARCH_EVERY: u64 = 4;

pub(super) struct LiveRows<'a> {
    rows: DBRawIterator<'a>,
    is_reversed: bool,
    stretch: Stretch<'a>,
    /// Where the next step leads, if not to the next row.
    target: Option<Vec<u8>>,
}

/// The consecutive tombstones up to the current row.
struct Stretch<'a> {
    runs: &'a DeletedRuns,
    /// The clock of `runs` when the snapshot was taken.
    clock: u64,
    at: Timestamp,
    count: u64,
    /// The bound at which it begins in the direction of the scan, and its last key.
    bound: Option<Vec<u8>>,
    last: Vec<u8>,
    newest: Timestamp,
}

impl Stretch<'_> {
    fn end(&mut self, is_reversed: bool) {
        if let Some(bound) = self.bound.take().filter(|_| self.count >= ROWS_MIN) {
            let keys =
                if is_reversed { self.last.clone()..bound } else { bound..after(&self.last) };
            self.runs.note(keys, self.count, self.newest, self.clock);
        }
        (self.count, self.newest) = (0, Timestamp::ZERO);
    }

    /// Adds a tombstone. Returns the run that it lies in, if the scan should skip that.
    fn add(&mut self, key: &[u8], ts: Timestamp, is_reversed: bool) -> Option<Skip> {
        (self.count, self.newest) = (self.count + 1, self.newest.max(ts));
        if self.count < SEARCH_EVERY {
            return None;
        }
        self.bound.get_or_insert_with(|| if is_reversed { after(key) } else { key.to_vec() });
        key.clone_into(&mut self.last);
        let is_due = self.count.is_multiple_of(SEARCH_EVERY);
        let skip = is_due.then(|| self.runs.around(key, self.at, self.clock))??;
        self.end(is_reversed);
        Some(skip)
    }
}

impl<'a> LiveRows<'a> {
    /// Begins at the first of `rows` in its direction. `clock` is that of their snapshot, which is read at `at`.
    pub fn new(
        mut rows: DBRawIterator<'a>,
        (runs, clock): (&'a DeletedRuns, u64),
        at: Timestamp,
        is_reversed: bool,
    ) -> Self {
        if is_reversed {
            rows.seek_to_last()
        } else {
            rows.seek_to_first()
        }
        let stretch = Stretch {
            runs,
            clock,
            at,
            count: 0,
            bound: None,
            last: Vec::new(),
            newest: Timestamp::ZERO,
        };
        Self { rows, is_reversed, stretch, target: None }
    }

    /// The current row, as it is stored and decoded. Call it once for each step. A tombstone can stand for a run of them, and
    /// then has the timestamp of the newest.
    #[inline]
    pub fn row(&mut self) -> Result<Option<(Item<'_>, RawRow<'_>)>> {
        let Some((key, stored)) = self.rows.item() else {
            self.rows.status()?;
            return Ok(None);
        };
        let mut row = RawRow::decode(stored)?;
        if row.kind == Kind::Tombstone {
            if let Some(Skip { keys, newest }) = self.stretch.add(key, row.ts, self.is_reversed) {
                (row.ts, self.target) =
                    (newest, Some(if self.is_reversed { keys.start } else { keys.end }));
            }
        } else if self.stretch.count > 0 || self.stretch.bound.is_some() {
            self.stretch.end(self.is_reversed);
        }
        Ok(Some(((key, stored), row)))
    }

    #[inline]
    pub fn step(&mut self) {
        match self.target.take() {
            None if self.is_reversed => self.rows.prev(),
            None => self.rows.next(),
            Some(target) => self.skip_to(target),
        }
    }

    fn skip_to(&mut self, target: Vec<u8>) {
        if self.is_reversed {
            self.rows.seek_for_prev(&target);
            if self.rows.key() == Some(&target) {
                self.rows.prev();
            }
        } else {
            self.rows.seek(&target);
        }
        // So the next run adjoins this one.
        self.stretch.bound = Some(target);
    }
}

impl Drop for LiveRows<'_> {
    fn drop(&mut self) {
        self.stretch.end(self.is_reversed);
    }
}
