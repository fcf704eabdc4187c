//! Runs plans for the gateway of a node, which has made them from SQL.

use super::coordinator::{Coordinator, Outcome};
use super::leader::Target;
use super::protected_timestamp::Keeper;
use super::query_memory::{Memory, QueryPool};
use super::read::{check_at, unexpected_response};
use super::types::{ColumnWork, RangeWork};
use crate::client::Client;
use crate::query_tag::QueryTag;
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_aggregate::Job;
use isotherm_memory::Charge;
use isotherm_plan::{Partial, Plan, PlanError};
use isotherm_proto::internal::AggregateRequest;
use isotherm_types::{KeyRange, Timestamp};
use std::time::Duration;

/// How nodes from before plans refuse one.
const OLDER_NODE: &str = "an aggregate without a query";

/// Reads at one timestamp, whose history it protects until it is dropped.
#[doc(hidden)]
pub struct PlanReader {
    client: Client,
    keeper: Keeper,
    at: Timestamp,
    no_index: bool,
    timeout: Duration,
    memory: QueryPool,
}

/// The result of a plan over `span`.
#[doc(hidden)]
#[derive(Default)]
pub struct PlanResult {
    pub span: KeyRange,
    pub partial: Partial,
    pub work: Vec<(RangeWork, ColumnWork)>,
    /// That of `partial`.
    pub memory: Option<Charge>,
}

#[doc(hidden)]
impl PlanReader {
    pub async fn new(
        client: Client,
        at: Option<Timestamp>,
        no_index: bool,
        timeout: Option<Duration>,
        memory: QueryPool,
    ) -> Result<Self, ClientError> {
        check_at(at)?;
        let keeper = Keeper::new(client.clone(), at.is_some());
        let at = match at {
            Some(at) => at,
            None => client.timestamp().await?,
        };
        let timeout = timeout.unwrap_or(Duration::MAX).min(client.timeout());
        Ok(Self { client, keeper, at, no_index, timeout, memory })
    }

    /// Whether a node has refused a plan because of its format. It says so only in its message.
    pub fn is_too_new(error: &ClientError) -> bool {
        error.kind == ErrorKind::Invalid && error.message.contains(&PlanError::TooNew.to_string())
    }

    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Runs a plan over `span`. A page is read only from its first range. The caller will hold so many `copies` of the result.
    pub fn read<'a>(
        &'a mut self,
        plan: &'a Plan,
        span: &'a KeyRange,
        copies: usize,
        tag: QueryTag,
    ) -> BoxFuture<'a, Result<PlanResult, ClientError>> {
        Box::pin(async move {
            let encoded = plan
                .encode()
                .map_err(|error| ClientError::from_source(ErrorKind::Invalid, error))?;
            let request = AggregateRequest {
                plan: encoded.into(),
                at: self.at.get(),
                no_index: self.no_index,
                tag: Some(tag.into()),
                ..AggregateRequest::default()
            };
            let job = Job::Select(plan.clone().into(), Vec::new());
            let span =
                if job.is_paged() { self.within_first_range(span).await? } else { span.clone() };
            let mut memory = Memory::of(&self.memory, copies);
            match Coordinator::compute(
                &self.client,
                (job, request),
                span.clone(),
                self.timeout,
                &mut memory,
                &mut self.keeper,
                &mut |_| (),
            )
            .await
            {
                Ok(Outcome::Done(sum)) => Ok(PlanResult {
                    span,
                    partial: sum.partial.into_select(),
                    work: sum.work.into_iter().zip(sum.columns).collect(),
                    memory: memory.into_charge(),
                }),
                Ok(Outcome::OlderRules) => Err(unexpected_response()),
                Err(error) if error.message.contains(OLDER_NODE) => {
                    Err(ClientError::from_source(ErrorKind::Invalid, PlanError::TooNew))
                }
                Err(error) => Err(error),
            }
        })
    }

    async fn within_first_range(&self, span: &KeyRange) -> Result<KeyRange, ClientError> {
        let mut attempts = self.client.attempts();
        let route = self.client.connection.route_to(Target::FirstPage(span), &mut attempts).await?;
        let part = route.descriptor.span.intersect(span);
        part.filter(|part| part.start() == span.start()).ok_or_else(unexpected_response)
    }
}
