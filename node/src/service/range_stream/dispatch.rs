//! Turns the requests of a message into operations on the store.
//!
//! A read or write that waits for a transaction leaves its group: the transaction may need the response to another
//! request of that group.

use super::{Completed, Context, Operation, RESPONSES_MAX, Running, busy, response};
use crate::service::convert::{
    numbered_request, page_read, page_result, point_read, point_result, transaction, write_body,
    write_request, write_result,
};
use crate::service::request_times::add_times;
use crate::service::transactions::{Transactions, check_sender};
use crate::service::write_groups::{WriteGroup, WriteGroups};
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_gateway::Authorized;
use isotherm_proto::UNSUPPORTED;
use isotherm_proto::internal::{RangeRequest, RangeResponse, range_request, range_response};
use isotherm_rangestore::{
    HeldRequests, Op, PointRead, Progress, RangeError, Stage, StageTimer, WriteOutcome,
    WriteRequest,
};
use isotherm_transport::Principal;
use isotherm_txn::Transaction;
use isotherm_types::RangeId;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;

/// Most operations of one stream in progress; more are refused as busy.
const OPERATIONS_MAX: usize = 8192;
/// Upper bound of the timeout in a request.
const TIMEOUT_MAX: Duration = Duration::from_secs(120);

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

/// Adds the operations of `requests` to `running`; returns the responses to those that are refused at once.
pub(super) fn start_all(
    context: &Context,
    transactions: &Arc<Transactions>,
    sender: &Principal,
    requests: Vec<RangeRequest>,
    are_steps: bool,
    running: &mut Running,
) -> Vec<RangeResponse> {
    let mut refused = Vec::new();
    let mut reads: Reads = HashMap::new();
    let mut writes = WriteGroups::default();
    for request in requests {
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
            .and_then(|r| operation(context, transactions, r, &mut reads, &mut writes, scans))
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
        None => Err(RangeError::Invalid(format!("{UNSUPPORTED} request"))),
    }
}
