//! Conversion between internal messages and the types of the store. Validates all input: the client
//! validates it too, but a node does not rely on that.

pub(super) use crate::wire_errors::wire_error;
use bytes::Bytes;
use isotherm_client::values::ValueOp;
use isotherm_proto::UNSUPPORTED;
use isotherm_proto::internal::{self as pb, failed_guard, op_result, write_op};
use isotherm_rangestate::ops::{self, Expected, Op};
use isotherm_rangestate::txn::{GuardFailure, GuardReason};
use isotherm_rangestore::{
    OpResult, Page, PageRead, PointRead, RangeError, WriteOutcome, WriteRequest,
};
use isotherm_storage::Row;
use isotherm_txn::{Finished, Transaction};
use isotherm_types::{Expiry, Key, KeyRange, Timestamp, limits};
use tonic::Status;

pub(super) fn invalid(why: impl Into<String>) -> RangeError {
    RangeError::Invalid(why.into())
}

pub(super) fn check_key(key: &Key) -> Result<(), RangeError> {
    match key.len() {
        0 => Err(invalid("a key is empty: the shortest has 1 byte")),
        n if n > limits::KEY_BYTES_MAX => {
            let max = limits::KEY_BYTES_MAX;
            Err(invalid(format!("a key has {n} bytes: the limit is {max}")))
        }
        _ => Ok(()),
    }
}

fn checked_value(value: Bytes) -> Result<Bytes, RangeError> {
    let (n, max) = (value.len(), limits::VALUE_BYTES_MAX);
    if n > max {
        return Err(invalid(format!("a value has {n} bytes: the limit is {max}")));
    }
    Ok(value)
}

pub(super) fn write_request(batch: pb::WriteBatch) -> Result<WriteRequest, RangeError> {
    if batch.txn != 0 {
        return Err(invalid("the field txn is reserved: send a transaction as one request"));
    }
    if batch.ops.is_empty() || batch.ops.len() > limits::BATCH_OPS_MAX {
        let (n, max) = (batch.ops.len(), limits::BATCH_OPS_MAX);
        return Err(invalid(format!("a batch has {n} operations: 1 to {max} are allowed")));
    }
    let id = batch.write_id();
    let mut request =
        WriteRequest { id, ops: Vec::with_capacity(batch.ops.len()), mark: batch.write_mark() };
    for op in checked_writes(batch.ops) {
        request.ops.push(op?.into());
    }
    if !request.is_well_formed() {
        return Err(invalid("get, check and add are allowed only in a transaction"));
    }
    let (bytes, max) = (request.size_bytes(), limits::REQUEST_BYTES_MAX);
    if bytes > max {
        return Err(invalid(format!("a batch has {bytes} bytes: the limit is {max}")));
    }
    Ok(request)
}

/// A batch whose writes are deduplicated one by one, by their number in the batch of the client.
pub(super) fn numbered_request(batch: pb::NumberedBatch) -> Result<WriteRequest, RangeError> {
    let pb::NumberedBatch { batch, numbers } = batch;
    let batch = batch.ok_or_else(|| invalid("a numbered batch without a batch"))?;
    let mut request = write_request(batch)?;
    let is_ascending = numbers.is_sorted_by(|a, b| a < b);
    let are_positions = numbers.last().is_none_or(|last| (*last as usize) < limits::BATCH_OPS_MAX);
    if numbers.len() != request.ops.len() || !is_ascending || !are_positions {
        let max = limits::BATCH_OPS_MAX;
        return Err(invalid(format!(
            "the numbers of a batch are not one per operation, ascending and below {max}"
        )));
    }
    request.ops.iter_mut().zip(numbers).for_each(|(op, number)| op.number = Some(number));
    Ok(request)
}

pub(super) fn transaction(request: pb::Transact) -> Result<Transaction, RangeError> {
    let batch = request.batch.filter(|batch| !batch.ops.is_empty());
    let batch = batch.ok_or_else(|| invalid("a transaction has no operations"))?;
    let (n, max) = (batch.ops.len(), limits::TABLE_WRITE_OPS_MAX);
    if n > max {
        return Err(invalid(format!("a transaction has {n} operations: none may have over {max}")));
    }
    let (id, mark) = (batch.write_id(), batch.write_mark());
    let ops = checked_writes(batch.ops).collect::<Result<Vec<_>, _>>()?;
    let bytes = ops.iter().map(Op::size_bytes).sum();
    ops::check_size(ops.iter(), bytes, mark, !request.skip_results).map_err(invalid)?;
    Ok(Transaction { request: id, ops, wants_results: !request.skip_results, mark })
}

