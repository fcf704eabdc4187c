//! Passes the reads and writes of a stream through the admission controller of the node (ADR 0056).
//!
//! Every port reaches the ranges through such streams, so only here do requests wait for the controller. The steps of a
//! transaction skip it, because the transaction was admitted and may hold keys. Scans and bulk writes are paced instead.

use super::{Context, OPERATION_BYTES, Served, is_last};
use crate::metrics as names;
use crate::service::transactions::is_node;
use isotherm_admission::{AdmissionHandle, Arrival, Kind, Refusal, Resources, Verdict};
use isotherm_gateway::{Authorized, BUSY_PAUSE};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::{Code, Reason};
use isotherm_proto::internal::range_request::Body;
use isotherm_proto::internal::{
    PartOutcome, RangeRequest, RangeResponse, Transact, WriteOp, part_outcome, range_response,
};
use isotherm_types::activity::Tallies;
use isotherm_types::limits::PART_TRANSACTIONS_MAX;
use isotherm_types::{Key, Origin, RangeId, fault};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// This many keys of a request, or `BYTES_PER_COST` of its bytes, add about the cost of one put.
const KEYS_PER_COST: usize = 4;
const BYTES_PER_COST: usize = 8 << 10;
const TRANSACTION_COST: usize = 4;
/// The shortest delay of a stream at which requests are shed. A shorter one may only be a wait for the next period of a CPU quota.
const LATE_MIN: Duration = Duration::from_millis(250);
const LATE_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Upper bound of the timeout in a request.
const TIMEOUT_MAX: Duration = Duration::from_secs(120);

/// A request that may begin, with the rest of its time.
pub(super) type AdmittedRequest = (Authorized<RangeRequest>, Duration);

struct Waiting {
    request: Authorized<RangeRequest>,
    context: Context,
    deadline: Instant,
}

/// The requests of one stream that wait for admission.
pub(super) struct StreamAdmission {
    handle: AdmissionHandle,
    waiting: HashMap<u64, Waiting>,
}

impl StreamAdmission {
    pub fn new(handle: AdmissionHandle) -> Self {
        Self { handle, waiting: HashMap::new() }
    }

    /// The number of requests that wait.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Returns those of `requests` that may begin now. The others wait, or are added to `refused`.
    pub fn arrive(
        &mut self,
        context: &Context,
        requests: Vec<Authorized<RangeRequest>>,
        refused: &mut Vec<RangeResponse>,
    ) -> Vec<AdmittedRequest> {
        let stream = &*context.stream;
        // Requests for ranges that this node does not serve need no admission: they are redirected, or held for an election.
        let mut served = foldhash::HashMap::default();
        let mut serves =
            |range| *served.entry(range).or_insert_with(|| stream.store.serves(RangeId(range)));
        let arrivals = requests.iter().map(Authorized::get);
        let arrivals = arrivals.map(|r| arrival(stream, r).filter(|_| serves(r.range_id)));
        let verdicts = self.handle.arrive(&arrivals.collect::<Vec<_>>());
        let mut admitted = Vec::with_capacity(requests.len());
        for (request, verdict) in requests.into_iter().zip(verdicts) {
            let (id, timeout) = (request.get().id, timeout_of(request.get().timeout_ms));
            match verdict {
                Some(Ok(())) => admitted.push((request, timeout)),
                Some(Err(why)) => refused.push(refusal(stream, request.get(), why)),
                None => {
                    let (context, deadline) = (context.clone(), Instant::now() + timeout);
                    if self.waiting.insert(id, Waiting { request, context, deadline }).is_some() {
                        let why = "two requests of a stream have the same id";
                        refused.push(failure(id, WireError::new(Code::Invalid, why)));
                    }
                }
            }
        }
        admitted
    }

    /// Waits until the controller has admitted or refused some waiting requests, and returns their ids and verdicts. Cancel-safe.
    pub async fn verdicts(&self) -> Vec<(u64, Verdict)> {
        self.handle.verdicts().await
    }

