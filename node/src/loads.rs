//! Load of the node and of its ranges for heartbeats: only ranges whose load changed or that have hot keys, and
//! sampled keys only of warm ranges. A large range is also reported without any load, for its middle key.

use crate::message_budget::MessageBudget;
use crate::reports::ReportedSize;
use isotherm_proto::internal as pb;
use isotherm_rangestore::{LoadMeter, RangeLoadRates, Store};
use isotherm_telemetry::{CpuMeter, PoolMeter, cpu_capacity};
use isotherm_types::limits::{LOADS_BYTES_MAX, SAMPLE_BYTES_MAX};
use isotherm_types::load::{CpuPool, KeySample, RangeLoad};
use isotherm_types::{NodeId, RangeId};
use prost::Message;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A range that uses more than this share of a core is hot: heartbeats become more frequent.
const HOT_CORES: f64 = 0.2;
/// A range that uses more than this share of the hot threshold is warm: its sampled keys are reported too.
const WARM: f64 = 0.2;
/// Smaller changes of the load than this share, or than this number of cores, are not reported.
const CHANGE_SHARE: f64 = 0.1;
const CHANGE_CORES: f64 = 0.001;
/// The load of a range that has not been measured for this long is withdrawn. With a shorter time, ranges that are rarely
/// used would be reported after each request.
const IDLE_AFTER: Duration = Duration::from_secs(30);
/// Interval between two reads of the CPU quota.
const CAPACITY_EVERY: Duration = Duration::from_secs(5);
/// Minimum size of a range for which a middle key is looked up.
const LARGE_BYTES: u64 = 32 << 20;
/// Interval between two lookups of the middle key of a range.
const MIDDLE_EVERY: Duration = Duration::from_secs(20);

/// Interval at which state of ranges without a replica on this node is dropped.
const PRUNE_EVERY: Duration = Duration::from_secs(60);
/// Time limit of all lookups of middle keys for one heartbeat: they queue behind the scans of clients, which
/// must not delay a heartbeat.
const MIDDLES_TIMEOUT: Duration = Duration::from_millis(100);

/// One measurement, as it is reported in a heartbeat.
#[derive(Debug, Clone, Default)]
pub struct Measured {
    /// CPU that the process uses, in cores, without the builds of stored columns.
    pub cores: f64,
    /// CPU that the process may use, in cores.
    pub capacity_cores: f64,
    /// The cores that the process runs on.
    pub machine: Option<CpuPool>,
    /// The quota of its control group.
    pub quota: Option<CpuPool>,
    /// The ranges whose load changed, all warm ones, and all with hot keys.
    pub loads: Vec<pb::RangeLoad>,
    /// Whether a range on this node is hot.
    pub is_hot: bool,
}

/// Measures the load, and remembers the last acknowledged report of each range.
#[derive(Debug)]
pub struct LoadReporter {
    cpu: CpuMeter,
    pools: PoolMeter,
    meter: LoadMeter,
    capacity: (Instant, f64),
    reported: HashMap<RangeId, Reported>,
    middles: HashMap<RangeId, Middle>,
    /// The large ranges whose middle key has not been reported since their size was, each with the term of this leader.
    awaits_middle: BTreeMap<RangeId, u64>,
    /// CPU of the process in cores, averaged over about a second.
    cores: f64,
    last: Instant,
    pruned: Instant,
}

/// The last lookup of the middle key of a range.
#[derive(Debug)]
struct Middle {
    at: Instant,
    /// Version of the range's descriptor at that time.
    version: u64,
    /// Empty if there was none.
    key: bytes::Bytes,
}

/// The last acknowledged report of a range.
#[derive(Debug, Clone)]
struct Reported {
    term: u64,
    cores: f64,
    fast_cores: f64,
    has_columns: bool,
    kept_totals: u32,
    stored_on: Vec<NodeId>,
    storing_on: Vec<NodeId>,
    has_hot_keys: bool,
    /// `None`: the meta service may have lost it.
    at: Option<Instant>,
    /// When the range last had any load.
    measured: Instant,
}

impl Reported {
    fn is_idle(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.measured) >= IDLE_AFTER
    }
}

