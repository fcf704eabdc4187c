//! Why a table refuses a row.

use isotherm_pgtypes::{ErrorField, PgError, SqlState};
use std::fmt;

/// The start of a value, in quotes.
pub(crate) fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 60;
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]);
    format!("{start:?}{}", if bytes.len() > BYTES_MAX { "..." } else { "" })
}

/// A row that does not fit its table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// PostgreSQL's code for it.
    pub state: SqlState,
    /// The name of the table.
    pub table: String,
    /// The column that is at fault, if it is a single one.
    pub column: Option<String>,
    /// The name of the `CHECK` constraint that fails.
    pub constraint: Option<String>,
    /// The start of the value that is refused, or of those that the constraint reads.
    pub value: String,
    /// A sentence that names all of these.
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Violation {}

impl From<Violation> for PgError {
    fn from(violation: Violation) -> Self {
        let Violation { state, table, column, constraint, message, .. } = violation;
        let fields = [
            (ErrorField::Table, Some(table)),
            (ErrorField::Column, column),
            (ErrorField::Constraint, constraint),
        ];
        let known = fields.into_iter().filter_map(|(field, text)| Some((field, text?)));
        known.fold(state.error(message), |error, (field, text)| error.with(field, text))
    }
}
