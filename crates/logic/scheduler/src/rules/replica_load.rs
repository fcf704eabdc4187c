//! Balances load by moving replicas, where leadership transfers cannot because all nodes that have the
//! range are hot.
//!
//! Acts only after a node has been too hot for three times `cooldown_ms`: until then a series of leadership
//! transfers may still be enough.
//!
//! Moves a follower from the hottest node to the coolest one, and leadership follows when it has arrived.
//! The load is counted there from the start, so that no other range is sent to fill the same gap. For the same
//! reason, a node gets no further queried range while a leader waits for it to store columns.

use crate::destination::Spread;
use crate::format::{Bytes, Percent};
use crate::node_state::NodeState;
use crate::price::{Benefit, CacheWarmth};
use crate::round::{NO_NODE, SchedulingRound};
use crate::rules::leader_load::ranges_led_by;
use crate::{Action, Rule};
use isotherm_types::NodeId;
use std::collections::BTreeSet;

/// Number of ranges per node that are considered.
const CONSIDERED_MAX: usize = 8;

/// Orders moves for load that leadership transfers did not balance.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let mean = round.mean_load();
    let band = round.band(mean);
    // Gives a series of leadership transfers time to be enough.
    let (now, patience) = (round.view.now_ms, round.settings.cooldown_ms.saturating_mul(3));
    let mut over = Vec::new();
    for (n, node_state) in (0u32..).zip(&round.nodes) {
        let is_over = node_state.may_lead && node_state.load() > mean + band;
        if round.memory.overloaded_ms(node_state.id(), is_over, now) >= patience && is_over {
            over.push((n, node_state.load()));
        }
    }
    over.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
    let mut led = ranges_led_by(round, over.iter().map(|&(n, _)| n));
    let mut awaited = BTreeSet::new();
    for i in led.iter().flatten().map(|&i| i as usize) {
        let storing = round.range(i).storing_on.iter().copied();
        awaited.extend(storing.filter(|&node| round.warmth(i, node) == CacheWarmth::Storing));
    }
    for (from, _) in over {
        let is_target = |node_state: &NodeState<'_>| {
            node_state.may_receive
                && node_state.may_lead
                && node_state.load() < mean - band
                && !round.is_receiving_enough(node_state)
        };
        if round.focus.is_none() && !round.nodes.iter().any(is_target) {
            break;
        }
        let mut ranges = std::mem::take(&mut led[from as usize]);
        ranges.retain(|&i| round.weigh_load(i as usize).is_ok());
        for i in ranges.into_iter().take(CONSIDERED_MAX) {
            let load = round.nodes[from as usize].load();
            if load <= mean + band {
                break;
            }
            consider(round, i as usize, from, &awaited, mean, band);
        }
    }
}

fn consider(
    round: &mut SchedulingRound<'_>,
    i: usize,
    from: u32,
    awaited: &BTreeSet<NodeId>,
    mean: f64,
    band: f64,
) {
    let (cores, now) = (round.cores[i], round.view.now_ms);
    let source = &round.nodes[from as usize];
    let (load, left) = (source.load(), (source.cores - cores) / source.capacity());
    // The load of a small range is not worth sending its data.
    if cores / source.capacity() < band / 4.0
        || !round.is_free[i]
        || !round.is_fully_live(i)
        || round.is_aligning(i)
    {
        return;
    }
    if round.history(i).is_some_and(|history| history.is_cooling_down(now))
        || round.is_sending_enough(i)
    {
        return;
    }
    let closes = |node_state: &NodeState<'_>| {
        let (is, then) = (node_state.load(), (node_state.cores + cores) / node_state.capacity());
        // This rule looks ahead to a later transfer.
        let warmth = match round.warmth(i, node_state.id()) {
            CacheWarmth::Storing => CacheWarmth::Stored,
            warmth => warmth,
        };
        is < mean - band
            && (left - then).abs() <= 0.75 * (load - is)
            && round.weigh(i, warmth, Benefit::of_shift(cores, source, node_state)).is_ok()
    };
    if round.candidates(i).any(|n| closes(&round.nodes[n as usize])) {
        // A leadership transfer after the cooldown, or once the columns are stored, is enough.
        return;
    }
    // Replaces a follower, the one on the hottest node first.
    let mut followers: Vec<_> =
        round.members(i).iter().copied().filter(|&n| n != from && n != NO_NODE).collect();
    followers.sort_by(|&a, &b| {
        let load = |n: u32| round.node(n).map_or(0.0, NodeState::load);
        load(b).total_cmp(&load(a)).then(a.cmp(&b))
    });
    let is_open = |node_state: &NodeState<'_>| {
        closes(node_state) && !(round.has_price(i) && awaited.contains(&node_state.id()))
    };
    let mut refused = None;
    for leaves in followers {
        match round.destination(i, leaves, Spread::Kept, |node_state| node_state.load(), is_open) {
            Ok(to) => {
                let (range, gone, gets) = (round.id(i), round.node_id(leaves), round.node_id(to));
                let reason = format!(
                    "{cores:.2} cores; {} carries {}, the mean is {}, and its other nodes are no \
                     cooler; {gets} carries {} and is to lead it; {} to send",
                    round.node_id(from),
                    Percent(load),
                    Percent(mean),
                    Percent(round.nodes[to as usize].load()),
                    Bytes(round.range(i).size_bytes)
                );
                let action = Action::Move { range, from: gone, to: gets };
                return round.order_with(i, Rule::ReplicaLoad, action, reason, |o| o.leads = true);
            }
            Err(why) => refused = Some(why),
        }
    }
    if let Some(refused) = refused {
        round.decline(i, Rule::ReplicaLoad, |round| {
            format!(
                "{cores:.2} cores; {} carries {}, the mean is {}, but no node is better: {refused}",
                round.node_id(from),
                Percent(load),
                Percent(mean)
            )
        });
    }
}
