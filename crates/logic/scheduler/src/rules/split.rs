//! Splits hot or large ranges.
//!
//! *Hot*: both load averages are above the threshold; or the one-second average is above twice the
//! threshold and the ten-second one above half of it; or the one-second average was above the threshold for
//! `hot_after_ms` without a break. The latter two detect load that has just begun, for which the ten-second
//! average needs seven seconds.
//!
//! *Worth it*: a hot range is split only if its bottleneck is saturated and the cost model predicts a gain. The
//! split is then a trial ([`super::trial`]). Where there is no model, being hot is enough for a trial.
//!
//! *Transactions* that a split cuts need an entry in each piece, and hold their locks meanwhile. So boundaries avoid
//! them, the model prices those that remain, and a split that cuts too many is not made.
//!
//! *Counters* lie beside their rows. A large range is cut inside of the prefix that they share only if it has nothing else.
//!
//! *Bounded*: a range is split only if its load exceeds the average load of a node divided by
//! `hot_pieces_per_node` (at most four thresholds): smaller pieces do not balance nodes any better. So at
//! any time at most that many ranges per node can be split, and load creates a bounded number of ranges.
//!
//! *Keys that rise or fall with time* load one end wherever a range is split: that growing end is split off once, which
//! relieves the rest, and is then left alone. *One hot key* gets its own range, which is then left alone. Its reads
//! need no scheduler: the leader marks the key, and clients share them through all nodes.

use crate::cost_model::{CostModel, Placed};
use crate::format::{Bytes, Gain, KeyText, Percent, Seconds};
use crate::memory::{Piece, threshold};
use crate::moving_end::MovingEnd;
use crate::round::{SchedulingRound, describe_move};
use crate::rules::split_keys::{self, Cut};
use crate::rules::{split_targets, trial};
use crate::settings::SATURATED;
use crate::trials::{Target, Trial};
use crate::{Action, DesiredState, RangeView, Rule};
use isotherm_types::Key;

/// Approximate cost of one write in reads: it is replicated, synced and applied.
const WRITE_IN_READS: f64 = 8.0;
/// A range with more than this many times the threshold is always worth a split.
const MIN_LOAD_MAX: f64 = 4.0;
/// Least predicted gain of a split for load.
const GAIN_MIN: f64 = 0.15;
/// Largest share of the load whose transactions a split may cut: with a predicted gain that includes their cost, and
/// without a prediction.
const CUT_MAX_PREDICTED: f64 = 0.75;
const CUT_MAX: f64 = 0.25;
/// Factor by which a split into more pieces must be better.
const MORE_PIECES: f64 = 1.03;
/// Most pieces of one trial.
const PIECES_MAX: usize = 12;
/// How long a bottleneck must be saturated, so that the throughput before the trial is known.
const SATURATED_MS: u64 = 1000;
/// Maximum length of a key in a reason, in bytes.
const KEY_SHOWN: usize = 48;

/// Splits hot ranges, or else large ones.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let nodes = round.nodes.iter().filter(|node_state| node_state.may_lead).count();
    let cores: f64 = round.cores.iter().sum();
    let mean = cores / nodes.max(1) as f64;
    let mut under_way =
        round.memory.orders().filter(|(_, o)| matches!(o.action, Action::Split { .. })).count();
    let most = nodes.max(1).saturating_mul(round.settings.splits_per_node);
    // The hottest first, because the number of concurrent splits is limited.
    let is_due = |&i: &usize| {
        let range = round.range(i);
        let hot = threshold(range, round.view, round.settings);
        range.load.fast.cores.max(range.load.slow.cores) > hot
            || range.live_bytes() > round.settings.split_bytes
    };
    let mut due: Vec<usize> = (0..round.view.ranges.len()).filter(is_due).collect();
    due.sort_by(|&a, &b| {
        let load = |i: usize| round.range(i).load.fast.cores;
        load(b).total_cmp(&load(a)).then(a.cmp(&b))
    });
    let model = if due.is_empty() { None } else { CostModel::of(round) };
    let saturated = std::mem::take(&mut round.memory.saturated_since);
    for i in due {
        if model
            .as_ref()
            .is_some_and(|model| model.bottleneck(&[model.placed(round, i)]) >= SATURATED)
        {
            let id = round.id(i);
            let since = saturated.get(&id).copied().unwrap_or(round.view.now_ms);
            round.memory.saturated_since.insert(id, since);
        }
        let plan = match plan_for_load(round, model.as_ref(), i, nodes, mean) {
            Err(Some(why)) if round.range(i).live_bytes() <= round.settings.split_bytes => Err(why),
            Err(_) => plan_for_size(round, i),
            Ok(plan) => Ok(plan),
        };
        match plan {
            Ok(plan) => under_way += usize::from(carry_out(round, i, plan, under_way, most)),
            Err(why) => round.decline(i, Rule::Split, |_| why),
        }
    }
}

