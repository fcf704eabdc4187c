//! One round of a merge (ADR 0011).
//!
//! Roll forward: freeze the right range, wait until all of its replicas have synced that, and let the left
//! range absorb it. The merge is done when the right range is no longer in the map. Roll back: a fence ends
//! the epoch of the left range; if that had already absorbed the right range, the merge is done, otherwise
//! the right range is thawed. Every round starts with the first step: all steps are idempotent, so that a
//! new leader continues in the same way.

use super::operation::Change;
use super::step_runner::StepRunner;
use crate::state::{Merge, OperationState, Undo};
use crate::steps::{NodeCallError, NodeErrorReason, RangeStep};
use isotherm_types::RangeDescriptor;

/// A merge with its ranges as the map has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MergeRound {
    pub merge: Merge,
    pub left: RangeDescriptor,
    pub right: RangeDescriptor,
}

/// A rejected step is never accepted: the merge is rolled back. After other errors the round is repeated.
fn unless_rejected(error: NodeCallError) -> Result<Option<Change>, NodeCallError> {
    match error.reason {
        NodeErrorReason::Rejected => Ok(Some(Change::Undo(Undo::Obsolete))),
        _ => Err(error),
    }
}

impl MergeRound {
    /// Returns the change to propose; `None`: the next round depends on the map.
    pub(super) async fn roll_forward(
        &self,
        steps: &StepRunner,
    ) -> Result<Option<Change>, NodeCallError> {
        let Merge { id, left, right, left_epoch, right_epoch, .. } = self.merge;
        let freeze = RangeStep::Freeze { epoch: right_epoch, into: left, into_epoch: left_epoch };
        let frozen = match steps.run(id, &self.right, &freeze).await {
            Ok(frozen) => frozen.descriptors.into_iter().next(),
            Err(error) => return unless_rejected(error),
        };
        let frozen = frozen.ok_or_else(|| {
            let why = "the response to a freeze has no descriptor";
            NodeCallError::new(NodeErrorReason::Other, why)
        })?;
        if let Err(error) = steps.await_frozen(id, &frozen).await {
            // Requests to the frozen range must not wait until a node is available again.
            tracing::info!(operation = id, %right, %error, "a replica did not confirm the freeze");
            return Ok(Some(Change::Undo(Undo::TimedOut)));
        }
        let absorb = RangeStep::Absorb { epoch: left_epoch, right };
        match steps.run(id, &self.left, &absorb).await {
            Ok(_) => Ok(None),
            Err(error) => unless_rejected(error),
        }
    }

    /// Returns the change to propose; `None`: the next round depends on the map.
    pub(super) async fn roll_back(
        &self,
        steps: &StepRunner,
    ) -> Result<Option<Change>, NodeCallError> {
        let Merge { id, left, right, left_epoch, right_epoch, .. } = self.merge;
        let fence = RangeStep::Fence { epoch: left_epoch, right };
        if steps.run(id, &self.left, &fence).await?.has_absorbed {
            // The merge took effect. The map will show it.
            return Ok(None);
        }
        let thaw = RangeStep::Thaw { epoch: right_epoch, into: left, into_epoch: left_epoch };
        steps.run(id, &self.right, &thaw).await?;
        let why = match self.merge.state {
            OperationState::Undoing(why) => why,
            _ => Undo::Obsolete,
        };
        Ok(Some(Change::Undone(why)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rejected_step_ends_a_merge() {
        let after = |reason| unless_rejected(NodeCallError::new(reason, "")).ok().flatten();
        assert_eq!(after(NodeErrorReason::Rejected), Some(Change::Undo(Undo::Obsolete)));
        for reason in [
            NodeErrorReason::NotLeader(None),
            NodeErrorReason::RangeNotFound,
            NodeErrorReason::Unavailable,
            NodeErrorReason::Other,
        ] {
            assert_eq!(after(reason), None);
        }
    }
}
