//! The cells of one input in a batch.

use crate::input::{Flaw, Input};
use crate::{AggregateError, ValueSource};
use isotherm_plan::batch::{Batch, Cell, IntegerColumn, Meaning};

/// Reads an input from batches.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    pub input: Input,
    pub column: usize,
    /// The column of `Field::Broken`, if such a row is an error.
    pub broken: Option<usize>,
    /// The column of keys, if a row can be an error.
    pub keys: Option<usize>,
}

impl Reader {
    /// Whether it is certain that [`Self::cell`] is the stored cell in every row, so that loops may read the column.
    pub fn is_direct(&self, batch: &Batch) -> bool {
        let has_flaw = |like: Cell<'_>| {
            self.input.place.flaw(like, false).is_some()
                && batch.columns[self.column].has_variant(like)
        };
        let has_broken = |at: usize| batch.columns[at].has_variant(Cell::Plain(b""));
        ![Cell::Missing, Cell::Json(b""), Cell::Plain(b"")].into_iter().any(has_flaw)
            && !self.broken.is_some_and(has_broken)
    }

    /// The cell of a row. With `try:`, one that has a flaw is missing.
    #[inline]
    pub fn cell<'a>(
        &self,
        batch: &'a Batch,
        row: usize,
        buffer: &'a mut Vec<u8>,
    ) -> Result<Cell<'a>, Flaw> {
        let cell = batch.columns[self.column].cell(row, buffer);
        let is_broken = |at: usize| batch.columns[at].cell(row, &mut Vec::new()) != Cell::Missing;
        let is_broken = matches!(cell, Cell::Missing) && self.broken.is_some_and(is_broken);
        match self.input.place.flaw(cell, is_broken) {
            None => Ok(cell),
            Some(_) if self.input.is_tried => Ok(Cell::Missing),
            Some(flaw) => Err(flaw),
        }
    }

    /// The error for a row with a flaw.
    #[cold]
    pub fn error(&self, batch: &Batch, row: usize, flaw: Flaw) -> AggregateError {
        let (mut key, mut cell) = (Vec::new(), Vec::new());
        let key = self.keys.and_then(|at| batch.columns[at].cell(row, &mut key).bytes());
        let cell = batch.columns[self.column].cell(row, &mut cell);
        self.input.error(key.unwrap_or_default(), cell, flaw)
    }
}

/// The places of a column's numbers, if `source` reads each as the decimal that it spells.
pub(crate) fn decimal_places(column: &IntegerColumn, source: &ValueSource) -> Option<u32> {
    match (column.meaning(), source) {
        (Meaning::Scaled(scale), ValueSource::Text | ValueSource::Json(..))
        | (Meaning::Scaled(scale @ 0), ValueSource::I64) => Some(scale),
        _ => None,
    }
}