/// A split that should be made.
struct Plan {
    keys: Vec<Key>,
    pieces: Vec<Piece>,
    is_for_load: bool,
    trial: Option<Trial>,
    why: String,
}

fn carry_out(
    round: &mut SchedulingRound<'_>,
    i: usize,
    plan: Plan,
    under_way: usize,
    most: usize,
) -> bool {
    if let Some(pending) = round.pending(i).filter(|_| {
        round
            .memory
            .order(round.id(i))
            .is_none_or(|o| !matches!(o.action, Action::CancelMove { .. }))
    }) {
        let now = round.view.now_ms;
        let source = pending.from.and_then(|from| round.view.nodes.get(&from));
        let must = source.is_none_or(|node| {
            node.liveness != crate::Liveness::Up || node.intent == DesiredState::Decommissioning
        });
        let moving = describe_move(pending, now);
        if must || !plan.is_for_load {
            round.decline(i, Rule::Split, |_| format!("{}; {moving}: that goes first", plan.why));
            return false;
        }
        let range = round.id(i);
        let reason = format!("{}; {moving}: given up, the cut is more urgent", plan.why);
        round.order(i, Rule::Split, Action::CancelMove { range }, reason);
        return false;
    }
    if !round.is_free[i] {
        round.decline(i, Rule::Split, |round| format!("{}; {}", plan.why, round.why_not_free(i)));
        return false;
    }
    if !round.range(i).may_split {
        round.decline(i, Rule::Split, |round| {
            let range = round.range(i);
            format!(
                "{}; but not all of its {} live replicas have applied the last split of its lineage \
                 yet: it is cut when they have",
                plan.why,
                range.live.len()
            )
        });
        return false;
    }
    if under_way >= most {
        round.decline(i, Rule::Split, |_| {
            format!(
                "{}; {under_way} splits of hotter ranges are under way, {most} may be",
                plan.why
            )
        });
        return false;
    }
    if let Some(trial) = plan.trial {
        round.memory.trials.begin(trial);
    }
    let (range, keys) = (round.id(i), plan.keys);
    round.order_with(i, Rule::Split, Action::Split { range, keys }, plan.why, |order| {
        order.pieces = plan.pieces;
    });
    true
}

/// The split of a hot range. The error explains why there is none; it is `None` if the range is not hot at
/// all.
fn plan_for_load(
    round: &SchedulingRound<'_>,
    model: Option<&CostModel>,
    i: usize,
    nodes: usize,
    mean: f64,
) -> Result<Plan, Option<String>> {
    let range = round.range(i);
    let (fast, slow) = (range.load.fast, range.load.slow);
    let hot = threshold(range, round.view, round.settings);
    if fast.cores.max(slow.cores) <= hot {
        return Err(None);
    }
    let summary = format!(
        "{:.2} cores over 1 s and {:.2} over 10 s, hot is {hot:.2}",
        fast.cores, slow.cores
    );
    if let Some(why) = why_not_now(round, i, mean, &summary) {
        return Err(Some(why));
    }
    if let Some(plan) = growing_end(round, i, &summary)? {
        let Some(model) = model else {
            return threshold_trial(round, i, &summary, plan).map_err(Some);
        };
        return best_trial(round, model, i, &summary, std::iter::once(Ok(plan))).map_err(Some);
    }
    if let Some(model) = model {
        let plans = (2..=nodes.clamp(2, PIECES_MAX)).map(|n| plan_by_sample(range, n, &summary));
        return best_trial(round, model, i, &summary, plans).map_err(Some);
    }
    // As many pieces as give each of them the load that a node should have.
    let fair = mean.clamp(hot, MIN_LOAD_MAX * hot);
    let pieces = ((fast.cores / fair).round() as usize).clamp(2, nodes.max(2));
    let plan = plan_by_sample(range, pieces, &summary)?;
    threshold_trial(round, i, &summary, plan).map_err(Some)
}

