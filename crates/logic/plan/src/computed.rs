//! Divides computed rows into batches.
//!
//! The rows do not show how long the texts are that constants and joined tables add to them. If those take too much memory, the
//! evaluation begins again with fewer rows at once.

use crate::error::Result;
use crate::expr::Program;
use crate::progress::{Progress, Tally};
use crate::value::Value;

/// Rows are evaluated together until their bytes times the number of expressions reach this.
const BYTES: usize = 4 << 20;
/// The bytes by which the values of a batch of several rows may exceed that product.
const UNFORESEEN_BYTES_MAX: usize = 1 << 20;
/// The most rows of a batch in each attempt.
const ROWS: [usize; 4] = [1024, 128, 16, 1];

pub(crate) struct Batches<'a> {
    tally: &'a Tally<'a>,
    weight: usize,
    rows_max: usize,
    rows: usize,
    bytes: usize,
}

impl Batches<'_> {
    /// Adds a row to the next batch, and returns whether that is full.
    pub fn is_filled_by(&mut self, row: &[Value]) -> bool {
        let bytes = size_of::<Value>() + row.iter().map(Value::heap_bytes).sum::<usize>();
        (self.rows, self.bytes) = (self.rows + 1, self.bytes + self.weight * bytes);
        self.tally.limit_batch(match self.rows {
            1 => usize::MAX,
            _ => self.bytes + UNFORESEEN_BYTES_MAX,
        });
        let is_full = self.rows == self.rows_max || self.bytes >= BYTES;
        if is_full {
            (self.rows, self.bytes) = (0, 0);
        }
        is_full
    }
}

/// The result of the first `attempt` whose batches are small enough.
pub(crate) fn in_batches<T>(
    program: &Program,
    progress: &Progress<'_>,
    attempt: impl Fn(Batches<'_>, &Tally<'_>) -> Result<T>,
) -> Result<T> {
    let weight = program.weight();
    let result = ROWS.into_iter().find_map(|rows_max| {
        let tally = &Tally::new(progress);
        let result = attempt(Batches { tally, weight, rows_max, rows: 0, bytes: 0 }, tally);
        (!tally.is_too_wide()).then_some(result)
    });
    result.expect("a single row has no limit")
}
