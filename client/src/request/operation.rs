//! What sending needs to know about a [`Write`] or an [`Action`], so that both share retries and batches.

use super::action::Action;
use super::read::unexpected_response;
use super::types::{ActionResult, CasOutcome, Deleted, Incremented, WriteResult};
use crate::limits::{check_batch, check_key};
use crate::{ClientError, ErrorKind, SizeLimit};
use bytes::Bytes;
use isotherm_proto::internal::{self as pb, op_result, range_response};
use isotherm_types::request::Write;
use isotherm_types::{Key, Timestamp};
use isotherm_values::ValueResult;

/// An operation on one key.
pub(super) trait Operation: Clone + Send + Sync + 'static {
    /// Its result, as the caller gets it.
    type Output: Clone + Send + Sync + 'static;

    fn key(&self) -> &Key;
    fn size_bytes(&self) -> usize;
    /// Fails unless it may be sent outside of a transaction.
    fn check(&self) -> Result<(), ClientError>;
    fn to_wire(&self) -> pb::WriteOp;
    fn output(result: ActionResult) -> Result<Self::Output, ClientError>;
}

impl Operation for Write {
    type Output = WriteResult;

    fn key(&self) -> &Key {
        Write::key(self)
    }

    fn size_bytes(&self) -> usize {
        Write::size_bytes(self)
    }

    fn check(&self) -> Result<(), ClientError> {
        check_key(self.key())?;
        SizeLimit::ValueBytes.check(self.value().map_or(0, Bytes::len))
    }

    fn to_wire(&self) -> pb::WriteOp {
        self.into()
    }

    fn output(result: ActionResult) -> Result<WriteResult, ClientError> {
        match result {
            ActionResult::Written(result) => Ok(result),
            other => Err(unusable(&other)),
        }
    }
}

impl Operation for Action {
    type Output = ActionResult;

    fn key(&self) -> &Key {
        Action::key(self)
    }

    fn size_bytes(&self) -> usize {
        Action::size_bytes(self)
    }

    fn check(&self) -> Result<(), ClientError> {
        if self.op.needs_transaction() {
            let message = "a get, a check or an add needs a transaction: use `transact`";
            return Err(ClientError::new(ErrorKind::Invalid, message));
        }
        self.validate()
    }

    fn to_wire(&self) -> pb::WriteOp {
        self.wire_op()
    }

    fn output(result: ActionResult) -> Result<ActionResult, ClientError> {
        Ok(result)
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

/// Checks a batch before it is sent.
pub(super) fn check<O: Operation>(writes: &[O]) -> Result<(), ClientError> {
    writes.iter().try_for_each(O::check)?;
    check_batch(writes.len(), writes.iter().map(O::size_bytes).sum())
}

/// The results in the response to `writes`.
pub(super) fn write_results<O: Operation>(
    writes: &[O],
    response: range_response::Body,
) -> Result<Vec<O::Output>, ClientError> {
    match response {
        range_response::Body::Write(done) => results(writes, done.ts, done.results),
        _ => Err(unexpected_response()),
    }
}

/// Converts the results of `operations`, which were applied at `ts`.
pub(super) fn results<O: Operation>(
    operations: &[O],
    ts: u64,
    results: Vec<pb::OpResult>,
) -> Result<Vec<O::Output>, ClientError> {
    if results.len() != operations.len() {
        return Err(unexpected_response());
    }
    let convert = |result: pb::OpResult| {
        let ts = Timestamp(result.ts.unwrap_or(ts));
        O::output(action_result(result.kind.ok_or_else(unexpected_response)?, ts))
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