/// `plan` as a trial without a prediction. The error explains why it is not tried.
fn threshold_trial(
    round: &SchedulingRound<'_>,
    i: usize,
    summary: &str,
    mut plan: Plan,
) -> Result<Plan, String> {
    let (span, now) = (&round.range(i).descriptor.span, round.view.now_ms);
    if let Some(trial) = round.memory.trials.blocking(span, now).filter(|t| !t.is_passive()) {
        return Err(format!("{summary}; {}", trial.describe(now)));
    }
    count_transactions(round.range(i), &mut plan, CUT_MAX)?;
    let trial = trial::new(round, None, i, &plan.keys);
    // Without a rate there is nothing to compare.
    Ok(Plan { trial: (trial.before.throughput > 0.0).then_some(trial), ..plan })
}

/// The share of the load whose transactions `plan` cuts, which is added to its reason. It is an error above `most`.
fn count_transactions(range: &RangeView, plan: &mut Plan, most: f64) -> Result<f64, String> {
    let cut = split_keys::cut_share(&range.descriptor.span, &range.load.sample, &plan.keys);
    let share = Percent(cut);
    if cut > most {
        return Err(format!(
            "{}, but that would cut the transactions of {share} of the load, and a split may cut {}: \
             transactions across ranges are slower",
            plan.why,
            Percent(most)
        ));
    }
    if cut > 0.0 {
        plan.why = format!("{}; it cuts the transactions of {share} of the load", plan.why);
    }
    Ok(cut)
}

/// The one of `plans` with the highest predicted gain, as a trial. The error explains why none is tried.
fn best_trial(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    i: usize,
    summary: &str,
    plans: impl Iterator<Item = Result<Plan, String>>,
) -> Result<Plan, String> {
    let (span, trials, now) =
        (&round.range(i).descriptor.span, &round.memory.trials, round.view.now_ms);
    if let Some(trial) = trials.blocking(span, now) {
        return Err(format!("{summary}; {}", trial.describe(now)));
    }
    let before = trial::measure(round, Some(model), i..i + 1);
    let busy = format!("its bottleneck is {} busy", Percent(before.utilization));
    let since = round.memory.saturated_since.get(&round.id(i));
    if since.is_none_or(|&since| now.saturating_sub(since) < SATURATED_MS) {
        let (limit, time) = (Percent(SATURATED), Seconds(SATURATED_MS));
        return Err(format!(
            "{summary}; {busy}: no predicted gain until it is above {limit} for {time}"
        ));
    }
    let whole = [model.placed(round, i)];
    let mut best: Option<(f64, Plan, Vec<Placed>)> = None;
    let mut refusal = None;
    for plan in plans {
        let mut plan = plan?;
        let cut = match count_transactions(round.range(i), &mut plan, CUT_MAX_PREDICTED) {
            Ok(cut) => cut,
            Err(why) => {
                refusal.get_or_insert(why);
                continue;
            }
        };
        let placed = split_targets::place(round, model, i, &plan.pieces, cut);
        let gain = model.gain(&whole, &placed);
        if best.as_ref().is_none_or(|(most, ..)| 1.0 + gain > (1.0 + most) * MORE_PIECES) {
            best = Some((gain, plan, placed));
        }
    }
    let (predicted, plan, placed) =
        best.ok_or_else(|| refusal.unwrap_or_else(|| summary.to_owned()))?;
    let why = format!("{}; {busy}; predicted gain {}", plan.why, Gain(predicted));
    if predicted < GAIN_MIN {
        return Err(format!(
            "{why}, and a split needs {}: too little CPU is spare for what it costs",
            Gain(GAIN_MIN)
        ));
    }
    let target = |(piece, placed): (&Piece, Placed)| Target {
        start: piece.start.clone(),
        leader: round.node_id(placed.leader),
        members: placed.members.iter().map(|&n| round.node_id(n)).collect(),
    };
    let targets: Vec<_> = plan.pieces.iter().zip(placed).map(target).collect();
    if let Some(target) = targets.iter().find(|target| trials.is_reserved(target.leader)) {
        return Err(format!("{why}, but {} gets a piece of another split first", target.leader));
    }
    let trial = Trial {
        targets,
        predicted: Some(predicted),
        ..trial::new(round, Some(model), i, &plan.keys)
    };
    Ok(Plan { why, trial: Some(trial), ..plan })
}