impl Default for LoadReporter {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            cpu: CpuMeter::default(),
            pools: PoolMeter::default(),
            meter: LoadMeter::default(),
            capacity: (now, cpu_capacity()),
            reported: HashMap::new(),
            middles: HashMap::new(),
            awaits_middle: BTreeMap::new(),
            cores: 0.0,
            last: now,
            pruned: now,
        }
    }
}

impl LoadReporter {
    /// Reports all ranges again with the next measurement.
    pub fn forget_reports(&mut self) {
        // They are kept, because the meta service may also still have a load that must be withdrawn.
        self.reported.values_mut().for_each(|known| known.at = None);
    }

    /// Measures the load; the result has the changes since the last acknowledged report.
    pub async fn measure(&mut self, store: &Arc<Store>) -> Measured {
        let cores = self.meter.without_builds(store, self.cpu.cores());
        let share = 1.0 - (-self.last.elapsed().as_secs_f64()).exp();
        self.last = Instant::now();
        self.cores += (cores - self.cores) * share;
        if self.capacity.0.elapsed() > CAPACITY_EVERY {
            self.capacity = (Instant::now(), cpu_capacity());
            store.pacer().set_cores(self.capacity.1);
            // Drop ranges without a replica on this node.
            self.reported.retain(|range, _| store.replica(*range).is_some());
            self.middles.retain(|range, _| store.replica(*range).is_some());
        }
        let capacity_cores = self.capacity.1;
        let hot = HOT_CORES * capacity_cores.min(1.0);
        self.meter.capacity_cores = capacity_cores;
        let loads = self.meter.measure(store, cores);
        let mut idle = self.idle_ranges(&loads, Instant::now());
        let middles_until = Instant::now() + MIDDLES_TIMEOUT;
        let mut with_middle = self.awaited_middles(store, middles_until).await;
        let [machine, quota] = self.pools.measure();
        let mut measured =
            Measured { cores: self.cores, capacity_cores, machine, quota, ..Measured::default() };
        let mut due = Vec::new();
        for mut load in loads {
            if !load.hot_keys.is_empty()
                && let Some(replica) = store.replica(load.range)
            {
                // A mark outlasts the split that gives its key to another range.
                load.hot_keys.retain(|marked| replica.descriptor().span.contains(&marked.key));
            }
            measured.is_hot |= load.fast.cores > hot;
            let is_warm = load.fast.cores.max(load.slow.cores) > hot * WARM;
            if with_middle.remove(&load.range).is_some() || is_warm || self.has_changed(&load) {
                due.push((
                    self.reported.get(&load.range).and_then(|known| known.at),
                    load,
                    is_warm,
                ));
            }
        }
        // Ranges that were never reported first, then those with the oldest report.
        due.sort_by_key(|(at, load, _)| (*at, load.range));
        for load in &idle {
            with_middle.remove(&load.range);
        }
        let unused = |(range, term)| RangeLoadRates { range, term, ..RangeLoadRates::default() };
        idle.extend(with_middle.into_iter().map(unused));
        let mut fitting = Fitting::default();
        for (_, load, is_warm) in due {
            let middle = self.middle(store, load.range, middles_until).await;
            if !fitting.take(report(store, &load, is_warm, middle)) {
                break;
            }
        }
        for load in idle {
            // A lookup can fail, and no later report would bring the key back.
            let middle = self.middles.get(&load.range).map(|known| known.key.clone());
            if !fitting.take(report(store, &load, false, middle.unwrap_or_default())) {
                break;
            }
        }
        measured.loads = fitting.loads;
        if self.pruned.elapsed() > PRUNE_EVERY {
            self.pruned = Instant::now();
            let is_here = |range: &RangeId| store.replica(*range).is_some();
            self.reported.retain(|range, _| is_here(range));
            self.middles.retain(|range, _| is_here(range));
        }
        measured
    }

    /// Notes the sizes in an acknowledged heartbeat. A size is reported after every change of the rows, the span or the
    /// leader of a range, and to every new meta leader. These are also the times at which a middle key can be missing.
    pub fn note_sizes(&mut self, sizes: &[ReportedSize]) {
        for size in sizes {
            if self.middles.get(&size.range).is_some_and(|known| known.version != size.version) {
                self.middles.remove(&size.range);
            }
            if size.bytes > LARGE_BYTES {
                self.awaits_middle.insert(size.range, size.term);
            } else {
                self.awaits_middle.remove(&size.range);
            }
        }
    }

