//! Splits for load as trials: what was predicted, what was measured, and when the keys may be split again.

use crate::format::{Gain, Seconds};
use isotherm_types::{Backoff, Key, KeyRange, NodeId};
use std::time::Duration;

const PAUSE_MAX: Duration = Duration::from_secs(64 * 60);
/// Pauses after trials that failed.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(60), PAUSE_MAX);
/// A trial is remembered for twice the longest pause.
const REMEMBERED_MS: u64 = 2 * PAUSE_MAX.as_millis() as u64;
const TRIALS_MAX: usize = 256;

/// Where a piece of a split belongs.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub start: Key,
    pub leader: NodeId,
    pub members: Vec<NodeId>,
}

/// How the keys of a trial are served.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Measurement {
    /// Keys read and written per second, without writes that had no effect.
    pub throughput: f64,
    /// The writes among them.
    pub writes: f64,
    /// Utilization of the bottleneck; 1 if there is no model to tell.
    pub utilization: f64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Phase {
    /// The range is split, and its pieces go to their targets.
    Placing,
    /// The averages still contain the time before.
    Settling,
    Measuring {
        sum: Measurement,
        views: u32,
    },
    Undoing,
    Kept,
    Failed,
    /// The demand or the ranges changed, so that the measurement says nothing about the split.
    Discarded,
}

#[derive(Debug, Clone)]
pub(crate) struct Trial {
    pub span: KeyRange,
    /// The keys at which the span is split.
    pub boundaries: Vec<Key>,
    /// Empty without a prediction: the rules for balance then place the pieces.
    pub targets: Vec<Target>,
    pub before: Measurement,
    /// Whether writes were a substantial part of the load.
    pub has_writes: bool,
    /// `None` if the threshold alone decided.
    pub predicted: Option<f64>,
    pub measured: Option<f64>,
    pub phase: Phase,
    /// Start of the phase.
    pub since_ms: u64,
    /// Trials of these keys that failed in a row.
    pub failures: u32,
}

impl Trial {
    pub fn enter(&mut self, phase: Phase, now_ms: u64) {
        (self.phase, self.since_ms) = (phase, now_ms);
    }

    pub fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.since_ms)
    }

    pub fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Kept | Phase::Failed | Phase::Discarded)
    }

    /// Whether the split created the boundary at `key`.
    pub fn has_boundary(&self, key: &Key) -> bool {
        self.boundaries.contains(key)
    }

    /// Whether it only measures, so that other rules may move and split its pieces meanwhile.
    pub fn is_passive(&self) -> bool {
        self.predicted.is_none() && self.is_running() && self.phase != Phase::Undoing
    }

    pub fn backoff_left_ms(&self, now_ms: u64) -> u64 {
        let pause = BACKOFF.pause(self.failures.saturating_sub(1)).as_millis() as u64;
        if self.phase == Phase::Failed { pause.saturating_sub(self.age_ms(now_ms)) } else { 0 }
    }

    /// Both gains and the state, for reasons.
    pub fn describe(&self, now_ms: u64) -> String {
        self.describe_as(&format!("{} pieces", self.boundaries.len() + 1), now_ms)
    }

    /// Like [`Self::describe`], for the trial of `what`.
    pub fn describe_as(&self, what: &str, now_ms: u64) -> String {
        let predicted = self.predicted.map(|gain| format!(", predicted gain {}", Gain(gain)));
        let measured = self.measured.map(|gain| format!(", measured gain {}", Gain(gain)));
        let state = match self.phase {
            Phase::Placing if !self.targets.is_empty() => "the pieces go to their nodes",
            Phase::Placing | Phase::Settling | Phase::Measuring { .. } => "being measured",
            Phase::Undoing => "being undone",
            Phase::Kept => "kept",
            Phase::Failed => "it did not pay",
            Phase::Discarded => "no result, because the load or the ranges changed",
        };
        let left = self.backoff_left_ms(now_ms);
        let pause = (left > 0).then(|| format!(", no further trial for {}", Seconds(left)));
        format!(
            "trial of {what}{}{}: {state}{}",
            predicted.unwrap_or_default(),
            measured.unwrap_or_default(),
            pause.unwrap_or_default()
        )
    }
}

/// The running and the recent trials, the oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Trials(pub Vec<Trial>);

impl Trials {
    /// Adds `trial`. The split of a piece of a passive trial becomes a part of that one instead, so that a series of
    /// splits is compared with the time before the first, and undone as a whole.
    pub fn begin(&mut self, trial: Trial) {
        match self.0.iter_mut().rfind(|outer| outer.is_passive() && outer.span.covers(&trial.span))
        {
            Some(outer) => {
                outer.boundaries.extend(trial.boundaries);
                outer.enter(Phase::Placing, trial.since_ms);
            }
            None => self.0.push(trial),
        }
    }

    /// The newest trial with keys of `span`.
    pub fn newest(&self, span: &KeyRange) -> Option<&Trial> {
        self.0.iter().rfind(|trial| trial.span.overlaps(span))
    }

    /// The trial because of which `span` must not be split for load now.
    pub fn blocking(&self, span: &KeyRange, now_ms: u64) -> Option<&Trial> {
        let blocks = |trial: &Trial| trial.is_running() || trial.backoff_left_ms(now_ms) > 0;
        self.0.iter().rfind(|trial| blocks(trial) && trial.span.overlaps(span))
    }

    /// Whether `node` is about to lead a piece whose load its reports do not show yet.
    pub fn is_reserved(&self, node: NodeId) -> bool {
        let early = self.0.iter().filter(|t| matches!(t.phase, Phase::Placing | Phase::Settling));
        early.flat_map(|trial| &trial.targets).any(|target| target.leader == node)
    }

    /// Whether the boundary at `key` is on trial, or was found to pay within the last `within_ms`.
    pub fn protects(&self, key: &Key, now_ms: u64, within_ms: u64) -> bool {
        let has_paid =
            |trial: &Trial| trial.phase == Phase::Kept && trial.age_ms(now_ms) < within_ms;
        self.0
            .iter()
            .any(|trial| (trial.is_running() || has_paid(trial)) && trial.has_boundary(key))
    }

    pub fn forget_old(&mut self, now_ms: u64) {
        let mut excess = self.0.len().saturating_sub(TRIALS_MAX);
        self.0.retain(|trial| {
            let stays = trial.is_running() || (excess == 0 && trial.age_ms(now_ms) < REMEMBERED_MS);
            excess = excess.saturating_sub(usize::from(!stays));
            stays
        });
    }

    /// Ends the running trials and leaves their pieces as they are.
    pub fn discard_running(&mut self, now_ms: u64) {
        for trial in self.0.iter_mut().filter(|trial| trial.is_running()) {
            trial.enter(Phase::Discarded, now_ms);
        }
    }
}
