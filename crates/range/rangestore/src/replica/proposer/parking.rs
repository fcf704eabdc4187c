//! Writes that wait until the intents of a key are gone, in the order of their arrival.
//!
//! * A blocked write *claims* its key, and all of its keys if it is blocked again. Later Prepares of a claimed key are
//!   held, so the key's queue runs empty. Other writes pass: they are decided, and cannot keep a queue alive.
//! * When the queue is empty, the decided writes are proposed together. Prepares would block each other, so they go
//!   one at a time, unless they only add.
//! * A transaction over several ranges waits only for younger ones, directly or behind a claim, and yields otherwise
//!   (wait-die). So no cycle of waits lasts.

use super::proposal::{ParkedRetry, Sent, WriteResults};
use crate::context::{Progress, RangeError, Wait};
use crate::metrics as names;
use futures::FutureExt;
use isotherm_rangestate::command::{OpResult, WriteOutcome, WriteRequest};
use isotherm_rangestate::ops::ConflictClass;
use isotherm_rangestate::txn::{Age, Attempt, AttemptId, Conflict, StepReply, TxnStep};
use isotherm_types::{Key, Timestamp, fault};
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};
use tokio::sync::oneshot::{self, error::TryRecvError};

/// Number of keys in parked writes at which a range parks no further one.
const KEYS_MAX: usize = 4096;
/// Size of the parked writes at which a range parks no further one.
const BYTES_MAX: usize = 16 << 20;
/// A held Prepare yields only after this time. Queues usually run empty sooner, and otherwise one put would abort all
/// transactions of a hot counter.
const HELD_GRACE: Duration = Duration::from_millis(20);

/// Claimed keys, each with the oldest undecided transaction that the claiming writes wait for.
type Claims = HashMap<Key, Option<Age>>;

struct Parked {
    request: WriteRequest,
    keys: Vec<Key>,
    bytes: usize,
    sent: Sent,
    since: Instant,
    until: Instant,
    /// `None`: it is held, and was never proposed.
    blocked_on: Option<Key>,
    claims_all: bool,
    is_aborted: bool,
    /// Set while it is proposed again. It keeps its place and its claims meanwhile.
    retry: Option<oneshot::Receiver<Result<WriteResults, RangeError>>>,
    response: oneshot::Sender<Progress<WriteOutcome>>,
}

enum Decision {
    /// With the oldest transaction that it waits for.
    Wait(Option<Age>),
    Propose,
    End(Progress<WriteOutcome>),
}

/// The parked writes of a replica.
#[derive(Default)]
pub struct Parking {
    parked: BTreeMap<u64, Parked>,
    claims: Claims,
    /// Whether only a change of a queue, or time, can let a write go on.
    is_at_rest: bool,
    tickets: u64,
    keys: usize,
    bytes: usize,
}

impl Parking {
    /// Number of parked writes.
    pub fn count(&self) -> usize {
        self.parked.len()
    }

    /// Whether [`Self::advance`] can be left out while no queue changes.
    pub fn is_at_rest(&self) -> bool {
        self.is_at_rest
    }

    /// Looks at a step that has just arrived. Returns whether it must be parked instead of proposed.
    pub fn holds(&mut self, step: &TxnStep) -> bool {
        match step {
            TxnStep::Prepare { ops, .. } => {
                return ops.iter().any(|op| self.claims.contains_key(op.op.key()));
            }
            TxnStep::Abort { attempt, .. } => self.abort(attempt.id),
            TxnStep::Resolve { attempt, commit: None, .. } => self.abort(*attempt),
            _ => {}
        }
        false
    }

    /// A Prepare that followed the end of its attempt would stall its keys until the recovery.
    fn abort(&mut self, id: AttemptId) {
        self.is_at_rest = false;
        for parked in self.parked.values_mut() {
            parked.is_aborted |= spanning(&parked.request).is_some_and(|attempt| attempt.id == id);
        }
    }

