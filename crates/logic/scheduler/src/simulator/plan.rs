//! Rates ordered actions by the actual load instead of the reported one.

use crate::{Action, ClusterView, Rule};
use isotherm_types::{NodeId, RangeId};
use std::collections::{BTreeMap, HashMap};

/// Actual load, leaders and replicas of each node after all pending actions.
pub(super) struct Plan {
    /// Cores of each node.
    capacity: BTreeMap<NodeId, f64>,
    cores: BTreeMap<NodeId, f64>,
    leaders: BTreeMap<NodeId, usize>,
    replicas: BTreeMap<NodeId, usize>,
}

/// A transfer or move that was ordered for balance.
pub(super) struct Balancing {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    /// Whether the target has less afterwards than the source had before.
    pub(super) is_useful: bool,
}

impl Plan {
    /// The state of `view` after the `pending` actions. `cores`: the actual load of each range.
    pub(super) fn new<'a>(
        view: &ClusterView,
        cores: impl Iterator<Item = f64>,
        pending: impl Iterator<Item = &'a Action>,
    ) -> Self {
        let mut moved: HashMap<RangeId, NodeId> = HashMap::new();
        for action in pending {
            if let Action::Transfer { range, to } = action {
                moved.insert(*range, *to);
            }
        }
        let mut plan = Self {
            capacity: view.nodes.iter().map(|(&id, node)| (id, node.capacity_cores)).collect(),
            cores: view.nodes.keys().map(|&id| (id, 0.0)).collect(),
            leaders: BTreeMap::new(),
            replicas: BTreeMap::new(),
        };
        for (range, cores) in view.ranges.iter().zip(cores) {
            let id = range.descriptor.id;
            if let Some(leader) = moved.get(&id).copied().or(range.leader) {
                *plan.cores.entry(leader).or_default() += cores;
                *plan.leaders.entry(leader).or_default() += 1;
            }
            for replica in &range.descriptor.replicas {
                *plan.replicas.entry(replica.node).or_default() += 1;
            }
        }
        for pending in &view.moves {
            plan.move_replica(pending.from, pending.to);
        }
        plan
    }

    fn move_replica(&mut self, from: Option<NodeId>, to: NodeId) {
        if let Some(from) = from {
            *self.replicas.entry(from).or_default() -= 1;
        }
        *self.replicas.entry(to).or_default() += 1;
    }

    /// Whether `to` has less load after it got `cores` than `from` has now.
    fn lowers_load(&self, from: NodeId, to: NodeId, cores: f64) -> bool {
        let share = |id, cores| cores / self.capacity.get(&id).copied().unwrap_or(1.0);
        share(to, self.cores[&to] + cores) < share(from, self.cores[&from])
    }

    /// Adds `action` of `rule` on a range with this leader and actual load. Returns what it does for the
    /// balance, if that is its purpose.
    pub(super) fn add(
        &mut self,
        rule: Rule,
        action: &Action,
        leader: Option<NodeId>,
        cores: f64,
    ) -> Option<Balancing> {
        let fewer = |of: &BTreeMap<NodeId, usize>, from: NodeId, to: NodeId| {
            let count = |id| of.get(&id).copied().unwrap_or(0);
            count(to) + 1 < count(from)
        };
        match (action, leader) {
            (&Action::Transfer { to, .. }, Some(from)) => {
                let is_useful = match rule {
                    Rule::Count => fewer(&self.leaders, from, to),
                    _ => self.lowers_load(from, to, cores),
                };
                *self.cores.entry(from).or_default() -= cores;
                *self.cores.entry(to).or_default() += cores;
                *self.leaders.entry(from).or_default() -= 1;
                *self.leaders.entry(to).or_default() += 1;
                matches!(rule, Rule::Count | Rule::LeaderLoad).then_some(Balancing {
                    from,
                    to,
                    is_useful,
                })
            }
            (&Action::Move { from, to, .. }, Some(leader)) => {
                let is_useful = match rule {
                    Rule::ReplicaLoad => self.lowers_load(leader, to, cores),
                    _ => fewer(&self.replicas, from, to),
                };
                self.move_replica(Some(from), to);
                matches!(rule, Rule::Count | Rule::ReplicaLoad).then_some(Balancing {
                    from,
                    to,
                    is_useful,
                })
            }
            (&Action::Add { to, .. }, _) => {
                self.move_replica(None, to);
                None
            }
            _ => None,
        }
    }
}
