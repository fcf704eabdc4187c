//! Why a request was refused or failed.

use isotherm_client::{ClientError, ErrorKind};
use isotherm_pgtypes::{PgError, SqlState};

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
        let state = match error.kind {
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
