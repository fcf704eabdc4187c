//! Merges busy neighbours whose log entries contain few writes each, if that relieves their bottleneck.
//!
//! Only boundaries that the cluster chose itself are removed. A merge needs a predicted gain and so does a split, so
//! the model never undoes its own work. Where it is wrong, a trial that was kept overrules it for `merge_after_ms`.

use crate::Rule;
use crate::cost_model::{BUSY, CostModel, Placed, merged_cost};
use crate::format::{Gain, Percent};
use crate::price::Benefit;
use crate::round::SchedulingRound;
use crate::rules::merge::merge_if_free;

/// With fewer writes per entry, writes hardly wait at the same time, so one log would need as many entries as two.
const WIDTH_MIN: f64 = 1.5;
/// Fewer entries per second in both ranges together are a light load.
const ENTRIES_MIN: f64 = 50.0;
/// Least share of the cost of both ranges that a merge must save.
const SAVING_MIN: f64 = 0.08;
/// Least predicted gain. It is small, because two ranges may be a small part of the load.
const GAIN_MIN: f64 = 0.01;

/// Merges the pairs for which a gain has been predicted for `hot_after_ms`, and for long enough to pay for lost columns.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let earlier = std::mem::take(&mut round.memory.thin_since);
    let thin: Vec<_> =
        (1..round.view.ranges.len()).filter(|&right| is_thin(round, right - 1, right)).collect();
    if thin.is_empty() || !round.settings.allows_merges() {
        return;
    }
    let Some(mut model) = CostModel::of(round) else { return };
    let now = round.view.now_ms;
    for right in thin {
        let left = right - 1;
        let old = [left, right].map(|i| model.placed(round, i));
        let new = [merged(&old, round.range(left).size_bytes < round.range(right).size_bytes)];
        let (utilization, gain) = (model.bottleneck(&old), model.gain(&old, &new));
        let summary = format!(
            "{} and {} have {:.1} writes per entry, and their bottleneck is {} busy; predicted gain {}",
            round.id(left),
            round.id(right),
            width(round, left, right),
            Percent(utilization.min(1.0)),
            Gain(gain)
        );
        let pays = utilization >= BUSY && gain >= GAIN_MIN;
        if let Some(why) =
            obstacle(round, left, right).or((!pays).then_some("a merge would not help"))
        {
            round.decline(left, Rule::Merge, |_| format!("{summary}: {why}"));
            continue;
        }
        let pair = [left, right].map(|i| (round.id(i), round.range(i).descriptor.epoch.version));
        let since = earlier.get(&pair).copied().unwrap_or(now);
        round.memory.thin_since.insert(pair, since);
        let lasted_ms = now.saturating_sub(since);
        let saved = Benefit::SavedMs((all_cores(&old) - all_cores(&new)) * lasted_ms as f64);
        let losers = [left, right].map(|i| (round.leaders[i] != new[0].leader).then_some(i));
        let survivor = round.node_id(new[0].leader);
        let mut unpaid = losers.into_iter().flatten().filter_map(|i| {
            Some((round.id(i), round.weigh(i, round.warmth(i, survivor), saved).err()?))
        });
        if lasted_ms < round.settings.hot_after_ms {
            round.decline(left, Rule::Merge, |_| format!("{summary}: they merge if that lasts"));
        } else if let Some((id, unpaid)) = unpaid.next() {
            round.decline(left, Rule::Merge, |_| format!("{summary}; {id} waits, {unpaid}"));
        } else if merge_if_free(round, left, right, summary) {
            losers.into_iter().flatten().for_each(|i| round.pay(i, round.warmth(i, survivor)));
            model.replace(&old, &new);
        }
    }
}

/// What `ranges` cost their leaders and followers.
fn all_cores(ranges: &[Placed]) -> f64 {
    ranges.iter().flat_map(|range| range.members.iter().map(|&n| range.cores_on(n))).sum()
}

/// Writes per entry.
fn width(round: &SchedulingRound<'_>, left: usize, right: usize) -> f64 {
    let (left, right) = (round.range(left), round.range(right));
    (left.load.fast.writes + right.load.fast.writes) / (left.cost.entries + right.cost.entries)
}

fn is_thin(round: &SchedulingRound<'_>, left: usize, right: usize) -> bool {
    let (a, b) = (round.range(left).cost, round.range(right).cost);
    a.entries + b.entries >= ENTRIES_MIN
        && width(round, left, right) >= WIDTH_MIN
        && merged_cost(a, b).cores() < (a.cores() + b.cores()) * (1.0 - SAVING_MIN)
}

/// Both ranges as one: on the nodes of the larger one, and with the leader of the left one if it is among them.
fn merged([left, right]: &[Placed; 2], is_right_larger: bool) -> Placed {
    let larger = if is_right_larger { right } else { left };
    Placed {
        cost: merged_cost(left.cost, right.cost),
        follower_share: f64::midpoint(left.follower_share, right.follower_share),
        leader: if larger.members.contains(&left.leader) { left.leader } else { larger.leader },
        members: larger.members.clone(),
    }
}

fn obstacle(round: &SchedulingRound<'_>, left: usize, right: usize) -> Option<&'static str> {
    let (left, right, settings) = (round.range(left), round.range(right), round.settings);
    let boundary = right.descriptor.span.start();
    if round.memory.trials.protects(boundary, round.view.now_ms, settings.merge_after_ms) {
        Some("the trial of their split decides")
    } else if !right.is_automatic {
        Some("their boundary counts as an operator's, and stays while they are warm")
    } else if left.size_bytes.saturating_add(right.size_bytes) >= settings.split_bytes / 2 {
        Some("together they would soon be split for their size")
    } else {
        None
    }
}
