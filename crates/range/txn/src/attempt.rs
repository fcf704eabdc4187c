//! One attempt of a transaction, up to its decision.

use crate::ranges::{Ranges, Sent, StepError, error_of};
use crate::steps::{Steps, keys_of};
use crate::transaction::Transaction;
use bytes::Bytes;
use isotherm_proto::internal::error::Code;
use isotherm_proto::{Retry, WireError};
use isotherm_rangestate::ops::{Op, OpResult};
use isotherm_rangestate::txn::{
    Attempt, AttemptId, GuardFailure, Position, StepReply, TxnOp, TxnOutcome, TxnStep,
};
use isotherm_types::{Fault, Key, KeyRange, Mark, Timestamp};
use std::time::Duration;
use tokio::time::Instant;

/// The longest time that is reserved at the end of a request for learning its outcome. No Prepare or Commit runs in it.
const RESERVE_MAX: Duration = Duration::from_millis(400);

/// How long an attempt that has failed keeps its intents while it asks the primary range.
const SETTLE_MAX: Duration = Duration::from_secs(1);

/// The deadlines of a request. Both precede that of its caller, to whom a missing response is an unknown outcome.
#[derive(Clone, Copy)]
pub struct TxnDeadlines {
    /// For Prepare and Commit.
    pub commit: Instant,
    /// For learning the outcome and the results.
    pub response: Instant,
}

impl TxnDeadlines {
    pub fn new(began: Instant, timeout: Duration) -> Self {
        let reserve = (timeout / 5).min(RESERVE_MAX);
        Self { commit: began + (timeout - reserve), response: began + (timeout - reserve / 4) }
    }
}

/// Why an attempt is followed by another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Setback {
    /// It gave way to an older transaction.
    Conflict,
    /// A split took keys from the primary range.
    Split,
    /// The primary range aborted it: it was too slow, or a guarded row expired.
    Aborted,
    /// The declared tables have changed since it was checked.
    Declarations,
}

/// How an attempt ended.
pub enum AttemptEnd {
    /// The request is committed, `by` this attempt or by another one.
    Committed {
        by: AttemptId,
        at: Position,
        results: Vec<(u32, OpResult)>,
    },
    /// See [`Finished::GuardFailed`](crate::Finished::GuardFailed).
    GuardFailed(GuardFailure, Option<Option<Bytes>>),
    /// The request id belongs to another transaction. No attempt has committed, or can.
    Mismatch,
    Again(Setback),
    Error(WireError),
}

impl AttemptEnd {
    pub fn of(reply: Result<StepReply, StepError>) -> Self {
        match reply {
            Ok(StepReply::Decided { outcome, results }) => match outcome {
                TxnOutcome::Committed { attempt, at } => {
                    Self::Committed { by: attempt, at, results }
                }
                TxnOutcome::Failed(failure) => match results.into_iter().next() {
                    Some((_, OpResult::Got { value, .. })) => {
                        Self::GuardFailed(failure, Some(value))
                    }
                    _ => Self::GuardFailed(failure, None),
                },
                TxnOutcome::Mismatch => Self::Mismatch,
                TxnOutcome::Aborted => Self::Again(Setback::Aborted),
            },
            Ok(StepReply::GuardFailed(failure)) => Self::GuardFailed(failure, None),
            Ok(StepReply::GuardSaw(failure, seen)) => Self::GuardFailed(failure, Some(seen)),
            Ok(StepReply::Yield(_)) => Self::Again(Setback::Conflict),
            Err(StepError::Regroup) => Self::Again(Setback::Split),
            other => Self::Error(error_of(other)),
        }
    }

    /// Orders failed Prepares. If several fail, the one with the lowest rank counts.
    fn rank(&self) -> (u8, u32) {
        match self {
            Self::GuardFailed(failure, _) => (0, failure.number),
            Self::Error(error) => (1, u32::from(error.retry() != Retry::Never)),
            Self::Again(_) | Self::Mismatch | Self::Committed { .. } => (2, 0),
        }
    }
}

