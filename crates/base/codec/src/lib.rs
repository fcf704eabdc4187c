//! Encodes and decodes all structured records.
//!
//! Layout: one version byte, then the value in bincode's standard configuration. Another codec would use
//! the next version byte, and this one would stay readable.
//!
//! Only listed types can be encoded: every crate lists its types with [`records!`], each
//! with its largest size, and `docs/sizes.md` has a row for each.

mod bounded;

pub use bounded::decode_prefix;

use bincode::config::{Configuration, standard};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::Cell;
use thiserror::Error;

/// Codec version: bincode 2, standard configuration.
const VERSION: u8 = 1;
// A protobuf message begins with the tag of a field: its number, at least 1, times 8, and its type.
const _: () = assert!(VERSION < 8, "a protobuf message could begin with this byte");

/// A thread keeps no larger buffer.
const SCRATCH_BYTES_MAX: usize = 16 << 10;

thread_local! {
    /// Growing a new buffer takes longer than encoding most records.
    static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Bytes that are not an encoded value of the expected type: damaged, or written by other software.
#[derive(Debug, Error)]
#[error("corrupt {what}: {why}")]
pub struct DecodeError {
    /// The expected type.
    pub what: &'static str,
    /// What is invalid.
    pub why: String,
}

impl DecodeError {
    fn new(what: &'static str, why: impl Into<String>) -> Self {
        Self { what, why: why.into() }
    }
}

const fn config() -> Configuration {
    standard()
}

/// A type that can be encoded. Implemented only by [`records!`]. `Of` is a type of the
/// crate that lists it, so that a crate can list types that it does not define.
pub trait Record<Of> {
    /// Name of the type, for errors.
    const NAME: &'static str;
    /// Largest encoded size in bytes.
    const BYTES_MAX: usize;
    /// Largest size that is decoded. Larger than [`Record::BYTES_MAX`] for records that older software may
    /// have written, and for records that were agreed on and must be readable in any case.
    const READ_BYTES_MAX: usize;
}

/// Lists the types that a crate encodes, each with its largest size in bytes and the reason for it. A size
/// after `=>` is the largest that is decoded, if that is more.
///
/// ```
/// struct Mine;
/// isotherm_codec::records! {
///     RECORDS of Mine:
///     u64 = 1 + 9, "a number";
///     Vec<u8> = 100 => 200, "bytes; older software wrote more";
/// }
/// assert_eq!(RECORDS[0].1, 10);
/// assert_eq!(isotherm_codec::encode(&7_u64), [1, 7]);
/// ```
#[macro_export]
macro_rules! records {
    ($list:ident of $of:ty:
     $($record:ty = $bytes:expr $(=> $read:expr)?, $why:expr;)*) => {
        $(
            impl $crate::Record<$of> for $record {
                const NAME: &'static str = stringify!($record);
                const BYTES_MAX: usize = $bytes;
                const READ_BYTES_MAX: usize = {
                    let _read = <Self as $crate::Record<$of>>::BYTES_MAX;
                    $(let _read = $read;)?
                    _read
                };
            }
        )*
        /// Name, largest size in bytes and its reason, for every type that this crate encodes.
        pub const $list: &[(&str, usize, &str)] = &[
            $((stringify!($record), <$record as $crate::Record<$of>>::BYTES_MAX, $why),)*
        ];
    };
}

/// Encoded size of an unsigned number up to `max`, in bytes.
pub const fn uint_bytes(max: u64) -> usize {
    match max {
        0..=250 => 1,
        251..=0xffff => 3,
        0x1_0000..=0xffff_ffff => 5,
        _ => 9,
    }
}

/// Encoded size of a string or byte string of up to `max` bytes.
pub const fn sized_bytes(max: usize) -> usize {
    uint_bytes(max as u64) + max
}

/// Encoded size of a list of up to `count` items of up to `each` bytes.
pub const fn list_bytes(count: usize, each: usize) -> usize {
    uint_bytes(count as u64) + count * each
}

/// Adds the encoding of `value` to `out`, without a version byte. [`decode_prefix`] reads it.
pub fn append<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) {
    bincode::serde::encode_into_std_write(value, out, config())
        .expect("plain data with known lengths encodes into memory");
}

/// What [`encode`] makes of a list of `count` elements, which [`append`] has encoded into `items`.
pub fn list_of(count: usize, items: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(1 + uint_bytes(count as u64) + items.len());
    out.push(VERSION);
    append(&(count as u64), &mut out);
    out.extend_from_slice(items);
    out
}

/// Encodes `value`.
pub fn encode<Of, T: Record<Of> + Serialize>(value: &T) -> Vec<u8> {
    encode_with_capacity(value, 0)
}

/// Encodes a `value` of up to about `capacity` bytes. A buffer that grows to megabytes would touch twice that memory.
pub fn encode_with_capacity<Of, T: Record<Of> + Serialize>(value: &T, capacity: usize) -> Vec<u8> {
    let mut scratch =
        if capacity > SCRATCH_BYTES_MAX { Vec::with_capacity(capacity) } else { SCRATCH.take() };
    scratch.push(VERSION);
    append(value, &mut scratch);
    let out = if scratch.capacity() > SCRATCH_BYTES_MAX {
        scratch
    } else {
        let out = scratch.clone();
        scratch.clear();
        SCRATCH.set(scratch);
        out
    };
    // The code that creates a value must keep within its limit: a larger one could not be read again.
    debug_assert!(
        out.len() <= T::READ_BYTES_MAX,
        "{} has {} bytes and {} at most",
        T::NAME,
        out.len(),
        T::READ_BYTES_MAX
    );
    out
}

