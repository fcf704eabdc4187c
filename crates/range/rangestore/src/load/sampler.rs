//! A sample of the keys used in the last seconds, weighted by the cost of their operations.

use isotherm_types::Key;
use isotherm_types::load::KeySample;
use parking_lot::Mutex;
use std::cell::LazyCell;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// Size of the sample.
const KEPT_MAX: usize = 256;
/// Approximate number of keys that are sampled per second.
const PER_SECOND: f64 = 128.0;
/// Keys expire after this time.
const AGE_MAX: Duration = Duration::from_secs(4);

/// Samples each operation with the same probability, which follows the rate of operations. So the sample is
/// fair over its window, and sampling costs a hot range no more than a warm one. Weights are in units of a
/// point read.
#[derive(Debug)]
pub struct Sampler {
    /// Probability in units of 2^-32.
    probability: AtomicU32,
    taken: Mutex<VecDeque<(Instant, KeySample)>>,
}

impl Default for Sampler {
    fn default() -> Self {
        Self { probability: AtomicU32::new(u32::MAX), taken: Mutex::default() }
    }
}

impl Sampler {
    /// Samples `keys`, each of which was read or written at a cost of `weight`.
    pub fn offer<'a>(&self, keys: impl Iterator<Item = &'a Key>, weight: f64) {
        self.take(keys, |key| KeySample { key, weight, ..KeySample::default() });
    }

    /// Samples rows of a scan, each of which stands for a cost of `weight`.
    pub fn offer_scanned<'a>(&self, keys: impl Iterator<Item = &'a Key>, weight: f64) {
        self.take(keys, |key| KeySample { key, weight, is_scanned: true, transaction: None });
    }

    /// Samples the `keys` that one transaction has in this range, each at a cost of `weight`.
    pub fn offer_transaction<'a>(&self, keys: impl Iterator<Item = &'a Key> + Clone, weight: f64) {
        // Lazy, because most transactions of a hot range have no sampled key.
        let transaction = LazyCell::new(|| {
            let (lowest, highest) = (keys.clone().min()?, keys.clone().max()?);
            (lowest < highest)
                .then(|| (Key::copy_from_slice(lowest), Key::copy_from_slice(highest)))
        });
        self.take(keys.clone(), |key| KeySample {
            key,
            weight,
            is_scanned: false,
            transaction: (*transaction).clone(),
        });
    }

    fn take<'a>(&self, keys: impl Iterator<Item = &'a Key>, describe: impl Fn(Key) -> KeySample) {
        let probability = self.probability.load(Ordering::Relaxed);
        for key in keys {
            if probability == u32::MAX || fastrand::u32(..) < probability {
                // Copied, because a slice would keep the whole message of the request in memory.
                let sampled = describe(Key::copy_from_slice(key));
                let mut taken = self.taken.lock();
                if taken.len() == KEPT_MAX {
                    taken.pop_front();
                }
                taken.push_back((Instant::now(), sampled));
            }
        }
    }

    /// Adapts the probability to this rate, so that about `PER_SECOND` keys are sampled per second.
    pub fn set_rate(&self, operations_per_second: f64) {
        let share = PER_SECOND / operations_per_second.max(PER_SECOND);
        self.probability.store((share * f64::from(u32::MAX)) as u32, Ordering::Relaxed);
    }

    /// Removes expired keys. An idle sampler also releases its memory.
    pub fn expire(&self) {
        let mut taken = self.taken.lock();
        let is_old = |(at, _): &mut (Instant, KeySample)| at.elapsed() >= AGE_MAX;
        while taken.pop_front_if(is_old).is_some() {}
        if taken.is_empty() {
            taken.shrink_to_fit();
        }
    }

    /// The keys that have not expired, the oldest first.
    pub fn sample(&self) -> Vec<KeySample> {
        let taken = self.taken.lock();
        let recent = taken.iter().filter(|(at, _)| at.elapsed() < AGE_MAX);
        recent.map(|(_, sampled)| sampled.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sampled_key_is_copied_out_of_its_request() {
        let (request, sampler) = (bytes::Bytes::from(vec![7; 1 << 20]), Sampler::default());
        sampler.offer([&request.slice(..8)].into_iter(), 1.0);
        assert_eq!(sampler.sample()[0].key, request[..8]);
        assert!(request.is_unique(), "the key keeps the request in memory");
    }

    #[test]
    fn sampled_key_of_a_transaction_has_its_lowest_and_highest_key() {
        let (request, sampler) = (bytes::Bytes::from(b"mzak".to_vec()), Sampler::default());
        let keys = |at: &[usize]| Vec::from_iter(at.iter().map(|&at| request.slice(at..=at)));
        sampler.offer_transaction(keys(&[0, 1, 2]).iter(), 1.0);
        sampler.offer_transaction(keys(&[3, 3]).iter(), 1.0);
        sampler.offer(keys(&[1, 2]).iter(), 1.0);
        let found: Vec<_> = sampler.sample().into_iter().map(|taken| taken.transaction).collect();
        assert_eq!(found[..3], vec![Some((Key::from("a"), Key::from("z"))); 3]);
        assert_eq!(found[3..], [None, None, None, None]);
        assert!(request.is_unique(), "the keys keep the request in memory");
    }

    #[test]
    fn share_of_a_key_in_the_sample_is_its_share_in_the_load() {
        let sampler = Sampler::default();
        sampler.set_rate(100_000.0);
        let (hot, cold) = (Key::from_static(b"hot"), Key::from_static(b"cold"));
        for _ in 0..50_000 {
            sampler.offer([&hot, &cold, &hot, &hot].into_iter(), 1.0);
        }
        let sample = sampler.sample();
        let share = sample.iter().filter(|s| s.key == hot).count() as f64 / sample.len() as f64;
        assert!((100..=256).contains(&sample.len()), "{}", sample.len());
        assert!((0.6..0.9).contains(&share), "{share}");
    }
}
