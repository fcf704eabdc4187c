//! Sketches: approximate results that take little memory and do not depend on how the rows were divided.

use super::limits::COUNT_MAX;
use super::sketch_fields::is_consistent;
use datasketches::hll::{HllSketch, HllType, HllUnion};
use serde::{Deserialize, Serialize};
use sketches_ddsketch::{Config, DDSketch};

/// 2¹² registers of a byte: a standard error of 1.04 / √4096 = 1.6 %.
const LG_REGISTERS: u8 = 12;

/// Approximate number of different values. Up to some hundreds, values are kept one by one, and the number is
/// practically exact.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "Vec<u8>", into = "Vec<u8>")]
pub struct Distinct(HllSketch);

impl Default for Distinct {
    fn default() -> Self {
        Self(HllSketch::new(LG_REGISTERS, HllType::Hll8).expect("a valid precision"))
    }
}

impl Distinct {
    /// Adds a value.
    pub fn add(&mut self, value: impl std::hash::Hash) {
        self.0.update(value);
    }

    /// Adds the values of another sketch.
    pub fn merge(&mut self, other: &Self) {
        let mut union = HllUnion::new(LG_REGISTERS).expect("a valid precision");
        union.update(&self.0);
        union.update(&other.0);
        self.0 = union.to_sketch(HllType::Hll8);
    }

    /// The estimate. It does not depend on the order of the values.
    pub fn estimate(&self) -> u64 {
        // A single part goes through a union as well, so that the result does not depend on the number of
        // parts.
        let mut union = HllUnion::new(LG_REGISTERS).expect("a valid precision");
        union.update(&self.0);
        union.composite_estimate().round() as u64
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.0.estimated_size()
    }
}

impl From<Distinct> for Vec<u8> {
    fn from(distinct: Distinct) -> Self {
        distinct.0.serialize()
    }
}

impl TryFrom<Vec<u8>> for Distinct {
    type Error = String;

    fn try_from(bytes: Vec<u8>) -> Result<Self, String> {
        let sketch = HllSketch::deserialize(&bytes).map_err(|e| e.to_string())?;
        if sketch.lg_config_k() != LG_REGISTERS {
            return Err("a sketch of another precision".to_owned());
        }
        // Among values that are kept one by one the library accepts an empty one, and then writes what it cannot read.
        if sketch.estimated_size() < 1 << LG_REGISTERS {
            HllSketch::deserialize(&sketch.serialize()).map_err(|e| e.to_string())?;
        }
        Ok(Self(sketch))
    }
}

/// Relative error of a quantile.
const ERROR: f64 = 0.01;
/// Most buckets on each side of zero. Only those between the smallest and the largest number exist. With 1 %
/// error all doubles fall into 72,711 buckets.
const BUCKETS: u32 = 576 * 128;
/// Numbers up to this size count as zero.
const SMALLEST: f64 = 5e-324;

/// Approximate distribution of numbers.
#[derive(Clone, Serialize, Deserialize)]
pub struct Quantiles {
    sketch: DDSketch,
    below: u64,
    above: u64,
}

impl Default for Quantiles {
    fn default() -> Self {
        Self { sketch: DDSketch::new(Self::config()), below: 0, above: 0 }
    }
}

impl Quantiles {
    fn config() -> Config {
        Config::new(ERROR, BUCKETS, SMALLEST)
    }

    /// Whether a decoded sketch can be merged with others.
    pub fn is_valid(&self) -> bool {
        self.below.max(self.above) <= COUNT_MAX && is_consistent(&self.sketch, Self::config())
    }

    /// Adds a number.
    pub fn add(&mut self, value: f64) {
        if value == f64::INFINITY {
            self.above += 1;
        } else if value == f64::NEG_INFINITY {
            self.below += 1;
        } else {
            // Turns −0 into 0, so that the result does not depend on which came first.
            self.sketch.add(value + 0.0);
        }
    }

    /// Adds the numbers of another sketch.
    pub fn merge(&mut self, other: &Self) -> Result<(), String> {
        self.below += other.below;
        self.above += other.above;
        self.sketch.merge(&other.sketch).map_err(|e| e.to_string())
    }

    /// The value below which `millionths` of all numbers lie; `None` if there are no numbers.
    pub fn quantile(&self, millionths: u32) -> Option<f64> {
        let finite = self.sketch.count() as u64;
        let count = self.below + finite + self.above;
        // The rank is computed with integers, so that rounding cannot change it.
        let rank =
            u64::try_from(u128::from(count.checked_sub(1)?) * u128::from(millionths) / 1_000_000)
                .ok()?;
        if rank < self.below {
            return Some(f64::NEG_INFINITY);
        }
        let rank = rank - self.below;
        if rank >= finite {
            return Some(f64::INFINITY);
        }
        // The middle of the interval that is rounded down to this rank.
        let q = if finite > 1 { (rank as f64 + 0.5) / (finite - 1) as f64 } else { 0.0 };
        let q = if rank == 0 && self.below == 0 && millionths == 0 { 0.0 } else { q.min(1.0) };
        let near = self.sketch.quantile(q).ok()??;
        // The middle of a bucket can be outside of the range of the numbers.
        Some(near.clamp(self.sketch.min()?, self.sketch.max()?))
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.sketch.length() * size_of::<u64>()
    }
}
