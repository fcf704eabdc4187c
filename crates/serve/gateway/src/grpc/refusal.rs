//! Errors of the public API: a gRPC status with machine-readable details
//! (google/rpc/error_details.proto).

use crate::error::GatewayError;
use crate::memory::BUSY_PAUSE;
use isotherm_client::{ClientError, ErrorKind, has_met_overload, is_deadline_exceeded};
use isotherm_pgtypes::SqlState;
use isotherm_proto::v1::{Applied, Reason, WriteFailure};
use isotherm_types::limits;
use std::collections::HashMap;
use std::time::Duration;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// The error domain of the reasons (`google.rpc.ErrorInfo.domain`).
const DOMAIN: &str = "isotherm.v1";

impl From<GatewayError> for Status {
    fn from(error: GatewayError) -> Self {
        match error {
            GatewayError::Denied(mut why) => {
                limits::cut_text(&mut why);
                Status::permission_denied(why)
            }
            GatewayError::NotRead(why) => refused(Reason::NotRead, why),
            GatewayError::Statement(error) => {
                build(Reason::Invalid, error.message, None, [sqlstate(error.state)])
            }
            GatewayError::Failed(error) => status(error),
        }
    }
}

/// The gRPC status of an error of the client.
fn status(error: ClientError) -> Status {
    let broken = error.violation().map(|rule| ("sqlstate".to_owned(), rule.sqlstate.clone()));
    let ClientError { kind, message, retry_after, safe_point, .. } = error;
    // A leader that has refused an attempt as overloaded is late, but has its quorum.
    let is_late = kind == ErrorKind::Unavailable && has_met_overload();
    let kind = if is_late { ErrorKind::Busy } else { kind };
    let retry_after = match kind {
        ErrorKind::Busy => Some(retry_after.unwrap_or(BUSY_PAUSE)),
        _ => retry_after,
    };
    let detail = safe_point.map(|ts| ("safe_point".to_owned(), ts.get().to_string())).or(broken);
    build(reason(kind), message, retry_after, detail)
}

/// What statements have done before one of them failed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    None,
    Partial,
    Unknown,
}

/// The status of an error of statements that may write.
pub(super) fn of_statement(error: GatewayError, earlier: Effect) -> Status {
    let (reason, error) = match error {
        GatewayError::Statement(error) => {
            let reason = match error.state {
                SqlState::STATEMENT_COMPLETION_UNKNOWN | SqlState::SYSTEM_ERROR => {
                    Reason::OutcomeUnknown
                }
                SqlState::SERIALIZATION_FAILURE | SqlState::INSUFFICIENT_RESOURCES => Reason::Busy,
                SqlState::PROGRAM_LIMIT_EXCEEDED => Reason::TooLarge,
                SqlState(code) if code.starts_with("23") => Reason::Condition,
                _ => Reason::Invalid,
            };
            (reason, error)
        }
        GatewayError::Failed(error) if !error.is_definite() => {
            (Reason::OutcomeUnknown, SqlState::STATEMENT_COMPLETION_UNKNOWN.error(error.message))
        }
        GatewayError::Failed(error) if error.violation().is_some() => {
            return of_statement(
                GatewayError::Statement(GatewayError::Failed(error).into()),
                earlier,
            );
        }
        error if earlier == Effect::None => return error.into(),
        GatewayError::Failed(error) => (reason(error.kind), GatewayError::Failed(error).into()),
        // PERMISSION_DENIED would promise that nothing was applied.
        error @ GatewayError::Denied(_) => (Reason::Condition, error.into()),
        error @ GatewayError::NotRead(_) => (Reason::NotRead, error.into()),
    };
    let applied = match earlier {
        Effect::None => None,
        Effect::Partial => Some("partly"),
        Effect::Unknown => Some("unknown"),
    };
    let applied = applied.map(|word| ("applied".to_owned(), word.to_owned()));
    let pause = (reason == Reason::Busy).then_some(BUSY_PAUSE);
    build(reason, error.message, pause, applied.into_iter().chain([sqlstate(error.state)]))
}

