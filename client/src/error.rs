//! Errors of operations.

use crate::SizeLimit;
use isotherm_proto::internal::Violation;
use isotherm_proto::internal::error::{Code, Reason};
use isotherm_proto::{ConvertError, WireError};
use isotherm_types::{NodeId, Timestamp};
use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The kind of an error, by which a caller decides what to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// No member of the meta service, or no node, could be reached.
    Unreachable,
    /// The requested object does not exist.
    NotFound,
    /// A condition of the request does not hold.
    Condition,
    /// The write may or may not have been applied, and may still be.
    Indeterminate,
    /// The range did not respond in time, because it has no quorum or is too slow; certainly not applied.
    Unavailable,
    /// A key, a value or a request exceeds its size limit.
    TooLarge,
    /// Overloaded; certainly not applied.
    Busy,
    /// The disk of a node is nearly full; certainly not applied.
    DiskFull,
    /// Invalid input; nothing changed.
    Invalid,
    /// The history at the requested timestamp has been collected.
    SnapshotTooOld,
    /// The timestamp was not issued yet.
    TsTooNew,
    /// The cluster no longer has results of writes as old as this one: this attempt changed nothing, an
    /// earlier one may have been applied.
    Expired,
    /// A bug in the cluster or in this client.
    Internal,
}

/// The error of an operation.
///
/// If it has a source, that is the error that a process of the cluster returned ([`WireError`]), or the error
/// of the connection to it. The message includes the text of the source. If an administrative change is
/// indeterminate only because of an earlier attempt, the source can be the `ClientError` of the last one.
#[derive(Debug, Clone)]
pub struct ClientError {
    /// The kind, for programs.
    pub kind: ErrorKind,
    /// What is wrong and what to do, for humans.
    pub message: String,
    /// Suggested pause before a retry, if the cluster returned one.
    pub retry_after: Option<Duration>,
    /// For [`ErrorKind::SnapshotTooOld`], the oldest timestamp that can be read, if that is known.
    pub safe_point: Option<Timestamp>,
    /// The leader that a process named when it refused the request because it does not lead: a node for a
    /// range, a member for the meta service.
    pub leader: Option<NodeId>,
    /// For [`ErrorKind::TooLarge`], the limit, if this client checked it. The message names other limits: those
    /// of transactions, and those that the cluster checks.
    pub limit: Option<SizeLimit>,
    pub(crate) source: Option<Arc<dyn Error + Send + Sync>>,
}

/// See [`ClientError::unusable_rows_at`].
#[derive(Debug)]
struct UnusableRows {
    message: String,
    at: Timestamp,
}

impl fmt::Display for UnusableRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for UnusableRows {}

/// See [`ClientError::sqlstate`].
#[derive(Debug)]
struct SqlError {
    message: String,
    sqlstate: String,
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for SqlError {}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for ClientError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.source.as_deref().map(|source| source as &(dyn Error + 'static))
    }
}

impl ClientError {
    /// An error with only a kind and a message.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            retry_after: None,
            safe_point: None,
            leader: None,
            limit: None,
            source: None,
        }
    }

    /// An error with the text of its source.
    pub(crate) fn from_source(kind: ErrorKind, source: impl Error + Send + Sync + 'static) -> Self {
        let message = source.to_string();
        Self { source: Some(Arc::new(source)), ..Self::new(kind, message) }
    }

    /// Whether the cluster at the addresses is another one than that which this client has used so far. No retry helps then.
    pub fn is_other_cluster(&self) -> bool {
        self.kind == ErrorKind::Internal
            && self.wire().is_some_and(|wire| wire.code() == Code::Incompatible)
    }

    /// Whether a write or a transaction was refused because it needs a newer cluster version, which `isotherm upgrade finalize`
    /// sets. The kind is then [`ErrorKind::Condition`].
    pub fn needs_upgrade(&self) -> bool {
        self.kind == ErrorKind::Condition && self.wire().is_some_and(WireError::needs_upgrade)
    }

    /// Whether the request was made for other declarations of tables than those in force, and has changed nothing. Not a stable API.
    #[doc(hidden)]
    pub fn is_outdated(&self) -> bool {
        self.kind == ErrorKind::Condition && self.wire().is_some_and(WireError::is_outdated)
    }

    /// The rule of a table for which a write was refused. The kind is then [`ErrorKind::Invalid`]. Not a stable API.
    #[doc(hidden)]
    pub fn violation(&self) -> Option<&Violation> {
        self.last_violation().filter(|_| self.kind == ErrorKind::Invalid)
    }

    /// As [`Self::violation`], also if other writes of its batch were applied. Not a stable API.
    #[doc(hidden)]
    pub fn last_violation(&self) -> Option<&Violation> {
        self.wire()?.0.violation.as_deref()
    }

    /// If an aggregate or a live statement has failed for a value that it cannot use, or for a field that no row has: the timestamp at which it has read
    /// the rows. The kind is then [`ErrorKind::Invalid`], and the same request succeeds when the rows are corrected.
    pub fn unusable_rows_at(&self) -> Option<Timestamp> {
        self.source.as_deref()?.downcast_ref().map(|rows: &UnusableRows| rows.at)
    }

    /// PostgreSQL's code for an error of a SQL statement, such as `23505` for a duplicate key.
    pub fn sqlstate(&self) -> Option<&str> {
        self.source.as_deref()?.downcast_ref().map(|error: &SqlError| error.sqlstate.as_str())
    }

    pub(crate) fn of_sql(kind: ErrorKind, message: &str, sqlstate: &str) -> Self {
        let (message, sqlstate) = (message.to_owned(), sqlstate.to_owned());
        Self::from_source(kind, SqlError { message, sqlstate })
    }

    pub(crate) fn of_rows(message: String, at: Timestamp) -> Self {
        Self::from_source(ErrorKind::Invalid, UnusableRows { message, at })
    }

    /// Adds the timestamp of an aggregate, if a node has refused one of its rows.
    pub(crate) fn of_rows_at(self, at: Timestamp) -> Self {
        let is_of_row = self.wire().is_some_and(|wire| wire.0.reason() == Reason::UnusableRow);
        if is_of_row { Self::of_rows(self.message, at) } else { self }
    }

    fn wire(&self) -> Option<&WireError> {
        self.source.as_deref()?.downcast_ref()
    }

    /// Whether the operation was certainly not applied, and will not be. With [`ErrorKind::Expired`] that holds only for this call,
    /// and not for an earlier one with the same request id.
    pub fn is_definite(&self) -> bool {
        self.kind != ErrorKind::Indeterminate
    }
}

