//! Liveness of nodes, and the replicas that they reported.

use super::heartbeat::{Heartbeat, Hosted};
use super::node_state::NodeState;
use isotherm_types::{Incarnation, NodeId, RangeDescriptor, RangeId};
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

/// Interval between two heartbeats of a node.
pub const HEARTBEAT: Duration = Duration::from_millis(500);
/// A node without heartbeats for this long is down.
pub const DOWN_AFTER: Duration = Duration::from_secs(3);
/// How long the state of a node that has sent no heartbeat to a new leader is unknown.
const GRACE: Duration = Duration::from_secs(2);
/// After a leader could not receive heartbeats for a while, nodes have this long to reconnect before the
/// missed heartbeats count.
const RECONNECT_GRACE: Duration = Duration::from_secs(30);

/// What the leader knows of a node.
#[derive(Debug, Clone)]
struct NodeLiveness {
    incarnation: Incarnation,
    /// The last heartbeat of this incarnation, and when it arrived.
    heartbeat: Option<(Instant, Heartbeat)>,
    registered: Instant,
    /// Time of the last heartbeat. Before the first heartbeat of an incarnation: time of the first
    /// registration since the last heartbeat, so that a node that restarts again and again without sending
    /// one counts as silent since the first restart.
    last_heard: Instant,
    /// The replicas that the node reported to this leader.
    reported: HashMap<RangeId, Hosted>,
}

/// The nodes, as they reported themselves to one leader.
#[derive(Debug)]
pub struct NodeReports {
    /// When the leadership began.
    elected: Instant,
    /// Since when the leader has received heartbeats without interruption.
    listening_since: Instant,
    by_id: HashMap<NodeId, NodeLiveness>,
}

impl NodeReports {
    /// For a leader that was elected `now`.
    pub fn new(now: Instant) -> Self {
        Self { elected: now, listening_since: now, by_id: HashMap::new() }
    }

