//! What stands in a key for a row that has no id.

use std::fmt;

/// Identifies a row among those of all imports. Its text sorts in the order of the rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowNumber {
    /// See [`Options::import_id`](crate::Options::import_id).
    pub import_id: u64,
    /// Counts through all files of the import.
    pub row: u64,
}

impl RowNumber {
    /// `None` unless `text` is exactly how a number is written.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let text = str::from_utf8(text).ok()?;
        let (import_id, row) = text.split_once('-')?;
        let number = Self { import_id: import_id.parse().ok()?, row: row.parse().ok()? };
        (number.to_string() == text).then_some(number)
    }
}

impl fmt::Display for RowNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:010}", self.import_id, self.row)
    }
}
