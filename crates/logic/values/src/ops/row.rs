//! The row that an operation meets.

use crate::Stored;
use bytes::Bytes;
use isotherm_types::{Timestamp, ValueKind};

/// The newest version of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// A string, or an encoded hash.
    pub value: Bytes,
    /// Which of the two it is.
    pub kind: ValueKind,
    /// When it was written.
    pub ts: Timestamp,
    /// It is visible only below this timestamp.
    pub expires_at: Option<Timestamp>,
}

impl From<Row> for Stored {
    fn from(Row { value, kind, expires_at, .. }: Row) -> Self {
        Self { value, kind, expires_at }
    }
}