pub(super) fn step_request(encoded: &[u8]) -> Result<WriteRequest, RangeError> {
    let step = crate::sent_step::decode(encoded).map_err(|e| invalid(e.to_string()))?;
    if !step.is_within_limits() {
        return Err(invalid("a step exceeds the limits of a transaction"));
    }
    check_key(step.key())?;
    step.keys().try_for_each(check_key)?;
    Ok(WriteRequest::step(step))
}

fn checked_expiry(expiry: Option<pb::Expiry>) -> Result<Expiry, RangeError> {
    let expiry = expiry.and_then(|expiry| Expiry::try_from(expiry).ok());
    checked_ttl(
        expiry.ok_or_else(|| invalid("an expiry has neither a time to live nor a deadline"))?,
    )
}

fn checked_ttl(expiry: Expiry) -> Result<Expiry, RangeError> {
    let max = limits::TTL_MS_MAX;
    match expiry {
        Expiry::AfterMs(ms) if !(1..=max).contains(&ms) => {
            Err(invalid(format!("a time to live is {ms} ms: 1 to {max} are allowed")))
        }
        expiry => Ok(expiry),
    }
}

fn checked_value_op(encoded: &[u8]) -> Result<Box<ValueOp>, RangeError> {
    let op: ValueOp = isotherm_codec::decode(encoded).map_err(|e| invalid(e.to_string()))?;
    op.validate().map_err(invalid)?;
    op.expiry().map(checked_ttl).transpose()?;
    Ok(Box::new(op))
}

/// Fails as soon as value operations exceed the size of any request: decoded lists take far more memory than their message.
fn checked_writes(ops: Vec<pb::WriteOp>) -> impl Iterator<Item = Result<Op, RangeError>> {
    let (mut bytes, max) = (0_usize, limits::REQUEST_BYTES_MAX);
    ops.into_iter().map(move |op| {
        let op = checked_write(op)?;
        if matches!(op, Op::Value(_)) {
            bytes += op.size_bytes();
        }
        if bytes > max {
            return Err(invalid(format!("a request has more than {max} bytes")));
        }
        Ok(op)
    })
}

