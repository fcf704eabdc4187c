//! History of one range: its expected load, since when it is hot or cold, and which nodes it left.

use crate::column_use::ColumnUse;
use crate::moving_end::MovingEnd;
use crate::{ClusterView, RangeView, Settings};
use isotherm_types::{Backoff, NodeId};
use std::time::Duration;

/// Time constant with which the expected load of a range follows its one-second average.
const SMOOTHING_MS: f64 = 3000.0;
/// For how long a growing end counts as moving after its sample has shown that. A sample covers about two seconds, in which
/// ids with a coarse time may not move.
const MOVING_MS: u64 = 10_000;
/// An average never reaches zero, so fewer operations per second count as none.
const USED_RATE: f64 = 0.05;

#[derive(Debug, Clone, Default)]
pub(crate) struct RangeHistory {
    /// Time of the last view that contained the range.
    pub seen_ms: u64,
    /// Version of its descriptor in the last view.
    pub version: u64,
    /// Last known leader.
    pub leader: Option<NodeId>,
    /// Expected load on its leader, in cores. After a change it stays at the expected value until
    /// `cooldown_until_ms`; then it follows the measured load.
    pub cores: f64,
    /// End of the cooldown after a change, during which the measured load is not representative.
    pub cooldown_until_ms: u64,
    /// Whether the last view fell into the cooldown.
    is_frozen: bool,
    /// Set while another leader has a price.
    pub columns: Option<ColumnUse>,
    /// Nodes that have begun to store those columns and have not finished, and since when.
    pub storing_since: Vec<(NodeId, u64)>,
    /// Since when its one-second average is above the threshold.
    pub hot_since_ms: Option<u64>,
    /// Since when both load averages are cold.
    pub cold_since_ms: Option<u64>,
    /// When it was last seen to be written, and to be read.
    pub written_ms: Option<u64>,
    pub read_ms: Option<u64>,
    /// When its leader changed last.
    pub leader_since_ms: Option<u64>,
    /// When it was last split, or created by a split, for whatever reason.
    pub split_ms: Option<u64>,
    /// Whether it is the growing end that was split off because its load moves.
    pub is_growing: bool,
    /// When the sample of that end last showed the movement.
    pub moved_ms: Option<u64>,
    /// Nodes that its leader or a replica left for balance, and when.
    pub left: Vec<(NodeId, u64)>,
    /// Last failed action: when, why, and how many failed in a row.
    pub failed: Option<(u64, String, u32)>,
}

impl RangeHistory {
    /// Until when nothing is ordered for the range because the last action failed.
    pub fn backoff_until_ms(&self, settings: &Settings) -> u64 {
        let wait = |&(at, _, times): &(u64, String, u32)| {
            let first = Duration::from_millis(settings.cooldown_ms.max(100));
            let pause = Backoff::new(first, 16 * first).pause(times.saturating_sub(1));
            at.saturating_add(u64::try_from(pause.as_millis()).unwrap_or(u64::MAX))
        };
        self.failed.as_ref().map_or(0, wait)
    }

    /// Whether the range is in the cooldown after a change.
    pub fn is_cooling_down(&self, now_ms: u64) -> bool {
        now_ms < self.cooldown_until_ms
    }

    /// Whether it is a growing end whose load has moved lately.
    pub fn is_moving(&self, now_ms: u64) -> bool {
        self.is_growing && self.moved_ms.is_some_and(|at| now_ms.saturating_sub(at) < MOVING_MS)
    }

    /// Whether its leader changed less than `cooldown_ms` ago. Such a leader is not transferred again.
    pub fn has_new_leader(&self, now_ms: u64, settings: &Settings) -> bool {
        self.leader_since_ms.is_some_and(|at| now_ms.saturating_sub(at) < settings.cooldown_ms)
    }

    /// Whether it left `node` less than `return_after_ms` ago. A return would be thrashing.
    pub fn left_recently(&self, node: NodeId, now_ms: u64, settings: &Settings) -> bool {
        self.left_within(node, now_ms, settings.return_after_ms)
    }

    /// Whether it left `node`, or found it not ready, less than `within_ms` ago.
    pub fn left_within(&self, node: NodeId, now_ms: u64, within_ms: u64) -> bool {
        self.left.iter().any(|&(left, at)| left == node && now_ms.saturating_sub(at) < within_ms)
    }

    /// Records that it left `node` for balance.
    pub fn note_left(&mut self, node: NodeId, now_ms: u64) {
        self.left.retain(|&(left, _)| left != node);
        self.left.push((node, now_ms));
        if self.left.len() > 4 {
            self.left.remove(0);
        }
    }
}

impl RangeHistory {
    /// Updates who stores columns. A node that stops and begins again keeps its time, or it could be awaited forever.
    pub fn update_storing(&mut self, range: &RangeView, now_ms: u64) {
        if self.columns.is_none() {
            return self.storing_since.clear();
        }
        for &node in &range.storing_on {
            if self.storing_since.iter().all(|&(known, _)| known != node) {
                self.storing_since.push((node, now_ms));
            }
        }
        self.storing_since.retain(|(node, _)| {
            !range.stored_on.contains(node) && range.descriptor.replica_on(*node).is_some()
        });
    }

    /// Updates the load figures from a view. `elapsed_ms` is the time since the last one, if there was one.
    pub fn update_load(
        &mut self,
        range: &RangeView,
        view: &ClusterView,
        settings: &Settings,
        elapsed_ms: Option<u64>,
    ) {
        let (now, load) = (view.now_ms, &range.load);
        let by = elapsed_ms.map_or(1.0, |ms| 1.0 - (-(ms as f64) / SMOOTHING_MS).exp());
        if let Some(columns) = &mut self.columns {
            self.cores +=
                (load.fast.cores - self.cores) * columns.measure(elapsed_ms.unwrap_or(0), now);
        } else if now >= self.cooldown_until_ms && self.is_frozen {
            // The cooldown is three time constants of the one-second average: it is representative now.
            self.cores = load.fast.cores;
        } else if now >= self.cooldown_until_ms {
            self.cores += (load.fast.cores - self.cores) * by;
        }
        self.is_frozen = now < self.cooldown_until_ms;
        self.written_ms = (load.slow.writes > USED_RATE).then_some(now).or(self.written_ms);
        self.read_ms = (load.slow.reads > USED_RATE).then_some(now).or(self.read_ms);
        let is_cold = load.fast.cores.max(load.slow.cores) < settings.cold_cores;
        self.cold_since_ms = if is_cold { self.cold_since_ms.or(Some(now)) } else { None };
        let is_hot = load.fast.cores > 0.0 && load.fast.cores > threshold(range, view, settings);
        if self.is_growing && MovingEnd::of(range).is_some() {
            self.moved_ms = Some(now);
        }
        self.hot_since_ms = if is_hot { self.hot_since_ms.or(Some(now)) } else { None };
    }
}

/// Load in cores above which `range` is hot: a share of one core, or of its leader's capacity if that is
/// less.
pub(crate) fn threshold(range: &RangeView, view: &ClusterView, settings: &Settings) -> f64 {
    let leader = range.leader.and_then(|leader| view.nodes.get(&leader));
    // `max` turns NaN into the minimum; any comparison with NaN would be false.
    let capacity = leader.map_or(1.0, |node| node.capacity_cores.max(0.01));
    settings.hot_cores * capacity.min(1.0)
}