    /// Parks a write that met `conflict`, or that is held, at most `until`.
    pub fn park(
        &mut self,
        request: WriteRequest,
        sent: Sent,
        conflict: Option<Conflict>,
        until: Instant,
    ) -> Progress<WriteOutcome> {
        if let Some(conflict) = &conflict
            && must_yield(&request, conflict.oldest)
        {
            return yielded(conflict.clone());
        }
        self.is_at_rest = false;
        let blocked_on = conflict.map(|conflict| conflict.key);
        if let Some(ticket) = sent.ticket {
            if let Some(parked) = self.parked.get_mut(&ticket) {
                parked.claims_all = parked.blocked_on.is_some();
                parked.blocked_on = blocked_on;
                parked.retry = None;
            }
            // The receiver of this is gone.
            return Progress::Done(Err(RangeError::Waiting(Wait::Transaction)));
        }
        if !self.has_capacity(blocked_on.as_ref()) {
            return no_capacity(&request);
        }
        metrics::counter!(names::TRANSACTION_WAITS, "kind" => "write").increment(1);
        let keys: Vec<Key> = request.keys().cloned().collect();
        self.keys += counted(&keys);
        let bytes = request.size_bytes();
        self.bytes += bytes;
        self.tickets += 1;
        let (response, ended) = oneshot::channel();
        let parked = Parked {
            request,
            keys,
            bytes,
            sent: Sent { ticket: Some(self.tickets), ..sent },
            since: Instant::now(),
            until,
            blocked_on,
            claims_all: false,
            is_aborted: false,
            retry: None,
            response,
        };
        parked.claim(&mut self.claims, None);
        self.parked.insert(self.tickets, parked);
        let result = async move {
            let progress = ended.await.map_err(|_| RangeError::Indeterminate)?;
            progress.finish().await
        };
        Progress::Waiting(result.boxed())
    }

    /// The writes that wait for one key get half of the capacity, because it may be blocked for long.
    fn has_capacity(&self, blocked_on: Option<&Key>) -> bool {
        let is_below_half = |keys, bytes| keys < KEYS_MAX / 2 && bytes < BYTES_MAX / 2;
        if is_below_half(self.keys, self.bytes) {
            return true;
        }
        let own = self.parked.values().filter(|parked| parked.blocked_on.as_ref() == blocked_on);
        let (keys, bytes) =
            own.fold((0, 0), |sum, parked| (sum.0 + counted(&parked.keys), sum.1 + parked.bytes));
        self.keys < KEYS_MAX && self.bytes < BYTES_MAX && is_below_half(keys, bytes)
    }

    /// Ends the waits that are over, and returns the writes to propose again, in order. `oldest_on` gives the oldest
    /// undecided transaction of a key; without one its queue is empty. `refusal` says why a write that was routed by a
    /// version cannot be served any more.
    pub fn advance(
        &mut self,
        now: Instant,
        oldest_on: impl Fn(&Key) -> Option<Age>,
        refusal: impl Fn(u64) -> Option<RangeError>,
    ) -> Vec<ParkedRetry> {
        let (mut retries, mut ended) = (Vec::new(), Vec::new());
        // One lookup per key, however many wait for it.
        let mut queues: HashMap<Key, Option<Age>> = HashMap::new();
        self.claims.clear();
        for (ticket, parked) in &mut self.parked {
            let blocked_on = parked.blocked_on.clone();
            let oldest =
                blocked_on.and_then(|key| *queues.entry(key).or_insert_with_key(&oldest_on));
            let refusal = refusal(parked.sent.version);
            match parked.decide(now, oldest, &self.claims, refusal) {
                Decision::Wait(oldest) => parked.claim(&mut self.claims, oldest),
                Decision::End(result) => ended.push((*ticket, result)),
                Decision::Propose => {
                    let (response, retry) = oneshot::channel();
                    parked.retry = Some(retry);
                    retries.push(ParkedRetry {
                        request: parked.request.clone(),
                        sent: parked.sent,
                        response,
                    });
                    if parked.claims_all || parked.would_block_others() {
                        parked.claim(&mut self.claims, None);
                    }
                }
            }
        }
        for (ticket, result) in ended {
            let Some(parked) = self.parked.remove(&ticket) else { continue };
            self.keys -= counted(&parked.keys);
            self.bytes -= parked.bytes;
            let _ = parked.response.send(result);
        }
        self.is_at_rest = self.parked.values().all(|parked| parked.retry.is_none());
        // Decided writes leave an empty queue empty.
        retries.sort_by_key(|retry| is_prepare(&retry.request));
        retries
    }
}

