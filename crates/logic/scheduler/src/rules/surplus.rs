//! Removes replicas from ranges that have more than `replica.count`, one at a time.
//!
//! The least useful replica goes: a dead one, then one that lags, then one on a node that leaves or takes no
//! leaders. Among equals the rule keeps the best spread over labels, then the leader, then even numbers per node.
//! The view is some seconds old, so the leader of the range checks the replicas again before it removes one.

use crate::round::{NO_NODE, SchedulingRound};
use crate::{Action, DesiredState, Liveness, Rule};
use isotherm_types::ReplicaDescriptor;
use std::collections::BTreeMap;

/// Concurrent removals in the ranges that one node leads. More than of moves, because they copy nothing.
const REMOVALS_MAX: usize = 8;

/// How much a range can rely on a replica, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Good,
    CannotLead,
    Leaving,
    Lagging,
    Silent,
}

/// Orders all removals that are possible now.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let Some(max) = round.view.replicas_max else { return };
    let mut running: BTreeMap<_, usize> = BTreeMap::new();
    for (_, order) in round.memory.orders() {
        let is_step = matches!(order.action, Action::Remove { .. } | Action::Transfer { .. });
        if is_step && order.rule == Rule::Repair {
            *running.entry(order.from).or_default() += 1;
        }
    }
    for i in 0..round.view.ranges.len() {
        if !round.has_surplus(i) {
            continue;
        }
        let has = round.members(i).len();
        let of_leader = running.entry(round.range(i).leader).or_default();
        if !round.is_free[i] {
            round.decline(i, Rule::Repair, |round| round.why_not_free(i));
            continue;
        }
        let next = match *of_leader < REMOVALS_MAX {
            true => next_step(round, i),
            false => Err("its leader removes as many replicas as it may at once"),
        };
        match next {
            Ok((action, why)) => {
                *of_leader += 1;
                round.order(i, Rule::Repair, action, format!("{has} replicas of {max}; {why}"));
            }
            Err(why) => {
                round.decline(i, Rule::Repair, |_| format!("{has} replicas of {max}; {why}"))
            }
        }
    }
}

fn condition(round: &SchedulingRound<'_>, i: usize, replica: &ReplicaDescriptor) -> Condition {
    let range = round.range(i);
    let Some(node) = round.view.nodes.get(&replica.node) else { return Condition::Silent };
    if node.liveness != Liveness::Up || node.is_quiet || !range.live.contains(&replica.id) {
        Condition::Silent
    } else if range.catching_up.contains(&replica.id) {
        Condition::Lagging
    } else if node.intent == DesiredState::Decommissioning {
        Condition::Leaving
    } else if node.intent == DesiredState::Draining || node.is_read_only {
        Condition::CannotLead
    } else {
        Condition::Good
    }
}

/// The next action for the free range `i` with its reason, or why there is none.
fn next_step(
    round: &SchedulingRound<'_>,
    i: usize,
) -> Result<(Action, &'static str), &'static str> {
    let (range, leader) = (round.id(i), round.range(i).leader);
    let replicas = &round.range(i).descriptor.replicas;
    let least_useful = replicas.iter().max_by_key(|replica| {
        let n = round.ordinals.get(&replica.node).copied().unwrap_or(NO_NODE);
        (
            condition(round, i, replica),
            round.diversity(round.members(i), n, NO_NODE),
            Some(replica.node) != leader,
            round.node(n).map_or(0, |node_state| node_state.replicas),
        )
    });
    let goes = least_useful.ok_or("it has no replica")?;
    let in_sync =
        replicas.iter().filter(|r| r.id != goes.id && condition(round, i, r) < Condition::Lagging);
    if in_sync.count() * 2 < replicas.len() {
        return Err("the others would be no quorum without one of them");
    }
    if Some(goes.node) == leader
        && let Some(to) = round.candidates(i).min_by_key(|&n| round.warmth(i, round.node_id(n)))
    {
        let transfer = Action::Transfer { range, to: round.node_id(to) };
        return Ok((transfer, "that of the leader is removed next"));
    }
    let why = match condition(round, i, goes) {
        Condition::Silent => "this one does not respond",
        Condition::Lagging => "this one is far behind",
        Condition::Leaving => "its node is decommissioned",
        Condition::CannotLead => "its node is draining or read-only",
        Condition::Good => "the others are spread best",
    };
    Ok((Action::Remove { range, from: goes.node }, why))
}
