//! What a read has to know of a chunk on disk to skip it. It is far smaller than a column, and stays with the chunk.

use crate::budget::{CacheBudget, SummaryCharge};
use crate::filter::Filters;
use crate::format::ChunkHeader;
use crate::segment::{ColumnLookup, ColumnSegment};
use crate::source::{Consumer, DiskChunk};
use isotherm_plan::batch::{Bounds, Outline};
use isotherm_types::Timestamp;
use std::ops::Range;
use std::sync::Arc;

/// The summary of a chunk. The file of a chunk never changes, so it is never out of date.
pub(crate) struct Summary {
    /// Without patches, the chunk shows all its rows at these timestamps.
    pub times: Range<Timestamp>,
    pub rows: usize,
    /// A segment with neither columns nor deadlines.
    pub fields: ColumnSegment,
    /// Empty in the first format.
    bounds: Vec<Bounds>,
    pub filters: Filters,
    charge: Option<SummaryCharge>,
}

impl Summary {
    fn of(chunk: &dyn DiskChunk, budget: &Arc<CacheBudget>) -> Option<Self> {
        let ChunkHeader { valid_from, rows, mut outline, bounds } = ChunkHeader::of(chunk)?;
        let deadlines = std::mem::take(&mut outline.deadlines);
        let times = valid_from..deadlines.first().map_or(Timestamp::MAX, |(first, _)| *first);
        let of_bounds: usize = bounds.iter().map(Bounds::size_bytes).sum();
        let charge = budget.charge_summary(size_of::<Self>() + outline.size_bytes() + of_bounds);
        budget.share(&mut outline.fields);
        Some(Self { times, rows, fields: outline, bounds, filters: Filters::default(), charge })
    }

    fn skip(
        &self,
        at: Timestamp,
        lookup: &mut ColumnLookup<'_>,
        consumer: &mut impl Consumer,
    ) -> Option<usize> {
        let is_usable = self.times.contains(&at) && !self.bounds.is_empty();
        let positions = lookup.positions(&self.fields).filter(|_| is_usable)?;
        let bounds =
            &|field: usize| positions[field].map_or(Bounds::MISSING, |at| &self.bounds[at]);
        consumer.skip(&[Outline { rows: self.rows, hidden: 0, bounds }]).then_some(self.rows)
    }
}

/// Calls `work` with the summary of a chunk, and keeps that if there is memory for it.
pub(crate) fn with_summary<T>(
    chunk: &dyn DiskChunk,
    budget: &Arc<CacheBudget>,
    work: impl FnOnce(&Summary) -> Option<T>,
) -> Option<T> {
    if let Some(known) = chunk.memo().get() {
        return work(known.downcast_ref()?);
    }
    let summary = Summary::of(chunk, budget)?;
    let result = work(&summary);
    if summary.charge.is_some() {
        // Another read may have been quicker.
        let _ = chunk.memo().set(Box::new(summary));
    }
    result
}

/// Lets the `consumer` skip a whole chunk at `at`. Returns the number of its rows if it has.
pub(crate) fn skip(
    chunk: &dyn DiskChunk,
    (at, lookup): (Timestamp, &mut ColumnLookup<'_>),
    budget: &Arc<CacheBudget>,
    consumer: &mut impl Consumer,
) -> Option<usize> {
    if chunk.may_have_patches() {
        return None;
    }
    with_summary(chunk, budget, |summary| summary.skip(at, lookup, consumer))
}
