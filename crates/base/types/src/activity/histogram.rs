//! The distribution of latencies.
//!
//! Percentiles of nodes do not add up to those of a cluster, but counts in equal buckets do. The buckets are part of the
//! protocol: four for each doubling, from 1 µs to about two minutes.

use super::timed::{Timed, micros};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The distribution of latencies.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Histogram {
    /// Without the empty buckets at the end.
    buckets: Vec<u64>,
    micros: u64,
}

/// The bucket of a latency: its highest bit, and the two bits after that.
fn bucket_of(micros: u64) -> usize {
    let shift = micros.max(4).ilog2() - 2;
    (shift as usize * 4 + (micros >> shift) as usize).min(Histogram::BUCKETS - 1)
}

/// The least latency in `bucket`, in microseconds.
fn lowest_in(bucket: usize) -> u64 {
    let shift = (bucket / 4).saturating_sub(1);
    ((bucket - shift * 4) as u64) << shift
}

impl Histogram {
    /// Number of buckets.
    pub const BUCKETS: usize = 104;

    /// A histogram from the results of [`Self::buckets`] and [`Self::timed`]. Surplus buckets are dropped.
    pub fn new(buckets: &[u64], micros: u64) -> Self {
        let buckets = &buckets[..buckets.len().min(Self::BUCKETS)];
        let used = buckets.iter().rposition(|count| *count > 0).map_or(0, |last| last + 1);
        Self { buckets: buckets[..used].to_vec(), micros }
    }

    /// The number of latencies in each bucket.
    pub fn buckets(&self) -> &[u64] {
        &self.buckets
    }

    /// The number of latencies, and their sum.
    pub fn timed(&self) -> Timed {
        let count = self.buckets.iter().fold(0, |sum: u64, count| sum.saturating_add(*count));
        Timed { count, micros: self.micros }
    }

    /// Adds the latencies of `other`.
    pub fn add(&mut self, other: &Self) {
        self.buckets.resize(self.buckets.len().max(other.buckets.len()), 0);
        for (sum, count) in self.buckets.iter_mut().zip(&other.buckets) {
            *sum = sum.saturating_add(*count);
        }
        self.micros = self.micros.saturating_add(other.micros);
    }

    /// The latency that `share` of all do not exceed, in milliseconds and within a quarter; 0 if there is none.
    pub fn quantile_ms(&self, share: f64) -> f64 {
        let mut rank = share * self.timed().count as f64;
        for (bucket, count) in self.buckets.iter().enumerate() {
            let count = *count as f64;
            if count > 0.0 && (rank <= count || bucket + 1 == self.buckets.len()) {
                let (low, high) = (lowest_in(bucket) as f64, lowest_in(bucket + 1) as f64);
                return (low + (high - low) * (rank / count).min(1.0)) / 1000.0;
            }
            rank -= count;
        }
        0.0
    }
}

/// Collects a [`Histogram`] from several threads.
#[derive(Debug)]
pub struct HistogramMeter {
    buckets: [AtomicU64; Histogram::BUCKETS],
    micros: AtomicU64,
}

impl Default for HistogramMeter {
    fn default() -> Self {
        Self { buckets: std::array::from_fn(|_| AtomicU64::new(0)), micros: AtomicU64::new(0) }
    }
}

impl HistogramMeter {
    /// Counts requests that have each taken `took`.
    pub fn record(&self, count: u64, took: Duration) {
        self.buckets[bucket_of(micros(took))].fetch_add(count, Relaxed);
        self.micros.fetch_add(micros(took).saturating_mul(count), Relaxed);
    }

    /// The latencies since the last call.
    pub fn take(&self) -> Histogram {
        let buckets = self.buckets.each_ref().map(|count| count.swap(0, Relaxed));
        Histogram::new(&buckets, self.micros.swap(0, Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn buckets_follow_each_other_without_gaps() {
        for bucket in 0..Histogram::BUCKETS {
            let (first, last) = (lowest_in(bucket), lowest_in(bucket + 1) - 1);
            assert_eq!((bucket_of(first), bucket_of(last)), (bucket, bucket));
        }
        assert!(lowest_in(Histogram::BUCKETS) > 120_000_000, "the longest timeout has a bucket");
        assert_eq!(bucket_of(u64::MAX), Histogram::BUCKETS - 1);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn quantiles_of_two_nodes_are_those_of_all_requests(
            mut all in proptest::collection::vec((3..26_u32, 0..1000_u64), 2..300)
                .prop_map(|all| Vec::from_iter(all.into_iter().map(|(bits, more)| (1_u64 << bits) + more)))
        ) {
            let (meter, mut sum) = (HistogramMeter::default(), Histogram::default());
            for part in all.chunks(all.len() / 2) {
                part.iter().for_each(|micros| meter.record(1, Duration::from_micros(*micros)));
                sum.add(&meter.take());
            }
            prop_assert_eq!(sum.timed(), Timed { count: all.len() as u64, micros: all.iter().sum() });
            all.sort_unstable();
            for share in [0.5, 0.99] {
                let exact = all[(share * all.len() as f64).ceil() as usize - 1] as f64 / 1000.0;
                let ratio = sum.quantile_ms(share) / exact;
                prop_assert!((0.79..1.26).contains(&ratio), "{} at {}", ratio, share);
            }
        }
    }
}
