//! Replays the committed requests in the order of their positions, and compares what ranges and coordinators reported.

use super::cluster::{Event, RETENTION_MS};
use super::model::Model;
use super::node::Response;
use crate::{Finished, Transaction};
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::command::{WriteOutcome, WriteReply};
use isotherm_rangestate::ops::OpResult;
use isotherm_rangestate::txn::{AttemptId, GuardFailure, Position, StepReply, TxnOutcome, TxnStep};
use isotherm_storage::Row;
use isotherm_types::{Key, Timestamp, WriteId};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// What the caller of a coordinator got.
#[derive(Debug)]
pub struct Answer {
    pub transaction: Transaction,
    pub attempts: BTreeSet<AttemptId>,
    pub response: Response,
    pub ts: Timestamp,
}

#[derive(Default)]
pub struct Replay {
    model: Model,
    /// The rows after each entry.
    versions: BTreeMap<Timestamp, Model>,
    /// The results of the request that committed at each position.
    results: BTreeMap<Position, Vec<OpResult>>,
    plain_writes: HashMap<WriteId, Position>,
    outcomes: HashMap<WriteId, TxnOutcome>,
    /// What the Prepares have reported.
    failures: Vec<(AttemptId, GuardFailure)>,
}

impl Replay {
    /// A transaction executes as a whole at its Commit, whenever its Resolves arrive.
    pub fn of(events: &[Event], transactions: &[Transaction]) -> Self {
        let mut replay = Self::default();
        for event in events {
            let WriteReply::Done(outcome) = &event.reply else { continue };
            match (event.request.as_step(), &outcome.results[0]) {
                (Some(step), OpResult::Txn(reply)) => replay.step(event, step, reply, transactions),
                _ => replay.plain_write(event, outcome),
            }
            replay.versions.insert(event.at.ts, replay.model.clone());
        }
        replay
    }

    /// Whether `result` may be reported at `now` for operation `number` of the request that committed `at`.
    fn permits(&self, at: Position, number: u32, result: &OpResult, now: Timestamp) -> bool {
        match result {
            OpResult::Forgotten => at.ts <= now.minus_ms(RETENTION_MS),
            result => *result == self.results[&at][number as usize],
        }
    }

    fn check_result(&self, event: &Event, at: Position, number: u32, result: &OpResult) {
        let is_right = *result == OpResult::Queued || self.permits(at, number, result, event.at.ts);
        assert!(is_right, "result {number} of {event:?}: expected {:?}", self.results[&at]);
    }

    fn plain_write(&mut self, event: &Event, outcome: &WriteOutcome) {
        let at = *self.plain_writes.entry(event.request.id).or_insert(event.at);
        if at == event.at {
            let ops = (at.index..).zip(&event.request.ops);
            let results = ops
                .map(|(index, op)| self.model.execute(&op.write, Position { index, ..at }))
                .collect();
            self.results.insert(at, results);
        }
        assert_eq!(outcome.results.len(), event.request.ops.len(), "{event:?}");
        for (number, result) in (0..).zip(&outcome.results) {
            let (ts, result) = match result {
                OpResult::Earlier { ts, result } => (*ts, &**result),
                result => (outcome.ts, result),
            };
            assert_eq!(ts, at.ts, "executed twice: {event:?}");
            self.check_result(event, at, number, result);
        }
    }

