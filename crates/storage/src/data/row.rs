//! The encoding of rows in `live` and `history`.
//!
//! Layout in both: `[format: u8 = 1][kind: u8][ts: u64][index: u32][value]`, big-endian. In `live`, ts is
//! the timestamp of the version; in `history` it is the END of the version (its start is in the key). Index
//! is the position of the write in its log entry: `(ts, index)` identifies a version.
//!
//! Format 2 has `[type: u8 = 0][deadline: u64]` before the value. Only values with a deadline use it, and only ranges
//! at `ClusterVersion::EXPIRY` have those. So each row has one encoding, and its checksum is the same in every release.

use crate::{Result, StorageError};
use bytes::Bytes;
use isotherm_types::Timestamp;

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 14;
const EXTENDED_FORMAT: u8 = 2;
/// What format 2 adds to the header.
const EXTENSION_BYTES: usize = 9;
/// The type of a value that is a string of bytes. Other numbers are reserved.
const TYPE_BYTES: u8 = 0;

/// A visible version of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Value that was written.
    pub value: Bytes,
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
    pub value: &'a [u8],
}

impl<'a> RawRow<'a> {
    /// Inlined, because scans call it for every row.
    #[inline]
    pub fn decode(bytes: &'a [u8]) -> Result<Self> {
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Err(too_short());
        };
        let (kind, (expires_at, value)) = match (header[0], header[1]) {
            (FORMAT, 0) => (Kind::Value, (None, rest)),
            (FORMAT, 1) => (Kind::Tombstone, (None, rest)),
            (EXTENDED_FORMAT, 0) => (Kind::Value, split_extension(rest)?),
            (FORMAT | EXTENDED_FORMAT, kind) => return Err(unknown("kind", kind)),
            (format, _) => return Err(unknown("format", format)),
        };
        let ts = u64::from_be_bytes(header[2..10].try_into().expect("eight bytes"));
        let index = u32::from_be_bytes(header[10..14].try_into().expect("four bytes"));
        Ok(Self { kind, ts: Timestamp(ts), index, expires_at, value })
    }

    pub fn encode(&self) -> Vec<u8> {
        let (format, extension) = match self.expires_at {
            None => (FORMAT, 0),
            Some(_) => (EXTENDED_FORMAT, EXTENSION_BYTES),
        };
        let mut out = Vec::with_capacity(HEADER_BYTES + extension + self.value.len());
        out.push(format);
        out.push(self.kind as u8);
        out.extend_from_slice(&self.ts.get().to_be_bytes());
        out.extend_from_slice(&self.index.to_be_bytes());
        if let Some(deadline) = self.expires_at {
            out.push(TYPE_BYTES);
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
            ts: self.ts,
            index: self.index,
            expires_at: self.expires_at,
        })
    }
}

/// The deadline and the value of a row in format 2, from the bytes after its header.
fn split_extension(bytes: &[u8]) -> Result<(Option<Timestamp>, &[u8])> {
    let (extension, value) = bytes.split_first_chunk::<EXTENSION_BYTES>().ok_or_else(too_short)?;
    let [value_type, deadline @ ..] = *extension;
    match (value_type, u64::from_be_bytes(deadline)) {
        (TYPE_BYTES, 0) => Err(StorageError::corrupt("row", "its deadline is zero")),
        (TYPE_BYTES, deadline) => Ok((Some(Timestamp(deadline)), value)),
        _ => Err(unknown("type", value_type)),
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
