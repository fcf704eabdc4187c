//! Checks a decoded DDSketch. The library trusts its fields, and panics if they contradict each other. They are private,
//! so they are read from the encoding.

use super::limits::COUNT_MAX;
use serde::Deserialize;
use sketches_ddsketch::{Config, DDSketch};

/// The library allocates buckets in multiples of this number.
const CHUNK: usize = 128;

/// The fields of a [`DDSketch`], in the order of their encoding.
#[derive(Deserialize)]
struct Fields {
    config: Config,
    sides: [Side; 2],
    min: f64,
    max: f64,
    _sum: f64,
    zeros: u64,
}

/// The buckets on one side of zero.
#[derive(Deserialize)]
struct Side {
    buckets: Vec<u64>,
    count: u64,
    min_key: i32,
    max_key: i32,
    /// The key of the first bucket.
    offset: i32,
    buckets_max: usize,
    is_collapsed: bool,
}

/// Whether `sketch` has `config`, and fields that agree with each other.
pub(crate) fn is_consistent(sketch: &DDSketch, config: Config) -> bool {
    Fields::of(sketch).is_some_and(|fields| {
        fields.config == config
            && fields.zeros <= COUNT_MAX
            && fields.sides.iter().all(|side| side.is_consistent(config))
            && (sketch.count() == 0 || fields.min <= fields.max)
    })
}

impl Fields {
    fn of(sketch: &DDSketch) -> Option<Self> {
        let format = bincode::config::standard();
        let bytes = bincode::serde::encode_to_vec(sketch, format).ok()?;
        let (fields, _): (Self, usize) = bincode::serde::decode_from_slice(&bytes, format).ok()?;
        Some(fields)
    }
}

impl Side {
    fn is_consistent(&self, config: Config) -> bool {
        if self.buckets_max != config.max_num_bins as usize || self.count > COUNT_MAX {
            return false;
        }
        if self.count == 0 {
            return self.buckets.is_empty()
                && !self.is_collapsed
                && (self.min_key, self.max_key) == (i32::MAX, i32::MIN);
        }
        self.buckets.len() <= self.buckets_max
            && self.buckets.len().is_multiple_of(CHUNK)
            && self.min_key >= config.key(config.min_possible())
            && self.max_key <= config.key(f64::MAX)
            && total(&self.buckets) == u128::from(self.count)
            && self.used().is_some_and(|used| total(used) == u128::from(self.count))
    }

    /// The buckets from the lowest key to the highest; `None` if they do not exist.
    fn used(&self) -> Option<&[u64]> {
        let position = |key: i32| usize::try_from(key.checked_sub(self.offset)?).ok();
        self.buckets.get(position(self.min_key)?..=position(self.max_key)?)
    }
}

fn total(buckets: &[u64]) -> u128 {
    buckets.iter().copied().map(u128::from).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sketch_with_a_flipped_bit_is_refused_or_merged() {
        let (config, format) = (Config::defaults(), bincode::config::standard());
        let mut intact = DDSketch::new(config);
        for value in [1.5, -1.7, 0.0, 90.0] {
            intact.add(value);
            assert!(is_consistent(&intact, config));
        }
        let encoded = bincode::serde::encode_to_vec(&intact, format).expect("encodes");
        for bit in 0..encoded.len() * 8 {
            let mut bytes = encoded.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let decoded: Result<(DDSketch, usize), _> =
                bincode::serde::decode_from_slice(&bytes, format);
            let Ok((mut damaged, _)) = decoded else { continue };
            if is_consistent(&damaged, config) {
                intact.clone().merge(&damaged).expect("the same config");
                damaged.merge(&intact).expect("the same config");
            }
        }
    }
}
