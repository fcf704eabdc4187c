//! Reads with a timeout.

use super::Store;
use crate::context::{Progress, RangeError, run_slice};
use crate::replica::{Page, PageRead, PointRead, Replica};
use crate::stage_timer::StageTimer;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use isotherm_pacer::{Class, Pacer};
use isotherm_query::{
    ColumnRead, Indexed, Part, Repeatable, RowSource, ScanReason, Slice, SliceBudget, SliceResult,
};
use isotherm_storage::Row;
use isotherm_totals::{FoundTotal, KeptAnswer, MissReason};
use isotherm_types::limits::VOTE_CHECKS_MAX;
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::time::{Duration, Instant};
use tracing::Instrument;

/// The suggested pause after a page got no CPU time.
const BUSY_PAUSE: Duration = Duration::from_millis(50);
/// How long a query waits for the oracle before its parts are read. Each of them then reports its own failure.
const ORACLE_WAIT_MAX: Duration = Duration::from_millis(500);

impl Store {
    /// The pacer of the node.
    pub fn pacer(&self) -> &Pacer {
        &self.ctx.pacer
    }

    /// Waits for a page. If the time ends while the pacer has it, the node is busy, and the range is not at fault.
    pub(super) async fn page_within<T>(
        &self,
        replica: &Replica,
        timeout: Duration,
        page: impl Future<Output = Result<T, RangeError>>,
    ) -> Result<T, RangeError> {
        let account = self.ctx.pacer.current_or(Class::Scans);
        let mut page = std::pin::pin!(account.clone().scope(page));
        match tokio::time::timeout(timeout, &mut page).await {
            Ok(page) => page.map_err(|e| self.with_neighbours(e)),
            Err(_) if account.has_jobs() => Err(RangeError::Busy { retry_after: BUSY_PAUSE }),
            Err(_) => Err(replica.span_timed_out()),
        }
    }

    /// Reads several keys of one range with one check of the leadership. Returns the first rows, as many as
    /// fit into a response of limited size, but at least one; the caller requests the rest separately.
    pub async fn read_many(
        &self,
        range: RangeId,
        version: u64,
        reads: Vec<PointRead>,
        timeout: Duration,
    ) -> Result<Vec<Option<Row>>, RangeError> {
        let started = self.start_reads(range, version, reads, timeout).await?;
        let mut rows = Vec::with_capacity(started.len());
        for read in started {
            // Its size was not known when the response was limited.
            let is_last = matches!(read, Progress::Waiting(_));
            rows.push(read.finish().await?);
            if is_last {
                break;
            }
        }
        Ok(rows)
    }

    /// Like [`Self::read_many`], but a read that has to wait for a transaction neither holds up nor fails the others.
    pub async fn start_reads(
        &self,
        range: RangeId,
        version: u64,
        reads: Vec<PointRead>,
        timeout: Duration,
    ) -> Result<Vec<Progress<Option<Row>>>, RangeError> {
        self.read_points(range, version, &reads, timeout, None).await
    }

    async fn read_points(
        &self,
        range: RangeId,
        version: u64,
        reads: &[PointRead],
        timeout: Duration,
        timer: Option<&StageTimer>,
    ) -> Result<Vec<Progress<Option<Row>>>, RangeError> {
        let replica = self.replicas.find(range)?;
        self.ctx.pacer.note_foreground();
        let deadline = tokio::time::Instant::now() + timeout;
        let read = tokio::time::timeout_at(deadline, replica.read_many(version, reads, timer));
        let read = read.instrument(replica.request_span("read")).await;
        let look = read
            .map_err(|_| RangeError::unconfirmed_read())?
            .map_err(|e| self.with_neighbours(e))?;
        if look.is_final() {
            return Ok(look.rows.into_iter().map(|row| Progress::Done(Ok(row))).collect());
        }
        let left = deadline.saturating_duration_since(tokio::time::Instant::now());
        // Boxed, so that other reads do not pay for its size.
        Ok(Box::pin(replica.settle_reads(version, reads, look, Instant::now() + left)).await)
    }

    /// Reads one key.
    pub async fn read(
        &self,
        range: RangeId,
        version: u64,
        read: PointRead,
        timeout: Duration,
    ) -> Result<Option<Row>, RangeError> {
        self.read_timed(range, version, read, timeout, None).await
    }

    /// Reads one key, and notes the stages of the read if there is a `timer`.
    pub async fn read_timed(
        &self,
        range: RangeId,
        version: u64,
        read: PointRead,
        timeout: Duration,
        timer: Option<&StageTimer>,
    ) -> Result<Option<Row>, RangeError> {
        let mut rows = self.read_points(range, version, &[read], timeout, timer).await?;
        let Some(row) = rows.pop() else { return Ok(None) };
        row.finish().await
    }

    /// Reads one page of a span.
    pub async fn scan(
        &self,
        range: RangeId,
        version: u64,
        read: PageRead,
        timeout: Duration,
    ) -> Result<Page, RangeError> {
        let replica = self.replicas.find(range)?;
        let page = self.page_within(&replica, timeout, replica.read_page(version, read));
        page.instrument(replica.request_span("scan")).await
    }

