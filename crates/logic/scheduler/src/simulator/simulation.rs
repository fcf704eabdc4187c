//! Runs the simulation: the actual load, the reported load, and the effects of actions.

use super::dashboard::Dashboard;
use super::demand::{ClosedLoop, Demand};
use super::metrics::Metrics;
use super::plan::{Balancing, Plan};
use super::world::{ActualLoad, Setup, TICK_MS, key, numbers};
use crate::{
    Action, ClusterView, Decision, KeySample, Liveness, PendingMove, Rates, Rule, Scheduler,
};
use isotherm_types::{NodeId, RangeId, ReplicaId};
use std::collections::{BTreeMap, HashMap};

/// Interval at which each node reports its loads.
pub(super) const REPORT_MS: u64 = 500;
/// Interval between scheduling rounds.
const ROUND_MS: u64 = 300;
/// Number of keys in a sample.
const SAMPLED: usize = 64;
/// Rows per second that one core can read or write.
const READS_PER_CORE: f64 = 200_000.0;
const WRITES_PER_CORE: f64 = 25_000.0;

/// A scheduled event.
#[derive(Debug, Clone)]
pub(super) enum Event {
    /// An action takes effect.
    Effect(Action),
    /// A range without a leader elects one.
    Elect(RangeId),
    /// All replicas have applied the last split.
    MaySplit(RangeId),
}

/// A running simulation.
#[derive(Debug)]
pub struct Simulation {
    /// View that the scheduler gets.
    pub view: ClusterView,
    /// Statistics of the run.
    pub metrics: Metrics,
    /// Every decision with an action, and its time in milliseconds since the start.
    pub log: Vec<(u64, Decision)>,
    /// Load of the simulated clients.
    pub demand: Demand,
    /// `None`: the demand is fixed, and nodes report neither their machine nor costs.
    pub closed_loop: Option<ClosedLoop>,
    /// `None`: a fixed demand is steady.
    pub dashboard: Option<Dashboard>,
    /// Requests per second of the closed loop.
    pub throughput: f64,
    /// The requests per second beyond which the closed loop asks for no more.
    pub rate_max: f64,
    /// The nodes at which its requests enter, in equal shares. `None`: nodes report no requests.
    pub callers: Option<Vec<NodeId>>,
    /// A test replaces it to simulate a new meta leader.
    pub scheduler: Scheduler,
    pub(super) setup: Setup,
    pub(super) random: fastrand::Rng,
    pub(super) actual: Vec<ActualLoad>,
    pub(super) index: HashMap<RangeId, usize>,
    pub(super) events: BTreeMap<(u64, u64), Event>,
    /// How much of its range each replica has stored as columns.
    stored_bytes: HashMap<(RangeId, ReplicaId), u64>,
    serial: u64,
    pub(super) next_range: u64,
    start_ms: u64,
}

impl Simulation {
    /// A cluster that has served the base load long enough for all averages to be stable.
    pub fn new(setup: Setup, demand: Demand, scheduler: Scheduler) -> Self {
        let start_ms = 1_000_000;
        let view = ClusterView {
            now_ms: start_ms,
            nodes: (1..=setup.nodes).map(|id| (NodeId(id), setup.node(id))).collect(),
            ranges: setup.ranges(),
            moves: Vec::new(),
            merges: Vec::new(),
            replicas_wanted: setup.replicas,
            replicas_max: Some(setup.replicas),
            ..ClusterView::default()
        };
        let mut run = Self {
            actual: vec![ActualLoad::default(); view.ranges.len()],
            index: HashMap::new(),
            next_range: setup.ranges + 1,
            random: fastrand::Rng::with_seed(setup.seed),
            metrics: Metrics::default(),
            log: Vec::new(),
            events: BTreeMap::new(),
            stored_bytes: HashMap::new(),
            serial: 0,
            closed_loop: None,
            dashboard: None,
            throughput: 0.0,
            rate_max: f64::INFINITY,
            callers: None,
            view,
            demand,
            scheduler,
            setup,
            start_ms,
        };
        run.reindex();
        run.warm_up();
        run
    }

    /// Sets all load averages to their stable values under the base load.
    fn warm_up(&mut self) {
        let demanded = self.demanded();
        for (range, actual) in self.view.ranges.iter_mut().zip(&mut self.actual) {
            let Some(leader) = range.leader else { continue };
            let capacity = self.view.nodes[&leader].capacity_cores;
            let cores = actual.demand.0 * (capacity / demanded[&leader].max(capacity));
            actual.measured = (cores, cores);
            actual.measured_by = Some(leader);
            range.load.fast = rates(cores, 0.0);
            range.load.slow = rates(cores, 0.0);
        }
    }

