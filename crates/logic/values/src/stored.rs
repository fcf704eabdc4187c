//! Rows, and what an operation does to them.

use crate::result::{ValueError, ValueResult};
use bytes::Bytes;
use isotherm_types::{Timestamp, ValueKind};
use serde::{Deserialize, Serialize};

/// The content of a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// A string, or an encoded hash.
    pub value: Bytes,
    /// Which of the two it is.
    pub kind: ValueKind,
    /// The row is visible only below this timestamp.
    pub expires_at: Option<Timestamp>,
}

/// What an operation does to its row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Nothing is written, so a `WATCH` of the row holds.
    None,
    /// A new version is written, even if its content is the same. If its deadline has passed, the row is deleted
    /// instead; a [`crate::ValueOp`] never returns such a version.
    Set(Stored),
    /// The row exists, and is deleted.
    Delete,
}

impl Change {
    /// Sets a string.
    #[inline]
    pub(crate) fn string(value: Bytes, expires_at: Option<Timestamp>) -> Self {
        Self::Set(Stored { value, kind: ValueKind::String, expires_at })
    }

    /// Deletes the row if `deletes`.
    pub(crate) fn delete_if(deletes: bool) -> Self {
        if deletes { Self::Delete } else { Self::None }
    }
}

/// A refused operation changes nothing.
pub(crate) type Outcome = Result<(Change, ValueResult), ValueError>;

/// The value of a row that has to be absent or of `kind`.
pub(crate) fn value_of(
    row: Option<&Stored>,
    kind: ValueKind,
) -> Result<Option<&Bytes>, ValueError> {
    match row {
        Some(row) if row.kind != kind => Err(ValueError::WrongKind),
        _ => Ok(row.map(|row| &row.value)),
    }
}

/// Gives a row another value, and keeps its deadline.
pub(crate) fn updated(row: Option<&Stored>, kind: ValueKind, value: Bytes) -> Change {
    Change::Set(Stored { value, kind, expires_at: row.and_then(|row| row.expires_at) })
}
