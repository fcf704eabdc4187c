//! Replies for failures of the cluster.
//!
//! Their code is never `TRYAGAIN`, `LOADING` or `CLUSTERDOWN`: after those, clients repeat a whole pipeline, including
//! increments that succeeded.

use crate::resp::Reply;
use isotherm_client::{ClientError, ErrorKind};
use isotherm_gateway::GatewayError;

/// The reply for `error`. The reply to a write says whether it may have been applied.
pub fn error_reply(error: GatewayError, is_write: bool) -> Reply {
    match &error {
        GatewayError::Denied(_) => Reply::error(format!("NOPERM {error}")),
        _ if !is_write => Reply::error(format!("ERR {error}")),
        _ if is_not_applied(&error) => {
            Reply::NotApplied(format!("ERR the write was not applied: {error}").into())
        }
        _ => Reply::Unconfirmed(format!("ERR the write may have been applied: {error}").into()),
    }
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

/// Whether a declared table has refused one of the writes, so that the others could succeed without it.
pub fn is_violation(error: &GatewayError) -> bool {
    matches!(error, GatewayError::Failed(error) if error.violation().is_some())
}

pub fn kind_of(error: &GatewayError) -> Option<ErrorKind> {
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
        let unconfirmed = Reply::Unconfirmed("ERR the write may have been applied: why".into());
        let not_applied = Reply::NotApplied("ERR the write was not applied: why".into());
        for (kind, is_write, expected) in [
            (ErrorKind::Indeterminate, true, unconfirmed.clone()),
            (ErrorKind::Expired, true, unconfirmed.clone()),
            (ErrorKind::Internal, true, unconfirmed),
            (ErrorKind::Unavailable, true, not_applied),
            (ErrorKind::Unavailable, false, Reply::error("ERR why")),
        ] {
            assert_eq!(error_reply(failure(kind, "why"), is_write), expected);
        }
    }
}
