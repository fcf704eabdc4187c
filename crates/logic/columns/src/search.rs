//! Scans the stored rows of a declared table in key order, and passes over those that its plan cannot accept (ADR 0083).

use crate::cache::ReadTicket;
use crate::check;
use crate::filter::needed_fields;
use crate::read::{CHUNK_COST, ReadOutcome, SKIP_COST, SMALLEST_PART};
use crate::source::{Consumer, DiskChunk, RowSnapshot, SnapshotRow};
use crate::summary::with_summary;
use isotherm_plan::Selection;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::ops::ControlFlow;

/// A scan looks at one key in this number, and seeks if two in a row belong to one run of other keys. A seek costs about as
/// much as the rows between them.
const SCAN_STRIDE: usize = 16;
/// The same for the sample of a span, which has to see how long the runs of other keys are.
const SAMPLE_STRIDE: usize = 128;
/// Most keys of a sample.
const SAMPLE_KEYS: usize = 2048;
/// A table is sparse if it has at most one in this number of the keys of a sample.
const SPARSE_SHARE: usize = 16;

/// One scan of a snapshot.
pub struct Search<'a, S, C> {
    /// Lets it use the chunks on disk.
    pub ticket: Option<&'a ReadTicket>,
    /// The snapshot.
    pub stored: &'a S,
    /// Timestamp to read at.
    pub at: Timestamp,
    /// What every accepted row meets.
    pub selection: &'a Selection,
    /// Whether every chunk that is skipped is compared with the stored rows.
    pub verifies: bool,
    /// Gets the rows.
    pub consumer: &'a mut C,
    /// What was done so far.
    pub outcome: ReadOutcome,
}

