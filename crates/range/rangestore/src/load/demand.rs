//! Finds the keys of a range that are read too often for one node.
//!
//! *Demand* counts readers, not requests. Readers that share a request cost the leader little, so by its cost a key would
//! stop being hot as soon as its reads are shared.

use arc_swap::ArcSwap;
use isotherm_types::Key;
use isotherm_types::limits::HOT_KEYS_MAX;
use isotherm_types::load::HotKey;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Approximate number of readers that are sampled per second.
const PER_SECOND: f64 = 256.0;
/// Most keys in the sample of one round.
const SAMPLED_KEYS_MAX: usize = 512;
/// A shorter round has too few samples.
const ROUND_MIN: Duration = Duration::from_millis(500);
/// A key becomes hot only with this share of the reads of its range. Splits spread the others.
const SHARE_MIN: f64 = 0.1;
/// A key stays hot until its demand has been below half of the threshold for this long.
const COOLING: Duration = Duration::from_secs(10);

/// The demand for the keys of one replica.
#[derive(Debug)]
pub struct Demand {
    /// Readers in this round.
    readers: AtomicU64,
    /// One in this many readers is sampled.
    stride: AtomicU64,
    round: Mutex<Round>,
    /// Ordered by demand, the highest first.
    hot: ArcSwap<Vec<HotKey>>,
}

#[derive(Debug)]
struct Round {
    began: Instant,
    /// Estimates of the readers and the requests of each key.
    sampled: BTreeMap<Key, (f64, f64)>,
    /// When each hot key last had half of the threshold.
    warm_at: BTreeMap<Key, Instant>,
}

impl Default for Demand {
    fn default() -> Self {
        let round =
            Round { began: Instant::now(), sampled: BTreeMap::new(), warm_at: BTreeMap::new() };
        Self { readers: 0.into(), stride: 1.into(), round: round.into(), hot: ArcSwap::default() }
    }
}

impl Demand {
    /// Counts requests, each for a key and with the number of its readers.
    pub fn note<'a>(&self, requests: impl Iterator<Item = (&'a Key, u32)>) {
        let (stride, mut all) = (self.stride.load(Relaxed), 0);
        for (key, readers) in requests {
            let readers = u64::from(readers);
            all += readers;
            if readers >= stride || fastrand::u64(..stride) < readers {
                let requests = (stride as f64 / readers as f64).max(1.0);
                self.round.lock().add(key, requests * readers as f64, requests);
            }
        }
        self.readers.fetch_add(all, Relaxed);
    }

    /// The hot keys, the one with the highest demand first.
    pub fn hot_keys(&self) -> Arc<Vec<HotKey>> {
        self.hot.load_full()
    }

    /// Ends the round if it is long enough. A key with more than `threshold` reads per second is hot.
    pub fn measure(&self, now: Instant, threshold: f64) {
        let mut round = self.round.lock();
        let elapsed = now.saturating_duration_since(round.began);
        if elapsed < ROUND_MIN {
            return;
        }
        round.began = now;
        let seconds = elapsed.as_secs_f64();
        let all = self.readers.swap(0, Relaxed) as f64 / seconds;
        self.stride.store((all / PER_SECOND).max(1.0) as u64, Relaxed);
        let sampled = std::mem::take(&mut round.sampled);
        for (key, (readers, _)) in &sampled {
            let reads = readers / seconds;
            let becomes_hot = reads > threshold && reads >= all * SHARE_MIN;
            if becomes_hot || (reads >= threshold / 2.0 && round.warm_at.contains_key(key)) {
                round.warm_at.insert(key.clone(), now);
            }
        }
        round.warm_at.retain(|_, at| now.saturating_duration_since(*at) < COOLING);
        let rates = |key: &Key| {
            let (readers, requests) = sampled.get(key).copied().unwrap_or_default();
            HotKey { key: key.clone(), reads: readers / seconds, requests: requests / seconds }
        };
        let mut hot: Vec<HotKey> = round.warm_at.keys().map(rates).collect();
        hot.sort_by(|a, b| b.reads.total_cmp(&a.reads));
        for displaced in hot.drain(HOT_KEYS_MAX.min(hot.len())..) {
            round.warm_at.remove(&displaced.key);
        }
        if !(hot.is_empty() && self.hot.load().is_empty()) {
            self.hot.store(Arc::new(hot));
        }
    }
}

impl Round {
    fn add(&mut self, key: &Key, readers: f64, requests: f64) {
        if let Some(sums) = self.sampled.get_mut(key) {
            *sums = (sums.0 + readers, sums.1 + requests);
        } else if self.sampled.len() < SAMPLED_KEYS_MAX {
            // Copied, because a slice would keep the whole message of the request in memory.
            self.sampled.insert(Key::copy_from_slice(key), (readers, requests));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THRESHOLD: f64 = 10_000.0;

    struct Meter {
        demand: Demand,
        now: Instant,
    }

    impl Meter {
        fn new() -> Self {
            fastrand::seed(1);
            Self { demand: Demand::default(), now: Instant::now() }
        }

        /// One second with `requests` for the key "hot" that have `readers` each, beside `others` for different keys.
        fn second(&mut self, requests: u32, readers: u32, others: u32) -> Vec<HotKey> {
            let hot = Key::from("hot");
            for n in 0..requests.max(others) {
                let other = Key::from(n.to_string());
                let both = [
                    (n < requests).then_some((&hot, readers)),
                    (n < others).then_some((&other, 1)),
                ];
                self.demand.note(both.into_iter().flatten());
            }
            self.now += Duration::from_secs(1);
            self.demand.measure(self.now, THRESHOLD);
            self.demand.hot_keys().to_vec()
        }
    }

    #[test]
    fn key_stays_hot_while_its_readers_share_few_requests() {
        let mut meter = Meter::new();
        assert_eq!(meter.second(40_000, 1, 40_000).len(), 1);
        for _ in 0..15 {
            let hot = meter.second(400, 100, 40_000);
            assert_eq!((hot.len(), &hot[0].key[..]), (1, &b"hot"[..]));
            assert!((28_000.0..52_000.0).contains(&hot[0].reads), "{hot:?}");
            assert!((280.0..520.0).contains(&hot[0].requests), "{hot:?}");
        }
    }

    #[test]
    fn mark_ends_after_ten_seconds_below_half_of_the_threshold() {
        let mut meter = Meter::new();
        assert!(meter.second(8_000, 1, 0).is_empty());
        assert_eq!(meter.second(20_000, 1, 0).len(), 1);
        assert!((0..15).all(|_| meter.second(8_000, 1, 0).len() == 1));
        assert_eq!((0..15).filter(|_| !meter.second(2_000, 1, 0).is_empty()).count(), 9);
    }

    #[test]
    fn small_share_of_a_busy_range_is_not_hot() {
        let mut meter = Meter::new();
        assert!((0..3).all(|_| meter.second(150, 100, 500_000).is_empty()));
    }
}
