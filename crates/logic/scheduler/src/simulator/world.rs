//! What a simulated cluster is made of: its initial state, its keys, and the actual load of a range.

use crate::{ColumnMemory, DesiredState, Liveness, NodeView, RangeCost, RangeLoad, RangeView};
use isotherm_types::{Key, KeyRange, NodeId, RangeDescriptor, RangeId};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// Interval at which loads are measured.
pub(super) const TICK_MS: u64 = 100;

/// Actual load of a range, in contrast to the reported one.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ActualLoad {
    /// Demand in cores: in total, and the part from appends.
    pub(super) demand: (f64, f64),
    /// Averages that the leader measures: over one and over ten seconds.
    pub(super) measured: (f64, f64),
    /// Leader that measured them.
    pub(super) measured_by: Option<NodeId>,
    /// CPU time that the running query of a dashboard still needs.
    pub(super) query_seconds: f64,
}

/// Size and capacity of a simulated cluster.
#[derive(Debug, Clone)]
pub struct Setup {
    /// Seed of the random number generator.
    pub seed: u64,
    /// Number of nodes.
    pub nodes: u64,
    /// Number of ranges, of equal width.
    pub ranges: u64,
    /// Number of replicas per range.
    pub replicas: usize,
    /// CPU capacity of each node in cores.
    pub capacity: f64,
    /// Number of nodes, from the first one, that lead all ranges. 0: leaders are spread evenly.
    pub led_by_first: u64,
    /// Size of each range in bytes.
    pub bytes: u64,
    /// Speed at which a move copies data, in bytes per second.
    pub bytes_per_second: u64,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            seed: 1,
            nodes: 3,
            ranges: 24,
            replicas: 3,
            capacity: 1.0,
            led_by_first: 0,
            bytes: 10 << 20,
            bytes_per_second: 50 << 20,
        }
    }
}

impl Setup {
    /// An active node without replicas.
    pub(super) fn node(&self, id: u64) -> NodeView {
        NodeView {
            id: NodeId(id),
            address: None,
            liveness: Liveness::Up,
            intent: DesiredState::Active,
            labels: Arc::new(BTreeMap::new()),
            capacity_cores: self.capacity,
            load_cores: 0.0,
            machine: None,
            quota: None,
            requests: None,
            columns: ColumnMemory::default(),
            disk_total_bytes: 1 << 40,
            disk_free_bytes: 1 << 40,
            is_read_only: false,
            is_quiet: false,
            impairment: None,
            is_reached: true,
            is_repairing_file: false,
            is_prompt: true,
        }
    }

    /// The ranges, each led by its first replica.
    pub(super) fn ranges(&self) -> Vec<RangeView> {
        let width = u64::MAX / self.ranges;
        let bound = |n: u64| if n == 0 || n == self.ranges { Key::new() } else { key(n * width) };
        let first = if self.led_by_first == 0 { self.nodes } else { self.led_by_first };
        let range = |n: u64| {
            let leader = n % first + 1;
            // The other replicas are spread evenly over the nodes, whichever node leads.
            let mut nodes = vec![NodeId(leader)];
            let mut next = n * (self.replicas as u64 - 1);
            if self.led_by_first == 0 {
                next = leader;
            }
            while nodes.len() < self.replicas {
                let node = NodeId(next % self.nodes + 1);
                if !nodes.contains(&node) {
                    nodes.push(node);
                }
                next += 1;
            }
            let span = KeyRange::new(bound(n), bound(n + 1)).expect("ascending");
            let descriptor = RangeDescriptor::first(RangeId(n + 1), span, &nodes);
            RangeView {
                catching_up: Vec::new(),
                leader: Some(NodeId(leader)),
                live: descriptor.replicas.iter().map(|replica| replica.id).collect(),
                descriptor: Arc::new(descriptor),
                load: RangeLoad::default(),
                cost: RangeCost::default(),
                has_columns: false,
                kept_totals: 0,
                stored_on: Vec::new(),
                storing_on: Vec::new(),
                is_automatic: true,
                size_bytes: self.bytes,
                history_bytes: 0,
                may_split: true,
                middle: None,
            }
        };
        (0..self.ranges).map(range).collect()
    }
}

/// The key with this number.
pub fn key(number: u64) -> Key {
    Key::copy_from_slice(&number.to_be_bytes())
}

/// The numbers of the keys in a span; the bound after a key is the next number.
pub(super) fn numbers(span: &KeyRange) -> Range<u64> {
    let number = |key: &Key| {
        let mut bytes = [0; 8];
        let taken = key.len().min(8);
        bytes[..taken].copy_from_slice(&key[..taken]);
        u64::from_be_bytes(bytes).saturating_add(u64::from(key.len() > 8))
    };
    let end = if span.end().is_empty() { u64::MAX } else { number(span.end()) };
    number(span.start())..end
}
