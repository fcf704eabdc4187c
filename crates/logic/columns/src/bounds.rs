//! The bounds of the columns of a segment in memory.

use crate::segment::{ColumnSegment, Position};
use isotherm_plan::batch::Bounds;
use std::sync::OnceLock;

/// Each is computed when a read first asks for it.
pub(crate) struct LazyBounds {
    /// A copy, so that a read which skips the segment touches none of its columns.
    pub rows: usize,
    columns: Box<[OnceLock<Bounds>]>,
}

impl LazyBounds {
    pub fn new(segment: &ColumnSegment) -> Self {
        Self { rows: segment.rows(), columns: vec![OnceLock::new(); segment.columns.len()].into() }
    }

    /// The memory once all are computed.
    pub fn bytes_max(segment: &ColumnSegment) -> usize {
        segment.columns.len() * Bounds::BYTES_MAX
    }

    /// Takes the segment that it was made for.
    pub fn get(&self, segment: &ColumnSegment, position: Position) -> &Bounds {
        let Some(at) = position else { return Bounds::MISSING };
        self.columns[at].get_or_init(|| Bounds::of(&segment.columns[at]))
    }
}
