//! Whether a range has a quorum without one of its nodes.

use crate::registry::{NodeState, RangeHealth, Reports, is_quorum};
use isotherm_types::{NodeId, RangeDescriptor, ReplicaDescriptor};
use std::collections::HashMap;

/// Whether a range has a quorum without a node. The lowest value of several ranges counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quorum {
    /// Too many of the other replicas lack writes.
    Missing,
    /// The other replicas may still start, or elect a leader.
    Possible,
    /// Another node leads the range, and a majority of the replicas respond to it.
    Present,
}

impl Quorum {
    /// Whether `range` has a quorum without `node`. `is_behind`: nodes whose logs lack synced writes, which do
    /// not count.
    ///
    /// Only a leader proves a quorum: a replica that is being rebuilt runs, but does not vote.
    pub(super) fn without(
        node: NodeId,
        range: &RangeDescriptor,
        reports: &Reports,
        states: &HashMap<NodeId, NodeState>,
        is_behind: impl Fn(NodeId) -> bool,
    ) -> Self {
        let is_other = |r: &ReplicaDescriptor| r.node != node && !is_behind(r.node);
        let health = RangeHealth::of(range, reports, states, 0);
        let is_led_by_other = health.leader.is_some_and(|leader| leader.node != node);
        if is_led_by_other && is_quorum(range, |r| is_other(r) && health.live.contains(&r.id)) {
            return Self::Present;
        }
        if is_quorum(range, is_other) { Self::Possible } else { Self::Missing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::{Heartbeat, LeaderReport};
    use isotherm_types::{Incarnation, KeyRange, RangeId, ReplicaId, ReplicaRole};
    use std::time::Instant;

    const RANGE: RangeId = RangeId(1);

    /// Reports of three nodes, which all sent a heartbeat at `now`.
    fn reports(now: Instant) -> Reports {
        let mut reports = Reports::new(now);
        for node in (1..=3).map(NodeId) {
            reports.register(node, Incarnation(1), now);
            reports.nodes.note_heartbeat(node, Heartbeat::default(), now);
        }
        reports
    }

    fn led_by(node: u64, live: &[u64], now: Instant) -> Reports {
        let mut reports = reports(now);
        let live = live.iter().copied().map(ReplicaId).collect();
        let (node, replica) = (NodeId(node), ReplicaId(node));
        let report = LeaderReport { node, term: 1, replica, live, ..Default::default() };
        reports.leaders.report(node, RANGE, 1, Some(report));
        reports
    }

    /// Whether a range on nodes 1 to 3 has a quorum without node 1, which is down. `behind`: a node that
    /// lacks writes; 0: none.
    fn without_first(reports: &Reports, behind: u64, now: Instant) -> Quorum {
        let range = RangeDescriptor::first(RANGE, KeyRange::all(), &[1, 2, 3].map(NodeId));
        let mut states: HashMap<_, _> =
            (1..=3).map(NodeId).map(|node| (node, reports.nodes.state(node, now))).collect();
        states.insert(NodeId(1), NodeState::Down);
        let is_behind = |node: NodeId| node.get() == behind;
        Quorum::without(NodeId(1), &range, reports, &states, is_behind)
    }

    #[test]
    fn only_a_leader_on_another_node_proves_a_quorum() {
        let now = Instant::now();
        assert_eq!(without_first(&led_by(2, &[2, 3], now), 0, now), Quorum::Present);
        // The nodes run, but their replicas may be unable to vote.
        assert_eq!(without_first(&reports(now), 0, now), Quorum::Possible);
        assert_eq!(without_first(&led_by(1, &[1, 2, 3], now), 0, now), Quorum::Possible);
        assert_eq!(without_first(&led_by(2, &[1, 2], now), 0, now), Quorum::Possible);
    }

    #[test]
    fn nodes_that_lack_writes_do_not_count() {
        let now = Instant::now();
        assert_eq!(without_first(&led_by(2, &[2, 3], now), 3, now), Quorum::Missing);
        assert_eq!(without_first(&reports(now), 2, now), Quorum::Missing);
    }

    /// Node 4 replaces node 3, which is down for good. If node 4 then loses writes, it must be refused.
    #[test]
    fn incoming_replica_is_not_needed_for_the_quorum() {
        let now = Instant::now();
        let nodes = [1, 2, 3, 4].map(NodeId);
        let mut range = RangeDescriptor::first(RANGE, KeyRange::all(), &nodes);
        range.replicas[2].role = ReplicaRole::Outgoing;
        range.replicas[3].role = ReplicaRole::Incoming;
        let reports = led_by(1, &[1, 2], now);
        let state = |node: NodeId| if node.get() > 2 { NodeState::Down } else { NodeState::Up };
        let states = nodes.map(|node| (node, state(node))).into();
        let without = |node| Quorum::without(NodeId(node), &range, &reports, &states, |_| false);
        assert_eq!(without(4), Quorum::Present);
        assert_eq!(without(2), Quorum::Possible, "nodes 3 and 4 may start");
    }
}
