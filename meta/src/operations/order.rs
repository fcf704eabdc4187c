//! Starts, cancels and lists operations.

use super::driver::Driver;
use super::operation::{Change, Operation, now_ms};
use crate::member::unexpected;
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, MergeCommand, MoveCommand, Reply, Undo};
use isotherm_types::limits::{OPERATIONS_LISTED_MAX, transfer_time};
use isotherm_types::{NodeId, RangeId};
use std::time::Duration;

/// Default time limits. Afterwards the operation is undone.
const MOVE_LIMIT: Duration = Duration::from_secs(10 * 60);
const MERGE_LIMIT: Duration = Duration::from_secs(10);

/// An operation to be started.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NewOperation {
    Move {
        range: RangeId,
        from: NodeId,
        to: NodeId,
    },
    /// Add a replica.
    Add {
        range: RangeId,
        to: NodeId,
    },
    /// Let `left` absorb its right neighbour.
    Merge {
        left: RangeId,
        right: RangeId,
    },
}

/// An operation with its current step.
#[derive(Debug)]
pub(crate) struct Listed {
    pub operation: Operation,
    /// Empty if the operation has ended.
    pub step: String,
}

fn not_found(why: String) -> RequestError {
    RequestError::new(Reason::NotFound, why)
}

impl NewOperation {
    /// `limit`: `None` for the default, to which a move adds the time for the `bytes` of its range.
    fn command(self, limit: Option<Duration>, bytes: impl Fn(RangeId) -> u64) -> Command {
        let now_ms = now_ms();
        let millis = |default: Duration| {
            u64::try_from(limit.unwrap_or(default).as_millis()).unwrap_or(u64::MAX)
        };
        match self {
            Self::Move { range, from, to } => {
                let limit_ms = millis(MOVE_LIMIT + transfer_time(bytes(range)));
                Command::Move(MoveCommand::Move { range, from, to, now_ms, limit_ms })
            }
            Self::Add { range, to } => {
                let limit_ms = millis(MOVE_LIMIT + transfer_time(bytes(range)));
                Command::Move(MoveCommand::Add { range, to, now_ms, limit_ms })
            }
            Self::Merge { left, right } => {
                let limit_ms = millis(MERGE_LIMIT);
                Command::Merge(MergeCommand::Begin { left, right, now_ms, limit_ms })
            }
        }
    }
}

impl Driver {
    /// Starts an operation and returns its id. `limit`: time after which it is undone; `None`: the default.
    /// `term`: only as the leader of that term.
    pub(crate) async fn start(
        &self,
        new: NewOperation,
        limit: Option<Duration>,
        term: Option<u64>,
    ) -> Result<u64, RequestError> {
        self.check_exists(new)?;
        let bytes = |range| {
            self.registry.view().reports.leaders.of(range).map_or(0, |leader| leader.size_bytes)
        };
        let command = new.command(limit, bytes);
        let id = self.order(command, term).await?;
        tracing::info!(operation = id, ?new, "operation started");
        Ok(id)
    }

    /// Refuses operations on ranges and nodes that do not exist.
    fn check_exists(&self, new: NewOperation) -> Result<(), RequestError> {
        let (ranges, nodes) = match new {
            NewOperation::Move { range, from, to } => (vec![range], vec![from, to]),
            NewOperation::Add { range, to } => (vec![range], vec![to]),
            NewOperation::Merge { left, right } => (vec![left, right], Vec::new()),
        };
        let state = self.meta.state();
        if let Some(range) = ranges.iter().find(|range| state.ranges().get(**range).is_none()) {
            return Err(not_found(format!("there is no range {range}")));
        }
        // A node that was replaced can have a replica that was reported late. It must be possible to move that away.
        let has_replica = |node: NodeId| {
            let mut descriptors = ranges.iter().filter_map(|range| state.ranges().get(*range));
            descriptors.any(|d| d.replica_on(node).is_some())
        };
        let exists = |node: &NodeId| state.nodes().contains_key(node) || has_replica(*node);
        if let Some(node) = nodes.into_iter().find(|node| !exists(node)) {
            return Err(not_found(format!("there is no node {node}")));
        }
        Ok(())
    }

    /// The range that `left` can absorb.
    pub(crate) fn right_neighbour(&self, left: RangeId) -> Result<RangeId, RequestError> {
        let state = self.meta.state();
        let missing = || not_found(format!("there is no range {left}"));
        let end = state.ranges().get(left).ok_or_else(missing)?.span.end();
        let right = Some(end).filter(|end| !end.is_empty());
        let right = right.and_then(|end| state.ranges().locate(end)).map(|d| d.id);
        right.ok_or_else(|| {
            let why = format!("{left} is the last range: it has no right neighbour");
            RequestError::new(Reason::Condition, why)
        })
    }

    /// Begins to undo an operation, if that is still possible.
    pub(crate) async fn cancel(&self, id: u64, term: Option<u64>) -> Result<(), RequestError> {
        let operation = self.get(id)?.operation;
        self.order(operation.command(Change::Undo(Undo::Cancelled)), term).await.map(drop)
    }

    async fn order(&self, command: Command, term: Option<u64>) -> Result<u64, RequestError> {
        match self.meta.propose(command, term).await? {
            Reply::Operation { id } => Ok(id),
            other => Err(unexpected(other)),
        }
    }

    pub(crate) fn get(&self, id: u64) -> Result<Listed, RequestError> {
        let operation = Operation::get(&self.meta.state(), id);
        let missing = || not_found(format!("there is no operation {id}"));
        operation.map(|operation| self.listed(operation)).ok_or_else(missing)
    }

    /// The newest operations, as many as fit into a response, the newest first.
    pub(crate) fn newest(&self) -> Vec<Listed> {
        let newest = Operation::newest(&self.meta.state(), OPERATIONS_LISTED_MAX);
        newest.into_iter().map(|operation| self.listed(operation)).collect()
    }

    /// The running move of a replica of `range`.
    pub(crate) fn move_of(&self, range: RangeId) -> Option<u64> {
        let state = self.meta.state();
        state.moves().running().find(|operation| operation.range == range).map(|o| o.id)
    }

    fn listed(&self, operation: Operation) -> Listed {
        let progress = operation.progress();
        let step = if progress.state.has_ended() {
            String::new()
        } else {
            self.steps.note_of(progress.id)
        };
        Listed { operation, step }
    }
}
