//! Converts the results in a response to those that the caller gets.

use super::read::unexpected_response;
use super::types::{ActionResult, CasOutcome, Deleted, Incremented, WriteResult};
use crate::{ClientError, ErrorKind};
use isotherm_proto::internal::{self as pb, op_result, range_response};
use isotherm_types::Timestamp;
use isotherm_values::ValueResult;

/// The result of an action that was made from a [`crate::Write`].
pub(super) fn written(result: ActionResult) -> Result<WriteResult, ClientError> {
    match result {
        ActionResult::Written(result) => Ok(result),
        other => Err(unusable(&other)),
    }
}

/// The error for the result of an applied write, if the call cannot return it.
pub(super) fn unusable(result: &ActionResult) -> ClientError {
    if *result == ActionResult::Forgotten {
        let message = "the write was executed, but its result is no longer known: read the key";
        return ClientError::new(ErrorKind::Indeterminate, message);
    }
    ClientError { kind: ErrorKind::Indeterminate, ..unexpected_response() }
}

/// The results in the response to `count` writes.
pub(super) fn write_results(
    count: usize,
    response: range_response::Body,
) -> Result<Vec<ActionResult>, ClientError> {
    match response {
        range_response::Body::Write(done) => results(count, done.ts, done.results),
        _ => Err(unexpected_response()),
    }
}

/// Converts the results of `count` actions, which were applied at `ts`.
pub(super) fn results(
    count: usize,
    ts: u64,
    results: Vec<pb::OpResult>,
) -> Result<Vec<ActionResult>, ClientError> {
    if results.len() != count {
        return Err(unexpected_response());
    }
    let convert = |result: pb::OpResult| {
        let ts = Timestamp(result.ts.unwrap_or(ts));
        Ok(action_result(result.kind.ok_or_else(unexpected_response)?, ts))
    };
    results.into_iter().map(convert).collect()
}

fn action_result(kind: op_result::Kind, ts: Timestamp) -> ActionResult {
    ActionResult::Written(match kind {
        op_result::Kind::Put(pb::Unit {}) => WriteResult::Put { ts },
        op_result::Kind::Existed(existed) => WriteResult::Deleted(Deleted { ts, existed }),
        op_result::Kind::Cas(pb::CasResult { applied, current, current_forgotten }) => {
            WriteResult::Cas(CasOutcome { ts, applied, current, current_forgotten })
        }
        op_result::Kind::Value(value) => WriteResult::Incremented(Incremented { ts, value }),
        op_result::Kind::Refused(reason) => WriteResult::Refused { reason },
        op_result::Kind::Got(got) => return ActionResult::Got(got.value),
        op_result::Kind::Checked(pb::Unit {}) => return ActionResult::Checked,
        op_result::Kind::ExpirySet(pb::ExpiryResult { existed, had_expiry }) => {
            return ActionResult::ExpirySet { ts, existed, had_expiry };
        }
        op_result::Kind::Forgotten(pb::Unit {}) => return ActionResult::Forgotten,
        op_result::Kind::ValueResult(encoded) => {
            // The operation was applied even if its result is unreadable, so this must not be a definite error.
            return isotherm_codec::decode::<ValueResult, _>(&encoded)
                .map_or(ActionResult::Forgotten, ActionResult::Value);
        }
    })
}