    /// The part of `awaits_middle` whose key is known by `until`. A range whose rows are still in memory has none yet.
    async fn awaited_middles(
        &mut self,
        store: &Arc<Store>,
        until: Instant,
    ) -> BTreeMap<RangeId, u64> {
        self.awaits_middle.retain(|range, _| store.replica(*range).is_some());
        let mut found = BTreeMap::new();
        for (range, term) in self.awaits_middle.clone() {
            if !self.middle(store, range, until).await.is_empty() {
                found.insert(range, term);
            }
        }
        found
    }

    /// An empty load for each range that has become idle. The meta service keeps a load until it is replaced.
    fn idle_ranges(&mut self, loads: &[RangeLoadRates], now: Instant) -> Vec<RangeLoadRates> {
        for load in loads {
            self.reported.entry(load.range).and_modify(|known| known.measured = now);
        }
        let idle = self.reported.iter().filter(|(_, known)| known.is_idle(now));
        let mut idle: Vec<_> = idle
            .map(|(range, known)| RangeLoadRates {
                range: *range,
                term: known.term,
                ..RangeLoadRates::default()
            })
            .collect();
        idle.sort_by_key(|load| load.range);
        idle
    }

    fn has_changed(&self, load: &RangeLoadRates) -> bool {
        let known = self.reported.get(&load.range).filter(|known| known.at.is_some());
        let Some(known) = known else { return true };
        let change = (load.slow.cores - known.cores).abs();
        // The cost of a range says nothing about the demand for its hot keys, or about the end of their marks.
        known.has_hot_keys
            || !load.hot_keys.is_empty()
            || (known.term, known.has_columns) != (load.term, load.has_columns)
            || known.kept_totals != load.kept_totals
            || (&known.stored_on, &known.storing_on) != (&load.stored_on, &load.storing_on)
            || change > CHANGE_CORES.max(CHANGE_SHARE * known.cores)
            // The end of a short burst hardly changes the slow average.
            || known.fast_cores - load.fast.cores > CHANGE_CORES.max(known.fast_cores / 2.0)
    }

    /// Remembers the reports of a heartbeat that the meta service acknowledged.
    pub fn acknowledge(&mut self, measured: Measured, now: Instant) {
        for load in measured.loads {
            let range = RangeId(load.range_id);
            if !load.middle.is_empty() {
                self.awaits_middle.remove(&range);
            }
            if self.reported.get(&range).is_some_and(|known| known.is_idle(now)) {
                self.reported.remove(&range);
                continue;
            }
            let reported = Reported {
                term: load.term,
                cores: load.slow.map_or(0.0, |slow| slow.cores),
                fast_cores: load.fast.map_or(0.0, |fast| fast.cores),
                has_columns: load.has_columns,
                kept_totals: load.kept_totals,
                stored_on: load.stored_on.into_iter().map(NodeId).collect(),
                storing_on: load.storing_on.into_iter().map(NodeId).collect(),
                has_hot_keys: !load.hot_keys.is_empty(),
                at: Some(now),
                measured: now,
            };
            self.reported.insert(range, reported);
        }
    }

    /// A key that splits a large range into halves; the result of the last lookup if this one takes too long.
    async fn middle(&mut self, store: &Arc<Store>, range: RangeId, until: Instant) -> bytes::Bytes {
        let known = self.middles.get(&range);
        let last = known.map(|known| known.key.clone()).unwrap_or_default();
        if known.is_some_and(|known| known.at.elapsed() < MIDDLE_EVERY) || Instant::now() >= until {
            return last;
        }
        let Some(replica) = store.replica(range) else { return bytes::Bytes::new() };
        let (span, version) = {
            let descriptor = replica.descriptor();
            (descriptor.span.clone(), descriptor.epoch.version)
        };
        let looked_up = tokio::time::timeout_at(until.into(), store.middle(span, LARGE_BYTES));
        let Ok(middle) = looked_up.await else { return last };
        let middle = middle.unwrap_or_default();
        self.middles.insert(range, Middle { at: Instant::now(), version, key: middle.clone() });
        middle
    }
}

/// The range loads of one heartbeat, bounded in bytes.
struct Fitting {
    budget: MessageBudget,
    loads: Vec<pb::RangeLoad>,
}

