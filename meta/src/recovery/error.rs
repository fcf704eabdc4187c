//! Why the meta service was not recovered.

use isotherm_storage::StorageError;
use isotherm_transport::status_text;
use isotherm_types::Fault;
use thiserror::Error;
use tonic::{Code, Status};

/// Why the meta service was not recovered. It is always safe to try again.
#[derive(Debug, Error)]
pub enum MetaRecoveryError {
    /// The options are not valid.
    #[error("{0}")]
    Invalid(String),
    /// The cluster needs no recovery or does not allow one, or the caller is not an administrator.
    #[error("{0}")]
    Refused(String),
    /// Nodes did not respond.
    #[error("{0}")]
    Unreachable(String),
    /// The data directory cannot be read or written.
    #[error("cannot use the data directory: {0}")]
    Storage(String),
}

impl MetaRecoveryError {
    pub(super) fn of_node(address: &str, status: &Status) -> Self {
        let why = format!("{address}: {}", status_text(status));
        match status.code() {
            Code::PermissionDenied | Code::Unauthenticated | Code::FailedPrecondition => {
                Self::Refused(why)
            }
            Code::Unimplemented => {
                Self::Unreachable(format!("{address} is not a node, or its software is too old"))
            }
            _ => Self::Unreachable(why),
        }
    }
}

/// Lets tests end a recovery after each of its steps.
pub(super) fn after_step(step: u64) -> Result<(), MetaRecoveryError> {
    match Fault::StopAtRecoveryStep.value() == step {
        true => Err(MetaRecoveryError::Storage("stopped by a fault switch".to_owned())),
        false => Ok(()),
    }
}

impl From<StorageError> for MetaRecoveryError {
    fn from(error: StorageError) -> Self {
        match &error {
            StorageError::InUse { path } => Self::Refused(format!(
                "a process uses {}. If it is a member of a meta service that has lost its quorum for good, stop it. \
                 If it is a node, leave it running, and name an empty directory",
                path.display()
            )),
            StorageError::Incompatible { .. } => Self::Invalid(error.to_string()),
            _ => Self::Storage(error.to_string()),
        }
    }
}

impl From<std::io::Error> for MetaRecoveryError {
    fn from(error: std::io::Error) -> Self {
        Self::Storage(error.to_string())
    }
}