    fn step(
        &mut self,
        event: &Event,
        step: &TxnStep,
        reply: &StepReply,
        transactions: &[Transaction],
    ) {
        let (at, results) = match (step, reply) {
            (
                TxnStep::Prepare { attempt, .. },
                StepReply::GuardFailed(failure) | StepReply::GuardSaw(failure, _),
            ) => {
                self.failures.push((attempt.id, *failure));
                return self.check_failure(event, step, *failure);
            }
            (
                TxnStep::Commit { request, .. } | TxnStep::Abort { request: Some(request), .. },
                StepReply::Decided { outcome, results },
            ) if *outcome != TxnOutcome::Aborted => {
                match self.outcomes.insert(*request, *outcome) {
                    Some(first) => assert_eq!(*outcome, first, "a second outcome: {event:?}"),
                    None => {
                        let transaction = transactions.iter().find(|t| t.request == *request);
                        self.settle(event, step, *outcome, transaction.unwrap());
                    }
                }
                let TxnOutcome::Committed { at, .. } = outcome else { return };
                (*at, results)
            }
            (TxnStep::Resolve { commit: Some(at), .. }, StepReply::Resolved { results }) => {
                (*at, results)
            }
            _ => return,
        };
        for (number, result) in results {
            self.check_result(event, at, *number, result);
        }
    }

    /// The first outcome of `transaction`.
    fn settle(
        &mut self,
        event: &Event,
        step: &TxnStep,
        outcome: TxnOutcome,
        transaction: &Transaction,
    ) {
        match (step, outcome) {
            (TxnStep::Commit { .. }, TxnOutcome::Committed { at, .. }) if at == event.at => {
                for op in &transaction.ops {
                    assert_eq!(self.model.failure(op, at.ts), None, "{op:?} at {event:?}");
                    self.results.entry(at).or_default().push(self.model.execute(op, at));
                }
            }
            (TxnStep::Commit { .. }, TxnOutcome::Failed(failure)) => {
                self.check_failure(event, step, failure)
            }
            (TxnStep::Abort { attempt, .. }, TxnOutcome::Failed(failure)) => {
                assert!(self.failures.contains(&(attempt.id, failure)), "{event:?}");
            }
            _ => panic!("an outcome without a cause: {event:?}"),
        }
    }

    /// The guard fails at the position of its step, whatever became of the intents that were undecided then.
    fn check_failure(&self, event: &Event, step: &TxnStep, failure: GuardFailure) {
        let guard = step.ops().iter().position(|op| op.number == failure.number).unwrap();
        let mut trial = self.model.clone();
        for earlier in &step.ops()[..guard] {
            trial.execute(&earlier.op, event.at);
        }
        let expected = trial.failure(&step.ops()[guard].op, event.at.ts);
        assert_eq!(Some(failure.reason), expected, "{event:?}");
    }

    pub fn check_answer(&self, answer: &Answer) {
        let Answer { transaction, attempts, response, ts } = answer;
        let outcome = self.outcomes.get(&transaction.request);
        let is_right = match (response, outcome) {
            (
                Ok(Finished::Committed { at, results }),
                Some(TxnOutcome::Committed { at: real, .. }),
            ) => {
                let wanted = if transaction.wants_results { transaction.ops.len() } else { 0 };
                (at, results.len()) == (real, wanted)
                    && (0..)
                        .zip(results)
                        .all(|(number, result)| self.permits(*at, number, result, *ts))
            }
            (Ok(Finished::GuardFailed(failure, _)), Some(TxnOutcome::Failed(real))) => {
                failure == real
            }
            (Ok(_), _) => false,
            (Err(error), Some(TxnOutcome::Committed { attempt, .. }))
                if attempts.contains(attempt) =>
            {
                error.code() == Code::Indeterminate
            }
            (Err(error), _) => error.code() != Code::Internal,
        };
        assert!(is_right, "{answer:?}, but the outcome is {outcome:?}");
    }

    pub fn row(&self, key: &Key, ts: Timestamp) -> Option<&Row> {
        self.versions.range(..=ts).next_back()?.1.get(key, ts)
    }

    /// The timestamps at which a row can change, and those right before them.
    pub fn timestamps(&self) -> BTreeSet<Timestamp> {
        let deadlines = self.versions.values().flat_map(|model| model.deadlines());
        let changes = self.versions.keys().copied().chain(deadlines);
        changes.flat_map(|ts| [Timestamp(ts.get() - 1), ts]).collect()
    }
}
