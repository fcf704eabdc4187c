//! Checks that all replicas of a node can move to other nodes, in enough zones.
//!
//! The agreed state does not know which nodes run, so the leader checks that before it proposes anything.

use crate::registry::{NodeState, View, is_quorum};
use crate::replica_progress::ReplicaProgress;
use crate::request_error::{Reason, RequestError};
use crate::state::{NodeIntent, Reply};
use crate::zones::safe_places;
use isotherm_types::labels::zone_of;
use isotherm_types::{Incarnation, NodeId, RangeDescriptor};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// Refuses to decommission `node` if that cannot finish.
pub(super) fn check(
    view: &View<'_>,
    node: NodeId,
    settings: &isotherm_scheduler::Settings,
    allows_zone_risk: bool,
) -> Result<(), RequestError> {
    let removal = RemovalCheck::new(view, node, settings.disk_full);
    let dead_after = Duration::from_millis(settings.dead_after_ms);
    let zones = |()| if allows_zone_risk { Ok(()) } else { removal.check_zones(dead_after) };
    let Err(why) = removal.check().and_then(zones) else { return Ok(()) };
    // Both states end within seconds, and the client repeats its request meanwhile.
    let awaited = view.state.nodes().keys().find(|id| {
        matches!(view.reports.nodes.state(**id, view.now), NodeState::Joining | NodeState::Unknown)
    });
    if let Some(awaited) = awaited {
        let why = format!("the meta service has no heartbeat of node {awaited} yet: try again");
        return Err(RequestError::new(Reason::Unavailable, why));
    }
    if let Some(range) = view.state.ranges().iter().find(|range| removal.is_about_to_change(range))
    {
        let why = format!("the members of {} are changing: try again", range.id);
        return Err(RequestError::new(Reason::Unavailable, why));
    }
    let why = match ReplicaProgress::of(&view.state).to_remove {
        0 => why,
        count => format!(
            "{count} replicas are still to be removed for replica.count: try again when `isotherm status` shows \
             none. Until then, {why}"
        ),
    };
    let why = match view.state.intent(node) {
        NodeIntent::Decommissioning => {
            format!("node {node} is already being decommissioned, but {why}")
        }
        _ => why,
    };
    Err(RequestError::new(Reason::Condition, why))
}

/// The nodes that run. A node does not if another one has started at its address since, or if it has reported
/// damage, however recent its last heartbeat is.
fn running(view: &View<'_>) -> BTreeSet<NodeId> {
    let mut newest: HashMap<&str, Incarnation> = HashMap::new();
    for record in view.state.nodes().values() {
        let start = newest.entry(record.details.address.as_str()).or_default();
        *start = record.incarnation.max(*start);
    }
    let nodes = view.state.nodes().iter().filter(|(id, record)| {
        matches!(view.reports.nodes.state(**id, view.now), NodeState::Up | NodeState::ReadOnly)
            && newest.get(record.details.address.as_str()) == Some(&record.incarnation)
            && !view.reports.damaged_nodes.contains_key(*id)
    });
    nodes.map(|(id, _)| *id).collect()
}

/// Whether the scheduler places replicas on a node that runs.
fn takes_replicas(view: &View<'_>, node: NodeId, disk_full: f64) -> bool {
    let Some((_, heartbeat)) = view.reports.nodes.heartbeat(node) else { return false };
    let used = heartbeat.disk_total_bytes.saturating_sub(heartbeat.disk_free_bytes);
    view.state.intent(node) == NodeIntent::Active
        && !heartbeat.read_only
        && !heartbeat.draining
        && used as f64 <= heartbeat.disk_total_bytes as f64 * disk_full
}

/// Whether a range needs one more node in `zone` to survive the loss of any zone. `others`: the zones of its other places, and
/// whether their nodes run. One that is down is no substitute in `zone`. But it may return, so it is no reason to give up either.
fn needs_node_in(zone: &str, others: &[(&str, bool)], replicas: usize) -> bool {
    let with = others.iter().map(|(of, _)| *of).chain([zone]);
    let without = others.iter().filter(|(of, runs)| *runs || *of != zone).map(|(of, _)| *of);
    safe_places(without, replicas).len() < replicas && safe_places(with, replicas).len() == replicas
}

