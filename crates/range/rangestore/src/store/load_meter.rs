//! Rates of all ranges, and the share of each in the CPU time of the process.
//!
//! The cost of a range cannot be measured per operation, because most of it is spent in tasks that serve many
//! ranges at once. So the CPU time of the whole process is divided among the ranges by what they did, in
//! units of a point read. Refused and queued operations are demand and count at the same price.

use super::Store;
use crate::load::Counted;
use crate::replica::MANY_COLUMN_ROWS;
use isotherm_proto::internal::ColumnState;
use isotherm_types::load::{ColumnMemory, HotKey, RangeCost, Rates};
use isotherm_types::{NodeId, RangeId};
use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// Time constants of the two moving averages.
const FAST: Duration = Duration::from_secs(1);
const SLOW: Duration = Duration::from_secs(10);
/// A range with less CPU than this is idle.
const IDLE_CORES: f64 = 1e-5;
/// Bounds of the CPU seconds of a read that comes alone on its connection. The measured figure can be far off, because it is a
/// share of all that the process does.
const READ_SECONDS: (f64, f64) = (25e-6, 100e-6);

/// The weight of the last `elapsed` in a moving average.
fn weight(elapsed: Duration, constant: Duration) -> f64 {
    1.0 - (-elapsed.as_secs_f64() / constant.as_secs_f64()).exp()
}

/// Moves `average` towards `now`, the rates of the last `elapsed`.
fn approach(average: &mut Rates, now: Rates, elapsed: Duration, constant: Duration) {
    let share = weight(elapsed, constant);
    *average = average.zip(now, |average, now| average + (now - average) * share);
}

/// Corrects an average that started from zero `age` ago. Without this, a range that was just split would look
/// cold for ten seconds.
fn since_start(average: Rates, age: Duration, constant: Duration) -> Rates {
    let share = weight(age, constant);
    average.map(|average| average / share.max(0.02))
}

/// The cores that one read per second takes, if `cores_per_unit` is the share of one read in the last `elapsed`.
fn cores_per_read(cores_per_unit: f64, elapsed: Duration) -> f64 {
    (cores_per_unit * elapsed.as_secs_f64()).clamp(READ_SECONDS.0, READ_SECONDS.1)
}

/// Load of one range that this node leads.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RangeLoadRates {
    /// Range that the load belongs to.
    pub range: RangeId,
    /// Raft term in which the node leads the range.
    pub term: u64,
    /// Average over about one second.
    pub fast: Rates,
    /// Average over about ten seconds.
    pub slow: Rates,
    /// What its CPU is spent on.
    pub cost: RangeCost,
    /// Whether queries use many of its rows as columns, in memory or on disk, or through kept totals.
    pub has_columns: bool,
    /// The totals that another leader would have to build again.
    pub kept_totals: u32,
    /// The nodes whose replica has all wanted columns on disk.
    pub stored_on: Vec<NodeId>,
    /// The nodes that are expected to have them soon.
    pub storing_on: Vec<NodeId>,
    /// The keys that clients read through all nodes, the one with the highest demand first.
    pub hot_keys: Vec<HotKey>,
}

#[derive(Debug, Clone)]
struct RangeAverages {
    counted: Counted,
    was_leader: bool,
    version: u64,
    /// Start of the current role and span, which the averages are about.
    since: Instant,
    fast: Rates,
    slow: Rates,
    cost: RangeCost,
    /// An idle range is still measured then, so that the end of that is reported.
    has_columns: bool,
}

impl RangeAverages {
    fn new(was_leader: bool, version: u64, since: Instant) -> Self {
        let (counted, fast, slow) = <(Counted, Rates, Rates)>::default();
        Self {
            counted,
            was_leader,
            version,
            since,
            fast,
            slow,
            cost: RangeCost::default(),
            has_columns: false,
        }
    }
}

impl Store {
    /// The memory for cached columns, for the scheduler.
    pub fn column_memory(&self) -> ColumnMemory {
        let budget = &self.ctx.columns;
        ColumnMemory {
            used_bytes: budget.used() as u64,
            limit_bytes: budget.limit() as u64,
            is_short: budget.was_short(),
        }
    }
}

/// Measures the load of all replicas of a store, at intervals that the caller chooses.
#[derive(Debug)]
pub struct LoadMeter {
    measured: Instant,
    /// The CPU time of builds of columns that was left out so far.
    build_micros: u64,
    averages: HashMap<RangeId, RangeAverages>,
    /// The CPU that the process may use, in cores.
    pub capacity_cores: f64,
}

impl Default for LoadMeter {
    fn default() -> Self {
        Self {
            measured: Instant::now(),
            build_micros: 0,
            averages: HashMap::new(),
            capacity_cores: 1.0,
        }
    }
}

