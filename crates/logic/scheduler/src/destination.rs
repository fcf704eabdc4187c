//! Picks the node for a replica, with filters that all rules share, and explains why none was eligible.

use crate::DesiredState;
use crate::node_state::NodeState;
use crate::round::{NO_NODE, SchedulingRound};
use isotherm_types::labels::separation;
use std::fmt;

/// How well a set of replicas is spread: the sum of the [`separation`] of all pairs, one byte per
/// label, the most significant label in the highest byte.
pub(crate) type Diversity = u64;

/// Number of rejected nodes per reason.
#[derive(Debug, Clone, Default)]
pub(crate) struct Refusals {
    nodes: usize,
    has_replica: usize,
    same_address: usize,
    down: usize,
    unreached: usize,
    leaving: usize,
    full: usize,
    busy: usize,
    zone: usize,
    uneven: usize,
    left: usize,
}

impl fmt::Display for Refusals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "of {} nodes", self.nodes)?;
        let why = [
            (self.has_replica, "with a replica already"),
            (self.same_address, "at the address of another replica"),
            (self.down, "down or not known yet"),
            (self.unreached, "that other nodes do not reach"),
            (self.leaving, "draining, leaving or read-only"),
            (self.full, "with too full a disk"),
            (self.zone, "ruled out by labels (replicas would be spread worse)"),
            (self.uneven, "with too much to carry already"),
            (self.left, "that it left lately or that were not ready for it"),
            (self.busy, "receiving as many replicas as it may at once"),
        ];
        let mut between = ": ";
        for (count, why) in why.into_iter().filter(|&(count, _)| count > 0) {
            write!(f, "{between}{count} {why}")?;
            between = ", ";
        }
        Ok(())
    }
}

/// Constraint on the spread over labels when a replica moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Spread {
    /// The best available spread, even if worse than now: the replica has to leave its node.
    Best,
    /// No worse than now.
    Kept,
    /// Strictly better than now.
    Better,
}

impl SchedulingRound<'_> {
    /// Spread of `members` without node `minus` and with node `plus`.
    pub fn diversity(&self, members: &[u32], minus: u32, plus: u32) -> Diversity {
        let labels = self.nodes.first().map_or(0, |node_state| node_state.labels.len()).min(8);
        if labels == 0 {
            return 0;
        }
        let kept = |n: &u32| *n != minus && *n != NO_NODE;
        let plus = (plus != NO_NODE).then_some(plus);
        let mut pairs = [0u8; 8];
        let set = || members.iter().copied().filter(kept).chain(plus);
        for (at, a) in set().enumerate() {
            for b in set().skip(at + 1) {
                let (a, b) = (&self.nodes[a as usize].labels, &self.nodes[b as usize].labels);
                for (pairs, (a, b)) in pairs.iter_mut().zip(a.iter().zip(b)) {
                    *pairs = pairs.saturating_add(separation(*a, *b));
                }
            }
        }
        u64::from_be_bytes(pairs)
    }

    /// The best node for a replica of range `i` that replaces the one on `from` ([`NO_NODE`]: an additional
    /// one). Prefers the best spread, then the lowest `rank`, then the lowest node number. `allow` adds the
    /// conditions of the calling rule.
    pub fn destination(
        &self,
        i: usize,
        from: u32,
        spread: Spread,
        rank: impl Fn(&NodeState<'_>) -> f64,
        allow: impl Fn(&NodeState<'_>) -> bool,
    ) -> Result<u32, Refusals> {
        let (members, bytes) = (self.members(i), self.range(i).size_bytes);
        let before = self.diversity(members, NO_NODE, NO_NODE);
        let history = if spread == Spread::Best { None } else { self.history(i) };
        let mut refused = Refusals { nodes: self.nodes.len(), ..Refusals::default() };
        let mut best: Option<(Diversity, f64, u32)> = None;
        for (n, node_state) in (0u32..).zip(&self.nodes) {
            let has_one = self.range(i).descriptor.replica_on(node_state.id()).is_some();
            if has_one || members.contains(&n) {
                refused.has_replica += 1;
            } else if self.is_address_taken(i, from, node_state) {
                refused.same_address += 1;
            } else if node_state.view.liveness != crate::Liveness::Up {
                refused.down += 1;
            } else if !node_state.view.is_reached {
                refused.unreached += 1;
            } else if !node_state.may_receive || node_state.view.intent != DesiredState::Active {
                refused.leaving += 1;
            } else if node_state.is_full_for(bytes, self.settings) {
                refused.full += 1;
            } else if !allow(node_state) {
                refused.uneven += 1;
            } else if history
                .is_some_and(|p| p.left_recently(node_state.id(), self.view.now_ms, self.settings))
            {
                refused.left += 1;
            } else {
                let after = self.diversity(members, from, n);
                let is_worse = match spread {
                    Spread::Best => false,
                    Spread::Kept => after < before,
                    Spread::Better => after <= before,
                };
                let rank = rank(node_state);
                let is_better = |&(best, least, _): &(Diversity, f64, u32)| {
                    after > best || (after == best && rank < least)
                };
                if is_worse {
                    refused.zone += 1;
                } else if self.is_receiving_enough(node_state) {
                    // If the node with the best spread is only busy, the rule waits for it.
                    refused.busy += 1;
                    if spread == Spread::Best && best.is_none_or(|(best, ..)| after > best) {
                        best = Some((after, f64::INFINITY, NO_NODE));
                    }
                } else if best.as_ref().is_none_or(is_better) {
                    best = Some((after, rank, n));
                }
            }
        }
        match best {
            Some((_, _, n)) if n != NO_NODE => Ok(n),
            _ => Err(refused),
        }
    }

    /// Whether a replica of range `i` on `to`, instead of the one on `from`, would be a further one at the address
    /// of `to`. Two nodes have one address after a machine has lost its disk. If it got an intact replica while the
    /// range still counts the lost one, the next fault of that one machine would leave the range without a quorum.
    pub fn is_address_taken(&self, i: usize, from: u32, to: &NodeState<'_>) -> bool {
        let is_there = |n: u32| self.node(n).is_some_and(|node| node.has_address_of(to));
        self.members(i).iter().any(|&n| is_there(n)) && !is_there(from)
    }

    /// Whether another node that may receive replicas has the address of node `n`. Of several replicas that must leave,
    /// the one on such a node goes first: its successor can take no other, and there may be no further node.
    pub fn has_successor(&self, n: u32) -> bool {
        let Some(former) = self.node(n) else { return false };
        let is_successor =
            |node: &NodeState<'_>| node.id() != former.id() && node.has_address_of(former);
        self.nodes.iter().any(|node| node.may_receive && is_successor(node))
    }

    /// Whether the node receives as many replicas as it may at once.
    pub fn is_receiving_enough(&self, node_state: &NodeState<'_>) -> bool {
        node_state.incoming >= self.settings.moves_per_node
    }

    /// Whether the leader of range `i` sends as many replicas as it may at once.
    pub fn is_sending_enough(&self, i: usize) -> bool {
        let leader = self.node(self.leaders[i]);
        leader.is_none_or(|node_state| node_state.outgoing >= self.settings.moves_per_node)
    }
}