/// Whether `bytes` begin like the result of [`encode`], which no protobuf message does.
pub fn is_record(bytes: &[u8]) -> bool {
    bytes.first() == Some(&VERSION)
}

/// Decodes the result of [`encode`]. Fails for another codec version, a
/// malformed or too large value, or trailing bytes.
pub fn decode<T: Record<Of> + DeserializeOwned, Of>(bytes: &[u8]) -> Result<T, DecodeError> {
    let what = std::any::type_name::<T>();
    let (n, max) = (bytes.len(), T::READ_BYTES_MAX);
    if n > max {
        let why = format!("it has {n} bytes, and {} has {max} at most", T::NAME);
        return Err(DecodeError::new(what, why));
    }
    let Some((&VERSION, rest)) = bytes.split_first() else {
        let why = match bytes.first() {
            Some(version) => format!("unknown codec version {version}"),
            None => "it is empty".to_owned(),
        };
        return Err(DecodeError::new(what, why));
    };
    let (value, used) =
        decode_prefix(rest, usize::MAX).map_err(|e| DecodeError::new(what, e.to_string()))?;
    if used != rest.len() {
        let why = format!("{} bytes are left over", rest.len() - used);
        return Err(DecodeError::new(what, why));
    }
    Ok(value)
}

/// Decodes the first fields of a record as the tuple `T`, without reading or checking the rest.
pub fn peek<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (fields, _) = decode_prefix(bytes.strip_prefix(&[VERSION])?, usize::MAX).ok()?;
    Some(fields)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId};
    use proptest::prelude::*;

    type Mixed = (u64, i64, Vec<u8>, Option<String>);

    struct Tests;
    crate::records! {
        LISTED of Tests:
        RangeDescriptor = 4096, "a test";
        Mixed = 4096, "a test";
        Vec<u8> = 1 + sized_bytes(300), "a test";
        String = 10 => 20, "a test";
    }

    #[test]
    fn list_of_appended_items_is_an_encoded_list() {
        for count in [0, 250, 251] {
            let (list, mut items) = (vec![7_u8; count], Vec::new());
            list.iter().for_each(|item| append(item, &mut items));
            assert_eq!(list_of(count, &items), encode(&list));
        }
    }

    #[test]
    fn a_record_one_byte_above_its_limit_is_refused() {
        assert_eq!(LISTED[2], ("Vec<u8>", 304, "a test"));
        let largest = encode(&vec![7_u8; 300]);
        assert_eq!(largest.len(), 304);
        assert_eq!(decode::<Vec<u8>, _>(&largest).unwrap(), [7; 300]);
        let mut more = vec![1, 251, 45, 1];
        more.resize(305, 7);
        let refused = decode::<Vec<u8>, Tests>(&more).unwrap_err().to_string();
        assert!(refused.contains("305 bytes") && refused.contains("304 at most"), "{refused}");
        let left = encode(&"x".repeat(18));
        assert_eq!(decode::<String, _>(&left).unwrap().len(), 18, "written by older software");
    }

    /// `encode` checks the size in debug builds only.
    #[cfg(debug_assertions)]
    #[test]
    #[should_panic(expected = "String has 21 bytes and 20 at most")]
    fn a_record_too_large_to_be_read_is_not_written() {
        encode(&"x".repeat(19));
    }

    #[test]
    fn computed_sizes_match_the_codec() {
        for n in [0, 250, 251, 0xffff, 0x1_0000, 0xffff_ffff, 0x1_0000_0000, u64::MAX] {
            let written = bincode::serde::encode_to_vec(n, config()).unwrap();
            assert_eq!(written.len(), uint_bytes(n), "{n}");
        }
        let list = bincode::serde::encode_to_vec(vec![u64::MAX; 1000], config()).unwrap();
        assert_eq!(list.len(), list_bytes(1000, 9));
    }

    fn descriptor() -> RangeDescriptor {
        RangeDescriptor::first(RangeId(7), KeyRange::prefix(b"ab"), &[NodeId(1), NodeId(2)])
    }

    #[test]
    fn a_descriptor_survives_the_round_trip() {
        let bytes = encode(&descriptor());
        assert_eq!(decode::<RangeDescriptor, _>(&bytes).unwrap(), descriptor());
    }

    #[test]
    fn length_beyond_the_input_is_refused_without_allocating_it() {
        for length in [1 << 16, 1 << 40, u64::MAX] {
            let bytes = [&[VERSION, 253][..], &length.to_le_bytes()].concat();
            let refused = decode::<String, Tests>(&bytes).unwrap_err();
            assert_eq!(refused.why, "LimitExceeded", "{length}");
        }
    }

    #[test]
    fn an_unknown_version_and_wrong_sizes_are_refused() {
        let mut bytes = encode(&descriptor());
        for len in 0..bytes.len() {
            assert!(decode::<RangeDescriptor, _>(&bytes[..len]).is_err(), "{len} bytes");
        }
        bytes.push(0);
        assert!(decode::<RangeDescriptor, _>(&bytes).is_err());
        bytes.pop();
        bytes[0] = 2;
        assert!(decode::<RangeDescriptor, _>(&bytes).is_err());
    }

    proptest! {
        #[test]
        fn any_bytes_are_decoded_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _ = decode::<RangeDescriptor, _>(&bytes);
        }

        #[test]
        fn numbers_and_bytes_survive(v in any::<(u64, i64, Vec<u8>, Option<String>)>()) {
            let back: Mixed = decode(&encode(&v)).unwrap();
            prop_assert_eq!(back, v);
        }
    }
}
