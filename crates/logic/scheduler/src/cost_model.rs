//! Predicts how a split or a merge changes the utilization of the bottleneck (ADR 0030).
//!
//! The resources are the CPU of each node, the quotas and machines that nodes share, and the log of each range.
//! Throughput is taken to be inversely proportional to the highest utilization among those that a range needs.

use crate::round::SchedulingRound;
use crate::{Liveness, RangeCost};
use std::collections::BTreeMap;

/// Below this utilization, the clients or the disks limit the throughput.
pub(crate) const BUSY: f64 = 0.5;
/// Cores that the writes of one range can use on its leader: most of that work is sequential.
const LOG_CORES: f64 = 1.25;
/// Least cost of a write for a follower, as a share of the cost for the leader.
const FOLLOWER_MIN: f64 = 0.3;
/// Followers cannot limit a range that spends less than this share on writes.
const WRITES_MIN: f64 = 0.1;

/// An existing or planned range on its nodes.
#[derive(Debug, Clone)]
pub(crate) struct Placed {
    pub cost: RangeCost,
    /// Cost of a write for a follower, as a share of the cost for the leader.
    pub follower_share: f64,
    pub leader: u32,
    /// The leader is among them.
    pub members: Vec<u32>,
}

impl Placed {
    /// What it costs its leader more than a follower.
    pub fn leading_cores(&self) -> f64 {
        self.cost.cores() - self.cost.replicated_cores() * self.follower_share
    }

