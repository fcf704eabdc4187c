//! Plans the leaders of the gathered ranges for an extent, so that its load can be predicted.

use crate::cost_model::{CostModel, Placed};
use crate::gathering::{Extent, Site};
use crate::round::SchedulingRound;
use isotherm_types::{NodeId, RangeId};
use std::collections::BTreeMap;

/// Gathered leaders may fill this share of a node's memory for columns.
const COLUMNS_MAX: f64 = 0.75;

/// What a plan evens out among the nodes of its extent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evens {
    Cores,
    /// The numbers of leaders, because the memory for the columns of a single range is not reported.
    Columns,
}

/// The ranges that gather, and their site.
pub(super) struct Group {
    pub ranges: Vec<usize>,
    pub site: Site,
    /// Whether a node outside of the zone of the site may lead. Otherwise that zone is no limit.
    pub has_other_zones: bool,
    /// The ranges as they were measured.
    pub placed: Vec<Placed>,
}

impl Group {
    pub fn new(
        round: &SchedulingRound<'_>,
        model: &CostModel,
        ranges: Vec<usize>,
        site: Site,
    ) -> Self {
        let zone = site.zone.as_deref();
        let has_other_zones =
            zone.is_some() && round.nodes.iter().any(|node| node.may_lead && node.zone() != zone);
        let placed = ranges.iter().map(|&i| model.placed(round, i)).collect();
        Self { ranges, site, has_other_zones, placed }
    }

    /// The extents that differ from each other, the narrowest first.
    pub fn extents(&self) -> impl Iterator<Item = Extent> + use<> {
        let zone = self.has_other_zones.then_some(Extent::Zone);
        [Some(Extent::Node), zone, Some(Extent::Cluster)].into_iter().flatten()
    }

    /// The nodes of `extent` that could lead range `i`, its leader included.
    pub fn options(&self, round: &SchedulingRound<'_>, i: usize, extent: Extent) -> Vec<u32> {
        let leader = Some(round.leaders[i]).filter(|&n| round.nodes[n as usize].may_lead);
        let mut nodes: Vec<u32> = leader.into_iter().chain(round.candidates(i)).collect();
        let is_site = |n: &u32| round.node_id(*n) == self.site.node;
        if extent == Extent::Node && nodes.iter().any(is_site) {
            nodes.retain(is_site);
        } else if extent != Extent::Cluster {
            let zone = self.site.zone.as_deref();
            nodes.retain(|&n| self.has_other_zones && round.nodes[n as usize].zone() == zone);
        }
        nodes
    }

    /// Gives each range the best leader within `extent`, the most expensive range first.
    pub fn plan(
        &self,
        round: &SchedulingRound<'_>,
        model: &CostModel,
        extent: Extent,
        evens: Evens,
    ) -> Vec<Placed> {
        let (mut model, mut planned) = (model.clone(), self.placed.clone());
        planned.iter().for_each(|range| model.add(range.leader, -range.leading_cores()));
        let mut largest_first: Vec<_> = self.ranges.iter().copied().zip(&mut planned).collect();
        largest_first.sort_by(|a, b| b.1.leading_cores().total_cmp(&a.1.leading_cores()));
        let mut led = vec![0.0; round.nodes.len()];
        for (i, range) in largest_first {
            let (cores, current) = (range.leading_cores(), range.leader);
            let rank = |n: u32| {
                let load = match evens {
                    Evens::Cores => model.rank(n, cores),
                    Evens::Columns => led[n as usize],
                };
                load + if n == current { 0.0 } else { round.settings.noise }
            };
            let is_open = |n: &u32| {
                evens == Evens::Cores
                    || *n == current
                    || !round.nodes[*n as usize].view.columns.is_short
            };
            let trial = round.memory.trials.newest(&round.range(i).descriptor.span);
            let options = match trial {
                // That trial is still placing and measuring its pieces.
                Some(trial) if trial.is_running() && !trial.is_passive() => Vec::new(),
                _ => self.options(round, i, extent),
            };
            let options = options.into_iter().filter(is_open);
            range.leader = options.min_by(|&a, &b| rank(a).total_cmp(&rank(b))).unwrap_or(current);
            model.add(range.leader, cores);
            led[range.leader as usize] += 1.0;
        }
        planned
    }

    /// The ranges to which `plan` gives another leader, each with the present and the planned one.
    pub fn changes(&self, plan: &[Placed]) -> Vec<(usize, u32, u32)> {
        let all = self.ranges.iter().zip(self.placed.iter().zip(plan));
        let all = all.map(|(&i, (old, new))| (i, old.leader, new.leader));
        all.filter(|(_, from, to)| from != to).collect()
    }

    /// The transfers that `plan` needs.
    pub fn transfers(
        &self,
        round: &SchedulingRound<'_>,
        plan: &[Placed],
    ) -> BTreeMap<RangeId, NodeId> {
        self.changes(plan).into_iter().map(|(i, _, to)| (round.id(i), round.node_id(to))).collect()
    }

    /// Whether the nodes that get leaders by `plan` have cores and memory to spare for them.
    pub fn fits(&self, round: &SchedulingRound<'_>, model: &CostModel, plan: &[Placed]) -> bool {
        let mut then = model.clone();
        then.replace(&self.placed, plan);
        let with_columns = ranges_with_columns(round);
        let mut bytes = vec![0; round.nodes.len()];
        self.changes(plan).into_iter().all(|(i, from, to)| {
            let has_cores = has_cores(
                round,
                model.utilization(to, 0.0),
                then.utilization(to, 0.0),
                round.settings.gather_below,
            );
            if !round.range(i).has_columns {
                return has_cores;
            }
            let [source, target] = [from, to].map(|n| round.nodes[n as usize].view.columns);
            let added: &mut u64 = &mut bytes[to as usize];
            *added = added.saturating_add(source.used_bytes / with_columns[from as usize].max(1));
            let needed = target.used_bytes.saturating_add(*added);
            has_cores && needed as f64 <= COLUMNS_MAX * target.limit_bytes as f64
        })
    }
}

/// Whether a node whose utilization goes from `before` to `after` stays below `limit`, or else gets no busier. The latter holds
/// for nodes that share a machine, however busy that is.
pub(super) fn has_cores(round: &SchedulingRound<'_>, before: f64, after: f64, limit: f64) -> bool {
    after <= limit.max(before + round.settings.noise)
}

/// For each node the number of its leaders whose columns are used by queries.
pub(super) fn ranges_with_columns(round: &SchedulingRound<'_>) -> Vec<u64> {
    let mut counts = vec![0; round.nodes.len()];
    for (range, &leader) in round.view.ranges.iter().zip(&round.leaders) {
        if let Some(count) = counts.get_mut(leader as usize) {
            *count += u64::from(range.has_columns);
        }
    }
    counts
}