fn checked_write(op: pb::WriteOp) -> Result<Op, RangeError> {
    use write_op::Kind;
    let pb::WriteOp { key, kind } = op;
    check_key(&key)?;
    let unsupported = || invalid(format!("{UNSUPPORTED} kind of an operation"));
    let check = |key, expected| Op::Check(ops::Check { key, expected });
    Ok(match kind.ok_or_else(unsupported)? {
        Kind::Put(value) => Op::Put(ops::Put { key, value: checked_value(value)?, expiry: None }),
        Kind::Delete(_) => Op::Delete(ops::Delete { key }),
        Kind::Cas(pb::Cas { expected, value }) => {
            Op::Cas(ops::Cas { key, expected, value: checked_value(value)?, expiry: None })
        }
        Kind::Incr(by) => Op::Incr(ops::Incr { key, by, expiry: None }),
        Kind::CasRemove(pb::CasRemove { expected }) => {
            Op::CasRemove(ops::CasRemove { key, expected })
        }
        Kind::RemoveVersion(ts) => Op::RemoveVersion(ops::RemoveVersion { key, ts: Timestamp(ts) }),
        Kind::PutExpiring(pb::PutExpiring { value, expiry }) => {
            let (value, expiry) = (checked_value(value)?, checked_expiry(expiry)?);
            Op::Put(ops::Put { key, value, expiry: Some(expiry) })
        }
        Kind::CasExpiring(cas) => {
            let pb::CasExpiring { expected, value, expiry } = *cas;
            let (value, expiry) = (checked_value(value)?, checked_expiry(expiry)?);
            Op::Cas(ops::Cas { key, expected, value, expiry: Some(expiry) })
        }
        Kind::IncrExpiring(pb::IncrExpiring { by, expiry }) => {
            Op::Incr(ops::Incr { key, by, expiry: Some(checked_expiry(expiry)?) })
        }
        Kind::Expire(expiry) => {
            Op::SetExpiry(ops::SetExpiry { key, expiry: Some(checked_expiry(Some(expiry))?) })
        }
        Kind::Persist(_) => Op::SetExpiry(ops::SetExpiry { key, expiry: None }),
        Kind::ValueWrite(encoded) => Op::Value(ops::Value { key, op: checked_value_op(&encoded)? }),
        Kind::ValueRead(encoded) => {
            let op = checked_value_op(&encoded)?;
            // Only the sender's right to read the key was checked.
            if !op.is_read_only() {
                return Err(invalid(format!("{} can write, but was sent as a read", op.name())));
            }
            Op::Value(ops::Value { key, op })
        }
        Kind::Get(_) => Op::Get(ops::Get { key }),
        Kind::CheckAbsent(_) => check(key, Expected::Absent),
        Kind::CheckWrittenAt(ts) => check(key, Expected::WrittenAt(Timestamp(ts))),
        Kind::CheckValue(value) => check(key, Expected::Value(checked_value(value)?)),
        Kind::Add(pb::Add { min: Some(min), max: Some(max), .. }) if min > max => {
            return Err(invalid(format!("the minimum {min} of an add is above its maximum {max}")));
        }
        Kind::Add(pb::Add { by, min, max, expiry }) => {
            let expiry = expiry.map(|expiry| checked_expiry(Some(expiry))).transpose()?;
            Op::Add(ops::Add { key, by, min, max, expiry })
        }
    })
}

fn result_of_op(result: OpResult) -> pb::OpResult {
    let (result, ts) = match result {
        OpResult::Earlier { ts, result } => (*result, Some(ts.get())),
        result => (result, None),
    };
    let kind = match result {
        // Unreachable: `Earlier` is never nested, and the others are not results of a client's operations.
        OpResult::Earlier { .. }
        | OpResult::Txn(_)
        | OpResult::Settled(_)
        | OpResult::Digest(_) => {
            return pb::OpResult::default();
        }
        OpResult::Put => op_result::Kind::Put(pb::Unit {}),
        OpResult::Deleted { existed } => op_result::Kind::Existed(existed),
        OpResult::Cas { applied, current } => {
            let current_forgotten = false;
            op_result::Kind::Cas(pb::CasResult { applied, current, current_forgotten })
        }
        OpResult::CasLost => op_result::Kind::Cas(pb::CasResult {
            applied: false,
            current: None,
            current_forgotten: true,
        }),
        OpResult::Incr { value } => op_result::Kind::Value(value),
        OpResult::Refused { reason } => op_result::Kind::Refused(reason.to_string()),
        OpResult::Got { value, expires_at } => op_result::Kind::Got(pb::GetResult {
            value,
            expires_at: expires_at.map(Timestamp::get),
        }),
        OpResult::Value(result) => {
            op_result::Kind::ValueResult(isotherm_codec::encode(&*result).into())
        }
        OpResult::Checked => op_result::Kind::Checked(pb::Unit {}),
        OpResult::ExpirySet { existed, had_expiry } => {
            op_result::Kind::ExpirySet(pb::ExpiryResult { existed, had_expiry })
        }
        // Older clients do not know this kind, and report the write as indeterminate.
        OpResult::Queued | OpResult::Forgotten => op_result::Kind::Forgotten(pb::Unit {}),
    };
    pb::OpResult { kind: Some(kind), ts }
}

pub(super) fn write_result(outcome: WriteOutcome) -> pb::WriteBatchResult {
    pb::WriteBatchResult {
        ts: outcome.ts.get(),
        index: outcome.index,
        is_contended: false,
        results: outcome.results.into_iter().map(result_of_op).collect(),
    }
}

/// The response to a write or to a step.
pub(super) fn write_body(outcome: WriteOutcome) -> pb::range_response::Body {
    if let [OpResult::Txn(reply)] = &outcome.results[..] {
        return pb::range_response::Body::Step(isotherm_codec::encode(&**reply).into());
    }
    pb::range_response::Body::Write(write_result(outcome))
}

