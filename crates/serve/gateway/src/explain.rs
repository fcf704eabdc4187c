//! What answered a statement.

use isotherm_client::{ColumnWork, RangeWork};
use isotherm_types::RangeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The work of all reads of a statement.
#[derive(Default)]
pub(crate) struct WorkDone {
    pub ranges: BTreeSet<RangeId>,
    pub rows: u64,
    cached_rows: u64,
    /// The part of `cached_rows` whose columns were on disk.
    disk_rows: u64,
    /// Rows that were not read, because the bounds of their columns could not match.
    skipped_rows: u64,
    /// The rows that did not come from columns, by the reason.
    uncached: BTreeMap<String, u64>,
    bytes: u64,
    took: Duration,
    indexed: BTreeSet<RangeId>,
    /// The ranges in which a kept total has answered, and the rows that those stand for.
    kept: BTreeSet<RangeId>,
    kept_rows: u64,
    /// The others, by the reason.
    why_not_kept: BTreeMap<String, BTreeSet<RangeId>>,
    /// The ranges whose rows were read, by the reason.
    scanned: BTreeMap<String, BTreeSet<RangeId>>,
}

impl WorkDone {
    pub fn add(&mut self, (work, columns): (RangeWork, ColumnWork)) {
        self.cached_rows += columns.rows;
        self.disk_rows += columns.disk_rows;
        self.skipped_rows += columns.skipped_rows;
        if !columns.why_not.is_empty() {
            *self.uncached.entry(columns.why_not).or_default() +=
                work.rows.saturating_sub(columns.rows);
        }
        self.kept.extend(columns.kept_rows.map(|_| work.range));
        self.kept_rows += columns.kept_rows.unwrap_or(0);
        if !columns.why_not_kept.is_empty() {
            self.why_not_kept.entry(columns.why_not_kept).or_default().insert(work.range);
        }
        self.ranges.insert(work.range);
        self.rows += work.rows;
        self.bytes += work.bytes;
        self.took += work.took;
        self.indexed.extend(work.indexed.then_some(work.range));
        if !work.why.is_empty() {
            self.scanned.entry(work.why).or_default().insert(work.range);
        }
    }

    /// Topics and texts for `EXPLAIN ANALYZE`.
    pub fn explain(&self, returned: usize, took: Duration) -> Vec<(String, String)> {
        let share = |ranges: &BTreeSet<RangeId>| {
            format!("{} of {} ranges", ranges.len(), self.ranges.len())
        };
        let mut lines = vec![("index", share(&self.indexed))];
        if !self.kept.is_empty() {
            lines.push(("kept", format!("{}, with {} rows", share(&self.kept), self.kept_rows)));
        }
        lines.extend(
            self.scanned.iter().map(|(why, ranges)| ("scan", format!("{}: {why}", share(ranges)))),
        );
        lines.extend(
            self.why_not_kept
                .iter()
                .map(|(why, ranges)| ("not kept", format!("{}: {why}", share(ranges)))),
        );
        lines.push(("columns", format!("{} of {} rows", self.cached_rows, self.rows)));
        if self.disk_rows > 0 {
            lines.push((
                "from disk",
                format!("{} of {} rows in columns", self.disk_rows, self.cached_rows),
            ));
        }
        if self.skipped_rows > 0 {
            lines.push(("skipped", format!("{} rows that cannot match", self.skipped_rows)));
        }
        lines.extend(
            self.uncached
                .iter()
                .map(|(why, rows)| ("storage", format!("{rows} of {} rows: {why}", self.rows))),
        );
        lines.extend([
            ("rows read", self.rows.to_string()),
            ("bytes read", self.bytes.to_string()),
            ("rows returned", returned.to_string()),
            ("time", format!("{took:.1?}; the scan threads worked for {:.1?} together", self.took)),
        ]);
        lines.into_iter().map(|(topic, text)| (topic.to_owned(), text)).collect()
    }
}
