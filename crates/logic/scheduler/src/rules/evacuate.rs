//! Moves leaders off impaired nodes, off draining nodes and off nodes whose disk takes no writes, and replicas too off
//! decommissioned nodes.
//!
//! Leaders go in batches to the least loaded of the healthiest voters. Replicas go under the limits of moves to where the
//! spread over labels stays best.

use crate::destination::Spread;
use crate::format::Percent;
use crate::price::CacheWarmth;
use crate::round::SchedulingRound;
use crate::rules::repair::by_count;
use crate::{Action, DesiredState, Liveness, Rule};
use isotherm_types::health::Impairment;

/// Concurrent leadership transfers away from a node that must lose all its leaders.
const TRANSFERS_MAX: usize = 64;
/// Pause between two orders for a range whose leader is impaired.
const IMPAIRED_RETRY_MS: u64 = 1000;

/// Moves the leaders of impaired nodes, the busiest first. Runs before all other rules: clients wait for it, and a leader that does not reach
/// every node could not carry out their orders.
pub(crate) fn leave_impaired(round: &mut SchedulingRound<'_>) {
    let is_impaired = |i: &usize| {
        round.node(round.leaders[*i]).is_some_and(|leader| leader.serves && !leader.may_lead)
    };
    let mut ranges: Vec<_> = (0..round.view.ranges.len()).filter(is_impaired).collect();
    ranges.sort_by(|a, b| round.cores[*b].total_cmp(&round.cores[*a]));
    for i in ranges {
        // Neither a long move nor an order that was lost on the way to that node may keep the leader there.
        let ordered = round.memory.order(round.id(i)).map(|order| order.at_ms);
        let failed =
            round.history(i).and_then(|history| history.failed.as_ref()).map(|(at, ..)| *at);
        let is_due =
            ordered.max(failed).is_none_or(|at| round.view.now_ms >= at + IMPAIRED_RETRY_MS);
        transfer_leader(round, i, is_due && round.range(i).leader.is_some());
    }
}

/// Moves leaders and replicas off the nodes that must lose them.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let is_up = |n: &crate::node_state::NodeState<'_>| n.view.liveness == Liveness::Up;
    let leaves: Vec<_> = round.nodes.iter().map(|n| is_up(n) && !n.serves).collect();
    let goes: Vec<_> =
        round.nodes.iter().map(|n| n.view.intent == DesiredState::Decommissioning).collect();
    if !leaves.iter().chain(&goes).any(|&any| any) {
        return;
    }
    for i in 0..round.view.ranges.len() {
        let leader = round.leaders[i] as usize;
        if leaves.get(leader).copied().unwrap_or(false) {
            // A pending move blocks the transfer here, but the mover itself transfers the leader away if it has to.
            transfer_leader(round, i, round.is_free[i]);
        }
        if round.has_surplus(i) {
            // Replicas on leaving nodes are removed, and need not be copied.
            continue;
        }
        let leaving = round.members(i).iter().copied();
        let leaving = leaving.filter(|&n| goes.get(n as usize).copied().unwrap_or(false));
        let key = |n: u32| (round.has_successor(n), n);
        // Unlike `max_by_key`, this searches no successor if only one replica leaves.
        if let Some(from) = leaving.max_by(|&a, &b| key(a).cmp(&key(b))) {
            move_away(round, i, from);
        }
    }
}

/// Explains why leaders or replicas leave node `n`.
fn why(round: &SchedulingRound<'_>, n: u32) -> String {
    let name = round.node_id(n);
    match round.node(n).map(|node_state| (node_state.view.intent, node_state.view.is_read_only)) {
        Some((DesiredState::Decommissioning, _)) => format!("{name} is decommissioned"),
        Some((DesiredState::Draining, _)) => format!("{name} is draining"),
        Some((DesiredState::Active, true)) => {
            format!("{name} is read-only: its disk is nearly full")
        }
        _ => match round.node(n).and_then(|node_state| node_state.view.impairment) {
            Some(impairment) => format!("{name} {impairment}"),
            None => format!("{name} does not serve"),
        },
    }
}

fn transfer_leader(round: &mut SchedulingRound<'_>, i: usize, is_free: bool) {
    let from = round.leaders[i];
    if !is_free {
        return round.decline(i, Rule::Evacuate, |round| {
            format!("{}; {}", why(round, from), round.why_not_free(i))
        });
    }
    if round.node(from).is_some_and(|node_state| node_state.transfers >= TRANSFERS_MAX) {
        return round.decline(i, Rule::Evacuate, |round| {
            format!(
                "{}; {TRANSFERS_MAX} of its leaders are being handed over already",
                why(round, from)
            )
        });
    }
    let load = |n: &u32| round.node(*n).map_or(f64::MAX, |node_state| round.rank(i, node_state));
    let severity = |n: &u32| match round.node(*n) {
        Some(node_state) if node_state.serves => Impairment::severity(node_state.view.impairment),
        _ => u8::MAX,
    };
    let leaders = |n: &u32| (round.node(*n).map(|node_state| node_state.leaders), *n);
    let better = round.successors(i).filter(|n| severity(n) < severity(&from));
    let best = better.min_by(|a, b| {
        severity(a)
            .cmp(&severity(b))
            .then(load(a).total_cmp(&load(b)))
            .then(leaders(a).cmp(&leaders(b)))
    });
    match best {
        Some(to) => {
            let (range, node) = (round.id(i), round.node_id(to));
            let uses = round.node(to).map_or(0.0, |node_state| node_state.load());
            let is_stored = round.warmth(i, node) == CacheWarmth::Stored;
            let among = if is_stored { " that has stored its columns" } else { "" };
            let reason = format!(
                "{}; {node} is the least loaded candidate{among}, at {}",
                why(round, from),
                Percent(uses)
            );
            round.order(i, Rule::Evacuate, Action::Transfer { range, to: node }, reason);
        }
        None => round.decline(i, Rule::Evacuate, |round| {
            format!("{}, but no other voter is live on a node that may lead", why(round, from))
        }),
    }
}

fn move_away(round: &mut SchedulingRound<'_>, i: usize, from: u32) {
    if !round.is_free[i] {
        return round.decline(i, Rule::Evacuate, |round| {
            format!("{}; {}", why(round, from), round.why_not_free(i))
        });
    }
    if round.is_sending_enough(i) {
        return round.decline(i, Rule::Evacuate, |round| {
            let (leader, most) = (round.node_id(round.leaders[i]), round.settings.moves_per_node);
            format!(
                "{}; the leader {leader} sends {most} replicas already, as many as it may",
                why(round, from)
            )
        });
    }
    match round.destination(i, from, Spread::Best, by_count, |_| true) {
        Ok(to) => {
            let (range, node, gone) = (round.id(i), round.node_id(to), round.node_id(from));
            let has = round.node(to).map_or(0, |node_state| node_state.replicas);
            let reason = format!("{}; {node} has {has} replicas", why(round, from));
            round.order(i, Rule::Evacuate, Action::Move { range, from: gone, to: node }, reason);
        }
        Err(refused) => round.decline(i, Rule::Evacuate, |round| {
            format!("{}, but no node can take this replica: {refused}", why(round, from))
        }),
    }
}
