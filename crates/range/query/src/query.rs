//! Queries.

use isotherm_aggregate::Job;
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::sync::Arc;

/// An aggregate over parts of ranges, as of one timestamp.
pub struct Query {
    /// What to compute.
    pub aggregate: Arc<Job>,
    /// Timestamp that all parts are read at.
    pub at: Timestamp,
    /// Whether all rows are to be read, even if an index has the result.
    pub no_index: bool,
    /// Disjoint parts. Each has its own result, or is refused.
    pub parts: Vec<Part>,
    /// `None`: it may take any permit.
    pub share: Option<UserShare>,
}

/// Limits the permits that the queries of one user take together.
pub struct UserShare {
    /// The name of the user.
    pub user: String,
    /// From 0 to 1. Every user gets at least one permit.
    pub share: f64,
}

/// A part of one range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The range.
    pub range: RangeId,
    /// Version of the range's epoch that the part was routed by.
    pub version: u64,
    /// Keys to read, all of which the range has at that version.
    pub span: KeyRange,
}
