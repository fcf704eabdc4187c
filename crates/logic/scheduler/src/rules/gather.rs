//! Gathers the leaders of written ranges where the requests enter (ADR 0070).
//!
//! A request to a leader in another zone waits for one more round trip, and each node with leaders pays for rounds of its own. So
//! under a lasting load the leaders stand on one node ([`super::gather_site`]) until that runs short ([`super::gather_extent`]).
//! The rules for balance leave them alone. Impairments, drains and the trials of splits come first, and no replica moves for
//! this rule.

use crate::cost_model::CostModel;
use crate::format::Seconds;
use crate::gathering::{Extent, Gathering, Site, Streak};
use crate::price::Benefit;
use crate::round::SchedulingRound;
use crate::rules::gather_plan::{Group, has_cores};
use crate::rules::{gather_extent, gather_site};
use crate::{Action, Liveness, RequestRates, Rule};
use isotherm_types::health::Impairment;
use std::collections::BTreeMap;

/// Writes per second in the cluster that count as a load. One client with round trips of 80 ms sends about that many.
const WRITES_MIN: f64 = 3.0;
/// A range stays gathered for this long after its last use, and a planned transfer is tried for as long.
const USED_MS: u64 = 300_000;
/// A total over a smaller range costs less than a round trip, and so does the loss of its columns.
const SMALL_BYTES: u64 = 32 << 20;
/// A leader that an operator, an election or another rule has placed stays for this long.
const STAY_MS: u64 = 15_000;
/// How long the reason for a move of the meta leader must last, beyond the time that the leaders of ranges have waited.
const META_AFTER_MS: u64 = 15_000;
/// For this long a new meta leader takes the age of the load from the nodes, whose first reports may be incomplete.
const NEW_MS: u64 = 15_000;

/// Keeps the leaders of used ranges together, as far as their nodes can carry them.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let mut state = std::mem::take(&mut round.memory.gathering);
    if advance(round, &mut state).is_none() {
        state.end();
    }
    round.memory.gathering = state;
}

/// Explains a range about which [`run`] has said nothing.
pub(crate) fn why_not(round: &SchedulingRound<'_>) -> String {
    if reported_rates(round).is_none() {
        return "not all nodes report where requests enter".to_owned();
    }
    if round.memory.gathering.site.is_some() {
        return "only ranges that are written gather, and small ones that are read".to_owned();
    }
    let after = Seconds(round.settings.gather_after_ms);
    format!("leaders gather after {after} with at least {WRITES_MIN} writes per second")
}

/// The rates of all nodes that are up; `None` if one has older software.
fn reported_rates(round: &SchedulingRound<'_>) -> Option<Vec<RequestRates>> {
    let up = round.view.nodes.values().filter(|node| node.liveness == Liveness::Up);
    up.map(|node| node.requests).collect()
}

/// The ranges that gather and have a leader; `None` if no range was written lately.
fn used_ranges(round: &SchedulingRound<'_>) -> Option<Vec<usize>> {
    let is_recent =
        |at: Option<u64>| at.is_some_and(|at| round.view.now_ms.saturating_sub(at) < USED_MS);
    let (mut ranges, mut any_is_written) = (Vec::new(), false);
    for i in 0..round.view.ranges.len() {
        let Some(history) = round.history(i) else { continue };
        let is_written = is_recent(history.written_ms);
        let is_used = is_written || (is_recent(history.read_ms) && is_small(round, i));
        any_is_written |= is_written;
        if is_used && round.node(round.leaders[i]).is_some() {
            ranges.push(i);
        }
    }
    any_is_written.then_some(ranges)
}

fn is_small(round: &SchedulingRound<'_>, i: usize) -> bool {
    round.range(i).live_bytes() <= SMALL_BYTES
}

