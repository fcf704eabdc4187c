//! `WatchAggregate` and `WatchQuery` of the public API.

use super::query::{header, rows, sql_request, summary};
use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::{Gateway, check_query};
use crate::live::{Body, Computing, LiveTotals, Total};
use crate::responses::ResponseStream;
use crate::sql::SqlRun;
use crate::streams::{AggregateMessage, StreamMessage, next_message};
use isotherm_client::AggregateOptions;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::query_response::Part;
use isotherm_transport::Principal;
use isotherm_types::limits::cut_text;
use isotherm_types::{KeyRange, Timestamp};
use prost::Message;
use std::sync::Arc;
use tonic::Status;

const AS_OF_NOW: &str = "a live total is always as of now: leave out `at`";

/// The live totals of a node.
#[derive(Clone, Default)]
pub(super) struct Live {
    aggregates: Arc<LiveTotals<pb::AggregateResponse>>,
    queries: Arc<LiveTotals<pb::QueryResponse>>,
}

impl StreamMessage for pb::QueryResponse {
    type Error = Status;

    fn bytes(&self) -> usize {
        self.encoded_len()
    }
}

impl Live {
    pub fn aggregate(
        &self,
        gateway: &Gateway,
        options: Authorized<AggregateOptions>,
        sender: &Principal,
    ) -> Result<ResponseStream<pb::AggregateResponse, Status>, GatewayError> {
        let options = options.into_inner();
        if options.at.is_some() {
            return Err(GatewayError::invalid(AS_OF_NOW));
        }
        check_query(&options)?;
        // Not the text of the span, which different spans can share.
        let AggregateOptions { span, query, no_index, .. } = &options;
        let (start, end) = (span.start(), span.end());
        // Every run counts toward the share of a user, who can cancel it, so users do not share one.
        let user = sender.peer().map(|peer| peer.name.clone());
        let name = format!("{user:?} {start:?} {end:?} {query:?} {no_index}").into_bytes();
        let own = gateway.for_sender(sender);
        let first = Box::pin(aggregate(own.clone(), options.clone()));
        let compute = move || -> Computing<_> { Box::pin(aggregate(own.clone(), options.clone())) };
        self.aggregates.subscribe(gateway, name, first, compute)
    }

    pub async fn query(
        &self,
        gateway: &Gateway,
        request: pb::QueryRequest,
        sender: Principal,
    ) -> Result<ResponseStream<pb::QueryResponse, Status>, GatewayError> {
        if request.at.is_some() {
            return Err(GatewayError::invalid(AS_OF_NOW));
        }
        let first = gateway.idle_query(sql_request(request.clone())?, &sender).await?;
        // The keys of a statement can depend on the time, so each run is authorized, and only senders with the same rights share one.
        let name = format!("{:?} {request:?}", sender.peer()).into_bytes();
        let spans = first.spans();
        let (first, own) = (Box::pin(result_of(gateway.clone(), first)), gateway.clone());
        let compute = move || -> Computing<_> {
            let (gateway, request, sender) = (own.clone(), request.clone(), sender.clone());
            let spans = spans.clone();
            Box::pin(async move {
                match gateway.query(sql_request(request)?, &sender).await {
                    // The statement was planned before, so its tables have changed, and can change back.
                    Err(GatewayError::Statement(error)) => {
                        let at = gateway.client.timestamp().await?;
                        Ok(failure(&gateway, (at, spans), error.message))
                    }
                    run => result_of(gateway, run?).await,
                }
            })
        };
        self.queries.subscribe(gateway, name, first, compute)
    }
}

async fn aggregate(
    gateway: Gateway,
    options: AggregateOptions,
) -> Result<Total<pb::AggregateResponse>, GatewayError> {
    let spans = vec![options.span.clone()];
    let computed = gateway.client.aggregate_in_pool(options, &gateway.pools.queries, |_| ()).await;
    let mut groups = match computed {
        Err(error) if let Some(at) = error.unusable_rows_at() => {
            return Ok(failure(&gateway, (at, spans), error.message));
        }
        computed => computed?,
    };
    let (at, outline) = (groups.at, format!("{} {}", groups.rows, groups.skipped));
    let (first, mut body) = (pb::AggregateResponse::header(at), Body::new(&gateway));
    loop {
        match next_message(groups).await? {
            (message, Some(rest)) => {
                body.push(message).await?;
                groups = rest;
            }
            (last, None) => {
                return Ok(Total { at, spans, first, body: Arc::new(body), last, outline });
            }
        }
    }
}

/// What takes the place of a result.
fn failure<M: StreamMessage + Default + FailureMessage>(
    gateway: &Gateway,
    (at, spans): (Timestamp, Vec<KeyRange>),
    mut message: String,
) -> Total<M> {
    cut_text(&mut message);
    let (outline, body) = (message.clone(), Arc::new(Body::new(gateway)));
    let last = M::of_failure(pb::QueryFailure { at: at.get(), message });
    Total { at, spans, first: M::default(), body, last, outline }
}

trait FailureMessage {
    fn of_failure(failure: pb::QueryFailure) -> Self;
}

impl FailureMessage for pb::AggregateResponse {
    fn of_failure(failure: pb::QueryFailure) -> Self {
        Self { part: Some(pb::aggregate_response::Part::Failure(failure)) }
    }
}

impl FailureMessage for pb::QueryResponse {
    fn of_failure(failure: pb::QueryFailure) -> Self {
        Self { part: Some(Part::Failure(failure)) }
    }
}

async fn result_of(
    gateway: Gateway,
    run: SqlRun,
) -> Result<Total<pb::QueryResponse>, GatewayError> {
    let read = (run.at(), run.spans());
    match rows_of(&gateway, run).await {
        Err(GatewayError::Statement(error)) => Ok(failure(&gateway, read, error.message)),
        result => result,
    }
}

async fn rows_of(
    gateway: &Gateway,
    mut run: SqlRun,
) -> Result<Total<pb::QueryResponse>, GatewayError> {
    let message = |part| pb::QueryResponse { part: Some(part) };
    let (at, spans, first) = (run.at(), run.spans(), message(header(&run)));
    let (columns, mut body) = (format!("{:?}", run.columns()), Body::new(gateway));
    while let Some(part) = run.next_rows(rows).await? {
        body.push(message(part)).await?;
    }
    let ended = run.summary().await?;
    let outline = format!(
        "{columns} {:?}",
        ended.warnings.iter().map(|warning| warning.code).collect::<Vec<_>>()
    );
    Ok(Total { at, spans, first, body: Arc::new(body), last: message(summary(ended)), outline })
}