fn sqlstate(state: SqlState) -> (String, String) {
    ("sqlstate".to_owned(), state.0.to_owned())
}

/// The status of a request that is refused before it has any effect.
pub(super) fn refused(reason: Reason, why: impl Into<String>) -> Status {
    build(reason, why.into(), None, None)
}

/// The status of a malformed request.
pub(super) fn invalid(why: impl Into<String>) -> Status {
    refused(Reason::Invalid, why)
}

fn build(
    reason: Reason,
    mut message: String,
    retry_after: Option<Duration>,
    more: impl IntoIterator<Item = (String, String)>,
) -> Status {
    let code = match reason {
        // With more time the node would have tried again, and the caller's library would have reported this code.
        Reason::Busy | Reason::NoQuorum | Reason::Unreachable | Reason::OutcomeUnknown
            if is_deadline_exceeded() =>
        {
            Code::DeadlineExceeded
        }
        Reason::Invalid | Reason::TooLarge => Code::InvalidArgument,
        Reason::Condition => Code::FailedPrecondition,
        Reason::Busy | Reason::DiskFull => Code::ResourceExhausted,
        Reason::NoQuorum | Reason::Unreachable => Code::Unavailable,
        Reason::OutcomeUnknown => Code::Unknown,
        Reason::SnapshotTooOld | Reason::TimestampTooNew => Code::OutOfRange,
        Reason::RequestExpired | Reason::NotRead => Code::Aborted,
        Reason::NotFound => Code::NotFound,
        Reason::PermissionDenied => Code::PermissionDenied,
        Reason::Internal | Reason::Unspecified => Code::Internal,
    };
    // The message is sent in headers, and may contain input of any length.
    limits::cut_text(&mut message);
    let is_unknown = matches!(reason, Reason::OutcomeUnknown | Reason::RequestExpired);
    let applied = if is_unknown { "unknown" } else { "no" };
    let metadata: HashMap<_, _> =
        [("applied".to_owned(), applied.to_owned())].into_iter().chain(more).collect();
    let name = reason.as_str_name().trim_start_matches("REASON_");
    let mut details = ErrorDetails::with_error_info(name, DOMAIN, metadata);
    if retry_after.is_some() {
        details.set_retry_info(retry_after);
    }
    Status::with_error_details(code, message, details)
}

/// What a status of this module says, for one of several transactions.
pub(super) fn failure_of(status: &Status) -> WriteFailure {
    let details = status.get_error_details();
    let (reason, is_applied) = match details.error_info() {
        Some(info) => (
            Reason::from_str_name(&format!("REASON_{}", info.reason)).unwrap_or_default(),
            info.metadata.get("applied").is_none_or(|applied| applied != "no"),
        ),
        // Only that has no details.
        None => (Reason::PermissionDenied, false),
    };
    let mut message = status.message().to_owned();
    limits::cut_to(&mut message, limits::OUTCOME_BYTES_MAX);
    let pause = details.retry_info().and_then(|retry| retry.retry_delay);
    WriteFailure {
        reason: reason.into(),
        applied: if is_applied { Applied::Unknown } else { Applied::No }.into(),
        message,
        retry_after_ms: pause.map(|pause| u32::try_from(pause.as_millis()).unwrap_or(u32::MAX)),
    }
}

