//! Operations of several steps that the meta service executes: moves of replicas, and merges.

use super::Admin;
use super::meta_calls::Effect;
use crate::{ClientError, ErrorKind};
use isotherm_proto::internal as pb;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use std::time::Duration;

/// Interval between two status requests while waiting for an operation.
const POLL: Duration = Duration::from_millis(100);

words! {
    /// What an operation does.
    pub enum OperationKind {
        /// Moves a replica from one node to another.
        Move = "move",
        /// Adds a replica.
        Add = "add",
        /// Merges two ranges.
        Merge = "merge",
    }
}

words! {
    /// The state of an operation.
    pub enum OperationState {
        /// The operation is being executed.
        Running = "running",
        /// The operation is being rolled back.
        Cancelling = "cancelling",
        /// The operation was executed.
        Done = "done",
        /// The operation failed, and is completely rolled back.
        Failed = "failed",
        /// The operation was cancelled, and is completely rolled back.
        Cancelled = "cancelled",
    }
}

impl OperationState {
    /// Whether nothing more will be done for the operation.
    pub fn has_ended(&self) -> bool {
        *self == Self::Done || self.was_rolled_back()
    }

    /// Whether the operation has ended without being executed.
    pub fn was_rolled_back(&self) -> bool {
        matches!(self, Self::Failed | Self::Cancelled)
    }
}

/// A move of a replica from one node to another, or a merge of two ranges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// Id of the operation.
    pub id: u64,
    /// What the operation does.
    pub kind: OperationKind,
    /// The affected range; for a merge the range that absorbs its neighbour.
    pub range: RangeId,
    /// For a merge: the range that is absorbed.
    pub right: Option<RangeId>,
    /// Source node, and the replica that is removed.
    pub from: (NodeId, ReplicaId),
    /// Target node, and the replica that is added.
    pub to: (NodeId, ReplicaId),
    /// Current state.
    pub state: OperationState,
    /// Why the operation failed or is rolled back.
    pub reason: String,
    /// The current step, and the result of its last attempt.
    pub step: String,
    /// Start time, in milliseconds since 1970.
    pub started_ms: u64,
    /// End time, in milliseconds since 1970; 0: still running.
    pub ended_ms: u64,
    /// Time at which an incomplete operation is rolled back, in milliseconds since 1970.
    pub deadline_ms: u64,
}

impl From<pb::Operation> for Operation {
    fn from(o: pb::Operation) -> Self {
        Self {
            id: o.id,
            kind: o.kind.into(),
            range: RangeId(o.range_id),
            right: Some(RangeId(o.right_range_id)).filter(|right| right.get() != 0),
            from: (NodeId(o.from_node), ReplicaId(o.from_replica)),
            to: (NodeId(o.to_node), ReplicaId(o.to_replica)),
            state: o.state.into(),
            reason: o.reason,
            step: o.step,
            started_ms: o.started_ms,
            ended_ms: o.ended_ms,
            deadline_ms: o.deadline_ms,
        }
    }
}

fn missing() -> ClientError {
    ClientError::new(ErrorKind::Internal, "the response of the meta service has no operation")
}

impl Admin<'_> {
    /// Starts a move of the replica of `range` from node `from` to node `to`. It is rolled back if it is not
    /// complete within `limit`. Does not wait for the move. If the error is
    /// [`ErrorKind::Indeterminate`], the move may have started: see [`Admin::operations`].
    pub async fn move_range(
        &self,
        range: RangeId,
        from: NodeId,
        to: NodeId,
        limit: Duration,
    ) -> Result<Operation, ClientError> {
        let request = pb::MoveRangeRequest {
            range_id: range.get(),
            from_node: from.get(),
            to_node: to.get(),
            limit_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
        };
        let response = self.change_meta(Effect::Once).move_range(request).await?;
        response.operation.map(Operation::from).ok_or_else(missing)
    }

    /// Starts a merge of `range` with its right neighbour. It is rolled back if it is not complete within
    /// `limit`. Does not wait for the merge. If the error is
    /// [`ErrorKind::Indeterminate`], the merge may have started: see [`Admin::operations`].
    pub async fn merge_ranges(
        &self,
        range: RangeId,
        limit: Duration,
    ) -> Result<Operation, ClientError> {
        let request = pb::MergeRangesRequest {
            range_id: range.get(),
            limit_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
        };
        let response = self.change_meta(Effect::Once).merge_ranges(request).await?;
        response.operation.map(Operation::from).ok_or_else(missing)
    }

    /// Recent operations, the newest first.
    pub async fn operations(&self) -> Result<Vec<Operation>, ClientError> {
        let response =
            self.read_meta().list_operations(pb::ListOperationsRequest { id: 0 }).await?;
        Ok(response.operations.into_iter().map(Operation::from).collect())
    }

    /// The operation `id`.
    pub async fn operation(&self, id: u64) -> Result<Operation, ClientError> {
        let response = self.read_meta().list_operations(pb::ListOperationsRequest { id }).await?;
        response.operations.into_iter().next().map(Operation::from).ok_or_else(missing)
    }

    /// Cancels an operation, which is then rolled back. If that is no longer possible, it is completed.
    pub async fn cancel_operation(&self, id: u64) -> Result<Operation, ClientError> {
        let request = pb::CancelOperationRequest { id };
        let response = self.change_meta(Effect::Repeatable).cancel_operation(request).await?;
        response.operation.map(Operation::from).ok_or_else(missing)
    }

    /// Waits until an operation has ended. Has no timeout, because the operation has its own deadline.
    pub async fn wait_for_operation(&self, id: u64) -> Result<Operation, ClientError> {
        loop {
            let operation = self.operation(id).await?;
            if operation.state.has_ended() {
                return Ok(operation);
            }
            tokio::time::sleep(POLL).await;
        }
    }
}
