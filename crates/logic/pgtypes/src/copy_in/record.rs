//! The fields of one row, before they have types.

use crate::error::{PgError, SqlState};
use std::ops::Range;

/// What the beginning of the unread data is. The numbers are lengths in bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Found {
    Incomplete,
    /// A row, whose fields are in the [`Record`].
    Row(usize),
    /// Bytes that belong to no row.
    Skipped(usize),
    /// The marker after the last row.
    End(usize),
}

#[derive(Debug)]
pub(super) struct Field {
    pub bytes: Range<usize>,
    /// The field is spelled as a null is.
    pub is_null: bool,
}

/// Fields without their quotes and escapes.
#[derive(Debug, Default)]
pub(super) struct Record {
    pub bytes: Vec<u8>,
    pub fields: Vec<Field>,
}

impl Record {
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.fields.clear();
    }

    /// Makes a field of the bytes that were added since the previous one.
    pub fn end_field(&mut self, is_null: bool) {
        let start = self.fields.last().map_or(0, |field| field.bytes.end);
        self.fields.push(Field { bytes: start..self.bytes.len(), is_null });
    }
}

pub(super) fn malformed(why: impl Into<String>) -> PgError {
    SqlState::BAD_COPY_FILE_FORMAT.error(why)
}
