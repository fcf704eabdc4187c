//! The kinds of work that the pacer tells apart.

/// A kind of work with its own floor and metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Aggregates, statements and live totals, at the leaders and at their coordinator.
    Queries,
    /// Pages of scans and of watches.
    Scans,
    /// Sweeps of expired rows, and the search for the next ones.
    Expiry,
    /// Builds, merges and checks of stored columns.
    Columns,
    /// Builds and checks of indexes, and counts of rows.
    Indexes,
    /// Garbage scans, and erasures.
    Collection,
    /// The search for damaged blocks.
    Scrubs,
    /// Comparing, compressing and writing the rows of backups.
    Backups,
    /// Bulk writes beside other clients.
    Imports,
    /// RocksDB's compactions of rows.
    Compactions,
}

/// A value for each class, at the number of its variant.
pub type PerClass<T> = [T; Class::ALL.len()];

impl Class {
    pub(crate) const ALL: [Self; 10] = [
        Self::Queries,
        Self::Scans,
        Self::Expiry,
        Self::Columns,
        Self::Indexes,
        Self::Collection,
        Self::Scrubs,
        Self::Backups,
        Self::Imports,
        Self::Compactions,
    ];

    /// Its label in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Queries => "queries",
            Self::Scans => "scans",
            Self::Expiry => "expiry",
            Self::Columns => "columns",
            Self::Indexes => "indexes",
            Self::Collection => "collection",
            Self::Scrubs => "scrubs",
            Self::Backups => "backups",
            Self::Imports => "imports",
            Self::Compactions => "compactions",
        }
    }

    /// The part of the node's CPU time that it gets under any load.
    pub(crate) fn floor(self) -> f64 {
        match self {
            Self::Queries => 0.1,
            Self::Scans | Self::Expiry | Self::Columns | Self::Indexes | Self::Compactions => 0.05,
            Self::Collection | Self::Backups | Self::Imports => 0.03,
            Self::Scrubs => 0.01,
        }
    }

    /// Whether readers wait for it. That includes expiry, because no index answers while expired rows are left.
    pub(crate) fn is_interactive(self) -> bool {
        matches!(self, Self::Queries | Self::Scans | Self::Expiry)
    }
}
