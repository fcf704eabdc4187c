//! Why a request was refused or failed.

use isotherm_client::{ClientError, ErrorKind};

/// Why a request was refused or failed. A front end converts it to the error of its protocol.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// The sender lacks a role or a grant. Nothing was executed.
    #[error("{0}")]
    Denied(String),
    /// The client stopped reading a stream.
    #[error("{0}")]
    NotRead(String),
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
