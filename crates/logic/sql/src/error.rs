//! Why a statement is refused.

use isotherm_plan::PlanError;
use std::fmt::Display;

/// Says what is wrong with a statement, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SqlError(pub(crate) String);

pub(crate) type Result<T> = std::result::Result<T, SqlError>;

impl From<PlanError> for SqlError {
    fn from(error: PlanError) -> Self {
        Self(error.to_string())
    }
}

pub(crate) fn refuse<T>(why: impl Into<String>) -> Result<T> {
    Err(SqlError(why.into()))
}

pub(crate) fn unsupported<T>(what: impl Display) -> Result<T> {
    refuse(format!("{} is not supported", excerpt(what)))
}

/// Refuses the first of these clauses that is present.
pub(crate) fn refuse_present(clauses: &[(bool, &str)]) -> Result<()> {
    clauses.iter().find(|(is_present, _)| *is_present).map_or(Ok(()), |(_, name)| unsupported(name))
}

/// The beginning of a user's text, for a message.
pub(crate) fn excerpt(text: impl Display) -> String {
    const CHARS_MAX: usize = 100;
    let text = text.to_string();
    text.char_indices().nth(CHARS_MAX).map(|(end, _)| format!("{}…", &text[..end])).unwrap_or(text)
}
