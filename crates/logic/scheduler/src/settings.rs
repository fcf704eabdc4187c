//! Limits of the scheduler: what is hot, cold, large, dead or uneven.

use crate::{ClusterView, DesiredState};
use isotherm_types::settings;
use std::collections::BTreeMap;

/// A resource with this utilization limits the throughput.
pub(crate) const SATURATED: f64 = 0.8;

/// Ranges grow until a node has about `RANGES_PER_NODE` of them, and up to `GROWTH_MAX` times their first size. Only the writes
/// to one range share a log entry, but a larger range takes longer to move.
const RANGES_PER_NODE: u64 = 16;
const GROWTH_MAX: u64 = 16;

/// Limits that the rules apply; they come from the cluster settings.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// Whether the scheduler makes decisions at all.
    pub enabled: bool,
    /// Load in cores on the leader above which a range is hot. If the node's capacity is less than one
    /// core, this share of the capacity. Applies to the one-second and the ten-second average.
    pub hot_cores: f64,
    /// Whether hot ranges are split whatever the predicted gain is. Then a split is undone only if the
    /// throughput falls, and otherwise only cold ranges merge.
    pub splits_by_threshold: bool,
    /// A range whose newest rows are larger is split.
    pub split_bytes: u64,
    /// Whether `split_bytes` grows with the data.
    pub splits_grow: bool,
    /// Whether `merge_bytes` grows with it.
    pub merges_grow: bool,
    /// Load in cores below which a range is cold.
    pub cold_cores: f64,
    /// Two neighbours are merged after both have been cold for this long.
    pub merge_after_ms: u64,
    /// Neighbours that together reach this size are not merged.
    pub merge_bytes: u64,
    /// Merges of cold ranges leave at least this many ranges: as many as the cluster started with. Only initial
    /// ranges that the cluster got by default and that are empty merge regardless.
    pub ranges_min: usize,
    /// A node that has been down for this long is dead: its replicas are rebuilt on other nodes.
    pub dead_after_ms: u64,
    /// Allowed distance of a node's load from the mean, as a share of the mean.
    pub tolerance: f64,
    /// Concurrent replica moves per node, counted separately for incoming and outgoing ones.
    pub moves_per_node: usize,
    /// Cooldown after a change, during which the measured load of a range is not used.
    pub cooldown_ms: u64,
    /// A range is also hot if its one-second average was above the threshold for this long, whatever its
    /// ten-second average is.
    pub hot_after_ms: u64,
    /// A hot range is split only if its load exceeds the average load of a node divided by this number:
    /// that many pieces per node are enough for balance. Bounds the number of ranges that load creates.
    pub hot_pieces_per_node: f64,
    /// Differences between nodes below this share of a node's capacity are ignored as noise.
    pub noise: f64,
    /// Concurrent leadership transfers away from one node, for balance.
    pub transfers_per_node: usize,
    /// Concurrent splits per node.
    pub splits_per_node: usize,
    /// Concurrent merges in the cluster, moves that prepare a merge included.
    pub merges_at_once: usize,
    /// A range does not return to a node that it left less than this long ago, unless there is no other
    /// choice.
    pub return_after_ms: u64,
    /// A node whose disk usage exceeds this share receives no replicas.
    pub disk_full: f64,
    /// The zone that the operator wants leaders to gather in.
    pub leader_zone: Option<String>,
    /// Leaders gather, or go to another site, after the reason has lasted this long.
    pub gather_after_ms: u64,
    /// Leaders gather only on nodes whose predicted utilization is lower, or no higher than before.
    pub gather_below: f64,
    /// Gathered leaders may spread at this utilization.
    pub spread_above: f64,
}

impl Settings {
    /// Operators switch all merges off with a `cold_cores` of 0.
    pub(crate) fn allows_merges(&self) -> bool {
        self.cold_cores > 0.0
    }

    /// These settings with the sizes for the data of `view`.
    pub(crate) fn grown(&self, view: &ClusterView) -> Self {
        if !self.splits_grow {
            return self.clone();
        }
        let nodes = view
            .nodes
            .values()
            .filter(|node| node.intent != DesiredState::Decommissioning)
            .count()
            .max(1);
        let rows = view.ranges.iter().map(|range| range.live_bytes()).fold(0, u64::saturating_add);
        let of_node =
            rows.saturating_mul(view.replicas_wanted.clamp(1, nodes) as u64) / nodes as u64;
        let split_bytes = (of_node / RANGES_PER_NODE)
            .clamp(self.split_bytes, self.split_bytes.saturating_mul(GROWTH_MAX));
        let growth = if self.merges_grow { split_bytes / self.split_bytes.max(1) } else { 1 };
        Self {
            split_bytes,
            merge_bytes: self.merge_bytes.saturating_mul(growth.max(1)),
            ..self.clone()
        }
    }

    /// The limits of a cluster with these `changed` settings, which started with `ranges_min` ranges.
    pub fn new(changed: &BTreeMap<String, String>, ranges_min: usize) -> Self {
        let threshold = settings::SPLIT_HOT_CORES.given(changed).flatten();
        let fixed_size = settings::SPLIT_SIZE.given(changed).flatten();
        let hot_cores = threshold.or(settings::SPLIT_HOT_CORES.default_value());
        Self {
            enabled: settings::SCHEDULER_ENABLED.get(changed),
            hot_cores: hot_cores.expect("the default is not empty"),
            splits_by_threshold: threshold.is_some(),
            split_bytes: fixed_size.unwrap_or(settings::SPLIT_FIRST_SIZE.get(changed)),
            splits_grow: fixed_size.is_none(),
            merges_grow: settings::MERGE_SIZE.given(changed).is_none(),
            cold_cores: settings::MERGE_COLD_CORES.get(changed),
            merge_after_ms: settings::MERGE_AFTER_MS.get(changed),
            merge_bytes: settings::MERGE_SIZE.get(changed),
            ranges_min,
            dead_after_ms: settings::REPLICA_DEAD_AFTER_MS.get(changed),
            tolerance: settings::BALANCE_TOLERANCE.get(changed),
            moves_per_node: 2,
            cooldown_ms: 3000,
            hot_after_ms: 2000,
            hot_pieces_per_node: 0.75,
            noise: 0.02,
            transfers_per_node: 8,
            splits_per_node: 2,
            merges_at_once: 4,
            return_after_ms: 60_000,
            disk_full: 0.95,
            leader_zone: settings::LEADERS_ZONE.get(changed),
            gather_after_ms: 20_000,
            gather_below: 0.6,
            spread_above: SATURATED,
        }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self::new(&BTreeMap::new(), 1)
    }
}
