//! Health of ranges, from the reports of their leaders and the state of their nodes.

use super::leaders::LeaderReport;
use super::node_state::NodeState;
use super::reports::Reports;
use isotherm_types::{
    NodeId, RangeDescriptor, RangeId, RangeMap, ReplicaDescriptor, ReplicaId, ReplicaRole,
};
use std::collections::HashMap;

/// Maximum ids that are listed with a count.
const EXAMPLES: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeHealth<'a> {
    /// The last report of the leader, if its node counts as alive.
    pub leader: Option<&'a LeaderReport>,
    /// The replicas that count as alive.
    pub live: Vec<ReplicaId>,
    /// The live replicas that can acknowledge a write now.
    pub in_sync: Vec<ReplicaId>,
    /// There is no quorum, or there has been no leader for a long time.
    pub is_unavailable: bool,
    /// Fewer voters are alive than there should be.
    pub is_under_replicated: bool,
    /// All nodes are alive, but a replica does not respond to its leader.
    pub has_silent_replica: bool,
}

impl<'a> RangeHealth<'a> {
    /// Health of the range `d`, which should have `wanted` replicas.
    pub fn of(
        d: &RangeDescriptor,
        reports: &'a Reports,
        states: &HashMap<NodeId, NodeState>,
        wanted: usize,
    ) -> Self {
        let alive = |node| states.get(&node).is_some_and(|s: &NodeState| s.counts_as_alive());
        let leader = reports.leaders.of(d.id).filter(|leader| alive(leader.node));
        let responds = |id: ReplicaId| leader.is_none_or(|leader| leader.live.contains(&id));
        let is_live = |node, id| alive(node) && (responds(id) || is_led_by(leader, node));
        let live: Vec<_> =
            d.replicas.iter().filter(|r| is_live(r.node, r.id)).map(|r| r.id).collect();
        let voters = d.voters().count();
        let are_nodes_alive = voters >= wanted && d.voters().all(|r| alive(r.node));
        let live_voters = d.voters().filter(|r| live.contains(&r.id)).count();
        let keeps_up =
            |id: &ReplicaId| leader.is_none_or(|leader| !leader.catching_up.contains(id));
        let in_sync: Vec<_> = live.iter().copied().filter(keeps_up).collect();
        // A leader without a quorum still reports that it leads.
        let has_quorum = match reports.leaders.is_new(d.id) {
            true => is_quorum(d, |r| alive(r.node)),
            false => is_quorum(d, |r| in_sync.contains(&r.id)),
        };
        Self {
            is_unavailable: !has_quorum
                || (leader.is_none() && reports.leaders.is_leaderless(d.id)),
            in_sync,
            // Learners do not count.
            is_under_replicated: live_voters < voters.max(wanted),
            has_silent_replica: are_nodes_alive && live_voters < voters,
            leader,
            live,
        }
    }
}

/// Whether the voters of `d` that `counts` selects are a quorum. During a membership change that is a majority
/// of the old and a majority of the new configuration (Ongaro and Ousterhout, "In Search of an Understandable
/// Consensus Algorithm", section 6).
pub fn is_quorum(d: &RangeDescriptor, counts: impl Fn(&ReplicaDescriptor) -> bool) -> bool {
    spare_voters(d, counts).is_some()
}

/// How many of the voters that `counts` selects may fail, so that the others are a quorum; `None`: they are none.
fn spare_voters(d: &RangeDescriptor, counts: impl Fn(&ReplicaDescriptor) -> bool) -> Option<usize> {
    let spare_without = |role| {
        let voters = || d.voters().filter(|r| r.role != role);
        voters().filter(|r| counts(r)).count().checked_sub(voters().count() / 2 + 1)
    };
    spare_without(ReplicaRole::Incoming).min(spare_without(ReplicaRole::Outgoing))
}

/// The leader counts as alive even if it does not list itself as such.
fn is_led_by(leader: Option<&LeaderReport>, node: NodeId) -> bool {
    leader.is_some_and(|leader| leader.node == node)
}

/// Health of all ranges, in numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RangeCounts {
    pub total: u64,
    pub unavailable: u64,
    /// The first [`EXAMPLES`] unavailable ranges.
    pub unavailable_ids: Vec<RangeId>,
    pub under_replicated: u64,
    /// Under-replicated ranges that are reported as a problem: a node is not alive, or a replica has not
    /// responded for longer than [`REPLICA_GRACE`](super::leaders::REPLICA_GRACE).
    pub degraded: u64,
    /// The first [`EXAMPLES`] of these.
    pub degraded_ids: Vec<RangeId>,
    /// Live voters that need a snapshot or many entries, according to a leader that is not new.
    pub catching_up: u64,
    /// The first [`EXAMPLES`] ranges with such a voter.
    pub catching_up_ids: Vec<RangeId>,
    /// How many more nodes may fail, whichever they are, before a range loses its quorum.
    pub tolerated_failures: u64,
}

