//! The encoding of rows in `live` and `history`.
//!
//! Layout in both: `[format: u8 = 1][kind: u8][ts: u64][index: u32][value]`, big-endian. In `live`, ts is
//! the timestamp of the version; in `history` it is the END of the version (its start is in the key). Index
//! is the position of the write in its log entry: `(ts, index)` identifies a version.
//!
//! Format 2 has `[type: u8][deadline: u64]` before the value, where a deadline of 0 means none. Only hashes and values
//! with a deadline use it, which need `ClusterVersion::VALUE_OPS` and `ClusterVersion::EXPIRY`. So each row has one
//! encoding, and its checksum is the same in every release.

use crate::{Result, StorageError};
use bytes::Bytes;
use isotherm_types::{Timestamp, ValueKind};

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 14;
const EXTENDED_FORMAT: u8 = 2;
/// What format 2 adds to the header.
const EXTENSION_BYTES: usize = 9;
/// What a file adds to a row: its sequence number, lengths, and a share of the filter and the index.
pub(super) const ROW_OVERHEAD_BYTES: u64 = 16;

/// A visible version of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Value that was written.
    pub value: Bytes,
    /// Type of the value.
    pub kind: ValueKind,
    /// Timestamp of the write.
    pub ts: Timestamp,
    /// Position of the write in its log entry.
    pub index: u32,
    /// The deadline: the row is visible only at timestamps below it.
    pub expires_at: Option<Timestamp>,
}

/// Kind of a row. Other numbers are reserved for staged and merged values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Kind {
    Value = 0,
    Tombstone = 1,
}

/// A decoded row that borrows its value.
#[derive(Debug, Clone, Copy)]
pub(super) struct RawRow<'a> {
    pub kind: Kind,
    pub ts: Timestamp,
    pub index: u32,
    pub expires_at: Option<Timestamp>,
    pub value_kind: ValueKind,
    pub value: &'a [u8],
}

impl<'a> RawRow<'a> {
    /// Inlined, because scans call it for every row.
    #[inline]
    pub fn decode(bytes: &'a [u8]) -> Result<Self> {
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Err(too_short());
        };
        let (kind, (value_kind, expires_at, value)) = match (header[0], header[1]) {
            (FORMAT, 0) => (Kind::Value, (ValueKind::String, None, rest)),
            (FORMAT, 1) => (Kind::Tombstone, (ValueKind::String, None, rest)),
            (EXTENDED_FORMAT, 0) => (Kind::Value, split_extension(rest)?),
            (FORMAT | EXTENDED_FORMAT, kind) => return Err(unknown("kind", kind)),
            (format, _) => return Err(unknown("format", format)),
        };
        let ts = u64::from_be_bytes(header[2..10].try_into().expect("eight bytes"));
        let index = u32::from_be_bytes(header[10..14].try_into().expect("four bytes"));
        Ok(Self { kind, ts: Timestamp(ts), index, expires_at, value_kind, value })
    }

    pub fn encode(&self) -> Vec<u8> {
        let (format, extension) = match (self.value_kind, self.expires_at) {
            (ValueKind::String, None) => (FORMAT, 0),
            _ => (EXTENDED_FORMAT, EXTENSION_BYTES),
        };
        let mut out = Vec::with_capacity(HEADER_BYTES + extension + self.value.len());
        out.push(format);
        out.push(self.kind as u8);
        out.extend_from_slice(&self.ts.get().to_be_bytes());
        out.extend_from_slice(&self.index.to_be_bytes());
        if format == EXTENDED_FORMAT {
            let deadline = self.expires_at.unwrap_or(Timestamp::ZERO);
            out.push(self.value_kind.as_byte());
            out.extend_from_slice(&deadline.get().to_be_bytes());
        }
        out.extend_from_slice(self.value);
        out
    }

    /// Whether the row has a deadline at or below `now`. Never true for [`Timestamp::ZERO`].
    #[inline]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|deadline| deadline <= now)
    }

    /// The row as returned by reads, whatever its deadline; `None` for a tombstone.
    pub fn visible(&self) -> Option<Row> {
        (self.kind == Kind::Value).then(|| Row {
            value: Bytes::copy_from_slice(self.value),
            kind: self.value_kind,
            ts: self.ts,
            index: self.index,
            expires_at: self.expires_at,
        })
    }
}

/// The type, the deadline and the value of a row in format 2, from the bytes after its header.
fn split_extension(bytes: &[u8]) -> Result<(ValueKind, Option<Timestamp>, &[u8])> {
    let (extension, value) = bytes.split_first_chunk::<EXTENSION_BYTES>().ok_or_else(too_short)?;
    let [value_type, deadline @ ..] = *extension;
    match (ValueKind::from_byte(value_type), u64::from_be_bytes(deadline)) {
        (Some(ValueKind::String), 0) => Err(StorageError::corrupt("row", "its deadline is zero")),
        (Some(kind), 0) => Ok((kind, None, value)),
        (Some(kind), deadline) => Ok((kind, Some(Timestamp(deadline)), value)),
        (None, _) => Err(unknown("type", value_type)),
    }
}

#[cold]
fn too_short() -> StorageError {
    StorageError::corrupt("row", "it is too short")
}

#[cold]
fn unknown(field: &str, number: u8) -> StorageError {
    StorageError::corrupt("row", format!("unknown {field} {number}"))
}