impl Default for Fitting {
    fn default() -> Self {
        Self { budget: MessageBudget::new(LOADS_BYTES_MAX), loads: Vec::new() }
    }
}

impl Fitting {
    /// Adds a load if it fits; returns whether it did.
    fn take(&mut self, load: pb::RangeLoad) -> bool {
        let fits = self.budget.take(load.encoded_len());
        if fits {
            self.loads.push(load);
        }
        fits
    }
}

/// A random subset of `sample` whose keys have at most `bytes_max` bytes together, in the same order.
fn within_bytes(sample: Vec<KeySample>, bytes_max: usize) -> Vec<KeySample> {
    if sample.iter().map(KeySample::size_bytes).sum::<usize>() <= bytes_max {
        return sample;
    }
    let mut numbered: Vec<_> = sample.into_iter().enumerate().collect();
    fastrand::shuffle(&mut numbered);
    let mut bytes = 0;
    numbered.retain(|(_, taken)| {
        bytes += taken.size_bytes();
        bytes <= bytes_max
    });
    numbered.sort_by_key(|(position, _)| *position);
    numbered.into_iter().map(|(_, taken)| taken).collect()
}

fn report(
    store: &Store,
    load: &RangeLoadRates,
    is_warm: bool,
    middle: bytes::Bytes,
) -> pb::RangeLoad {
    let sample = if is_warm { store.sampled_keys(load.range) } else { Vec::new() };
    let sample = within_bytes(sample, SAMPLE_BYTES_MAX);
    let hot_keys = load.hot_keys.clone();
    let measured = RangeLoad { fast: load.fast, slow: load.slow, sample, hot_keys };
    pb::RangeLoad {
        range_id: load.range.get(),
        term: load.term,
        middle,
        cost: Some(load.cost.into()),
        has_columns: load.has_columns,
        kept_totals: load.kept_totals,
        stored_on: load.stored_on.iter().map(|node| node.get()).collect(),
        storing_on: load.storing_on.iter().map(|node| node.get()).collect(),
        ..measured.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::limits;
    use isotherm_types::load::{HotKey, RangeCost, Rates};

    #[test]
    fn cheap_range_is_reported_while_it_has_hot_keys_and_once_more() {
        let mut loads = LoadReporter::default();
        let is_reported = |is_marked: bool| {
            let hot = HotKey { key: "k".into(), reads: 9_000.0, requests: 300.0 };
            let load = RangeLoadRates {
                range: RangeId(7),
                term: 1,
                fast: Rates::default(),
                slow: Rates::default(),
                cost: RangeCost::default(),
                has_columns: false,
                kept_totals: 0,
                stored_on: Vec::new(),
                storing_on: Vec::new(),
                hot_keys: if is_marked { vec![hot] } else { Vec::new() },
            };
            let is_due = loads.has_changed(&load);
            if is_due {
                let sent = RangeLoad { hot_keys: load.hot_keys, ..RangeLoad::default() };
                let sent = pb::RangeLoad { range_id: 7, term: 1, ..sent.into() };
                loads.acknowledge(
                    Measured { loads: vec![sent], ..Measured::default() },
                    Instant::now(),
                );
            }
            is_due
        };
        let reported = [false, false, true, true, false, false].map(is_reported);
        assert_eq!(reported, [true, false, true, true, true, false]);
    }

    #[test]
    fn load_of_a_short_burst_is_lowered_and_then_withdrawn_once() {
        let (mut loads, begun) = (LoadReporter::default(), Instant::now());
        let rates = |cores| Rates { cores, ..Rates::default() };
        let load = |fast| RangeLoadRates {
            range: RangeId(7),
            term: 3,
            fast: rates(fast),
            slow: rates(0.0005),
            ..RangeLoadRates::default()
        };
        let sent = |load: &RangeLoadRates| {
            let rates = RangeLoad { fast: load.fast, slow: load.slow, ..RangeLoad::default() };
            Measured {
                loads: vec![pb::RangeLoad { range_id: 7, term: load.term, ..rates.into() }],
                ..Measured::default()
            }
        };
        loads.acknowledge(sent(&load(0.005)), begun);
        assert_eq!([0.004, 0.001].map(|fast| loads.has_changed(&load(fast))), [false, true]);
        assert!(loads.has_changed(&RangeLoadRates { stored_on: vec![NodeId(2)], ..load(0.005) }));

        assert_eq!(loads.idle_ranges(&[load(0.0)], begun + IDLE_AFTER), [], "it is still measured");
        // A heartbeat has failed, but the meta service has the load.
        loads.forget_reports();
        let later = begun + 2 * IDLE_AFTER;
        let empty = RangeLoadRates { range: RangeId(7), term: 3, ..RangeLoadRates::default() };
        assert_eq!(loads.idle_ranges(&[], later), std::slice::from_ref(&empty));
        loads.acknowledge(sent(&empty), later);
        assert_eq!(loads.idle_ranges(&[], later + IDLE_AFTER), []);
        assert!(loads.has_changed(&load(0.0)), "its next request is reported");
    }

    #[test]
    fn large_range_awaits_its_middle_key_until_that_is_acknowledged() {
        let (mut loads, range) = (LoadReporter::default(), RangeId(7));
        let size = |version, bytes| [ReportedSize { range, version, term: 3, bytes }];
        let sent = |middle: &'static str| Measured {
            loads: vec![pb::RangeLoad { range_id: 7, middle: middle.into(), ..Default::default() }],
            ..Measured::default()
        };
        loads.note_sizes(&size(1, LARGE_BYTES + 1));
        loads.acknowledge(sent(""), Instant::now());
        assert_eq!(loads.awaits_middle.get(&range), Some(&3), "its rows were not flushed yet");
        loads.middles.insert(range, Middle { at: Instant::now(), version: 1, key: "m".into() });
        loads.acknowledge(sent("m"), Instant::now());
        assert!(loads.awaits_middle.is_empty());

        loads.note_sizes(&size(2, LARGE_BYTES + 1));
        assert!(loads.awaits_middle.contains_key(&range), "a half can still be too large");
        assert!(loads.middles.is_empty(), "the old middle is its end now");
        loads.note_sizes(&size(2, 0));
        assert!(loads.awaits_middle.is_empty(), "another node leads it");
    }

    #[test]
    fn sample_of_long_keys_is_cut_to_a_random_subset() {
        let key = |n: usize| bytes::Bytes::from(format!("{n:04}").repeat(1024));
        let sample: Vec<_> = (0..256)
            .map(|n| KeySample { key: key(n), weight: 1.0, ..KeySample::default() })
            .collect();
        let mut seen = std::collections::HashSet::new();
        for _ in 0..500 {
            let kept = within_bytes(sample.clone(), SAMPLE_BYTES_MAX);
            let bytes: usize = kept.iter().map(|taken| taken.key.len()).sum();
            assert!(bytes <= SAMPLE_BYTES_MAX && kept.len() == SAMPLE_BYTES_MAX / 4096);
            assert!(kept.is_sorted_by_key(|taken| taken.key.clone()), "the order is lost");
            seen.extend(kept.into_iter().map(|taken| taken.key));
        }
        assert_eq!(seen.len(), 256);
        let short = sample[..3].to_vec();
        assert_eq!(within_bytes(short, SAMPLE_BYTES_MAX).len(), 3);
    }

    /// Thousands of warm ranges whose keys have the maximum length.
    #[test]
    fn range_loads_take_less_than_a_quarter_of_a_message() {
        let key = |n: usize| bytes::Bytes::from(format!("{n:04}").repeat(1024));
        let sample = (0..256)
            .map(|n| KeySample { key: key(n), weight: 1.0, ..KeySample::default() })
            .collect();
        let sample = within_bytes(sample, SAMPLE_BYTES_MAX);
        let load =
            pb::RangeLoad { middle: key(0), ..RangeLoad { sample, ..RangeLoad::default() }.into() };
        let mut fitting = Fitting::default();
        let taken = (0..5_000).filter(|_| fitting.take(load.clone())).count();
        assert!(taken > 20 && fitting.loads.len() == taken, "{taken}");
        let message = pb::HeartbeatRequest { loads: fitting.loads, ..Default::default() };
        let bytes = message.encoded_len();
        assert!(bytes < limits::MESSAGE_BYTES_MAX / 4, "{taken} loads have {bytes} bytes");
    }
}
