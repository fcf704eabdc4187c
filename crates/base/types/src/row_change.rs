//! Changes of rows.

use crate::{Key, Timestamp, ValueKind};

/// A row that a write has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowChange {
    /// Key of the row.
    pub key: Key,
    /// Timestamp of the write.
    pub ts: Timestamp,
    /// Value before the write; `None`: the row did not exist.
    pub old: Option<Key>,
    /// Value after the write; `None`: the row was deleted.
    pub new: Option<Key>,
    /// Type of `old`; the default without one.
    pub old_kind: ValueKind,
    /// Type of `new`; the default without one.
    pub new_kind: ValueKind,
    /// Deadline of `new`.
    pub expires_at: Option<Timestamp>,
}