/// The nodes of the cluster, as they matter for the one that is to leave.
struct RemovalCheck<'a, 'v> {
    view: &'a View<'v>,
    node: NodeId,
    running: BTreeSet<NodeId>,
    /// The other nodes that can take replicas, ascending.
    targets: Vec<NodeId>,
    replicas_wanted: usize,
}

impl<'a, 'v> RemovalCheck<'a, 'v> {
    fn new(view: &'a View<'v>, node: NodeId, disk_full: f64) -> Self {
        let running = running(view);
        let is_target = |id: &NodeId| *id != node && takes_replicas(view, *id, disk_full);
        let targets = running.iter().copied().filter(is_target).collect();
        Self { view, node, running, targets, replicas_wanted: view.state.replicas_wanted() }
    }

    fn check(&self) -> Result<(), String> {
        let state = &self.view.state;
        let hosted: Vec<&RangeDescriptor> =
            state.ranges().iter().filter(|range| range.replica_on(self.node).is_some()).collect();
        // First, because the other refusals advise a new node, which does not help without a quorum.
        hosted.iter().try_for_each(|range| self.check_quorum(range))?;
        if let Reply::Refused(why) = state.reply_to_intent(self.node, NodeIntent::Decommissioning) {
            return Err(why);
        }
        hosted.iter().try_for_each(|range| self.check_targets(range, self.node))?;
        self.check_others()
    }

    /// Refuses if a range can be placed to survive the loss of any zone with the node, and cannot without it. That includes
    /// ranges that are not on the node: another one that is leaving may count on it.
    fn check_zones(&self, dead_after: Duration) -> Result<(), String> {
        let (state, node, replicas) = (&self.view.state, self.node, self.replicas_wanted);
        let stays =
            |id: NodeId| matches!(state.intent(id), NodeIntent::Active | NodeIntent::Draining);
        // A lost node protects nothing, and its removal is how the cluster is repaired.
        let counts = stays(node) && !self.is_lost(dead_after);
        let Some(zone) = self.zone(node).filter(|_| counts) else { return Ok(()) };
        let free = safe_places(self.targets.iter().filter_map(|id| self.zone(*id)), replicas);
        for range in state.ranges().iter() {
            // Nodes that take no replicas still keep theirs.
            let keeps =
                |id: &NodeId| *id != node && stays(*id) && self.targets.binary_search(id).is_err();
            let voters =
                range.voters().filter(|voter| voter.role.may_lead()).map(|voter| voter.node);
            let kept = voters
                .filter(keeps)
                .filter_map(|id| Some((self.zone(id)?, self.running.contains(&id))));
            let others: Vec<_> = kept.chain(free.iter().map(|zone| (*zone, true))).collect();
            if needs_node_in(zone, &others, replicas) {
                return Err(format!(
                    "without node {node}, {} would no longer survive the loss of a zone: first start or add a node in \
                     zone {zone:?}, or accept that with --allow-zone-risk. Nodes that are down, leaving, draining \
                     or full take no replicas",
                    range.id
                ));
            }
        }
        Ok(())
    }

    /// Whether the node is not expected back, unlike one that only restarts.
    fn is_lost(&self, dead_after: Duration) -> bool {
        let (view, node) = (self.view, self.node);
        let (records, nodes) = (view.state.nodes(), &view.reports.nodes);
        let is_superseded = records.get(&node).is_some_and(|own| {
            records.values().any(|other| {
                other.details.address == own.details.address && other.incarnation > own.incarnation
            })
        });
        let silent = view.now.saturating_duration_since(nodes.silent_since(node, view.now));
        let is_dead = nodes.state(node, view.now) == NodeState::Down && silent >= dead_after;
        is_dead || is_superseded || view.reports.damaged_nodes.contains_key(&node)
    }

    fn zone(&self, node: NodeId) -> Option<&str> {
        zone_of(&self.view.state.nodes().get(&node)?.details.labels)
    }

