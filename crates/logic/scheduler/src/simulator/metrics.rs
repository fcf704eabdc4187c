//! Statistics of a simulation run.

use crate::{Action, Rule};
use isotherm_types::{NodeId, RangeId};
use std::collections::{BTreeMap, HashMap};

/// Numbers of ordered actions, and how many of them were useless.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    /// Ordered actions by rule and kind.
    pub orders: BTreeMap<(Rule, &'static str), usize>,
    /// Balancing transfers and moves that did not balance anything. Measured with the actual load at the
    /// instant of the order, all pending actions counted as done: the target would have at least as much
    /// afterwards as the source had before.
    pub useless: usize,
    /// Transfers and moves that were ordered for balance.
    pub balancing: usize,
    /// Balancing actions that returned a range to a node that it had left for balance less than [`RETURN_MS`] before.
    pub returns: usize,
    /// Useless actions by rule.
    pub useless_by: BTreeMap<Rule, usize>,
    /// Failed actions by reason.
    pub failed: BTreeMap<&'static str, usize>,
    /// How often a query of the dashboard had to scan a range.
    pub scans: usize,
    /// Number of scheduling rounds.
    pub rounds: u32,
    /// Total wall-clock time of all rounds.
    pub all_rounds: std::time::Duration,
    /// Wall-clock time of the longest round.
    pub slowest_round: std::time::Duration,
    left: HashMap<(RangeId, NodeId), u64>,
}

/// A return within this time counts as thrashing.
pub const RETURN_MS: u64 = 60_000;

impl Metrics {
    /// Number of ordered actions of a kind, such as `"split"`.
    pub fn count(&self, kind: &str) -> usize {
        self.orders.iter().filter(|((_, of), _)| *of == kind).map(|(_, count)| count).sum()
    }

    /// Number of actions ordered by a rule.
    pub fn by(&self, rule: Rule) -> usize {
        self.orders.iter().filter(|((of, _), _)| *of == rule).map(|(_, count)| count).sum()
    }

    /// Share of useless actions among those ordered for balance.
    pub fn useless_share(&self) -> f64 {
        self.useless as f64 / self.balancing.max(1) as f64
    }

    pub(super) fn note(&mut self, rule: Rule, action: &Action) {
        let kind = match action {
            Action::Split { .. } => "split",
            Action::Merge { .. } => "merge",
            Action::Transfer { .. } => "transfer",
            Action::Move { .. } => "move",
            Action::Add { .. } => "add",
            Action::Remove { .. } => "remove",
            Action::CancelMove { .. } => "cancel",
        };
        *self.orders.entry((rule, kind)).or_default() += 1;
    }

    /// Counts a transfer or move that was ordered for balance.
    pub(super) fn note_balancing(
        &mut self,
        rule: Rule,
        range: RangeId,
        from: NodeId,
        to: NodeId,
        now_ms: u64,
        is_useful: bool,
    ) {
        self.balancing += 1;
        self.useless += usize::from(!is_useful);
        *self.useless_by.entry(rule).or_default() += usize::from(!is_useful);
        let before = self.left.get(&(range, to));
        self.returns += usize::from(before.is_some_and(|at| now_ms - at < RETURN_MS));
        self.left.insert((range, from), now_ms);
    }
}
