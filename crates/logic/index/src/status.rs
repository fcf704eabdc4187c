//! The state of an index, for operators and for the memory budget.

use crate::definition::IndexDefinition;
use isotherm_types::Timestamp;
use std::sync::Arc;

/// Whether an index can be used. Rows are scanned unless it is ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexState {
    /// It is being built.
    Building,
    /// It answers reads.
    Ready,
    /// There are too many groups.
    TooManyGroups,
    /// Its memory was freed for other indexes.
    Evicted,
}

impl IndexState {
    /// All states.
    pub const ALL: [Self; 4] = [Self::Building, Self::Ready, Self::TooManyGroups, Self::Evicted];

    /// The name in messages and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Building => "building",
            Self::Ready => "ready",
            Self::TooManyGroups => "too-many-groups",
            Self::Evicted => "evicted",
        }
    }
}

/// What an index of a range has and needs.
#[derive(Debug, Clone, PartialEq)]
pub struct IndexStatus {
    /// What the index covers and aggregates.
    pub definition: Arc<IndexDefinition>,
    /// Whether it can be used.
    pub state: IndexState,
    /// Number of rows in it; during a build, those that were read so far.
    pub rows: u64,
    /// How far it is built, from 0 to 100.
    pub percent: u8,
    /// Memory in bytes.
    pub bytes: usize,
    /// The highest timestamp of a read that asked for it.
    pub read_at: Timestamp,
    /// If a read asked for it after its eviction: the memory that it had, in bytes.
    pub wanted_bytes: Option<usize>,
}