    /// Whether a range of the node is in a joint configuration that can end. For that moment it has a voter more than
    /// it needs a node for.
    fn is_about_to_change(&self, range: &RangeDescriptor) -> bool {
        range.replica_on(self.node).is_some()
            && range.voters().any(|voter| !voter.role.may_lead())
            && is_quorum(range, |voter| self.running.contains(&voter.node))
    }

    /// Nodes that are leaving already may count on this one for their replicas.
    fn check_others(&self) -> Result<(), String> {
        let state = &self.view.state;
        if !self.running.contains(&self.node) || state.intent(self.node) != NodeIntent::Active {
            return Ok(());
        }
        for range in state.ranges().iter().filter(|range| range.replica_on(self.node).is_none()) {
            for leaving in
                range.voters().filter(|r| state.intent(r.node) == NodeIntent::Decommissioning)
            {
                self.check_targets(range, leaving.node).map_err(|why| {
                    format!("node {} is needed for another decommission: {why}", self.node)
                })?;
            }
        }
        Ok(())
    }

    /// Only a quorum can change the members of a range.
    fn check_quorum(&self, range: &RangeDescriptor) -> Result<(), String> {
        let (id, node) = (range.id, self.node);
        if !is_quorum(range, |voter| self.running.contains(&voter.node)) {
            let down = range.voters().filter(|voter| !self.running.contains(&voter.node));
            let down: Vec<String> = down.map(|voter| voter.node.to_string()).collect();
            return Err(format!(
                "{id} has no quorum, so its replica cannot leave node {node}. Start the nodes that are \
                 down ({}) with their data directories. If those are lost, run `isotherm recover plan`, or \
                 restore a backup into a new cluster",
                down.join(", ")
            ));
        }
        let leaders = &self.view.reports.leaders;
        let is_led = leaders.of(id).is_some_and(|leader| self.running.contains(&leader.node));
        if !is_led && leaders.is_leaderless(id) {
            return Err(format!(
                "{id} has no leader, so its replica cannot leave node {node}: see `isotherm range \
                 explain {id}`"
            ));
        }
        Ok(())
    }

    /// A node that runs may leave only if all replicas of the range have a place on other nodes that run. One
    /// that is down needs no places for others that are down, so that lost nodes can be replaced one by one.
    fn check_targets(&self, range: &RangeDescriptor, node: NodeId) -> Result<(), String> {
        let (id, state) = (range.id, &self.view.state);
        // The voters once a change that has begun is complete.
        let voters = range.voters().filter(|voter| voter.role.may_lead());
        let mut staying: Vec<NodeId> = voters.map(|voter| voter.node).collect();
        if !staying.contains(&node) {
            return Ok(());
        }
        let is_down = !self.running.contains(&node);
        let needed = if is_down { staying.len() } else { staying.len().max(self.replicas_wanted) };
        staying.retain(|other| {
            *other != node
                && state.intent(*other) != NodeIntent::Decommissioning
                && (is_down || self.running.contains(other))
        });
        // The scheduler never places two replicas of a range at one address.
        let free = self.targets.iter().filter(|target| {
            staying.iter().all(|other| self.address(*other) != self.address(**target))
        });
        let places = staying.len() + free.take(needed).count();
        if places >= needed {
            return Ok(());
        }
        Err(format!(
            "{id} would have nodes for only {places} of {needed} replicas without node {node}: start or \
             add a node first. Nodes that are down, replaced, draining or full take no replicas"
        ))
    }

    fn address(&self, node: NodeId) -> Option<&str> {
        self.view.state.nodes().get(&node).map(|record| record.details.address.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voter_that_is_down_neither_replaces_a_node_nor_excuses_its_removal() {
        let [a, b, c] = ["a", "b", "c"].map(|zone| (zone, true));
        let down = ("c", false);
        assert!(!needs_node_in("c", &[a, a, b, c], 3));
        assert!(needs_node_in("c", &[a, a, b, down], 3));
        assert!(needs_node_in("c", &[a, a, b, down], 5));
        assert!(needs_node_in("b", &[a, a, down], 3));
        assert!(!needs_node_in("a", &[a, b, down], 3));
    }
}
