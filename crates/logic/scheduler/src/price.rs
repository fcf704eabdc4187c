//! The price of another leader for a range with cached columns, and whether a rule's benefit pays it (ADR 0041).

use crate::column_use::scan_ms;
use crate::format::Seconds;
use crate::node_state::NodeState;
use crate::round::SchedulingRound;
use crate::settings::SATURATED;
use std::fmt;

/// New columns serve at least this long before balancing gives them up.
const SERVE_MS: u64 = 30_000;
/// How long an uneven load is expected to last.
const PAYBACK_MS: f64 = 300_000.0;
/// Least relief of a node, as a share of the load of the range. With less, both nodes only swap their roles.
const RELIEF_MIN: f64 = 0.4;
/// Reports catch bursts at different moments, so equal nodes can seem a quarter apart. One is less loaded only below the
/// first share of the other's load, and as loaded above the second. The distance keeps two rules from undoing each other.
const CLEARLY_LESS: f64 = 0.6;
const ABOUT_EQUAL: f64 = 0.7;
/// Longest pause between two ranges of a node, so that large ones also spread within minutes.
const PAUSE_MAX_MS: u64 = 8000;

/// What a rule gains if a range gets another leader.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Benefit {
    /// A node gets its share of ranges. That adds its cores and its cache for good, which is worth any one scan.
    Share,
    /// The busier of two nodes carries so many cores less.
    Relief(f64),
    /// A merge would have saved so much CPU time by now, in milliseconds.
    SavedMs(f64),
}

impl Benefit {
    /// The relief if `cores` of load go from one node to another.
    pub fn of_shift(cores: f64, from: &NodeState<'_>, to: &NodeState<'_>) -> Self {
        if to.load() > CLEARLY_LESS * from.load() && from.load() < SATURATED {
            return Self::Relief(0.0);
        }
        let target = (to.cores + cores) / to.capacity();
        Self::Relief(cores.min((from.load() - target) * from.capacity()))
    }
}

/// A price that is not paid now, with the reason.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unpaid {
    scan_ms: u64,
    why: &'static str,
}

impl fmt::Display for Unpaid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scan, why) = (Seconds(self.scan_ms), self.why);
        write!(
            f,
            "its leader has cached its columns, which cost another about {scan} of CPU: {why}"
        )
    }
}

impl SchedulingRound<'_> {
    /// Weighs `benefit` against the price of another leader for range `i`. Without columns, that is free.
    pub fn weigh(&self, i: usize, benefit: Benefit) -> Result<(), Unpaid> {
        let Some(columns) = self.history(i).and_then(|history| history.columns) else {
            return Ok(());
        };
        let (now, scan_ms) = (self.view.now_ms, scan_ms(self.range(i)));
        let price = scan_ms as f64;
        let paused_until = self.memory.paused_until.get(&self.node_id(self.leaders[i]));
        let why = match benefit {
            Benefit::Share if now.saturating_sub(columns.since_ms) < SERVE_MS => "they are too new",
            Benefit::Relief(_) if !columns.is_load_known(now) => {
                "they are too new to know its load"
            }
            Benefit::Relief(cores)
                if cores * PAYBACK_MS < price || cores < RELIEF_MIN * self.cores[i] =>
            {
                "the relief is not worth that"
            }
            Benefit::SavedMs(saved) if saved < price => "a merge would not have saved that yet",
            _ if paused_until.is_some_and(|&until| now < until) => {
                "its node gives up one such range at a time"
            }
            _ => return Ok(()),
        };
        Err(Unpaid { scan_ms, why })
    }

    /// Weighs the most that the load of range `i` can relieve its node of, before a target is known.
    pub fn weigh_load(&self, i: usize) -> Result<(), Unpaid> {
        self.weigh(i, Benefit::Relief(self.cores[i]))
    }

    /// Whether range `i` has a price, and its transfer leaves `to` no busier than `from`, as far as reports of queries can tell.
    pub fn stays_about_even(&self, i: usize, from: &NodeState<'_>, to: &NodeState<'_>) -> bool {
        let source = (from.cores - self.cores[i]) / from.capacity();
        let target = (to.cores + self.cores[i]) / to.capacity();
        self.has_price(i) && source >= ABOUT_EQUAL * target && target < SATURATED
    }

    /// Whether queries use cached columns of range `i`.
    pub fn has_price(&self, i: usize) -> bool {
        self.history(i).is_some_and(|history| history.columns.is_some())
    }

    /// Records that range `i` loses its leader, whose node then pauses so that no query waits for many scans.
    pub fn pay(&mut self, i: usize) {
        if self.has_price(i) {
            let until = self.view.now_ms.saturating_add(scan_ms(self.range(i)).min(PAUSE_MAX_MS));
            let node = self.node_id(self.leaders[i]);
            self.memory.paused_until.insert(node, until);
        }
    }
}
