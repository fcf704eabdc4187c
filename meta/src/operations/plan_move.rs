//! Plans the next step of a move from the descriptor of its range.

use super::operation::Change;
use super::plan::{Next, OperationPlan, Work};
use crate::state::{Move, OperationState, Undo};
use crate::steps::RangeStep;
use isotherm_types::{RangeDescriptor, RangeMap, ReplicaId, ReplicaRole};

impl OperationPlan for Move {
    fn next(&self, ranges: &RangeMap, is_late: bool) -> Option<Next> {
        let d = ranges.get(self.range);
        if self.state.has_ended() {
            return cleanup(self, d?);
        }
        Some(d.map_or_else(|| failed("the range is gone"), |d| next(self, d, is_late)))
    }
}

fn failed(why: &str) -> Next {
    Next::Change(Change::End(OperationState::Failed(why.to_owned())))
}

fn step(d: &RangeDescriptor, step: RangeStep) -> Next {
    Next::Do(Box::new(Work::Step { range: d.clone(), step }))
}

/// Plans the next action for a running move. `d`: the current descriptor of its range.
fn next(move_: &Move, d: &RangeDescriptor, is_late: bool) -> Next {
    use ReplicaRole::{Incoming, Learner, Outgoing, Voter};
    let Move { added, removed, to, .. } = *move_;
    let replace = || step(d, RangeStep::ReplaceVoter { promote: added, drop: removed });
    let role = |id: ReplicaId| d.replica(id).map(|r| r.role);
    // An addition is planned like a move whose old replica stays a voter until the new one votes.
    let is_addition = removed.get() == 0;
    let old_role =
        if is_addition && role(added) != Some(Voter) { Some(Voter) } else { role(removed) };
    let undoing = match move_.state {
        OperationState::Undoing(why) => Some(why),
        _ => None,
    };
    match (role(added), old_role) {
        (Some(Voter), None) => Next::Change(Change::End(OperationState::Done)),
        // A joint configuration can only be completed.
        (Some(Incoming), _) => replace(),
        (Some(Voter | Outgoing), _) => failed("both replicas vote after another change"),
        (Some(Learner), _) if undoing.is_some() => {
            step(d, RangeStep::RemoveLearner { replica: added })
        }
        (None, _) if let Some(why) = undoing => Next::Change(Change::Undone(why)),
        (_, None | Some(Learner)) => Next::Change(Change::Undo(Undo::Obsolete)),
        _ if is_late => Next::Change(Change::Undo(Undo::TimedOut)),
        (Some(Learner), Some(Voter)) => replace(),
        (None, _) if d.has_passed(added) => failed("another change removed the new replica"),
        (None, _) if !d.is_stable() => Next::Wait("another change of the range's members"),
        (None, _) if d.replica_on(to).is_some() => {
            failed("another change added a replica on the same node")
        }
        (None, _) => step(d, RangeStep::AddLearner { node: to, replica: added }),
        (Some(Learner), Some(Incoming | Outgoing)) => {
            Next::Wait("another change of the range's members")
        }
    }
}

