//! Results of operations. They are stored, so variants are only added, at the end.

use crate::limits::ITEM_BYTES;
use bytes::Bytes;
use isotherm_types::ValueKind;
use isotherm_types::limits::{HASH_BYTES_MAX, VALUE_BYTES_MAX};
use serde::{Deserialize, Serialize};

/// What an operation returns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueResult {
    /// There is no such row or field.
    Absent,
    /// A number, or 1 and 0 for yes and no.
    Integer(i64),
    /// A value, or a part of it.
    Value(Bytes),
    /// The values of fields, in the order of the request.
    Values(Vec<Option<Bytes>>),
    /// The type of the row.
    Kind(ValueKind),
    /// The operation failed, and changed nothing.
    Refused(ValueError),
}

impl ValueResult {
    /// Bytes of its values, and 8 more for each item of a list. At most [`VALUE_BYTES_MAX`].
    pub fn value_bytes(&self) -> usize {
        match self {
            Self::Value(value) => value.len(),
            Self::Values(values) => {
                values.len() * ITEM_BYTES + values.iter().flatten().map(Bytes::len).sum::<usize>()
            }
            Self::Absent | Self::Integer(_) | Self::Kind(_) | Self::Refused(_) => 0,
        }
    }

    pub(crate) fn of_value(value: Option<&Bytes>) -> Self {
        value.cloned().map_or(Self::Absent, Self::Value)
    }

    pub(crate) fn of_count(count: usize) -> Self {
        Self::Integer(count as i64)
    }
}

/// Why an operation was refused. Where Redis has the same error, the text is its reply without the code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ValueError {
    /// An operation for strings found a hash, or the reverse.
    #[error("Operation against a key holding the wrong kind of value")]
    WrongKind,
    /// The string is not the text of a 64-bit integer.
    #[error("value is not an integer or out of range")]
    NotAnInteger,
    /// The sum needs more than 64 bits.
    #[error("increment or decrement would overflow")]
    Overflow,
    /// The string or the increment is not the text of a float.
    #[error("value is not a valid float")]
    NotAFloat,
    /// The sum is not finite.
    #[error("increment would produce NaN or Infinity")]
    NotFinite,
    /// The field is not the text of a 64-bit integer.
    #[error("hash value is not an integer")]
    FieldNotAnInteger,
    /// The field is not the text of a float.
    #[error("hash value is not a float")]
    FieldNotAFloat,
    /// The string would be too long.
    #[error("string exceeds maximum allowed size ({} bytes)", VALUE_BYTES_MAX)]
    ValueTooLarge,
    /// The encoded hash would be too long.
    #[error(
        "hash exceeds maximum allowed size ({} bytes): use several keys, such as one for each field",
        HASH_BYTES_MAX
    )]
    HashTooLarge,
    /// The result would be too long.
    #[error(
        "result exceeds maximum allowed size ({} bytes): ask for fewer fields",
        VALUE_BYTES_MAX
    )]
    ResultTooLarge,
    /// The type of a value is hash, but its bytes do not encode one.
    #[error("value is not a valid encoding of a hash")]
    MalformedHash,
    /// The sum would be too small.
    #[error("the sum would be below the minimum")]
    BelowMin,
    /// The sum would be too large.
    #[error("the sum would be above the maximum")]
    AboveMax,
}
