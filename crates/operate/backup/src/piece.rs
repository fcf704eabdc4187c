//! What was copied: objects, and pieces that consist of them.

use isotherm_types::KeyRange;
use serde::{Deserialize, Serialize};

/// One object of a backup: the rows of a part of the span, or their changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectEntry {
    /// Name of the file.
    pub name: String,
    /// First key of the part, as hexadecimal.
    pub start: String,
    /// End of the part, as hexadecimal.
    pub end: String,
    /// Number of rows, removed ones included.
    pub rows: u64,
    /// Bytes of their keys and values.
    pub bytes: u64,
    /// Size of the file in bytes.
    pub size: u64,
    /// SHA-256 of the file, as hexadecimal.
    pub sha256: String,
}

impl ObjectEntry {
    /// The part of the span whose rows it has.
    pub(crate) fn span(&self) -> Option<KeyRange> {
        span(&self.start, &self.end)
    }
}

/// The span between two keys in hexadecimal.
pub(crate) fn span(start: &str, end: &str) -> Option<KeyRange> {
    KeyRange::new(hex::decode(start).ok()?, hex::decode(end).ok()?).ok()
}

/// A piece that was copied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// Its objects, in key order.
    pub objects: Vec<ObjectEntry>,
    /// Number of rows in the cluster.
    pub rows: u64,
    /// Bytes of their keys and values.
    pub bytes: u64,
    /// Digest of its rows, in digits.
    pub digest: String,
    /// Whether one of its rows has a deadline or is a hash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_extended: bool,
}
