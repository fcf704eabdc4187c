//! The keys inside of a range that cause much of its load.

use isotherm_types::RangeId;
use isotherm_types::load::{KeySample, RangeLoad};
use serde::{Deserialize, Serialize};

/// A prefix is hot with this part of the load of its range, without that of longer hot prefixes.
const SHARE_MIN: f64 = 0.25;
/// In a smaller sample any key can have a large share by chance.
const SAMPLES_MIN: usize = 32;

/// A key, or all keys with a prefix, and their load.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct HotPrefix {
    pub range: RangeId,
    pub prefix: Vec<u8>,
    /// The prefix is a whole key, which has all of this load.
    pub is_key: bool,
    /// Their part of the load of the range, from 0 to 1.
    pub share: f32,
    /// CPU at the leader.
    pub cores: f32,
}

/// The longest prefixes that have much of the load of a range (its *hierarchical heavy hitters*), the hottest first.
pub(crate) fn hot_prefixes(range: RangeId, load: &RangeLoad) -> Vec<HotPrefix> {
    let mut sample: Vec<_> = load.sample.iter().filter(|taken| taken.weight.is_finite()).collect();
    if sample.len() < SAMPLES_MIN {
        return Vec::new();
    }
    sample.sort_by_key(|taken| &taken.key);
    let (total, mut found) = (weight_of(&sample), Vec::new());
    search(&sample, total * SHARE_MIN, &mut |prefix, below| {
        let share = weight_of(below) / total;
        found.push(HotPrefix {
            range,
            prefix: prefix.to_vec(),
            is_key: below.iter().all(|taken| taken.key == prefix && !taken.is_scanned),
            share: share as f32,
            cores: (share * load.fast.cores) as f32,
        });
    });
    found.sort_by(|a, b| b.share.total_cmp(&a.share));
    found
}

fn weight_of(sample: &[&KeySample]) -> f64 {
    sample.iter().map(|taken| taken.weight).sum()
}

/// Reports the hot prefixes of a sorted sample, each with its keys. Returns the weight that belongs to none of them.
fn search(
    sample: &[&KeySample],
    weight_min: f64,
    report: &mut impl FnMut(&[u8], &[&KeySample]),
) -> f64 {
    let (Some(first), Some(last)) = (sample.first(), sample.last()) else { return 0.0 };
    let common = first.key.iter().zip(&last.key).take_while(|(a, b)| a == b).count();
    let mut rest = weight_of(sample);
    if rest >= weight_min && first.key != last.key {
        let branches = sample.chunk_by(|a, b| a.key.get(common) == b.key.get(common));
        rest = branches.map(|branch| search(branch, weight_min, report)).sum();
    }
    let prefix = match std::str::from_utf8(&first.key) {
        // Half a character could not be shown.
        Ok(text) => &first.key[..text.floor_char_boundary(common)],
        Err(_) => &first.key[..common],
    };
    if rest < weight_min || prefix.is_empty() {
        return rest;
    }
    report(prefix, sample);
    0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(keys: impl Iterator<Item = String>) -> Vec<(String, bool, u32)> {
        let sample = keys
            .map(|key| KeySample { key: key.into(), weight: 1.0, ..KeySample::default() })
            .collect();
        let hot = hot_prefixes(RangeId(1), &RangeLoad { sample, ..RangeLoad::default() });
        let shown = |hot: HotPrefix| {
            (
                String::from_utf8_lossy(&hot.prefix).into_owned(),
                hot.is_key,
                (hot.share * 100.0).round() as u32,
            )
        };
        hot.into_iter().map(shown).collect()
    }

    #[test]
    fn hot_key_and_hot_prefix_are_named_beside_scattered_keys() {
        let key = |n: u32| match n % 10 {
            0..4 => "visits".to_owned(),
            4..7 => format!("user/0042{}", n / 10 % 10),
            _ => format!("{}{n}", char::from(b'a' + (n % 13) as u8)),
        };
        assert_eq!(
            found((0..200).map(key)),
            [("visits".into(), true, 40), ("user/0042".into(), false, 30)]
        );
    }

    #[test]
    fn even_load_is_named_by_its_table_and_never_by_half_a_character() {
        let table = found((0..200).map(|n| format!("orders/{}{n}", n % 10)));
        assert_eq!(table, [("orders/".into(), false, 100)]);
        let letters = (0..200).map(|n| format!("k/{}", ['ä', 'ö', 'ü', 'é', 'è', 'à'][n % 6]));
        assert_eq!(found(letters), [("k/".into(), false, 100)]);
    }

    #[test]
    fn small_sample_names_nothing() {
        assert_eq!(found((1..SAMPLES_MIN).map(|_| "k".to_owned())), []);
    }
}
