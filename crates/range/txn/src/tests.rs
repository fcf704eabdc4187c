//! The decisions of the coordinator and the resolver, against ranges with scripted replies. The modules below
//! test them against real replicas.

#![allow(clippy::unwrap_used)]

mod cluster;
mod deletions;
mod interleavings;
mod model;
mod node;
mod random_runs;
mod replay;
mod replicas;
mod single_range;

use crate::{Abandoned, Coordinator, Finished, Ranges, Sent, StepError, Transaction};
use futures::FutureExt;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::ops::{Op, OpResult};
use isotherm_rangestate::txn::{
    Age, Attempt, AttemptId, Conflict, GuardFailure, GuardReason, Position, StepReply, TxnOutcome,
    TxnStep,
};
use isotherm_types::request::Write;
use isotherm_types::{Key, KeyRange, SessionId, Timestamp, WriteId};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

const WAIT: Duration = Duration::from_secs(60);
const AT: Position = Position { ts: Timestamp(9), index: 0 };

type Call = (TxnStep, oneshot::Sender<Sent>);

/// Ranges for which the test responds, and whether they were split. Until then, keys with the same first byte share one.
struct Scripted(mpsc::UnboundedSender<Call>, AtomicBool);

impl Ranges for Scripted {
    async fn locate(&self, key: &Key, _: Duration) -> Result<KeyRange, WireError> {
        let is_split = self.1.load(Ordering::Relaxed);
        Ok(if is_split { KeyRange::point(key) } else { KeyRange::prefix(&key[..1]) })
    }

    async fn send(&self, step: &TxnStep, _: Duration) -> Sent {
        let (reply, replied) = oneshot::channel();
        let _ = self.0.send((step.clone(), reply));
        let sent = replied.await.unwrap_or_else(|_| failure(Code::Indeterminate));
        self.1.fetch_or(matches!(sent.reply, Err(StepError::Regroup)), Ordering::Relaxed);
        sent
    }

    async fn timestamp(&self) -> Result<Timestamp, WireError> {
        Ok(Timestamp(5))
    }
}

fn failure(code: Code) -> Sent {
    Sent { reply: Err(StepError::Failed(WireError::new(code, "scripted"))), is_in_doubt: true }
}

fn refusal() -> Sent {
    Sent { is_in_doubt: false, ..failure(Code::Unavailable) }
}

struct Calls(mpsc::UnboundedReceiver<Call>);

impl Calls {
    /// `None` once the coordinator has ended.
    async fn take(&mut self) -> Option<Call> {
        tokio::time::timeout(WAIT, self.0.recv()).await.unwrap()
    }

    async fn respond(&mut self, kind: &str, sent: Sent) -> TxnStep {
        let (step, reply) = self.take().await.expect(kind);
        assert!(format!("{step:?}").starts_with(kind), "{step:?} instead of {kind}");
        reply.send(sent).unwrap();
        step
    }

    async fn reply(&mut self, kind: &str, reply: StepReply) -> TxnStep {
        self.respond(kind, Sent { reply: Ok(reply), is_in_doubt: false }).await
    }

    async fn prepare(&mut self, reply: StepReply) -> Attempt {
        match self.reply("Prepare", reply).await {
            TxnStep::Prepare { attempt, .. } => attempt,
            other => panic!("{other:?}"),
        }
    }

    async fn decide(&mut self, kind: &str, outcome: TxnOutcome) {
        let results = vec![(0, OpResult::Incr { value: 1 })];
        self.reply(kind, StepReply::Decided { outcome, results }).await;
    }

    async fn resolve(&mut self, id: AttemptId, at: Option<Position>) {
        let results = vec![(1, OpResult::Incr { value: 2 })];
        let step = self.reply("Resolve", StepReply::Resolved { results }).await;
        let is_right = matches!(step, TxnStep::Resolve { attempt, commit, .. } if (attempt, commit) == (id, at));
        assert!(is_right, "{step:?}");
    }
}

/// A coordinator with memory for one transaction.
fn scripted() -> (Coordinator<Scripted>, Calls) {
    let (sender, calls) = mpsc::unbounded_channel();
    (Coordinator::new(Scripted(sender, AtomicBool::new(false)), 1), Calls(calls))
}

