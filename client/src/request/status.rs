//! The errors of the public API, which this client calls for SQL and for writes by table.

use crate::call_error::CallError;
use crate::{ClientError, ErrorKind};
use isotherm_proto::v1::{Applied, Reason, WriteFailure};
use isotherm_types::Timestamp;
use std::time::Duration;
use tonic::{Code, Status};
use tonic_types::StatusExt;

/// The error in a status.
pub(crate) fn error_of(status: Status) -> ClientError {
    if matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated) {
        return ClientError::new(ErrorKind::Condition, status.message());
    }
    let Some(info) = status.get_details_error_info() else {
        return match CallError::from(status) {
            CallError::NoResponse(error) => {
                ClientError { kind: ErrorKind::Unreachable, ..error.into() }
            }
            returned => returned.into(),
        };
    };
    let kind =
        kind_of(Reason::from_str_name(&format!("REASON_{}", info.reason)).unwrap_or_default());
    let error = match info.metadata.get("sqlstate") {
        Some(sqlstate) => ClientError::of_sql(kind, status.message(), sqlstate),
        None => ClientError::new(kind, status.message()),
    };
    ClientError {
        retry_after: status.get_details_retry_info().and_then(|retry| retry.retry_delay),
        safe_point: info
            .metadata
            .get("safe_point")
            .and_then(|point| point.parse().ok())
            .map(Timestamp),
        ..error
    }
}

/// The error in the status of a call that writes. It is definite only if the node says that it has applied nothing.
pub(super) fn write_error_of(status: Status) -> ClientError {
    let is_refused = match (status.code(), status.get_details_error_info()) {
        (Code::Unimplemented, _) => {
            let why = "this node is too old to write by table: finish the upgrade of the cluster";
            return ClientError::new(ErrorKind::Condition, why);
        }
        (Code::PermissionDenied | Code::Unauthenticated, _) => true,
        (_, info) => {
            info.is_some_and(|info| info.metadata.get("applied").is_some_and(|own| own == "no"))
        }
    };
    let error = error_of(status);
    if is_refused { error } else { indeterminate(error) }
}

/// The error of one of the writes of a call.
pub(super) fn failure_of(failure: WriteFailure) -> ClientError {
    let is_refused = failure.applied() == Applied::No;
    let kind = if is_refused { kind_of(failure.reason()) } else { ErrorKind::Indeterminate };
    let retry_after = failure.retry_after_ms.map(|ms| Duration::from_millis(ms.into()));
    ClientError { retry_after, ..ClientError::new(kind, failure.message) }
}

/// The same error, for a write that may have been applied.
pub(super) fn indeterminate(error: ClientError) -> ClientError {
    if !error.is_definite() {
        return error;
    }
    let message = format!("the write may have been applied: {}", error.message);
    ClientError { kind: ErrorKind::Indeterminate, message, ..error }
}

/// Whether nothing was applied, and another attempt can succeed.
pub(super) fn is_passing(error: &ClientError) -> bool {
    matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Unavailable | ErrorKind::Busy)
}

fn kind_of(reason: Reason) -> ErrorKind {
    match reason {
        Reason::Invalid => ErrorKind::Invalid,
        Reason::TooLarge => ErrorKind::TooLarge,
        Reason::Condition | Reason::PermissionDenied => ErrorKind::Condition,
        Reason::Busy => ErrorKind::Busy,
        Reason::DiskFull => ErrorKind::DiskFull,
        Reason::NoQuorum => ErrorKind::Unavailable,
        Reason::Unreachable | Reason::NotRead => ErrorKind::Unreachable,
        Reason::OutcomeUnknown => ErrorKind::Indeterminate,
        Reason::SnapshotTooOld => ErrorKind::SnapshotTooOld,
        Reason::TimestampTooNew => ErrorKind::TsTooNew,
        Reason::RequestExpired => ErrorKind::Expired,
        Reason::NotFound => ErrorKind::NotFound,
        Reason::Internal | Reason::Unspecified => ErrorKind::Internal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic_types::ErrorDetails;

    fn status(reason: &str, applied: &str) -> Status {
        let metadata = [("applied", applied), ("sqlstate", "23514")];
        let metadata = metadata.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let details = ErrorDetails::with_error_info(reason, "isotherm.v1", metadata);
        Status::with_error_details(Code::Aborted, "why", details)
    }

    #[test]
    fn write_is_repeated_only_if_the_node_says_that_it_applied_nothing() {
        assert!(is_passing(&write_error_of(status("BUSY", "no"))));
        let doubts = [
            status("BUSY", "partly"),
            status("OUTCOME_UNKNOWN", "unknown"),
            Status::unavailable("the connection broke"),
        ];
        for error in doubts.map(write_error_of) {
            assert!(!error.is_definite() && !is_passing(&error), "{error}");
        }
    }

    #[test]
    fn error_keeps_its_sqlstate() {
        for (applied, kind) in [("no", ErrorKind::Condition), ("partly", ErrorKind::Indeterminate)]
        {
            let error = write_error_of(status("CONDITION", applied));
            assert_eq!((error.kind, error.sqlstate()), (kind, Some("23514")));
        }
    }
}
