//! The operations of writes and transactions.

use super::{Completed, Context, Operation, Served, joined, response, spawned};
use crate::service::convert::{write_body, write_result};
use crate::service::grouped_writes::{GroupedWrites, Member, WriteGrouper};
use crate::service::request_times::add_times;
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_proto::internal::{RangeResponse, range_response};
use isotherm_rangestore::{
    HeldRequests, Op, Progress, RangeError, Stage, StageTimer, WriteOutcome, WriteRequest,
};
use isotherm_task::AbortOnDropHandle;
use isotherm_txn::Transaction;
use isotherm_types::RangeId;
use std::sync::Arc;
use std::time::{Duration, Instant};

fn held_writes(writes: &[WriteRequest]) -> HeldRequests {
    let bytes = writes.iter().map(WriteRequest::size_bytes).sum();
    HeldRequests { count: writes.len(), bytes, are_writes: true }
}

fn write_response(id: u64, outcome: Result<WriteOutcome, RangeError>) -> RangeResponse {
    let ts = outcome.as_ref().map_or(0, |outcome| outcome.ts.get());
    let mut response = response(id, outcome.map(write_body));
    if matches!(response.body, Some(range_response::Body::Step(_))) {
        response.step_ts = ts;
    }
    response
}

/// The operation of a bulk write. In its own task, because those of other streams wait behind it.
pub(super) fn bulk_operation(
    context: Context,
    id: u64,
    (range, version): (RangeId, u64),
    write: WriteRequest,
    timeout: Duration,
) -> Operation {
    let held = held_writes(std::slice::from_ref(&write));
    let operation = async move {
        let timeout = context.stream.store.hold(range, held, timeout).await;
        let outcome = context.stream.store.write_bulk(range, version, write, timeout).await;
        let body = outcome.map(|outcome| {
            let mut result = write_result(outcome);
            result.is_contended = context.stream.store.is_contended();
            range_response::Body::Write(result)
        });
        context.account(id, body, RangeError::Indeterminate)
    };
    spawned(id, operation).boxed()
}

/// The operation of a write that is in no group.
pub(super) fn write_operation(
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
        let timeout = context.stream.store.hold(range, held, timeout).await;
        let outcome =
            context.stream.store.write_timed(range, version, write, timeout, timer.clone()).await;
        let mut done =
            context.account_all(vec![write_response(id, outcome)], &RangeError::Indeterminate);
        add_times(&mut done.responses, timer.as_deref(), Stage::Apply);
        done
    };
    if may_be_large { spawned(id, operation).boxed() } else { operation.boxed() }
}

/// What the members of a group need once their writes have ended.
#[derive(Clone, Copy)]
struct Begun {
    range: (RangeId, u64),
    at: Instant,
    timeout: Duration,
}

/// The operation of a group of writes.
pub(super) fn write_grouped(context: Context, group: GroupedWrites) -> Operation {
    let GroupedWrites { range, version, members, writes, timeout, .. } = group;
    let begun = Begun { range: (range, version), at: Instant::now(), timeout };
    async move {
        let timeout = context.stream.store.hold(range, held_writes(&writes), timeout).await;
        let started =
            context.stream.store.start_writes(range, version, writes, timeout, None).await;
        let started = started.unwrap_or_else(|error| {
            members.iter().map(|_| Progress::Done(Err(error.clone()))).collect()
        });
        let (mut responses, mut rest) = (Vec::with_capacity(members.len()), Vec::new());
        let time = begun.at.elapsed();
        for (member, progress) in members.into_iter().zip(started) {
            match progress {
                Progress::Done(outcome) => match respond(&context, member, outcome, begun, time) {
                    Ok(response) => responses.push(response),
                    Err(operation) => rest.push(operation),
                },
                Progress::Waiting(outcome) => {
                    rest.push(waiting_write(context.clone(), member, outcome, begun))
                }
            }
        }
        Completed { rest, ..context.account_all(responses, &RangeError::Indeterminate) }
    }
    .boxed()
}

/// The response of `member`, whose write has had this `outcome` after this `time`, or else the operation that makes it.
fn respond(
    context: &Context,
    Member { id, transaction }: Member,
    outcome: Result<WriteOutcome, RangeError>,
    begun: Begun,
    time: Duration,
) -> Result<RangeResponse, Operation> {
    let Some(transaction) = transaction else { return Ok(write_response(id, outcome)) };
    if let Some(body) = context.stream.transactions.respond(&transaction, outcome, time) {
        return Ok(response(id, Ok(body)));
    }
    let (context, timeout) = (context.clone(), begun.timeout.saturating_sub(time));
    let operation = async move {
        let Served { store, transactions, .. } = &*context.stream;
        let body = match transactions.transact(store, begun.range, transaction, timeout).await {
            // The transaction is committed, and every other error would deny that.
            range_response::Body::Error(_) => Err(RangeError::ResultPending),
            body => Ok(body),
        };
        context.account(id, body, RangeError::Indeterminate)
    };
    Err(spawned(id, operation).boxed())
}

/// The operation of a write that has left its group. It runs at once in its own task, because writes of other streams
/// can wait behind it.
fn waiting_write(
    context: Context,
    member: Member,
    outcome: BoxFuture<'static, Result<WriteOutcome, RangeError>>,
    begun: Begun,
) -> Operation {
    let id = member.id;
    let done = async move {
        let outcome = outcome.await;
        match respond(&context, member, outcome, begun, begun.at.elapsed()) {
            Ok(response) => context.account_all(vec![response], &RangeError::Indeterminate),
            Err(operation) => operation.await,
        }
    };
    joined(id, AbortOnDropHandle::new(isotherm_task::spawn(done))).boxed()
}

/// The operation of a transaction whose first key is in `primary`. A small one within that range is added to `writes` instead.
pub(super) fn transact(
    context: &Context,
    id: u64,
    primary: (RangeId, u64),
    transaction: Transaction,
    timeout: Duration,
    writes: &mut WriteGrouper,
) -> Option<Operation> {
    let may_be_large = transaction.ops.iter().any(Op::may_return_value);
    let Served { store, transactions, .. } = &*context.stream;
    let operation = if transactions.needs_no_coordinator(store, primary, &transaction) {
        let write = WriteRequest::step(transaction.lone_commit());
        let member = Member { id, transaction: Some(transaction) };
        if WriteGrouper::accepts(&write) {
            writes.add(member, primary, write, timeout);
            return None;
        }
        write_grouped(context.clone(), GroupedWrites::alone(member, primary, write, timeout))
    } else {
        let context = context.clone();
        let coordinated = async move {
            let Served { store, transactions, .. } = &*context.stream;
            let body = transactions.transact(store, primary, transaction, timeout).await;
            context.account(id, Ok(body), RangeError::Indeterminate)
        };
        coordinated.boxed()
    };
    Some(if may_be_large { spawned(id, operation).boxed() } else { operation })
}
