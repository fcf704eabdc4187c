//! Aggregates over the ranges that this node leads: requests as queries of the executor (`isotherm_query`),
//! and its results as messages.

use super::convert::{invalid, key_range, status, wire_error};
use crate::request_meter::RequestMeter;
use isotherm_aggregate::{AggregateError, Job, JobPartial, QueryText};
use isotherm_gateway::Authorized;
use isotherm_gateway::grpc::ResponseSender;
use isotherm_proto::internal as pb;
use isotherm_query::{
    Executor, Part, PlanMemory, Query, QueryError, ResultSink, Results, RowSource, Work,
};
use isotherm_rangestore::RangeError;
use isotherm_transport::Principal;
use isotherm_types::{RangeId, Timestamp};
use prost::Message;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

/// Most parts of one request.
const PARTS_MAX: usize = 100_000;

fn job(query: Option<pb::AggregateQuery>, plan: &[u8]) -> Result<Job, RangeError> {
    let job = match (query, plan) {
        (Some(pb::AggregateQuery { functions, value, filter, group_by, groups_max }), []) => {
            let text = QueryText { functions, value, filter, group_by, groups_max };
            isotherm_aggregate::Query::parse(&text).map(|query| Job::Totals(query.into()))
        }
        (None, [_, ..]) => Job::decode(plan),
        _ => return Err(invalid("an aggregate needs either a query or a plan")),
    };
    job.map_err(|e| invalid(e.to_string()))
}

/// Validates a request, and takes the memory of its plan, which all its parts share.
pub(super) async fn admit(
    request: Authorized<pb::AggregateRequest>,
    executor: &Executor<impl RowSource<Error = RangeError>>,
) -> Result<(Query, PlanMemory), RangeError> {
    let request = request.into_inner();
    let mut memory = executor.admit_plan(request.plan.len()).await.map_err(range_error)?;
    let is_small = memory.is_small();
    let decode = move || {
        let query = query(request)?;
        memory.settle(&query.aggregate);
        Ok((query, memory))
    };
    if is_small {
        return decode();
    }
    isotherm_task::blocking(decode).await.map_err(|e| RangeError::Internal(e.to_string()))?
}

fn query(request: pb::AggregateRequest) -> Result<Query, RangeError> {
    let aggregate = Arc::new(job(request.query, &request.plan)?);
    if request.at == 0 {
        return Err(invalid("an aggregate without a timestamp"));
    }
    if request.parts.len() > PARTS_MAX {
        let n = request.parts.len();
        return Err(invalid(format!("an aggregate of {n} parts: the limit is {PARTS_MAX}")));
    }
    let part = |part: pb::AggregatePart| {
        let (range, version) = (RangeId(part.range_id), part.version);
        Ok(Part { range, version, span: key_range(part.span)? })
    };
    let parts = request.parts.into_iter().map(part).collect::<Result<_, RangeError>>()?;
    Ok(Query {
        aggregate,
        at: Timestamp(request.at),
        no_index: request.no_index,
        parts,
        share: None,
    })
}

/// Takes the tag of a request, or makes one for an older client. Also returns whether this node logs the query if it is slow.
pub(super) fn take_tag(request: &mut pb::AggregateRequest) -> (pb::QueryTag, bool) {
    let text = match (request.tag.take(), &request.query) {
        // A statement is logged by its coordinator, and not for each page.
        (Some(tag), query) => return (tag, query.is_some()),
        (None, Some(_)) => "(an aggregate of an older client)",
        (None, None) => "(a statement of an older node)",
    };
    (pb::QueryTag { text: text.to_owned(), ..Default::default() }, true)
}

/// The error of a query as one of a range.
fn range_error(error: QueryError<RangeError>) -> RangeError {
    match error {
        QueryError::Read(error) => error,
        QueryError::Busy { retry_after } => RangeError::Busy { retry_after },
        // The query and the rows cannot cause it.
        QueryError::Aggregate(error @ AggregateError::Partial(_)) => {
            RangeError::Internal(error.to_string())
        }
        QueryError::Aggregate(error) => invalid(error.to_string()),
        QueryError::Internal(why) => RangeError::Internal(why),
    }
}

/// Sends the results of a query as messages, and keep-alive messages in between.
pub(super) struct AggregateSink {
    responses: ResponseSender<pb::AggregateResponse>,
    aggregate: Arc<Job>,
    sender: Principal,
    /// A response of several messages was begun and is not complete. The client takes the next message as a
    /// part of it, so no keep-alive message may be sent in between.
    is_begun: AtomicBool,
    requests: Arc<RequestMeter>,
    arrived: Instant,
    has_failed: AtomicBool,
}

