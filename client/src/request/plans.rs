//! Runs plans for the gateway of a node, which has made them from SQL.

use super::coordinator::{Outcome, QueryCoordinator};
use super::leader::Target;
use super::partials::off_thread;
use super::protected_timestamp::Keeper;
use super::query_memory::StatementMemory;
use super::read::{check_at, unexpected_response};
use super::types::{ColumnWork, RangeWork};
use crate::client::Client;
use crate::local_node::EarlyTimestamp;
use crate::query_tag::QueryTag;
use crate::{ClientError, ErrorKind, ScanOptions};
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use isotherm_aggregate::Job;
use isotherm_plan::{Partial, Plan, PlanError};
use isotherm_proto::internal::AggregateRequest;
use isotherm_types::{KeyRange, Timestamp};
use std::time::Duration;

/// How nodes from before plans refuse one.
const OLDER_NODE: &str = "an aggregate without a query";
/// A plan with larger tables takes too long to encode for the async threads.
const INLINE_TABLE_BYTES_MAX: usize = 512 << 10;
/// Most ranges that are probed at the same time.
const PROBES_MAX: usize = 16;

/// Reads at one timestamp, whose history it protects until it is dropped.
#[doc(hidden)]
pub struct PlanReader {
    client: Client,
    keeper: Keeper,
    at: Timestamp,
    no_index: bool,
    timeout: Duration,
}

/// The result of a plan over the keys in `span` that it was asked for.
#[doc(hidden)]
#[derive(Default)]
pub struct PlanResult {
    pub span: KeyRange,
    pub partial: Partial,
    pub work: Vec<(RangeWork, ColumnWork)>,
}

#[doc(hidden)]
impl PlanReader {
    pub async fn new(
        client: Client,
        at: Option<Timestamp>,
        no_index: bool,
        timeout: Option<Duration>,
    ) -> Result<Self, ClientError> {
        check_at(at)?;
        let keeper = Keeper::new(client.clone(), at.is_some());
        let at = match at {
            Some(at) => at,
            None => client.timestamp().await?,
        };
        let timeout = timeout.unwrap_or(Duration::MAX).min(client.timeout());
        Ok(Self { client, keeper, at, no_index, timeout })
    }

    /// A reader as of now whose timestamp may not be confirmed yet, and [that confirmation](EarlyTimestamp::is_confirmed).
    pub async fn early(
        client: Client,
        no_index: bool,
        timeout: Option<Duration>,
    ) -> Result<(Self, BoxFuture<'static, bool>), ClientError> {
        let keeper = Keeper::new(client.clone(), false);
        let EarlyTimestamp { at, is_confirmed } = client.early_timestamp().await?;
        let timeout = timeout.unwrap_or(Duration::MAX).min(client.timeout());
        Ok((Self { client, keeper, at, no_index, timeout }, is_confirmed))
    }

    /// Moves this reader out, and leaves one with the same timestamp that has protected nothing yet.
    pub fn take(&mut self) -> Self {
        let (client, keeper) = (self.client.clone(), Keeper::new(self.client.clone(), true));
        let stand_in = Self { client, keeper, ..*self };
        std::mem::replace(self, stand_in)
    }

    /// Whether a node has refused a plan because of its format. It says so only in its message.
    pub fn is_too_new(error: &ClientError) -> bool {
        error.kind == ErrorKind::Invalid && error.message.contains(&PlanError::TooNew.to_string())
    }

    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Waits for `work`, after which more may be read.
    pub async fn protect_during<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, ClientError> {
        self.keeper.keep_during(self.at, work).await
    }

    /// Waits until a statement that has given way, and has dropped its stages, may begin again.
    pub async fn queue(&mut self, memory: &mut StatementMemory) -> Result<(), ClientError> {
        self.keeper.keep_during(self.at, memory.queue(self.timeout)).await?
    }

    /// Runs a plan over disjoint `spans` in key order. A page is read only from the first range of the first span. `copies` is
    /// the number of copies of the result that the caller will hold. `None`: the statement has to drop its stages, and
    /// [`Self::queue`].
    pub fn read<'a>(
        &'a mut self,
        plan: &'a Plan,
        mut spans: Vec<KeyRange>,
        copies: usize,
        memory: &'a mut StatementMemory,
        tag: QueryTag,
    ) -> BoxFuture<'a, Result<Option<PlanResult>, ClientError>> {
        Box::pin(async move {
            let (is_small, plan) = (plan.table_bytes() <= INLINE_TABLE_BYTES_MAX, plan.clone());
            let encode = move || (plan.encode(), plan);
            let (encoded, plan) = if is_small { encode() } else { off_thread(encode).await? };
            let encoded =
                encoded.map_err(|error| ClientError::from_source(ErrorKind::Invalid, error))?;
            let request = AggregateRequest {
                plan: encoded.into(),
                at: self.at.get(),
                no_index: self.no_index,
                tag: Some(tag.into()),
                ..AggregateRequest::default()
            };
            let job = Job::Select(plan.into(), Vec::new());
            if let Some(first) = spans.first().filter(|_| job.is_paged()) {
                spans = vec![self.within_first_range(first).await?];
            }
            let span = spans.iter().cloned().reduce(|a, b| a.hull(&b)).unwrap_or_default();
            match QueryCoordinator::compute(
                &self.client,
                (job, request),
                &spans,
                self.timeout,
                memory.for_read(copies),
                &mut self.keeper,
                &mut |_| (),
            )
            .await
            {
                Ok(Outcome::Done(sum)) => Ok(Some(PlanResult {
                    span,
                    partial: sum.partial.into_select(),
                    work: sum.work.into_iter().zip(sum.columns).collect(),
                })),
                Ok(Outcome::GaveWay) => Ok(None),
                Err(error) if error.message.contains(OLDER_NODE) => {
                    Err(ClientError::from_source(ErrorKind::Invalid, PlanError::TooNew))
                }
                Err(error) => Err(error),
            }
        })
    }

    /// Waits until each range of `span` has answered a read of one key.
    pub fn probe(&self, span: KeyRange) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let (mut left, mut reads) = (Some(span), FuturesUnordered::new());
            while let Some(span) = left {
                let first = self.within_first_range(&span).await?;
                let options =
                    ScanOptions { span: KeyRange::point(first.start()), ..ScanOptions::default() };
                let mut scan = self.client.scan(options);
                reads.push(async move { scan.next_entries().await.map(drop) });
                left = span.beyond(&first);
                if left.is_none() || reads.len() == PROBES_MAX {
                    while let Some(read) = reads.next().await {
                        read?;
                    }
                }
            }
            Ok(())
        })
    }

    async fn within_first_range(&self, span: &KeyRange) -> Result<KeyRange, ClientError> {
        let mut attempts = self.client.attempts();
        let route = self.client.connection.route_to(Target::FirstPage(span), &mut attempts).await?;
        let part = route.descriptor.span.intersect(span);
        part.filter(|part| part.start() == span.start()).ok_or_else(unexpected_response)
    }
}