    /// Milliseconds since the start of the run.
    pub fn now_ms(&self) -> u64 {
        self.view.now_ms - self.start_ms
    }

    /// What every rule decides about `range` now.
    pub fn explain(&self, range: RangeId) -> Vec<Decision> {
        self.scheduler.explain(&self.view, range)
    }

    /// Continues for `ms` milliseconds.
    pub fn run(&mut self, ms: u64) {
        self.run_until(ms, |_| false);
    }

    /// Continues until `is_done`, for at most `ms` milliseconds. Returns the time at which it was done.
    pub fn run_until(&mut self, ms: u64, is_done: impl Fn(&Self) -> bool) -> Option<u64> {
        let end = self.now_ms() + ms;
        while self.now_ms() < end {
            self.step();
            if is_done(self) {
                return Some(self.now_ms());
            }
        }
        None
    }

    fn step(&mut self) {
        let before = self.now_ms();
        self.view.now_ms += TICK_MS;
        let now = self.now_ms();
        while let Some(due) = self.events.first_entry() {
            if due.key().0 > now {
                break;
            }
            let event = due.remove();
            self.handle_event(event);
        }
        if self.demand.changed(before, now) {
            self.reindex();
        }
        if let Some(dashboard) = self.dashboard {
            dashboard.store_columns(&mut self.view.ranges, &mut self.stored_bytes);
        }
        match self.closed_loop {
            Some(load) => self.serve(load),
            None => self.measure(),
        }
        if now.is_multiple_of(ROUND_MS) {
            self.decide();
        }
    }

    /// Updates the index by range id, and the demand of all ranges.
    pub(super) fn reindex(&mut self) {
        let ranges = &self.view.ranges;
        self.index = ranges.iter().enumerate().map(|(i, r)| (r.descriptor.id, i)).collect();
        let now = self.now_ms();
        for (range, actual) in self.view.ranges.iter().zip(&mut self.actual) {
            actual.demand = self.demand.of(&numbers(&range.descriptor.span), now);
        }
    }

    /// Actual demand on each node, in cores.
    pub fn demanded(&self) -> BTreeMap<NodeId, f64> {
        let mut demanded: BTreeMap<_, _> = self.view.nodes.keys().map(|&id| (id, 0.0)).collect();
        for (range, actual) in self.view.ranges.iter().zip(&self.actual) {
            if let Some(leader) = range.leader {
                *demanded.entry(leader).or_default() += actual.demand.0;
            }
        }
        demanded
    }

    /// The largest distance of a node's actual demand from the mean, as a share of the mean. Only nodes
    /// that are up count.
    pub fn unevenness(&self) -> f64 {
        let is_up = |id: &NodeId| self.view.nodes[id].liveness == Liveness::Up;
        let demanded: Vec<_> = self
            .demanded()
            .into_iter()
            .filter(|(id, _)| is_up(id))
            .map(|(_, cores)| cores)
            .collect();
        let mean = demanded.iter().sum::<f64>() / demanded.len() as f64;
        demanded.iter().map(|cores| (cores - mean).abs() / mean).fold(0.0, f64::max)
    }

    fn measure(&mut self) {
        let (now, demanded) = (self.now_ms(), self.demanded());
        let follow = |ms: f64| 1.0 - (-(TICK_MS as f64) / ms).exp();
        let (fast, slow) = (follow(1000.0), follow(10_000.0));
        let hot = 0.02;
        let mut served = HashMap::new();
        for (&id, &cores) in &demanded {
            let capacity = self.view.nodes[&id].capacity_cores;
            served.insert(id, if cores > capacity { capacity / cores } else { 1.0 });
            if let Some(node) = self.view.nodes.get_mut(&id) {
                node.load_cores = cores.min(capacity);
            }
        }
        for (range, actual) in self.view.ranges.iter_mut().zip(&mut self.actual) {
            let Some(leader) = range.leader else { continue };
            if actual.measured_by != Some(leader) {
                actual.measured = (0.0, 0.0);
                (range.has_columns, actual.query_seconds) = (false, 0.0);
                actual.measured_by = Some(leader);
            }
            let noise = 0.98 + 0.04 * self.random.f64();
            let wanted = self
                .dashboard
                .map_or(actual.demand.0, |d| d.serve(range, actual, now, &mut self.metrics.scans));
            let cores = wanted * served.get(&leader).copied().unwrap_or(0.0) * noise;
            actual.measured.0 += (cores - actual.measured.0) * fast;
            actual.measured.1 += (cores - actual.measured.1) * slow;
            if (now + leader.0 * 70) % REPORT_MS < TICK_MS {
                let part =
                    if actual.demand.0 > 0.0 { actual.demand.1 / actual.demand.0 } else { 0.0 };
                range.load.fast = rates(actual.measured.0, part);
                range.load.slow = rates(actual.measured.1, part);
                range.load.sample.clear();
                if actual.measured.0 > hot {
                    let span = numbers(&range.descriptor.span);
                    let keys = self.demand.sample(&span, now, SAMPLED, &mut self.random);
                    let taken = keys.into_iter().map(|k| KeySample {
                        key: key(k),
                        weight: 1.0,
                        ..KeySample::default()
                    });
                    range.load.sample = taken.collect();
                }
            }
        }
    }