    /// Whether the leader is too new to know that a node without heartbeats is down.
    pub fn is_in_grace(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.listening_since) < GRACE
    }

    /// Since when the leader has received heartbeats without interruption.
    pub fn listening_since(&self) -> Instant {
        self.listening_since
    }

    /// Call this when the leader receives heartbeats again after it could not: it was paused, or it had no
    /// quorum and refused them. Missing heartbeats do not count until the nodes have had time to reconnect.
    pub fn resume_listening(&mut self, now: Instant) {
        self.listening_since = now;
    }

    /// Notes the start of a node. Reports of its earlier incarnations are removed.
    pub fn register(&mut self, node: NodeId, incarnation: Incarnation, now: Instant) {
        let known = self.by_id.get(&node).filter(|known| known.heartbeat.is_none());
        let liveness = NodeLiveness {
            incarnation,
            heartbeat: None,
            registered: now,
            last_heard: known.map_or(now, |known| known.last_heard),
            reported: HashMap::new(),
        };
        self.by_id.insert(node, liveness);
    }

    /// Whether `incarnation` is the last start of `node` that this leader knows.
    pub fn is_known(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.by_id.get(&node).is_some_and(|known| known.incarnation == incarnation)
    }

    /// Notes a heartbeat of the last start of `node`.
    pub fn note_heartbeat(&mut self, node: NodeId, heartbeat: Heartbeat, now: Instant) {
        if let Some(liveness) = self.by_id.get_mut(&node) {
            liveness.heartbeat = Some((now, heartbeat));
            liveness.last_heard = now;
        }
    }

    /// Notes the replica of a range that `node` reported; `None`: it no longer has one.
    pub fn note_replica(&mut self, node: NodeId, range: RangeId, hosted: Option<Hosted>) {
        let Some(liveness) = self.by_id.get_mut(&node) else { return };
        match hosted {
            Some(hosted) => liveness.reported.insert(range, hosted),
            None => liveness.reported.remove(&range),
        };
    }

    /// Whether the leader has heard of `node`: of a start or of a heartbeat.
    pub fn has_heard_of(&self, node: NodeId) -> bool {
        self.by_id.contains_key(&node)
    }

    /// The last heartbeat of the last start of `node`, and when it arrived.
    pub fn heartbeat(&self, node: NodeId) -> Option<(Instant, Heartbeat)> {
        self.by_id.get(&node)?.heartbeat
    }

    /// The replica of `range` on `node`, if the node reported one.
    pub fn hosted(&self, node: NodeId, range: RangeId) -> Option<&Hosted> {
        self.by_id.get(&node)?.reported.get(&range)
    }

    /// The replicas that `node` reported.
    pub fn replicas_on(&self, node: NodeId) -> impl Iterator<Item = (RangeId, &Hosted)> {
        let reported = self.by_id.get(&node).into_iter().flat_map(|p| &p.reported);
        reported.map(|(range, hosted)| (*range, hosted)).filter(|(_, h)| h.replica.get() != 0)
    }

    /// Whether a node reported a replica of `range`.
    pub fn is_reported(&self, range: RangeId) -> bool {
        self.by_id.values().any(|node| node.reported.contains_key(&range))
    }

    /// Number of replicas that nodes reported.
    pub fn replicas(&self) -> usize {
        self.by_id.values().map(|node| node.reported.len()).sum()
    }

    /// Whether `node` has replicas that it has not reported to this leader.
    pub fn lacks_reports(&self, node: NodeId) -> bool {
        let Some(liveness) = self.by_id.get(&node) else { return true };
        let replicas = liveness.heartbeat.map_or(0, |(_, h)| h.replicas);
        (liveness.reported.len() as u64) < replicas
    }

    /// Whether all replicas of `d` on live nodes have applied the version that the map has, and with it the
    /// last split.
    pub fn have_applied(&self, d: &RangeDescriptor, states: &HashMap<NodeId, NodeState>) -> bool {
        let alive = |node: &NodeId| states.get(node).is_some_and(|s| s.counts_as_alive());
        d.replicas.iter().filter(|r| alive(&r.node)).all(|r| {
            self.hosted(r.node, d.id).is_some_and(|hosted| hosted.version >= d.epoch.version)
        })
    }

    /// Since when the node has sent no heartbeat: since the last one, the restart after it, or the election
    /// of this leader. During [`RECONNECT_GRACE`], at most since the leader has received heartbeats again.
    pub fn silent_since(&self, node: NodeId, now: Instant) -> Instant {
        let last_heard = self.by_id.get(&node).map_or(self.elected, |known| known.last_heard);
        let is_in_grace = now.saturating_duration_since(self.listening_since) < RECONNECT_GRACE;
        if is_in_grace { last_heard.max(self.listening_since) } else { last_heard }
    }

    pub fn state(&self, node: NodeId, now: Instant) -> NodeState {
        let within = |at: Instant, limit| now.saturating_duration_since(at) < limit;
        match self.by_id.get(&node) {
            Some(NodeLiveness { heartbeat: Some((at, h)), .. }) if within(*at, DOWN_AFTER) => {
                if h.read_only { NodeState::ReadOnly } else { NodeState::Up }
            }
            Some(NodeLiveness { heartbeat: Some(_), .. }) => NodeState::Down,
            Some(liveness) if within(liveness.registered, DOWN_AFTER) => NodeState::Joining,
            _ if self.is_in_grace(now) => NodeState::Unknown,
            _ => NodeState::Down,
        }
    }

    /// Whether `node` has missed heartbeats. It may have failed, although it does not count as down yet.
    pub fn is_late(&self, node: NodeId, now: Instant) -> bool {
        self.heartbeat(node)
            .is_some_and(|(at, _)| now.saturating_duration_since(at) > 3 * HEARTBEAT)
    }

    /// The state of each of `nodes`.
    pub fn states<T>(
        &self,
        nodes: &BTreeMap<NodeId, T>,
        now: Instant,
    ) -> HashMap<NodeId, NodeState> {
        nodes.keys().map(|node| (*node, self.state(*node, now))).collect()
    }

    /// Removes nodes that are no longer registered.
    pub fn retain(&mut self, is_registered: impl Fn(NodeId) -> bool) {
        self.by_id.retain(|node, _| is_registered(*node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const N: NodeId = NodeId(1);

    fn beat(nodes: &mut NodeReports, incarnation: u64, at: Instant) {
        if !nodes.is_known(N, Incarnation(incarnation)) {
            nodes.register(N, Incarnation(incarnation), at);
        }
        nodes.note_heartbeat(N, Heartbeat::default(), at);
    }

    #[test]
    fn node_is_late_before_it_is_down() {
        let begun = Instant::now();
        let mut nodes = NodeReports::new(begun);
        beat(&mut nodes, 1, begun);
        let after = |beats| {
            (nodes.is_late(N, begun + beats * HEARTBEAT), nodes.state(N, begun + beats * HEARTBEAT))
        };
        assert_eq!([2, 4].map(after), [(false, NodeState::Up), (true, NodeState::Up)]);
    }

    #[test]
    fn node_joins_is_up_and_is_down_without_heartbeats() {
        let start = Instant::now();
        let mut nodes = NodeReports::new(start);
        assert_eq!(nodes.state(N, start), NodeState::Unknown);
        assert_eq!(nodes.state(N, start + GRACE), NodeState::Down);
        nodes.register(N, Incarnation(1), start + GRACE);
        assert_eq!(nodes.state(N, start + GRACE), NodeState::Joining);
        let at = start + GRACE * 2;
        beat(&mut nodes, 1, at);
        assert_eq!(nodes.state(N, at + HEARTBEAT), NodeState::Up);
        assert_eq!(nodes.state(N, at + DOWN_AFTER), NodeState::Down);
        let heartbeat = Heartbeat { read_only: true, ..Heartbeat::default() };
        nodes.note_heartbeat(N, heartbeat, at + DOWN_AFTER);
        assert_eq!(nodes.state(N, at + DOWN_AFTER), NodeState::ReadOnly);
    }

    #[test]
    fn restarted_node_is_silent_since_it_registered() {
        let elected = Instant::now();
        let mut nodes = NodeReports::new(elected);
        beat(&mut nodes, 1, elected + HEARTBEAT);
        let (day, second) = (Duration::from_secs(86_400), Duration::from_secs(1));
        let restarted = elected + day;
        beat(&mut nodes, 1, restarted - second);
        nodes.register(N, Incarnation(2), restarted);
        // The node takes longer than that to start.
        let later = restarted + DOWN_AFTER + second;
        assert_eq!(nodes.state(N, later), NodeState::Down);
        assert_eq!(nodes.silent_since(N, later), restarted);
        // The process ends before it sends a heartbeat, and the node restarts.
        nodes.register(N, Incarnation(3), later);
        assert_eq!(nodes.silent_since(N, later), restarted, "restarts do not count");
        beat(&mut nodes, 3, later + second);
        nodes.register(N, Incarnation(4), later + second * 2);
        let again = later + second * 2;
        assert_eq!(nodes.silent_since(N, again), again);
    }

    #[test]
    fn heartbeats_that_the_leader_could_not_receive_do_not_count_as_missing() {
        let elected = Instant::now();
        let mut nodes = NodeReports::new(elected);
        beat(&mut nodes, 1, elected);
        let later = elected + DOWN_AFTER * 100;
        assert_eq!(nodes.silent_since(N, later), elected);
        nodes.resume_listening(later);
        assert_eq!((nodes.silent_since(N, later), nodes.is_in_grace(later)), (later, true));
        // The node does not reconnect: then it has been silent since its last heartbeat.
        assert_eq!(nodes.silent_since(N, later + RECONNECT_GRACE), elected);
    }

    #[test]
    fn new_leader_lacks_reports_until_a_node_has_reported_all_replicas() {
        let now = Instant::now();
        let mut nodes = NodeReports::new(now);
        let heartbeat = Heartbeat { replicas: 2, ..Heartbeat::default() };
        nodes.register(N, Incarnation(1), now);
        nodes.note_heartbeat(N, heartbeat, now);
        assert!(nodes.lacks_reports(N));
        for range in [1, 2] {
            nodes.note_replica(N, RangeId(range), Some(Hosted::default()));
        }
        assert!(!nodes.lacks_reports(N));
        nodes.register(N, Incarnation(2), now);
        nodes.note_heartbeat(N, heartbeat, now);
        assert!(nodes.lacks_reports(N));
    }
}
