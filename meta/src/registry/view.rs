//! The cluster at one moment: what is agreed, and what nodes report.

use super::health::RangeCounts;
use super::heartbeat::{Hosted, Waits};
use super::node_state::NodeState;
use super::reports::Reports;
use crate::state::MetaState;
use isotherm_types::limits::WAITING_RANGES_MAX;
use isotherm_types::load::RangeLoad;
use isotherm_types::{NodeId, RangeDescriptor, RangeId};
use parking_lot::{MutexGuard, RwLockReadGuard};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Instant;

/// The agreed state and the reports of nodes. Both are locked while it exists.
pub struct View<'a> {
    pub state: RwLockReadGuard<'a, MetaState>,
    pub reports: MutexGuard<'a, Reports>,
    pub now: Instant,
}

impl View<'_> {
    /// The state of each registered node.
    pub fn node_states(&self) -> HashMap<NodeId, NodeState> {
        self.reports.nodes.states(self.state.nodes(), self.now)
    }

    /// What an operator has to do if nodes know a newer state than the agreed one.
    pub fn outdated_state(&self) -> Option<String> {
        let (node, _) = self.reports.ahead.first_key_value()?;
        let otherwise = match self.state.is_bootstrapped() {
            true => ", or start all members, so that it continues from this one",
            false => ", or rebuild it with `isotherm recover meta`",
        };
        Some(format!(
            "the meta service was started from an older copy of its state than node {node} knows, and writes wait: \
             start it from a newer one{otherwise}"
        ))
    }

    /// Health of all ranges, in numbers.
    pub fn range_counts(&self, states: &HashMap<NodeId, NodeState>) -> RangeCounts {
        RangeCounts::of(self.state.ranges(), &self.reports, states, self.state.replicas_wanted())
    }

    /// Descriptors that prove to `node` that it has to delete replicas: those of ranges that no longer have
    /// the replica, and those of ranges that have absorbed a range of which the node still has a replica.
    /// They begin at a random one: if a response has no room for all, each has its turn.
    pub fn removed_from(&self, node: NodeId) -> Vec<&RangeDescriptor> {
        // An outdated replica can be the last copy of keys that are not recovered yet.
        if self.state.recoveries().is_running {
            return Vec::new();
        }
        let ranges = self.state.ranges();
        let proof = |(range, hosted): (RangeId, &Hosted)| match ranges.get(range) {
            Some(d) => Some(d).filter(|d| d.has_passed(hosted.replica)),
            // The child of a split that is not in the map yet is newer than the range that is.
            None => ranges.locate(&hosted.start).filter(|d| d.epoch.version > hosted.version),
        };
        let mut proofs: Vec<_> = self.reports.nodes.replicas_on(node).filter_map(proof).collect();
        // One range may have absorbed several.
        proofs.sort_by_key(|d| d.id);
        proofs.dedup_by_key(|d| d.id);
        let count = proofs.len();
        proofs.rotate_left(fastrand::usize(..count.max(1)).min(count));
        proofs
    }

    /// The node that leads `range`, unless it is down.
    pub fn live_leader(&self, range: RangeId) -> Option<NodeId> {
        let node = self.reports.leaders.of(range)?.node;
        self.reports.nodes.state(node, self.now).counts_as_alive().then_some(node)
    }

    /// The ranges with the oldest intents, the oldest first. Reports of former leaders do not count.
    pub fn longest_waits(&self) -> Vec<&Waits> {
        let mut all: Vec<&Waits> = Vec::new();
        for (node, ranges) in &self.reports.waits {
            all.extend(ranges.iter().filter(|waits| self.live_leader(waits.range) == Some(*node)));
        }
        all.sort_by_key(|waits| Reverse(waits.oldest_ms));
        all.truncate(WAITING_RANGES_MAX);
        all
    }

    /// The ranges that use any CPU or have hot keys, the hottest first. Those with hot keys precede the others, because
    /// shared reads cost so little that a short list would leave them out.
    pub fn hottest(&self) -> Vec<(&RangeDescriptor, &RangeLoad)> {
        let loads = self.state.ranges().iter().filter_map(|d| {
            let load = &self.reports.served_load(d.id)?.load;
            (load.fast.cores > 0.0 || !load.hot_keys.is_empty()).then_some((d, load))
        });
        let mut loads: Vec<_> = loads.collect();
        loads.sort_by(|(_, a), (_, b)| b.fast.cores.total_cmp(&a.fast.cores));
        loads.sort_by_key(|(_, load)| load.hot_keys.is_empty());
        loads
    }
}
