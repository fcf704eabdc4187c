//! Indexes that are to be built.

use crate::definition::IndexDefinition;
use isotherm_types::KeyRange;
use std::sync::Arc;

/// An index that is to be built from the rows of a span.
#[derive(Debug, Clone)]
pub struct Build {
    /// Number of the build, for [`RangeIndexes::finish_build`](crate::RangeIndexes::finish_build).
    pub number: u64,
    /// What the index covers and aggregates.
    pub definition: Arc<IndexDefinition>,
    /// The keys whose rows it needs.
    pub span: KeyRange,
}
