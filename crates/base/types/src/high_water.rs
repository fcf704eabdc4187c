//! How far the meta service has got with everything that it must issue only once.

use crate::ids::{Incarnation, NodeId, RangeId};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// The highest ids and the highest timestamp that may have been issued. Nodes keep these marks, because the meta
/// service loses them when it starts from an older copy of its state (ADR 0029).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HighWater {
    /// The highest id of a range.
    pub range: RangeId,
    /// The highest id of a node.
    pub node: NodeId,
    /// The number of the last start of any node.
    pub incarnation: Incarnation,
    /// The end of the last window of timestamps.
    pub timestamp: Timestamp,
}

impl HighWater {
    /// The marks that one start of a node proves.
    pub fn of_start(node: NodeId, incarnation: Incarnation) -> Self {
        Self { node, incarnation, ..Self::default() }
    }

    /// The marks that a range proves.
    pub fn of_range(range: RangeId) -> Self {
        Self { range, ..Self::default() }
    }

    /// The higher one of each mark.
    pub fn join(self, other: Self) -> Self {
        Self {
            range: self.range.max(other.range),
            node: self.node.max(other.node),
            incarnation: self.incarnation.max(other.incarnation),
            timestamp: self.timestamp.max(other.timestamp),
        }
    }

    /// Whether any mark is above that of `other`.
    pub fn exceeds(self, other: Self) -> bool {
        self.join(other) != other
    }
}
