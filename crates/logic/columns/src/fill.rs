//! Collects stored rows for the next chunk.

use crate::rows::Rows;
use crate::source::{Consumer, SnapshotRow};
use isotherm_types::{KeyRange, Timestamp};

/// A chunk ends at this cost of reading it, if its rows are large or mostly deleted.
const COST_MAX: u64 = 4 << 20;

/// The rows of the next chunk. They are the newest versions, because the tail will only have the changes after the snapshot.
#[derive(Default)]
pub(crate) struct Filling {
    pub rows: Rows,
    /// The positions of the rows that are too new for the current read.
    pub too_new: Vec<u16>,
    pub valid_from: Timestamp,
    pub cost: u64,
}

impl Filling {
    /// Adds a row. If a read of `span` at `at` sees an older version of it, that version goes to `consumer` at once.
    pub fn push(
        &mut self,
        row: SnapshotRow<'_>,
        span: &KeyRange,
        at: Timestamp,
        consumer: &mut impl Consumer,
    ) {
        if row.changed_at > at {
            self.too_new.extend(row.newest.map(|_| self.rows.count() as u16));
            if let Some(version) = row.visible.filter(|_| span.contains(row.key)) {
                consumer.row(row.key, version);
            }
        }
        self.push_newest(row);
    }

    pub fn push_newest(&mut self, row: SnapshotRow<'_>) {
        if let Some(version) = row.newest {
            self.rows.push(row.key, version);
        }
        self.valid_from = self.valid_from.max(row.changed_at);
        self.cost += row.cost;
    }

    pub fn is_full(&self, chunk_rows: usize) -> bool {
        self.rows.count() >= chunk_rows || self.cost >= COST_MAX
    }

    /// Gives `consumer` the remaining rows that a read of `span` at `at` sees, one by one.
    pub fn pass_on(&self, span: &KeyRange, at: Timestamp, consumer: &mut impl Consumer) {
        for (row, (key, version)) in (0..).zip(self.rows.iter()) {
            if span.contains(key)
                && version.expires_at.is_none_or(|deadline| deadline > at)
                && self.too_new.binary_search(&row).is_err()
            {
                consumer.row(key, version);
            }
        }
    }

    pub fn clear(&mut self) {
        self.rows.clear();
        *self = Self { rows: std::mem::take(&mut self.rows), ..Self::default() };
    }
}