/// Cleans up after a move that has ended: removes a learner that was added by a request which was still in
/// flight at the end.
fn cleanup(ended: &Move, d: &RangeDescriptor) -> Option<Next> {
    let is_leftover = d.replica(ended.added)?.role == ReplicaRole::Learner;
    is_leftover.then(|| step(d, RangeStep::RemoveLearner { replica: ended.added }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::{KeyRange, NodeId, RangeId, ReplicaDescriptor};

    const ROLES: [ReplicaRole; 4] =
        [ReplicaRole::Voter, ReplicaRole::Learner, ReplicaRole::Incoming, ReplicaRole::Outgoing];

    fn move_in(state: OperationState) -> Move {
        Move {
            id: 1,
            range: RangeId(5),
            from: NodeId(3),
            removed: ReplicaId(3),
            to: NodeId(4),
            added: ReplicaId(4),
            state,
            started_ms: 0,
            deadline_ms: 1000,
            ended_ms: 0,
        }
    }

    /// A range with the voters 1 and 2, and with replicas 3 and 4 in the given roles.
    fn range(third: Option<ReplicaRole>, fourth: Option<ReplicaRole>) -> RangeDescriptor {
        let nodes = [NodeId(1), NodeId(2)];
        let mut d = RangeDescriptor::first(RangeId(5), KeyRange::all(), &nodes);
        for (id, role) in [(3, third), (4, fourth)] {
            let replica = |role| ReplicaDescriptor { id: ReplicaId(id), node: NodeId(id), role };
            d.replicas.extend(role.map(replica));
            if role.is_some() {
                d.next_replica_id = ReplicaId(id + 1);
            }
        }
        d.next_replica_id = d.next_replica_id.max(ReplicaId(4));
        d
    }

    /// The planned step; `None`: another action is planned.
    fn step_of(next: Next) -> Option<RangeStep> {
        let Next::Do(work) = next else { return None };
        let Work::Step { step, .. } = *work else { panic!("a round of a merge") };
        Some(step)
    }

    fn has_failed(next: &Next) -> bool {
        matches!(next, Next::Change(Change::End(OperationState::Failed(_))))
    }

    const DONE: Next = Next::Change(Change::End(OperationState::Done));

    #[test]
    fn a_move_is_planned_from_the_descriptor_alone() {
        use ReplicaRole::{Incoming, Learner, Outgoing, Voter};
        let move_ = move_in(OperationState::Running);
        let plan = |third, fourth| next(&move_, &range(third, fourth), false);
        let add = RangeStep::AddLearner { node: NodeId(4), replica: ReplicaId(4) };
        let replace = RangeStep::ReplaceVoter { promote: ReplicaId(4), drop: ReplicaId(3) };
        assert_eq!(step_of(plan(Some(Voter), None)), Some(add));
        assert_eq!(step_of(plan(Some(Voter), Some(Learner))), Some(replace.clone()));
        assert_eq!(step_of(plan(Some(Outgoing), Some(Incoming))), Some(replace));
        assert_eq!(plan(None, Some(Voter)), DONE);
        assert_eq!(plan(None, None), Next::Change(Change::Undo(Undo::Obsolete)));
        let mut passed = range(Some(Voter), None);
        passed.next_replica_id = ReplicaId(5);
        assert!(has_failed(&next(&move_, &passed, false)));
        assert!(move_.next(&RangeMap::default(), false).is_some_and(|next| has_failed(&next)));
    }

    #[test]
    fn addition_is_planned_like_a_move_without_removal() {
        use ReplicaRole::{Incoming, Learner, Voter};
        let mut addition = move_in(OperationState::Running);
        (addition.from, addition.removed) = (NodeId(0), ReplicaId(0));
        let plan = |fourth| next(&addition, &range(None, fourth), false);
        let add = RangeStep::AddLearner { node: NodeId(4), replica: ReplicaId(4) };
        let promote = RangeStep::ReplaceVoter { promote: ReplicaId(4), drop: ReplicaId(0) };
        assert_eq!(step_of(plan(None)), Some(add));
        assert_eq!(step_of(plan(Some(Learner))), Some(promote.clone()));
        assert_eq!(step_of(plan(Some(Incoming))), Some(promote));
        assert_eq!(plan(Some(Voter)), DONE);
    }

    #[test]
    fn undone_move_removes_its_learner_and_completes_a_joint_configuration() {
        use ReplicaRole::{Incoming, Learner, Outgoing, Voter};
        let running = move_in(OperationState::Running);
        let late = |third, fourth| next(&running, &range(third, fourth), true);
        assert_eq!(late(Some(Voter), Some(Learner)), Next::Change(Change::Undo(Undo::TimedOut)));
        assert_eq!(late(None, Some(Voter)), DONE);
        let undoing = move_in(OperationState::Undoing(Undo::Cancelled));
        let plan = |third, fourth| next(&undoing, &range(third, fourth), false);
        let remove = Some(RangeStep::RemoveLearner { replica: ReplicaId(4) });
        assert_eq!(step_of(plan(Some(Voter), Some(Learner))), remove);
        assert_eq!(plan(Some(Voter), None), Next::Change(Change::Undone(Undo::Cancelled)));
        assert!(matches!(
            step_of(plan(Some(Outgoing), Some(Incoming))),
            Some(RangeStep::ReplaceVoter { .. })
        ));
        let cancelled = move_in(OperationState::Cancelled);
        let leftover = cleanup(&cancelled, &range(Some(Voter), Some(Learner)));
        assert_eq!(leftover.and_then(step_of), remove);
        assert_eq!(cleanup(&cancelled, &range(Some(Voter), None)), None);
    }

    /// For all roles and states: no voter is removed as a learner, and no replica is added twice.
    #[test]
    fn voter_is_never_removed_as_a_learner() {
        let roles = || ROLES.into_iter().map(Some).chain([None]);
        let states = [OperationState::Running, OperationState::Undoing(Undo::TimedOut)];
        for (third, fourth) in roles().flat_map(|a| roles().map(move |b| (a, b))) {
            for (state, is_late) in states.iter().flat_map(|s| [(s, false), (s, true)]) {
                let planned = next(&move_in(state.clone()), &range(third, fourth), is_late);
                if planned == DONE {
                    assert_eq!((third, fourth), (None, Some(ReplicaRole::Voter)));
                }
                match step_of(planned) {
                    Some(RangeStep::RemoveLearner { .. }) => {
                        assert_eq!(fourth, Some(ReplicaRole::Learner));
                    }
                    Some(RangeStep::AddLearner { .. }) => assert_eq!(fourth, None),
                    _ => {}
                }
            }
        }
    }
}
