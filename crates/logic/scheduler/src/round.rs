//! One scheduling round over one view: the state with all ordered actions counted as done, and the
//! decisions so far.
//!
//! Nodes and ranges are identified by their index in the view. Rules read the state of a
//! [`SchedulingRound`] and change it only through [`SchedulingRound::order`].

use crate::domains::FailureDomains;
use crate::expected_change::ExpectedChange;
use crate::format::Seconds;
use crate::memory::{Memory, Order, Piece, RangeHistory};
use crate::node_state::NodeState;
use crate::{Action, ClusterView, Decision, PendingMerge, PendingMove, RangeView, Rule, Settings};
use isotherm_types::{NodeId, RangeId};
use std::collections::HashMap;

/// Index that stands for no node, or for an unknown one.
pub(crate) const NO_NODE: u32 = u32::MAX;
/// Each rule explains at most this many ranges per round for which nothing is done.
const DECLINED_MAX: usize = 64;

/// The state of one scheduling round.
pub(crate) struct SchedulingRound<'a> {
    pub view: &'a ClusterView,
    pub settings: &'a Settings,
    pub memory: &'a mut Memory,
    /// If set, decisions about other ranges are not reported.
    pub focus: Option<RangeId>,
    /// States of the nodes, by node index.
    pub nodes: Vec<NodeState<'a>>,
    /// Node index of each range's current or future leader.
    pub leaders: Vec<u32>,
    /// Expected load of each range, in cores.
    pub cores: Vec<f64>,
    /// Whether an action may be ordered for a range: it has a leader, and no other change is pending.
    pub is_free: Vec<bool>,
    /// Whether the leader of a range is gathered. It then counts with its load, but not among the leaders of its node.
    pub is_gathered: Vec<bool>,
    pub decisions: Vec<Decision>,
    pending: HashMap<RangeId, &'a PendingMove>,
    merging: HashMap<RangeId, &'a PendingMerge>,
    offsets: Vec<u32>,
    members: Vec<u32>,
    pub(crate) ordinals: HashMap<NodeId, u32>,
    declined: [usize; 10],
    /// Number of values of each label, the most significant label first.
    pub label_values: Vec<usize>,
    /// Whether the last label is the host of the node.
    pub has_hosts: bool,
}

impl<'a> SchedulingRound<'a> {
    /// A round over `view`, which `memory` has observed already.
    pub fn new(
        view: &'a ClusterView,
        settings: &'a Settings,
        memory: &'a mut Memory,
        focus: Option<RangeId>,
    ) -> Self {
        let mut round = Self {
            view,
            settings,
            memory,
            focus,
            nodes: view.nodes.values().map(NodeState::new).collect(),
            leaders: Vec::with_capacity(view.ranges.len()),
            cores: Vec::with_capacity(view.ranges.len()),
            is_free: Vec::with_capacity(view.ranges.len()),
            is_gathered: vec![false; view.ranges.len()],
            decisions: Vec::new(),
            pending: view.moves.iter().map(|m| (m.range, m)).collect(),
            merging: view.merges.iter().flat_map(|m| [(m.left, m), (m.right, m)]).collect(),
            offsets: vec![0],
            members: Vec::with_capacity(view.ranges.len() * 3),
            ordinals: (0..).zip(view.nodes.keys()).map(|(number, &id)| (id, number)).collect(),
            declined: [0; 10],
            label_values: Vec::new(),
            has_hosts: false,
        };
        round.number_labels();
        for range in &view.ranges {
            round.add_range(range);
        }
        round
    }

    /// Numbers the labels and their values.
    fn number_labels(&mut self) {
        let views = self.view.nodes.values();
        let nodes: Vec<_> = views.map(|node| (&*node.labels, node.address.as_deref())).collect();
        let FailureDomains { ranked, has_hosts } = FailureDomains::of(&nodes);
        self.has_hosts = has_hosts;
        for (node_state, numbers) in self.nodes.iter_mut().zip(ranked.nodes) {
            node_state.labels = numbers;
        }
        self.label_values = ranked.value_counts;
    }

