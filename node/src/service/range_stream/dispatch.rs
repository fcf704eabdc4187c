//! Turns the requests of a message into operations on the store.
//!
//! A read or write that waits for a transaction leaves its group: the transaction may need the response to another
//! request of that group.

use super::admission::{AdmittedRequest, overloaded};
use super::delete_span::delete_page;
use super::pages::Pages;
use super::parts::{step_part, transact_part};
use super::reads::{Reads, held_reads, read_many};
use super::watches::{await_changes, list_wakes, read_changes};
use super::writes::{Writes, bulk_operation, write_operation};
use super::{Context, Operation, Running, busy, response, spawned};
use crate::grouped_writes::fits_group;
use crate::service::convert::{
    check_key, numbered_request, page_read, page_result, point_reads, transaction, write_request,
};
use crate::service::transactions::check_sender;
use futures::FutureExt;
use isotherm_admission::Verdict;
use isotherm_client::with_caller;
use isotherm_gateway::{Authorized, BUSY_PAUSE};
use isotherm_proto::UNSUPPORTED;
use isotherm_proto::internal::{
    PointResult, RangeRequest, RangeResponse, Reserve, range_request, range_response,
};
use isotherm_rangestore::{RangeError, StageTimer};
use isotherm_types::{Origin, RangeId};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Most operations of one stream in progress; more are refused as busy.
const OPERATIONS_MAX: usize = 8192;

/// Adds the operations of `requests` to `running`; returns the responses to those that are refused at once.
pub(super) fn start_all(
    context: &Context,
    requests: Vec<RangeRequest>,
    are_steps: bool,
    running: &mut Running,
) -> Vec<RangeResponse> {
    let (sender, mut refused) = (&context.stream.sender, Vec::new());
    let mut checked = Vec::with_capacity(requests.len());
    for request in requests {
        let id = request.id;
        // Otherwise steps that wait for keys could keep out those that free them.
        if running.unanswered + checked.len() >= OPERATIONS_MAX && !are_steps {
            refused.push(overloaded(&context.stream, id, BUSY_PAUSE));
            continue;
        }
        let authorized = check_sender(&request, sender).and_then(|()| {
            Authorized::new(request, sender).map_err(|e| RangeError::Condition(e.to_string()))
        });
        match authorized {
            Ok(request) => checked.push(request),
            Err(error) => refused.push(response(id, Err(error))),
        }
    }
    let admitted = running.admission.arrive(context, checked, &mut refused);
    begin(context, admitted, running, &mut refused);
    refused
}

/// Begins or refuses the requests whose wait for admission has ended with these `verdicts`.
pub(super) fn resume(verdicts: Vec<(u64, Verdict)>, running: &mut Running) -> Vec<RangeResponse> {
    let mut refused = Vec::new();
    for (context, admitted) in running.admission.resume(verdicts, &mut refused) {
        begin(&context, admitted, running, &mut refused);
    }
    refused
}

fn begin(
    context: &Context,
    requests: Vec<AdmittedRequest>,
    running: &mut Running,
    refused: &mut Vec<RangeResponse>,
) {
    let mut reads = Reads::default();
    let mut writes = Writes::default();
    for request in requests {
        let id = request.0.get().id;
        match operation(context, request, &mut reads, &mut writes, &running.scans) {
            Ok(operation) => {
                running.unanswered += 1;
                running.operations.extend(operation);
            }
            Err(error) => refused.push(response(id, Err(error))),
        }
    }
    running.operations.extend(writes.finish(context));
    running.operations.extend(reads.finish(context));
}