    /// A key that divides `span` into about equal halves; `None` if it has at most `least_bytes` on disk.
    pub async fn middle(&self, span: KeyRange, least_bytes: u64) -> Option<isotherm_types::Key> {
        let data = self.ctx.data.clone();
        let cut = move |_: &mut SliceBudget<'_>| {
            let is_large = data.approximate_size(&span) > least_bytes;
            let middle = is_large.then(|| data.snapshot().middle(&span).ok()).flatten()?;
            middle.filter(|key| span.contains(key) && *key != *span.start())
        };
        run_slice(&self.ctx.pacer.account(Class::Scans), cut).await.ok().flatten()
    }
}

impl RowSource for Store {
    type Error = RangeError;

    fn threads(&self) -> usize {
        self.ctx.pacer.threads()
    }

    fn confirm_leaders(&self, parts: Vec<Part>, at: Timestamp) -> BoxStream<'_, Part> {
        let confirm = move |part: Part| async move {
            if let Some(replica) = self.replica(part.range) {
                replica.confirm_ahead(at).await;
            }
            part
        };
        let confirmed = stream::iter(parts).map(confirm).buffer_unordered(VOTE_CHECKS_MAX).boxed();
        // First, because a confirmation serves only the timestamps that this node knows when it asks.
        let issued = tokio::time::timeout(ORACLE_WAIT_MAX, self.ctx.oracle.check_issued(at));
        issued.map(move |_| confirmed).flatten_stream().boxed()
    }

    async fn divide(
        &self,
        cached: Option<ColumnRead<'_>>,
        span: KeyRange,
        part_bytes: u64,
    ) -> Vec<KeyRange> {
        /// Fewer cached chunks are read in less time than it takes to hand them to another thread and to merge their groups.
        const CHUNKS_MIN: usize = 64;
        if let Some(ColumnRead { range, fields, at }) = cached
            && let Ok(replica) = self.replicas.find(range)
            && let Some(cuts) =
                replica.columns.cuts(&span, (fields, at), self.threads(), CHUNKS_MIN)
        {
            return span.split_at(&cuts).unwrap_or_else(|| vec![span]);
        }
        let (data, whole) = (self.ctx.data.clone(), span.clone());
        let threads = self.threads();
        let cut = move |_: &mut SliceBudget<'_>| {
            let parts = data.approximate_size(&whole) / part_bytes.max(1) + 1;
            let parts = usize::try_from(parts).unwrap_or(threads).min(threads);
            if parts < 2 {
                return None;
            }
            // A cut through a stored chunk would have it read twice.
            let stored = data.chunks().list(&whole);
            if stored.len() >= parts
                && stored[0].span.hull(&stored[stored.len() - 1].span).covers(&whole)
            {
                let start = |part: usize| stored[stored.len() * part / parts].span.start().clone();
                return whole.split_at(&Vec::from_iter((1..parts).map(start)));
            }
            whole.split_at(&data.snapshot().cuts(&whole, parts).ok()?)
        };
        let account = self.ctx.pacer.current_or(Class::Queries);
        run_slice(&account, cut).await.ok().flatten().unwrap_or_else(|| vec![span])
    }

    fn begins_in_columns(&self, read: ColumnRead<'_>, weight: usize, span: &KeyRange) -> bool {
        let replica = self.replicas.find(read.range);
        replica.is_ok_and(|of| of.begins_in_columns(span.start(), (read.fields, weight), read.at))
    }

    async fn read_index(
        &self,
        part: &Part,
        at: Timestamp,
        aggregate: &isotherm_aggregate::Query,
        timeout: Duration,
    ) -> Result<Result<Indexed, ScanReason>, RangeError> {
        let replica = self.replicas.find(part.range)?;
        let read = tokio::time::timeout(timeout, replica.read_index(part, at, aggregate));
        let read = read.instrument(replica.request_span("index")).await;
        read.map_err(|_| replica.span_timed_out())?.map_err(|e| self.with_neighbours(e))
    }

    fn find_total(&self, part: &Part, query: &Repeatable) -> Result<FoundTotal, MissReason> {
        self.replicas.find(part.range).map_err(|_| MissReason::NotRepeated)?.find_total(part, query)
    }

    async fn read_total(
        &self,
        part: &Part,
        found: (FoundTotal, Timestamp),
        timeout: Duration,
    ) -> Result<Result<KeptAnswer, MissReason>, RangeError> {
        let replica = self.replicas.find(part.range)?;
        let read =
            replica.read_total(part, found, timeout).instrument(replica.request_span("total"));
        read.await.map_err(|e| self.with_neighbours(e))
    }

    fn note_scanned(&self, part: &Part, query: &Repeatable, rows: u64) {
        if let Ok(replica) = self.replicas.find(part.range) {
            replica.note_scanned(part, query, rows);
        }
    }

    async fn read_slice(&self, slice: Slice, timeout: Duration) -> Result<SliceResult, RangeError> {
        let replica = self.replicas.find(slice.part.range)?;
        let read = replica.read_slice(slice, timeout).instrument(replica.request_span("aggregate"));
        read.await.map_err(|e| self.with_neighbours(e))
    }
}
