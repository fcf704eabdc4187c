//! A checksum of rows that does not depend on their order, or on how they are divided.

use isotherm_types::{Timestamp, ValueKind};
use std::fmt;
use xxhash_rust::xxh3::xxh3_128;

/// Set in the hashed length of the key if a type and a deadline follow it. No key is that long.
const HAS_HEADER: u32 = 1 << 31;

/// The sum of the xxh3-128 hashes of all rows, modulo 2¹²⁸.
///
/// The hash of a row covers the length of its key (4 bytes, big-endian), the key and the value. A sum, and not an
/// exclusive or, so that two equal rows do not cancel each other. It finds accidents, not attacks.
///
/// For a row that has a deadline or is not a string, the highest bit of the length is set, and the type of the row
/// (1 byte) and the deadline (8 bytes, big-endian; 0 for none) precede the key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Digest(pub u128);

impl Digest {
    /// Adds a row. `buffer` is reused between calls.
    pub fn add(&mut self, key: &[u8], value: &[u8], buffer: &mut Vec<u8>) {
        self.add_expiring(key, value, None, buffer);
    }

    /// Adds a row that may have a deadline.
    pub fn add_expiring(
        &mut self,
        key: &[u8],
        value: &[u8],
        expires_at: Option<Timestamp>,
        buffer: &mut Vec<u8>,
    ) {
        self.add_typed(key, value, ValueKind::String, expires_at, buffer);
    }

    /// Adds a row of any type.
    pub fn add_typed(
        &mut self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        expires_at: Option<Timestamp>,
        buffer: &mut Vec<u8>,
    ) {
        buffer.clear();
        let len = key.len() as u32;
        match (kind, expires_at) {
            (ValueKind::String, None) => buffer.extend_from_slice(&len.to_be_bytes()),
            _ => {
                buffer.extend_from_slice(&(len | HAS_HEADER).to_be_bytes());
                buffer.push(kind.as_byte());
                buffer.extend_from_slice(&expires_at.map_or(0, Timestamp::get).to_be_bytes());
            }
        }
        buffer.extend_from_slice(key);
        buffer.extend_from_slice(value);
        self.merge(Self(xxh3_128(buffer)));
    }

    /// Adds the digest of other rows.
    pub fn merge(&mut self, other: Self) {
        self.0 = self.0.wrapping_add(other.0);
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Figure, Fold, Partial, Query, QueryText};

    fn digest(functions: &str, parts: &[&[(&str, &str)]]) -> String {
        let text = QueryText { functions: functions.to_owned(), ..QueryText::default() };
        let query = Query::parse(&text).expect("a query");
        let mut merged = Partial::new();
        for rows in parts {
            let mut fold = Fold::new(&query);
            for (key, value) in *rows {
                fold.add(key.as_bytes(), value.as_bytes()).expect("small");
            }
            let encoded = fold.finish().encode(&query).expect("small");
            merged
                .merge(Partial::decode(&encoded, &query).expect("just encoded"), &query)
                .expect("fits");
        }
        let result = merged.finish(&query);
        let Figure::Number(digits) = &result.groups[0].figures[0].1 else { panic!("{result:?}") };
        digits.clone()
    }

    #[test]
    fn digest_depends_on_the_rows_only() {
        let (a, b, c) = (("ka", "1"), ("kb", "2"), ("kc", ""));
        let all = digest("digest", &[&[a, b, c]]);
        assert_eq!(digest("digest", &[&[c], &[b, a]]), all);
        assert_eq!(digest("digest", &[&[a, b], &[], &[c]]), all);
        for others in
            [&[a, b][..], &[a, b, c, c], &[a, b, ("k", "c")], &[("kb", "1"), ("ka", "2"), c]]
        {
            assert_ne!(digest("digest", &[others]), all, "{others:?}");
        }
        assert_eq!(digest("digest", &[]), "0");
    }

    #[test]
    fn digest_can_leave_out_the_prefix_of_keys() {
        let moved = digest("digest:6", &[&[("other/a", "1"), ("other/b", "2")]]);
        assert_eq!(digest("digest:1", &[&[("ka", "1"), ("kb", "2")]]), moved);
        assert_ne!(digest("digest", &[&[("ka", "1"), ("kb", "2")]]), moved);
        let two = QueryText { functions: "digest,digest:1".into(), ..QueryText::default() };
        assert!(Query::parse(&two).is_err_and(|e| e.to_string().contains("one digest")));
    }

    #[test]
    fn deadline_is_hashed_only_where_a_row_has_one() {
        let of = |expires_at| {
            let mut digest = Digest::default();
            digest.add_expiring(b"k", b"v", expires_at, &mut Vec::new());
            digest.0
        };
        assert_eq!(of(None), xxh3_128(b"\0\0\0\x01kv"));
        assert_eq!(of(Some(Timestamp(7))), xxh3_128(b"\x80\0\0\x01\0\0\0\0\0\0\0\0\x07kv"));
    }
}
