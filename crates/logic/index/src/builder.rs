//! Builds an index from the rows of a span.

use crate::build::Build;
use crate::leaf::Leaf;
use crate::limits::{
    GROUPS_MAX, LEAF_BYTES_PER_ROW, LEAF_BYTES_PER_ROW_WITH_EXTREMES, LEAF_ROWS_MAX, LEAF_ROWS_MIN,
};
use crate::span_index::SpanIndex;
use isotherm_aggregate::{LiveAggregate, Query};
use isotherm_types::{Timestamp, ValueKind};

/// Length of the keys that an index without rows expects.
const USUAL_KEY_BYTES: usize = 32;

/// Takes all rows of a span at one timestamp, in key order, and returns their index.
#[derive(Debug)]
pub struct IndexBuilder {
    build: Build,
    at: Timestamp,
    leaves: Vec<Leaf>,
    /// Rows of a leaf. `None` until the first row shows how long the keys are.
    leaf_rows: Option<u64>,
    rows: u64,
    last_key: Vec<u8>,
}

impl IndexBuilder {
    /// Begins the index, with the rows at `at`.
    pub fn new(build: Build, at: Timestamp) -> Self {
        let leaves = vec![Leaf::new(build.span.start(), build.definition.query())];
        Self { build, at, leaves, leaf_rows: None, rows: 0, last_key: Vec::new() }
    }

    /// Sets the number of rows of a leaf, so that tests have many leaves with few rows. No effect if rows are grouped.
    pub fn with_leaf_rows(self, rows: u64) -> Self {
        Self { leaf_rows: (!self.build.definition.query().is_grouped()).then_some(rows), ..self }
    }

    /// Adds the next row. Returns whether the index may go on: not if it has too many groups.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.add_typed(key, value, ValueKind::String)
    }

    /// As [`Self::add`], for a row of any type.
    pub fn add_typed(&mut self, key: &[u8], value: &[u8], kind: ValueKind) -> bool {
        let query = self.build.definition.query();
        let leaf_rows = *self.leaf_rows.get_or_insert_with(|| leaf_rows(query, key));
        if self.leaves.last().is_none_or(|leaf| leaf.rows() >= leaf_rows) {
            self.leaves.push(Leaf::new(key, query));
        }
        let Some(Leaf { aggregate: Some(aggregate), .. }) = self.leaves.last_mut() else {
            return false;
        };
        aggregate.add(&query.item_typed(key, value, kind));
        self.rows += 1;
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        aggregate.groups() <= GROUPS_MAX
    }

    /// Number of rows so far.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the index of all rows.
    pub fn finish(self) -> SpanIndex {
        let query = self.build.definition.query();
        let leaf_rows = self.leaf_rows.unwrap_or_else(|| leaf_rows(query, &[0; USUAL_KEY_BYTES]));
        SpanIndex::new(&self.build, self.leaves, leaf_rows, self.last_key.into(), self.at)
    }
}

/// Number of rows of a leaf, for keys as long as `key`.
fn leaf_rows(query: &Query, key: &[u8]) -> u64 {
    if query.is_grouped() {
        // One leaf: the groups of many would take too much memory.
        return u64::MAX;
    }
    let per_row = match LiveAggregate::new(query).has_extremes() {
        true => LEAF_BYTES_PER_ROW_WITH_EXTREMES,
        false => LEAF_BYTES_PER_ROW,
    };
    let rows = Leaf::new(key, query).size_bytes() as f64 / per_row;
    (rows as u64).clamp(LEAF_ROWS_MIN, LEAF_ROWS_MAX)
}
