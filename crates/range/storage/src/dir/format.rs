//! The layouts of a node's directory. Software refuses a directory whose number it does not know.

use isotherm_types::ClusterVersion;

/// What a directory may contain. Each format includes the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeFormat {
    /// The format of a new directory, also of a meta member. Every release can open it.
    First = 1,
    /// Stored columns. Older software would change rows without patching them.
    StoredColumns = 2,
    /// Blocks that are compressed with Zstandard. Older software would take them for damaged ones.
    Zstandard = 3,
}

impl NodeFormat {
    /// The format that a node needs before it works at `version`.
    pub fn needed_at(version: ClusterVersion) -> Self {
        match version {
            _ if version >= ClusterVersion::ZSTANDARD => Self::Zstandard,
            _ if version >= ClusterVersion::STORED_COLUMNS => Self::StoredColumns,
            _ => Self::First,
        }
    }
}