/// The public reason of an error kind.
pub(super) fn reason(kind: ErrorKind) -> Reason {
    match kind {
        ErrorKind::Unreachable => Reason::Unreachable,
        ErrorKind::NotFound => Reason::NotFound,
        ErrorKind::Condition => Reason::Condition,
        ErrorKind::Indeterminate => Reason::OutcomeUnknown,
        ErrorKind::Unavailable => Reason::NoQuorum,
        ErrorKind::TooLarge => Reason::TooLarge,
        ErrorKind::Busy => Reason::Busy,
        ErrorKind::DiskFull => Reason::DiskFull,
        ErrorKind::Invalid => Reason::Invalid,
        ErrorKind::SnapshotTooOld => Reason::SnapshotTooOld,
        ErrorKind::TsTooNew => Reason::TimestampTooNew,
        ErrorKind::Expired => Reason::RequestExpired,
        ErrorKind::Internal => Reason::Internal,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::Timestamp;
    use isotherm_types::limits::TEXT_BYTES_MAX;

    #[test]
    fn error_details_have_the_reason_and_whether_it_was_applied() {
        let details_of = |error: ClientError| {
            let status = status(error);
            let details = status.get_error_details();
            let info = details.error_info().unwrap().clone();
            assert_eq!(info.domain, "isotherm.v1");
            let pause = details.retry_info().and_then(|retry| retry.retry_delay);
            (status.code(), info.reason, info.metadata, pause)
        };
        let (code, reason, metadata, pause) = details_of(ClientError::new(ErrorKind::Busy, "busy"));
        assert_eq!((code, reason.as_str()), (Code::ResourceExhausted, "BUSY"));
        assert_eq!((metadata["applied"].as_str(), pause), ("no", Some(BUSY_PAUSE)));
        let (code, reason, metadata, pause) =
            details_of(ClientError::new(ErrorKind::Indeterminate, "no response"));
        assert_eq!((code, reason.as_str()), (Code::Unknown, "OUTCOME_UNKNOWN"));
        assert_eq!((metadata["applied"].as_str(), pause), ("unknown", None));
        let (code, reason, metadata, _) = details_of(ClientError::new(ErrorKind::Expired, "late"));
        assert_eq!((code, reason.as_str()), (Code::Aborted, "REQUEST_EXPIRED"));
        assert_eq!(metadata["applied"], "unknown", "an earlier attempt may have been applied");
        let mut old = ClientError::new(ErrorKind::SnapshotTooOld, "gone");
        old.safe_point = Some(Timestamp(77));
        let (code, _, metadata, _) = details_of(old);
        assert_eq!((code, metadata["safe_point"].as_str()), (Code::OutOfRange, "77"));
    }

    #[test]
    fn error_of_a_statement_says_no_only_if_nothing_has_taken_effect() {
        let said = |error: GatewayError, earlier| {
            let info = of_statement(error, earlier).get_details_error_info().unwrap();
            format!("{} {} {}", info.reason, info.metadata["applied"], info.metadata["sqlstate"])
        };
        let over = || GatewayError::Statement(SqlState::CHECK_VIOLATION.error("over"));
        assert_eq!(said(over(), Effect::None), "CONDITION no 23514");
        assert_eq!(said(over(), Effect::Partial), "CONDITION partly 23514");
        let lost = GatewayError::new(ErrorKind::Indeterminate, "no response");
        assert_eq!(said(lost, Effect::None), "OUTCOME_UNKNOWN unknown 40003");
        assert_eq!(said(GatewayError::busy("busy"), Effect::Partial), "BUSY partly 53000");
        let denied = GatewayError::Denied("no right".to_owned());
        assert_eq!(said(denied, Effect::Partial), "CONDITION partly 42501");
    }

    #[test]
    fn long_error_message_is_cut_to_fit_into_headers() {
        let error = ClientError::new(ErrorKind::Invalid, "x".repeat(TEXT_BYTES_MAX + 1));
        let status = status(error);
        assert!(status.message().len() <= TEXT_BYTES_MAX && status.message().ends_with('…'));
        // The details repeat the message; clients accept at most 16 KiB of headers.
        assert!(status.details().len() < TEXT_BYTES_MAX + 512, "{}", status.details().len());
    }

    #[tokio::test]
    async fn deadline_changes_only_the_code_of_temporary_errors() {
        let fail = async {
            [ErrorKind::Unavailable, ErrorKind::Condition]
                .map(|kind| status(ClientError::new(kind, "why")))
        };
        let [late, refused] =
            isotherm_client::with_deadline(Some(std::time::Instant::now()), fail).await;
        assert_eq!((late.code(), late.message()), (Code::DeadlineExceeded, "why"));
        assert_eq!(late.get_error_details().error_info().unwrap().reason, "NO_QUORUM");
        assert_eq!(refused.code(), Code::FailedPrecondition);
    }
}
