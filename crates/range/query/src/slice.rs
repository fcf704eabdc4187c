//! One slice of a part: its first rows, as many as a time budget allows.

use crate::results::{Folded, Work};
use crate::{Part, SliceBudget};
use isotherm_aggregate::{AggregateError, Job, JobFold};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Instant;

/// A read of the first rows of a part.
pub struct Slice {
    /// What is still to be read.
    pub part: Part,
    /// Timestamp to read at.
    pub at: Timestamp,
    pub(crate) aggregate: Arc<Job>,
}

impl Slice {
    /// Begins to fold the rows of this slice.
    pub fn fold<'s, 'b>(&'s self, budget: &'s mut SliceBudget<'b>) -> SliceFold<'s, 'b> {
        SliceFold {
            span: &self.part.span,
            fold: self.aggregate.fold(),
            budget,
            started: Instant::now(),
            rows: 0,
            bytes: 0,
            error: None,
        }
    }
}

/// Folds rows in place, without a copy of them.
pub struct SliceFold<'s, 'b> {
    span: &'s KeyRange,
    fold: JobFold<'s>,
    budget: &'s mut SliceBudget<'b>,
    started: Instant,
    rows: u64,
    bytes: u64,
    error: Option<AggregateError>,
}

impl SliceFold<'_, '_> {
    /// Takes the next examined row. `value`: at the timestamp of the slice, `None` if the row is not visible.
    /// `cost`: of examining the row, in units of one byte read. Breaks when the slice must end.
    #[inline]
    pub fn see(&mut self, key: &[u8], value: Option<&[u8]>, cost: u64) -> ControlFlow<()> {
        self.see_typed(key, value, ValueKind::String, None, cost)
    }

    /// As [`Self::see`], with the type and the deadline of the visible version.
    #[inline]
    pub fn see_typed(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        kind: ValueKind,
        expires_at: Option<Timestamp>,
        cost: u64,
    ) -> ControlFlow<()> {
        if let Some(value) = value {
            self.rows += 1;
            self.bytes += (key.len() + value.len()) as u64;
            let wants_more = self.fold.push(key, value, kind, expires_at);
            if !matches!(wants_more, Ok(true)) {
                self.error = wants_more.err();
                return ControlFlow::Break(());
            }
        }
        self.budget.spend(cost)
    }

    /// The result of the slice, which ended with the row `last`. `None`: its whole span was read.
    pub fn finish(self, last: Option<Key>) -> SliceResult {
        let partial = match self.error.map_or_else(|| self.fold.finish(), Err) {
            Ok(partial) => partial,
            Err(error) => return SliceResult(Err(error)),
        };
        let (covered, rest) = match last.filter(|_| !partial.is_complete()) {
            None => (self.span.clone(), None),
            Some(last) => split_after(self.span, &last),
        };
        let (rows, bytes, took) = (self.rows, self.bytes, self.started.elapsed());
        let work = Work { rows, bytes, took, ..Work::default() };
        SliceResult(Ok((Folded { covered, partial, work }, rest)))
    }
}

/// What a slice has read, and the rest of its span.
pub struct SliceResult(pub(crate) Result<(Folded, Option<KeyRange>), AggregateError>);

impl SliceResult {
    /// The work that was done; `None` if a row has no result under the query, which ends the query.
    pub fn work(&self) -> Option<&Work> {
        self.0.as_ref().ok().map(|(folded, _)| &folded.work)
    }
}

/// Splits `span` after the key `last`; `None`: nothing is left.
fn split_after(span: &KeyRange, last: &Key) -> (KeyRange, Option<KeyRange>) {
    let next = KeyRange::point(last).end().clone();
    match span.split_at(std::slice::from_ref(&next)) {
        Some(mut parts) => {
            let rest = parts.pop();
            (parts.pop().unwrap_or_else(|| span.clone()), rest)
        }
        // `last` is the last possible key of the span.
        None => (span.clone(), None),
    }
}
