//! The load of ranges, as reported by their leaders.

use isotherm_types::load::{HotKey, KeySample, RangeCost, RangeLoad};
use isotherm_types::{Key, NodeId, RangeId, limits};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A new leader reports the load of its range, unless it is idle, within two heartbeats. This leaves time
/// for a slow one.
const REPORTED_WITHIN: Duration = Duration::from_secs(10);
/// Maximum bytes of the sampled and hot keys of all ranges together. Further keys are dropped: the scheduler then
/// splits such a range in the middle of its rows.
const KEYS_BYTES_MAX: usize = 64 << 20;
/// Approximate memory of a key beside its bytes.
const KEY_BYTES: usize = 64;

/// The load of one range.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Load {
    pub load: RangeLoad,
    pub cost: RangeCost,
    /// Whether queries use many of its rows as columns, in memory or on disk.
    pub has_columns: bool,
    /// The totals that its leader keeps.
    pub kept_totals: u32,
    /// The nodes whose replica has all wanted columns on disk.
    pub stored_on: Vec<NodeId>,
    /// The nodes that are expected to have them soon.
    pub storing_on: Vec<NodeId>,
    /// A key in the middle of the rows, if the range is large.
    pub middle: Option<Key>,
}

/// NaN and infinity count as 0: they would spread into every sum.
fn finite(rate: f64) -> f64 {
    if rate.is_finite() && rate > 0.0 { rate } else { 0.0 }
}

impl Load {
    /// The load as a node reported it, within the limits for its keys. Copies the keys: those of a
    /// message would keep all of its memory.
    pub fn received(load: RangeLoad, middle: Key) -> Self {
        let fits = |key: &Key| !key.is_empty() && key.len() <= limits::KEY_BYTES_MAX;
        let mut bytes = 0;
        let within = |sampled: &KeySample| {
            bytes += sampled.size_bytes();
            bytes <= limits::SAMPLE_BYTES_MAX
        };
        let sample = load.sample.into_iter().filter(|s| fits(&s.key) && s.weight > 0.0);
        let sample = sample.take(limits::SAMPLE_KEYS_MAX).take_while(within);
        let copy = |sampled: KeySample| KeySample {
            key: Key::copy_from_slice(&sampled.key),
            weight: sampled.weight,
            is_scanned: sampled.is_scanned,
            transaction: sampled
                .transaction
                .filter(|(lowest, highest)| {
                    lowest.len().max(highest.len()) <= limits::KEY_BYTES_MAX
                })
                .map(|(lowest, highest)| {
                    (Key::copy_from_slice(&lowest), Key::copy_from_slice(&highest))
                }),
        };
        let sample = sample.map(copy).collect();
        let copied = |hot: &HotKey| HotKey {
            key: Key::copy_from_slice(&hot.key),
            reads: finite(hot.reads),
            requests: finite(hot.requests),
        };
        let hot_keys = load.hot_keys.iter().filter(|hot| fits(&hot.key));
        let hot_keys = hot_keys.take(limits::HOT_KEYS_MAX).map(copied).collect();
        let (fast, slow) = (load.fast.map(finite), load.slow.map(finite));
        let load = RangeLoad { fast, slow, sample, hot_keys };
        Self {
            load,
            cost: RangeCost::default(),
            has_columns: false,
            kept_totals: 0,
            stored_on: Vec::new(),
            storing_on: Vec::new(),
            middle: Some(middle).filter(fits).map(|key| Key::copy_from_slice(&key)),
        }
    }

    fn keys_bytes(&self) -> usize {
        let keys = self.load.sample.iter().map(|s| &s.key).chain(&self.middle);
        let keys = keys.chain(self.load.hot_keys.iter().map(|hot| &hot.key));
        let transactions = self.load.sample.iter().filter_map(|s| s.transaction.as_ref());
        let keys = keys.chain(transactions.flat_map(|(lowest, highest)| [lowest, highest]));
        keys.map(|key| key.len() + KEY_BYTES).sum()
    }
}

#[derive(Debug)]
struct ReportedLoad {
    term: u64,
    load: Load,
    /// Since when there is a leader of a newer term that has not reported a load yet.
    superseded: Option<Instant>,
}

