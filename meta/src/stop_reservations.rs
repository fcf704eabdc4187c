//! The processes that were told that they may stop. They still run for a moment, but no other may count on them.

use isotherm_types::{Incarnation, NodeId};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Time that a process has to begin its shutdown. From then on its heartbeats, or their absence, tell of it.
pub(crate) const RESERVED_FOR: Duration = Duration::from_secs(15);

/// The last yes for each process. Callers enter only processes of the cluster, which bounds the size.
#[derive(Debug, Default)]
pub(crate) struct StopReservations {
    nodes: BTreeMap<NodeId, (Incarnation, Instant)>,
    members: BTreeMap<NodeId, Instant>,
}

fn holds(since: Instant, now: Instant) -> bool {
    now.saturating_duration_since(since) < RESERVED_FOR
}

impl StopReservations {
    pub(crate) fn reserve_node(&mut self, node: NodeId, start: Incarnation, now: Instant) {
        self.nodes.insert(node, (start, now));
    }

    pub(crate) fn reserve_member(&mut self, member: NodeId, now: Instant) {
        self.members.retain(|_, since| holds(*since, now));
        self.members.insert(member, now);
    }

    /// Whether `node`, whose newest start is `start`, may stop at any moment.
    pub(crate) fn has_node(&self, node: NodeId, start: Incarnation, now: Instant) -> bool {
        self.nodes
            .get(&node)
            .is_some_and(|(reserved, since)| start <= *reserved && holds(*since, now))
    }

    /// When `member` got its yes, unless the time of that is over.
    pub(crate) fn member_since(&self, member: NodeId, now: Instant) -> Option<Instant> {
        self.members.get(&member).copied().filter(|since| holds(*since, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_reservation_ends_with_a_restart_or_its_time() {
        let (mut reserved, now) = (StopReservations::default(), Instant::now());
        let (id, start, end) = (NodeId(1), Incarnation(7), now + RESERVED_FOR);
        reserved.reserve_node(id, start, now);
        assert!(reserved.has_node(id, start, now));
        assert!(!reserved.has_node(id, Incarnation(8), now));
        assert!(!reserved.has_node(id, start, end));
        reserved.reserve_node(id, start, now + RESERVED_FOR / 2);
        assert!(reserved.has_node(id, start, end));

        assert_eq!(reserved.member_since(id, now), None);
        reserved.reserve_member(id, now);
        assert_eq!(reserved.member_since(id, now), Some(now));
        assert_eq!(reserved.member_since(id, end), None);
    }
}
