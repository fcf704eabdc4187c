//! Errors on the wire.

use crate::request_error::{Reason, RequestError};
use crate::steps::{NodeCallError, NodeErrorReason};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::NodeId;
use prost::Message;
use tonic::Status;

impl From<RequestError> for WireError {
    fn from(error: RequestError) -> Self {
        let code = match error.reason {
            Reason::NotLeader(_) => Code::NotLeader,
            Reason::Unavailable => Code::Unavailable,
            Reason::Busy => Code::Busy,
            Reason::Indeterminate => Code::Indeterminate,
            Reason::DiskFull => Code::DiskFull,
            Reason::Invalid => Code::Invalid,
            Reason::TooLarge => Code::TooLarge,
            Reason::NotFound => Code::NotFound,
            Reason::Condition => Code::Condition,
            Reason::Incompatible => Code::Incompatible,
            Reason::SnapshotTooOld(_) => Code::SnapshotTooOld,
            Reason::Internal => Code::Internal,
        };
        let mut wire = Self::new(code, error.message);
        wire.0.retry_after_ms = u64::try_from(error.retry_after.as_millis()).unwrap_or(u64::MAX);
        match error.reason {
            Reason::NotLeader(leader) => wire.0.leader_node = leader.map_or(0, NodeId::get),
            Reason::SnapshotTooOld(safe_point) => wire.0.safe_point = safe_point.get(),
            _ => {}
        }
        wire
    }
}

/// An error for a request with invalid content.
pub(super) fn invalid(why: impl Into<String>) -> WireError {
    WireError::new(Code::Invalid, why)
}

/// The error in a response of a node.
pub(super) fn node_error(error: impl Into<WireError>) -> NodeCallError {
    let error: WireError = error.into();
    let reason = match error.code() {
        Code::NotLeader => {
            let hint = error.0.leader_node;
            NodeErrorReason::NotLeader((hint != 0).then_some(NodeId(hint)))
        }
        Code::RangeNotFound => NodeErrorReason::RangeNotFound,
        Code::Unavailable => NodeErrorReason::Unavailable,
        Code::EpochMismatch | Code::Condition => NodeErrorReason::Rejected,
        _ => NodeErrorReason::Other,
    };
    let descriptors = error.0.descriptors.into_iter().filter_map(|d| d.try_into().ok()).collect();
    NodeCallError { reason, message: error.0.message, descriptors }
}

/// The error in the details of a status; `Unavailable` if it has none, because the transport failed.
pub(super) fn status_error(status: &Status) -> NodeCallError {
    match pb::Error::decode(status.details()) {
        Ok(error) if !status.details().is_empty() => node_error(error),
        _ => NodeCallError::new(NodeErrorReason::Unavailable, status.message()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_changed_range_rejects_a_step_for_good() {
        let reason = |code| node_error(WireError::new(code, "")).reason;
        for code in [Code::EpochMismatch, Code::Condition] {
            assert_eq!(reason(code), NodeErrorReason::Rejected);
        }
        for code in [Code::NotLeader, Code::Unavailable, Code::Indeterminate, Code::Busy] {
            assert_ne!(reason(code), NodeErrorReason::Rejected);
        }
    }
}