    /// Returns the requests that `verdicts` admit, grouped by the message in which they came. Adds the others to `refused`.
    pub fn resume(
        &mut self,
        verdicts: Vec<(u64, Verdict)>,
        refused: &mut Vec<RangeResponse>,
    ) -> Vec<(Context, Vec<AdmittedRequest>)> {
        let (now, mut messages) = (Instant::now(), Vec::<(Context, Vec<AdmittedRequest>)>::new());
        for (id, verdict) in verdicts {
            let Some(Waiting { request, context, deadline }) = self.waiting.remove(&id) else {
                self.handle.finish([(id, false)].into_iter());
                continue;
            };
            // The stream may have waited for its client since the verdict.
            let is_in_time = if deadline > now { Ok(()) } else { Err(Refusal::Stalled) };
            match (verdict.and(is_in_time), messages.last_mut()) {
                (Err(why), _) => refused.push(refusal(&context.stream, request.get(), why)),
                (Ok(()), Some((last, requests)))
                    if Arc::ptr_eq(&last.message, &context.message) =>
                {
                    requests.push((request, deadline - now));
                }
                (Ok(()), _) => messages.push((context, vec![(request, deadline - now)])),
            }
        }
        messages
    }

    /// Gives the capacity of the requests with these `responses` to others.
    pub fn finish(&self, responses: &[RangeResponse]) {
        let is_result = |one: &PartOutcome| matches!(one.kind, Some(part_outcome::Kind::Result(_)));
        for response in responses {
            if let Some(range_response::Body::Outcomes(part)) = &response.body {
                self.handle
                    .finish_members(part.outcomes.iter().map(|one| (response.id, is_result(one))));
            }
        }
        let is_error = |r: &RangeResponse| matches!(r.body, Some(range_response::Body::Error(_)));
        self.handle.finish(responses.iter().filter(|r| is_last(r)).map(|r| (r.id, !is_error(r))));
    }
}

/// Refuses the reads and writes that may have spent a quarter of their timeout in the stream, which has been behind for `delay`.
/// The admission controller would take several times as long to refuse them, and would treat them as newly arrived.
pub(super) fn shed_late(
    stream: &Served,
    requests: &mut Vec<RangeRequest>,
    delay: Duration,
    refused: &mut Vec<RangeResponse>,
) {
    if delay < LATE_MIN {
        return;
    }
    let (refusal, before) = (overloaded(stream, 0, delay.min(LATE_PAUSE_MAX)), refused.len());
    let is_late = |request: &mut RangeRequest| {
        timeout_of(request.timeout_ms) < delay * 4 && keys_to_admit(stream, request).is_some()
    };
    let late = requests.extract_if(.., is_late);
    refused.extend(late.map(|request| RangeResponse { id: request.id, ..refusal.clone() }));
    if refused.len() > before {
        metrics::counter!(names::REQUESTS_REFUSED, "reason" => "overload")
            .increment((refused.len() - before) as u64);
        let peer = stream.sender.peer().filter(|_| !is_node(&stream.sender));
        stream
            .admission
            .note_late_call(&Origin { user: peer.map(|peer| peer.name.clone()), connection: 0 });
    }
}

/// The timeout of a request; 0: the maximum.
fn timeout_of(ms: u32) -> Duration {
    if ms == 0 { TIMEOUT_MAX } else { Duration::from_millis(ms.into()).min(TIMEOUT_MAX) }
}

/// The keys of the first two and the last of `ops`, which admission takes as a sample of all.
fn some_keys(ops: &[WriteOp]) -> impl Iterator<Item = &Key> {
    ops.iter().take(2).chain(ops.iter().skip(2).next_back()).map(|op| &op.key)
}

/// The transactions of `request`.
fn transactions_of(request: &RangeRequest) -> &[Transact] {
    match &request.body {
        Some(Body::Transact(transact)) => std::slice::from_ref(transact),
        Some(Body::TransactPart(part)) => &part.transactions,
        _ => &[],
    }
}

fn ops_of(transact: &Transact) -> &[WriteOp] {
    transact.batch.as_ref().map_or(&[][..], |batch| &batch.ops[..])
}

/// The kind of `request`, and what it reads and writes, or what the first transaction of a part does; `None` if it needs no admission.
fn keys_to_admit<'a>(
    stream: &Served,
    request: &'a RangeRequest,
) -> Option<(Kind, &'a [Key], &'a [WriteOp])> {
    if (request.holds_keys && is_node(&stream.sender)) || fault!(AdmitAll) {
        return None;
    }
    Some(match request.body.as_ref()? {
        Body::Read(read) if !read.relay || read.at.is_some() || request.timed => {
            (Kind::Read, std::slice::from_ref(&read.key), &[])
        }
        Body::ReadMany(read) => (Kind::Read, &read.keys, &[]),
        Body::Write(batch) if !batch.bulk => (Kind::Write, &[], &batch.ops),
        Body::NumberedWrite(numbered) => (Kind::Write, &[], &numbered.batch.as_ref()?.ops),
        Body::Transact(_) | Body::TransactPart(_) => {
            (Kind::Write, &[], ops_of(transactions_of(request).first()?))
        }
        _ => return None,
    })
}