/// The loads of all ranges that are not idle.
#[derive(Debug, Default)]
pub struct Loads {
    by_range: HashMap<RangeId, ReportedLoad>,
    /// Bytes of all keys in `by_range`.
    keys_bytes: usize,
}

impl Loads {
    /// Notes the load that the leader of `range` in `term` reported. Reports of older terms are ignored.
    pub fn note(&mut self, range: RangeId, term: u64, mut load: Load) {
        let known = self.by_range.get(&range);
        if known.is_some_and(|known| known.term > term) {
            return;
        }
        self.keys_bytes -= known.map_or(0, |known| known.load.keys_bytes());
        if self.keys_bytes + load.keys_bytes() > KEYS_BYTES_MAX {
            load.load.sample = Vec::new();
            load.load.hot_keys = Vec::new();
            load.middle = None;
        }
        self.keys_bytes += load.keys_bytes();
        self.by_range.insert(range, ReportedLoad { term, load, superseded: None });
    }

    /// Memory of all sampled and hot keys, in bytes.
    pub fn keys_bytes(&self) -> usize {
        self.keys_bytes
    }

    /// Keeps the loads for which `keeps` returns true, and updates `keys_bytes`.
    fn retain_loads(&mut self, mut keeps: impl FnMut(RangeId, &mut ReportedLoad) -> bool) {
        let keys_bytes = &mut self.keys_bytes;
        self.by_range.retain(|range, reported| {
            let is_kept = keeps(*range, reported);
            *keys_bytes -= if is_kept { 0 } else { reported.load.keys_bytes() };
            is_kept
        });
    }

    /// The load of `range`. The report of a former leader counts until the new leader reports.
    pub fn of(&self, range: RangeId) -> Option<&Load> {
        self.by_range.get(&range).map(|reported| &reported.load)
    }

    /// Removes the reports of former leaders if the new leader has not reported a load for
    /// [`REPORTED_WITHIN`]: the range is idle. `leader_term` returns the term of the current leader.
    pub fn expire(&mut self, leader_term: impl Fn(RangeId) -> Option<u64>, now: Instant) {
        self.retain_loads(|range, reported| {
            if leader_term(range).is_none_or(|term| term <= reported.term) {
                reported.superseded = None;
                return true;
            }
            let since = *reported.superseded.get_or_insert(now);
            now.saturating_duration_since(since) < REPORTED_WITHIN
        });
    }

    /// Whether a range uses more than `cores` cores.
    pub fn has_warm_range(&self, cores: f64) -> bool {
        self.by_range.values().any(|reported| reported.load.load.fast.cores > cores)
    }