    /// Adds a range, and counts it on its nodes as if its pending change were done.
    fn add_range(&mut self, range: &'a RangeView) {
        let id = range.descriptor.id;
        let pending = self.pending.get(&id).copied();
        let change = ExpectedChange::of(range, pending, self.memory.order(id));
        let to = change.to.map(|node| self.index_of(node));
        let leader = change.leader.map_or(NO_NODE, |node| self.index_of(node));
        self.add_members(range, change.from, to);
        self.count_transfers(range, to, leader);
        let cores = self.memory.history(id).map_or(range.load.fast.cores, |history| history.cores);
        let loaded = if change.leads { to.unwrap_or(leader) } else { leader };
        if let Some(node_state) = self.nodes.get_mut(leader as usize) {
            node_state.leaders += 1;
        }
        if let Some(node_state) = self.nodes.get_mut(loaded as usize) {
            node_state.cores += cores;
        }
        self.leaders.push(leader);
        self.cores.push(cores);
        self.is_free.push(self.may_change(range));
    }

    /// Whether an action may be ordered for a range: it has a leader, and no change is pending or has just
    /// failed.
    fn may_change(&self, range: &RangeView) -> bool {
        let id = range.descriptor.id;
        let is_backing_off = self.memory.history(id).is_some_and(|history| {
            history.failed.is_some() && self.view.now_ms < history.backoff_until_ms(self.settings)
        });
        range.leader.is_some()
            && !self.pending.contains_key(&id)
            && !self.merging.contains_key(&id)
            && self.memory.order(id).is_none()
            && !is_backing_off
            && range.descriptor.is_stable()
    }

    /// Adds the members of a range whose replica on `from` is being replaced by one on `to`.
    fn add_members(&mut self, range: &RangeView, from: Option<NodeId>, to: Option<u32>) {
        for replica in &range.descriptor.replicas {
            let node = self.index_of(replica.node);
            if Some(replica.node) != from && Some(node) != to {
                self.members.push(node);
            }
        }
        self.members.extend(to);
        for &node in &self.members[self.offsets[self.offsets.len() - 1] as usize..] {
            if let Some(node_state) = self.nodes.get_mut(node as usize) {
                node_state.replicas += 1;
            }
        }
        self.offsets.push(self.members.len() as u32);
    }

    /// Counts the replica that the current leader of a range sends to `to`, and the transfer of its
    /// leadership to `leader`.
    fn count_transfers(&mut self, range: &RangeView, to: Option<u32>, leader: u32) {
        let sender = range.leader.map_or(NO_NODE, |node| self.index_of(node));
        if let Some(to) = to {
            if let Some(node_state) = self.nodes.get_mut(to as usize) {
                node_state.incoming += 1;
                if range.descriptor.replica_on(node_state.id()).is_none() {
                    node_state.used_bytes = node_state.used_bytes.saturating_add(range.size_bytes);
                }
            }
            if let Some(node_state) = self.nodes.get_mut(sender as usize) {
                node_state.outgoing += 1;
            }
        }
        if let Some(node_state) = self.nodes.get_mut(sender as usize).filter(|_| leader != sender) {
            node_state.transfers += 1;
        }
    }

    /// The index of a node; [`NO_NODE`] if it is unknown.
    fn index_of(&self, node: NodeId) -> u32 {
        self.ordinals.get(&node).copied().unwrap_or(NO_NODE)
    }