    fn decide(&mut self) {
        let begun = std::time::Instant::now();
        let decisions = self.scheduler.decide(&self.view);
        let took = begun.elapsed();
        self.metrics.rounds += 1;
        self.metrics.all_rounds += took;
        self.metrics.slowest_round = self.metrics.slowest_round.max(took);
        let mut plan = self.plan();
        for decision in decisions {
            let Some(action) = decision.action.clone() else { continue };
            self.metrics.note(decision.rule, &action);
            self.judge(&mut plan, decision.rule, &action);
            self.begin(action);
            self.log.push((self.now_ms(), decision));
        }
    }

    /// The state after all pending actions.
    fn plan(&self) -> Plan {
        let cores = self.actual.iter().map(|actual| actual.demand.0);
        let pending = self.events.values().filter_map(|event| match event {
            Event::Effect(action) => Some(action),
            _ => None,
        });
        Plan::new(&self.view, cores, pending)
    }

    /// Adds `action` to the plan, and counts it as useful or useless in the metrics.
    fn judge(&mut self, plan: &mut Plan, rule: Rule, action: &Action) {
        let (range, now) = (action.range(), self.now_ms());
        let Some(&i) = self.index.get(&range) else { return };
        let (leader, cores) = (self.view.ranges[i].leader, self.actual[i].demand.0);
        if let Some(Balancing { from, to, is_useful }) = plan.add(rule, action, leader, cores) {
            self.metrics.note_balancing(rule, range, from, to, now, is_useful);
        }
    }

    fn begin(&mut self, action: Action) {
        let random = |run: &mut Self, low: u64, high: u64| run.random.u64(low..high);
        let delay = match &action {
            Action::Split { .. } => random(self, 50, 200),
            Action::Transfer { .. } | Action::Remove { .. } => random(self, 100, 300),
            Action::Merge { .. } => random(self, 200, 500),
            Action::CancelMove { .. } => 50,
            Action::Move { range, to, .. } | Action::Add { range, to } => {
                let from = match &action {
                    Action::Move { from, .. } => Some(*from),
                    _ => None,
                };
                let (range, to, started_ms) = (*range, *to, self.view.now_ms);
                self.view.moves.push(PendingMove { range, from, to, started_ms, stalled_ms: 0 });
                let bytes = self.index.get(&range).map_or(0, |&i| self.view.ranges[i].size_bytes);
                random(self, 200, 500) + bytes * 1000 / self.setup.bytes_per_second
            }
        };
        self.schedule(delay, Event::Effect(action));
    }

    pub(super) fn schedule(&mut self, delay_ms: u64, event: Event) {
        self.serial += 1;
        self.events.insert((self.now_ms() + delay_ms, self.serial), event);
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Effect(action) => {
                let result = self.carry_out(&action);
                if let Err(why) = result {
                    *self.metrics.failed.entry(why).or_default() += 1;
                }
                self.scheduler.note_result(&action, self.view.now_ms, result);
            }
            Event::Elect(range) => {
                let Some(&i) = self.index.get(&range) else { return };
                let range = &mut self.view.ranges[i];
                let quorum = range.descriptor.replicas.len() / 2 + 1;
                if range.leader.is_none() && range.live.len() >= quorum {
                    let chosen = range.live[self.random.usize(..range.live.len())];
                    range.leader = range.descriptor.replica(chosen).map(|replica| replica.node);
                }
            }
            Event::MaySplit(range) => {
                if let Some(&i) = self.index.get(&range) {
                    self.view.ranges[i].may_split = true;
                }
            }
        }
    }
}

fn rates(cores: f64, appends: f64) -> Rates {
    let writes = cores * appends * WRITES_PER_CORE;
    Rates {
        reads: cores * (1.0 - appends) * READS_PER_CORE,
        writes,
        bytes: writes * 100.0,
        appends: writes,
        cores,
    }
}
