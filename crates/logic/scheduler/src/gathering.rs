//! Where the leaders of written ranges stand together, and since when they have had a reason to move (ADR 0070).

use crate::trials::Trial;
use isotherm_types::{NodeId, RangeId};
use std::collections::BTreeMap;

/// Where the leaders gather.
#[derive(Debug, Clone)]
pub(crate) struct Site {
    pub node: NodeId,
    pub zone: Option<String>,
    /// Whether the meta leader should move to the zone of this site, although the move pauses all writes.
    pub attracts_meta: bool,
    /// The rest of a sentence after "because".
    pub why: String,
}

/// The nodes that lead the gathered ranges, from the fewest to the most.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Extent {
    /// The node of the site. A range without a replica there is led in its zone.
    Node,
    Zone,
    /// Nothing is gathered, and the rules for balance place the leaders.
    #[default]
    Cluster,
}

/// Measures for how long a condition has held without a break.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Streak {
    lasted_ms: u64,
    held_at_ms: Option<u64>,
}

impl Streak {
    /// A condition that has already held for `lasted_ms` at `now_ms`.
    pub fn of(lasted_ms: u64, now_ms: u64) -> Self {
        Self { lasted_ms, held_at_ms: Some(now_ms) }
    }

    /// Notes whether the condition `holds` now, and returns whether it has done so for `for_ms`.
    pub fn lasts(&mut self, holds: bool, now_ms: u64, for_ms: u64) -> bool {
        *self = match self.held_at_ms {
            _ if !holds => Self::default(),
            Some(at) => Self::of(self.lasted_ms.saturating_add(now_ms.saturating_sub(at)), now_ms),
            None => Self::of(0, now_ms),
        };
        holds && self.lasted_ms >= for_ms
    }
}

/// The memory of the rule that gathers leaders.
#[derive(Debug, Clone, Default)]
pub(crate) struct Gathering {
    /// The cluster takes enough writes.
    pub loaded: Streak,
    /// `None` until that has lasted.
    pub site: Option<Site>,
    /// Another site is better.
    pub outdone: Streak,
    pub extent: Extent,
    /// When the extent was set.
    pub since_ms: u64,
    /// Fewer nodes could carry the load.
    pub fits: Streak,
    /// The leaders lack cores or memory.
    pub short: Streak,
    /// Why the extent is wider than a node.
    pub shortage: Option<String>,
    /// How often the leaders were spread in a row. Each time doubles the pause before they gather again.
    pub spreads: u32,
    pub paused_until_ms: u64,
    /// The transfers that the last change of the extent still needs.
    pub planned: BTreeMap<RangeId, NodeId>,
    /// The trial of the last spread for cores, with the extent before it.
    pub trial: Option<(Trial, Extent)>,
    /// The meta leader should move to the zone of the site.
    pub meta_is_away: Streak,
    /// Set once that has lasted.
    pub meta_zone: Option<String>,
    /// Why the leaders stand where they do; `None` without a site.
    pub summary: Option<String>,
}

impl Gathering {
    /// Releases all leaders, and waits for a lasting load again.
    pub fn end(&mut self) {
        *self = Self::default();
    }

    /// Sets the extent, and the transfers that lead to it.
    pub fn enter(&mut self, extent: Extent, planned: BTreeMap<RangeId, NodeId>, now_ms: u64) {
        (self.extent, self.planned, self.since_ms) = (extent, planned, now_ms);
        (self.fits, self.short) = (Streak::default(), Streak::default());
        if extent == Extent::Node {
            self.shortage = None;
        }
    }

    /// Whether a spread is still being measured.
    pub fn is_on_trial(&self) -> bool {
        self.trial.as_ref().is_some_and(|(trial, _)| trial.is_running())
    }
}