/// What admission has to know of `request`; `None` if it needs no admission.
fn arrival<'a>(stream: &'a Served, request: &'a RangeRequest) -> Option<Arrival<'a>> {
    let (kind, reads, writes) = keys_to_admit(stream, request)?;
    let (body, mut resources) = (request.body.as_ref()?, Resources::default());
    resources.add_range(Some(RangeId(request.range_id)));
    let members = transactions_of(request).len().clamp(1, PART_TRANSACTIONS_MAX);
    // The keys of one transaction say nothing about its part.
    if members == 1 {
        reads.iter().take(1).chain(some_keys(writes)).for_each(|key| resources.add_key(key));
    }
    let bytes = body.encoded_len();
    let mut cost = 1 + (reads.len() + writes.len()) / KEYS_PER_COST + bytes / BYTES_PER_COST;
    if let [_, others @ ..] = transactions_of(request) {
        cost += others.iter().map(|one| 1 + ops_of(one).len() / KEYS_PER_COST).sum::<usize>();
        cost *= TRANSACTION_COST;
        // No route of the primary range is cached unless this node has coordinated in it.
        let primary = stream.store.descriptor_of(RangeId(request.range_id));
        let is_elsewhere =
            |key: &&Key| primary.as_ref().is_none_or(|primary| !primary.span.contains(key));
        for key in some_keys(writes).skip(1).filter(is_elsewhere) {
            // All ranges that fail or have no route count as one, because each may have only a few requests.
            let is_failing = stream.transactions.is_failing(key);
            resources.add_range(stream.relay.known_range_of(key).filter(|_| !is_failing));
        }
    }
    // Only a node may name the user and the connection for which its gateway forwards a request.
    let (user, connection) = match stream.sender.peer() {
        Some(peer) if !is_node(&stream.sender) => (&*peer.name, 0),
        _ => (request.user.as_str(), request.connection),
    };
    Some(Arrival {
        id: request.id,
        kind,
        user: &user[..user.floor_char_boundary(Tallies::NAME_BYTES_MAX)],
        connection,
        cost: cost as u32,
        members: members as u32,
        bytes: bytes + OPERATION_BYTES,
        resources,
        timeout: timeout_of(request.timeout_ms),
        age: Duration::from_millis(request.age_ms.into()),
    })
}

fn failure(id: u64, error: WireError) -> RangeResponse {
    let body = Some(range_response::Body::Error(error.into()));
    RangeResponse { id, body, ..Default::default() }
}

/// The response to a request for which the node has no capacity. Its retry needs the client's budget, and a `pause` before it.
pub(super) fn overloaded(stream: &Served, id: u64, pause: Duration) -> RangeResponse {
    let why = format!(
        "{} is overloaded, and did not begin this attempt: send less at a time, or see \
         `isotherm status --why-slow`",
        stream.node
    );
    let mut error = WireError::new(Code::Busy, why);
    error.0.retry_after_ms = pause.as_millis() as u64;
    error.0.set_reason(Reason::Overloaded);
    failure(id, error)
}

fn refusal(stream: &Served, request: &RangeRequest, why: Refusal) -> RangeResponse {
    if let Refusal::Overloaded(pause) = why {
        metrics::counter!(names::REQUESTS_REFUSED, "reason" => "overload").increment(1);
        return overloaded(stream, request.id, pause);
    }
    metrics::counter!(names::REQUESTS_REFUSED, "reason" => "stalled").increment(1);
    let mut ops = transactions_of(request).iter().flat_map(ops_of);
    let (code, cause) = match ops.any(|op| stream.transactions.is_failing(&op.key)) {
        true => (Code::Unavailable, "a range of the transaction does not respond"),
        false => (Code::Busy, "earlier requests still wait for a transaction, a range or a disk"),
    };
    let why = format!("{cause}, so this attempt was not begun: see `isotherm status --why-slow`");
    let mut error = WireError::new(code, why);
    error.0.retry_after_ms = BUSY_PAUSE.as_millis() as u64;
    failure(request.id, error)
}
