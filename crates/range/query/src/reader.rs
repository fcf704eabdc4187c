//! Reads the parts of a query slice by slice.

use crate::gather::blocking;
use crate::limits::{
    INDEX_GROUPS, INDEX_READS, PARALLEL_BYTES, PIECE_BYTES, SEND_EVERY, SLICE_TIMEOUT,
};
use crate::metrics as names;
use crate::results::{Folded, Piece, Work};
use crate::{Indexed, Part, Query, QueryError, RowSource, ScanReason, Slice};
use futures::future::join_all;
use futures::{StreamExt, stream};
use isotherm_aggregate::{Job, JobPartial};
use isotherm_types::{KeyRange, Timestamp};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{Semaphore, mpsc};

/// Reads one query and gives its results to a channel. Stops when the channel is closed.
pub struct Reader<S: RowSource> {
    source: Arc<S>,
    aggregate: Arc<Job>,
    at: Timestamp,
    no_index: bool,
    pieces: mpsc::Sender<Piece<S::Error>>,
    /// Limits the spans that are read at the same time: each keeps its unsent partial in memory.
    reads: Semaphore,
}

impl<S: RowSource> Reader<S> {
    /// Reads all parts of `query`.
    pub async fn read_all(source: Arc<S>, query: Query, pieces: mpsc::Sender<Piece<S::Error>>) {
        let Query { aggregate, at, no_index, parts } = query;
        let threads = source.threads().max(1);
        let reader =
            Self { source, aggregate, at, no_index, pieces, reads: Semaphore::new(threads) };
        // Reads from indexes mostly wait for a check of the leadership. Groups take memory until they are sent.
        let grouped = reader.aggregate.index_queries().iter().find(|query| query.is_grouped());
        let groups = grouped.map_or(1, |query| query.groups_max());
        let at_once =
            if no_index { threads } else { (INDEX_GROUPS / groups).min(INDEX_READS).max(threads) };
        let work = stream::iter(parts).map(|part| reader.read_part(part));
        work.buffer_unordered(at_once).for_each(|()| std::future::ready(())).await;
    }

    /// The first answer of an index to a query that the job can use.
    async fn ask_indexes(
        &self,
        part: &Part,
    ) -> Result<Result<Indexed<JobPartial>, ScanReason>, QueryError<S::Error>> {
        let mut first_reason = None;
        for (at, query) in self.aggregate.index_queries().iter().enumerate() {
            let answer = self
                .source
                .read_index(part, self.at, query, SLICE_TIMEOUT)
                .await
                .map_err(QueryError::Read)?;
            let Ok(indexed) = answer.inspect_err(|why| first_reason = first_reason.or(Some(*why)))
            else {
                continue;
            };
            let job = self.aggregate.clone();
            let is_large = matches!(*job, Job::Select(..))
                && indexed.known.iter().any(|(_, partial)| partial.is_slow_to_merge());
            let convert = move || Ok(Ok(indexed.convert(|partial| job.of_index(at, partial))));
            return if is_large { blocking(convert).await } else { convert() };
        }
        Ok(Err(first_reason.unwrap_or("no index can answer such a query")))
    }

    /// Reads what indexes have of a part. Returns the rest, whose rows have to be read, and why.
    async fn read_index(&self, part: Part) -> (Vec<Part>, Option<ScanReason>) {
        let indexed = match self.no_index {
            true => Ok(Err("a scan was requested")),
            false => self.ask_indexes(&part).await,
        };
        let Part { range, version, span } = part;
        let Indexed { known, rest, why } = match indexed {
            Ok(Err(why)) => Indexed { known: Vec::new(), rest: vec![span], why: Some(why) },
            Ok(Ok(indexed)) => indexed,
            Err(error) => {
                let result = Err(error);
                let _ = self.pieces.send(Piece { range, result }).await;
                return (Vec::new(), None);
            }
        };
        match (known.is_empty(), rest.is_empty()) {
            (true, _) => metrics::counter!(names::PARTS, "by" => "scan").increment(1),
            (false, true) => metrics::counter!(names::PARTS, "by" => "index").increment(1),
            (false, false) => metrics::counter!(names::PARTS, "by" => "edge").increment(1),
        }
        for (covered, partial) in known {
            let work = Work { indexed: true, ..Work::default() };
            let folded = Folded { covered, partial, work };
            if self.pieces.send(Piece { range, result: Ok(folded) }).await.is_err() {
                return (Vec::new(), None);
            }
        }
        (rest.into_iter().map(|span| Part { range, version, span }).collect(), why)
    }

