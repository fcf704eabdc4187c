//! Results of operations. They are stored by the number of the variant, so a new one comes after the last stored one.
//! `Earlier` stays behind them all: serde counts a skipped variant when it encodes, but not when it decodes.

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
    /// A remembered compare-and-set that was not applied. The value that it met is not remembered.
    CasLost,
    /// A numbered operation that took effect in an earlier attempt. Never stored: results are remembered as they
    /// were first returned. A stored one could be nested until its reader's stack overflows.
    #[serde(skip)]
    Earlier {
        /// Commit timestamp of that attempt.
        ts: Timestamp,
        /// Result of that attempt.
        result: Box<OpResult>,
    },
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