    /// Removes the loads of ranges that no longer exist.
    pub fn retain(&mut self, exists: impl Fn(RangeId) -> bool) {
        self.retain_loads(|range, _| exists(range));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::load::Rates;

    const R: RangeId = RangeId(7);

    fn warm(cores: f64) -> Load {
        let fast = Rates { cores, ..Rates::default() };
        Load { load: RangeLoad { fast, ..RangeLoad::default() }, ..Load::default() }
    }

    fn sampled(keys: impl IntoIterator<Item = Key>) -> RangeLoad {
        let sample = |key| KeySample { key, weight: 1.0, ..KeySample::default() };
        RangeLoad { sample: keys.into_iter().map(sample).collect(), ..RangeLoad::default() }
    }

    #[test]
    fn load_does_not_keep_the_memory_of_its_message() {
        let buffer = Key::from(vec![7; 1 << 20]);
        let mut load = sampled([buffer.slice(..8)]);
        load.sample[0].transaction = Some((buffer.slice(..4), buffer.slice(..9)));
        let load = Load::received(load, buffer.slice(9..20));
        assert_eq!(load.keys_bytes(), 8 + 4 + 9 + 11 + 4 * KEY_BYTES);
        assert_eq!(load.load.sample[0].key, buffer[..8]);
        assert!(buffer.is_unique(), "the load must not reference the buffer");
    }

    #[test]
    fn the_keys_of_all_ranges_are_bounded() {
        let mut loads = Loads::default();
        let keys = || (0..512).map(|_| Key::from(vec![7; 4096]));
        let large = || Load::received(sampled(keys()), Key::new());
        for range in 0..100 {
            loads.note(RangeId(range), 1, large());
            loads.note(RangeId(range), 2, large());
        }
        assert!(loads.keys_bytes() <= KEYS_BYTES_MAX, "{}", loads.keys_bytes());
        assert!(loads.of(RangeId(99)).is_some(), "its rates are kept");
        loads.retain(|range| range.get() % 2 == 0);
        loads.expire(|_| Some(3), Instant::now());
        loads.expire(|_| Some(3), Instant::now() + REPORTED_WITHIN);
        assert_eq!(loads.keys_bytes(), 0);
    }

    #[test]
    fn the_keys_of_one_range_are_kept_up_to_their_limit() {
        let key = |bytes: usize| Key::from(vec![b'k'; bytes]);
        let kept = |keys| Load::received(sampled(keys), Key::new()).load.sample.len();
        let fits = limits::SAMPLE_BYTES_MAX / limits::KEY_BYTES_MAX;
        let mut largest = vec![key(limits::KEY_BYTES_MAX); fits];
        assert_eq!(kept(largest.clone()), fits);
        largest.push(key(1));
        assert_eq!(kept(largest), fits, "one byte more");
        assert_eq!(kept(vec![key(limits::KEY_BYTES_MAX + 1)]), 0);
        assert_eq!(kept(vec![key(1); limits::SAMPLE_KEYS_MAX + 1]), limits::SAMPLE_KEYS_MAX);
    }

    #[test]
    fn hot_keys_are_bounded_copied_and_counted() {
        let buffer = Key::from(vec![7; 1 << 20]);
        let hot =
            |bytes: usize| HotKey { key: buffer.slice(..bytes), reads: 9.0, requests: f64::NAN };
        let mut hot_keys = vec![hot(limits::KEY_BYTES_MAX + 1)];
        hot_keys.resize(limits::HOT_KEYS_MAX + 2, hot(8));
        let load = Load::received(RangeLoad { hot_keys, ..RangeLoad::default() }, Key::new());
        assert!(buffer.is_unique(), "the load must not reference the buffer");
        let kept = HotKey { requests: 0.0, ..hot(8) };
        assert_eq!(load.load.hot_keys, vec![kept; limits::HOT_KEYS_MAX]);
        assert_eq!(load.keys_bytes(), limits::HOT_KEYS_MAX * (8 + KEY_BYTES));
    }

    #[test]
    fn rates_that_are_no_numbers_count_as_zero() {
        let fast = Rates { reads: f64::NAN, cores: f64::INFINITY, writes: 2.0, ..Rates::default() };
        let load = Load::received(RangeLoad { fast, ..RangeLoad::default() }, Key::new()).load;
        assert_eq!(load.fast, Rates { writes: 2.0, ..Rates::default() });
    }

    #[test]
    fn load_of_a_former_leader_counts_until_the_new_one_reports_or_is_idle() {
        let (mut loads, begun) = (Loads::default(), Instant::now());
        let at = |seconds| begun + Duration::from_secs(seconds);
        loads.note(R, 4, warm(0.5));
        loads.expire(|_| Some(4), at(60));
        assert!(loads.has_warm_range(0.4), "its leader need not repeat it");
        loads.expire(|_| Some(5), at(60));
        loads.expire(|_| Some(5), at(69));
        assert!(loads.has_warm_range(0.4), "the new leader may still be measuring");
        loads.note(R, 5, warm(0.3));
        loads.expire(|_| Some(5), at(90));
        assert_eq!(loads.of(R), Some(&warm(0.3)));
        loads.expire(|_| Some(6), at(100));
        loads.expire(|_| None, at(105));
        loads.expire(|_| Some(6), at(112));
        assert!(loads.of(R).is_some(), "there was no leader in between: the time starts again");
        loads.expire(|_| Some(6), at(122));
        assert_eq!(loads.of(R), None);
    }
}