fn transfer() -> Transaction {
    let (session, issued_at) = (SessionId::default(), Timestamp(1));
    let request = WriteId { session, seq: 1, lowest_outstanding_seq: 1, issued_at };
    let ops = vec![Op::from(Write::incr("a", 1)), Op::from(Write::incr("b", 2))];
    Transaction { request, ops, wants_results: true, mark: Default::default() }
}

fn start_transfer() -> (JoinHandle<Result<Finished, WireError>>, Calls) {
    let (coordinator, calls) = scripted();
    (tokio::spawn(async move { coordinator.transact(transfer(), WAIT).await }), calls)
}

fn committed() -> Finished {
    Finished::Committed { at: AT, results: [1, 2].map(|value| OpResult::Incr { value }).into() }
}

fn prepared() -> StepReply {
    StepReply::Prepared { before: None }
}

fn conflict() -> StepReply {
    StepReply::Yield(Conflict { key: "a".into(), oldest: None })
}

#[tokio::test]
async fn prepare_is_divided_after_a_split_and_commit_gets_the_earliest_deadline() {
    let (coordinator, mut calls) = scripted();
    let mut transaction = transfer();
    transaction.ops.push(Write::incr("b2", 3).into());
    tokio::spawn(async move { coordinator.transact(transaction, WAIT).await });
    let split = Sent { reply: Err(StepError::Regroup), is_in_doubt: false };
    assert_eq!(calls.respond("Prepare", split).await.ops().len(), 2);
    for deadline in [20, 30] {
        let reply = StepReply::Prepared { before: Some(Timestamp(deadline)) };
        assert_eq!(calls.reply("Prepare", reply).await.ops().len(), 1);
    }
    let step = calls.reply("Commit", conflict()).await;
    let TxnStep::Commit { others, before, .. } = &step else { panic!("{step:?}") };
    assert_eq!((others.len(), *before), (2, Some(Timestamp(20))));
}

#[tokio::test]
async fn blocked_commit_is_aborted_at_the_primary_and_retried_with_the_same_age() {
    let (response, mut calls) = start_transfer();
    let first = calls.prepare(prepared()).await;
    calls.respond("Commit", Sent { reply: Ok(conflict()), is_in_doubt: true }).await;
    calls.decide("Abort", TxnOutcome::Aborted).await;
    calls.resolve(first.id, None).await;
    let second = calls.prepare(prepared()).await;
    assert!(first.id != second.id && first.age == second.age, "{first:?}, {second:?}");
    calls.decide("Commit", TxnOutcome::Committed { attempt: second.id, at: AT }).await;
    calls.resolve(second.id, Some(AT)).await;
    assert_eq!(response.await.unwrap(), Ok(committed()));
}

#[tokio::test]
async fn repetition_whose_guard_fails_gets_the_results_of_the_committed_attempt() {
    let (response, mut calls) = start_transfer();
    let guard = GuardFailure { number: 1, reason: GuardReason::BelowMin };
    calls.prepare(StepReply::GuardFailed(guard)).await;
    calls.decide("Abort", TxnOutcome::Committed { attempt: AttemptId(1, 1), at: AT }).await;
    calls.resolve(AttemptId(1, 1), Some(AT)).await;
    assert_eq!(response.await.unwrap(), Ok(committed()));
}

#[tokio::test]
async fn lost_commit_is_indeterminate_and_keeps_its_intents_unless_the_primary_aborts() {
    for (aborts, code) in [(false, Code::Indeterminate), (true, Code::Unavailable)] {
        let (response, mut calls) = start_transfer();
        let attempt = calls.prepare(prepared()).await;
        calls.respond("Commit", failure(Code::Indeterminate)).await;
        if aborts {
            calls.decide("Abort", TxnOutcome::Aborted).await;
            calls.resolve(attempt.id, None).await;
        } else {
            calls.respond("Abort", failure(Code::Busy)).await;
        }
        assert_eq!(response.await.unwrap().unwrap_err().code(), code);
        assert_eq!(calls.take().await.map(|call| call.0), None);
    }
}

