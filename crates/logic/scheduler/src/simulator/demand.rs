//! Demand of the simulated clients on parts of the key space, in cores. Keys are eight bytes, so a key is a
//! number.

use std::ops::Range;

/// Extra load on a part of the key space for a limited time.
#[derive(Debug, Clone, PartialEq)]
pub struct Spot {
    /// Loaded keys; a single one is a hot key.
    pub keys: Range<u64>,
    /// Total load in cores.
    pub cores: f64,
    /// Time of the load, in milliseconds since the start of the run.
    pub time_ms: Range<u64>,
    /// Keys per second by which the spot moves upwards, each key written once: appends. 0: it stays.
    pub appends: u64,
}

impl Spot {
    /// The keys that are loaded at `now_ms`, or `None` outside of `time_ms`.
    fn at(&self, now_ms: u64) -> Option<Range<u64>> {
        let age = now_ms.checked_sub(self.time_ms.start)?;
        let walked = self.appends / 1000 * age;
        let keys = self.keys.start.saturating_add(walked)..self.keys.end.saturating_add(walked);
        self.time_ms.contains(&now_ms).then_some(keys)
    }
}

/// The clients and the machine. The demand of the simulation only says how requests are spread over the keys.
#[derive(Debug, Clone, Copy)]
pub struct ClosedLoop {
    /// Number of clients.
    pub clients: u32,
    /// Share of the requests that are writes.
    pub writes: f64,
    /// Cores of the machine. A node with less capacity has a quota of its own.
    pub machine_cores: f64,
    /// Factor on all costs while there are several ranges, which the scheduler cannot foresee.
    pub split_penalty: f64,
}

/// A constant base load, and spots that come and go.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Demand {
    /// Start of each piece of even base load, with the total cores of all pieces before it.
    base: Vec<(u64, f64)>,
    /// Hot spots.
    pub spots: Vec<Spot>,
}

impl Demand {
    /// A base load of `cores` over `weights.len()` pieces of the key space of equal width, distributed by
    /// `weights`.
    pub fn base(weights: &[f64], cores: f64) -> Self {
        let all: f64 = weights.iter().sum();
        let width = u64::MAX / weights.len().max(1) as u64;
        let mut before = 0.0;
        let mut base = Vec::with_capacity(weights.len() + 1);
        for (n, weight) in (0u64..).zip(weights) {
            base.push((n * width, before));
            before += weight / all * cores;
        }
        base.push((u64::MAX, before));
        Self { base, spots: Vec::new() }
    }

    /// Adds a spot.
    #[must_use]
    pub fn with(mut self, spot: Spot) -> Self {
        self.spots.push(spot);
        self
    }

    /// Whether any spot appeared, ended or moved between two instants.
    pub(super) fn changed(&self, before_ms: u64, now_ms: u64) -> bool {
        self.spots.iter().any(|spot| spot.at(before_ms) != spot.at(now_ms))
    }

    /// Demand on the keys of a span in cores: in total, and the part from appends.
    pub(super) fn of(&self, span: &Range<u64>, now_ms: u64) -> (f64, f64) {
        let mut cores = self.below(span.end) - self.below(span.start);
        let mut appends = 0.0;
        for spot in &self.spots {
            let Some(keys) = spot.at(now_ms) else { continue };
            let here = keys.end.min(span.end).saturating_sub(keys.start.max(span.start));
            let part = spot.cores * here as f64 / (keys.end - keys.start) as f64;
            cores += part;
            if spot.appends > 0 {
                appends += part;
            }
        }
        (cores.max(0.0), appends)
    }

    fn below(&self, key: u64) -> f64 {
        let at = self.base.partition_point(|&(start, _)| start <= key);
        match (at.checked_sub(1).map(|at| self.base[at]), self.base.get(at)) {
            (Some((start, before)), Some(&(end, after))) => {
                before + (after - before) * ((key - start) as f64 / (end - start) as f64)
            }
            (Some((_, before)), None) => before,
            (None, _) => 0.0,
        }
    }

    /// Samples up to `count` keys of a span in proportion to their load.
    pub(super) fn sample(
        &self,
        span: &Range<u64>,
        now_ms: u64,
        count: usize,
        random: &mut fastrand::Rng,
    ) -> Vec<u64> {
        let (low, high) = (self.below(span.start), self.below(span.end));
        let mut parts = vec![(high - low, None)];
        for spot in &self.spots {
            let Some(keys) = spot.at(now_ms) else { continue };
            let keys = keys.start.max(span.start)..keys.end.min(span.end);
            if !keys.is_empty() {
                let all = spot.keys.end - spot.keys.start;
                let cores = spot.cores * (keys.end - keys.start) as f64 / all as f64;
                // Keys appended within the last second are in the sample too.
                let from = keys.start.saturating_sub(spot.appends).max(span.start);
                parts.push((cores, Some(from..keys.end)));
            }
        }
        let all: f64 = parts.iter().map(|(cores, _)| cores).sum();
        if all <= 0.0 {
            return Vec::new();
        }
        let mut keys = Vec::with_capacity(count);
        for _ in 0..count {
            let mut at = random.f64() * all;
            let part = parts.iter().find(|(cores, _)| {
                at -= cores;
                at <= 0.0
            });
            keys.push(match part.and_then(|(_, keys)| keys.clone()) {
                Some(keys) => random.u64(keys),
                None => self.key_at(low + random.f64() * (high - low)),
            });
        }
        keys.retain(|key| span.contains(key));
        keys
    }

    fn key_at(&self, cores: f64) -> u64 {
        let at = self.base.partition_point(|&(_, before)| before <= cores).max(1);
        let (start, before) = self.base[at - 1];
        match self.base.get(at) {
            Some(&(end, after)) if after > before => {
                let share = (cores - before) / (after - before);
                start + (share * (end - start) as f64) as u64
            }
            _ => start,
        }
    }
}
