//! Why a request was refused or failed.

use isotherm_client::{ClientError, ErrorKind};
use isotherm_pgtypes::{ErrorField, PgError, SqlState};

/// Why a request was refused or failed. A front end converts it to the error of its protocol.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// The sender lacks a role or a grant. Nothing was executed.
    #[error("{0}")]
    Denied(String),
    /// The client stopped reading a stream.
    #[error("{0}")]
    NotRead(String),
    /// An SQL statement is wrong, or does not fit its rows.
    #[error(transparent)]
    Statement(PgError),
    /// Everything else. Its kind says whether a write may have been applied.
    #[error(transparent)]
    Failed(#[from] ClientError),
}

impl GatewayError {
    pub(crate) fn new(kind: ErrorKind, why: impl Into<String>) -> Self {
        Self::Failed(ClientError::new(kind, why.into()))
    }

    pub(crate) fn invalid(why: impl Into<String>) -> Self {
        Self::new(ErrorKind::Invalid, why)
    }

    pub(crate) fn busy(why: &str) -> Self {
        Self::new(ErrorKind::Busy, why)
    }
}

impl From<GatewayError> for PgError {
    fn from(error: GatewayError) -> Self {
        let error = match error {
            GatewayError::Statement(error) => return error,
            GatewayError::Denied(why) => return SqlState::INSUFFICIENT_PRIVILEGE.error(why),
            GatewayError::NotRead(why) => return SqlState::QUERY_CANCELED.error(why),
            GatewayError::Failed(error) => error,
        };
        if let Some(rule) = error.violation() {
            let names = [&rule.table, &rule.column, &rule.constraint];
            return of_violation(&rule.sqlstate, names, &error.message);
        }
        let state = match error.kind {
            ErrorKind::Condition if error.is_outdated() => SqlState::SERIALIZATION_FAILURE,
            ErrorKind::Condition => SqlState::QUERY_CANCELED,
            ErrorKind::TooLarge => SqlState::PROGRAM_LIMIT_EXCEEDED,
            ErrorKind::Busy | ErrorKind::DiskFull => SqlState::INSUFFICIENT_RESOURCES,
            ErrorKind::Invalid => SqlState::DATA_EXCEPTION,
            ErrorKind::SnapshotTooOld => SqlState::SNAPSHOT_TOO_OLD,
            ErrorKind::Internal => SqlState::INTERNAL_ERROR,
            // For class 08, pools would drop a connection that still works.
            _ => SqlState::SYSTEM_ERROR,
        };
        state.error(error.message)
    }
}

/// The codes with which a leader refuses a write.
const VIOLATIONS: [SqlState; 11] = [
    SqlState::NOT_NULL_VIOLATION,
    SqlState::CHECK_VIOLATION,
    SqlState::INVALID_TEXT_REPRESENTATION,
    SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
    SqlState::STRING_DATA_RIGHT_TRUNCATION,
    SqlState::INVALID_DATETIME_FORMAT,
    SqlState::DATETIME_FIELD_OVERFLOW,
    SqlState::CHARACTER_NOT_IN_REPERTOIRE,
    SqlState::DIVISION_BY_ZERO,
    SqlState::WRONG_OBJECT_TYPE,
    SqlState::FEATURE_NOT_SUPPORTED,
];

fn of_violation(
    sqlstate: &str,
    [table, column, constraint]: [&String; 3],
    message: &str,
) -> PgError {
    let state = VIOLATIONS.into_iter().find(|state| state.0 == sqlstate);
    let error = state.unwrap_or(SqlState::DATA_EXCEPTION).error(message);
    [(ErrorField::Table, table), (ErrorField::Column, column), (ErrorField::Constraint, constraint)]
        .into_iter()
        .filter(|(_, name)| !name.is_empty())
        .fold(error, |error, (field, name)| error.with(field, name))
}