#[tokio::test]
async fn commit_that_was_certainly_refused_frees_its_keys_without_the_primary() {
    let (response, mut calls) = start_transfer();
    let attempt = calls.prepare(prepared()).await;
    calls.respond("Commit", refusal()).await;
    calls.resolve(attempt.id, None).await;
    assert_eq!(response.await.unwrap().unwrap_err().code(), Code::Unavailable);
}

#[tokio::test]
async fn failing_range_is_prepared_alone_and_its_transactions_leave_memory_for_others() {
    let (sender, calls) = mpsc::unbounded_channel();
    let coordinator = Coordinator::new(Scripted(sender, AtomicBool::new(false)), 32 << 10);
    let (mut calls, mut doomed) = (Calls(calls), transfer());
    doomed.ops.push(Write::incr("c", 3).into());
    let start = |transaction| coordinator.transact(transaction, WAIT).now_or_never();
    assert_eq!(start(doomed.clone()), None);
    let attempt = calls.prepare(prepared()).await;
    assert_eq!(calls.respond("Prepare", refusal()).await.key(), "c");
    calls.resolve(attempt.id, None).await;

    let mut waiting = Vec::new();
    while start(doomed.clone()).is_none() {
        waiting.push(calls.take().await.unwrap());
    }
    assert!(!waiting.is_empty() && waiting.iter().all(|call| call.0.key() == "c"), "{waiting:?}");
    assert_eq!(start(transfer()), None, "a transaction of healthy ranges is admitted");
    let healthy = calls.take().await.unwrap();
    assert_eq!(healthy.0.key(), "b");

    // When the range is back, the attempt goes on to the others.
    waiting.remove(0).1.send(Sent { reply: Ok(prepared()), is_in_doubt: false }).unwrap();
    assert_eq!(calls.reply("Prepare", prepared()).await.key(), "b");
}

#[tokio::test]
async fn attempt_of_a_departed_caller_keeps_its_memory_and_is_cleaned_up() {
    let (coordinator, mut calls) = scripted();
    assert_eq!(coordinator.transact(transfer(), WAIT).now_or_never(), None);
    assert_eq!(coordinator.transact(transfer(), WAIT).await.unwrap_err().code(), Code::Busy);
    drop(coordinator);
    let attempt = calls.prepare(prepared()).await;
    calls.decide("Commit", TxnOutcome::Aborted).await;
    calls.resolve(attempt.id, None).await;
    assert_eq!(calls.take().await.map(|call| call.0), None);
}

#[tokio::test]
async fn one_transaction_that_is_larger_than_the_memory_runs_beside_small_ones() {
    let (sender, _calls) = mpsc::unbounded_channel();
    let coordinator = Coordinator::new(Scripted(sender, AtomicBool::new(false)), 2 << 20);
    let is_admitted = |kib: usize| {
        let mut one = transfer();
        one.ops.push(Write::put("c", vec![0_u8; kib << 10]).into());
        coordinator.transact(one, WAIT).now_or_never().is_none()
    };
    assert_eq!([0, 600, 1024, 0, 1024].map(is_admitted), [true, true, true, true, false]);
}

#[tokio::test]
async fn silent_primary_does_not_delay_other_abandoned_transactions() {
    let (coordinator, mut calls) = scripted();
    let (age, time_limit) = (Age(Timestamp(1), 0), Timestamp(2));
    let silent = Attempt { id: AttemptId(1, 1), age, primary: "silent".into(), time_limit };
    let find = move || Abandoned {
        undecided: vec![(silent.clone(), vec!["k".into()])],
        committed: vec![("a".into(), AttemptId(2, 2), AT, vec!["b".into()])],
        aborted: Vec::new(),
    };
    tokio::spawn(async move { coordinator.run_resolver(find).await });
    let (abort, _unanswered) = calls.take().await.unwrap();
    assert!(matches!(abort, TxnStep::Abort { request: None, .. }), "{abort:?}");
    // The record stays until a Resolve is confirmed.
    calls.respond("Resolve", failure(Code::Busy)).await;
    calls.resolve(AttemptId(2, 2), Some(AT)).await;
    let next = [calls.take().await.unwrap(), calls.take().await.unwrap()];
    assert!(next.iter().any(|call| matches!(call.0, TxnStep::Forget { .. })), "{next:?}");
}