/// Like [`RowSnapshot::visit`], but seeks past long runs of keys that do not belong to the table.
fn visit_table<S: RowSnapshot>(
    (stored, at): (&S, Timestamp),
    (selection, stride): (&Selection, usize),
    span: &KeyRange,
    mut see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
) -> Result<Option<Key>, S::Error> {
    let mut left = Some(span.clone());
    while let Some(span) = left {
        let (mut count, mut candidate, mut seeks) = (0, None, false);
        let stopped = stored.visit(&span, at, |row| {
            see(row)?;
            count += 1;
            if count % stride == 0 {
                let next = selection.next_candidate(row.key);
                seeks = next.is_some() && next == candidate;
                candidate = next;
            }
            if seeks { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        let Some(next) = candidate.filter(|_| seeks) else { return Ok(stopped) };
        left = KeyRange::new(next, span.end().clone()).ok().filter(|own| !own.start().is_empty());
    }
    Ok(None)
}

impl ReadTicket {
    /// Whether the first rows of a table lie among far more rows of others, so that seeking is quicker than reading columns.
    pub fn is_sparse<S: RowSnapshot>(
        &self,
        stored: &S,
        span: &KeyRange,
        selection: &Selection,
    ) -> Result<bool, S::Error> {
        // A table can be dense within one customer, and sparse across them.
        let shared = span.start().iter().zip(span.end()).take_while(|(a, b)| a == b);
        let table = (selection.shape(), shared.filter(|(byte, _)| **byte == b'/').count());
        if self.cache.is_dense(table, &self.budget) {
            return Ok(false);
        }
        let (mut keys, mut own) = (0, 0);
        visit_table((stored, Timestamp::MAX), (selection, SAMPLE_STRIDE), span, |row| {
            keys += 1;
            own += usize::from(selection.has_key(row.key));
            let is_decided = keys == SAMPLE_KEYS || own * SPARSE_SHARE > SAMPLE_KEYS;
            if is_decided { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        let is_sparse = keys >= 2 * SAMPLE_STRIDE && own * SPARSE_SHARE <= keys;
        if !is_sparse {
            self.cache.note_dense(table, &self.budget);
        }
        Ok(is_sparse)
    }

    /// Asks for the chunks on disk by which a search of `span` skips rows, unless a slice shows that they would not help: it
    /// has left no `rest` after few rows, or has `found` several rows for each chunk.
    pub fn want_filters(
        &self,
        (span, rest): (&KeyRange, Option<&KeyRange>),
        selection: &Selection,
        (outcome, found): (&ReadOutcome, usize),
    ) {
        let rows = outcome.scanned_rows + outcome.skipped_rows + outcome.filtered_rows;
        let are_few = rows < (self.budget.chunk_rows.div_ceil(SMALLEST_PART) * found.max(1)) as u64;
        if selection.is_search() && (rest.is_some() || !are_few) {
            let fields = selection.equalities.iter().flat_map(|own| needed_fields(&own.searched));
            self.cache.want(span, &Vec::from_iter(fields), 0, &self.budget);
        }
    }
}

impl<S: RowSnapshot, C: Consumer> Search<'_, S, C> {
    /// Reads the beginning of `span` until the consumer breaks, and returns the rest.
    pub fn run(&mut self, mut span: KeyRange) -> Result<Option<KeyRange>, S::Error> {
        let (stored, ticket) = (self.stored, self.ticket.filter(|_| self.selection.is_search()));
        loop {
            let chunk = ticket.and_then(|_| stored.disk_chunk(&span));
            let (part, chunk) = match chunk {
                Some(chunk) if chunk.span().start() > span.start() => {
                    (KeyRange::new(span.start().clone(), chunk.span().start().clone()).ok(), None)
                }
                Some(chunk) => (chunk.span().intersect(&span), Some(chunk)),
                None => (None, None),
            };
            let part = part.unwrap_or_else(|| span.clone());
            let unread = match ticket.zip(chunk) {
                Some((ticket, chunk)) if self.skips(&*chunk, ticket)? => {
                    self.patches(&*chunk, &part)
                }
                _ => Some(part.clone()),
            };
            if let Some(unread) = unread
                && let Some(last) = self.scan(&unread)?
            {
                return Ok(span.after(&last));
            }
            match span.beyond(&part) {
                Some(rest) if self.consumer.spend(SKIP_COST).is_continue() => span = rest,
                rest => return Ok(rest),
            }
        }
    }

    fn take(&mut self, row: SnapshotRow<'_>) -> ControlFlow<()> {
        self.outcome.count(&row);
        if let Some(version) = row.visible {
            self.consumer.row(row.key, version);
        }
        self.consumer.spend(row.cost)
    }

    /// Returns the key at which the consumer broke.
    fn scan(&mut self, span: &KeyRange) -> Result<Option<Key>, S::Error> {
        visit_table((self.stored, self.at), (self.selection, SCAN_STRIDE), span, |row| {
            self.take(row)
        })
    }

    /// Reads the rows of `part` that have changed since the chunk was built. Returns what is left to scan if that fails.
    fn patches(&mut self, chunk: &dyn DiskChunk, part: &KeyRange) -> Option<KeyRange> {
        let mut last = Vec::new();
        let read = chunk.patches(part, self.at, &mut |row| {
            row.key.clone_into(&mut last);
            // The consumer breaks again after the chunk.
            let _ = self.take(row);
        });
        match read {
            Some(()) => None,
            None if last.is_empty() => Some(part.clone()),
            None => part.after(&last),
        }
    }

    /// Whether the plan accepts none of the rows that a chunk was built with.
    fn skips(&mut self, chunk: &dyn DiskChunk, ticket: &ReadTicket) -> Result<bool, S::Error> {
        let (Self { selection, at, consumer, outcome, .. }, budget) = (&mut *self, &ticket.budget);
        let filtered_rows = outcome.filtered_rows;
        let rows = with_summary(chunk, budget, |summary| {
            let newest = Some(summary.times.start).filter(|newest| newest <= at)?;
            let (all, filters) = (|| selection.equalities.iter(), &summary.filters);
            let is_ruled_out = selection.written_after.is_some_and(|after| newest <= after)
                || all().any(|own| filters.rule_out(own) == Some(true))
                || all().filter(|own| filters.rule_out(own).is_none()).any(|own| {
                    let result = filters.add((chunk, &summary.fields), own, budget);
                    if result.is_some() {
                        outcome.filtered_rows += summary.rows as u64;
                        let _ = consumer.spend(CHUNK_COST);
                    }
                    result == Some(true)
                });
            is_ruled_out.then_some(summary.rows)
        });
        let Some(rows) = rows else { return Ok(false) };
        if self.verifies && check::equals_rows(chunk, self.stored)? != Some(true) {
            return Ok(false);
        }
        if self.outcome.filtered_rows == filtered_rows {
            self.outcome.skipped_rows += rows as u64;
        }
        Ok(true)
    }
}
