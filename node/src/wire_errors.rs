//! The errors of the store as messages.

use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_rangestore::RangeError;
use std::time::Duration;

/// The suggested pause before a retry while the timestamp oracle is unavailable.
const NO_TIMESTAMPS_PAUSE: Duration = Duration::from_millis(100);
/// The suggested pause after a request has waited for a transaction in vain.
const WAITING_PAUSE: Duration = Duration::from_millis(20);

/// The error as it is sent to clients and to the meta service.
pub fn wire_error(error: RangeError) -> WireError {
    let code = match &error {
        RangeError::NotLeader { .. } => Code::NotLeader,
        RangeError::EpochMismatch { .. } => Code::EpochMismatch,
        RangeError::RangeNotFound(_) => Code::RangeNotFound,
        RangeError::Busy { .. } | RangeError::NoTimestamps | RangeError::Waiting(_) => Code::Busy,
        RangeError::DiskFull => Code::DiskFull,
        RangeError::Violation(why, rule) => return WireError::of_violation(why, (**rule).clone()),
        RangeError::Outdated => return WireError::outdated(),
        RangeError::Invalid(_) => Code::Invalid,
        RangeError::TooLarge(_) => Code::TooLarge,
        RangeError::Indeterminate | RangeError::ResultPending => Code::Indeterminate,
        RangeError::Stale => Code::Stale,
        RangeError::Expired => Code::Expired,
        RangeError::SnapshotTooOld { .. } | RangeError::BeforeRecovery { .. } => {
            Code::SnapshotTooOld
        }
        RangeError::TsTooNew => Code::TsTooNew,
        RangeError::Unavailable(_) => Code::Unavailable,
        RangeError::Condition(_) | RangeError::NeedsUpgrade(_) => Code::Condition,
        RangeError::Internal(_) => Code::Internal,
    };
    let mut wire = WireError::new(code, error.to_string());
    match error {
        RangeError::NotLeader { leader } => wire.0.leader_node = leader.map_or(0, |n| n.get()),
        RangeError::EpochMismatch { current } => {
            wire.0.descriptors = current.iter().map(Into::into).collect();
        }
        RangeError::NeedsUpgrade(_) => wire.0.set_reason(pb::error::Reason::NeedsUpgrade),
        RangeError::Condition(_) => wire.0.set_reason(pb::error::Reason::Other),
        RangeError::Busy { retry_after } => wire.0.retry_after_ms = millis(retry_after),
        RangeError::NoTimestamps => wire.0.retry_after_ms = millis(NO_TIMESTAMPS_PAUSE),
        RangeError::Waiting(_) => wire.0.retry_after_ms = millis(WAITING_PAUSE),
        RangeError::SnapshotTooOld { safe_point } | RangeError::BeforeRecovery { safe_point } => {
            wire.0.safe_point = safe_point.get();
        }
        _ => {}
    }
    wire
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
