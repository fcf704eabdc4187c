//! Where the rows of a query come from.

use crate::{Part, Repeatable, ScanReason, Slice, SliceResult};
use futures::stream::{self, BoxStream, StreamExt};
use isotherm_aggregate::{Partial, Query};
use isotherm_plan::batch::Field;
use isotherm_totals::{FoundTotal, KeptAnswer, MissReason};
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::time::Duration;

/// What an index has of a part.
pub struct Indexed<P = Partial> {
    /// Aggregates of disjoint spans.
    pub known: Vec<(KeyRange, P)>,
    /// The spans whose rows have to be read.
    pub rest: Vec<KeyRange>,
    /// Why they have to be read.
    pub why: Option<ScanReason>,
}

impl Indexed {
    /// Spans whose aggregate cannot be converted have to be read too.
    pub(crate) fn convert<P>(self, convert: impl Fn(Partial) -> Option<P>) -> Indexed<P> {
        let mut converted = Indexed { known: Vec::new(), rest: self.rest, why: self.why };
        for (span, partial) in self.known {
            match convert(partial) {
                Some(partial) => converted.known.push((span, partial)),
                None => {
                    converted.rest.push(span);
                    converted.why = Some("the index lacks a number or a group for some rows");
                }
            }
        }
        converted
    }
}

/// What a query would take from cached columns.
pub struct ColumnRead<'a> {
    /// The range that may have them.
    pub range: RangeId,
    /// The columns.
    pub fields: &'a [Field],
    /// Timestamp to read at.
    pub at: Timestamp,
}

/// The ranges that can be read on this node.
pub trait RowSource: Send + Sync + 'static {
    /// Why a part of a range cannot be read here.
    type Error: std::error::Error + Send + Sync + 'static;

    /// Number of slices that are read at the same time.
    fn threads(&self) -> usize;

    /// Confirms the leaders of all `parts` together, so that their reads at `at` do not each wait for a quorum. Yields every part
    /// when that has ended for its range, whether it has succeeded or not.
    fn confirm_leaders(&self, parts: Vec<Part>, _at: Timestamp) -> BoxStream<'_, Part> {
        stream::iter(parts).boxed()
    }

    /// Divides a large span, so that its parts can be read in parallel. Each part has about `part_bytes`, but
    /// there are at most as many parts as threads. Rows that are `cached` are read much faster.
    fn divide(
        &self,
        cached: Option<ColumnRead<'_>>,
        span: KeyRange,
        part_bytes: u64,
    ) -> impl Future<Output = Vec<KeyRange>> + Send;

    /// Whether the first rows of `span` are cached for a query with this `weight`, its work per row.
    fn begins_in_columns(&self, read: ColumnRead<'_>, weight: usize, span: &KeyRange) -> bool;

    /// Reads a part from an index, as far as there is one.
    fn read_index(
        &self,
        part: &Part,
        at: Timestamp,
        aggregate: &Query,
        timeout: Duration,
    ) -> impl Future<Output = Result<Result<Indexed, ScanReason>, Self::Error>> + Send;

    /// The kept total that can answer a query over `part`.
    fn find_total(&self, part: &Part, query: &Repeatable) -> Result<FoundTotal, MissReason>;

    /// Advances a total that was found to the timestamp of its query.
    fn read_total(
        &self,
        part: &Part,
        found: (FoundTotal, Timestamp),
        timeout: Duration,
    ) -> impl Future<Output = Result<Result<KeptAnswer, MissReason>, Self::Error>> + Send;

    /// Notes that a query has read `rows` rows of `part`, because no index and no total has answered it.
    fn note_scanned(&self, part: &Part, query: &Repeatable, rows: u64);

    /// Reads the first rows of a slice, by [`Slice::read`]. Runs outside of the async threads, within a time budget
    /// that is spent at once when the returned future is dropped.
    fn read_slice(
        &self,
        slice: Slice,
        timeout: Duration,
    ) -> impl Future<Output = Result<SliceResult, Self::Error>> + Send;
}
