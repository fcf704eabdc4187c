//! Explains a range for rules that made no decision about it.

use crate::format::{Bytes, Percent, Seconds};
use crate::memory::{Memory, threshold};
use crate::round::SchedulingRound;
use crate::rules::gather;
use crate::rules::placement::spread;
use crate::rules::split::shared_reads;
use crate::{ClusterView, Decision, Rule, Settings};
use isotherm_types::RangeId;

/// Adds to `decisions` an explanation for every rule that has none about `range` yet.
pub(crate) fn add_missing(
    settings: &Settings,
    memory: &mut Memory,
    view: &ClusterView,
    range: RangeId,
    decisions: &mut Vec<Decision>,
) {
    let round = SchedulingRound::new(view, settings, memory, Some(range));
    let Some(i) = (0..view.ranges.len()).find(|&i| round.id(i) == range) else { return };
    if !settings.enabled {
        let reason = "the scheduler is switched off by the cluster settings".to_owned();
        return decisions.push(Decision { range, rule: Rule::Repair, action: None, reason });
    }
    let warm_up_left = round.memory.warm_up_left_ms(view.now_ms, settings);
    if warm_up_left > 0 {
        let left = Seconds(warm_up_left);
        let reason = format!("this meta leader is new: nodes are compared in {left}");
        decisions.push(Decision { range, rule: Rule::LeaderLoad, action: None, reason });
    }
    let all = [
        (Rule::Repair, replicas(&round, i)),
        (Rule::Evacuate, "none of its nodes is draining, leaving or read-only".to_owned()),
        (Rule::Placement, labels(&round, i)),
        (Rule::Split, load_and_size(&round, i)),
        (Rule::Merge, cold(&round, i)),
        (Rule::Gather, gather::why_not(&round)),
        (Rule::LeaderLoad, leader(&round, i)),
        (Rule::ReplicaLoad, "hand-overs are enough to even out load".to_owned()),
        (Rule::Count, counts(&round, i)),
        (Rule::Disk, disks(&round, i)),
    ];
    for (rule, reason) in all {
        if decisions.iter().all(|decision| decision.rule != rule) {
            decisions.push(Decision { range, rule, action: None, reason });
        }
    }
    if let Some(trial) = round.memory.trials.newest(&round.range(i).descriptor.span) {
        let reason = trial.describe(view.now_ms);
        if decisions.iter().all(|decision| !decision.reason.contains(&reason)) {
            decisions.push(Decision { range, rule: Rule::Split, action: None, reason });
        }
    }
    decisions.sort_by_key(|decision| decision.rule);
}

fn replicas(round: &SchedulingRound<'_>, i: usize) -> String {
    let (has, live) = (round.members(i).len(), round.range(i).live.len());
    let wanted = round.view.replicas_wanted;
    if !round.is_free[i] {
        let why = round.why_not_free(i);
        return format!("{has} replicas of {wanted}, but nothing more is ordered for now: {why}");
    }
    format!("{has} replicas of {wanted}, {live} live")
}

fn labels(round: &SchedulingRound<'_>, i: usize) -> String {
    if round.label_values.is_empty() {
        return "nodes have no labels".to_owned();
    }
    let none = crate::round::NO_NODE;
    format!("spread as well as can be: {}", spread(round, i, none, none))
}

fn load_and_size(round: &SchedulingRound<'_>, i: usize) -> String {
    let range = round.range(i);
    let hot = threshold(range, round.view, round.settings);
    let (is, large) = (Bytes(range.live_bytes()), Bytes(round.settings.split_bytes));
    let (cores, shared) = (range.load.fast.cores, shared_reads(range));
    format!("{cores:.2} cores of {hot:.2}: not hot; {is} of {large}: not large{shared}")
}

fn cold(round: &SchedulingRound<'_>, i: usize) -> String {
    let (now, after) = (round.view.now_ms, Seconds(round.settings.merge_after_ms));
    let Some(history) = round.history(i) else { return "not seen yet".to_owned() };
    let Some(since) = history.cold_since_ms else {
        let load = &round.range(i).load;
        let most = load.fast.cores.max(load.slow.cores);
        return format!("{most:.2} cores, cold is below {}", round.settings.cold_cores);
    };
    let lasts = now.saturating_sub(since);
    if lasts < round.settings.merge_after_ms {
        return format!("cold for {} of {after} before a merge", Seconds(lasts));
    }
    let neighbours = [i.checked_sub(1), (i + 1 < round.view.ranges.len()).then_some(i + 1)];
    let sizes = neighbours.into_iter().flatten().map(|n| round.range(n).size_bytes);
    let own = round.range(i).size_bytes;
    match sizes.min() {
        None => "cold, but it has no neighbour".to_owned(),
        Some(least) if least.saturating_add(own) >= round.settings.merge_bytes => format!(
            "cold, but with its smaller neighbour it would have {}, and {} is the limit",
            Bytes(least.saturating_add(own)),
            Bytes(round.settings.merge_bytes)
        ),
        Some(_) => "cold, but its neighbours are not, or not for long enough".to_owned(),
    }
}

fn leader(round: &SchedulingRound<'_>, i: usize) -> String {
    let mean = round.mean_load();
    let Some(node_state) = round.node(round.leaders[i]) else {
        return "it has no leader".to_owned();
    };
    let (band, load) = (round.band(mean), node_state.load());
    let head = format!(
        "its leader {} carries {}, the mean is {}",
        node_state.id(),
        Percent(load),
        Percent(mean)
    );
    if load < mean - band {
        return format!("{head}: it has nothing to give away");
    }
    format!("{head} and differences up to {} are even", Percent(band))
}

fn counts(round: &SchedulingRound<'_>, i: usize) -> String {
    let nodes = round.nodes.iter().filter(|node_state| node_state.may_receive).count().max(1);
    let all: usize = round.nodes.iter().filter(|s| s.may_receive).map(|s| s.replicas).sum();
    let on = round.members(i).iter().filter_map(|&n| round.node(n));
    let counts: Vec<_> = on.map(|s| format!("{} has {}", s.id(), s.replicas)).collect();
    format!(
        "replicas are even: {}, the mean is {:.1}",
        counts.join(", "),
        all as f64 / nodes as f64
    )
}

fn disks(round: &SchedulingRound<'_>, i: usize) -> String {
    let on = round.members(i).iter().filter_map(|&n| round.node(n));
    let used: Vec<_> = on.map(|s| format!("{} {}", s.id(), Percent(s.disk()))).collect();
    format!("disks are even: {}", used.join(", "))
}
