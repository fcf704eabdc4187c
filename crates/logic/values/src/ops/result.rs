//! Results of operations. They are stored by the number of the variant, so a new one comes after the last stored one.
//! `Earlier` and `Txn` stay behind them all: serde counts a skipped variant when it encodes, but not when it decodes.

use super::attempt::{Conflict, GuardFailure, Settlement, TxnOutcome};
use crate::ValueResult;
use bytes::Bytes;
use isotherm_types::Timestamp;
use serde::{Deserialize, Serialize};

/// Result of one operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpResult {
    /// The value was set.
    Put,
    /// The key does not exist any more.
    Deleted {
        /// Whether it had a value.
        existed: bool,
    },
    /// Outcome of a compare-and-set.
    Cas {
        /// Whether the condition held and the operation took effect.
        applied: bool,
        /// The current value, if the condition failed and the key exists.
        current: Option<Bytes>,
    },
    /// The value after the increment.
    Incr {
        /// Value after this increment; later increments of the same batch add to it.
        value: i64,
    },
    /// Refused because of the current value; nothing changed.
    Refused {
        /// Reason of the refusal.
        reason: Refusal,
    },
    /// A recorded compare-and-set that was not applied. The value that it met is not recorded.
    CasLost,
    /// What a get found.
    Got {
        /// The value, if the key exists.
        value: Option<Bytes>,
        /// Its deadline, if it has one.
        expires_at: Option<Timestamp>,
    },
    /// The check held.
    Checked,
    /// Outcome of a change of the deadline.
    ExpirySet {
        /// Whether the key existed. If not, nothing changed.
        existed: bool,
        /// Whether it had a deadline before.
        had_expiry: bool,
    },
    /// The operation is committed, and executes when the intents before it are decided.
    Queued,
    /// The operation took effect, but its result is not available.
    Forgotten,
    /// The recorded outcome of a transaction. No operation returns it. Boxed to keep all results small.
    Settled(Box<Settlement>),
    /// What an operation on a string or a hash returned.
    Value(Box<ValueResult>),
    /// The digest of the operations whose recorded results precede it. No operation returns it.
    Digest(u32),
    /// A numbered operation that took effect in an earlier attempt. Never stored: results are recorded as they
    /// were first returned. A stored one could be nested until its reader's stack overflows.
    #[serde(skip)]
    Earlier {
        /// Commit timestamp of that attempt.
        ts: Timestamp,
        /// Result of that attempt.
        result: Box<OpResult>,
    },
    /// The reply to a step. Never stored, for the same reason.
    #[serde(skip)]
    Txn(Box<StepReply>),
}

impl OpResult {
    /// Size of the value that it returns, in bytes.
    pub fn value_bytes(&self) -> usize {
        match self {
            Self::Cas { current: Some(value), .. } | Self::Got { value: Some(value), .. } => {
                value.len()
            }
            Self::Value(result) => result.value_bytes(),
            _ => 0,
        }
    }

    /// Subtracts the size of its value from `room`, or drops the value if it does not fit.
    pub fn within(self, capacity: &mut usize) -> Self {
        match capacity.checked_sub(self.value_bytes()) {
            Some(left) => {
                *capacity = left;
                self
            }
            None if matches!(self, Self::Cas { .. }) => Self::CasLost,
            None => Self::Forgotten,
        }
    }
}

/// The reply to a step of a transaction. Results come with the numbers of their operations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepReply {
    /// Prepare has stored its intents.
    Prepared {
        /// The guards hold only below this timestamp, at which a row expires.
        before: Option<Timestamp>,
    },
    /// Prepare has stored nothing. The failure counts only when the primary range has settled it.
    GuardFailed(GuardFailure),
    /// The reply to Commit and Abort.
    Decided {
        /// The decision.
        outcome: TxnOutcome,
        /// Results of the operations of a Commit that wants them, if the request is committed. If a guard of this step has failed,
        /// what that saw as [`OpResult::Got`], as far as it is known.
        results: Vec<(u32, OpResult)>,
    },
    /// The reply to Resolve.
    Resolved {
        /// The wanted results, after a commit.
        results: Vec<(u32, OpResult)>,
    },
    /// The reply to Forget and Sweep.
    Done,
    /// The step is blocked and may not wait: abort, and retry with the same age. Only the store replies this.
    Yield(Conflict),
    /// The reply to Remove.
    Removed {
        /// The number of rows that it has deleted.
        count: u32,
        /// The positions of the keys that may still have a row: a newer one, one that a transaction uses, or one beyond the limit
        /// on replaced values.
        left: Vec<u32>,
    },
    /// As [`Self::GuardFailed`], with the value that the guard saw, or `None` if the key was absent.
    GuardSaw(GuardFailure, Option<Bytes>),
}

/// Why an operation was refused when it was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// An increment found something other than a decimal 64-bit integer.
    #[error("the value is not a decimal 64-bit integer")]
    NotANumber,
    /// The sum is outside of the 64-bit range.
    #[error("the sum does not fit into 64 bits")]
    Overflow,
}
