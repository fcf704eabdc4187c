//! The request stream of one client.
//!
//! Each inbound message carries all requests that were waiting, each outbound message all responses that
//! are ready: a unary call would cost several times the CPU of an operation. One task per stream runs
//! all of its operations; point reads of one range that came in one message share one leadership check
//! (read index), and small writes one place in the queue of their range.
//! Responses are produced only as fast as the client reads them: large sets of reads are
//! answered in parts, each after the previous one was sent.
//!
//! Memory is bounded in bytes over all streams of the node (`RequestMemory`): a message counts
//! until the last of its operations is done, a response from its creation until it is sent. A message that
//! does not fit into the budget is refused as `Busy`, and so is a read whose response does not fit. A write
//! whose response does not fit is already applied: it is reported as `Indeterminate`, and its retry gets
//! the result that the range has recorded.

mod admission;
mod delete_span;
mod dispatch;
mod joined;
mod pages;
mod parts;
mod reads;
mod watches;
mod writes;

use super::convert::wire_error;
use super::ready::{Ready, other_cluster};
use super::transactions::{Transactions, is_node, is_step};
use crate::metrics as names;
use crate::redis::FrontEnd;
use crate::request_meter::RequestMeter;
use admission::{StreamAdmission, overloaded, shed_late};
use futures::future::BoxFuture;
use futures::stream::{BoxStream, FuturesUnordered};
use futures::{FutureExt, StreamExt};
use isotherm_admission::AdmissionController;
use isotherm_client::Client;
use isotherm_gateway::BUSY_PAUSE;
use isotherm_gateway::grpc::ResponseSender;
use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_pacer::{Account, Class};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{
    Error, PartOutcome, RangeRequest, RangeRequests, RangeResponse, RangeResponses, Transact,
    part_outcome, range_request, range_response,
};
use isotherm_rangestore::{Op, RangeError, Store};
use isotherm_task::AbortOnDropHandle;
use isotherm_transport::Principal;
use isotherm_types::limits::{RANGE_RESPONSE_BYTES_MAX, RANGE_RESPONSES_BYTES_MAX};
use isotherm_types::{ClusterId, NodeId};
use pages::Pages;
use prost::Message;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// Approximate memory of an operation, in addition to its request.
const OPERATION_BYTES: usize = 512;
/// Approximate additional memory of each write of a numbered batch, and of each key of a read of several.
const NUMBER_BYTES: usize = 128;
/// Approximate additional memory of each operation of a transaction, which is also in its step and may be parked.
const TRANSACTION_OP_BYTES: usize = 3 * size_of::<Op>();
/// Responses up to this size are covered by `OPERATION_BYTES`.
const RESPONSE_BYTES_FREE: usize = 512;
/// Most responses in one message.
const RESPONSES_MAX: usize = 512;

/// Longest time for which a stream reads messages before it lets Raft and the other tasks run.
const READING_MAX: Duration = Duration::from_millis(5);

type Operation = BoxFuture<'static, Completed>;

/// Responses to some of the requests of an operation.
struct Completed {
    responses: Vec<RangeResponse>,
    /// The memory budget that they take.
    held: Option<BytesHeld>,
    /// The operations for the remaining requests. Started once these responses were sent.
    rest: Vec<Operation>,
}

impl Completed {
    fn absorb(&mut self, more: Self) {
        self.responses.extend(more.responses);
        self.rest.extend(more.rest);
        match (&mut self.held, more.held) {
            (Some(held), Some(more)) => held.absorb(more),
            (held, more) => *held = held.take().or(more),
        }
    }
}

/// Whether no other response to its request follows.
fn is_last(response: &RangeResponse) -> bool {
    !matches!(&response.body, Some(range_response::Body::Outcomes(part)) if part.has_more)
}

/// The error of `response`, or those of its transactions.
fn errors_of(response: &mut RangeResponse) -> impl Iterator<Item = &mut Error> {
    let (own, outcomes): (_, &mut [PartOutcome]) = match &mut response.body {
        Some(range_response::Body::Error(error)) => (Some(error), &mut []),
        Some(range_response::Body::Outcomes(part)) => (None, &mut part.outcomes[..]),
        _ => (None, &mut []),
    };
    own.into_iter().chain(outcomes.iter_mut().filter_map(|outcome| match &mut outcome.kind {
        Some(part_outcome::Kind::Error(error)) => Some(&mut **error),
        _ => None,
    }))
}

