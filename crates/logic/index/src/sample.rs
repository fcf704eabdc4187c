//! Answers of an index that are compared with the rows.

use isotherm_aggregate::{Partial, Query};
use isotherm_types::{KeyRange, Timestamp};
use std::sync::Arc;

/// Totals that an index has answered. The rows must have the same.
pub struct Sample {
    /// What was asked.
    pub query: Arc<Query>,
    /// Timestamp of the totals.
    pub at: Timestamp,
    /// Spans, each with its total.
    pub known: Vec<(KeyRange, Partial)>,
}