impl From<WireError> for ClientError {
    fn from(error: WireError) -> Self {
        let kind = match error.code() {
            Code::Busy => ErrorKind::Busy,
            Code::DiskFull => ErrorKind::DiskFull,
            Code::Invalid => ErrorKind::Invalid,
            Code::TooLarge => ErrorKind::TooLarge,
            Code::Indeterminate | Code::Stale => ErrorKind::Indeterminate,
            Code::SnapshotTooOld => ErrorKind::SnapshotTooOld,
            Code::TsTooNew => ErrorKind::TsTooNew,
            Code::NotFound | Code::RangeNotFound => ErrorKind::NotFound,
            Code::Condition | Code::EpochMismatch => ErrorKind::Condition,
            Code::NotLeader | Code::Unavailable | Code::Expired | Code::Locked => {
                ErrorKind::Unavailable
            }
            Code::Incompatible | Code::Internal | Code::Unspecified => ErrorKind::Internal,
        };
        let message = error.0.message.clone();
        let number = |n: u64| (n > 0).then_some(n);
        Self {
            retry_after: number(error.0.retry_after_ms).map(Duration::from_millis),
            safe_point: number(error.0.safe_point).map(Timestamp),
            leader: number(error.0.leader_node).map(NodeId),
            source: Some(Arc::new(error)),
            ..Self::new(kind, message)
        }
    }
}

/// A response with invalid content.
impl From<ConvertError> for ClientError {
    fn from(error: ConvertError) -> Self {
        Self::from_source(ErrorKind::Internal, error)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_proto::internal as pb;

    #[test]
    fn error_has_the_facts_of_the_wire_error_and_the_error_as_its_source() {
        let wire = WireError::from(pb::Error {
            code: Code::NotLeader.into(),
            message: "n1 does not lead r7".to_owned(),
            leader_node: 2,
            retry_after_ms: 30,
            safe_point: 77,
            ..pb::Error::default()
        });
        let error = ClientError::from(wire.clone());
        assert_eq!((error.kind, error.leader), (ErrorKind::Unavailable, Some(NodeId(2))));
        assert_eq!(error.retry_after, Some(Duration::from_millis(30)));
        assert_eq!(error.safe_point, Some(Timestamp(77)));
        assert_eq!(error.to_string(), "n1 does not lead r7");
        assert_eq!(error.source().unwrap().downcast_ref::<WireError>(), Some(&wire));
    }

    #[test]
    fn numbers_that_the_wire_error_does_not_have_are_absent() {
        let error = ClientError::from(WireError::new(Code::Busy, "busy"));
        assert_eq!((error.leader, error.retry_after, error.safe_point), (None, None, None));
    }
}