    /// What it costs the member `n`.
    pub fn cores_on(&self, n: u32) -> f64 {
        if n == self.leader {
            self.cost.cores()
        } else {
            self.cost.replicated_cores() * self.follower_share
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Resource {
    cores: f64,
    busy: f64,
}

impl Resource {
    fn utilization(&self) -> f64 {
        self.busy / self.cores
    }
}

/// The CPU of the cluster and its use.
#[derive(Debug, Clone)]
pub(crate) struct CostModel {
    /// The nodes by their index, then the pools.
    resources: Vec<Resource>,
    /// For each node the indexes of itself, its quota and its machine.
    needs: Vec<[usize; 3]>,
    follower_shares: Vec<f64>,
}

impl CostModel {
    /// `None` if the threshold alone decides: the operator has set it, or a node does not report its machine.
    pub fn of(round: &SchedulingRound<'_>) -> Option<Self> {
        if round.settings.splits_by_threshold { None } else { Self::measured(round) }
    }

    /// `None` if a node does not report its machine.
    pub fn measured(round: &SchedulingRound<'_>) -> Option<Self> {
        let nodes = || round.nodes.iter().map(|node_state| node_state.view);
        if nodes().any(|node| node.liveness == Liveness::Up && node.machine.is_none()) {
            return None;
        }
        let (led, followed) = led_and_followed_cores(round);
        let resources = round.nodes.iter().enumerate().map(|(n, node_state)| Resource {
            cores: node_state.capacity(),
            // Followers report less often than the leader of a hot range.
            busy: node_state.view.load_cores.max(led[n] + FOLLOWER_MIN * followed[n]),
        });
        let mut resources: Vec<_> = resources.collect();
        let share = |n: usize| (resources[n].busy - led[n]) / followed[n].max(f64::EPSILON);
        let follower_shares = (0..led.len()).map(|n| share(n).clamp(FOLLOWER_MIN, 1.0)).collect();
        let (mut pools, mut needs) = (BTreeMap::new(), Vec::new());
        for (n, node) in nodes().enumerate() {
            let [quota, machine] = [node.quota, node.machine].map(|pool| {
                let Some(pool) = pool.filter(|_| node.liveness == Liveness::Up) else { return n };
                let (index, of_nodes) = pools.entry(pool.id).or_insert_with(|| {
                    resources.push(Resource { cores: pool.cores.max(0.01), busy: 0.0 });
                    (resources.len() - 1, 0.0)
                });
                // Not every system tells how busy a pool is.
                *of_nodes += resources[n].busy;
                resources[*index].busy = resources[*index].busy.max(pool.busy_cores).max(*of_nodes);
                *index
            });
            needs.push([n, quota, machine]);
        }
        Some(Self { resources, needs, follower_shares })
    }

    /// Range `i` as it was measured.
    pub fn placed(&self, round: &SchedulingRound<'_>, i: usize) -> Placed {
        let (leader, members) = (round.leaders[i], round.members(i).to_vec());
        let followers = members.iter().filter(|&&n| n != leader);
        // The lowest, because whatever else a node does looks like the work of a follower.
        let shares = followers.filter_map(|&n| self.follower_shares.get(n as usize).copied());
        Placed {
            cost: round.range(i).cost,
            follower_share: shares.fold(1.0, f64::min),
            leader,
            members,
        }
    }

    /// Adds load to node `n` and to its pools.
    pub fn add(&mut self, n: u32, cores: f64) {
        let Some(&[own, quota, machine]) = self.needs.get(n as usize) else { return };
        self.resources[own].busy += cores;
        for pool in [quota, machine].into_iter().filter(|&pool| pool != own) {
            self.resources[pool].busy += cores;
        }
    }

    /// Counts the load of the ranges `new` in place of that of `old`.
    pub fn replace(&mut self, old: &[Placed], new: &[Placed]) {
        for (ranges, sign) in [(old, -1.0), (new, 1.0)] {
            for range in ranges {
                range.members.iter().for_each(|&n| self.add(n, sign * range.cores_on(n)));
            }
        }
    }

    /// The highest utilization of node `n` and its pools, if it had `cores` more load.
    pub fn utilization(&self, n: u32, cores: f64) -> f64 {
        let needs = self.needs.get(n as usize).into_iter().flatten().map(|&r| self.resources[r]);
        needs.map(|resource| resource.utilization() + cores / resource.cores).fold(0.0, f64::max)
    }

    /// Orders destinations for `cores` of load, the best first. Within one pool, their own load decides.
    pub fn rank(&self, n: u32, cores: f64) -> f64 {
        let own = self.resources.get(n as usize).map_or(f64::INFINITY, Resource::utilization);
        self.utilization(n, cores) + own
    }

    /// The highest utilization among the resources that `ranges` need.
    pub fn bottleneck(&self, ranges: &[Placed]) -> f64 {
        self.bottleneck_with(ranges, LOG_CORES)
    }

    fn bottleneck_with(&self, ranges: &[Placed], log_cores: f64) -> f64 {
        let of_range = |range: &Placed| {
            let writes = range.cost.replicated_cores();
            let is_needed =
                |n: &&u32| **n == range.leader || writes > WRITES_MIN * range.cost.cores();
            let nodes = range.members.iter().filter(is_needed).map(|&n| self.utilization(n, 0.0));
            nodes.fold(writes / log_cores, f64::max)
        };
        ranges.iter().map(of_range).fold(0.0, f64::max)
    }

    /// The predicted gain in throughput if `new` replaces `old`: 0.5 is one half more.
    pub fn gain(&self, old: &[Placed], new: &[Placed]) -> f64 {
        let mut then = self.clone();
        then.replace(old, new);
        // What a log was seen to use, it can use: its cost includes work beside it, such as compactions.
        let log_cores =
            old.iter().map(|range| range.cost.replicated_cores()).fold(LOG_CORES, f64::max);
        let gain = self.bottleneck(old).min(1.0) / then.bottleneck_with(new, log_cores) - 1.0;
        if gain.is_finite() { gain } else { 0.0 }
    }
}

/// For each node the cost of the ranges that it leads, and what the writes that it follows cost their leaders.
fn led_and_followed_cores(round: &SchedulingRound<'_>) -> (Vec<f64>, Vec<f64>) {
    let (mut led, mut followed) = (vec![0.0; round.nodes.len()], vec![0.0; round.nodes.len()]);
    for (i, range) in round.view.ranges.iter().enumerate() {
        for &n in round.members(i).iter().filter(|&&n| round.node(n).is_some()) {
            if range.leader == Some(round.node_id(n)) {
                led[n as usize] += range.cost.cores();
            } else {
                followed[n as usize] += range.cost.replicated_cores();
            }
        }
    }
    (led, followed)
}

/// The cost of a piece with `share` of the load of a range with `writes` per second. A log takes whatever has
/// queued up as its next entry, so each piece has as many entries as the whole, but at most one per write.
pub(crate) fn piece_cost(whole: RangeCost, writes: f64, share: f64) -> RangeCost {
    let kept = (writes * share / whole.entries).min(1.0).max(share);
    RangeCost {
        entries: whole.entries * kept,
        entry_cores: whole.entry_cores * kept,
        ..whole.map(|figure| figure * share)
    }
}

/// The cost of two ranges as one: the entries of the busier one carry the writes of both.
pub(crate) fn merged_cost(left: RangeCost, right: RangeCost) -> RangeCost {
    RangeCost {
        entries: left.entries.max(right.entries),
        entry_cores: left.entry_cores.max(right.entry_cores),
        ..left.zip(right, |left, right| left + right)
    }
}
