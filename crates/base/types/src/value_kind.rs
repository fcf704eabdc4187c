//! The type of a value.

use serde::{Deserialize, Serialize};

/// What the bytes of a value mean. It is stored beside them, so no string can be mistaken for a hash.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ValueKind {
    /// Any bytes.
    #[default]
    String,
    /// The fields of a Redis hash.
    Hash,
}

impl ValueKind {
    /// Its number in rows, backups and messages.
    pub const fn as_byte(self) -> u8 {
        match self {
            Self::String => 0,
            Self::Hash => 1,
        }
    }

    /// The kind with this number, if there is one.
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::String),
            1 => Some(Self::Hash),
            _ => None,
        }
    }

    /// Its name: `string` or `hash`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Hash => "hash",
        }
    }
}