impl RangeCounts {
    /// Counts the ranges of `map`, which should have `wanted` replicas each.
    pub fn of(
        map: &RangeMap,
        reports: &Reports,
        states: &HashMap<NodeId, NodeState>,
        wanted: usize,
    ) -> Self {
        let mut counts = Self::default();
        let mut least_spare = None;
        for d in map.iter() {
            let health = RangeHealth::of(d, reports, states, wanted);
            counts.total += 1;
            let spare = spare_voters(d, |r| health.in_sync.contains(&r.id));
            let spare = spare.filter(|_| !health.is_unavailable).unwrap_or(0) as u64;
            least_spare = Some(spare.min(least_spare.unwrap_or(spare)));
            let catching_up = health.live.len() - health.in_sync.len();
            if catching_up > 0 && !reports.leaders.is_new(d.id) {
                counts.catching_up += catching_up as u64;
                note(&mut counts.catching_up_ids, d.id);
            }
            if health.is_unavailable {
                counts.unavailable += 1;
                note(&mut counts.unavailable_ids, d.id);
            }
            if health.is_under_replicated {
                counts.under_replicated += 1;
                if !(health.has_silent_replica && reports.leaders.is_in_replica_grace(d.id)) {
                    counts.degraded += 1;
                    note(&mut counts.degraded_ids, d.id);
                }
            }
        }
        Self { tolerated_failures: least_spare.unwrap_or(0), ..counts }
    }
}

fn note(examples: &mut Vec<RangeId>, id: RangeId) {
    if examples.len() < EXAMPLES {
        examples.push(id);
    }
}

#[cfg(test)]
mod tests {
    use super::super::leaders::{ESTABLISHED_AFTER, REPLICA_GRACE};
    use super::*;
    use isotherm_types::KeyRange;
    use std::time::{Duration, Instant};

    fn states(down: &[u64]) -> HashMap<NodeId, NodeState> {
        let state = |n| if down.contains(&n) { NodeState::Down } else { NodeState::Up };
        (1..=3).map(|n| (NodeId(n), state(n))).collect()
    }

    fn descriptor() -> RangeDescriptor {
        RangeDescriptor::first(RangeId(1), KeyRange::all(), &[NodeId(1), NodeId(2), NodeId(3)])
    }

    fn led_by(node: u64, live: &[u64]) -> Reports {
        let mut reports = Reports::new(Instant::now());
        let live = live.iter().copied().map(ReplicaId).collect();
        let (node, replica) = (NodeId(node), ReplicaId(node));
        let report = LeaderReport { node, term: 1, replica, live, ..Default::default() };
        reports.leaders.report(node, RangeId(1), 1, Some(report));
        reports
    }

    #[test]
    fn one_lost_node_leaves_its_ranges_under_replicated() {
        let (d, reports) = (descriptor(), led_by(1, &[1, 2, 3]));
        let healthy = RangeHealth::of(&d, &reports, &states(&[]), 3);
        assert!(!healthy.is_unavailable && !healthy.is_under_replicated);
        let states = states(&[3]);
        let degraded = RangeHealth::of(&d, &reports, &states, 3);
        assert!(!degraded.is_unavailable && degraded.is_under_replicated);
        assert_eq!(degraded.live, [ReplicaId(1), ReplicaId(2)]);
    }

    #[test]
    fn replica_that_does_not_respond_to_its_leader_is_not_alive() {
        let (d, reports) = (descriptor(), led_by(1, &[2]));
        let health = RangeHealth::of(&d, &reports, &states(&[]), 3);
        assert_eq!(health.live, [ReplicaId(1), ReplicaId(2)]);
        assert!(health.is_under_replicated);
    }

    #[test]
    fn silent_replica_is_no_problem_during_its_grace_period() {
        let (d, mut reports) = (descriptor(), led_by(1, &[2]));
        let (all, without_one, begun) = (states(&[]), states(&[3]), Instant::now());
        let mut map = RangeMap::default();
        map.apply(std::slice::from_ref(&d)).expect("one range for all keys");
        let count = |reports: &Reports, states: &HashMap<NodeId, NodeState>| {
            let counts = RangeCounts::of(&map, reports, states, 3);
            assert_eq!(counts.under_replicated, 1, "in all cases");
            counts.degraded
        };
        assert_eq!(count(&reports, &all), 0, "the replica may not have started yet");
        assert_eq!(count(&reports, &without_one), 1, "there is no grace if a node is down");
        reports.update_ranges(std::iter::empty(), std::iter::once(d.id), begun);
        reports.update_ranges(std::iter::empty(), std::iter::once(d.id), begun + REPLICA_GRACE / 2);
        assert_eq!(count(&reports, &all), 0);
        reports.update_ranges(std::iter::empty(), std::iter::once(d.id), begun + REPLICA_GRACE);
        assert_eq!(count(&reports, &all), 1, "the grace period is over");
        reports.update_ranges(std::iter::empty(), std::iter::empty(), begun + REPLICA_GRACE);
        assert_eq!(count(&reports, &all), 0, "a new grace period begins");
    }

