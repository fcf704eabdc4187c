//! The keys of declared tables, which consist of segments between slashes.
//!
//! A *shape* is a key in which a segment can end with [`PART`]. That stands for one or more bytes other than a slash.

use crate::batch::key_shapes::segments;
use crate::value::Value;

pub use crate::batch::key_shapes::{BYTES_MAX, PART, matches};

/// How a key spells a part.
pub fn escaped(part: &[u8]) -> Vec<u8> {
    let each = part.iter().flat_map(|byte| match byte {
        b'%' => b"%25",
        b'/' => b"%2F",
        _ => std::slice::from_ref(byte),
    });
    each.copied().collect()
}

/// The reverse. Any other `%` stands for itself.
pub(super) fn unescaped(mut spelled: &[u8]) -> Value {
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

pub(super) fn spelled_part(key: &[u8], segment: u16, skipped: u16) -> Option<&[u8]> {
    segments(key).nth(segment.into())?.get(skipped.into()..)
}

/// The result of [`KeyPart`](super::Op::KeyPart).
pub(super) fn part(key: &[u8], segment: u16, skipped: u16) -> Value {
    spelled_part(key, segment, skipped).map_or(Value::Null, unescaped)
}
