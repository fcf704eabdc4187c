//! The encoding of hashes.
//!
//! A hash has one or more fields, in the strictly ascending byte order of their names. Each is a name and a value,
//! and both are preceded by their length (4 bytes, big-endian). So equal hashes have equal bytes. The type in the
//! header of the row is the version: another encoding would be another type.

use crate::result::ValueError;
use bytes::Bytes;
use isotherm_types::limits::HASH_BYTES_MAX;
use std::collections::BTreeMap;

const LENGTH_BYTES: usize = 4;

/// The fields of a hash, by name.
pub(crate) type FieldMap<'a> = BTreeMap<&'a [u8], &'a [u8]>;

/// Names and values of all fields. Ends before a field that is cut off.
pub fn fields(mut hash: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        let (name, rest) = split_item(hash)?;
        let (value, rest) = split_item(rest)?;
        hash = rest;
        Some((name, value))
    })
}

/// The value of a field.
pub fn get<'a>(hash: &'a [u8], field: &[u8]) -> Option<&'a [u8]> {
    fields(hash).find(|(name, _)| *name == field).map(|(_, value)| value)
}

/// Whether a row can have these bytes as its hash. That includes the limit of [`HASH_BYTES_MAX`].
pub fn is_valid(hash: &[u8]) -> bool {
    check(hash).is_ok()
}

/// Encodes names and values in any order; the last value of a name counts. The result is not valid if it is empty or
/// too large.
pub fn encode(pairs: impl IntoIterator<Item = (impl AsRef<[u8]>, impl AsRef<[u8]>)>) -> Bytes {
    let pairs: Vec<_> = pairs.into_iter().collect();
    let mut map = FieldMap::new();
    for (name, value) in &pairs {
        map.insert(name.as_ref(), value.as_ref());
    }
    encode_map(&map)
}

/// As [`is_valid`], with the reason.
pub(crate) fn check(hash: &[u8]) -> Result<(), ValueError> {
    if hash.len() > HASH_BYTES_MAX {
        return Err(ValueError::HashTooLarge);
    }
    let (mut previous, mut bytes) = (None, 0);
    for (name, value) in fields(hash) {
        if previous >= Some(name) {
            return Err(ValueError::MalformedHash);
        }
        previous = Some(name);
        bytes += field_bytes(name, value);
    }
    if bytes > 0 && bytes == hash.len() { Ok(()) } else { Err(ValueError::MalformedHash) }
}

pub(crate) fn encode_map(map: &FieldMap<'_>) -> Bytes {
    let mut out =
        Vec::with_capacity(map.iter().map(|(name, value)| field_bytes(name, value)).sum());
    for (name, value) in map {
        push_field(&mut out, name, value);
    }
    out.into()
}

/// Sets one field with a single allocation, for hot counters.
pub(crate) fn with_field(hash: &[u8], field: &[u8], value: &[u8]) -> Bytes {
    let (mut start, mut end) = (0, 0);
    for (name, old) in fields(hash).take_while(|(name, _)| *name <= field) {
        end += field_bytes(name, old);
        if name != field {
            start = end;
        }
    }
    let mut out = Vec::with_capacity(hash.len() - (end - start) + field_bytes(field, value));
    out.extend_from_slice(&hash[..start]);
    push_field(&mut out, field, value);
    out.extend_from_slice(&hash[end..]);
    out.into()
}

fn field_bytes(name: &[u8], value: &[u8]) -> usize {
    2 * LENGTH_BYTES + name.len() + value.len()
}

fn push_field(out: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    for item in [name, value] {
        out.extend_from_slice(&(item.len() as u32).to_be_bytes());
        out.extend_from_slice(item);
    }
}

/// The first name or value, and what follows it.
fn split_item(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
    rest.split_at_checked(u32::from_be_bytes(*length) as usize)
}
