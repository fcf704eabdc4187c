//! All moves and merges.

use super::ledger::OperationList;
use super::merges::{Merge, MergeCommand};
use super::moves::{Move, MoveCommand, Moves};
use super::nodes::{NodeIntent, Nodes};
use super::operation::OperationState;
use super::reply::{Reply, refused};
use isotherm_types::{NodeId, RangeDescriptor, RangeId, RangeMap, ReplicaId, ReplicaRole};
use std::collections::BTreeSet;

/// All operations.
///
/// Invariant: a range is part of at most one running operation, merge or move.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Operations {
    pub(super) moves: Moves,
    pub(super) merges: OperationList<Merge>,
}

/// A move that was ordered, or the addition of a replica if `from` is `None`.
struct NewMove {
    range: RangeId,
    from: Option<NodeId>,
    to: NodeId,
    now_ms: u64,
    limit_ms: u64,
}

impl Operations {
    /// All moves, by id.
    pub fn moves(&self) -> &OperationList<Move> {
        &self.moves.by_id
    }

    /// All merges, by id.
    pub fn merges(&self) -> &OperationList<Merge> {
        &self.merges
    }

    pub(super) fn apply_move(
        &mut self,
        command: MoveCommand,
        ranges: &RangeMap,
        nodes: &Nodes,
    ) -> Reply {
        match command {
            MoveCommand::Move { range, from, to, now_ms, limit_ms } => {
                let ordered = NewMove { range, from: Some(from), to, now_ms, limit_ms };
                self.start_move(ordered, ranges, nodes)
            }
            MoveCommand::Add { range, to, now_ms, limit_ms } => {
                let ordered = NewMove { range, from: None, to, now_ms, limit_ms };
                self.start_move(ordered, ranges, nodes)
            }
            MoveCommand::Undo { id, why } => self.moves.by_id.undo(id, why),
            MoveCommand::End { id, state, now_ms } => {
                if self.moves.by_id.end(id, state, now_ms) {
                    self.moves.prune_replica_ids(ranges);
                }
                Reply::Operation { id }
            }
        }
    }

    pub(super) fn apply_merge(&mut self, command: MergeCommand, ranges: &RangeMap) -> Reply {
        match command {
            MergeCommand::Begin { left, right, now_ms, limit_ms } => {
                self.begin_merge(left, right, now_ms, limit_ms, ranges)
            }
            MergeCommand::Undo { id, why } => self.merges.undo(id, why),
            MergeCommand::End { id, state, now_ms } => {
                self.merges.end(id, state, now_ms);
                Reply::Operation { id }
            }
        }
    }

    /// The reason why no operation can be started on `range`: another one is running.
    fn conflict(&self, range: RangeId) -> Option<String> {
        if let Some(other) = self.moves.by_id.running().find(|m| m.range == range) {
            return Some(format!("operation {} moves a replica of {range}", other.id));
        }
        let merge = self.merges.running().find(|m| m.left == range || m.right == range)?;
        let Merge { id, left, right, .. } = merge;
        Some(format!("operation {id} merges {right} into {left}"))
    }

    fn start_move(&mut self, ordered: NewMove, ranges: &RangeMap, nodes: &Nodes) -> Reply {
        let NewMove { range, from, to, now_ms, limit_ms } = ordered;
        let Some(d) = ranges.get(range) else {
            return refused(format!("there is no range {range}"));
        };
        let mut removed = ReplicaId(0);
        if let Some(from) = from {
            match d.replica_on(from).filter(|r| r.role == ReplicaRole::Voter) {
                Some(voter) => removed = voter.id,
                None => return refused(format!("{range} has no voting replica on {from}")),
            }
        }
        if !nodes.by_id().contains_key(&to) {
            return refused(format!("there is no node {to}"));
        }
        if nodes.intent(to) != NodeIntent::Active {
            return refused(format!("node {to} is {}", nodes.intent(to)));
        }
        if d.replica_on(to).is_some() {
            return refused(format!("{range} has a replica on {to} already"));
        }
        if let Some(why) = self.conflict(range) {
            return refused(why);
        }
        let added = self.moves.next_replica_id(d);
        let id = self.moves.next_id();
        self.moves.by_id.start(Move {
            id,
            range,
            from: from.unwrap_or_default(),
            removed,
            to,
            added,
            state: OperationState::Running,
            started_ms: now_ms,
            deadline_ms: now_ms.saturating_add(limit_ms),
            ended_ms: 0,
        })
    }

    fn begin_merge(
        &mut self,
        left: RangeId,
        right: RangeId,
        now_ms: u64,
        limit_ms: u64,
        ranges: &RangeMap,
    ) -> Reply {
        let missing = |range| refused(format!("there is no range {range}"));
        let Some(l) = ranges.get(left) else { return missing(left) };
        let Some(r) = ranges.get(right) else { return missing(right) };
        if l.span.end().is_empty() || l.span.end() != r.span.start() {
            return refused(format!("{right} is not the right neighbour of {left}"));
        }
        if let Some(changing) = [l, r].into_iter().find(|d| !d.is_stable()) {
            return refused(format!("the members of {} are changing", changing.id));
        }
        let (on_left, on_right) = (nodes_of(l), nodes_of(r));
        if on_left != on_right {
            let list = |nodes: &BTreeSet<NodeId>| {
                nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
            };
            return refused(format!(
                "{left} is on {} and {right} on {}: move their replicas to the same nodes first",
                list(&on_left),
                list(&on_right)
            ));
        }
        if let Some(why) = [left, right].into_iter().find_map(|range| self.conflict(range)) {
            return refused(why);
        }
        let (left_epoch, right_epoch) = (l.epoch, r.epoch);
        let id = self.moves.next_id();
        self.merges.start(Merge {
            id,
            left,
            right,
            left_epoch,
            right_epoch,
            state: OperationState::Running,
            started_ms: now_ms,
            deadline_ms: now_ms.saturating_add(limit_ms),
            ended_ms: 0,
        })
    }
}

fn nodes_of(d: &RangeDescriptor) -> BTreeSet<NodeId> {
    d.replicas.iter().map(|r| r.node).collect()
}