/// Explains why the hot range `i` should not be split now: its load may not last, is too low to matter, or
/// was measured before the last change of the range.
fn why_not_now(round: &SchedulingRound<'_>, i: usize, mean: f64, summary: &str) -> Option<String> {
    let (range, history, now) = (round.range(i), round.history(i), round.view.now_ms);
    let (fast, slow) = (range.load.fast, range.load.slow);
    let hot = threshold(range, round.view, round.settings);
    if fast.cores <= hot {
        return Some(format!("{summary}: cooling down"));
    }
    let lasts = history
        .and_then(|history| history.hot_since_ms)
        .map_or(0, |since| now.saturating_sub(since));
    let is_hot = slow.cores > hot
        || (fast.cores > 2.0 * hot && slow.cores > hot / 2.0)
        || lasts >= round.settings.hot_after_ms;
    if !is_hot {
        let (lasts, after) = (Seconds(lasts), Seconds(round.settings.hot_after_ms));
        return Some(format!("{summary}: hot for {lasts} only, a burst may last {after}"));
    }
    let min_load = (mean / round.settings.hot_pieces_per_node).clamp(hot, MIN_LOAD_MAX * hot);
    if fast.cores <= min_load {
        return Some(format!(
            "{summary}, but nodes carry {mean:.2} cores on average: pieces below {min_load:.2} do not \
             even them out any better"
        ));
    }
    let history = history.filter(|history| history.is_cooling_down(now))?;
    let wait = Seconds(history.cooldown_until_ms.saturating_sub(now));
    let is_new =
        history.split_ms.is_some_and(|at| now.saturating_sub(at) < round.settings.cooldown_ms);
    let what = if is_new { "its bounds" } else { "its leader" };
    Some(format!("{summary}, but {what} changed lately: cooldown for another {wait}"))
}

/// The split of a hot range into `pieces` of about equal load, as far as the sampled keys permit it.
fn plan_by_sample(range: &RangeView, pieces: usize, summary: &str) -> Result<Plan, String> {
    let span = &range.descriptor.span;
    match split_keys::choose(span, &range.load.sample, pieces) {
        Cut::FewRows(rows) => Err(format!(
            "{summary}, but scans and totals of {rows} rows cause it: wherever it is cut, they read both \
             sides"
        )),
        Cut::NoSample => Err(format!("{summary}, but no key was sampled yet to cut at")),
        Cut::OneKey { key, share, keys, .. } if keys.is_empty() => Err(format!(
            "{summary}, but one key carries {}: {} is its own range already, and one key cannot be \
             cut{}",
            Percent(share),
            show(&key),
            shared_reads(range)
        )),
        Cut::OneKey { key, share, keys, shares } => {
            let why = format!(
                "{summary}; one key carries {}: {} gets its own range",
                Percent(share),
                show(&key)
            );
            Ok(plan(span.start(), keys, &shares, why))
        }
        Cut::At { keys, shares } => {
            let parts: Vec<_> = shares.iter().map(|&share| Percent(share).to_string()).collect();
            let why = format!("{summary}; pieces with {} of the load", parts.join(", "));
            Ok(plan(span.start(), keys, &shares, why))
        }
    }
}

fn plan(start: &Key, keys: Vec<Key>, shares: &[f64], why: String) -> Plan {
    let starts = Some(start).into_iter().chain(&keys).cloned();
    let piece = |(start, &share): (Key, &f64)| Piece { start, share, is_growing: false };
    let pieces = starts.zip(shares).map(piece).collect();
    Plan { keys, pieces, is_for_load: true, trial: None, why }
}

