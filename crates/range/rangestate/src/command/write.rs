//! Client writes and their results.

use super::write_op::WriteOp;
use crate::ops::result::StepReply;
use crate::ops::step::TxnStep;
use crate::ops::{Op, OpResult};
use isotherm_types::{ClusterVersion, Key, Mark, REQUEST_SEQ, SessionId, Timestamp, WriteId};
use serde::{Deserialize, Serialize};

/// A client's batch on one range. It is part of one log entry and is applied atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRequest {
    /// Identity of the write, the same in all attempts.
    pub id: WriteId,
    /// Applied in order; each operation sees the effects of earlier ones.
    pub ops: Vec<WriteOp>,
    /// How the leader checks it against the declared tables, before it becomes a part of an entry.
    #[serde(skip)]
    pub mark: Mark,
}

impl WriteRequest {
    /// A request with these operations, in order.
    pub fn new(id: WriteId, ops: impl IntoIterator<Item: Into<WriteOp>>) -> Self {
        Self { id, ops: ops.into_iter().map(Into::into).collect(), mark: Mark::Plain }
    }

    /// The request for a step. Its identity is a placeholder, because steps recognize their own repetitions.
    pub fn step(step: TxnStep) -> Self {
        let (session, issued_at) = (SessionId::default(), Timestamp::ZERO);
        let id = WriteId { session, seq: 0, lowest_outstanding_seq: 0, issued_at };
        let mark = step.mark();
        Self { mark, ..Self::new(id, [Op::Txn(Box::new(step))]) }
    }

    /// The step, if the request is one.
    #[inline]
    pub fn as_step(&self) -> Option<&TxnStep> {
        match &self.ops[..] {
            [WriteOp { write: Op::Txn(step), .. }] => Some(step),
            _ => None,
        }
    }

    /// The identity under which its result is recorded: for a Commit, that of its transaction.
    pub fn identity(&self) -> &WriteId {
        match self.as_step() {
            Some(TxnStep::Commit { request, .. }) => request,
            _ => &self.id,
        }
    }

    /// See [`Self::identity`].
    pub fn identity_mut(&mut self) -> &mut WriteId {
        if let [WriteOp { write: Op::Txn(step), .. }] = &mut self.ops[..]
            && let TxnStep::Commit { request, .. } = &mut **step
        {
            return request;
        }
        &mut self.id
    }

    /// The keys that must be inside of the range. A key can occur several times.
    #[inline]
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        let (mut step, mut ops) = (self.as_step().map(TxnStep::keys), self.ops.iter());
        std::iter::from_fn(move || match &mut step {
            Some(keys) => keys.next(),
            None => ops.next().map(WriteOp::key),
        })
    }

    /// Whether it is a step within its limits, or has only operations that are allowed outside of a transaction.
    /// No other request may be proposed.
    #[inline]
    pub fn is_well_formed(&self) -> bool {
        let is_plain =
            |op: &WriteOp| !op.write.needs_transaction() && !matches!(op.write, Op::Txn(_));
        let is_valid = |step: &TxnStep| step.is_within_limits() && !step.has_undecidable_guard();
        self.as_step().map_or_else(|| self.ops.iter().all(is_plain), is_valid)
    }

    /// Whether the results of its operations are recorded one by one.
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

impl WriteOutcome {
    /// Whether a result is [`OpResult::Queued`], also inside of another one.
    #[inline]
    pub fn has_queued(&self) -> bool {
        self.results.iter().any(|result| match result {
            OpResult::Queued => true,
            OpResult::Earlier { result, .. } => **result == OpResult::Queued,
            OpResult::Txn(reply) => match &**reply {
                StepReply::Decided { results, .. } | StepReply::Resolved { results } => {
                    results.iter().any(|(_, result)| *result == OpResult::Queued)
                }
                _ => false,
            },
            _ => false,
        })
    }
}
