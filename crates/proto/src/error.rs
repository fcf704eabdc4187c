//! The error type of internal messages, and how a caller may retry after it.

use crate::internal as pb;
use isotherm_types::limits::{self, ERROR_DESCRIPTORS_MAX};
use pb::error::{Code, Reason};
use prost::Message;
use thiserror::Error;

/// An error returned by a node or a member of the meta service, with its stable code.
#[derive(Debug, Clone, PartialEq, Error)]
#[error("{} ({})", .0.message, self.code().as_str_name())]
pub struct WireError(pub Box<pb::Error>);

/// Maximum size of error details in response headers, in bytes. HTTP/2 clients accept 16 KiB of headers,
/// some 8 KiB; the text encoding makes the details a third longer, and the message is sent once more beside
/// them.
const DETAILS_BYTES_MAX: usize = 3 << 10;

/// Longest name in a [`pb::Violation`]. That of a column is cut if it is longer.
pub(crate) const VIOLATED_NAME_BYTES_MAX: usize = 64;

/// How a node begins its refusal of a request from a newer version.
pub const UNSUPPORTED: &str = "this version does not support the";

/// How a caller may retry after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// Not applied: retry with another process, or after refreshing the route.
    Reroute,
    /// Not applied: retry with the same process after a pause.
    Later,
    /// May have been applied: only a retry with the same write id is safe.
    SameWriteOnly,
    /// Not applied. If this was the first attempt, it is safe to retry with a newer `issued_at`.
    AsNewWrite,
    /// A retry cannot help.
    Never,
}

impl WireError {
    /// An error with a code and a human-readable message. A message longer than [`limits::TEXT_BYTES_MAX`]
    /// is truncated, because it may contain input of a client.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        let mut message = message.into();
        limits::cut_text(&mut message);
        Self(Box::new(pb::Error { code: code.into(), message, ..Default::default() }))
    }

    /// The refusal of a request that was made for other declarations of tables than those in force.
    pub fn outdated() -> Self {
        let why = "the declared tables have changed meanwhile: nothing was written, try again";
        let mut error = Self::new(Code::Condition, why);
        error.0.set_reason(Reason::Outdated);
        error
    }

    /// Whether it is [`Self::outdated`].
    pub fn is_outdated(&self) -> bool {
        self.0.reason() == Reason::Outdated
    }

    /// The refusal of a write that breaks a rule of its table.
    pub fn of_violation(message: impl Into<String>, mut violation: pb::Violation) -> Self {
        for name in [&mut violation.table, &mut violation.column, &mut violation.constraint] {
            name.truncate(name.floor_char_boundary(VIOLATED_NAME_BYTES_MAX));
        }
        let mut error = Self::new(Code::Invalid, message);
        error.0.violation = Some(Box::new(violation));
        error
    }

    /// Converts to the status that ends an RPC, with binary details. These are sent in headers, whose size
    /// clients limit: descriptors that do not fit are dropped.
    pub fn into_detailed_status(self) -> tonic::Status {
        let mut details = (*self.0).clone();
        while details.encoded_len() > DETAILS_BYTES_MAX && details.descriptors.pop().is_some() {}
        let details = details.encode_to_vec();
        let status = tonic::Status::from(self);
        tonic::Status::with_details(status.code(), status.message(), details.into())
    }

    /// The error code. An unknown one is reported as `Unspecified`.
    pub fn code(&self) -> Code {
        self.0.code()
    }

    /// Whether the request needs a newer cluster version.
    pub fn needs_upgrade(&self) -> bool {
        match self.0.reason() {
            Reason::NeedsUpgrade => true,
            Reason::Other | Reason::Overloaded | Reason::UnusableRow | Reason::Outdated => false,
            // Older nodes send only these words. Older commands look for them, so messages must keep them.
            Reason::Unspecified => {
                self.code() == Code::Condition && self.0.message.contains("upgrade finalize")
            }
        }
    }

    /// How the caller may retry.
    pub fn retry(&self) -> Retry {
        match self.code() {
            Code::NotLeader | Code::EpochMismatch | Code::RangeNotFound => Retry::Reroute,
            Code::Busy | Code::Unavailable | Code::Locked => Retry::Later,
            Code::Indeterminate => Retry::SameWriteOnly,
            Code::Expired => Retry::AsNewWrite,
            Code::DiskFull
            | Code::Invalid
            | Code::TooLarge
            | Code::Stale
            | Code::SnapshotTooOld
            | Code::TsTooNew
            | Code::Incompatible
            | Code::NotFound
            | Code::Condition
            | Code::Internal
            | Code::Unspecified => Retry::Never,
        }
    }
}

