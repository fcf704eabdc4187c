//! Balances load by transferring leaders. A transfer moves no data, so this rule runs before the one that
//! moves replicas.
//!
//! A node above the band around the mean transfers the hottest ranges that leave both nodes within half of
//! the band. If none fits, it makes the one transfer that helps most, provided that it closes at least a
//! quarter of the gap. A range that is most of a node's load stays: a transfer would only move the problem.
//! Transfers start at the band and stop at half of it: that is the hysteresis.
//!
//! A node with many small ranges may still be stuck because all nodes that could take them have their share
//! of load already. Then those nodes make room first ([`super::swap`]).

use crate::format::{Percent, Seconds};
use crate::round::SchedulingRound;
use crate::rules::possible_transfer::{
    CONSIDERED_MAX, PossibleTransfer, best_transfer, min_cores, offer,
};
use crate::rules::swap::make_room;
use crate::{Action, Rule};

/// Balances the load of leaders over nodes.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let mean = round.mean_load();
    let band = round.band(mean);
    let is_short =
        round.nodes.iter().any(|node_state| node_state.may_lead && node_state.load() < mean - band);
    let bar = if is_short { mean - band / 2.0 } else { mean + band };
    let all = (0u32..).zip(&round.nodes);
    let mut over: Vec<_> = all
        .filter(|(_, node_state)| node_state.may_lead && node_state.load() > bar)
        .map(|(n, node_state)| (n, node_state.load()))
        .collect();
    over.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
    let mut led = ranges_led_by(round, over.iter().map(|&(n, _)| n));
    let mut stuck = Vec::new();
    for (from, _) in over {
        let ranges = std::mem::take(&mut led[from as usize]);
        if !relieve(round, from, &ranges, mean, band) {
            stuck.push((from, ranges));
        }
    }
    if stuck.is_empty() {
        return;
    }
    let led = ranges_led_by(round, 0..round.nodes.len() as u32);
    for (from, ranges) in stuck {
        if !make_room(round, from, &ranges, &led, mean, band) {
            explain(round, from, &ranges, mean, band);
        }
    }
}

/// The ranges that each of `nodes` leads, by node index, the hottest first. Gathered ones are left out.
pub(crate) fn ranges_led_by(
    round: &SchedulingRound<'_>,
    nodes: impl Iterator<Item = u32>,
) -> Vec<Vec<u32>> {
    let mut is_wanted = vec![false; round.nodes.len()];
    for n in nodes {
        is_wanted[n as usize] = true;
    }
    let mut led: Vec<Vec<u32>> = vec![Vec::new(); round.nodes.len()];
    for (i, &leader) in (0u32..).zip(&round.leaders) {
        if is_wanted.get(leader as usize).copied().unwrap_or(false)
            && !round.is_gathered[i as usize]
        {
            led[leader as usize].push(i);
        }
    }
    for ranges in &mut led {
        ranges.sort_by(|&a, &b| {
            round.cores[b as usize].total_cmp(&round.cores[a as usize]).then(a.cmp(&b))
        });
    }
    led
}

/// Transfers the leaders that fit. Returns whether the node is not too hot any more, or at least one
/// transfer was ordered.
fn relieve(
    round: &mut SchedulingRound<'_>,
    from: u32,
    ranges: &[u32],
    mean: f64,
    band: f64,
) -> bool {
    let min_cores = min_cores(round, from, ranges, mean, band);
    let mut ordered = 0;
    for &i in ranges {
        let (i, node_state) = (i as usize, &round.nodes[from as usize]);
        let load = node_state.load();
        let is_done =
            load <= mean - band / 2.0 || node_state.transfers >= round.settings.transfers_per_node;
        if is_done || round.cores[i] < min_cores {
            break;
        }
        let Some(offer) = offer(round, i, from) else { continue };
        let other = round.nodes[offer.to as usize].load();
        let differs = load - other > round.settings.noise;
        let helps = differs && (other < mean - band || load > mean + band);
        let fits = offer.target <= mean + band / 2.0 && offer.source >= mean - band / 2.0;
        if helps && fits && offer.target < load {
            transfer_leader(round, &offer, from, mean);
            ordered += 1;
        }
    }
    let node_state = &round.nodes[from as usize];
    let load = node_state.load();
    if load <= mean + band
        || ordered > 0
        || node_state.transfers >= round.settings.transfers_per_node
    {
        return true;
    }
    let movable = ranges.iter().filter(|&&i| round.weigh_load(i as usize).is_ok());
    let offers = movable.take(CONSIDERED_MAX).filter_map(|&i| offer(round, i as usize, from));
    let gap = |offer: &PossibleTransfer| load - round.nodes[offer.to as usize].load();
    let helps = |offer: &PossibleTransfer| (offer.source - offer.target).abs() <= 0.75 * gap(offer);
    let worst = |offer: &PossibleTransfer| offer.source.max(offer.target);
    let offers = offers.filter(|offer| load - worst(offer) > round.settings.noise / 2.0);
    let best = offers.filter(helps).min_by(|a, b| worst(a).total_cmp(&worst(b)));
    best.inspect(|offer| transfer_leader(round, offer, from, mean)).is_some()
}

