//! What a query reads of each row.

use isotherm_types::ValueKind;
use serde::{Deserialize, Serialize};

/// A part of a row.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Field {
    /// The whole key.
    Key,
    /// The whole value; that of a hash as a JSON object.
    Value,
    /// The whole value, unless it is a hash.
    StringValue,
    /// A part of a record.
    Path(Vec<Step>, Records),
    /// The name of a field of the row that no earlier [`Field`] reads. With it, `SELECT *` notices what it leaves out.
    Unlisted,
    /// The key, if the value begins like a JSON object but is none. No path finds anything in such a row.
    Broken,
    /// The timestamp of the write that the row comes from. It is read from the stored rows, and never cached.
    WrittenAt,
}

/// A step of a path.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Step {
    /// The first member with exactly this name.
    Exact(Vec<u8>),
    /// The same, or else the first whose name differs only in ASCII case.
    AnyCase(Vec<u8>),
    /// An element of an array, counted from 0.
    Index(usize),
}

impl Step {
    /// The name, unless it is an index.
    pub fn name(&self) -> Option<&[u8]> {
        match self {
            Self::Exact(name) | Self::AnyCase(name) => Some(name),
            Self::Index(_) => None,
        }
    }
}

/// The rows in which a path is looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Records {
    /// JSON values and hashes.
    All,
    /// JSON values.
    Json,
    /// Hashes.
    Hashes,
}

impl Records {
    /// Whether rows of this kind are among them.
    pub fn include(self, kind: ValueKind) -> bool {
        self == Self::All || (self == Self::Hashes) == (kind == ValueKind::Hash)
    }
}
