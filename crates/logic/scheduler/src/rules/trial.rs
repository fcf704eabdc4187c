//! Runs the trial of each split for load: brings the pieces to the nodes that the prediction assumed, measures, and
//! merges them again if the split did not pay.
//!
//! Later rules leave the pieces alone meanwhile, so that the measurement is one of the planned placement. A split that
//! the threshold alone decided has no such plan, and needs no gain: it is undone only if the throughput falls.

use crate::cost_model::{BUSY, CostModel};
use crate::round::{NO_NODE, SchedulingRound};
use crate::rules::{merge, split_targets};
use crate::trials::{Measurement, Phase, Target, Trial};
use crate::{Action, Rule};
use isotherm_types::Key;
use std::ops::Range;

/// After this time the pieces are measured wherever they are.
const PLACE_MS: u64 = 60_000;
const MEASURE_MS: u64 = 8_000;
/// Pieces that cannot be merged within this time stay.
const UNDO_MS: u64 = 300_000;
/// Smaller changes of the throughput are noise.
const NOISE: f64 = 0.05;
/// A loss of this share of the throughput undoes any split.
const FALL: f64 = 0.25;
/// With less than this share of the requests left, the clients have stopped.
const STOPPED: f64 = 0.02;
/// Writes are a substantial part of a load if they cause this share of its cost.
const WRITES_MIN: f64 = 0.25;

/// The trial of a split of range `i` at `keys`, without a prediction.
pub(super) fn new(
    round: &SchedulingRound<'_>,
    model: Option<&CostModel>,
    i: usize,
    keys: &[Key],
) -> Trial {
    let (span, cost) = (&round.range(i).descriptor.span, round.range(i).cost);
    Trial {
        span: span.clone(),
        boundaries: keys.to_vec(),
        targets: Vec::new(),
        before: measure(round, model, i..i + 1),
        has_writes: cost.replicated_cores() > WRITES_MIN * cost.cores(),
        predicted: None,
        measured: None,
        phase: Phase::Placing,
        since_ms: round.view.now_ms,
        failures: round.memory.trials.newest(span).map_or(0, |trial| trial.failures),
    }
}

/// Advances all trials.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let now = round.view.now_ms;
    round.memory.trials.forget_old(now);
    if !round.memory.trials.0.iter().any(Trial::is_running) {
        return;
    }
    let model = CostModel::of(round);
    let mut trials = std::mem::take(&mut round.memory.trials);
    for trial in trials.0.iter_mut().filter(|trial| trial.is_running()) {
        if trial.predicted.is_some() && model.is_none() {
            trial.enter(Phase::Discarded, now);
            continue;
        }
        let ranges = &round.view.ranges;
        let after = ranges.partition_point(|r| r.descriptor.span.start() <= trial.span.start());
        let first = after.saturating_sub(1);
        let count =
            ranges[first..].iter().take_while(|r| r.descriptor.span.overlaps(&trial.span)).count();
        let model = model.as_ref().filter(|_| trial.predicted.is_some());
        advance(round, model, trial, first..first + count);
        if trial.predicted.is_none() && trial.phase != Phase::Undoing {
            continue;
        }
        for i in first..first + count {
            round.is_free[i] = false;
            round.decline(i, Rule::Split, |_| trial.describe(now));
        }
    }
    round.memory.trials = trials;
}

fn advance(
    round: &mut SchedulingRound<'_>,
    model: Option<&CostModel>,
    trial: &mut Trial,
    pieces: Range<usize>,
) {
    let now = round.view.now_ms;
    let age = trial.age_ms(now);
    let starts: Vec<_> = pieces.clone().map(|i| round.range(i).descriptor.span.start()).collect();
    let is_ordered = pieces.clone().any(|i| round.memory.order(round.id(i)).is_some());
    if trial.is_passive() && !is_ordered {
        // If one split of a series fails, the others are still judged.
        trial.boundaries.retain(|key| starts.contains(&key));
    }
    let is_split =
        !trial.boundaries.is_empty() && trial.boundaries.iter().all(|key| starts.contains(&key));
    match trial.phase {
        Phase::Undoing => {
            if age >= UNDO_MS || undo(round, trial, pieces) {
                trial.enter(Phase::Failed, now);
            }
        }
        Phase::Placing if !is_split && is_ordered => {}
        _ if !is_split => trial.enter(Phase::Discarded, now),
        Phase::Placing => {
            if age >= PLACE_MS || place(round, trial, pieces) {
                trial.enter(Phase::Settling, now);
            }
        }
        _ => observe(round, model, trial, pieces),
    }
}

/// Measures `pieces` once they are in place, and then judges the trial.
pub(super) fn observe(
    round: &SchedulingRound<'_>,
    model: Option<&CostModel>,
    trial: &mut Trial,
    pieces: Range<usize>,
) {
    let now = round.view.now_ms;
    let age = trial.age_ms(now);
    match trial.phase {
        Phase::Settling if age >= round.settings.cooldown_ms => {
            trial.enter(Phase::Measuring { sum: Measurement::default(), views: 0 }, now);
        }
        Phase::Measuring { mut sum, views } => {
            let (measured, views) = (measure(round, model, pieces.clone()), views + 1);
            sum.throughput += measured.throughput;
            sum.writes += measured.writes;
            sum.utilization += measured.utilization;
            trial.phase = Phase::Measuring { sum, views };
            if is_idle(trial, measured.utilization, BUSY / 2.0)
                && measured.throughput < trial.before.throughput / 2.0
            {
                // The clients have stopped, which would spoil the average.
                trial.enter(Phase::Discarded, now);
            } else if age >= MEASURE_MS {
                let rates = pieces.map(|i| round.range(i).load.fast);
                let requests: f64 = rates.map(|rates| rates.reads + rates.writes).sum();
                if requests < STOPPED * trial.before.throughput {
                    trial.enter(Phase::Discarded, now);
                } else {
                    judge(trial, sum, views, now);
                }
            }
        }
        _ => {}
    }
}