/// One round of the rule; `None` ends the gathering.
fn advance(round: &mut SchedulingRound<'_>, state: &mut Gathering) -> Option<()> {
    let (now, after_ms) = (round.view.now_ms, round.settings.gather_after_ms);
    let (rates, ranges) = (reported_rates(round)?, used_ranges(round)?);
    let written_ms = rates.iter().map(|rates| rates.written_ms).max()?;
    if state.site.is_none() && round.memory.age_ms(now) < NEW_MS {
        // A new meta leader would otherwise spread what the last one has gathered.
        state.loaded = Streak::of(written_ms, now);
    }
    let is_named = round.settings.leader_zone.is_some();
    let writes: f64 = rates.iter().map(|rates| rates.writes).sum();
    let is_loaded = state.loaded.lasts(writes >= WRITES_MIN, now, after_ms) || is_named;
    state.meta_zone = None;
    if ranges.is_empty() || (state.site.is_none() && !is_loaded) {
        return Some(());
    }
    let model = CostModel::measured(round)?;
    let best = gather_site::choose(round, &ranges, state.site.as_ref())?;
    let (site, former) = next_site(round, state, best, is_loaded);
    let is_new = state.site.replace(site.clone()).is_none();
    let group = Group::new(round, &model, ranges, site);
    match former.filter(|_| state.extent != Extent::Cluster) {
        Some(former) if has_slow_disk(round, &former) => {
            // The reads of all leaders may have slowed that disk, and would slow the next one too.
            let stays = group.has_other_zones && former.zone == group.site.zone;
            let extent = if stays { Extent::Zone } else { Extent::Cluster };
            let why = format!("the disk of {} was slow", former.node);
            gather_extent::spread(round, &group, state, extent, &group.placed, why);
        }
        Some(_) => gather_extent::begin(round, &model, &group, state),
        None if is_new => gather_extent::begin(round, &model, &group, state),
        None => {}
    }
    gather_extent::judge(round, &model, &group, state);
    gather_extent::widen(round, &model, &group, state);
    gather_extent::narrow(round, &model, &group, state, is_loaded);
    // The next meta leader must find a load that has lasted.
    let attracts = group.site.attracts_meta && is_loaded && (is_named || written_ms >= after_ms);
    if state.meta_is_away.lasts(attracts && state.extent != Extent::Cluster, now, META_AFTER_MS) {
        state.meta_zone.clone_from(&group.site.zone);
    }
    let summary = summary(round, &group, state);
    hold(round, model, &group, state, &summary);
    state.summary = Some(summary);
    Some(())
}

/// The site from now on, and the one that it replaces. The `best` one must have lasted under load, unless the present one
/// cannot lead.
fn next_site(
    round: &SchedulingRound<'_>,
    state: &mut Gathering,
    best: Site,
    is_loaded: bool,
) -> (Site, Option<Site>) {
    let current = state.site.clone().filter(|site| site.node != best.node);
    let (now, after_ms) = (round.view.now_ms, round.settings.gather_after_ms);
    let has_lasted = state.outdone.lasts(is_loaded && current.is_some(), now, after_ms);
    let may_lead =
        |site: &Site| round.nodes.iter().any(|node| node.id() == site.node && node.may_lead);
    match current {
        Some(site) if may_lead(&site) && !has_lasted => {
            (Site { attracts_meta: false, ..site }, None)
        }
        former => {
            state.outdone = Streak::default();
            (best, former)
        }
    }
}

fn has_slow_disk(round: &SchedulingRound<'_>, site: &Site) -> bool {
    let impairment = round.view.nodes.get(&site.node).and_then(|node| node.impairment);
    matches!(impairment, Some(Impairment::SlowDisk(_)))
}

/// Why the leaders stand where they do.
fn summary(round: &SchedulingRound<'_>, group: &Group, state: &Gathering) -> String {
    let Site { node, zone, why, .. } = &group.site;
    let zone = zone.as_ref().map(|zone| format!(" in zone {zone:?}")).unwrap_or_default();
    let shortage = state.shortage.as_deref();
    let wider = shortage.unwrap_or("fewer nodes would have too little to spare");
    let mut text = match state.extent {
        Extent::Node => format!("gathered on {node}{zone}, because {why}"),
        Extent::Zone => format!("gathered{zone}, because {why}; on several nodes, because {wider}"),
        Extent::Cluster => format!("spread, because {wider}"),
    };
    let is_elsewhere =
        |&&i: &&usize| !group.options(round, i, state.extent).contains(&round.leaders[i]);
    let elsewhere = group.ranges.iter().filter(is_elsewhere).count();
    if elsewhere > 0 && state.extent != Extent::Cluster {
        text = format!("{text}; {elsewhere} of {} stand elsewhere", group.ranges.len());
    }
    if let Some((trial, _)) = &state.trial {
        text = format!("{text}; {}", trial.describe_as("a spread", round.view.now_ms));
    }
    text
}

