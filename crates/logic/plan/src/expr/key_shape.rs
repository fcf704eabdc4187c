//! The keys of declared tables, which consist of segments between slashes.
//!
//! A *shape* is a key in which a segment can end with [`PART`]. That stands for one or more bytes other than a slash.

use crate::batch::key_shapes::segments;
use crate::value::Value;
use isotherm_types::{Key, KeyRange};

pub use crate::batch::key_shapes::{BYTES_MAX, PART, matches};

/// How a key spells empty text, because a part has at least one byte.
const EMPTY: &[u8] = b"%empty";

/// How a key spells a part.
pub fn escaped(part: &[u8]) -> Vec<u8> {
    if part.is_empty() {
        return EMPTY.to_vec();
    }
    let each = part.iter().flat_map(|byte| match byte {
        b'%' => b"%25",
        b'/' => b"%2F",
        _ => std::slice::from_ref(byte),
    });
    each.copied().collect()
}

/// For a key that lacks the `shape` after its first `namespace` bytes: a greater key, such that none between the two has it.
/// That key is empty if no greater key has the shape. `None` if the very next key may have it.
pub fn next_candidate(key: &[u8], namespace: usize, shape: &[u8]) -> Option<Key> {
    let after = |prefix: &[u8]| Some(KeyRange::prefix(prefix).end().clone());
    let (mut wanted, mut start) = (segments(shape).peekable(), namespace);
    for own in segments(key.get(namespace..)?) {
        let (prefix, rest) = key.split_at(start);
        let Some(segment) = wanted.next() else { return after(prefix) };
        let first = match segment {
            [literal @ .., PART] => literal.to_vec(),
            _ if wanted.peek().is_some() => [segment, b"/"].concat(),
            _ if rest > segment => return after(prefix),
            _ => segment.to_vec(),
        };
        if rest < &first[..] {
            return Some([prefix, &first].concat().into());
        }
        if !rest.starts_with(&first) {
            return after(prefix);
        }
        start += own.len() + 1;
    }
    None
}

/// The reverse of [`escaped`]. Any other `%` stands for itself.
pub fn unescaped(mut spelled: &[u8]) -> Value {
    if spelled == EMPTY {
        return Value::text("");
    }
    let mut part = Vec::with_capacity(spelled.len());
    loop {
        let byte;
        (byte, spelled) = match spelled {
            [b'%', b'2', b'5', rest @ ..] => (b'%', rest),
            [b'%', b'2', b'F', rest @ ..] => (b'/', rest),
            [first, rest @ ..] => (*first, rest),
            [] => return Value::Text(part.into()),
        };
        part.push(byte);
    }
}

/// A part as the key spells it.
pub fn spelled_part(key: &[u8], segment: u16, skipped: u16) -> Option<&[u8]> {
    segments(key).nth(segment.into())?.get(skipped.into()..)
}

/// The result of [`KeyPart`](super::Op::KeyPart).
pub(super) fn part(key: &[u8], segment: u16, skipped: u16) -> Value {
    spelled_part(key, segment, skipped).map_or(Value::Null, unescaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeking_passes_no_key_of_the_table() {
        let mut keys = vec![b"n/".to_vec()];
        for at in 0..(4usize.pow(6) - 1) / 3 {
            let longer = b"-/ab".map(|byte| [&keys[at][..], &[byte]].concat());
            keys.extend(longer);
        }
        keys.sort();
        for shape in ["a/\0", "\0/a", "\0/a/\0", "a\0/b\0", "\0/\0", "ab", "\0//\0", "\0/ab/"] {
            let (fits, mut passed) = (|key: &[u8]| matches(&key[2..], shape.as_bytes()), 0);
            for (at, key) in keys.iter().enumerate() {
                let Some(next) = next_candidate(key, 2, shape.as_bytes()) else { continue };
                assert!(next > key);
                let left_out = Vec::from_iter(keys[at..].iter().take_while(|own| next > **own));
                assert!(!left_out.iter().any(|own| fits(own)), "{shape:?} from {key:?}");
                passed = passed.max(left_out.len());
            }
            assert!(passed > 50, "{shape:?} passes at most {passed} keys");
        }
    }
}