/// Whether a `utilization` below `limit` shows that the clients ask for less. For writes it does not: transactions that
/// a split has cut wait for each other's locks, which leaves the CPU idle too.
fn is_idle(trial: &Trial, utilization: f64, limit: f64) -> bool {
    !trial.has_writes && utilization < limit
}

/// How `ranges` are served now.
pub(super) fn measure(
    round: &SchedulingRound<'_>,
    model: Option<&CostModel>,
    ranges: Range<usize>,
) -> Measurement {
    let utilization = model.map_or(1.0, |model| {
        let placed: Vec<_> = ranges.clone().map(|i| model.placed(round, i)).collect();
        model.bottleneck(&placed).min(1.0)
    });
    let (mut reads, mut writes) = (0.0, 0.0);
    for range in ranges.map(|i| round.range(i)) {
        reads += range.load.fast.reads;
        writes += (range.load.fast.writes - range.cost.futile_writes).max(0.0);
    }
    Measurement { throughput: reads + writes, writes, utilization }
}

fn judge(trial: &mut Trial, sum: Measurement, views: u32, now_ms: u64) {
    let change = |sum: f64, before: f64| sum / f64::from(views) / before.max(1.0) - 1.0;
    let mut gain = change(sum.throughput, trial.before.throughput);
    let of_writes = change(sum.writes, trial.before.writes);
    if trial.has_writes && of_writes < -FALL {
        // The many rows of scans would hide that.
        gain = gain.min(of_writes);
    }
    let utilization = sum.utilization / f64::from(views);
    // Clients with a fixed rate gain no throughput, but they wait less.
    let is_relieved = utilization < trial.before.utilization * (1.0 - 3.0 * NOISE);
    let has_paid = match trial.predicted {
        Some(_) => gain >= NOISE || (gain > -NOISE && is_relieved),
        None => gain >= -FALL,
    };
    trial.measured = Some(gain);
    if has_paid {
        trial.failures = 0;
        trial.enter(Phase::Kept, now_ms);
    } else if is_idle(trial, utilization, BUSY) && gain < -0.5 {
        trial.enter(Phase::Discarded, now_ms);
    } else {
        trial.failures += 1;
        trial.enter(Phase::Undoing, now_ms);
    }
}

/// Orders the next step of each piece to its target. Returns whether no step is left.
fn place(round: &mut SchedulingRound<'_>, trial: &Trial, pieces: Range<usize>) -> bool {
    let mut is_done = true;
    for i in pieces {
        let start = round.range(i).descriptor.span.start();
        if let Some(target) = trial.targets.iter().rfind(|target| target.start <= *start) {
            is_done &= round.is_free[i] && place_piece(round, trial, i, target);
        }
    }
    is_done
}

fn place_piece(round: &mut SchedulingRound<'_>, trial: &Trial, i: usize, target: &Target) -> bool {
    let (range, reason) = (round.id(i), trial.describe(round.view.now_ms));
    let index = |node| round.ordinals.get(node).copied().unwrap_or(NO_NODE);
    let leader = index(&target.leader);
    let mut wanted: Vec<_> = target.members.iter().map(index).collect();
    if round.candidates(i).any(|n| n == leader) {
        let transfer = Action::Transfer { range, to: target.leader };
        round.order_with(i, Rule::LeaderLoad, transfer, reason, |order| order.can_wait = false);
        return false;
    }
    // The future leader comes first and the current one leaves last, so that the leader changes once.
    let mut members = round.members(i).to_vec();
    wanted.sort_by_key(|&n| n != leader);
    members.sort_by_key(|&n| n == round.leaders[i]);
    let leaving = || members.iter().copied().filter(|n| !wanted.contains(n));
    let mut moves = wanted.iter().flat_map(|&to| leaving().map(move |from| (from, to)));
    let Some((from, to)) =
        moves.find(|&(from, to)| split_targets::may_move(round, i, &members, from, to))
    else {
        // Directly after a split, the leader is not in contact with all replicas yet.
        return round.is_fully_live(i)
            || (round.leaders[i] == leader && leaving().next().is_none());
    };
    if !round.is_sending_enough(i) && !round.is_receiving_enough(&round.nodes[to as usize]) {
        let action = Action::Move { range, from: round.node_id(from), to: round.node_id(to) };
        round.order(i, Rule::ReplicaLoad, action, reason);
    }
    false
}

/// Merges the pieces at the boundaries of the trial. Returns whether none is left to merge.
fn undo(round: &mut SchedulingRound<'_>, trial: &Trial, pieces: Range<usize>) -> bool {
    let mut is_done = true;
    let mut taken = None;
    for right in pieces.skip(1) {
        let left = right - 1;
        let bytes = round.range(left).size_bytes.saturating_add(round.range(right).size_bytes);
        if round.settings.allows_merges()
            && taken != Some(left)
            && bytes < round.settings.split_bytes
            && trial.has_boundary(round.range(right).descriptor.span.start())
        {
            (is_done, taken) = (false, Some(right));
            let reason = trial.describe(round.view.now_ms);
            merge::merge_if_free(round, left, right, reason);
        }
    }
    is_done
}