impl Parked {
    /// What happens next, given the `oldest` transaction on its key and the `claims` of earlier writes.
    fn decide(
        &mut self,
        now: Instant,
        mut oldest: Option<Age>,
        claims: &Claims,
        refusal: Option<RangeError>,
    ) -> Decision {
        let failed = |error| Decision::End(Progress::Done(Err(error)));
        if let Some(retry) = &mut self.retry {
            return match retry.try_recv() {
                Ok(Ok(mut results)) => match results.pop() {
                    Some(result) => Decision::End(result),
                    None => failed(RangeError::Indeterminate),
                },
                Ok(Err(error)) => failed(error),
                Err(TryRecvError::Empty) if now < self.sent.deadline => Decision::Wait(None),
                Err(_) => failed(RangeError::Indeterminate),
            };
        }
        if let Some(error) = refusal {
            return failed(error);
        }
        if now >= self.until || self.response.is_closed() {
            return failed(Wait::Transaction.error());
        }
        let mut waits_for = self.blocked_on.as_ref().filter(|_| oldest.is_some());
        if is_prepare(&self.request) {
            for (key, claim) in self.keys.iter().filter_map(|key| claims.get_key_value(key)) {
                waits_for = waits_for.or(Some(key));
                oldest = older(oldest, *claim);
            }
        }
        let has_grace = self.blocked_on.is_none() && now < self.since + HELD_GRACE;
        if self.is_aborted || (!has_grace && must_yield(&self.request, oldest)) {
            let key = waits_for.or(self.keys.first()).cloned().unwrap_or_default();
            return Decision::End(yielded(Conflict { key, oldest }));
        }
        if waits_for.is_some() { Decision::Wait(oldest) } else { Decision::Propose }
    }

    fn claim(&self, claims: &mut Claims, oldest: Option<Age>) {
        let keys = if self.claims_all { self.keys.as_slice() } else { self.blocked_on.as_slice() };
        for key in keys {
            let claim = claims.entry(key.clone()).or_default();
            *claim = older(*claim, oldest);
        }
    }

    /// Whether its intent would probably block the other writes that wait for its key.
    fn would_block_others(&self) -> bool {
        let Some(TxnStep::Prepare { ops, .. }) = self.request.as_step() else { return false };
        let mut ops = ops.iter().filter(|op| Some(op.op.key()) == self.blocked_on.as_ref());
        ops.any(|op| match op.op.conflict_class() {
            ConflictClass::Read | ConflictClass::Add(_) => false,
            ConflictClass::Increment(_) => op.op.expiry().is_some(),
            ConflictClass::Check | ConflictClass::Write => true,
        })
    }
}

/// What a write with `keys` counts against [`KEYS_MAX`]. A single large one must not keep out all others.
fn counted(keys: &[Key]) -> usize {
    keys.len().min(KEYS_MAX / 4)
}

fn older(a: Option<Age>, b: Option<Age>) -> Option<Age> {
    a.into_iter().chain(b).min()
}

fn is_prepare(request: &WriteRequest) -> bool {
    matches!(request.as_step(), Some(TxnStep::Prepare { .. }))
}

/// The attempt of a step that may have intents in other ranges.
fn spanning(request: &WriteRequest) -> Option<&Attempt> {
    request.as_step()?.spanning()
}

fn must_yield(request: &WriteRequest, oldest: Option<Age>) -> bool {
    spanning(request).zip(oldest).is_some_and(|(attempt, oldest)| attempt.age >= oldest)
}

/// The reply to a request for which the range has no capacity. A step that may hold capacity in other ranges yields: transactions
/// that wait for each other's capacity would stand still until they are aborted.
pub fn no_capacity(request: &WriteRequest) -> Progress<WriteOutcome> {
    match request.as_step().filter(|step| step.spanning().is_some() && !fault!(WaitForCapacity)) {
        Some(step) => yielded(Conflict { key: step.key().clone(), oldest: None }),
        None => Progress::Done(Err(Wait::TooMany.error())),
    }
}

fn yielded(conflict: Conflict) -> Progress<WriteOutcome> {
    metrics::counter!(names::TRANSACTION_YIELDS).increment(1);
    let results = vec![OpResult::Txn(Box::new(StepReply::Yield(conflict)))];
    Progress::Done(Ok(WriteOutcome { ts: Timestamp::ZERO, index: 0, results }))
}
