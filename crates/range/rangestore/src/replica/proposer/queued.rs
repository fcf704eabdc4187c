//! Collects the results of operations that have joined the queue of their key.

use super::proposal::Sent;
use crate::context::{Progress, RangeError};
use crate::metrics as names;
use crate::replica::Replica;
use crate::replica::intents::end_of_wait;
use futures::FutureExt;
use isotherm_rangestate::command::{OpResult, WriteOutcome, WriteRequest};
use isotherm_rangestate::locks::{Collected, Ticket};
use isotherm_rangestate::txn::{StepReply, TxnOutcome, TxnStep};
use isotherm_types::{Key, Timestamp};
use std::sync::Arc;

/// The result of `request`, to which apply has replied with `outcome`.
pub fn complete(
    replica: &Arc<Replica>,
    request: WriteRequest,
    mut outcome: WriteOutcome,
    sent: Sent,
) -> Progress<WriteOutcome> {
    replica.ctx.large_results.restore(&request, &mut outcome);
    if !outcome.has_queued() {
        return Progress::Done(Ok(outcome));
    }
    let ticket = Ticket::of(&request);
    let collected = replica.locks().collect(&ticket, &mut outcome);
    if matches!(request.as_step(), Some(TxnStep::Commit { others, .. }) if !others.is_empty()) {
        // Its Resolves follow this reply, and the transaction ahead in the queue may be waiting for them.
        if let Some(results) = step_results(&mut outcome) {
            results.retain(|(_, result)| *result != OpResult::Queued);
        }
        return Progress::Done(Ok(outcome));
    }
    if outcome.results.len() > request.ops.len() {
        // A part of a batch was repeated after a split. It lacks the keys of some results, so no repetition would find them.
        for result in &mut outcome.results {
            if *result == OpResult::Queued {
                *result = OpResult::Forgotten;
            }
        }
        return Progress::Done(Ok(outcome));
    }
    if collected != Collected::Waiting {
        return Progress::Done(result_of(collected, outcome));
    }
    metrics::counter!(names::TRANSACTION_WAITS, "kind" => "result").increment(1);
    let (replica, until) = (replica.clone(), end_of_wait(sent.deadline));
    let executions = executions(&request, &outcome);
    let result = async move {
        for (key, at) in executions {
            if replica.wait_for_execution(&key, at, until).await.is_err() {
                break;
            }
        }
        let collected = replica.locks().collect(&ticket, &mut outcome);
        result_of(collected, outcome)
    };
    Progress::Waiting(result.boxed())
}

fn result_of(collected: Collected, outcome: WriteOutcome) -> Result<WriteOutcome, RangeError> {
    if collected == Collected::Complete { Ok(outcome) } else { Err(RangeError::ResultPending) }
}

/// The keys on which operations may be queued, with the timestamps at which these execute.
fn executions(request: &WriteRequest, outcome: &WriteOutcome) -> Vec<(Key, Timestamp)> {
    let Some(step) = request.as_step() else {
        let ops = request.ops.iter().zip(&outcome.results);
        let queued = ops.filter_map(|(op, result)| match result {
            OpResult::Queued => Some((op.key().clone(), outcome.ts)),
            OpResult::Earlier { ts, .. } => Some((op.key().clone(), *ts)),
            _ => None,
        });
        return queued.collect();
    };
    let at = match (step, outcome.results.first()) {
        (TxnStep::Resolve { commit: Some(at), .. }, _) => at.ts,
        (_, Some(OpResult::Txn(reply))) => match &**reply {
            StepReply::Decided { outcome: TxnOutcome::Committed { at, .. }, .. } => at.ts,
            _ => outcome.ts,
        },
        _ => outcome.ts,
    };
    step.keys().map(|key| (key.clone(), at)).collect()
}

fn step_results(outcome: &mut WriteOutcome) -> Option<&mut Vec<(u32, OpResult)>> {
    let OpResult::Txn(reply) = outcome.results.first_mut()? else { return None };
    match &mut **reply {
        StepReply::Decided { results, .. } | StepReply::Resolved { results } => Some(results),
        _ => None,
    }
}