/// What all operations of one stream use.
pub struct Served {
    node: NodeId,
    store: Arc<Store>,
    admission: Arc<AdmissionController>,
    transactions: Arc<Transactions>,
    requests: Arc<RequestMeter>,
    relay: Client,
    relayed: metrics::Counter,
    redis: Arc<FrontEnd>,
    stop: CancellationToken,
    cluster: ClusterId,
    sender: Principal,
    /// Whether the stream is from the client inside of this node.
    is_local: bool,
    /// The budget of this stream.
    memory: ByteBudget,
}

impl Served {
    /// A new account for a page of a scan or watch.
    pub(super) fn scan_account(&self) -> Account {
        self.store
            .pacer()
            .account_of(Class::Scans, self.sender.peer().map_or("", |peer| &peer.name))
    }

    /// Whether this node and those that answer its pings are no majority.
    fn is_cut_off(&self) -> bool {
        let links = self.store.health().links;
        links.values().filter(|round_trip| round_trip.is_none()).count() * 2 > links.len()
    }

    /// For a new stream of `sender`.
    pub fn new(ready: &Ready, sender: Principal, is_local: bool) -> Arc<Self> {
        Arc::new(Self {
            node: ready.me,
            admission: ready.admission.clone(),
            store: ready.store.clone(),
            transactions: ready.transactions.clone(),
            requests: ready.requests.clone(),
            relay: ready.relay.clone(),
            relayed: metrics::counter!(names::READS_RELAYED),
            redis: ready.redis.clone(),
            stop: ready.stop.clone(),
            cluster: ready.cluster,
            sender,
            is_local,
            memory: ready.memory.stream(),
        })
    }
}

/// State shared by the operations of one message.
#[derive(Clone)]
struct Context {
    stream: Arc<Served>,
    /// The memory of the message, released with its last operation.
    message: Arc<BytesHeld>,
    /// When the message arrived; `None` for an operation whose latency does not count.
    arrived: Option<Instant>,
}

impl Context {
    /// For an operation that is slow on purpose.
    fn untimed(&self) -> Self {
        Self { arrived: None, ..self.clone() }
    }

    /// Takes memory for one response; returns the error `refused` instead if the budget is exhausted.
    fn account(
        &self,
        id: u64,
        body: Result<range_response::Body, RangeError>,
        refused: RangeError,
    ) -> Completed {
        self.account_all(vec![response(id, body)], &refused)
    }

    fn account_all(&self, responses: Vec<RangeResponse>, refused: &RangeError) -> Completed {
        if let Some(arrived) = self.arrived {
            self.stream.requests.note_responses(&responses, arrived);
        }
        let (bytes, free) = (bytes_of(&responses), responses.len() * RESPONSE_BYTES_FREE);
        if bytes <= free {
            return Completed { responses, held: None, rest: Vec::new() };
        }
        let held = self.stream.memory.try_take(bytes);
        if held.is_some() {
            return Completed { responses, held, rest: Vec::new() };
        }
        metrics::counter!(names::ANSWERS_REFUSED).increment(responses.len() as u64);
        let refuse = |r: RangeResponse| response(r.id, Err(refused.clone()));
        let responses = responses.into_iter().map(refuse).collect();
        Completed { responses, held: None, rest: Vec::new() }
    }
}

/// The operations of one stream in progress.
struct Running {
    operations: FuturesUnordered<Operation>,
    /// Requests that have begun, and have no response yet.
    unanswered: usize,
    admission: StreamAdmission,
    scans: Arc<Pages>,
}

impl Running {
    /// Adds other completed operations to `all`, up to the limits of one message.
    async fn collect(&mut self, mut all: Completed) -> Completed {
        let mut bytes = bytes_of(&all.responses);
        let mut has_paused = false;
        while all.responses.len() < RESPONSES_MAX && bytes < RANGE_RESPONSES_BYTES_MAX {
            let Some(Some(more)) = self.operations.next().now_or_never() else {
                // Entries of several ranges are often committed by one message.
                if has_paused || self.operations.is_empty() {
                    break;
                }
                isotherm_task::pause().await;
                has_paused = true;
                continue;
            };
            bytes += bytes_of(&more.responses);
            all.absorb(more);
        }
        self.unanswered -= all.responses.iter().filter(|response| is_last(response)).count();
        self.admission.finish(&all.responses);
        all
    }
}

