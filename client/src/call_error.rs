//! The error of one request to a process, by which the client decides about the next attempt.

use crate::{ClientError, ErrorKind};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::{Retry, WireError};
use isotherm_transport::status_text;
use prost::Message;
use std::error::Error;
use std::fmt::Display;
use std::sync::Arc;
use tonic::Status;

/// The error of one request.
#[derive(Debug, Clone)]
pub(crate) enum CallError {
    /// The process returned an error.
    Returned(WireError),
    /// The process did not respond.
    NoResponse(NoResponse),
}

/// Why a request got no response.
#[derive(Debug, Clone)]
pub(crate) struct NoResponse {
    /// The reason, for humans.
    pub why: String,
    /// Whether it matters that the request may have been executed. `false` if it was certainly not sent, or
    /// can be repeated anyway.
    pub is_indeterminate: bool,
    /// The error of the connection.
    pub source: Option<Arc<dyn Error + Send + Sync>>,
}

impl NoResponse {
    /// A reason without an error below it, such as a timeout.
    pub fn new(why: impl Into<String>) -> Self {
        Self { why: why.into(), is_indeterminate: false, source: None }
    }

    /// The reason that `source` describes.
    pub fn from_source(source: impl Error + Send + Sync + 'static) -> Self {
        let why = source.to_string();
        Self { source: Some(Arc::new(source)), ..Self::new(why) }
    }

    /// `process` did not respond within the time limit.
    pub fn timed_out(process: impl Display) -> Self {
        Self::new(format!("{process} did not answer in time"))
    }

    /// The same reason, with the process named before it.
    pub fn of(self, process: impl Display) -> Self {
        Self { why: format!("{process}: {}", self.why), ..self }
    }
}

impl CallError {
    /// The code of the error. For a missing response, the code tells whether the request may have been executed.
    pub fn code(&self) -> Code {
        match self {
            Self::Returned(error) => error.code(),
            Self::NoResponse(error) if error.is_indeterminate => Code::Indeterminate,
            Self::NoResponse(_) => Code::Unavailable,
        }
    }

    /// How the request may be repeated.
    pub fn retry(&self) -> Retry {
        match self {
            Self::Returned(error) => error.retry(),
            Self::NoResponse(error) if error.is_indeterminate => Retry::SameWriteOnly,
            Self::NoResponse(_) => Retry::Later,
        }
    }

    /// The text for humans.
    pub fn message(&self) -> &str {
        match self {
            Self::Returned(error) => &error.0.message,
            Self::NoResponse(error) => &error.why,
        }
    }
}

impl From<Status> for NoResponse {
    fn from(status: Status) -> Self {
        Self { why: status_text(&status), ..Self::from_source(status) }
    }
}

/// The error in the details of the status. A status without details comes from a broken connection, or from a
/// process that is starting.
impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        match pb::Error::decode(status.details()) {
            Ok(error) if !status.details().is_empty() => Self::Returned(error.into()),
            _ => Self::NoResponse(status.into()),
        }
    }
}

impl From<WireError> for CallError {
    fn from(error: WireError) -> Self {
        Self::Returned(error)
    }
}

impl From<NoResponse> for CallError {
    fn from(error: NoResponse) -> Self {
        Self::NoResponse(error)
    }
}

impl From<NoResponse> for ClientError {
    fn from(error: NoResponse) -> Self {
        let NoResponse { why, is_indeterminate, source } = error;
        let kind = if is_indeterminate { ErrorKind::Indeterminate } else { ErrorKind::Unavailable };
        Self { source, ..Self::new(kind, why) }
    }
}

impl From<CallError> for ClientError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Returned(error) => error.into(),
            CallError::NoResponse(error) => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::time::Duration;

    #[test]
    fn status_with_details_has_the_facts_of_the_process() {
        let mut wire = WireError::new(Code::Busy, "overloaded");
        wire.0.retry_after_ms = 30;
        let refused = CallError::from(wire.clone().into_detailed_status());
        assert_eq!((refused.code(), refused.retry()), (Code::Busy, Retry::Later));
        let error = ClientError::from(refused);
        assert_eq!((error.kind, error.message.as_str()), (ErrorKind::Busy, "overloaded"));
        assert_eq!(error.retry_after, Some(Duration::from_millis(30)));
        assert_eq!(error.source().unwrap().downcast_ref::<WireError>(), Some(&wire));
    }

    #[test]
    fn status_without_details_counts_as_no_response() {
        let broken = CallError::from(Status::unavailable("the connection broke"));
        assert_eq!((broken.code(), broken.retry()), (Code::Unavailable, Retry::Later));
        let error = ClientError::from(broken);
        assert_eq!((error.kind, error.is_definite()), (ErrorKind::Unavailable, true));
        assert!(error.source().unwrap().is::<Status>());
    }

    #[test]
    fn missing_response_to_a_write_is_indeterminate() {
        let lost = NoResponse { is_indeterminate: true, ..NoResponse::timed_out("n1") };
        assert_eq!(CallError::from(lost.clone()).retry(), Retry::SameWriteOnly);
        assert!(!ClientError::from(lost).is_definite());
    }
}
