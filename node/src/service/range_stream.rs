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
//!
//! A read or write that waits for a transaction leaves its group: the transaction may need the response to another
//! request of that group.

use super::convert::{
    numbered_request, page_read, page_result, point_read, point_result, transaction, wire_error,
    write_body, write_request, write_result,
};
use super::ready::other_cluster;
use super::request_times::add_times;
use super::transactions::{Transactions, check_sender, is_node, is_step};
use super::write_groups::{WriteGroup, WriteGroups};
use crate::metrics as names;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, FuturesUnordered};
use futures::{FutureExt, StreamExt};
use isotherm_gateway::grpc::ResponseSender;
use isotherm_gateway::{Authorized, BUSY_PAUSE};
use isotherm_proto::WireError;
use isotherm_proto::internal::{
    RangeRequest, RangeRequests, RangeResponse, RangeResponses, range_request, range_response,
};
use isotherm_rangestore::{
    HeldRequests, Op, PointRead, Progress, RangeError, Stage, StageTimer, Store, WriteOutcome,
    WriteRequest,
};
use isotherm_transport::{ByteBudget, BytesHeld, Coalescer, Principal};
use isotherm_txn::Transaction;
use isotherm_types::limits::{RANGE_RESPONSE_BYTES_MAX, RANGE_RESPONSES_BYTES_MAX};
use isotherm_types::{ClusterId, RangeId};
use prost::Message;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// Most operations of one stream in progress; more are refused as busy.
const OPERATIONS_MAX: usize = 8192;
/// Approximate memory of an operation, in addition to its request.
const OPERATION_BYTES: usize = 512;
/// Approximate additional memory of each write of a numbered batch.
const NUMBER_BYTES: usize = 128;
/// Responses up to this size are covered by `OPERATION_BYTES`.
const RESPONSE_BYTES_FREE: usize = 512;
/// Most responses in one message.
const RESPONSES_MAX: usize = 512;
/// Most scan pages that one stream reads at the same time: each may have the maximum size.
const SCANS_MAX: usize = 32;
/// Upper bound of the timeout in a request.
const TIMEOUT_MAX: Duration = Duration::from_secs(120);

type Operation = BoxFuture<'static, Completed>;

/// Responses to some of the requests of an operation.
struct Completed {
    responses: Vec<RangeResponse>,
    /// The memory budget that they take.
    held: Option<BytesHeld>,
    /// The operations for the remaining requests. Started once these responses were sent.
    rest: Vec<Operation>,
}

/// State shared by the operations of one message.
#[derive(Clone)]
struct Context {
    store: Arc<Store>,
    /// The budget of this stream.
    memory: ByteBudget,
    /// The memory of the message, released with its last operation.
    message: Arc<BytesHeld>,
}

impl Context {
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
        let (bytes, free) = (bytes_of(&responses), responses.len() * RESPONSE_BYTES_FREE);
        if bytes <= free {
            return Completed { responses, held: None, rest: Vec::new() };
        }
        let held = self.memory.try_take(bytes);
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
    /// Requests without a response yet.
    unanswered: usize,
    scans: Arc<Semaphore>,
}