pub(super) fn response(id: u64, body: Result<range_response::Body, RangeError>) -> RangeResponse {
    let body = match body {
        Ok(body) => body,
        Err(error) => {
            if let RangeError::Internal(why) = &error {
                tracing::error!(error = why, "operation failed");
            }
            range_response::Body::Error(wire_error(error).into())
        }
    };
    let response = RangeResponse { id, body: Some(body), ..Default::default() };
    let bytes = response.encoded_len();
    if bytes > RANGE_RESPONSE_BYTES_MAX {
        // A message above the gRPC limit would break the stream with all of its operations.
        let why =
            format!("the response has {bytes} bytes: the limit is {RANGE_RESPONSE_BYTES_MAX}");
        return self::response(id, Err(RangeError::Internal(why)));
    }
    response
}

fn busy() -> RangeError {
    RangeError::Busy { retry_after: BUSY_PAUSE }
}

/// Runs an operation in its own task. It makes progress while the stream waits for its client, so that its
/// response, which may be large, is accounted for as soon as it exists.
async fn spawned(
    id: u64,
    operation: impl Future<Output = Completed> + Send + 'static,
) -> Completed {
    joined(id, AbortOnDropHandle::new(isotherm_task::spawn(operation))).await
}

async fn joined(id: u64, task: AbortOnDropHandle<Completed>) -> Completed {
    task.await.unwrap_or_else(|_| Completed {
        responses: vec![response(id, Err(RangeError::Indeterminate))],
        held: None,
        rest: Vec::new(),
    })
}

/// Serves one stream until the client closes it.
pub async fn serve(
    stream: Arc<Served>,
    inbound: BoxStream<'static, Result<RangeRequests, Status>>,
    outbound: ResponseSender<RangeResponses>,
) {
    let Served { cluster, sender, memory, requests, admission, .. } = &*stream;
    let mut running = Running {
        operations: FuturesUnordered::new(),
        unanswered: 0,
        admission: StreamAdmission::new(admission.handle()),
        scans: Pages::new(),
    };
    let (mut inbound, mut is_open) = (inbound.peekable(), true);
    // Since when there has always been a further message.
    let mut behind_since = None;
    while is_open || !running.operations.is_empty() || running.admission.waiting() > 0 {
        let refused = tokio::select! {
            first = inbound.next(), if is_open => {
                // If the client sends no more requests, the remaining responses are still sent.
                is_open = first.is_some();
                let mut refused = Vec::new();
                // Every response costs a turn of the runtime. With one message for each, a busy node would leave
                // requests and steps in the stream, where their time passes unseen.
                let (mut next, began) = (first, Instant::now());
                let since = *behind_since.get_or_insert(began);
                let mut must_yield = false;
                while let Some(message) = next {
                    // The client disconnected: the operations in progress are dropped.
                    let Ok(mut message) = message else { return };
                    if message.cluster_id != 0 && message.cluster_id != cluster.get() {
                        let error = other_cluster(*cluster, ClusterId(message.cluster_id));
                        refused.extend(refuse_all(message, &error));
                    } else {
                        joined::join_waiting(&mut message, &mut inbound, memory);
                        shed_late(&stream, &mut message.requests, since.elapsed(), &mut refused);
                        refused.extend(start(&stream, message, &mut running));
                    }
                    must_yield = refused.len() >= RESPONSES_MAX || began.elapsed() >= READING_MAX;
                    if must_yield {
                        break;
                    }
                    next = inbound.next().now_or_never().flatten();
                }
                if std::pin::Pin::new(&mut inbound).peek().now_or_never().is_none() {
                    behind_since = None;
                }
                // Only now, because a message that arrives meanwhile has not waited since the start of the backlog.
                if must_yield {
                    tokio::task::yield_now().await;
                }
                refused
            }
            verdicts = running.admission.verdicts(), if running.admission.waiting() > 0 => {
                dispatch::resume(verdicts, &mut running)
            }
            Some(first) = running.operations.next(), if !running.operations.is_empty() => {
                let Completed { mut responses, held, rest } = running.collect(first).await;
                let mut is_cut_off = None;
                for response in &mut responses {
                    for error in errors_of(response) {
                        requests.note_error(error);
                        // A timeout alone does not tell a missing quorum from overload.
                        if matches!(error.code(), Code::Indeterminate | Code::Unavailable)
                            && *is_cut_off.get_or_insert_with(|| stream.is_cut_off())
                        {
                            error.message += ". Most nodes do not answer, so there may be no quorum";
                        }
                        sender.clip_error(error);
                    }
                }
                if !responses.is_empty() && !send(&outbound, responses, held).await {
                    return;
                }
                running.operations.extend(rest);
                continue;
            }
        };
        if refused.is_empty() {
            continue;
        }
        running.admission.finish(&refused);
        for response in &refused {
            if let Some(range_response::Body::Error(error)) = &response.body {
                requests.note_error(error);
            }
        }
        let held = memory.take(bytes_of(&refused));
        if !send(&outbound, refused, Some(held)).await {
            return;
        }
    }
}

