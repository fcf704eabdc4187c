//! Why a recovery of ranges does not succeed.

use isotherm_proto::internal::error::Code;
use isotherm_proto::{ConvertError, Retry, WireError};
use thiserror::Error;

/// Why a recovery of ranges does not succeed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The text is not a plan.
    #[error("this is not a plan of `isotherm recover plan`: {0}")]
    Unreadable(String),
    /// All ranges can elect a leader.
    #[error("no range has lost its quorum: there is nothing to recover")]
    Healthy,
    /// The plan does not fit the cluster.
    #[error(
        "the plan is outdated or edited, because {0}: make a new one with `isotherm recover plan`"
    )]
    Outdated(String),
    /// The number of spans that have no copy, although the caller did not allow empty ones.
    #[error(
        "{0} spans have no copy: bring back a node that has one, or give up their rows with --allow-empty"
    )]
    NoCopy(usize),
    /// A right is missing, or another condition does not hold.
    #[error("{0}")]
    Refused(String),
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// A process has failed.
    #[error("{0}")]
    Failed(String),
}

impl From<WireError> for RecoveryError {
    fn from(error: WireError) -> Self {
        match (error.retry(), error.code()) {
            (_, Code::Condition | Code::Incompatible) => Self::Refused(error.0.message),
            (Retry::Never, _) => Self::Failed(error.0.message),
            _ => Self::Unavailable(error.0.message),
        }
    }
}

impl From<ConvertError> for RecoveryError {
    fn from(error: ConvertError) -> Self {
        Self::Failed(format!("a response cannot be read: {error}"))
    }
}
