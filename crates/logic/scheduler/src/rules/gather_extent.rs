//! Spreads gathered leaders when their nodes run short, and gathers them again when fewer nodes are enough.
//!
//! A load near a threshold moves nothing back and forth: leaders spread above `spread_above` and gather below the lower
//! `gather_below`, both conditions must last, and each spread doubles the pause before they gather again.

use crate::cost_model::{CostModel, Placed};
use crate::format::Percent;
use crate::gathering::{Extent, Gathering};
use crate::round::SchedulingRound;
use crate::rules::gather_plan::{Evens, Group, ranges_with_columns};
use crate::rules::trial;
use crate::trials::{Phase, Trial};
use isotherm_types::{Backoff, KeyRange};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a shortage must last. A flush or a single large query is over sooner.
const SHORT_MS: u64 = 5_000;
/// Least predicted gain of a spread. It is lower than that of a split, because a transfer is cheap to undo.
const GAIN_MIN: f64 = 0.1;
/// After this time the spread is measured, wherever its leaders are.
const PLACE_MS: u64 = 10_000;
/// After a spread that did not pay, a load that has grown by this utilization is tried at once.
const GROWN: f64 = 0.1;
/// Otherwise only a load above this utilization is tried again, because its node does not carry all of it.
const FULL: f64 = 0.9;
/// The pause before leaders gather again grows to this multiple of the first one.
const PAUSE_FACTOR_MAX: u32 = 64;
/// An extent that has lasted this long ends a series of spreads.
const SERIES_MS: u64 = 2 * 60 * 60 * 1000;

/// Whether the operator has set a threshold, and a range is above it. Its pieces are meant to spread.
fn is_hot(round: &SchedulingRound<'_>, group: &Group) -> bool {
    let is_hot = |&i: &usize| round.history(i).is_some_and(|range| range.hot_since_ms.is_some());
    round.settings.splits_by_threshold && group.ranges.iter().any(is_hot)
}

/// The narrowest extent below `than` whose nodes can carry the group, with its plan.
fn narrowest(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    group: &Group,
    than: Extent,
) -> Option<(Extent, Vec<Placed>)> {
    let extents = group.extents().filter(|&extent| extent < than && !is_hot(round, group));
    let mut plans = extents.map(|extent| (extent, group.plan(round, model, extent, Evens::Cores)));
    plans.find(|(_, plan)| group.fits(round, model, plan))
}

/// Sets the extent for a new site.
pub(super) fn begin(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    group: &Group,
    state: &mut Gathering,
) {
    let (extent, planned) = match narrowest(round, model, group, Extent::Cluster) {
        Some((extent, plan)) => (extent, group.transfers(round, &plan)),
        None => (Extent::Cluster, BTreeMap::new()),
    };
    (state.shortage, state.trial) = (None, None);
    state.enter(extent, planned, round.view.now_ms);
}

/// Narrows the extent if that has been possible for long enough. Without a lasting load there is no reason to.
pub(super) fn narrow(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    group: &Group,
    state: &mut Gathering,
    is_loaded: bool,
) {
    let now = round.view.now_ms;
    let may = is_loaded && now >= state.paused_until_ms && !state.is_on_trial();
    let found = if may { narrowest(round, model, group, state.extent) } else { None };
    if state.fits.lasts(found.is_some(), now, round.settings.gather_after_ms)
        && let Some((extent, plan)) = found
    {
        state.trial = None;
        state.enter(extent, group.transfers(round, &plan), now);
    }
}

/// Widens the extent because of `shortage`, and begins the pause before it may narrow.
pub(super) fn spread(
    round: &SchedulingRound<'_>,
    group: &Group,
    state: &mut Gathering,
    extent: Extent,
    plan: &[Placed],
    shortage: String,
) {
    let now = round.view.now_ms;
    if now.saturating_sub(state.since_ms) >= SERIES_MS {
        state.spreads = 0;
    }
    let first = Duration::from_millis(round.settings.return_after_ms);
    let pause = Backoff::new(first, first.saturating_mul(PAUSE_FACTOR_MAX)).pause(state.spreads);
    state.paused_until_ms = now.saturating_add(pause.as_millis() as u64);
    state.spreads = state.spreads.saturating_add(1);
    state.enter(extent, group.transfers(round, plan), now);
    (state.shortage, state.trial) = (Some(shortage), None);
}

