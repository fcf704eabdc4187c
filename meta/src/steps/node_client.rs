//! What the meta service asks of nodes.

use super::step::RangeStep;
use crate::request_error::RequestError;
use futures::future::BoxFuture;
use isotherm_types::{NodeId, RangeDescriptor, RangeId};
use thiserror::Error;

/// Result of a step.
#[derive(Debug, Default)]
pub(crate) struct StepResult {
    /// Descriptors of the changed ranges.
    pub descriptors: Vec<RangeDescriptor>,
    /// Whether a fence has found the right range absorbed already.
    pub has_absorbed: bool,
    /// Whether a transfer that can wait has found its target not ready.
    pub is_postponed: bool,
}

/// Why a node did not do what it was asked for.
#[derive(Debug, Clone, Error)]
#[error("{message}")]
pub(crate) struct NodeCallError {
    pub reason: NodeErrorReason,
    pub message: String,
    /// Newer descriptors of the range, from the response.
    pub descriptors: Vec<RangeDescriptor>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeErrorReason {
    /// The node does not lead the range; the leader, if it knows it.
    NotLeader(Option<NodeId>),
    /// The node has no replica of the range.
    RangeNotFound,
    /// The node was not reached, or cannot do it now.
    Unavailable,
    /// The range has changed. A repetition would fail as well.
    Rejected,
    /// All other errors. The step may have been executed.
    Other,
}

impl NodeCallError {
    pub(crate) fn new(reason: NodeErrorReason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), descriptors: Vec::new() }
    }
}

/// This member does not lead any more.
impl From<RequestError> for NodeCallError {
    fn from(error: RequestError) -> Self {
        Self::new(NodeErrorReason::Other, error.message)
    }
}

/// Sends requests to nodes. Has no time limits of its own.
pub(crate) trait NodeClient: Send + Sync {
    /// Asks `node` at `address` to execute `step` as the leader of `range`.
    fn execute<'a>(
        &'a self,
        node: NodeId,
        address: &'a str,
        range: &'a RangeDescriptor,
        step: &'a RangeStep,
    ) -> BoxFuture<'a, Result<StepResult, NodeCallError>>;

    /// Returns when the replica of the frozen `range` on that node has synced `version`.
    fn await_frozen<'a>(
        &'a self,
        node: NodeId,
        address: &'a str,
        range: RangeId,
        version: u64,
    ) -> BoxFuture<'a, Result<(), NodeCallError>>;
}
