//! The errors that several modules give.

use isotherm_pgtypes::{PgError, SqlState};
use std::fmt::Display;

pub(crate) type Result<T> = std::result::Result<T, PgError>;

/// A message can quote the statement or a value, so it is cut here.
const MESSAGE_CHARS_MAX: usize = 400;

pub(crate) fn error(state: SqlState, message: &str) -> PgError {
    state.error(message.chars().take(MESSAGE_CHARS_MAX).collect::<String>())
}

/// Returns an error with a formatted message.
macro_rules! fail {
    ($state:ident, $($message:tt)+) => {
        return Err($crate::error::error(isotherm_pgtypes::SqlState::$state, &format!($($message)+)))
    };
}
pub(crate) use fail;

pub(crate) fn unsupported(what: impl Display) -> PgError {
    error(
        SqlState::FEATURE_NOT_SUPPORTED,
        &format!("a statement about the catalog cannot use {what}"),
    )
}

pub(crate) fn too_complex() -> PgError {
    SqlState::STATEMENT_TOO_COMPLEX
        .error("this statement about the catalog is too long or nested too deeply: simplify it")
}