    pub fn range(&self, i: usize) -> &'a RangeView {
        &self.view.ranges[i]
    }

    pub fn id(&self, i: usize) -> RangeId {
        self.view.ranges[i].descriptor.id
    }

    pub fn history(&self, i: usize) -> Option<&RangeHistory> {
        self.memory.history(self.id(i))
    }

    /// Indexes of the nodes that have, or will have, a replica of range `i`.
    pub fn members(&self, i: usize) -> &[u32] {
        &self.members[self.offsets[i] as usize..self.offsets[i + 1] as usize]
    }

    /// Whether range `i` has more replicas than the operator has asked for.
    pub fn has_surplus(&self, i: usize) -> bool {
        self.view.replicas_max.is_some_and(|max| self.members(i).len() > max.max(1))
    }

    /// The pending move of a replica of range `i`.
    pub fn pending(&self, i: usize) -> Option<&'a PendingMove> {
        self.pending.get(&self.id(i)).copied()
    }

    pub fn node(&self, n: u32) -> Option<&NodeState<'a>> {
        self.nodes.get(n as usize)
    }

    /// The id of node `n`, for reasons; 0 if it is unknown.
    pub fn node_id(&self, n: u32) -> NodeId {
        self.node(n).map_or(NodeId(0), NodeState::id)
    }

    /// Whether all replicas of range `i` are live. Only then may a rule move one that could also stay.
    pub fn is_fully_live(&self, i: usize) -> bool {
        let range = self.range(i);
        range.live.len() >= range.descriptor.replicas.len()
    }

    /// Whether the replicas of range `i` are moving to the nodes of a neighbour, to merge with it.
    pub fn is_aligning(&self, i: usize) -> bool {
        self.memory.is_aligning(self.id(i), self.view.now_ms)
    }

    /// Whether decisions about range `i` are reported.
    pub fn is_in_focus(&self, i: usize) -> bool {
        self.focus.is_none_or(|focus| focus == self.id(i))
    }

    /// Average load of the nodes that may lead, as a share of their capacity.
    pub fn mean_load(&self) -> f64 {
        let (mut cores, mut capacity) = (0.0, 0.0);
        for node_state in self.nodes.iter().filter(|node_state| node_state.may_lead) {
            cores += node_state.cores;
            capacity += node_state.capacity();
        }
        if capacity > 0.0 { cores / capacity } else { 0.0 }
    }

    /// Allowed distance of a node's load from the mean.
    pub fn band(&self, mean: f64) -> f64 {
        (mean * self.settings.tolerance).max(self.settings.noise)
    }

    /// Nodes that could take over the leadership of range `i`: nodes that may lead, with another live
    /// voter.
    pub fn candidates(&self, i: usize) -> impl Iterator<Item = u32> + '_ {
        self.successors(i).filter(|n| self.nodes[*n as usize].may_lead)
    }

    /// Like [`Self::candidates`], including impaired nodes.
    pub fn successors(&self, i: usize) -> impl Iterator<Item = u32> + '_ {
        let (range, leader) = (self.range(i), self.leaders[i]);
        let replicas = range.descriptor.replicas.iter();
        replicas.filter(|r| r.role.may_lead() && range.live.contains(&r.id)).filter_map(move |r| {
            let n = *self.ordinals.get(&r.node)?;
            let node_state = &self.nodes[n as usize];
            (n != leader && node_state.serves && !node_state.view.is_quiet).then_some(n)
        })
    }

    /// Orders `action` for range `i`, and counts it as done.
    pub fn order(&mut self, i: usize, rule: Rule, action: Action, reason: String) {
        self.order_with(i, rule, action, reason, |_| {});
    }

    /// Orders an action. `more` sets further fields of the [`Order`] that the scheduler keeps.
    pub fn order_with(
        &mut self,
        i: usize,
        rule: Rule,
        action: Action,
        reason: String,
        more: impl FnOnce(&mut Order),
    ) {
        let range = self.range(i);
        let mut order = Order {
            action: action.clone(),
            rule,
            at_ms: self.view.now_ms,
            version: range.descriptor.epoch.version,
            from: range.leader,
            pieces: Vec::<Piece>::new(),
            leads: false,
            can_wait: matches!(rule, Rule::Gather | Rule::LeaderLoad | Rule::Count),
        };
        more(&mut order);
        let leader = self.leaders[i];
        match action {
            Action::Transfer { to, .. } => {
                self.pay(i, self.warmth(i, to));
                let to = self.index_of(to);
                self.shift_load(leader, to, self.cores[i]);
                if let Some(node_state) = self.nodes.get_mut(leader as usize) {
                    node_state.leaders = node_state.leaders.saturating_sub(1);
                    node_state.transfers += 1;
                }
                if let Some(node_state) = self.nodes.get_mut(to as usize) {
                    node_state.leaders += 1;
                }
                self.leaders[i] = to;
            }
            Action::Move { from, to, .. } => {
                let (from, to) = (self.index_of(from), self.index_of(to));
                if from == leader {
                    self.pay(i, self.best_warmth(i));
                }
                if let Some(node_state) = self.nodes.get_mut(from as usize) {
                    node_state.replicas = node_state.replicas.saturating_sub(1);
                    node_state.used_bytes = node_state.used_bytes.saturating_sub(range.size_bytes);
                }
                self.receive(leader, to, range.size_bytes);
                if order.leads {
                    self.shift_load(leader, to, self.cores[i]);
                }
            }
            Action::Add { to, .. } => self.receive(leader, self.index_of(to), range.size_bytes),
            Action::Remove { from, .. } => {
                let from = self.index_of(from);
                if let Some(node_state) = self.nodes.get_mut(from as usize) {
                    node_state.replicas = node_state.replicas.saturating_sub(1);
                }
            }
            Action::Split { .. } | Action::Merge { .. } | Action::CancelMove { .. } => {}
        }
        self.is_free[i] = false;
        self.memory.add_order(order);
        if self.is_in_focus(i) {
            let range = self.id(i);
            self.decisions.push(Decision { range, rule, action: Some(action), reason });
        }
    }

    fn receive(&mut self, sender: u32, to: u32, bytes: u64) {
        if let Some(node_state) = self.nodes.get_mut(to as usize) {
            node_state.replicas += 1;
            node_state.incoming += 1;
            node_state.used_bytes = node_state.used_bytes.saturating_add(bytes);
        }
        if let Some(node_state) = self.nodes.get_mut(sender as usize) {
            node_state.outgoing += 1;
        }
    }

    fn shift_load(&mut self, from: u32, to: u32, cores: f64) {
        if let Some(node_state) = self.nodes.get_mut(from as usize) {
            node_state.cores -= cores;
        }
        if let Some(node_state) = self.nodes.get_mut(to as usize) {
            node_state.cores += cores;
        }
    }

    /// Reports why `rule` does nothing about range `i`.
    pub fn decline(&mut self, i: usize, rule: Rule, reason: impl FnOnce(&Self) -> String) {
        let declined = self.declined[rule as usize];
        if !self.is_in_focus(i) || (self.focus.is_none() && declined >= DECLINED_MAX) {
            return;
        }
        // An action that was ordered in this round explains more than the refusals of later rules.
        let now = self.view.now_ms;
        if self.memory.order(self.id(i)).is_some_and(|order| order.at_ms == now) {
            return;
        }
        self.declined[rule as usize] += 1;
        let reason = reason(self);
        self.decisions.push(Decision { range: self.id(i), rule, action: None, reason });
    }

    /// Explains why nothing may be ordered for range `i`, which is not free.
    pub fn why_not_free(&self, i: usize) -> String {
        let (range, now) = (self.range(i), self.view.now_ms);
        if range.leader.is_none() {
            return self.why_no_leader(i);
        }
        if let Some(order) = self.memory.order(self.id(i)) {
            let age = Seconds(now.saturating_sub(order.at_ms));
            return format!("\"{}\" was ordered {age} ago and does not show yet", order.action);
        }
        if let Some(pending) = self.pending(i) {
            return describe_move(pending, now);
        }
        if let Some(merge) = self.merging.get(&self.id(i)) {
            let age = Seconds(now.saturating_sub(merge.started_ms));
            return format!("{} is being merged into {} since {age}", merge.right, merge.left);
        }
        let history = self.history(i);
        if let Some((at, why, times)) = history.and_then(|history| history.failed.as_ref()) {
            let age = Seconds(now.saturating_sub(*at));
            let until = history.map_or(0, |history| history.backoff_until_ms(self.settings));
            let wait = Seconds(until.saturating_sub(now));
            return format!(
                "the last order failed {age} ago ({why}), {times} in a row; the next one in {wait}"
            );
        }
        if let Some(trial) = self.memory.trials.newest(&range.descriptor.span)
            && range.descriptor.is_stable()
        {
            return trial.describe(now);
        }
        "a change of its members is under way".to_owned()
    }

    /// Explains what a range without a leader waits for.
    pub fn why_no_leader(&self, i: usize) -> String {
        let members = self.members(i);
        let up = |n: &&u32| {
            self.node(**n).is_some_and(|node_state| node_state.view.liveness == crate::Liveness::Up)
        };
        let up = members.iter().filter(up).count();
        let (all, quorum) = (members.len(), members.len() / 2 + 1);
        if up < quorum {
            format!(
                "unavailable: no leader, {up} of {all} replicas are on nodes that are up and \
                 {quorum} are needed: bring a node back, nothing can be built without a quorum"
            )
        } else {
            format!(
                "no leader is known, though {up} of {all} replicas are on nodes that are up: an \
                 election is due"
            )
        }
    }
}

/// Describes a pending move, for reasons.
pub(crate) fn describe_move(pending: &PendingMove, now_ms: u64) -> String {
    let age = Seconds(now_ms.saturating_sub(pending.started_ms));
    match pending.from {
        Some(from) => format!("a replica is moving from {from} to {} since {age}", pending.to),
        None => format!("a replica is being added on {} since {age}", pending.to),
    }
}