impl Running {
    /// Adds other completed operations to `first`, up to the limits of one message. Returns all responses, their memory
    /// budget, and the operations to start once they were sent.
    async fn collect(
        &mut self,
        first: Completed,
        coalescer: &mut Coalescer,
    ) -> (Vec<RangeResponse>, Option<BytesHeld>, Vec<Operation>) {
        let mut bytes = bytes_of(&first.responses);
        let (mut responses, mut rest) = (first.responses, first.rest);
        let mut held = first.held;
        let mut before_pause = None;
        while responses.len() < RESPONSES_MAX && bytes < RANGE_RESPONSES_BYTES_MAX {
            let Some(Some(more)) = self.operations.next().now_or_never() else {
                // Entries of several ranges are often committed by one message.
                let may_pause = before_pause.is_none() && !self.operations.is_empty();
                if !may_pause || !coalescer.pause().await {
                    break;
                }
                before_pause = Some(responses.len());
                continue;
            };
            bytes += bytes_of(&more.responses);
            responses.extend(more.responses);
            rest.extend(more.rest);
            match (&mut held, more.held) {
                (Some(held), Some(more)) => held.absorb(more),
                (held, more) => *held = held.take().or(more),
            }
        }
        if let Some(count) = before_pause {
            coalescer.note(responses.len() > count);
        }
        self.unanswered -= responses.len();
        (responses, held, rest)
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
    let response = RangeResponse { id, body: Some(body), times: None };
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

fn held_reads(count: usize, bytes: usize) -> HeldRequests {
    HeldRequests { count, bytes, are_writes: false }
}

fn held_writes(writes: &[WriteRequest]) -> HeldRequests {
    let bytes = writes.iter().map(WriteRequest::size_bytes).sum();
    HeldRequests { count: writes.len(), bytes, are_writes: true }
}

/// The timeout of a request; 0: the maximum.
fn timeout_of(ms: u32) -> Duration {
    if ms == 0 { TIMEOUT_MAX } else { Duration::from_millis(ms.into()).min(TIMEOUT_MAX) }
}

/// Point reads of one range from one message, with the ids of their requests.
struct PointReads {
    reads: VecDeque<(u64, PointRead)>,
    /// The longest timeout of the requests.
    timeout: Duration,
}

/// The point reads of one message, by range and version.
type Reads = HashMap<(RangeId, u64), PointReads>;

/// Serves one stream until the client closes it.
pub async fn serve(
    store: Arc<Store>,
    transactions: Arc<Transactions>,
    memory: ByteBudget,
    sender: Principal,
    cluster: ClusterId,
    mut inbound: BoxStream<'static, Result<RangeRequests, Status>>,
    outbound: ResponseSender<RangeResponses>,
) {
    let mut running = Running {
        operations: FuturesUnordered::new(),
        unanswered: 0,
        scans: Arc::new(Semaphore::new(SCANS_MAX)),
    };
    let (mut is_open, mut coalescer) = (true, Coalescer::default());
    while is_open || !running.operations.is_empty() {
        tokio::select! {
            message = inbound.next(), if is_open => match message.transpose() {
                Ok(Some(message)) => {
                    let refused = match message.cluster_id {
                        other if other != 0 && other != cluster.get() => {
                            refuse_all(message, &other_cluster(cluster, ClusterId(other)))
                        }
                        _ => start(&store, &transactions, &memory, &sender, message, &mut running),
                    };
                    if refused.is_empty() {
                        continue;
                    }
                    let held = memory.take(bytes_of(&refused));
                    if !send(&outbound, refused, Some(held)).await {
                        return;
                    }
                }
                // The client sends no more requests; the remaining responses are still sent.
                Ok(None) => is_open = false,
                // The client disconnected: the operations in progress are dropped.
                Err(_) => return,
            },
            Some(first) = running.operations.next(), if !running.operations.is_empty() => {
                let (mut responses, held, rest) = running.collect(first, &mut coalescer).await;
                for response in &mut responses {
                    if let Some(range_response::Body::Error(error)) = &mut response.body {
                        sender.clip_error(error);
                    }
                }
                if !responses.is_empty() && !send(&outbound, responses, held).await {
                    return;
                }
                running.operations.extend(rest);
            }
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
        RangeResponse { id: request.id, body, times: None }
    };
    message.requests.into_iter().map(refuse).collect()
}

/// Starts the operations of a message; returns the responses to requests that are refused at once.
fn start(
    store: &Arc<Store>,
    transactions: &Arc<Transactions>,
    memory: &ByteBudget,
    sender: &Principal,
    message: RangeRequests,
    running: &mut Running,
) -> Vec<RangeResponse> {
    if !message.requests.iter().all(is_bulk) {
        store.note_foreground();
    }
    let numbered = message.requests.iter().map(|request| match &request.body {
        Some(range_request::Body::NumberedWrite(batch)) => batch.numbers.len(),
        _ => 0,
    });
    let bytes = message.encoded_len()
        + message.requests.len() * OPERATION_BYTES
        + numbered.sum::<usize>() * NUMBER_BYTES;
    let are_steps = message.requests.iter().all(is_step) && is_node(sender);
    let budget = if are_steps { &transactions.step_memory } else { memory };
    let Some(held) = budget.try_take(bytes) else {
        metrics::counter!(names::REQUESTS_REFUSED, "reason" => "memory")
            .increment(message.requests.len() as u64);
        let refused = message.requests.into_iter().map(|request| response(request.id, Err(busy())));
        return refused.collect();
    };
    let (store, memory) = (store.clone(), memory.clone());
    let context = Context { store, memory, message: Arc::new(held) };
    let mut refused = Vec::new();
    let mut reads: Reads = HashMap::new();
    let mut writes = WriteGroups::default();
    for request in message.requests {
        let id = request.id;
        // Otherwise steps that wait for keys could keep out those that free them.
        if running.unanswered >= OPERATIONS_MAX && !are_steps {
            refused.push(response(id, Err(busy())));
            continue;
        }
        if let Err(error) = check_sender(&request, sender) {
            refused.push(response(id, Err(error)));
            continue;
        }
        let request =
            Authorized::new(request, sender).map_err(|e| RangeError::Condition(e.to_string()));
        let scans = &running.scans;
        match request
            .and_then(|r| operation(&context, transactions, r, &mut reads, &mut writes, scans))
        {
            Ok(operation) => {
                running.unanswered += 1;
                running.operations.extend(operation);
            }
            Err(error) => refused.push(response(id, Err(error))),
        }
    }
    running.operations.extend(writes.finish().map(|group| write_group(context.clone(), group)));
    for ((range, version), PointReads { reads, timeout }) in reads {
        let until = Instant::now() + timeout;
        running.operations.push(read_points(context.clone(), range, version, reads, until));
    }
    refused
}

/// Reads keys of one range, in parts as large as the store returns them.
fn read_points(
    context: Context,
    range: RangeId,
    version: u64,
    mut left: VecDeque<(u64, PointRead)>,
    until: Instant,
) -> Operation {
    async move {
        let reads = left.iter().take(RESPONSES_MAX).map(|(_, read)| read.clone()).collect();
        let timeout = until.saturating_duration_since(Instant::now());
        let held = held_reads(left.len(), left.iter().map(|(_, read)| read.key.len()).sum());
        let timeout = context.store.hold(range, held, timeout).await;
        let rows = match context.store.start_reads(range, version, reads, timeout).await {
            Ok(rows) if !rows.is_empty() => rows,
            failed => {
                let none =
                    |_| RangeError::Internal("a read of several keys returned no row".into());
                let error = failed.map_or_else(|error| error, none);
                let refused = |(id, _)| response(id, Err(error.clone()));
                return context.account_all(left.drain(..).map(refused).collect(), &error);
            }
        };
        let (mut responses, mut rest) = (Vec::with_capacity(rows.len()), Vec::new());
        let body = |row| range_response::Body::Read(point_result(row));
        for ((id, _), row) in left.drain(..rows.len()).zip(rows) {
            match row {
                Progress::Done(row) => responses.push(response(id, row.map(body))),
                Progress::Waiting(row) => {
                    let context = context.clone();
                    rest.push(
                        row.map(move |row| context.account(id, row.map(body), busy())).boxed(),
                    );
                }
            }
        }
        let accounted = context.account_all(responses, &busy());
        if !left.is_empty() {
            rest.push(read_points(context, range, version, left, until));
        }
        Completed { rest, ..accounted }
    }
    .boxed()
}

fn is_bulk(request: &RangeRequest) -> bool {
    matches!(&request.body, Some(range_request::Body::Write(batch)) if batch.bulk)
}

/// The operation of a bulk write. In its own task, because those of other streams wait behind it.
fn bulk_operation(
    context: Context,
    id: u64,
    (range, version): (RangeId, u64),
    write: WriteRequest,
    timeout: Duration,
) -> Operation {
    let held = held_writes(std::slice::from_ref(&write));
    let operation = async move {
        let timeout = context.store.hold(range, held, timeout).await;
        let outcome = context.store.write_bulk(range, version, write, timeout).await;
        let body = outcome.map(|outcome| {
            let mut result = write_result(outcome);
            result.is_contended = context.store.is_contended();
            range_response::Body::Write(result)
        });
        context.account(id, body, RangeError::Indeterminate)
    };
    spawned(id, operation).boxed()
}

/// Runs an operation in its own task. It makes progress while the stream waits for its client, so that its
/// response, which may be large, is accounted for as soon as it exists.
async fn spawned(
    id: u64,
    operation: impl Future<Output = Completed> + Send + 'static,
) -> Completed {
    joined(id, AbortOnDropHandle::new(tokio::spawn(operation))).await
}

async fn joined(id: u64, task: AbortOnDropHandle<Completed>) -> Completed {
    task.await.unwrap_or_else(|_| Completed {
        responses: vec![response(id, Err(RangeError::Indeterminate))],
        held: None,
        rest: Vec::new(),
    })
}

/// The operation of a group of small writes.
fn write_group(context: Context, group: WriteGroup) -> Operation {
    let WriteGroup { range, version, ids, writes, timeout, .. } = group;
    async move {
        let timeout = context.store.hold(range, held_writes(&writes), timeout).await;
        let started = context.store.start_writes(range, version, writes, timeout, None).await;
        let started = started.unwrap_or_else(|error| {
            ids.iter().map(|_| Progress::Done(Err(error.clone()))).collect()
        });
        let (mut responses, mut rest) = (Vec::with_capacity(ids.len()), Vec::new());
        for (id, progress) in ids.into_iter().zip(started) {
            match progress {
                Progress::Done(outcome) => responses.push(response(id, outcome.map(write_body))),
                Progress::Waiting(outcome) => {
                    rest.push(waiting_write(context.clone(), id, outcome))
                }
            }
        }
        Completed { rest, ..context.account_all(responses, &RangeError::Indeterminate) }
    }
    .boxed()
}

/// The operation of a write that has left its group. It runs at once in its own task, because writes of other streams
/// can wait behind it.
fn waiting_write(
    context: Context,
    id: u64,
    outcome: BoxFuture<'static, Result<WriteOutcome, RangeError>>,
) -> Operation {
    let done = outcome.map(move |outcome| {
        context.account(id, outcome.map(write_body), RangeError::Indeterminate)
    });
    joined(id, AbortOnDropHandle::new(tokio::spawn(done))).boxed()
}

/// The operation of a transaction that this node is to coordinate.
fn transact_operation(
    context: Context,
    transactions: Arc<Transactions>,
    id: u64,
    home: (RangeId, u64),
    transaction: Transaction,
    timeout: Duration,
) -> Operation {
    let may_be_large = transaction.ops.iter().any(Op::may_return_value);
    let operation = async move {
        let body = transactions.transact(&context.store, home, transaction, timeout).await;
        context.account(id, Ok(body), RangeError::Indeterminate)
    };
    if may_be_large { spawned(id, operation).boxed() } else { operation.boxed() }
}

/// The operation of a write that is in no group.
fn write_operation(
    context: Context,
    id: u64,
    (range, version): (RangeId, u64),
    write: WriteRequest,
    timeout: Duration,
    timer: Option<Arc<StageTimer>>,
) -> Operation {
    let may_be_large = write.ops.iter().any(|op| op.write.may_return_value());
    let held = held_writes(std::slice::from_ref(&write));
    let operation = async move {
        let timeout = context.store.hold(range, held, timeout).await;
        let outcome =
            context.store.write_timed(range, version, write, timeout, timer.clone()).await;
        let body = outcome.map(write_body);
        let mut done = context.account(id, body, RangeError::Indeterminate);
        add_times(&mut done.responses, timer.as_deref(), Stage::Apply);
        done
    };
    if may_be_large { spawned(id, operation).boxed() } else { operation.boxed() }
}

/// The operation of one request. Point reads of the newest value are added to `reads` instead, and small
/// writes to `writes`.
fn operation(
    context: &Context,
    transactions: &Arc<Transactions>,
    request: Authorized<RangeRequest>,
    reads: &mut Reads,
    writes: &mut WriteGroups,
    scans: &Arc<Semaphore>,
) -> Result<Option<Operation>, RangeError> {
    let RangeRequest { id, range_id, version, timeout_ms, body, timed } = request.into_inner();
    let (range, timeout) = (RangeId(range_id), timeout_of(timeout_ms));
    let timer = timed.then(StageTimer::start);
    match body {
        Some(range_request::Body::Read(read)) => {
            let read = point_read(read)?;
            if read.at.is_none() && timer.is_none() {
                let new = || PointReads { reads: VecDeque::new(), timeout };
                let gathered = reads.entry((range, version)).or_insert_with(new);
                gathered.reads.push_back((id, read));
                gathered.timeout = timeout.max(gathered.timeout);
                return Ok(None);
            }
            // Reads at a timestamp are not combined, because each can fail with its own error. Timed ones are
            // not, because they would share their times.
            let context = context.clone();
            Ok(Some(
                async move {
                    let timer = timer.as_deref();
                    let held = held_reads(1, read.key.len());
                    let timeout = context.store.hold(range, held, timeout).await;
                    let row = context.store.read_timed(range, version, read, timeout, timer).await;
                    let body = row.map(|row| range_response::Body::Read(point_result(row)));
                    let mut done = context.account(id, body, busy());
                    add_times(&mut done.responses, timer, Stage::Read);
                    done
                }
                .boxed(),
            ))
        }
        Some(range_request::Body::Write(batch)) if batch.bulk => Ok(Some(bulk_operation(
            context.clone(),
            id,
            (range, version),
            write_request(batch)?,
            timeout,
        ))),
        Some(range_request::Body::Write(batch)) => {
            let write = write_request(batch)?;
            if timer.is_none() && WriteGroups::accepts(&write) {
                writes.add(id, (range, version), write, timeout);
                return Ok(None);
            }
            Ok(Some(write_operation(context.clone(), id, (range, version), write, timeout, timer)))
        }
        Some(range_request::Body::NumberedWrite(batch)) => {
            let write = numbered_request(batch)?;
            Ok(Some(write_operation(context.clone(), id, (range, version), write, timeout, timer)))
        }
        Some(range_request::Body::Transact(request)) => {
            let (home, request) = ((range, version), transaction(request)?);
            Ok(Some(transact_operation(
                context.clone(),
                transactions.clone(),
                id,
                home,
                request,
                timeout,
            )))
        }
        Some(range_request::Body::Step(step)) => {
            let write = transactions.admit(&step, context.message.bytes())?;
            if WriteGroups::accepts(&write) {
                writes.add(id, (range, version), write, timeout);
                return Ok(None);
            }
            Ok(Some(write_operation(context.clone(), id, (range, version), write, timeout, None)))
        }
        Some(range_request::Body::Scan(read)) => {
            let (read, scans) = (page_read(read)?, scans.clone());
            let context = context.clone();
            Ok(Some(
                async move {
                    let until = Instant::now() + timeout;
                    let bytes = read.span.start().len() + read.span.end().len();
                    context.store.hold(range, held_reads(1, bytes), timeout).await;
                    // Released when the operation ends: bounds the pages that are read ahead.
                    let _permit = scans.acquire_owned().await;
                    let timeout = until.saturating_duration_since(Instant::now());
                    let page = async move {
                        let page = context.store.scan(range, version, read, timeout).await;
                        let body = page.map(|p| range_response::Body::Scan(page_result(p)));
                        context.account(id, body, busy())
                    };
                    spawned(id, page).await
                }
                .boxed(),
            ))
        }
        None => Err(RangeError::Invalid("this version does not support the request".into())),
    }
}
