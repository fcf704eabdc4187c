//! When protected history gives way to the service, because a disk is short of space.

use crate::registry::{NodeState, View};
use isotherm_types::{HistoryProtection, NodeId};

/// A younger timestamp never gives way, however short the retention is. A healthy follower advances its own once a minute.
pub(super) const GRACE_MS: u64 = 120_000;
/// A disk is nearly full below a tenth of its size, but at most below this. That is twice the default reserve of a node.
const NEARLY_FULL_BYTES_MAX: u64 = 2 << 30;

/// How urgently a disk needs the space of old versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pressure {
    None,
    /// Followers give way. They continue by themselves, after a gap.
    High,
    /// Unfinished backups, long reads and all others give way too.
    Critical,
}

impl Pressure {
    /// The pressure of the node that needs space most.
    pub fn highest(view: &View<'_>) -> Self {
        let all = view.state.nodes().keys().filter_map(|node| Self::of_node(view, *node));
        all.max().unwrap_or(Self::None)
    }

    fn of_node(view: &View<'_>, node: NodeId) -> Option<Self> {
        let nodes = &view.reports.nodes;
        if !matches!(nodes.state(node, view.now), NodeState::Up | NodeState::ReadOnly) {
            return None;
        }
        let (_, heartbeat) = nodes.heartbeat(node)?;
        let (free, total) = (heartbeat.disk_free_bytes, heartbeat.disk_total_bytes);
        if !heartbeat.read_only && free >= total / 4 {
            return None;
        }
        let ranges = nodes.replicas_on(node).filter_map(|(id, _)| view.reports.leaders.of(id));
        let history = ranges.map(|range| range.history_bytes).fold(0, u64::saturating_add);
        if !heartbeat.read_only && free >= NEARLY_FULL_BYTES_MAX.min(total / 10) {
            // Early, because the collection of garbage needs time and space.
            return (history > free).then_some(Self::High);
        }
        // If other data have filled the disk, a backup or an export may be the way out, and ending it would free nothing.
        if history > free / 4 {
            Some(Self::Critical)
        } else {
            (history > free / 16).then_some(Self::High)
        }
    }

    /// Whether `protection` gives way, once it is older than the retention and [`GRACE_MS`].
    pub fn overrides(self, protection: &HistoryProtection) -> bool {
        self == Self::Critical || (self == Self::High && protection.followed_place().is_some())
    }
}