impl LoadMeter {
    /// The `cores` of the process since the last measurement, without the builds of stored columns. A move causes such
    /// builds, so they must not be the reason for the next one.
    pub fn without_builds(&mut self, store: &Store, cores: f64) -> f64 {
        let micros = store.ctx.column_build_micros.load(Relaxed);
        let built = micros.saturating_sub(std::mem::replace(&mut self.build_micros, micros));
        (cores - built as f64 / self.measured.elapsed().as_micros().max(1) as f64).max(0.0)
    }

    /// Load of each range that this node leads and that is not idle. `cores` is the CPU that the process used
    /// since the last call.
    pub fn measure(&mut self, store: &Store, cores: f64) -> Vec<RangeLoadRates> {
        let now = Instant::now();
        let elapsed = now.saturating_duration_since(self.measured);
        if elapsed.is_zero() {
            return Vec::new();
        }
        self.measured = now;
        let replicas = store.all();
        let mut busy = Vec::new();
        let mut all_units = 0.0;
        for replica in &replicas {
            let counted = replica.load().counted();
            let averages = self.averages.get(&replica.range);
            let delta = counted.since(&averages.map(|k| k.counted).unwrap_or_default());
            let was_hot = averages.is_some_and(|k| k.slow.cores > IDLE_CORES || k.has_columns)
                || !replica.load().demand.hot_keys().is_empty();
            if delta == Counted::default() && !was_hot {
                replica.load().sampler.expire();
                // Otherwise the next burst would count as spread over the whole idle time.
                replica.load().demand.measure(now, f64::INFINITY);
                continue;
            }
            let leading_term = replica.leadership().map(|leadership| leadership.term);
            let units = delta.units(leading_term.is_some());
            all_units += units;
            busy.push((replica, counted, delta, units, leading_term));
        }
        // Without operations, the CPU time of the process belongs to no range.
        let cores_per_unit = if all_units > 1.0 { cores / all_units } else { 0.0 };
        if self.averages.len() > replicas.len() {
            self.averages.retain(|range, _| store.replica(*range).is_some());
        }
        let hot_cores = store.hot_cores() * self.capacity_cores.min(1.0);
        let hot_reads = hot_cores / cores_per_read(cores_per_unit, elapsed);
        let mut loads = Vec::new();
        for (replica, counted, delta, units, leading_term) in busy {
            let version = replica.descriptor().epoch.version;
            let fresh = RangeAverages::new(leading_term.is_some(), version, replica.load().created);
            let averages = self.averages.entry(replica.range).or_insert(fresh);
            if leading_term.is_some() != averages.was_leader || version != averages.version {
                // Averages of the previous role or span do not apply any more.
                *averages = RangeAverages::new(leading_term.is_some(), version, now - elapsed);
            }
            averages.counted = counted;
            let queued = replica.queued_writes();
            let demand = units + delta.unserved_units(queued as u64);
            let per_second = |count: u64| count as f64 / elapsed.as_secs_f64();
            let rates = Rates {
                reads: per_second(delta.reads + delta.scanned),
                writes: per_second(delta.writes),
                bytes: per_second(delta.bytes),
                appends: per_second(delta.appends),
                cores: cores_per_unit * demand,
            };
            approach(&mut averages.fast, rates, elapsed, FAST);
            approach(&mut averages.slow, rates, elapsed, SLOW);
            replica.load().sampler.set_rate(rates.writes + per_second(delta.reads + delta.offered));
            replica.load().demand.measure(now, hot_reads);
            let Some(term) = leading_term else { continue };
            let age = now.saturating_duration_since(averages.since);
            let fast = since_start(averages.fast, age, FAST);
            let slow = since_start(averages.slow, age, SLOW);
            let cost = delta.leader_cost(cores_per_unit, elapsed.as_secs_f64());
            averages.cost =
                averages.cost.zip(cost, |old, new| old + (new - old) * weight(elapsed, FAST));
            let cost = averages.cost.map(|average| average / weight(age, FAST).max(0.02));
            let kept_totals = u32::try_from(replica.totals.count()).unwrap_or(u32::MAX);
            // A query that a total answers reads no columns, but it would at another leader.
            let has_columns = kept_totals > 0
                || replica.columns.has_used_rows(MANY_COLUMN_ROWS)
                || replica.disk_reads.were_many_lately();
            averages.has_columns = has_columns;
            let nodes = |state| replica.column_peers.nodes(&replica.descriptor(), state);
            loads.push(RangeLoadRates {
                range: replica.range,
                term,
                fast,
                slow,
                cost,
                has_columns,
                kept_totals,
                stored_on: nodes(ColumnState::Stored),
                storing_on: nodes(ColumnState::Storing),
                hot_keys: replica.load().demand.hot_keys().to_vec(),
            });
        }
        loads
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn average_of_a_new_range_is_corrected_for_its_age() {
        let now = Rates { cores: 0.5, ..Rates::default() };
        let (step, mut average) = (Duration::from_millis(250), Rates::default());
        for steps in 1..=40 {
            approach(&mut average, now, step, SLOW);
            let corrected = since_start(average, step * steps, SLOW);
            assert!((corrected.cores - 0.5).abs() < 0.01, "{steps}: {}", corrected.cores);
        }
    }
}
