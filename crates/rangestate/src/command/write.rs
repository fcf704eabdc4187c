//! Client writes and their results.

use super::write_op::WriteOp;
use crate::ops::OpResult;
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
        self.ops.iter().all(|op| op.write.bounds().frees_disk_space)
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