/// Orders the transfers to the extent, and takes the ranges that stand or are to stand there out of the balance.
fn hold(
    round: &mut SchedulingRound<'_>,
    mut model: CostModel,
    group: &Group,
    state: &mut Gathering,
    summary: &str,
) {
    let is_current = round.view.now_ms.saturating_sub(state.since_ms) < USED_MS;
    let planned = std::mem::take(&mut state.planned);
    let planned = if is_current { planned } else { BTreeMap::new() };
    let mut held = Vec::new();
    for (&i, range) in group.ranges.iter().zip(&group.placed) {
        let (id, options) = (round.id(i), group.options(round, i, state.extent));
        // The plan ends when a view shows its effect, so that a transfer that fails is repeated.
        let target = planned.get(&id).filter(|&&node| round.range(i).leader != Some(node));
        let target = options.iter().copied().find(|&n| target == Some(&round.node_id(n)));
        let to = if let Some(to) = target {
            state.planned.insert(id, round.node_id(to));
            Ok(to)
        } else if state.extent == Extent::Cluster {
            Err("")
        } else {
            admit(round, &mut model, range.leader, range.leading_cores(), &options)
        };
        let note = match to {
            Ok(to) if to == range.leader => String::new(),
            Ok(to) => match transfer(round, i, to, target.is_some(), summary) {
                Ok(()) => String::new(),
                Err(why) => format!("; it goes to {} later: {why}", round.node_id(to)),
            },
            Err(why) => why.to_owned(),
        };
        if round.focus.is_some() {
            round.decline(i, Rule::Gather, |_| format!("leaders are {summary}{note}"));
        }
        held.extend(to.is_ok().then_some(i));
    }
    for i in held {
        round.is_gathered[i] = true;
        if state.extent == Extent::Cluster {
            // It is only on its way, and counts like any other leader.
            continue;
        }
        let leader = &mut round.nodes[round.leaders[i] as usize];
        leader.leaders = leader.leaders.saturating_sub(1);
        if round.focus.is_some() {
            round.decline(i, Rule::LeaderLoad, |_| "gathered leaders are not balanced".to_owned());
        }
    }
}

/// The best of `options` for a range that costs `cores` more on its `leader` than on a follower. The error ends a sentence.
fn admit(
    round: &SchedulingRound<'_>,
    model: &mut CostModel,
    leader: u32,
    cores: f64,
    options: &[u32],
) -> Result<u32, &'static str> {
    if options.contains(&leader) {
        return Ok(leader);
    }
    let best = options.iter().copied();
    let best = best.min_by(|&a, &b| model.rank(a, cores).total_cmp(&model.rank(b, cores)));
    let to = best.ok_or("; but it has no live voter there")?;
    let before = model.utilization(to, 0.0);
    model.add(leader, -cores);
    model.add(to, cores);
    if has_cores(round, before, model.utilization(to, 0.0), round.settings.gather_below) {
        return Ok(to);
    }
    model.add(leader, cores);
    model.add(to, -cores);
    Err("; but too few cores are spare there for this range")
}

/// Orders the transfer of range `i`. The error says what it waits for.
fn transfer(
    round: &mut SchedulingRound<'_>,
    i: usize,
    to: u32,
    is_planned: bool,
    summary: &str,
) -> Result<(), String> {
    let (now, range, node) = (round.view.now_ms, round.id(i), round.node_id(to));
    if !round.is_free[i] {
        return Err(round.why_not_free(i));
    }
    if round.nodes[round.leaders[i] as usize].transfers >= round.settings.transfers_per_node {
        return Err("its leader hands over other ranges first".to_owned());
    }
    if let Some(history) = round.history(i) {
        let age = history.leader_since_ms.map(|at| now.saturating_sub(at));
        if let Some(age) = age.filter(|&age| !is_planned && age < STAY_MS) {
            return Err(format!("its leader changed {} ago", Seconds(age)));
        }
        if history.left_within(node, now, round.settings.cooldown_ms) {
            return Err("that node was not ready a moment ago".to_owned());
        }
    }
    if !is_small(round, i) {
        round.weigh(i, round.warmth(i, node), Benefit::Share).map_err(|why| why.to_string())?;
    }
    let action = Action::Transfer { range, to: node };
    round.order(i, Rule::Gather, action, format!("leaders are {summary}"));
    Ok(())
}
