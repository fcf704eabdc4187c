//! Replies for failures of the cluster.
//!
//! Their code is never `TRYAGAIN`, `LOADING` or `CLUSTERDOWN`: after those, clients repeat a whole pipeline, including
//! increments that succeeded.

use crate::resp::Reply;
use isotherm_client::{ClientError, ErrorKind};
use isotherm_gateway::GatewayError;

/// The reply for `error`. That of a write says whether it may have been applied.
pub fn error_reply(error: GatewayError, is_write: bool) -> Reply {
    let start = match &error {
        GatewayError::Denied(_) => "NOPERM",
        _ if !is_write => "ERR",
        _ if is_not_applied(&error) => "ERR the write was not applied:",
        _ => "ERR the write may have been applied:",
    };
    Reply::error(format!("{start} {error}"))
}

/// Whether a write can be sent again, in any form.
pub fn is_not_applied(error: &GatewayError) -> bool {
    !matches!(
        kind_of(error),
        Some(ErrorKind::Indeterminate | ErrorKind::Expired | ErrorKind::Internal)
    )
}

/// Whether a smaller request could succeed. This one was not applied.
pub fn is_too_large(error: &GatewayError) -> bool {
    kind_of(error) == Some(ErrorKind::TooLarge)
}

pub(super) fn kind_of(error: &GatewayError) -> Option<ErrorKind> {
    if let GatewayError::Failed(error) = error { Some(error.kind) } else { None }
}

pub(super) fn failure(kind: ErrorKind, why: impl Into<String>) -> GatewayError {
    GatewayError::Failed(ClientError::new(kind, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_of_a_write_says_whether_it_may_have_been_applied() {
        for (kind, is_write, text) in [
            (ErrorKind::Indeterminate, true, "ERR the write may have been applied: why"),
            (ErrorKind::Expired, true, "ERR the write may have been applied: why"),
            (ErrorKind::Internal, true, "ERR the write may have been applied: why"),
            (ErrorKind::Unavailable, true, "ERR the write was not applied: why"),
            (ErrorKind::Unavailable, false, "ERR why"),
        ] {
            assert_eq!(error_reply(failure(kind, "why"), is_write), Reply::error(text));
        }
    }
}
