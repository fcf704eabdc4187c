//! A sample of the keys used in the last seconds, weighted by the cost of their operations.

use isotherm_types::Key;
use isotherm_types::load::KeySample;
use parking_lot::Mutex;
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
        self.take(keys, weight, false);
    }

    /// Samples rows of a scan, each of which stands for a cost of `weight`.
    pub fn offer_scanned<'a>(&self, keys: impl Iterator<Item = &'a Key>, weight: f64) {
        self.take(keys, weight, true);
    }

    fn take<'a>(&self, keys: impl Iterator<Item = &'a Key>, weight: f64, is_scanned: bool) {
        let probability = self.probability.load(Ordering::Relaxed);
        for key in keys {
            if probability == u32::MAX || fastrand::u32(..) < probability {
                let mut taken = self.taken.lock();
                if taken.len() == KEPT_MAX {
                    taken.pop_front();
                }
                // Copied, because a slice would keep the whole message of the request in memory.
                let key = Key::copy_from_slice(key);
                taken.push_back((Instant::now(), KeySample { key, weight, is_scanned }));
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

    /// The keys that have not expired.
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
