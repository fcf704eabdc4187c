//! Aggregates over all keys of a span at one timestamp (`coordinator.rs`).

use super::coordinator::{Outcome, QueryCoordinator, Sum};
use super::partials::off_thread;
use super::protected_timestamp::Keeper;
use super::query_memory::{Memory, QueryPool};
use super::read::{check_at, unexpected_response};
use super::types::{AggregateProgress, ColumnWork, RangeWork};
use crate::client::Client;
use crate::local_node::EarlyTimestamp;
use crate::tracer::TracePart;
use crate::{ClientError, ErrorKind, ScanOptions};
use futures::future::BoxFuture;
use isotherm_aggregate::{
    AggregateResult, Finishing, GroupResult, Job, JobPartial, Query, QueryText, RULES, SimilarNames,
};
use isotherm_proto::internal::{AggregateQuery, AggregateRequest};
use isotherm_types::{KeyRange, Timestamp};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The size of the sample in which a misspelled field is looked for.
const NAMES_PAGE_BYTES: u32 = 32 << 10;

/// Options of an aggregate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AggregateOptions {
    /// Keys to read.
    pub span: KeyRange,
    /// Functions, value source, filter and grouping.
    pub query: QueryText,
    /// Timestamp to read at; `None`: now.
    pub at: Option<Timestamp>,
    /// Read all stored rows, and use neither indexes nor cached columns.
    pub no_index: bool,
}

/// What the list of running queries shows for an aggregate.
fn text_of(AggregateOptions { span, query, .. }: &AggregateOptions) -> String {
    let (start, end) = (span.start().escape_ascii(), span.end().escape_ascii());
    let mut text = format!("aggregate {} from \"{start}\" to \"{end}\"", query.functions);
    for (word, clause) in
        [(" of ", &query.value), (" where ", &query.filter), (" by ", &query.group_by)]
    {
        if !clause.is_empty() {
            text.extend([word, clause.as_str()]);
        }
    }
    text
}

/// The result of an aggregate, with statistics.
#[derive(Debug, Clone, PartialEq)]
pub struct Aggregated {
    /// Timestamp at which the rows were read.
    pub at: Timestamp,
    /// Results of all groups.
    pub response: AggregateResult,
    /// Statistics of each range and node.
    pub work: Vec<RangeWork>,
    /// Number of requests that had to be repeated, for example after a split or a change of the leader.
    pub repeated: u64,
}

impl Aggregated {
    /// The number of ranges that were read.
    pub fn ranges(&self) -> u64 {
        ranges(&self.work)
    }
}

fn ranges(work: &[RangeWork]) -> u64 {
    let mut ranges: Vec<_> = work.iter().map(|work| work.range).collect();
    // Sorted by range, with one entry for each node that led it meanwhile.
    ranges.dedup();
    ranges.len() as u64
}

/// The result of an aggregate as an iterator, which computes the groups in order and on demand.
pub struct AggregatedGroups {
    /// Timestamp at which the rows were read.
    pub at: Timestamp,
    /// Number of ranges that were read.
    pub ranges: u64,
    /// Number of rows that the filter accepted.
    pub rows: u64,
    /// As in [`AggregateResult`].
    pub skipped: u64,
    /// Number of rows that were read because no index had their result.
    pub rows_read: u64,
    groups: Finishing,
    /// The memory of the groups, released with the iterator.
    memory: Memory,
}

impl AggregatedGroups {
    /// Whether other queries can wait for its memory. For the client inside of a node; not a stable API.
    #[doc(hidden)]
    pub fn is_large(&self) -> bool {
        self.memory.is_large()
    }
}

impl Iterator for AggregatedGroups {
    type Item = GroupResult;

    fn next(&mut self) -> Option<GroupResult> {
        self.groups.next()
    }
}

/// Holds back the progress of an aggregate, which names its timestamp, until that is confirmed.
struct ProgressGate<'a> {
    progress: &'a mut (dyn FnMut(AggregateProgress) + Send),
    is_open: bool,
    /// The newest progress that was held back.
    held: Option<AggregateProgress>,
}

impl ProgressGate<'_> {
    fn report(&mut self, progress: AggregateProgress) {
        match self.is_open {
            true => (self.progress)(progress),
            false => self.held = Some(progress),
        }
    }

    fn open(&mut self) {
        self.is_open = true;
        if let Some(progress) = self.held.take() {
            self.report(progress);
        }
    }
}