/// The numbered operations inside of `primary`, and the others.
fn divide(ops: &[Op], primary: &KeyRange) -> (Vec<TxnOp>, Vec<TxnOp>) {
    let numbered = (0..).zip(ops).map(|(number, op)| TxnOp { number, op: op.clone() });
    numbered.partition(|op| primary.contains(op.op.key()))
}

/// An attempt in progress.
pub struct Attempting<'a, R> {
    pub steps: &'a Steps<R>,
    pub transaction: &'a Transaction,
    pub deadlines: TxnDeadlines,
    pub attempt: Attempt,
    /// Keys that may have intents. Once the attempt has ended, these intents may be removed unless it has committed.
    pub prepared: Vec<Key>,
    /// Whether a Commit may have taken effect, or may still, although the verdict does not say so.
    pub is_in_doubt: bool,
}

impl<R: Ranges> Attempting<'_, R> {
    /// Runs the attempt until its outcome is known, or cannot be learned in time.
    pub async fn decide(&mut self) -> AttemptEnd {
        let primary = match self.steps.locate(&self.attempt.primary, self.deadlines.commit).await {
            Ok(primary) => primary,
            Err(error) => return AttemptEnd::Error(error),
        };
        let (own, others) = divide(&self.transaction.ops, &primary);
        if others.is_empty() {
            return AttemptEnd::of(self.commit(&primary, own, None, self.transaction.mark).await);
        }
        let mark =
            match self.steps.shared.ranges.check(&self.transaction.ops, self.transaction.mark) {
                Ok(mark) => mark,
                Err(_) => match Box::pin(self.check_again()).await {
                    Ok(mark) => mark,
                    Err(end) => return end,
                },
            };
        let shared = &self.steps.shared;
        let phases = match shared.faults.is_on(Fault::PrepareAllAtOnce) {
            true => [Vec::new(), others],
            false => shared.failing.partition(others, |op| op.op.key()),
        };
        let mut before: Option<Timestamp> = None;
        for ops in phases.into_iter().filter(|ops| !ops.is_empty()) {
            match self.prepare(ops).await {
                Ok(earliest) => before = before.into_iter().chain(earliest).min(),
                Err(verdict) => return self.settle(verdict).await,
            }
        }
        let reply = self.commit(&primary, own, before, mark).await;
        let is_decided = matches!(reply, Ok(StepReply::Decided { .. }));
        let verdict = match AttemptEnd::of(reply) {
            AttemptEnd::Error(error) if error.is_outdated() => {
                AttemptEnd::Again(Setback::Declarations)
            }
            verdict => verdict,
        };
        if is_decided || self.steps.shared.faults.is_on(Fault::AbortWithoutPrimary) {
            self.is_in_doubt = false;
            return verdict;
        }
        if self.is_in_doubt || self.steps.shared.faults.is_on(Fault::IntentsNeedPrimary) {
            return self.withdraw(verdict).await;
        }
        // Every copy of the Commit was refused and no other is sent, so the intents can go without the primary range.
        self.settle(verdict).await
    }

    /// Checks a transaction that the declarations of this node have refused, by the newest ones. A refusal stands only if
    /// the primary range has no outcome of the request.
    async fn check_again(&self) -> Result<Mark, AttemptEnd> {
        let shared = &self.steps.shared;
        shared.fresh_time(self.deadlines.commit).await.map_err(AttemptEnd::Error)?;
        let refusal = match shared.ranges.check(&self.transaction.ops, self.transaction.mark) {
            Ok(mark) => return Ok(mark),
            Err(refusal) => AttemptEnd::Error(refusal),
        };
        if shared.faults.is_on(Fault::RefuseRepeatedWrites) {
            return Err(refusal);
        }
        Err(match self.abort(None, self.deadlines.response).await {
            AttemptEnd::Again(_) => refusal,
            outcome => outcome,
        })
    }

    /// Prepares `ops`. Returns the earliest deadline of their guarded rows.
    async fn prepare(&mut self, ops: Vec<TxnOp>) -> Result<Option<Timestamp>, AttemptEnd> {
        let (attempt, prepared) = (&self.attempt, &mut self.prepared);
        let mut earliest: Option<Timestamp> = None;
        let mut obstacles = Vec::new();
        let preparing = self.steps.scatter(
            ops,
            self.deadlines.commit,
            |ops| TxnStep::Prepare { attempt: attempt.clone(), ops: ops.to_vec() },
            |ops, Sent { reply, is_in_doubt }| {
                if is_in_doubt || matches!(reply, Ok(StepReply::Prepared { .. })) {
                    prepared.extend(keys_of(&ops));
                }
                match reply {
                    Ok(StepReply::Prepared { before }) => {
                        earliest = earliest.into_iter().chain(before).min();
                    }
                    other => obstacles.push(AttemptEnd::of(other)),
                }
            },
        );
        preparing.await;
        obstacles.into_iter().min_by_key(AttemptEnd::rank).map_or(Ok(earliest), Err)
    }

    async fn commit(
        &mut self,
        primary: &KeyRange,
        ops: Vec<TxnOp>,
        before: Option<Timestamp>,
        mark: Mark,
    ) -> Result<StepReply, StepError> {
        let step = TxnStep::Commit {
            attempt: self.attempt.clone(),
            request: self.transaction.request,
            digest: self.transaction.digest(),
            ops,
            others: keys_of(&self.prepared),
            before,
            wants_results: self.transaction.wants_results,
            mark,
        };
        let sent = self.steps.send(step, self.deadlines.commit).await;
        // This node sends no Prepare to a range whose transactions all begin there.
        if sent.reply.is_ok() {
            self.steps.shared.failing.note(primary, &sent);
        }
        self.is_in_doubt = sent.is_in_doubt;
        sent.reply
    }

    /// Aborts the attempt at the primary range, unless the request has an outcome already.
    async fn abort(&self, failure: Option<GuardFailure>, until: Instant) -> AttemptEnd {
        let (request, digest) = (Some(self.transaction.request), self.transaction.digest());
        let step = TxnStep::Abort { attempt: self.attempt.clone(), request, digest, failure };
        match self.steps.send(step, until).await.reply {
            decided @ Ok(StepReply::Decided { .. }) => AttemptEnd::of(decided),
            other => AttemptEnd::Error(error_of(other)),
        }
    }

    /// Ends an attempt that cannot commit because a step was refused. The cause may be that an earlier attempt has
    /// committed, so only the primary range can make a failure final.
    async fn settle(&self, verdict: AttemptEnd) -> AttemptEnd {
        if self.steps.shared.faults.is_on(Fault::UnsettledFailure) {
            return verdict;
        }
        let until = match self.prepared.is_empty() {
            true => self.deadlines.response,
            false => self.deadlines.response.min(Instant::now() + SETTLE_MAX),
        };
        match verdict {
            AttemptEnd::GuardFailed(failure, seen) => {
                match self.abort(Some(failure), until).await {
                    AttemptEnd::GuardFailed(settled, _) if settled == failure => {
                        AttemptEnd::GuardFailed(failure, seen)
                    }
                    outcome => outcome,
                }
            }
            AttemptEnd::Error(error) if error.retry() == Retry::Never => {
                match self.abort(None, until).await {
                    AttemptEnd::Again(_) | AttemptEnd::Error(_) => AttemptEnd::Error(error),
                    outcome => outcome,
                }
            }
            other => other,
        }
    }

    /// Ends an attempt whose Commit has returned no decision. A copy of that Commit could still succeed,
    /// so only the primary range can abort.
    async fn withdraw(&mut self, verdict: AttemptEnd) -> AttemptEnd {
        match self.abort(None, self.deadlines.response).await {
            AttemptEnd::Again(_) => {
                self.is_in_doubt = false;
                verdict
            }
            // No Commit can succeed any more. If one did, its record is deleted, and so all its intents are decided.
            AttemptEnd::Error(error) if error.code() == Code::Expired => AttemptEnd::Error(error),
            AttemptEnd::Error(error) => {
                // The leaders of these keys ask the primary range themselves.
                self.prepared.clear();
                if matches!(verdict, AttemptEnd::Error(_)) {
                    verdict
                } else {
                    AttemptEnd::Error(error)
                }
            }
            outcome => outcome,
        }
    }
}