fn bytes_of(responses: &[RangeResponse]) -> usize {
    responses.iter().map(Message::encoded_len).sum()
}

/// Sends responses, in several messages if one would be too large. Returns whether the client is connected.
async fn send(
    outbound: &ResponseSender<RangeResponses>,
    responses: Vec<RangeResponse>,
    mut held: Option<BytesHeld>,
) -> bool {
    let (mut message, mut bytes) = (Vec::with_capacity(responses.len()), 0);
    for response in responses {
        let size = response.encoded_len();
        if bytes + size > RANGE_RESPONSES_BYTES_MAX && !message.is_empty() {
            let full = RangeResponses { responses: std::mem::take(&mut message) };
            let part = held.as_mut().map(|held| held.split(bytes));
            if !outbound.send_held(full, bytes, part).await {
                return false;
            }
            bytes = 0;
        }
        bytes += size;
        message.push(response);
    }
    outbound.send_held(RangeResponses { responses: message }, bytes, held).await
}

/// Refuses all requests of a message.
fn refuse_all(message: RangeRequests, error: &WireError) -> Vec<RangeResponse> {
    let refuse = |request: RangeRequest| {
        let body = Some(range_response::Body::Error(error.clone().into()));
        RangeResponse { id: request.id, body, ..Default::default() }
    };
    message.requests.into_iter().map(refuse).collect()
}

/// Starts the operations of a message; returns the responses to requests that are refused at once.
fn start(
    stream: &Arc<Served>,
    message: RangeRequests,
    running: &mut Running,
) -> Vec<RangeResponse> {
    let Served { store, transactions, sender, memory, .. } = &**stream;
    if message.requests.is_empty() {
        return Vec::new();
    }
    if !message.requests.iter().all(is_background) {
        store.note_foreground();
    }
    let of_ops = |transact: &Transact| {
        transact.batch.as_ref().map_or(0, |batch| batch.ops.len()) * TRANSACTION_OP_BYTES
    };
    let of_parts = message.requests.iter().map(|request| match &request.body {
        Some(range_request::Body::NumberedWrite(batch)) => batch.numbers.len() * NUMBER_BYTES,
        Some(range_request::Body::ReadMany(read)) => read.keys.len() * NUMBER_BYTES,
        Some(range_request::Body::Transact(transact)) => of_ops(transact),
        Some(range_request::Body::StepPart(part)) => part.steps.len() * OPERATION_BYTES,
        Some(range_request::Body::TransactPart(part)) => {
            part.transactions.iter().map(|one| OPERATION_BYTES + of_ops(one)).sum::<usize>()
        }
        _ => 0,
    });
    let bytes =
        message.encoded_len() + message.requests.len() * OPERATION_BYTES + of_parts.sum::<usize>();
    let are_steps = message.requests.iter().all(is_step) && is_node(sender);
    let budget = if are_steps { &transactions.step_memory } else { memory };
    let Some(held) = budget.try_take(bytes) else {
        metrics::counter!(names::REQUESTS_REFUSED, "reason" => "memory")
            .increment(message.requests.len() as u64);
        let refused = message.requests.into_iter().map(|request| match are_steps {
            true => response(request.id, Err(busy())),
            false => overloaded(stream, request.id, BUSY_PAUSE),
        });
        return refused.collect();
    };
    let context =
        Context { stream: stream.clone(), message: Arc::new(held), arrived: Some(Instant::now()) };
    dispatch::start_all(&context, message.requests, are_steps, running)
}

/// Whether bulk writes need not yield to `request`. An idle watch would otherwise slow every import.
fn is_background(request: &RangeRequest) -> bool {
    match &request.body {
        _ if request.for_bulk_work => true,
        Some(range_request::Body::Write(batch)) => batch.bulk,
        Some(range_request::Body::DeleteSpan(delete)) => delete.yields,
        Some(
            range_request::Body::ReadChanges(_)
            | range_request::Body::AwaitChanges(_)
            | range_request::Body::ListWakes(_),
        ) => true,
        _ => false,
    }
}
