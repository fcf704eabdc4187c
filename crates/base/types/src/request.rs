//! The writes that callers request, in one vocabulary for clients, gateways and ranges.

use crate::{Key, Timestamp};
use bytes::Bytes;

/// One write.
///
/// Conditions are evaluated when the write is applied. A range stores writes in a form of its own.
///
/// This enum is frozen: it gets no new variant or field, so programs can match it without a wildcard arm. A new
/// operation is a new method of the client, whose arguments and results are opaque or `#[non_exhaustive]` types.
/// Operations that must share a batch with these get a `#[non_exhaustive]` enum that implements `From<Write>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Sets the value of a key.
    Put {
        /// Key to write.
        key: Key,
        /// New value.
        value: Bytes,
    },
    /// Removes a key.
    Delete {
        /// Key to remove.
        key: Key,
    },
    /// Sets the value of a key if its current value is `expected`.
    Cas {
        /// Key to write.
        key: Key,
        /// Expected value; `None`: the key must not exist.
        expected: Option<Bytes>,
        /// New value.
        value: Bytes,
    },
    /// Adds to a decimal 64-bit integer; an absent key counts as 0.
    Incr {
        /// Key to write.
        key: Key,
        /// Amount to add; may be negative.
        by: i64,
    },
    /// Removes a key if its current value is `expected`.
    CasRemove {
        /// Key to remove.
        key: Key,
        /// Expected value; `None`: the key must not exist, and nothing changes.
        expected: Option<Bytes>,
    },
    /// Removes a key if its current value was written at `ts`.
    RemoveVersion {
        /// Key to remove.
        key: Key,
        /// Timestamp of the write.
        ts: Timestamp,
    },
}

impl Write {
    /// Creates a [`Write::Put`].
    pub fn put(key: impl Into<Key>, value: impl Into<Bytes>) -> Self {
        Self::Put { key: key.into(), value: value.into() }
    }

    /// Creates a [`Write::Delete`].
    pub fn delete(key: impl Into<Key>) -> Self {
        Self::Delete { key: key.into() }
    }

    /// Creates a [`Write::Incr`].
    pub fn incr(key: impl Into<Key>, by: i64) -> Self {
        Self::Incr { key: key.into(), by }
    }

    /// The key that the write changes.
    pub fn key(&self) -> &Key {
        match self {
            Self::Put { key, .. }
            | Self::Delete { key }
            | Self::Cas { key, .. }
            | Self::Incr { key, .. }
            | Self::CasRemove { key, .. }
            | Self::RemoveVersion { key, .. } => key,
        }
    }

    /// The value that the write sets, if the request contains it.
    pub fn value(&self) -> Option<&Bytes> {
        match self {
            Self::Put { value, .. } | Self::Cas { value, .. } => Some(value),
            Self::Delete { .. }
            | Self::Incr { .. }
            | Self::CasRemove { .. }
            | Self::RemoveVersion { .. } => None,
        }
    }

    /// Whether its result can contain the current value, because a condition on it can fail.
    pub fn may_return_value(&self) -> bool {
        matches!(self, Self::Cas { .. } | Self::CasRemove { .. })
    }

    /// Bytes of key and values together, which [`crate::limits::REQUEST_BYTES_MAX`] limits.
    pub fn size_bytes(&self) -> usize {
        let values = match self {
            Self::Put { value, .. } => value.len(),
            Self::Delete { .. } => 0,
            Self::Cas { expected, value, .. } => {
                expected.as_ref().map_or(0, Bytes::len) + value.len()
            }
            Self::Incr { .. } | Self::RemoveVersion { .. } => 8,
            Self::CasRemove { expected, .. } => expected.as_ref().map_or(0, Bytes::len),
        };
        self.key().len() + values
    }
}
