//! The operations of writes and transactions.

use super::{Completed, Context, Operation, Served, joined, response, spawned};
use crate::grouped_writes::{GroupedWrites, WriteGrouper, fits_group, rounded_ms};
use crate::service::convert::{write_body, write_result};
use crate::service::request_times::add_times;
use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture};
use isotherm_proto::internal::{RangeResponse, range_response};
use isotherm_rangestore::{
    HeldRequests, Op, Progress, RangeError, Stage, StageTimer, WriteOutcome, WriteRequest,
};
use isotherm_task::AbortOnDropHandle;
use isotherm_txn::Transaction;
use isotherm_types::RangeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The request that a write is for.
struct Member {
    id: u64,
    /// The transaction of which the write is the only step.
    transaction: Option<Transaction>,
}

/// Transactions with one primary range that a coordinator runs together.
struct Coordinated {
    primary: (RangeId, u64),
    ids: Vec<u64>,
    transactions: Vec<Transaction>,
    /// The shortest timeout of their requests.
    timeout: Duration,
}

impl Coordinated {
    fn alone(
        id: u64,
        primary: (RangeId, u64),
        transaction: Transaction,
        timeout: Duration,
    ) -> Self {
        Self { primary, ids: vec![id], transactions: vec![transaction], timeout }
    }
}

/// The small writes and the transactions of one message, or of one part.
#[derive(Default)]
pub(super) struct Writes {
    groups: WriteGrouper<Member>,
    /// By primary range and rounded timeout.
    coordinated: BTreeMap<((RangeId, u64), u128), Coordinated>,
}

impl Writes {
    /// Adds a write that [`fits_group`].
    pub fn add(&mut self, id: u64, range: (RangeId, u64), write: WriteRequest, timeout: Duration) {
        self.groups.add(Member { id, transaction: None }, range, write, timeout);
    }

    /// Adds the `write` of a step. One that can be in no group gets an operation instead.
    pub fn step(
        &mut self,
        context: &Context,
        id: u64,
        range: (RangeId, u64),
        write: WriteRequest,
        timeout: Duration,
    ) -> Option<Operation> {
        if !context.stream.is_local
            && let Some(step) = write.as_step()
        {
            context.stream.store.note_remote_step(step);
        }
        if !fits_group(&write) {
            return Some(write_operation(context.clone(), id, range, write, timeout, None));
        }
        self.add(id, range, write, timeout);
        None
    }

    /// Adds a transaction whose first key is in `primary`. One that can be in no group gets an operation instead.
    pub fn transact(
        &mut self,
        context: &Context,
        id: u64,
        primary: (RangeId, u64),
        transaction: Transaction,
        timeout: Duration,
    ) -> Option<Operation> {
        let may_be_large = transaction.ops.iter().any(Op::may_return_value);
        let Served { store, transactions, .. } = &*context.stream;
        let operation = if transactions.needs_no_coordinator(store, primary, &transaction) {
            let write = WriteRequest::step(transaction.lone_commit());
            let member = Member { id, transaction: Some(transaction) };
            if fits_group(&write) {
                self.groups.add(member, primary, write, timeout);
                return None;
            }
            write_grouped(context.clone(), GroupedWrites::alone(member, primary, write, timeout))
        } else if may_be_large {
            coordinate(context.clone(), Coordinated::alone(id, primary, transaction, timeout))
        } else {
            let new =
                || Coordinated { primary, ids: Vec::new(), transactions: Vec::new(), timeout };
            let group = self.coordinated.entry((primary, rounded_ms(timeout))).or_insert_with(new);
            group.ids.push(id);
            group.transactions.push(transaction);
            group.timeout = timeout.min(group.timeout);
            return None;
        };
        Some(if may_be_large { spawned(id, operation).boxed() } else { operation })
    }

    /// The operations of all that was added.
    pub fn finish(self, context: &Context) -> impl Iterator<Item = Operation> {
        let groups = self.groups.finish().map(move |group| write_grouped(context.clone(), group));
        let coordinated = self.coordinated.into_values();
        groups.chain(coordinated.map(move |group| coordinate(context.clone(), group)))
    }
}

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
fn write_grouped(context: Context, group: GroupedWrites<Member>) -> Operation {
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
        let outcomes = transactions.begin(store, begun.range, vec![transaction], timeout).await;
        let outcome = OptionFuture::from(outcomes.ok().and_then(|mut all| all.pop()));
        let body = match outcome.await {
            // The transaction is committed, and every other error would deny that.
            None | Some(range_response::Body::Error(_)) => Err(RangeError::ResultPending),
            Some(body) => Ok(body),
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

/// The operation of transactions that need a coordinator. Each responds when it ends, whatever the others wait for.
fn coordinate(context: Context, group: Coordinated) -> Operation {
    let Coordinated { primary, ids, transactions, timeout } = group;
    async move {
        let Served { store, transactions: coordinator, .. } = &*context.stream;
        let outcomes = match coordinator.begin(store, primary, transactions, timeout).await {
            Ok(outcomes) => outcomes,
            Err(error) => {
                let refused = ids.into_iter().map(|id| response(id, Err(error.clone())));
                return context.account_all(refused.collect(), &RangeError::Indeterminate);
            }
        };
        let mut rest: Vec<Operation> = Vec::with_capacity(ids.len());
        for (id, outcome) in ids.into_iter().zip(outcomes) {
            let context = context.clone();
            let done = move |body| context.account(id, Ok(body), RangeError::Indeterminate);
            rest.push(outcome.map(done).boxed());
        }
        // A large response has to be accounted for as soon as it exists, and only a lone transaction can have one.
        if rest.len() == 1 {
            return rest.remove(0).await;
        }
        Completed { responses: Vec::new(), held: None, rest }
    }
    .boxed()
}
