//! Boundaries of ranges that keep the keys of a prefix together, such as those of one customer.

use crate::{Key, KeyRange};

/// How far a boundary may lie from the even one, as a share of one piece.
pub const SLACK: f64 = 0.2;
/// Bounds the lookups for a key that consists of separators.
const DEPTH_MAX: usize = 8;

/// The lengths of the prefixes of `key` that end with a separator, ascending.
fn prefix_lengths(key: &[u8]) -> impl Iterator<Item = usize> + '_ {
    (1..).zip(key).filter(|(_, byte)| matches!(byte, b'/' | b':')).map(|(length, _)| length)
}

/// The number of prefixes whose keys a boundary between `below` and `above` divides.
pub fn divided_prefixes(below: &[u8], above: &[u8]) -> usize {
    let shared = below.iter().zip(above).take_while(|(a, b)| a == b).count();
    prefix_lengths(&above[..shared]).count()
}

/// The shortest prefix of `above` that ends with a separator and is greater than `below`, or else all of `above`.
pub fn between(below: &[u8], above: &Key) -> Key {
    let length = prefix_lengths(above).nth(divided_prefixes(below, above));
    above.slice(..length.unwrap_or(above.len()))
}

/// A boundary before or after the shortest prefix of `middle` that still about halves a range, if there is one.
///
/// `share_below` tells the share of the range below a key, and `first_from` its first key at or above one.
pub fn near_middle(
    middle: &Key,
    share_below: impl Fn(&Key) -> f64,
    first_from: impl Fn(&Key) -> Option<Key>,
) -> Option<Key> {
    prefix_lengths(middle).take(DEPTH_MAX).find_map(|length| {
        let group = KeyRange::prefix(&middle[..length]);
        let after = first_from(group.end()).map(|next| between(middle, &next));
        let both = std::iter::once(group.start().clone()).chain(after);
        both.map(|key| ((share_below(&key) - 0.5).abs(), key))
            .filter(|(off, _)| *off <= SLACK / 2.0)
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .map(|(_, key)| key)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boundary_is_the_shortest_prefix_between_two_keys() {
        for (below, above, wanted) in [
            ("a/x/1", "b/x/1", "b/"),
            ("c/acme/9", "c/acme2/1", "c/acme2/"),
            ("user:1:name", "user:2:cart", "user:2:"),
            ("c/", "c/a/1", "c/a/"),
            ("c/17", "c/18", "c/18"),
            ("", "flat", "flat"),
        ] {
            assert_eq!(between(below.as_bytes(), &above.into()), wanted);
        }
    }

    #[test]
    fn middle_moves_to_a_prefix_only_if_the_halves_stay_even() {
        let prefixes = ["c/a/1/", "c/b/1/", "c/b/2/", "c/c/1/"];
        for (rows, wanted) in [
            ([42, 7, 30, 21], Some("c/b/")),
            ([10, 39, 8, 43], Some("c/c/")),
            ([10, 35, 45, 10], Some("c/b/2/")),
            ([10, 70, 10, 10], None),
            ([0, 100, 0, 0], None),
        ] {
            let group =
                |(prefix, rows)| (0..rows).map(move |n| Key::from(format!("{prefix}{n:02}")));
            let keys: Vec<_> = prefixes.into_iter().zip(rows).flat_map(group).collect();
            let below = |key: &Key| keys.partition_point(|other| other < key);
            let found = near_middle(
                &keys[50],
                |key| below(key) as f64 / 100.0,
                |key| keys.get(below(key)).cloned(),
            );
            assert_eq!(found, wanted.map(Key::from), "{rows:?}");
        }
    }
}