pub(super) fn transact_result(finished: Finished) -> pb::TransactResult {
    use failed_guard::{Reason, Seen};
    match finished {
        Finished::Committed { at, results } => {
            let results = results.into_iter().map(result_of_op).collect();
            pb::TransactResult { ts: at.ts.get(), results, failed_guard: None }
        }
        Finished::GuardFailed(GuardFailure { number, reason }, seen) => {
            let reason = match reason {
                GuardReason::Exists => Reason::Exists,
                GuardReason::Absent => Reason::Absent,
                GuardReason::Changed => Reason::Changed,
                GuardReason::NotANumber => Reason::NotANumber,
                GuardReason::Overflow => Reason::Overflow,
                GuardReason::BelowMin => Reason::BelowMin,
                GuardReason::AboveMax => Reason::AboveMax,
            };
            let seen = seen.map(|value| value.map_or(Seen::Absent(true), Seen::Value));
            let failed_guard = Some(pb::FailedGuard { number, reason: reason.into(), seen });
            pb::TransactResult { failed_guard, ..pb::TransactResult::default() }
        }
    }
}

pub(super) fn point_read(read: pb::ReadPoint) -> Result<PointRead, RangeError> {
    if read.txn != 0 {
        return Err(invalid("the field txn is reserved: send a transaction as one request"));
    }
    check_key(&read.key)?;
    Ok(PointRead { key: read.key, at: read.at.map(Timestamp) })
}

pub(super) fn point_reads(read: pb::ReadPoints) -> Result<Vec<PointRead>, RangeError> {
    let (n, max) = (read.keys.len(), limits::READ_KEYS_MAX);
    if !(1..=max).contains(&n) {
        return Err(invalid(format!("a read has {n} keys: 1 to {max} are allowed")));
    }
    read.keys.iter().try_for_each(check_key)?;
    let at = Some(Timestamp(read.at));
    Ok(read.keys.into_iter().map(|key| PointRead { key, at }).collect())
}

pub(super) fn point_result(row: Option<Row>) -> pb::PointResult {
    match row {
        Some(row) => pb::PointResult {
            found: true,
            value: row.value,
            ts: row.ts.get(),
            index: row.index,
            expires_at: row.expires_at.map(Timestamp::get),
            kind: row.kind.as_byte().into(),
            ..pb::PointResult::default()
        },
        None => pb::PointResult::default(),
    }
}

pub(super) fn key_range(span: Option<pb::KeyRange>) -> Result<KeyRange, RangeError> {
    let span = span.ok_or_else(|| invalid("a read names no span"))?;
    // Bounds of a part of a span can be slightly longer than keys.
    let max = limits::BOUND_BYTES_MAX;
    if span.start.len().max(span.end.len()) > max {
        return Err(invalid(format!("a bound of a span has more than {max} bytes")));
    }
    span.try_into().map_err(|e: isotherm_proto::ConvertError| invalid(e.to_string()))
}

pub(super) fn page_read(read: pb::ReadPage) -> Result<PageRead, RangeError> {
    if read.txn != 0 {
        return Err(invalid("the field txn is reserved: send a transaction as one request"));
    }
    Ok(PageRead {
        span: key_range(read.span)?,
        at: (read.at != 0).then_some(Timestamp(read.at)),
        max_keys: read.max_keys,
        max_bytes: read.max_bytes,
        reverse: read.reverse,
        keys_only: read.keys_only,
    })
}

pub(super) fn row_message(key: Key, row: Row) -> pb::Row {
    pb::Row {
        key,
        value: row.value,
        ts: row.ts.get(),
        expires_at: row.expires_at.map(Timestamp::get),
        kind: row.kind.as_byte().into(),
    }
}

pub(super) fn page_result(page: Page) -> pb::PageResult {
    pb::PageResult {
        at: page.at.get(),
        covered: Some((&page.covered).into()),
        rows: page.rows.into_iter().map(|(key, row)| row_message(key, row)).collect(),
    }
}

/// The gRPC status of an error, with its details (leader, descriptors) in binary form for routing clients.
pub(super) fn status(error: RangeError) -> Status {
    wire_error(error).into_detailed_status()
}