    #[test]
    fn a_range_without_leader_and_quorum_is_unavailable() {
        let (d, reports) = (descriptor(), led_by(3, &[1, 2, 3]));
        let electing = RangeHealth::of(&d, &reports, &states(&[3]), 3);
        assert!(!electing.is_unavailable && electing.leader.is_none());
        let lost = RangeHealth::of(&d, &reports, &states(&[2, 3]), 3);
        assert!(lost.is_unavailable);
    }

    #[test]
    fn leader_without_a_quorum_in_sync_does_not_make_its_range_available() {
        let mut map = RangeMap::default();
        map.apply(&[descriptor()]).expect("one range for all keys");
        let counts = |live: &[u64], behind: &[u64], down: &[u64], led_for| {
            let (mut reports, now) = (led_by(1, live), Instant::now());
            let mut led = reports.leaders.of(RangeId(1)).cloned().expect("a leader");
            led.catching_up = behind.iter().copied().map(ReplicaId).collect();
            reports.leaders.report(led.node, RangeId(1), 1, Some(led));
            for at in [now, now + led_for] {
                reports.update_ranges(std::iter::empty(), std::iter::empty(), at);
            }
            let counts = RangeCounts::of(&map, &reports, &states(down), 3);
            (counts.unavailable, counts.catching_up, counts.tolerated_failures)
        };
        let (all, new, old) = (&[1, 2, 3], Duration::ZERO, ESTABLISHED_AFTER);
        assert_eq!(counts(all, &[], &[], old), (0, 0, 1));
        assert_eq!(counts(all, &[], &[2, 3], new), (1, 0, 0));
        assert_eq!(counts(all, &[3], &[], old), (0, 1, 0));
        assert_eq!(counts(all, &[3], &[2], old), (1, 1, 0));
        assert_eq!(
            counts(&[1], &[], &[], old),
            (1, 0, 0),
            "the nodes run, but do not reach each other"
        );
        assert_eq!(counts(&[1, 2], &[2], &[], new), (0, 0, 0), "responses are on their way");
    }

    #[test]
    fn a_quorum_is_a_majority_of_the_old_and_of_the_new_configuration() {
        let mut d = RangeDescriptor::first(RangeId(1), KeyRange::all(), &[1, 2, 3, 4].map(NodeId));
        let has_quorum = |d: &_, ids: &[u64]| is_quorum(d, |r| ids.contains(&r.id.get()));
        assert!(has_quorum(&d, &[1, 2, 3]) && !has_quorum(&d, &[1, 2]));
        // Replica 4 replaces replica 3.
        d.replicas[2].role = ReplicaRole::Outgoing;
        d.replicas[3].role = ReplicaRole::Incoming;
        assert!(has_quorum(&d, &[1, 2]) && has_quorum(&d, &[1, 3, 4]));
        assert!(!has_quorum(&d, &[1, 3]) && !has_quorum(&d, &[1, 4]) && !has_quorum(&d, &[3, 4]));
        // Replica 4 is only added.
        d.replicas[2].role = ReplicaRole::Voter;
        assert!(has_quorum(&d, &[1, 2, 3]) && !has_quorum(&d, &[1, 2]) && !has_quorum(&d, &[1, 4]));
    }

    /// All nodes are alive, but no leader is elected: that must be reported to the operator.
    #[test]
    fn range_without_a_leader_for_long_is_unavailable() {
        let (d, begun) = (descriptor(), Instant::now());
        let mut reports = Reports::new(begun);
        reports.loads.note(d.id, 1, Default::default());
        let mut after = |seconds: f64, is_leaderless: bool| {
            let now = begun + Duration::from_secs_f64(seconds);
            reports.update_ranges(
                is_leaderless.then_some(d.id).into_iter(),
                std::iter::empty(),
                now,
            );
            let is_unavailable = RangeHealth::of(&d, &reports, &states(&[]), 3).is_unavailable;
            assert_eq!(reports.served_load(d.id).is_none(), is_unavailable, "it shows no load");
            is_unavailable
        };
        assert!(!after(1.0, true) && !after(5.9, true));
        assert!(after(6.0, true) && after(60.0, true));
        assert!(!after(61.0, false) && !after(62.0, true) && !after(66.9, true));
        assert!(after(67.0, true), "counted from the last time with a leader");
        let led = led_by(1, &[1, 2, 3]);
        assert!(!RangeHealth::of(&d, &led, &states(&[]), 3).is_unavailable);
    }

    #[test]
    fn a_range_with_fewer_replicas_than_wanted_is_under_replicated() {
        let d = RangeDescriptor::first(RangeId(1), KeyRange::all(), &[NodeId(1)]);
        let reports = led_by(1, &[1]);
        assert!(RangeHealth::of(&d, &reports, &states(&[]), 3).is_under_replicated);
        assert!(!RangeHealth::of(&d, &reports, &states(&[]), 1).is_under_replicated);
    }
}
