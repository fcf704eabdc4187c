//! Plans the next round of a merge.

use super::merge_round::MergeRound;
use super::operation::Change;
use super::plan::{Next, OperationPlan, Work};
use crate::state::{Merge, OperationState, Undo};
use isotherm_types::RangeMap;

impl OperationPlan for Merge {
    fn next(&self, ranges: &RangeMap, is_late: bool) -> Option<Next> {
        if self.state.has_ended() {
            return None;
        }
        // Only this merge can remove the right range from the map.
        let Some(right) = ranges.get(self.right) else {
            return Some(Next::Change(Change::End(OperationState::Done)));
        };
        let is_undoing = matches!(self.state, OperationState::Undoing(_));
        if is_late && !is_undoing {
            return Some(Next::Change(Change::Undo(Undo::TimedOut)));
        }
        // Only another merge could remove the left range, and a range is in one merge at a time.
        let left = ranges.get(self.left)?;
        let round = MergeRound { merge: self.clone(), left: left.clone(), right: right.clone() };
        let work = if is_undoing { Work::RollBack(round) } else { Work::RollForward(round) };
        Some(Next::Do(Box::new(work)))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId};

    fn merge(state: OperationState) -> Merge {
        Merge {
            id: 1,
            left: RangeId(1),
            right: RangeId(2),
            left_epoch: RangeEpoch::FIRST,
            right_epoch: RangeEpoch::FIRST,
            state,
            started_ms: 0,
            deadline_ms: 1000,
            ended_ms: 0,
        }
    }

    /// A map of the ranges 1, 2 and so on.
    fn map(ranges: usize) -> RangeMap {
        let keys: Vec<_> = ["k".into()].into_iter().take(ranges - 1).collect();
        let spans = KeyRange::all().split_at(&keys).unwrap();
        let first = |(id, span)| RangeDescriptor::first(RangeId(id), span, &[NodeId(1)]);
        let mut map = RangeMap::default();
        map.apply(&(1..).zip(spans).map(first).collect::<Vec<_>>()).unwrap();
        map
    }

    /// Whether the planned work is a round forward (`true`) or back; `None`: another action is planned.
    fn goes_forward(next: Option<Next>) -> Option<bool> {
        let Some(Next::Do(work)) = next else { return None };
        Some(matches!(*work, Work::RollForward(_)))
    }

    #[test]
    fn merge_continues_until_it_is_in_the_map_or_rolled_back() {
        let (apart, merged) = (map(2), map(1));
        let done = Some(Next::Change(Change::End(OperationState::Done)));
        let running = merge(OperationState::Running);
        assert_eq!(goes_forward(running.next(&apart, false)), Some(true));
        let undo = Next::Change(Change::Undo(Undo::TimedOut));
        assert_eq!(running.next(&apart, true), Some(undo));
        for why in [Undo::Cancelled, Undo::TimedOut, Undo::Obsolete] {
            let undoing = merge(OperationState::Undoing(why));
            for is_late in [false, true] {
                let forward = goes_forward(undoing.next(&apart, is_late));
                assert_eq!(forward, Some(false), "without a time limit");
                assert_eq!(undoing.next(&merged, is_late), done);
            }
        }
        assert_eq!(running.next(&merged, true), done, "although late");
        assert_eq!(merge(OperationState::Cancelled).next(&apart, false), None);
    }
}