/// The operation of one request. Point reads of the newest value are added to `reads` instead, and small
/// writes to `writes`.
fn operation(
    context: &Context,
    (request, timeout): AdmittedRequest,
    reads: &mut Reads,
    writes: &mut Writes,
    scans: &Arc<Pages>,
) -> Result<Option<Operation>, RangeError> {
    let RangeRequest { id, range_id, version, body, timed, user, connection, .. } =
        request.into_inner();
    let range = RangeId(range_id);
    let timer = timed.then(StageTimer::start);
    match body {
        Some(range_request::Body::Read(read)) => {
            reads.add(context, id, (range, version), read, timeout, timer)
        }
        Some(range_request::Body::ReadMany(read)) => {
            Ok(Some(read_many(context.clone(), id, (range, version), point_reads(read)?, timeout)))
        }
        Some(range_request::Body::Reserve(Reserve { key, hold_ms })) => {
            check_key(&key)?;
            let (context, hold) = (context.untimed(), Duration::from_millis(hold_ms.into()));
            let operation = async move {
                let reserved =
                    context.stream.store.reserve((range, version), key, hold, timeout).await;
                let body = reserved.map(|()| range_response::Body::Read(PointResult::default()));
                context.account(id, body, busy())
            };
            // In its own task, because the writes of other streams wait behind it.
            Ok(Some(spawned(id, operation).boxed()))
        }
        // The stream is about to be cut, which would leave their outcome unknown. Their sender can run them itself.
        Some(range_request::Body::Scripts(_)) if context.stream.stop.is_cancelled() => Err(busy()),
        Some(range_request::Body::Scripts(scripts)) => {
            let context = context.clone();
            let operation = async move {
                // Only nodes forward scripts, so they may speak for others.
                let origin = Origin { user: (!user.is_empty()).then(|| user.into()), connection };
                let running = with_caller(origin, None, context.stream.redis.run_scripts(scripts));
                let response = running.await.ok_or_else(busy);
                context.account(
                    id,
                    response.map(range_response::Body::Scripts),
                    RangeError::Indeterminate,
                )
            };
            Ok(Some(spawned(id, operation).boxed()))
        }
        Some(range_request::Body::Write(batch)) if batch.bulk => Ok(Some(bulk_operation(
            context.untimed(),
            id,
            (range, version),
            write_request(batch)?,
            timeout,
        ))),
        Some(range_request::Body::Write(batch)) => {
            let write = write_request(batch)?;
            if timer.is_none() && fits_group(&write) {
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
            Ok(writes.transact(context, id, (range, version), transaction(request)?, timeout))
        }
        Some(range_request::Body::TransactPart(part)) => {
            transact_part(context, id, (range, version), part, timeout).map(Some)
        }
        Some(range_request::Body::Step(step)) => {
            let write = context.stream.transactions.admit(&step, context.message.bytes())?;
            Ok(writes.step(context, id, (range, version), write, timeout))
        }
        Some(range_request::Body::StepPart(part)) => {
            step_part(context, id, (range, version), &part, timeout).map(Some)
        }
        Some(range_request::Body::Scan(read)) => {
            let (read, scans) = (page_read(read)?, scans.clone());
            let context = context.clone();
            Ok(Some(
                async move {
                    let until = Instant::now() + timeout;
                    let bytes = read.span.start().len() + read.span.end().len();
                    context.stream.store.hold(range, held_reads(1, bytes), timeout).await;
                    let page = async move {
                        let timeout = until.saturating_duration_since(Instant::now());
                        let page = context.stream.store.scan(range, version, read, timeout);
                        let page = context.stream.scan_account().scope(page).await;
                        let body = page.map(|p| range_response::Body::Scan(page_result(p)));
                        context.account(id, body, busy())
                    };
                    scans.read(range, spawned(id, page)).await
                }
                .boxed(),
            ))
        }
        Some(range_request::Body::ReadChanges(read)) => {
            read_changes(context.clone(), id, (range, version), read, timeout, scans.clone())
                .map(Some)
        }
        Some(range_request::Body::AwaitChanges(request)) => {
            await_changes(context.clone(), id, request, timeout).map(Some)
        }
        Some(range_request::Body::ListWakes(request)) => {
            Ok(Some(list_wakes(context.clone(), id, &request)))
        }
        Some(range_request::Body::DeleteSpan(delete)) => {
            delete_page(context.clone(), id, (range, version), delete, timeout, scans.clone())
                .map(Some)
        }
        None => Err(RangeError::Invalid(format!("{UNSUPPORTED} request"))),
    }
}
