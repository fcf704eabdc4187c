//! Steps of transactions, as a coordinator would send them.

use super::cluster::ORACLE_START_MS;
use isotherm_rangestate::command::{OpResult, WriteOutcome, WriteRequest};
use isotherm_rangestate::ops::Op;
use isotherm_rangestate::txn::{Age, Attempt, AttemptId, StepReply, TxnOp, TxnStep};
use isotherm_types::Timestamp;

/// An attempt whose first key is `home`. A lower `number` is older.
pub fn attempt(number: u64) -> Attempt {
    Attempt {
        id: AttemptId(1, number),
        age: Age(Timestamp::from_physical_ms(ORACLE_START_MS), number),
        primary: "home".into(),
        time_limit: Timestamp::from_physical_ms(ORACLE_START_MS + 10_000),
    }
}

/// Prepares `op`, as operation 1 of the attempt `number`.
pub fn prepare(number: u64, op: impl Into<Op>) -> WriteRequest {
    let ops = vec![TxnOp { number: 1, op: op.into() }];
    WriteRequest::step(TxnStep::Prepare { attempt: attempt(number), ops })
}

/// The reply to a step.
pub fn step_reply(mut outcome: WriteOutcome) -> StepReply {
    match outcome.results.pop() {
        Some(OpResult::Txn(reply)) => *reply,
        other => panic!("a step returned {other:?}"),
    }
}