/// The split that cuts off the growing end of range `i`; `None` if its load does not move. The error explains why the
/// end is not cut off.
fn growing_end(
    round: &SchedulingRound<'_>,
    i: usize,
    summary: &str,
) -> Result<Option<Plan>, String> {
    const STAYS: &str = "the growing end is its own range already, and wherever it is cut the load goes on at its end";
    let (range, history) = (round.range(i), round.history(i));
    let (span, fast) = (&range.descriptor.span, range.load.fast);
    let appends = if fast.writes > 0.0 { fast.appends / fast.writes } else { 0.0 };
    let (what, end) = if appends > 0.5 && fast.writes * WRITE_IN_READS > fast.reads {
        let end = |front| MovingEnd { front, is_rising: true, share: appends };
        let what = format!("{summary}, {} of its writes are appends", Percent(appends));
        (what, split_keys::highest(span, &range.load.sample).map(end))
    } else if let Some(end) = MovingEnd::of(range) {
        let (share, how) = (Percent(end.share), if end.is_rising { "rise" } else { "fall" });
        (format!("{summary}, {share} of its load is on keys that {how} with time"), Some(end))
    } else if history.is_some_and(|history| history.is_moving(round.view.now_ms)) {
        return Err(format!("{summary}, and its keys have moved with time lately: {STAYS}"));
    } else {
        return Ok(None);
    };
    if history.is_some_and(|history| history.is_growing) {
        return Err(format!("{what}: {STAYS}"));
    }
    let Some(MovingEnd { front, is_rising, share }) = end.filter(|end| end.front != *span.start())
    else {
        return Err(format!("{what}, but no key was sampled yet to cut the growing end off"));
    };
    let (side, shares) =
        if is_rising { ("above", [1.0 - share, share]) } else { ("below", [share, 1.0 - share]) };
    let why = format!("{what}: the growing end, {side} {}, gets its own range", show(&front));
    let mut plan = plan(span.start(), vec![front], &shares, why);
    plan.pieces[usize::from(is_rising)].is_growing = true;
    Ok(Some(plan))
}

fn plan_for_size(round: &SchedulingRound<'_>, i: usize) -> Result<Plan, String> {
    let (range, history, now) = (round.range(i), round.history(i), round.view.now_ms);
    let summary =
        format!("{}, large is {}", Bytes(range.live_bytes()), Bytes(round.settings.split_bytes));
    let cooldown = round.settings.cooldown_ms.saturating_mul(3);
    let age = history.and_then(|history| history.split_ms).map(|at| now.saturating_sub(at));
    if let Some(age) = age.filter(|&age| age < cooldown) {
        let (age, wait) = (Seconds(age), Seconds(cooldown.saturating_sub(age)));
        return Err(format!(
            "{summary}, but it was cut {age} ago: its size is reliable again in {wait}"
        ));
    }
    let span = &range.descriptor.span;
    let inside = |key: &Key| span.contains(key) && key != span.start();
    let middle = range.middle.clone().filter(inside);
    let (key, how) = match middle {
        Some(key) => (Some(key), "half of its bytes lie below"),
        None => {
            (split_keys::median(span, &range.load.sample), "half of its sampled load lies below")
        }
    };
    let Some(key) = key else {
        return Err(format!("{summary}, but no key in its middle is known to cut at"));
    };
    let mut why = format!("{summary}; {how} {}", show(&key));
    // Each such cut takes a while, so a range that outgrows them is halved instead.
    let has_time = range.live_bytes() <= round.settings.split_bytes.saturating_mul(2);
    let beside = split_keys::beside_shared_prefix(span, &key, &round.view.shared_prefixes)
        .filter(|_| has_time);
    if beside.is_some() {
        why += ", but that would part rows from their counter";
    }
    let key = beside.unwrap_or(key);
    let mut plan = plan(span.start(), vec![key], &[0.5, 0.5], why);
    // Either half can have the growing end. The mark has no effect on a range whose load does not move.
    let is_growing = history.is_some_and(|history| history.is_growing);
    plan.pieces.iter_mut().for_each(|piece| piece.is_growing = is_growing);
    plan.is_for_load = false;
    Ok(plan)
}

/// The end of a reason, which says what is done about the key of `range` with the most reads. Empty unless that key is hot.
pub(crate) fn shared_reads(range: &RangeView) -> String {
    let Some(hot) = range.load.hot_keys.first() else { return String::new() };
    format!(
        "; {:.0} reads/s of {} are shared through all nodes, and the leader answers {:.0} requests/s",
        hot.reads,
        show(&hot.key),
        hot.requests
    )
}

/// Formats a key for a reason.
fn show(key: &Key) -> String {
    let dots = if key.len() > KEY_SHOWN { "…" } else { "" };
    format!("\"{}\"{dots}", KeyText(&key[..key.len().min(KEY_SHOWN)]))
}