/// Spreads the leaders if a shortage has lasted, and more nodes would relieve it.
pub(super) fn widen(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    group: &Group,
    state: &mut Gathering,
) {
    if state.extent == Extent::Cluster || state.is_on_trial() {
        return;
    }
    let utilization = model.bottleneck(&group.placed).min(1.0);
    let lacks_cores = utilization >= round.settings.spread_above;
    // Another node would lack the memory for a single range too.
    let with_columns = ranges_with_columns(round);
    let lacks_memory =
        |n: u32| round.nodes[n as usize].view.columns.is_short && with_columns[n as usize] > 1;
    let any_lacks_memory = group.placed.iter().any(|range| lacks_memory(range.leader));
    let is_hot = is_hot(round, group);
    if !state.short.lasts(lacks_cores || any_lacks_memory || is_hot, round.view.now_ms, SHORT_MS) {
        return;
    }
    if is_hot {
        let why = "a range is above split.hot_cores".to_owned();
        return spread(round, group, state, Extent::Cluster, &group.placed, why);
    }
    let before = state.extent;
    // The nodes of the present zone may only be loaded unevenly.
    for extent in group.extents().filter(|&extent| extent >= before.max(Extent::Zone)) {
        if any_lacks_memory && extent > before {
            let plan = group.plan(round, model, extent, Evens::Columns);
            let mut changes = group.changes(&plan).into_iter();
            if let Some((_, from, _)) =
                changes.find(|&(i, from, _)| round.range(i).has_columns && lacks_memory(from))
            {
                let why = format!("{} lacked memory for their columns", round.node_id(from));
                return spread(round, group, state, extent, &plan, why);
            }
        }
        if lacks_cores && may_try(round, state, utilization) {
            let plan = group.plan(round, model, extent, Evens::Cores);
            let gain = model.gain(&group.placed, &plan);
            if gain >= GAIN_MIN {
                let trial = new_trial(round, model, state, gain);
                let why = format!("their node was {} busy", Percent(utilization));
                spread(round, group, state, extent, &plan, why);
                state.trial = Some((trial, before));
                return;
            }
        }
    }
}

/// Whether the last trial permits another one at this `utilization`.
fn may_try(round: &SchedulingRound<'_>, state: &Gathering, utilization: f64) -> bool {
    let failed = state.trial.as_ref().filter(|(trial, _)| trial.phase == Phase::Failed);
    failed.is_none_or(|(trial, _)| {
        utilization >= trial.before.utilization + GROWN
            || (utilization >= FULL && trial.backoff_left_ms(round.view.now_ms) == 0)
    })
}

/// The trial of a spread measures all keys, and keeps no other rule from splitting them meanwhile.
fn new_trial(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    state: &Gathering,
    gain: f64,
) -> Trial {
    Trial {
        span: KeyRange::all(),
        boundaries: Vec::new(),
        targets: Vec::new(),
        before: trial::measure(round, Some(model), 0..round.view.ranges.len()),
        has_writes: true,
        predicted: Some(gain),
        measured: None,
        phase: Phase::Placing,
        since_ms: round.view.now_ms,
        failures: state.trial.as_ref().map_or(0, |(trial, _)| trial.failures),
    }
}

/// Advances the trial of the last spread, and gathers the leaders again if it did not pay.
pub(super) fn judge(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    group: &Group,
    state: &mut Gathering,
) {
    let now = round.view.now_ms;
    let Some((trial, before)) = &mut state.trial else { return };
    if trial.phase == Phase::Placing && (state.planned.is_empty() || trial.age_ms(now) >= PLACE_MS)
    {
        trial.enter(Phase::Settling, now);
    }
    trial::observe(round, Some(model), trial, 0..round.view.ranges.len());
    if trial.phase != Phase::Undoing {
        return;
    }
    let before = *before;
    let plan = group.plan(round, model, before, Evens::Cores);
    if before < state.extent && group.fits(round, model, &plan) {
        // The clients ask for less now. The leaders gather when that has lasted.
        return trial.enter(Phase::Discarded, now);
    }
    trial.enter(Phase::Failed, now);
    state.enter(before, group.transfers(round, &plan), now);
}