impl Client {
    /// Computes an aggregate. The timeout of the client applies to each step: the call fails if no further
    /// part of the span is completed within it. It also fails for [rows that it cannot use](ClientError::unusable_rows_at).
    pub async fn aggregate(&self, options: AggregateOptions) -> Result<Aggregated, ClientError> {
        self.aggregate_with(options, |_| ()).await
    }

    /// Like [`Self::aggregate`], and calls `progress` after each completed part.
    pub async fn aggregate_with(
        &self,
        options: AggregateOptions,
        progress: impl FnMut(AggregateProgress) + Send,
    ) -> Result<Aggregated, ClientError> {
        Ok(self.aggregate_explained(options, progress).await?.0)
    }

    /// Like [`Self::aggregate_with`], and also returns the part of cached columns in each entry of [`Aggregated::work`].
    pub async fn aggregate_explained(
        &self,
        options: AggregateOptions,
        mut progress: impl FnMut(AggregateProgress) + Send,
    ) -> Result<(Aggregated, Vec<ColumnWork>), ClientError> {
        self.totals(options, &mut progress).await
    }

    fn totals<'a>(
        &'a self,
        options: AggregateOptions,
        progress: &'a mut (dyn FnMut(AggregateProgress) + Send),
    ) -> BoxFuture<'a, Result<(Aggregated, Vec<ColumnWork>), ClientError>> {
        Box::pin(async move {
            let (sum, query) = self.coordinate(options, &mut Memory::Unlimited, progress).await?;
            let partial = sum.partial.into_totals();
            let is_small = partial.is_small();
            let finish = move || partial.check_groups(&query).map(|()| partial.finish(&query));
            let response = if is_small { finish() } else { off_thread(finish).await? };
            let response =
                response.map_err(|error| ClientError::of_rows(error.to_string(), sum.at))?;
            self.mark(TracePart::Result);
            Ok((
                Aggregated { at: sum.at, response, work: sum.work, repeated: sum.repeated },
                sum.columns,
            ))
        })
    }

    /// Aggregates within a memory budget that several aggregates share: `memory` has one permit per byte. Fails with
    /// [`ErrorKind::Busy`] when the budget is exhausted. The groups are computed on demand, so that they need no more memory than
    /// the merged partials.
    pub async fn aggregate_within(
        &self,
        options: AggregateOptions,
        memory: Arc<Semaphore>,
        mut progress: impl FnMut(AggregateProgress) + Send,
    ) -> Result<AggregatedGroups, ClientError> {
        self.groups_within(options, Memory::Permits(memory, None), &mut progress).await
    }

    /// Aggregates within the pool of a node. For the client inside of a node; not a stable API.
    #[doc(hidden)]
    pub async fn aggregate_in_pool(
        &self,
        options: AggregateOptions,
        pool: &QueryPool,
        mut progress: impl FnMut(AggregateProgress) + Send,
    ) -> Result<AggregatedGroups, ClientError> {
        self.groups_within(options, Memory::of(pool), &mut progress).await
    }

    fn groups_within<'a>(
        &'a self,
        options: AggregateOptions,
        mut memory: Memory,
        progress: &'a mut (dyn FnMut(AggregateProgress) + Send),
    ) -> BoxFuture<'a, Result<AggregatedGroups, ClientError>> {
        Box::pin(async move {
            let (sum, query) = self.coordinate(options, &mut memory, progress).await?;
            let (ranges, rows_read) =
                (ranges(&sum.work), sum.work.iter().map(|work| work.rows).sum());
            let partial = sum.partial.into_totals();
            let finish =
                move || partial.check_groups(&query).map(|()| partial.finish_by_group(&query));
            let groups = off_thread(finish).await?;
            let groups = groups.map_err(|error| ClientError::of_rows(error.to_string(), sum.at))?;
            let (rows, skipped) = (groups.rows, groups.skipped);
            Ok(AggregatedGroups { at: sum.at, ranges, rows, skipped, rows_read, groups, memory })
        })
    }

    /// A timestamp for a read of `span`. A new client looks up the routes while it waits.
    async fn timestamp_for(&self, span: &KeyRange) -> Result<EarlyTimestamp, ClientError> {
        // Otherwise the timestamp may come first, and a lookup that is dropped makes the client forget the meta leader.
        if !self.connection.router.nodes().is_empty() {
            return self.early_timestamp().await;
        }
        let routes = async {
            // The read repeats a lookup that fails.
            let _ = self.connection.router.locate(span.start()).await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            at = self.timestamp() => at.map(EarlyTimestamp::confirmed),
            never = routes => never,
        }
    }

    fn coordinate<'a>(
        &'a self,
        options: AggregateOptions,
        memory: &'a mut Memory,
        progress: &'a mut (dyn FnMut(AggregateProgress) + Send),
    ) -> BoxFuture<'a, Result<(Sum, Query), ClientError>> {
        Box::pin(self.sum_up(options, memory, progress))
    }

    /// Computes while a quorum confirms the timestamp. Until then the caller learns nothing, not even the progress.
    async fn sum_up(
        &self,
        options: AggregateOptions,
        memory: &mut Memory,
        progress: &mut (dyn FnMut(AggregateProgress) + Send),
    ) -> Result<(Sum, Query), ClientError> {
        let query = Query::parse(&options.query)
            .map_err(|error| ClientError::from_source(ErrorKind::Invalid, error))?;
        check_at(options.at)?;
        let EarlyTimestamp { at, mut is_confirmed } = match options.at {
            Some(at) => EarlyTimestamp::confirmed(at),
            None => self.timestamp_for(&options.span).await?,
        };
        let gate = Mutex::new(ProgressGate { progress, is_open: false, held: None });
        let mut report = |progress: AggregateProgress| gate.lock().report(progress);
        let mut early = Box::pin(self.sum_at(at, (&options, &query), memory, &mut report));
        let (done, is_confirmed) = tokio::select! {
            biased;
            is_confirmed = &mut is_confirmed => (None, is_confirmed),
            done = &mut early => (Some(done), is_confirmed.await),
        };
        let sum = if is_confirmed {
            gate.lock().open();
            match done {
                Some(done) => done,
                None => early.await,
            }
        } else {
            drop((early, done));
            gate.lock().held = None;
            gate.lock().open();
            let at = self.timestamp().await?;
            Box::pin(self.sum_at(at, (&options, &query), memory, &mut report)).await
        };
        Ok((sum?, query.clone()))
    }

    async fn sum_at(
        &self,
        at: Timestamp,
        (options, query): (&AggregateOptions, &Query),
        memory: &mut Memory,
        progress: &mut (dyn FnMut(AggregateProgress) + Send),
    ) -> Result<Sum, ClientError> {
        self.mark(TracePart::Timestamp);
        let mut keeper = Keeper::new(self.clone(), options.at.is_some());
        let tag = self.query_tag(text_of(options));
        let QueryText { functions, value, filter, group_by, groups_max } = options.query.clone();
        let request = AggregateRequest {
            query: Some(AggregateQuery { functions, value, filter, group_by, groups_max }),
            at: at.get(),
            rules: RULES.into(),
            no_index: options.no_index,
            tag: Some(tag),
            ..AggregateRequest::default()
        };
        let computed = QueryCoordinator::compute(
            self,
            (Job::Totals(query.clone().into()), request),
            std::slice::from_ref(&options.span),
            self.timeout(),
            memory,
            &mut keeper,
            progress,
        );
        let Outcome::Done(done) = computed.await.map_err(|error| error.of_rows_at(at))? else {
            return Err(unexpected_response());
        };
        if let JobPartial::Totals(partial) = &done.partial
            && partial.lacks_a_field(query)
        {
            let names = Box::pin(self.field_names(options.span.clone(), at)).await;
            let checked = partial.check_fields(query, &names);
            checked.map_err(|error| ClientError::of_rows(error.to_string(), at))?;
        }
        keeper.release().await;
        self.connection.observe_ts(at);
        self.mark(TracePart::Read);
        Ok(*done)
    }

    /// The fields of the first rows of `span`. They only improve a message, so there are none if the rows cannot be read.
    async fn field_names(&self, span: KeyRange, at: Timestamp) -> SimilarNames {
        let (at, page_bytes_max) = (Some(at), NAMES_PAGE_BYTES);
        let mut scan =
            self.scan(ScanOptions { span, at, page_bytes_max, ..ScanOptions::default() });
        let mut names = SimilarNames::default();
        if let Ok(Some(page)) = scan.next_entries().await {
            page.entries.iter().for_each(|(_, row)| names.add_row(&row.value, row.kind));
        }
        names
    }
}
