//! Actions, and decisions with their reasons.

use crate::format::KeyText;
use isotherm_types::{Key, NodeId, RangeId};
use std::fmt;

/// The rule that made a decision. The order is that in which rules run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Rule {
    /// Rebuilds replicas of dead nodes on other nodes, and gives each range the configured number.
    Repair,
    /// Moves leaders off impaired and draining nodes, and replicas too off decommissioned ones.
    Evacuate,
    /// Spreads the replicas of a range over failure domains.
    Placement,
    /// Splits hot or large ranges.
    Split,
    /// Merges cold neighbours, and warm ones that are cheaper as one range.
    Merge,
    /// Gathers the leaders of written ranges where the requests enter, and spreads them when their node runs short.
    Gather,
    /// Spreads the leaders of hot ranges over nodes.
    LeaderLoad,
    /// Spreads the replicas of hot ranges over nodes.
    ReplicaLoad,
    /// Balances the numbers of replicas and of leaders per node.
    Count,
    /// Balances disk usage.
    Disk,
}

impl Rule {
    /// Whether a range that this rule takes from a node should not return there soon.
    pub(crate) fn is_balancing(self) -> bool {
        self > Self::Evacuate && self != Self::Gather
    }
}

/// A change that the meta service carries out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Split a range.
    Split {
        /// Range to split.
        range: RangeId,
        /// Split keys, ascending, each strictly inside the range.
        keys: Vec<Key>,
    },
    /// Merge two neighbours.
    Merge {
        /// Range that absorbs the other.
        left: RangeId,
        /// Range that is absorbed.
        right: RangeId,
    },
    /// Transfer leadership. Moves no data.
    Transfer {
        /// Range whose leader changes.
        range: RangeId,
        /// Node of the voter that becomes leader.
        to: NodeId,
    },
    /// Move a replica.
    Move {
        /// Range that the replica belongs to.
        range: RangeId,
        /// Node that loses its replica; it may be dead.
        from: NodeId,
        /// Node that gets a replica; it has none of this range yet.
        to: NodeId,
    },
    /// Add a replica to a range that has too few.
    Add {
        /// Range that gets the replica.
        range: RangeId,
        /// Node that the replica is placed on.
        to: NodeId,
    },
    /// Remove a replica from a range that has too many.
    Remove {
        /// Range that loses the replica.
        range: RangeId,
        /// Node of the replica; it may be dead.
        from: NodeId,
    },
    /// Cancel a move in favour of something more urgent.
    CancelMove {
        /// Range whose move is cancelled.
        range: RangeId,
    },
}

impl Action {
    /// The range that the action changes; of a merge the left one.
    pub fn range(&self) -> RangeId {
        match self {
            Self::Split { range, .. }
            | Self::Transfer { range, .. }
            | Self::Move { range, .. }
            | Self::Add { range, .. }
            | Self::Remove { range, .. }
            | Self::CancelMove { range } => *range,
            Self::Merge { left, .. } => *left,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Split { range, keys } => {
                let keys: Vec<_> = keys.iter().map(|key| KeyText(key).to_string()).collect();
                write!(f, "split {range} at {}", keys.join(", "))
            }
            Self::Merge { left, right } => write!(f, "merge {right} into {left}"),
            Self::Transfer { range, to } => write!(f, "hand {range} to {to}"),
            Self::Move { range, from, to } => write!(f, "move {range} from {from} to {to}"),
            Self::Add { range, to } => write!(f, "add a replica of {range} on {to}"),
            Self::Remove { range, from } => write!(f, "remove the replica of {range} on {from}"),
            Self::CancelMove { range } => write!(f, "give up the move of {range}"),
        }
    }
}

/// A decision about one range.
#[derive(Debug, Clone, PartialEq)]
pub struct Decision {
    /// Range that the decision is about.
    pub range: RangeId,
    /// Rule that made the decision.
    pub rule: Rule,
    /// Action to carry out; `None`: nothing is done, for `reason`.
    pub action: Option<Action>,
    /// Sentence for the operator, with the measured values behind the decision.
    pub reason: String,
}
