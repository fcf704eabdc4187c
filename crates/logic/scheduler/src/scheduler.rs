//! Runs the rules in their order and keeps the memory between two views.

use crate::memory::Memory;
use crate::round::SchedulingRound;
use crate::rules::{
    count, disk, evacuate, gather, leader_load, merge, placement, repair, replica_load, split,
    surplus, trial, warm_merge,
};
use crate::{Action, ClusterView, Decision, Settings};
use isotherm_types::RangeId;

/// Makes decisions and remembers them: ordered actions until a view shows their effect, and since when
/// ranges are cold or changed.
///
/// Invariants:
/// * at most one action per range is under way;
/// * the same memory and the same view give the same decisions: no clock, no randomness, and no map whose
///   order matters.
#[derive(Debug, Clone, Default)]
pub struct Scheduler {
    settings: Settings,
    memory: Memory,
}

impl Scheduler {
    /// A scheduler without any memory.
    pub fn new(settings: Settings) -> Self {
        Self { settings, memory: Memory::default() }
    }

    /// Replaces the settings; they apply from the next [`Self::decide`] on.
    pub fn set(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// Decides which actions to take, and explains for which ranges nothing is done.
    ///
    /// Every action is recorded as ordered: the caller must carry out all of them, or report the failure
    /// with [`Self::note_result`]. Each rule lists a bounded number of ranges that it leaves alone;
    /// [`Self::explain`] explains any range.
    pub fn decide(&mut self, view: &ClusterView) -> Vec<Decision> {
        self.round(view, None)
    }

    /// Reports the result of an action. A failed action is removed from the memory, and its range gets a
    /// pause before the next one. A successful action stays recorded until a view shows its effect.
    pub fn note_result(&mut self, action: &Action, now_ms: u64, result: Result<(), &str>) {
        if let Err(why) = result {
            self.memory.fail_order(action, now_ms, why);
        }
    }

    /// Whether a transfer that was just decided may be postponed while its target is not ready.
    pub fn can_wait(&self, action: &Action) -> bool {
        self.memory.order(action.range()).is_some_and(|order| order.can_wait)
    }

    /// Reports that it was. That is no failure: other actions on its range need not wait.
    pub fn note_postponed(&mut self, action: &Action, now_ms: u64) {
        self.memory.postpone_order(action, now_ms);
    }

    /// Why the leaders of written ranges stand where they do; `None` without a lasting load.
    pub fn leaders_summary(&self) -> Option<&str> {
        self.memory.gathering.summary.as_deref()
    }

    /// The zone to which the meta leader should move now, because the leaders of ranges have gathered there.
    pub fn meta_zone(&self) -> Option<&str> {
        self.memory.gathering.meta_zone.as_deref()
    }

    /// What every rule decides about one range in `view`. Changes no state.
    pub fn explain(&self, view: &ClusterView, range: RangeId) -> Vec<Decision> {
        let mut copy = self.clone();
        let mut decisions = copy.round(view, Some(range));
        crate::explain::add_missing(
            &self.settings.grown(view),
            &mut copy.memory,
            view,
            range,
            &mut decisions,
        );
        decisions
    }

    /// Skips the warm-up: nodes are compared from the first view on.
    #[cfg(test)]
    pub(crate) fn without_warm_up(self) -> Self {
        Self { memory: self.memory.without_warm_up(), ..self }
    }

    fn round(&mut self, view: &ClusterView, focus: Option<RangeId>) -> Vec<Decision> {
        self.memory.observe(view, &self.settings);
        if !self.settings.enabled {
            self.memory.trials.discard_running(view.now_ms);
            self.memory.gathering.end();
            return Vec::new();
        }
        let settings = self.settings.grown(view);
        let mut round = SchedulingRound::new(view, &settings, &mut self.memory, focus);
        for rule in [
            evacuate::leave_impaired,
            surplus::run,
            repair::run,
            evacuate::run,
            placement::run,
            split::run,
            trial::run,
            merge::run,
            warm_merge::run,
        ] {
            rule(&mut round);
        }
        if round.memory.warm_up_left_ms(view.now_ms, &self.settings) == 0 {
            for rule in [gather::run, leader_load::run, replica_load::run, count::run, disk::run] {
                rule(&mut round);
            }
        }
        round.decisions
    }
}
