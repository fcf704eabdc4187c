//! The price of another leader for a range with cached columns, and whether a rule's benefit pays it (ADR 0041).

use crate::column_use::scan_ms;
use crate::format::Seconds;
use crate::node_state::NodeState;
use crate::round::SchedulingRound;
use crate::settings::SATURATED;
use isotherm_types::NodeId;
use std::fmt;

/// New columns serve at least this long before balancing gives them up.
const SERVE_MS: u64 = 30_000;
/// The shorter time that applies if the next leader has stored the columns.
const SERVE_STORED_MS: u64 = 10_000;
/// Number of loads of stored columns that cost about as much as one scan.
const LOADS_PER_SCAN: u64 = 30;
const LOAD_MIN_MS: u64 = 100;
/// A total takes three reads of columns, which cost about one scan. Of many totals, few are repeated soon.
const PRICED_TOTALS_MAX: u32 = 8;
/// The totals of large ranges can cost more than any relief repays, which would keep them on a saturated node for good.
const TOTALS_PRICE_MAX_MS: u64 = 30_000;
/// A node stores columns with a small share of its CPU. It is awaited for `WAIT_MS` and `WAIT_SCANS` scans, up to `WAIT_MAX_MS`.
const WAIT_MS: u64 = 120_000;
const WAIT_SCANS: u64 = 40;
const WAIT_MAX_MS: u64 = 600_000;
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

/// What a node has of the columns of a range, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CacheWarmth {
    /// It would load them from its disk.
    Stored,
    /// It would scan now, but is worth waiting for.
    Storing,
    /// It would scan.
    Nothing,
}

/// What a rule gains if a range gets another leader.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Benefit {
    /// A node gets its share of ranges. That adds its cores and its cache for good, which is worth any one scan.
    Share,
    /// The cores by which the load of the busier of two nodes falls.
    Relief(f64),
    /// The CPU time that a merge would have saved by now, in milliseconds.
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
    price_ms: u64,
    warmth: CacheWarmth,
    why: &'static str,
}

impl fmt::Display for Unpaid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (price, why) = (Seconds(self.price_ms), self.why);
        let who = if self.warmth == CacheWarmth::Stored {
            "a node that has stored them"
        } else {
            "another"
        };
        write!(f, "queries use its columns, which cost {who} about {price} of CPU: {why}")
    }
}

impl SchedulingRound<'_> {
    /// What `node` has of the columns of range `i`.
    pub fn warmth(&self, i: usize, node: NodeId) -> CacheWarmth {
        let range = self.range(i);
        let is_awaited = |&(storing, since_ms): &(NodeId, u64)| {
            let wait_ms = (WAIT_MS + WAIT_SCANS * scan_ms(range)).min(WAIT_MAX_MS);
            storing == node && self.view.now_ms.saturating_sub(since_ms) < wait_ms
        };
        if range.stored_on.contains(&node) {
            CacheWarmth::Stored
        } else if range.storing_on.contains(&node)
            && self.history(i).is_some_and(|history| history.storing_since.iter().any(is_awaited))
        {
            CacheWarmth::Storing
        } else {
            CacheWarmth::Nothing
        }
    }

    /// The best warmth among the nodes that could lead range `i`. A leader whose replica moves prefers such a successor.
    pub fn best_warmth(&self, i: usize) -> CacheWarmth {
        self.candidates(i)
            .map(|n| self.warmth(i, self.node_id(n)))
            .min()
            .unwrap_or(CacheWarmth::Nothing)
    }

    /// Orders targets by their load with range `i`. Loads are never exactly equal, so one that has stored the columns
    /// comes before those that are about as loaded.
    pub fn rank(&self, i: usize, to: &NodeState<'_>) -> f64 {
        let load = (to.cores + self.cores[i]) / to.capacity();
        if load < SATURATED && self.warmth(i, to.id()) == CacheWarmth::Stored {
            ABOUT_EQUAL * load - self.settings.noise
        } else {
            load
        }
    }

    /// The CPU time in which a new leader with `warmth` gets the columns and the kept totals of range `i`.
    fn price_ms(&self, i: usize, warmth: CacheWarmth) -> u64 {
        let range = self.range(i);
        let scan_ms = scan_ms(range);
        let columns_ms = match warmth {
            CacheWarmth::Stored => (scan_ms / LOADS_PER_SCAN).max(LOAD_MIN_MS),
            CacheWarmth::Storing | CacheWarmth::Nothing => scan_ms,
        };
        let totals =
            self.history(i).and_then(|history| history.columns).map_or(0, |own| own.totals);
        let totals_ms = u64::from(totals.min(PRICED_TOTALS_MAX)) * scan_ms;
        columns_ms + totals_ms.min(TOTALS_PRICE_MAX_MS)
    }

    /// Weighs `benefit` against the price of a new leader with `warmth` for range `i`. Without columns, that is free.
    pub fn weigh(&self, i: usize, warmth: CacheWarmth, benefit: Benefit) -> Result<(), Unpaid> {
        let Some(columns) = self.history(i).and_then(|history| history.columns) else {
            return Ok(());
        };
        let (now, price_ms) = (self.view.now_ms, self.price_ms(i, warmth));
        let price = price_ms as f64;
        let serve_ms = if warmth == CacheWarmth::Stored { SERVE_STORED_MS } else { SERVE_MS };
        let paused_until = self.memory.paused_until.get(&self.node_id(self.leaders[i]));
        // A relief saves no CPU time. It shortens queues, of which a node that is mostly idle has few.
        let busy = self.node(self.leaders[i]).map_or(1.0, |from| from.load().min(1.0));
        let why = match benefit {
            _ if warmth == CacheWarmth::Storing => "that node is still storing them",
            Benefit::Share if now.saturating_sub(columns.since_ms) < serve_ms => "they are too new",
            Benefit::Relief(_) if !columns.is_load_known(now) => {
                "they are too new to know its load"
            }
            Benefit::Relief(cores)
                if busy * cores * PAYBACK_MS < price || cores < RELIEF_MIN * self.cores[i] =>
            {
                "the relief is not worth that"
            }
            Benefit::SavedMs(saved) if saved < price => "a merge would not have saved that yet",
            _ if paused_until.is_some_and(|&until| now < until) => {
                "its node gives up one such range at a time"
            }
            _ => return Ok(()),
        };
        Err(Unpaid { price_ms, warmth, why })
    }

    /// Weighs the most that the load of range `i` can relieve its node of against the lowest price, before a target is known.
    pub fn weigh_load(&self, i: usize) -> Result<(), Unpaid> {
        let warmth = match self.best_warmth(i) {
            // A node that is awaited must not rule out the other targets.
            CacheWarmth::Storing => CacheWarmth::Nothing,
            warmth => warmth,
        };
        self.weigh(i, warmth, Benefit::Relief(self.cores[i]))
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

    /// Records that range `i` gets a leader with `warmth`. The former node then pauses so that no query waits for many scans.
    pub fn pay(&mut self, i: usize, warmth: CacheWarmth) {
        if self.has_price(i) {
            let until = self.view.now_ms.saturating_add(self.price_ms(i, warmth).min(PAUSE_MAX_MS));
            let node = self.node_id(self.leaders[i]);
            let paused_until = self.memory.paused_until.entry(node).or_default();
            *paused_until = until.max(*paused_until);
        }
    }
}
