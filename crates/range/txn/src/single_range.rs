//! Transactions whose keys are all in their primary range. Each is a single Commit, which its node writes like a put.
//!
//! The Commit is the one that a coordinator would send, so a repetition finds the same outcome with or without a coordinator.

use crate::attempt::AttemptEnd;
use crate::ranges::busy;
use crate::results::Results;
use crate::run::reused_id;
use crate::transaction::{Finished, Transaction};
use isotherm_proto::WireError;
use isotherm_rangestate::txn::{Age, Attempt, AttemptId, StepReply, TxnOp, TxnStep};
use isotherm_types::{Timestamp, WriteId, fault};

impl Transaction {
    /// The only step of a new attempt. The transaction must have an operation.
    pub fn lone_commit(&self) -> TxnStep {
        // Ages and time limits only concern attempts that have intents.
        let attempt = Attempt {
            id: AttemptId(rand::random(), rand::random()),
            age: Age(Timestamp::ZERO, 0),
            primary: self.ops[0].key().clone(),
            time_limit: Timestamp::ZERO,
        };
        let request = match fault!(LoneCommitAsNew) {
            true => WriteId { seq: attempt.id.0 >> 2, ..self.request },
            false => self.request,
        };
        TxnStep::Commit {
            attempt,
            request,
            digest: self.digest(),
            ops: (0..)
                .zip(&self.ops)
                .map(|(number, op)| TxnOp { number, op: op.clone() })
                .collect(),
            others: Vec::new(),
            before: None,
            wants_results: self.wants_results,
            mark: self.mark,
        }
    }

    /// The response after this `reply` to [`Self::lone_commit`]. `None`: results are missing, which a coordinator may still get.
    /// An earlier attempt may have left intents in a range that the primary range has absorbed since.
    pub fn finished_by(&self, reply: StepReply) -> Option<Result<Finished, WireError>> {
        Some(match AttemptEnd::of(Ok(reply)) {
            AttemptEnd::Committed { at, results: known, .. } => {
                let mut results = Results::new(&self.ops, self.wants_results);
                results.add(known);
                if !results.is_complete() {
                    return None;
                }
                Ok(Finished::Committed { at, results: results.finish() })
            }
            AttemptEnd::GuardFailed(failure, seen) => Ok(Finished::GuardFailed(failure, seen)),
            AttemptEnd::Mismatch => Err(reused_id()),
            AttemptEnd::Again(_) => Err(busy("the transaction was aborted: try again")),
            AttemptEnd::Error(error) => Err(error),
        })
    }
}
