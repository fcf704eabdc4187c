//! What is known about the last seconds.

use crate::load_history::{HotPrefix, hot_prefixes};
use crate::problems::{names, primary_of};
use crate::registry::{NodeActivity, View};
use isotherm_types::activity::Activity;
use isotherm_types::load::{HotKey, Rates};
use isotherm_types::{Key, NodeId, RangeId};

/// All that the rules go by. It holds no lock.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    /// The nodes that report their activity.
    pub nodes: Vec<NodeActivity>,
    /// Their sum.
    pub all: Activity,
    /// Live nodes that report none, because they have older software.
    pub unreported: Vec<NodeId>,
    /// Why no timestamps are issued, with its remedy.
    pub no_timestamps: Option<String>,
    /// The number of unavailable ranges, and the names of the first.
    pub unavailable: Option<(u64, String)>,
    /// The oldest undecided transaction.
    pub oldest: Option<OldestIntent>,
    /// The range in which most requests wait for transactions, and the key of its oldest intent.
    pub contended: Option<(RangeId, Key)>,
    /// The range with the most load.
    pub hottest: Option<HottestRange>,
    /// The key with the highest demand of those whose reads are shared, with its range and leader.
    pub shared: Option<(HotKey, RangeId, Option<NodeId>)>,
}

#[derive(Debug, Default)]
pub(crate) struct OldestIntent {
    pub range: RangeId,
    pub key: Key,
    pub age_ms: u64,
    pub primary: Key,
    pub primary_range: RangeId,
    /// A clause about the state of its primary range.
    pub primary_state: String,
    pub remedy: String,
}

#[derive(Debug, Default)]
pub(crate) struct HottestRange {
    pub id: RangeId,
    pub leader: Option<NodeId>,
    pub rates: Rates,
    /// Its part of the load of all ranges.
    pub share: f64,
    /// The hottest first.
    pub prefixes: Vec<HotPrefix>,
}

impl Evidence {
    pub fn gather(view: &View<'_>, no_timestamps: Option<String>) -> Self {
        let (states, reports) = (view.node_states(), &view.reports);
        let nodes = reports.activities.recent(&reports.nodes, view.now);
        let is_unreported = |id: &NodeId| {
            states[id].counts_as_alive()
                && reports.nodes.heartbeat(*id).is_some()
                && nodes.binary_search_by_key(id, |node| node.id).is_err()
        };
        let ranges = view.range_counts(&states);
        let waits = view.longest_waits();
        let oldest = waits.first().and_then(|waits| {
            let (primary_range, primary_state, remedy) = primary_of(waits, view, &states)?;
            let (key, primary) = (waits.key.clone(), waits.primary.clone());
            Some(OldestIntent {
                range: waits.range,
                key,
                age_ms: waits.oldest_ms,
                primary,
                primary_range,
                primary_state,
                remedy,
            })
        });
        let contended = waits
            .iter()
            .filter(|waits| !waits.key.is_empty())
            .max_by_key(|waits| waits.reads + waits.writes);
        // The last report of a leader that has failed would count for ever.
        let mut loads = view.hottest();
        loads.retain(|(d, _)| view.live_leader(d.id).is_some());
        let cores: f64 = loads.iter().map(|(_, load)| load.fast.cores).sum();
        let hottest = loads.iter().max_by(|(_, a), (_, b)| a.fast.cores.total_cmp(&b.fast.cores));
        let shared = loads.iter().filter_map(|(d, load)| Some((load.hot_keys.first()?, d.id)));
        let shared = shared.max_by(|(a, _), (b, _)| a.reads.total_cmp(&b.reads));
        Self {
            all: NodeActivity::sum(&nodes),
            unreported: view.state.nodes().keys().copied().filter(is_unreported).collect(),
            no_timestamps,
            unavailable: (ranges.unavailable > 0)
                .then(|| (ranges.unavailable, names(&ranges.unavailable_ids, ranges.unavailable))),
            oldest,
            contended: contended.map(|waits| (waits.range, waits.key.clone())),
            hottest: hottest.map(|(d, load)| HottestRange {
                id: d.id,
                leader: view.live_leader(d.id),
                rates: load.fast,
                share: load.fast.cores / cores.max(f64::MIN_POSITIVE),
                prefixes: hot_prefixes(d.id, load),
            }),
            shared: shared.map(|(hot, range)| (hot.clone(), range, view.live_leader(range))),
            nodes,
        }
    }

    /// The node with the highest `figure`.
    pub fn node_with_most(&self, figure: impl Fn(&Activity) -> u64) -> Option<&NodeActivity> {
        self.nodes.iter().max_by_key(|node| figure(&node.activity))
    }

    pub fn node(&self, id: Option<NodeId>) -> Option<&NodeActivity> {
        self.nodes.iter().find(|node| Some(node.id) == id)
    }

    /// Whether clients have sent anything. Imports count only by their log entries.
    pub fn has_requests(&self) -> bool {
        [self.all.requests().count, self.all.commits.count, self.all.errors, self.all.refusals()]
            != [0; 4]
    }
}
