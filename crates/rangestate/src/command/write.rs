//! Client writes and their results.

use super::write_op::WriteOp;
use bytes::Bytes;
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_types::request::Write;
use isotherm_types::{ClusterVersion, REQUEST_SEQ, Timestamp, WriteId};
use serde::{Deserialize, Serialize};

/// A client's batch on one range. It is part of one log entry and is applied atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRequest {
    /// Identity of the write, the same in all attempts.
    pub id: WriteId,
    /// Applied in order; each operation sees the effects of earlier ones.
    pub ops: Vec<WriteOp>,
}

impl WriteRequest {
    /// A request with these operations, in order.
    pub fn new(id: WriteId, ops: impl IntoIterator<Item: Into<WriteOp>>) -> Self {
        Self { id, ops: ops.into_iter().map(Into::into).collect() }
    }

    /// Whether the results of its operations are remembered one by one.
    pub fn is_numbered(&self) -> bool {
        self.ops.iter().any(|op| op.number.is_some())
    }

    /// Whether all operations only remove values. These are accepted while the disk is nearly full: without
    /// them it would stay full.
    pub fn frees_disk_space(&self) -> bool {
        let removes = |op: &WriteOp| match &op.write {
            Write::Delete { .. } | Write::RemoveVersion { .. } => true,
            // The expected value takes space in the log, and the operation may remove nothing.
            Write::CasRemove { expected, .. } => {
                expected.as_ref().is_none_or(|value| value.len() <= KEY_BYTES_MAX)
            }
            Write::Put { .. } | Write::Cas { .. } | Write::Incr { .. } => false,
        };
        self.ops.iter().all(removes)
    }

    /// The oldest cluster version that supports the whole request.
    pub fn since(&self) -> ClusterVersion {
        let ops = self.ops.iter().map(WriteOp::since).max().unwrap_or(ClusterVersion(1));
        // Earlier versions also use results that should be forgotten by now, and which of these are left
        // differs between replicas.
        let is_request = self.id.seq == REQUEST_SEQ;
        if is_request { ops.max(ClusterVersion::CONDITIONAL_REMOVALS) } else { ops }
    }

    /// Bytes of all keys and values.
    #[inline]
    pub fn size_bytes(&self) -> usize {
        self.ops.iter().map(|op| op.write.size_bytes()).sum()
    }
}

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

/// Result of a write that took effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOutcome {
    /// Commit timestamp.
    pub ts: Timestamp,
    /// Index of the first operation inside its entry; `(ts, index)` is a row's version.
    pub index: u32,
    /// One result per operation.
    pub results: Vec<OpResult>,
}
