//! Why a call failed.

use isotherm_client::{ClientError, ErrorKind};
use isotherm_proto::v1::{Reason, WriteFailure};
use isotherm_transport::status_text;
use tonic::{Code, Status};
use tonic_types::StatusExt;

/// How a failure is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The cluster was too busy, and says that the call had no effect.
    Busy,
    /// The deadline has passed.
    Timeout,
    /// Anything else, such as a broken connection.
    Other,
}

/// The failure of a call on any port.
#[derive(Debug)]
pub struct CallError {
    /// How it is counted.
    pub cause: Cause,
    /// Whether this call, or an earlier one of its operation, may have an effect.
    pub may_have_written: bool,
    /// Its kind and message.
    pub error: ClientError,
}

impl CallError {
    fn new(cause: Cause, error: ClientError) -> Self {
        Self { cause, may_have_written: cause != Cause::Busy, error }
    }

    /// The caller has stopped waiting.
    pub fn timeout() -> Self {
        Self::new(Cause::Timeout, ClientError::new(ErrorKind::Indeterminate, "no response"))
    }
}

impl From<ClientError> for CallError {
    fn from(error: ClientError) -> Self {
        Self::new(if error.kind == ErrorKind::Busy { Cause::Busy } else { Cause::Other }, error)
    }
}

/// Other transactions of its batch may have been applied.
impl From<WriteFailure> for CallError {
    fn from(failure: WriteFailure) -> Self {
        let kind = if failure.reason() == Reason::Busy {
            ErrorKind::Busy
        } else {
            ErrorKind::Indeterminate
        };
        Self { may_have_written: true, ..ClientError::new(kind, failure.message).into() }
    }
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        // The code does not tell: tonic also reports a connection that was closed for too many resets as exhausted.
        let is_busy = status.get_details_error_info().is_some_and(|info| info.reason == "BUSY");
        let cause = match status.code() {
            _ if is_busy => Cause::Busy,
            Code::DeadlineExceeded | Code::Cancelled => Cause::Timeout,
            _ => Cause::Other,
        };
        let kind = match status.code() {
            Code::InvalidArgument => ErrorKind::Invalid,
            Code::FailedPrecondition | Code::PermissionDenied => ErrorKind::Condition,
            Code::ResourceExhausted => ErrorKind::Busy,
            Code::Unavailable => ErrorKind::Unavailable,
            _ => ErrorKind::Indeterminate,
        };
        Self::new(cause, ClientError::new(kind, status_text(&status)))
    }
}