impl AggregateSink {
    pub fn new(
        responses: ResponseSender<pb::AggregateResponse>,
        query: &Query,
        sender: Principal,
        requests: Arc<RequestMeter>,
    ) -> Self {
        Self {
            responses,
            aggregate: query.aggregate.clone(),
            sender,
            is_begun: AtomicBool::new(false),
            requests,
            arrived: Instant::now(),
            has_failed: AtomicBool::new(false),
        }
    }

    /// Counts the latency of the query, which has ended, unless it has failed.
    pub fn note_end(&self) {
        if !self.has_failed.load(Ordering::Relaxed) {
            self.requests.note_query(self.arrived.elapsed());
        }
    }
}

impl ResultSink<RangeError> for AggregateSink {
    async fn send(&self, mut results: Results<RangeError>) -> bool {
        loop {
            let aggregate = self.aggregate.clone();
            let is_small = results.partial.iter().all(JobPartial::is_small);
            let encode =
                move || next_message(&mut results, &aggregate).map(|message| (message, results));
            // Encoding many groups takes too long for the async threads.
            let encoded = if is_small { Ok(encode()) } else { isotherm_pacer::run(encode).await };
            let encoded = encoded.map_err(|e| QueryError::Internal(e.to_string()));
            let mut message = match encoded.flatten() {
                Ok((message, rest)) => {
                    results = rest;
                    message
                }
                Err(error) => {
                    self.fail(error).await;
                    return false;
                }
            };
            for error in message.refusals.iter_mut().filter_map(|refusal| refusal.error.as_mut()) {
                self.requests.note_error(error);
                self.sender.clip_error(error);
            }
            let (bytes, has_more) = (message.encoded_len(), message.has_more);
            if has_more {
                self.is_begun.store(true, Ordering::Relaxed);
            }
            let is_connected = self.responses.send(message, bytes).await;
            if !has_more || !is_connected {
                self.is_begun.store(false, Ordering::Relaxed);
                return is_connected;
            }
        }
    }

    async fn fail(&self, error: QueryError<RangeError>) {
        let error = range_error(error);
        self.has_failed.store(true, Ordering::Relaxed);
        self.requests.note_error(&wire_error(error.clone()).0);
        self.responses.fail(status(error)).await;
    }

    fn keep_alive(&self, is_waiting: bool) {
        // Not needed when the queue is full: the client has other messages to read.
        if !self.is_begun.load(Ordering::Relaxed) {
            self.responses.try_send(pb::AggregateResponse { is_waiting, ..Default::default() });
        }
    }

    async fn closed(&self) {
        self.responses.closed().await;
    }

    fn refusal_bytes(&self, error: &QueryError<RangeError>) -> usize {
        wire_error(range_error(error.clone())).0.encoded_len()
    }
}

