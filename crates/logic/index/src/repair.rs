//! Leaves that are to be repaired.

use crate::definition::IndexDefinition;
use isotherm_aggregate::LiveAggregate;
use isotherm_types::{KeyRange, ValueKind};
use std::sync::Arc;

/// A leaf whose rows are to be read again.
#[derive(Debug)]
pub struct Repair {
    pub(crate) definition: Arc<IndexDefinition>,
    /// Number of the build of the index.
    pub(crate) built: u64,
    pub(crate) leaf: usize,
    /// Arrival number of the last change that the rows include.
    pub(crate) arrived: u64,
    /// Keys of the leaf.
    pub span: KeyRange,
}

impl Repair {
    /// Whether the whole range is read, because its rows are grouped.
    pub fn is_large(&self) -> bool {
        self.definition.query().is_grouped()
    }

    /// The aggregate of no rows.
    pub fn begin(&self) -> LiveAggregate {
        LiveAggregate::new(self.definition.query())
    }

    /// Adds a row.
    pub fn add(&self, aggregate: &mut LiveAggregate, key: &[u8], value: &[u8]) {
        self.add_typed(aggregate, key, value, ValueKind::String);
    }

    /// Adds a row of any type.
    pub fn add_typed(
        &self,
        aggregate: &mut LiveAggregate,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
    ) {
        aggregate.add(&self.definition.query().item_typed(key, value, kind));
    }
}
