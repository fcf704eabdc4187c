//! Moves of replicas, and the replica ids that they need.
//!
//! The replicated state has the start and the end of a move. Its progress is in the descriptor of the range,
//! so that a new leader can continue, and a repeated step has no further effect.

use super::ledger::OperationList;
use super::operation::{OperationState, Progress, Tracked, Undo};
use isotherm_types::{NodeId, RangeDescriptor, RangeId, RangeMap, ReplicaId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A move of one replica to another node, or the addition of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// Never used again.
    pub id: u64,
    pub range: RangeId,
    /// The node that the replica is moved from; 0: a replica is only added.
    pub from: NodeId,
    /// The replica to be removed; 0: none.
    pub removed: ReplicaId,
    pub to: NodeId,
    /// The replica to be added.
    pub added: ReplicaId,
    pub state: OperationState,
    /// By the wall clock of the proposer, like all times here.
    pub started_ms: u64,
    /// Afterwards the operation is undone.
    pub deadline_ms: u64,
    /// 0: the operation has not ended.
    pub ended_ms: u64,
}

impl Tracked for Move {
    fn progress(&self) -> Progress<'_> {
        Progress {
            id: self.id,
            state: &self.state,
            started_ms: self.started_ms,
            deadline_ms: self.deadline_ms,
            ended_ms: self.ended_ms,
        }
    }

    fn progress_mut(&mut self) -> (&mut OperationState, &mut u64) {
        (&mut self.state, &mut self.ended_ms)
    }
}

/// All moves, and the ids that were allocated for operations and replicas.
///
/// Invariants: at most one operation per range is running; no replica id is allocated twice.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moves {
    pub(super) by_id: OperationList<Move>,
    last_id: u64,
    /// The next replica id of each range in which ids were allocated, unless its descriptor is further.
    replica_ids: BTreeMap<RangeId, ReplicaId>,
}

/// A change of moves. New variants are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveCommand {
    /// Starts a move.
    Move {
        range: RangeId,
        from: NodeId,
        to: NodeId,
        /// The wall clock of the proposer.
        now_ms: u64,
        /// Time limit, after which the move is undone.
        limit_ms: u64,
    },
    /// Starts to undo an operation. No change if that has started already.
    Undo { id: u64, why: Undo },
    /// Notes that an operation has ended in `state`.
    End {
        id: u64,
        state: OperationState,
        /// The wall clock of the proposer.
        now_ms: u64,
    },
    /// Starts the addition of a replica.
    Add {
        range: RangeId,
        to: NodeId,
        /// The wall clock of the proposer.
        now_ms: u64,
        /// Time limit, after which the addition is undone.
        limit_ms: u64,
    },
}

impl Moves {
    /// No moves, and ids of operations that follow `last_id`.
    pub(super) fn after(last_id: u64) -> Self {
        Self { last_id, ..Self::default() }
    }

    /// Allocates a replica id that was never used in the range.
    pub(super) fn next_replica_id(&mut self, d: &RangeDescriptor) -> ReplicaId {
        let next = self.replica_ids.entry(d.id).or_insert(d.next_replica_id);
        let id = d.next_replica_id.max(*next);
        *next = ReplicaId(id.get() + 1);
        id
    }

    /// Allocates an id for a move or a merge.
    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Number of ranges with an entry in `replica_ids`.
    #[cfg(test)]
    pub(super) fn replica_ids_len(&self) -> usize {
        self.replica_ids.len()
    }

    /// Removes the entries of ranges that no longer exist, and those that are not above the descriptor: the
    /// next allocated id is the same without them.
    pub(super) fn prune_replica_ids(&mut self, ranges: &RangeMap) {
        self.replica_ids
            .retain(|range, next| ranges.get(*range).is_some_and(|d| d.next_replica_id < *next));
    }
}
