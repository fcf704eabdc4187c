//! Rebuilds replicas of dead nodes on other nodes, and adds replicas to ranges that have too few.
//!
//! Requires a leader, because a new replica cannot be added without a quorum. Waits until a node has been
//! down for `dead_after_ms`, so that a restart does not count as a loss. Ranges with the fewest live
//! replicas are repaired first. A move whose target goes down or cannot be reached is cancelled, so that the range
//! is free for another one. So is a stalled move that a repair waits for, or whose target waits to repair a damaged file: that
//! lasts for as long as a range in the file has no intact leader.

use crate::destination::Spread;
use crate::format::Seconds;
use crate::memory::Order;
use crate::node_state::NodeState;
use crate::round::{NO_NODE, SchedulingRound};
use crate::{Action, DesiredState, PendingMove, Rule};
use isotherm_types::health::Impairment;

/// A move to a node that has been down for this long is cancelled; longer than a restart takes.
const GIVE_UP_AFTER_MS: u64 = 30_000;

/// A stalled move is cancelled after this time if most nodes do not reach its target.
const UNREACHABLE_AFTER_MS: u64 = 1000;

/// A range that lost a replica or has too few.
struct Damage {
    i: usize,
    live: usize,
    dead: Option<u32>,
}

/// Orders all repairs that are possible now.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let (now, wanted) = (round.view.now_ms, round.view.replicas_wanted);
    let is_dead: Vec<_> =
        round.nodes.iter().map(|node_state| node_state.is_dead(now, round.settings)).collect();
    let is_silent: Vec<_> =
        round.nodes.iter().map(|node_state| node_state.silent_ms(now).is_some()).collect();
    let is = |flags: &[bool], n: u32| flags.get(n as usize).copied().unwrap_or(false);
    let mut damaged = Vec::new();
    for i in 0..round.view.ranges.len() {
        if round.has_surplus(i) {
            // Its dead replicas are removed, and need no successors.
            continue;
        }
        let members = round.members(i);
        let dead = members.iter().copied().filter(|&n| is(&is_dead, n));
        let dead = dead.reduce(|first, n| if round.has_successor(n) { n } else { first });
        let is_thin = members.len() < wanted.min(round.nodes.len());
        if dead.is_some() || is_thin {
            let live = round.range(i).live.len();
            damaged.push(Damage { i, live, dead });
        } else if round.view.ranges[i].leader.is_none() {
            round.decline(i, Rule::Repair, |round| round.why_no_leader(i));
        } else if let Some(&n) = members.iter().find(|&&n| is(&is_silent, n)) {
            round.decline(i, Rule::Repair, |round| {
                let silent =
                    round.node(n).and_then(|node_state| node_state.silent_ms(now)).unwrap_or(0);
                let after = Seconds(round.settings.dead_after_ms);
                let (name, silent) = (round.node_id(n), Seconds(silent));
                format!("{name} is silent for {silent}; its replica is replaced after {after}")
            });
        }
    }
    give_up_moves(round, &damaged);
    damaged.sort_by_key(|damage| (damage.live, damage.i));
    for damage in damaged {
        repair(round, &damage);
    }
}

/// Cancels the moves that get nowhere. Nothing else can change a range before its move ends.
fn give_up_moves(round: &mut SchedulingRound<'_>, damaged: &[Damage]) {
    for i in (0..round.view.ranges.len()).filter(|_| !round.view.moves.is_empty()) {
        let Some(pending) = round.pending(i) else { continue };
        let range = round.id(i);
        let is_given_up = |o: &Order| matches!(o.action, Action::CancelMove { .. });
        if round.memory.order(range).is_some_and(is_given_up) {
            continue;
        }
        if let Some(why) = why_give_up(round, i, pending, damaged) {
            let reason = format!("{}, where its new replica is being built, {why}", pending.to);
            round.order(i, Rule::Repair, Action::CancelMove { range }, reason);
        }
    }
}

fn why_give_up(
    round: &SchedulingRound<'_>,
    i: usize,
    pending: &PendingMove,
    damaged: &[Damage],
) -> Option<String> {
    let target = round.nodes.iter().find(|node_state| node_state.id() == pending.to)?;
    if let Some(silent) = target.silent_ms(round.view.now_ms) {
        // A node that is decommissioned will hardly return: operators do that after they have replaced it.
        let is_lost =
            target.view.intent == DesiredState::Decommissioning || silent >= GIVE_UP_AFTER_MS;
        return is_lost.then(|| format!("is silent for {}", Seconds(silent)));
    }
    let stalled = Seconds(pending.stalled_ms);
    if target.view.impairment == Some(Impairment::Unreachable)
        && pending.stalled_ms >= UNREACHABLE_AFTER_MS
    {
        return Some(format!("has been cut off from the leader for {stalled}"));
    }
    if target.view.is_repairing_file && pending.stalled_ms >= GIVE_UP_AFTER_MS {
        return Some(format!("has a damaged file, and has not taken the replica for {stalled}"));
    }
    // The move holds its range, and one of the places in which the leader's node sends replicas.
    let waits = |damage: &Damage| {
        damage.i == i || (round.leaders[damage.i] == round.leaders[i] && round.is_sending_enough(i))
    };
    (pending.stalled_ms >= GIVE_UP_AFTER_MS && damaged.iter().any(waits))
        .then(|| format!("has not answered the leader for {stalled}, and a repair waits"))
}

fn repair(round: &mut SchedulingRound<'_>, damage: &Damage) {
    let i = damage.i;
    if !round.is_free[i] {
        return round.decline(i, Rule::Repair, |round| round.why_not_free(i));
    }
    let what = |round: &SchedulingRound<'_>| match damage.dead {
        Some(dead) => {
            let silent = round.node(dead).and_then(|s| s.silent_ms(round.view.now_ms)).unwrap_or(0);
            format!(
                "{} is silent for {}, so its replica is lost",
                round.node_id(dead),
                Seconds(silent)
            )
        }
        None => {
            let (has, wanted) = (round.members(i).len(), round.view.replicas_wanted);
            format!("{has} replicas of {wanted}")
        }
    };
    if round.is_sending_enough(i) {
        return round.decline(i, Rule::Repair, |round| {
            let leader = round.node_id(round.leaders[i]);
            let most = round.settings.moves_per_node;
            format!(
                "{}; its leader {leader} sends {most} replicas already, as many as it may",
                what(round)
            )
        });
    }
    let from = damage.dead.unwrap_or(NO_NODE);
    match round.destination(i, from, Spread::Best, by_count, |_| true) {
        Ok(to) => {
            let (range, live, node) = (round.id(i), damage.live, round.node_id(to));
            let action = match damage.dead {
                Some(dead) => Action::Move { range, from: round.node_id(dead), to: node },
                None => Action::Add { range, to: node },
            };
            let has = round.node(to).map_or(0, |node_state| node_state.replicas);
            let reason = format!("{}; {live} live; {node} has {has} replicas", what(round));
            round.order(i, Rule::Repair, action, reason);
        }
        Err(refused) => round.decline(i, Rule::Repair, |round| {
            format!("{}; no node can take a new one: {refused}", what(round))
        }),
    }
}

/// Rank of a destination: the fewest replicas first, then the lowest load. A node that may refuse the replica comes last.
pub(crate) fn by_count(node_state: &NodeState<'_>) -> f64 {
    let penalty = if node_state.view.is_repairing_file { f64::from(u32::MAX) } else { 0.0 };
    penalty + node_state.replicas as f64 + (node_state.load() / 100.0).min(0.9)
}
