//! Leaves: the smallest spans whose aggregate is known.

use isotherm_aggregate::{LiveAggregate, Query};
use isotherm_types::{Key, Timestamp};

/// Memory of a shared key beside its bytes.
const KEY_OVERHEAD: usize = 24;

/// The aggregate of the rows from one key on, up to the next leaf.
#[derive(Debug, Clone)]
pub struct Leaf {
    pub start: Key,
    /// `None`: a split has cut the leaf, and its rows were not read again yet.
    pub aggregate: Option<LiveAggregate>,
    /// The timestamp of that split. The changes up to it are not kept, so earlier timestamps are scanned.
    pub valid_from: Timestamp,
}

impl Leaf {
    /// A leaf without rows.
    pub fn new(start: &[u8], query: &Query) -> Self {
        Self { aggregate: Some(LiveAggregate::new(query)), ..Self::cut(start, Timestamp::ZERO) }
    }

    /// One part of a leaf that a split cuts at the timestamp `at`.
    pub fn cut(start: &[u8], at: Timestamp) -> Self {
        // A copy, because a key can be a part of a much larger message.
        Self { start: Key::copy_from_slice(start), aggregate: None, valid_from: at }
    }

    /// Number of rows; 0 if it is unknown.
    pub fn rows(&self) -> u64 {
        self.aggregate.as_ref().map_or(0, LiveAggregate::rows)
    }

    /// Number of groups; 0 if it is unknown.
    pub fn groups(&self) -> usize {
        self.aggregate.as_ref().map_or(0, LiveAggregate::groups)
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let aggregate = self.aggregate.as_ref().map_or(0, LiveAggregate::heap_bytes);
        size_of::<Self>() + KEY_OVERHEAD + self.start.len() + aggregate
    }
}
