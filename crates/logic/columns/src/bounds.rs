//! The bounds of the columns of a segment in memory.

use crate::segment::{ColumnSegment, Position};
use isotherm_plan::batch::Bounds;
use std::sync::OnceLock;

/// The bounds of each column, computed when a read first asks for them.
pub(crate) struct LazyBounds {
    /// A copy of the segment's number of rows, so that a read which skips the segment touches none of its columns.
    pub rows: usize,
    columns: Box<[OnceLock<Bounds>]>,
}

impl LazyBounds {
    pub fn new(segment: &ColumnSegment) -> Self {
        Self { rows: segment.rows(), columns: vec![OnceLock::new(); segment.columns.len()].into() }
    }

    /// The memory once the bounds of all columns are computed.
    pub fn bytes_max(segment: &ColumnSegment) -> usize {
        segment.columns.len() * Bounds::BYTES_MAX
    }

    /// The bounds of one column. `segment` must be the one that these bounds were made for.
    pub fn get(&self, segment: &ColumnSegment, position: Position) -> &Bounds {
        let Some(at) = position else { return Bounds::MISSING };
        self.columns[at].get_or_init(|| Bounds::of(&segment.columns[at]))
    }
}