impl From<pb::Error> for WireError {
    fn from(mut e: pb::Error) -> Self {
        limits::cut_text(&mut e.message);
        e.descriptors.truncate(ERROR_DESCRIPTORS_MAX);
        Self(Box::new(e))
    }
}

impl From<WireError> for pb::Error {
    fn from(e: WireError) -> Self {
        *e.0
    }
}

impl From<WireError> for tonic::Status {
    fn from(e: WireError) -> Self {
        let code = match e.code() {
            Code::Invalid | Code::TooLarge => tonic::Code::InvalidArgument,
            Code::NotFound | Code::RangeNotFound => tonic::Code::NotFound,
            Code::Condition | Code::EpochMismatch | Code::Incompatible => {
                tonic::Code::FailedPrecondition
            }
            Code::SnapshotTooOld | Code::TsTooNew => tonic::Code::OutOfRange,
            Code::Busy | Code::DiskFull => tonic::Code::ResourceExhausted,
            Code::NotLeader | Code::Unavailable | Code::Expired => tonic::Code::Unavailable,
            Code::Locked => tonic::Code::Aborted,
            Code::Indeterminate | Code::Stale => tonic::Code::Unknown,
            Code::Internal | Code::Unspecified => tonic::Code::Internal,
        };
        tonic::Status::new(code, e.0.message.clone())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::limits::TEXT_BYTES_MAX;

    #[test]
    fn a_message_is_truncated_one_byte_above_the_limit() {
        let fits = WireError::new(Code::Invalid, "x".repeat(TEXT_BYTES_MAX));
        assert_eq!(fits.0.message.len(), TEXT_BYTES_MAX);
        assert!(!fits.0.message.ends_with('…'));
        let long = "x".repeat(TEXT_BYTES_MAX + 1);
        let cut = WireError::new(Code::Invalid, long.clone());
        assert!(cut.0.message.ends_with('…') && cut.0.message.len() <= TEXT_BYTES_MAX);
        let received = WireError::from(pb::Error { message: long, ..pb::Error::default() });
        assert!(received.0.message.len() <= TEXT_BYTES_MAX, "received messages are truncated too");
    }

    #[test]
    fn a_received_error_keeps_at_most_the_allowed_descriptors() {
        let received = |count: usize| {
            let descriptors = vec![pb::Descriptor::default(); count];
            WireError::from(pb::Error { descriptors, ..pb::Error::default() }).0.descriptors.len()
        };
        assert_eq!(received(ERROR_DESCRIPTORS_MAX), ERROR_DESCRIPTORS_MAX);
        assert_eq!(received(ERROR_DESCRIPTORS_MAX + 1), ERROR_DESCRIPTORS_MAX);
    }

    #[test]
    fn error_details_fit_into_response_headers() {
        let key = bytes::Bytes::from(vec![b'k'; limits::KEY_BYTES_MAX]);
        let descriptor = |key: bytes::Bytes| pb::Descriptor {
            span: Some(pb::KeyRange { start: key.clone(), end: key }),
            ..pb::Descriptor::default()
        };
        let mut error = WireError::new(Code::EpochMismatch, "the range has changed");
        error.0.descriptors = vec![descriptor(key); 8];
        error.0.leader_node = 3;
        let status = error.clone().into_detailed_status();
        assert!(status.details().len() <= DETAILS_BYTES_MAX, "{}", status.details().len());
        let received = pb::Error::decode(status.details()).unwrap();
        assert_eq!((received.code(), received.leader_node), (Code::EpochMismatch, 3));
        error.0.descriptors = vec![descriptor("k".into()); 8];
        let received = pb::Error::decode(error.into_detailed_status().details()).unwrap();
        assert_eq!(received.descriptors.len(), 8, "small descriptors fit");
    }
}
