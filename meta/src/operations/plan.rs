//! What the driver does for an operation next.

use super::merge_round::MergeRound;
use super::operation::{Change, Operation};
use crate::state::Tracked;
use crate::steps::RangeStep;
use isotherm_types::{RangeDescriptor, RangeMap};

/// The next action for an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Next {
    Do(Box<Work>),
    /// Wait for this condition.
    Wait(&'static str),
    /// Change the agreed state.
    Change(Change),
}

/// Work of nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Work {
    /// The leader of `range` executes `step`. It refuses if the range has changed since this descriptor.
    Step { range: RangeDescriptor, step: RangeStep },
    /// Freeze, wait, absorb.
    RollForward(MergeRound),
    /// Fence, thaw.
    RollBack(MergeRound),
}

/// A kind of operations.
pub(super) trait OperationPlan: Tracked + Clone + Into<Operation> {
    /// Plans the next action from the map alone, so that a new leader continues where the last one was.
    /// `is_late`: the time limit of the operation is exceeded. `None`: there is nothing to do.
    fn next(&self, ranges: &RangeMap, is_late: bool) -> Option<Next>;
}