fn transfer_leader(
    round: &mut SchedulingRound<'_>,
    offer: &PossibleTransfer,
    from: u32,
    mean: f64,
) {
    let (range, to) = (round.id(offer.i), round.node_id(offer.to));
    let reason = format!(
        "{:.2} cores; {} carries {} and {to} {}, the mean is {}; afterwards {} and {}",
        round.cores[offer.i],
        round.node_id(from),
        Percent(round.nodes[from as usize].load()),
        Percent(round.nodes[offer.to as usize].load()),
        Percent(mean),
        Percent(offer.source),
        Percent(offer.target)
    );
    round.order(offer.i, Rule::LeaderLoad, Action::Transfer { range, to }, reason);
}

/// Explains for the hottest range of a node that stays too hot why nothing is done.
fn explain(round: &mut SchedulingRound<'_>, from: u32, ranges: &[u32], mean: f64, band: f64) {
    let asked = ranges.iter().map(|&i| i as usize).find(|&i| round.is_in_focus(i));
    let Some(i) = asked else { return };
    round.decline(i, Rule::LeaderLoad, |round| why_it_stays(round, i, from, ranges, mean, band));
}

fn why_it_stays(
    round: &SchedulingRound<'_>,
    i: usize,
    from: u32,
    ranges: &[u32],
    mean: f64,
    band: f64,
) -> String {
    let (now, cores) = (round.view.now_ms, round.cores[i]);
    let head = format!(
        "{} carries {}, the mean is {} and up to {} is even",
        round.node_id(from),
        Percent(round.nodes[from as usize].load()),
        Percent(mean),
        Percent(mean + band)
    );
    if !round.is_free[i] {
        return format!("{head}; {}", round.why_not_free(i));
    }
    let history = round.history(i);
    if let Some(at) = history
        .filter(|history| history.has_new_leader(now, round.settings))
        .and_then(|p| p.leader_since_ms)
    {
        let (age, cooldown) =
            (Seconds(now.saturating_sub(at)), Seconds(round.settings.cooldown_ms));
        return format!("{head}; its leader changed {age} ago, cooldown of {cooldown}");
    }
    let best = best_transfer(round, i, from);
    if let Some(unpaid) = best.as_ref().and_then(|best| best.unpaid) {
        return format!("{head}; {unpaid}");
    }
    match best {
        Some(_) if cores < min_cores(round, from, ranges, mean, band) => {
            format!("{head}, but its {cores:.2} cores are too few: a transfer would not help")
        }
        Some(offer) => format!(
            "{head}, but no better node: with its {cores:.2} cores {} would carry {} instead, and {} \
             keep {}",
            round.node_id(offer.to),
            Percent(offer.target),
            round.node_id(from),
            Percent(offer.source)
        ),
        None if round.candidates(i).next().is_some() => {
            let recent = Seconds(round.settings.return_after_ms);
            format!(
                "{head}, but within the last {recent} it left its other nodes or found them not \
                 ready, and it does not try them again so soon"
            )
        }
        None => format!("{head}, but no other voter is live on a node that may lead"),
    }
}
