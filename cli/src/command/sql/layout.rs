//! What the output formats of a result have in common.

use crate::failure::Failure;
use isotherm_client::{QuerySummary, SqlValue};

/// One value for each column.
pub type Row = Vec<SqlValue>;

/// Prints one result. Each method flushes what it has written.
pub trait Layout {
    /// Prints the header. `first` are the rows that follow it.
    fn begin(&mut self, columns: &[String], first: &[Row]) -> Result<(), Failure>;

    /// Prints further rows.
    fn rows(&mut self, rows: &[Row]) -> Result<(), Failure>;

    /// Ends a complete result.
    fn end(&mut self, _summary: &QuerySummary) -> Result<(), Failure> {
        Ok(())
    }
}