    /// Reads a part of one range: what an index has, and then the rows of the rest.
    async fn read_part(&self, part: Part) {
        let (rest, why) = self.read_index(part).await;
        join_all(rest.into_iter().map(|part| self.read_all_rows(part, why))).await;
    }

    /// Reads all rows of a part; if it is large, several pieces of it at the same time.
    async fn read_all_rows(&self, part: Part, why: Option<ScanReason>) {
        let Part { range, version, span } = part;
        let spans = if self.aggregate.is_paged() {
            vec![span]
        } else {
            let cached_in = (!self.no_index && self.aggregate.columns().is_some()).then_some(range);
            self.source.divide(cached_in, span, PARALLEL_BYTES).await
        };
        let reads =
            spans.into_iter().map(|span| self.read_piece(Part { range, version, span }, why));
        join_all(reads).await;
    }

    /// Reads a span slice by slice.
    async fn read_piece(&self, piece: Part, why: Option<ScanReason>) {
        let Ok(_permit) = self.reads.acquire().await else { return };
        let Part { range, version, span } = piece;
        let mut left = Some(span);
        let mut sum: Option<Folded> = None;
        let mut since = Instant::now();
        while let Some(span) = left.take() {
            let extended = match self.read_slice(Part { range, version, span }).await {
                Ok((mut folded, rest)) => {
                    left = rest;
                    folded.work.why = why;
                    self.extend(&mut sum, folded).await
                }
                Err(error) => Err(error),
            };
            let bytes = sum.as_ref().map_or(0, |sum| sum.partial.size_bytes());
            let is_due = left.is_none() || since.elapsed() >= SEND_EVERY || bytes >= PIECE_BYTES;
            // The rows that were read before an error are still sent.
            if (is_due || extended.is_err())
                && let Some(folded) = sum.take()
            {
                since = Instant::now();
                if self.pieces.send(Piece { range, result: Ok(folded) }).await.is_err() {
                    return;
                }
            }
            if let Err(error) = extended {
                let _ = self.pieces.send(Piece { range, result: Err(error) }).await;
                return;
            }
            if self.pieces.is_closed() {
                return;
            }
        }
    }

    /// Reads the first slice of a part; returns its result and the rest of the span.
    async fn read_slice(
        &self,
        part: Part,
    ) -> Result<(Folded, Option<KeyRange>), QueryError<S::Error>> {
        let slice =
            Slice { part, at: self.at, no_index: self.no_index, aggregate: self.aggregate.clone() };
        let read = self.source.read_slice(slice, SLICE_TIMEOUT).await.map_err(QueryError::Read)?;
        let (folded, rest) = read.0.map_err(QueryError::Aggregate)?;
        metrics::counter!(names::SCANNED_ROWS).increment(folded.work.rows);
        metrics::counter!(names::COLUMN_ROWS).increment(folded.work.cached_rows);
        if let Some(miss) = folded.work.miss {
            metrics::counter!(names::COLUMN_MISSES, "reason" => miss.describe().0)
                .increment(folded.work.rows - folded.work.cached_rows);
        }
        metrics::counter!(names::SCANNED_BYTES).increment(folded.work.bytes);
        Ok((folded, rest))
    }

    /// Merges a slice into the sum of the slices before it.
    async fn extend(
        &self,
        sum: &mut Option<Folded>,
        next: Folded,
    ) -> Result<(), QueryError<S::Error>> {
        let Some(mut before) = sum.take() else {
            *sum = Some(next);
            return Ok(());
        };
        let aggregate = self.aggregate.clone();
        let is_large = next.partial.is_slow_to_merge();
        let merge = move || before.extend::<S::Error>(next, &aggregate).map(|()| before);
        *sum = Some(if is_large { blocking(merge).await? } else { merge()? });
        Ok(())
    }
}