/// Takes the next message from `results`. The last one has the covered spans, the refusals and the work.
fn next_message(
    results: &mut Results<RangeError>,
    aggregate: &Job,
) -> Result<pb::AggregateResponse, QueryError<RangeError>> {
    let partial = results.partial.pop_front().unwrap_or_default();
    let found_fields = matches!(aggregate, Job::Totals(_)).then(|| partial.found_fields().into());
    let partial = partial.encode(aggregate).map_err(QueryError::Aggregate)?.into();
    if !results.partial.is_empty() {
        return Ok(pb::AggregateResponse {
            partial,
            found_fields,
            has_more: true,
            ..Default::default()
        });
    }
    let refusal = |(range, error): (RangeId, QueryError<RangeError>)| {
        let is_of_row = matches!(error, QueryError::Aggregate(AggregateError::Rows(_)));
        let mut error = pb::Error::from(wire_error(range_error(error)));
        if is_of_row {
            error.set_reason(pb::error::Reason::UnusableRow);
        }
        pb::AggregateRefusal { range_id: range.get(), error: Some(error) }
    };
    let work = |(range, work): (RangeId, Work)| pb::AggregateWork {
        range_id: range.get(),
        rows: work.rows,
        bytes: work.bytes,
        micros: u64::try_from(work.took.as_micros()).unwrap_or(u64::MAX),
        indexed: work.indexed,
        cached_rows: work.cached_rows,
        disk_rows: work.disk_rows,
        why_not_cached: work.miss.map_or("", |miss| miss.describe().1).to_owned(),
        skipped_rows: work.skipped_rows,
        kept_rows: work.kept_rows,
        why_not_kept: work.why_not_kept.map_or("", |why| why.describe().1).to_owned(),
        why: work.why.unwrap_or_default().to_owned(),
    };
    Ok(pb::AggregateResponse {
        partial,
        found_fields,
        covered: results.covered.iter().map(Into::into).collect(),
        refusals: results.refusals.drain().map(refusal).collect(),
        work: results.work.drain().map(work).collect(),
        ..Default::default()
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use futures::StreamExt;
    use isotherm_gateway::{StreamLimits, response_channel};
    use isotherm_types::ValueKind;
    use isotherm_types::{KeyRange, RangeDescriptor};
    use std::collections::HashMap;
    use std::time::Duration;
    use tokio::sync::mpsc;

    fn grouping() -> Query {
        let (functions, group_by) = ("count".to_owned(), "prefix:9".to_owned());
        let text = QueryText { functions, group_by, ..QueryText::default() };
        let aggregate =
            Arc::new(Job::Totals(isotherm_aggregate::Query::parse(&text).unwrap().into()));
        Query { aggregate, at: Timestamp(1), no_index: false, parts: Vec::new(), share: None }
    }

    /// Results with `groups` groups, in parts of about 1,000 bytes.
    fn results(query: &Query, groups: u32) -> Results<RangeError> {
        let mut fold = query.aggregate.fold(Default::default());
        (0..groups).for_each(|n| {
            assert!(
                fold.push(
                    format!("{n:09}").as_bytes(),
                    b"",
                    ValueKind::String,
                    None,
                    Default::default()
                )
                .unwrap()
            )
        });
        Results {
            partial: fold.pause().unwrap().finish().split(1_000, &query.aggregate).unwrap().into(),
            covered: vec![KeyRange::all()],
            refusals: HashMap::new(),
            work: HashMap::new(),
        }
    }

    /// The client would take a keep-alive message between the messages of one response for its end.
    #[tokio::test]
    async fn keep_alive_is_not_sent_within_a_response() {
        let query = grouping();
        let idle = Duration::from_secs(10);
        // Response messages wait for bytes of the queue, as they do for a slow client; a keep-alive message
        // takes none, so it always fits.
        let limits = StreamLimits { messages: 16, bytes: 2_500, idle, memory: None };
        let (sender, mut received) = response_channel(limits);
        let sink = AggregateSink::new(sender, &query, Principal::default(), Arc::default());
        let (completed, mut waiting) = mpsc::channel(4);
        let sending = isotherm_task::spawn(async move {
            let send = async {
                while let Some(results) = waiting.recv().await {
                    assert!(sink.send(results).await);
                }
            };
            let keep_alive = async {
                loop {
                    tokio::time::sleep(Duration::from_millis(2)).await;
                    sink.keep_alive(false);
                }
            };
            tokio::select! {
                () = send => {}
                () = keep_alive => {}
            }
        });
        let (mut is_begun, mut parts, mut pings, mut groups) = (false, 0, 0, 0);
        for _ in 0..3 {
            completed.send(results(&query, 100)).await.unwrap();
            loop {
                // Slowly, so that a keep-alive message could follow each message.
                tokio::time::sleep(Duration::from_millis(10)).await;
                let message = received.next().await.unwrap().unwrap();
                if message.partial.is_empty() {
                    assert!(!is_begun, "keep-alive within a response, after {parts} messages");
                    pings += 1;
                    continue;
                }
                groups += JobPartial::decode(&message.partial, &query.aggregate)
                    .unwrap()
                    .into_totals()
                    .groups();
                is_begun = message.has_more;
                parts += 1;
                if !is_begun {
                    assert_eq!(message.covered.len(), 1);
                    break;
                }
            }
            // Time for keep-alive messages before the next response.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(parts > 15 && pings > 0 && groups == 300, "{parts} {pings} {groups}");
        drop(completed);
        sending.await.unwrap();
    }

    #[tokio::test]
    async fn size_of_a_refusal_includes_its_descriptors() {
        let query = grouping();
        let limits =
            StreamLimits { messages: 1, bytes: 1, idle: Duration::from_secs(10), memory: None };
        let (sender, _received) = response_channel(limits);
        let span = KeyRange::new(vec![b'a'; 4_000], vec![b'b'; 4_000]).unwrap();
        let descriptor = RangeDescriptor::first(RangeId(1), span, &[]);
        let error = QueryError::Read(RangeError::EpochMismatch { current: vec![descriptor] });
        let bytes = AggregateSink::new(sender, &query, Principal::default(), Arc::default())
            .refusal_bytes(&error);
        assert!(bytes > 8_000, "{bytes} bytes");
        let refusals = HashMap::from([(RangeId(1), error)]);
        let mut results = Results { refusals, ..results(&query, 1) };
        let message = next_message(&mut results, &query.aggregate).unwrap();
        assert_eq!((message.refusals.len(), message.covered.len()), (1, 1));
        assert!(message.refusals[0].encoded_len() < bytes + 64);
    }
}
