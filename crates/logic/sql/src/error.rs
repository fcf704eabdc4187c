//! Why a statement is refused.

use isotherm_pgtypes::{PgError, SqlState};
use isotherm_plan::PlanError;
use isotherm_types::limits::cut_text;
use std::fmt::Display;

/// Says what is wrong with a statement, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SqlError(pub(crate) String, SqlState);

impl SqlError {
    pub(crate) fn new(why: String) -> Self {
        Self(why, SqlState::SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION)
    }
}

impl From<PgError> for SqlError {
    fn from(mut error: PgError) -> Self {
        cut_text(&mut error.message);
        Self(error.message, error.state)
    }
}

impl From<SqlError> for PgError {
    fn from(error: SqlError) -> Self {
        error.1.error(error.0)
    }
}

pub(crate) type Result<T> = std::result::Result<T, SqlError>;

impl From<PlanError> for SqlError {
    fn from(error: PlanError) -> Self {
        let state = match error {
            PlanError::Malformed(_) => SqlState::INTERNAL_ERROR,
            PlanError::TooNew => SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            PlanError::Limit(_) => SqlState::PROGRAM_LIMIT_EXCEEDED,
        };
        Self(error.to_string(), state)
    }
}

pub(crate) fn refuse<T>(why: impl Into<String>) -> Result<T> {
    Err(SqlError::new(why.into()))
}

/// Like [`refuse`], with a more exact code.
pub(crate) fn refuse_as<T>(state: SqlState, why: impl Into<String>) -> Result<T> {
    Err(SqlError(why.into(), state))
}

/// Refuses a feature that PostgreSQL has. The message says what to write instead.
pub(crate) fn refuse_feature<T>(why: impl Into<String>) -> Result<T> {
    refuse_as(SqlState::FEATURE_NOT_SUPPORTED, why)
}

pub(crate) fn unsupported<T>(what: impl Display) -> Result<T> {
    refuse_feature(format!("{} is not supported", excerpt(what)))
}

pub(crate) fn refuse_write<T>() -> Result<T> {
    let why = "a query only reads: make INSERT, UPDATE or DELETE a statement of its own";
    refuse_as(SqlState::READ_ONLY_SQL_TRANSACTION, why)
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
