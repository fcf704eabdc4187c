//! Actions: the form in which the client sends all writes, and the operations of transactions.

use crate::limits::{check_batch, check_key};
use crate::{ClientError, ErrorKind, SizeLimit};
use bytes::Bytes;
use isotherm_proto::internal as pb;
use isotherm_types::limits::TTL_MS_MAX;
use isotherm_types::request::Write;
use isotherm_types::{Expiry, Key, Timestamp};
use isotherm_values::ValueOp;
use isotherm_values::ops::{
    Add, Cas, CasRemove, Check, Expected, Get, Incr, Op, Put, SetExpiry, Value,
};
use std::time::Duration;

/// One operation on one key, for [`crate::Client::transact`] and [`crate::Client::execute`]. Every [`Write`] converts
/// into one.
///
/// In a transaction, the checks, [`Action::add`], [`Action::incr`] and the conditional writes are *guards*: if one fails, the
/// transaction writes nothing. A modifier that does not fit its action makes the call that sends it fail with
/// [`ErrorKind::Invalid`].
///
/// ```
/// use isotherm_client::Action;
/// use std::time::Duration;
///
/// // At most 100 calls in the minute that the first one begins.
/// let quota = Action::add("calls/ada", 1).max(100).ttl(Duration::from_secs(60));
/// assert!(!quota.is_read_only());
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    pub(super) op: Op,
    /// Why a modifier did not fit.
    misuse: Option<&'static str>,
}

impl From<Write> for Action {
    fn from(write: Write) -> Self {
        Self::new(write.into())
    }
}

/// Checks actions before they are sent outside of a transaction.
pub(super) fn check_writes(writes: &[Action]) -> Result<(), ClientError> {
    for write in writes {
        if write.op.needs_transaction() {
            let message = "a get, a check or an add needs a transaction: use `transact`";
            return Err(ClientError::new(ErrorKind::Invalid, message));
        }
        write.validate()?;
    }
    check_batch(writes.len(), writes.iter().map(Action::size_bytes).sum())
}

/// Rounds up, so that a row never expires early.
fn after(ttl: Duration) -> Expiry {
    Expiry::AfterMs(u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX))
}

impl Action {
    pub(super) fn new(op: Op) -> Self {
        Self { op, misuse: None }
    }

    /// Sets `key` to `value`, and removes its deadline.
    pub fn put(key: impl Into<Key>, value: impl Into<Bytes>) -> Self {
        Write::put(key, value).into()
    }

    /// Removes `key`.
    pub fn delete(key: impl Into<Key>) -> Self {
        Write::delete(key).into()
    }

    /// Adds `by` to the decimal integer under `key`. In a transaction, it is an [`Action::add`] without bounds.
    pub fn incr(key: impl Into<Key>, by: i64) -> Self {
        Write::incr(key, by).into()
    }

    /// Reads `key`, as the earlier actions of the transaction have left it.
    pub fn get(key: impl Into<Key>) -> Self {
        Self::new(Op::Get(Get { key: key.into() }))
    }

    /// A guard: `key` does not exist.
    pub fn check_absent(key: impl Into<Key>) -> Self {
        Self::new(Op::Check(Check { key: key.into(), expected: Expected::Absent }))
    }

    /// A guard: `key` exists, and was last written at `ts`.
    pub fn check_written_at(key: impl Into<Key>, ts: Timestamp) -> Self {
        Self::new(Op::Check(Check { key: key.into(), expected: Expected::WrittenAt(ts) }))
    }

    /// A guard: `key` has `value`.
    pub fn check_value(key: impl Into<Key>, value: impl Into<Bytes>) -> Self {
        Self::new(Op::Check(Check { key: key.into(), expected: Expected::Value(value.into()) }))
    }

    /// Adds `by` to the decimal integer under `key`; an absent key counts as 0. A guard: the sum fits into 64 bits, and
    /// respects [`Action::min`] and [`Action::max`]. Adds to one key run concurrently unless it is near a bound.
    pub fn add(key: impl Into<Key>, by: i64) -> Self {
        Self::new(Op::Add(Add { key: key.into(), by, min: None, max: None, expiry: None }))
    }

    /// Lets `key` expire after `ttl`, if it exists.
    pub fn expire(key: impl Into<Key>, ttl: Duration) -> Self {
        Self::new(Op::SetExpiry(SetExpiry { key: key.into(), expiry: Some(after(ttl)) }))
    }

    /// Lets `key` expire at `at`, if it exists. A deadline in the past removes it.
    pub fn expire_at(key: impl Into<Key>, at: Timestamp) -> Self {
        Self::new(Op::SetExpiry(SetExpiry { key: key.into(), expiry: Some(Expiry::At(at)) }))
    }

    /// Removes the deadline of `key`.
    pub fn persist(key: impl Into<Key>) -> Self {
        Self::new(Op::SetExpiry(SetExpiry { key: key.into(), expiry: None }))
    }

    /// An operation of the Redis front end, and no part of the stable API. One that only reads needs a transaction.
    #[doc(hidden)]
    pub fn value_op(key: impl Into<Key>, op: ValueOp) -> Self {
        Self::new(Op::Value(Value { key: key.into(), op: Box::new(op) }))
    }

    /// The smallest sum that an [`Action::add`] allows.
    pub fn min(mut self, bound: i64) -> Self {
        match &mut self.op {
            Op::Add(add) => add.min = Some(bound),
            _ => self.misuse = Some("only an add can have a minimum"),
        }
        self
    }

    /// The largest sum that an [`Action::add`] allows.
    pub fn max(mut self, bound: i64) -> Self {
        match &mut self.op {
            Op::Add(add) => add.max = Some(bound),
            _ => self.misuse = Some("only an add can have a maximum"),
        }
        self
    }

    /// Lets the key expire `ttl` after this put or compare-and-set. An increment or an add sets the deadline only if the
    /// key has none. `ttl` is rounded up to milliseconds; it must be above 0 and at most 100 years.
    pub fn ttl(self, ttl: Duration) -> Self {
        self.expiring(after(ttl))
    }

    /// As [`Action::ttl`], with a deadline, of which only the millisecond counts. One in the past removes the key.
    pub fn expires_at(self, at: Timestamp) -> Self {
        self.expiring(Expiry::At(at))
    }

    fn expiring(mut self, new: Expiry) -> Self {
        match &mut self.op {
            Op::Put(Put { expiry, .. })
            | Op::Cas(Cas { expiry, .. })
            | Op::Incr(Incr { expiry, .. })
            | Op::Add(Add { expiry, .. }) => *expiry = Some(new),
            _ => {
                let why = "only a put, a compare-and-set, an increment or an add can have a TTL";
                self.misuse = Some(why);
            }
        }
        self
    }

    /// The key of the action.
    pub fn key(&self) -> &Key {
        self.op.key()
    }

    /// Its operation, for tests that execute it without a cluster. Not a stable API.
    #[doc(hidden)]
    pub fn op(&self) -> &Op {
        &self.op
    }

    /// Whether it is a get or a check.
    pub fn is_read_only(&self) -> bool {
        self.op.is_read_only()
    }

    /// Whether its result can contain the value of its key. For the gateway of a node; not a stable API.
    #[doc(hidden)]
    pub fn may_return_value(&self) -> bool {
        self.op.may_return_value()
    }

    /// Bytes of key and values together, by which batches and transactions are limited.
    pub fn size_bytes(&self) -> usize {
        self.op.size_bytes()
    }

    /// Checks sizes, modifiers and the TTL without sending anything. Every call that sends an action does this first.
    pub fn validate(&self) -> Result<(), ClientError> {
        let invalid = |why: &str| Err(ClientError::new(ErrorKind::Invalid, why));
        check_key(self.key())?;
        match &self.op {
            Op::Put(Put { value, .. })
            | Op::Cas(Cas { value, .. })
            | Op::Check(Check { expected: Expected::Value(value), .. }) => {
                SizeLimit::ValueBytes.check(value.len())?
            }
            Op::Add(Add { min: Some(min), max: Some(max), .. }) if min > max => {
                return invalid(&format!("the minimum {min} is above the maximum {max}"));
            }
            Op::Value(value) => {
                value.op.validate().map_err(|why| ClientError::new(ErrorKind::Invalid, why))?
            }
            Op::Delete(_)
            | Op::Incr(_)
            | Op::CasRemove(_)
            | Op::RemoveVersion(_)
            | Op::SetExpiry(_)
            | Op::Get(_)
            | Op::Check(_)
            | Op::Add(_)
            | Op::Txn(_) => {}
        }
        match self.op.expiry() {
            Some(Expiry::AfterMs(0)) => invalid("the TTL is 0: give at least 1 ms"),
            Some(Expiry::AfterMs(ms)) if ms > TTL_MS_MAX => {
                invalid("the TTL is too long: the limit is 100 years")
            }
            _ => self.misuse.map_or(Ok(()), invalid),
        }
    }

    /// A write without a deadline keeps its old form, which nodes of every version accept.
    pub(super) fn wire_op(&self) -> pb::WriteOp {
        use pb::write_op::Kind as Wire;
        let expiry = self.op.expiry().map(pb::Expiry::from);
        let kind = match &self.op {
            Op::Put(Put { value, expiry: None, .. }) => Wire::Put(value.clone()),
            Op::Put(put) => Wire::PutExpiring(pb::PutExpiring { value: put.value.clone(), expiry }),
            Op::Delete(_) => Wire::Delete(pb::Unit {}),
            Op::Cas(Cas { expected, value, expiry: None, .. }) => {
                Wire::Cas(pb::Cas { expected: expected.clone(), value: value.clone() })
            }
            Op::Cas(cas) => {
                let (expected, value) = (cas.expected.clone(), cas.value.clone());
                Wire::CasExpiring(Box::new(pb::CasExpiring { expected, value, expiry }))
            }
            Op::Incr(Incr { by, expiry: None, .. }) => Wire::Incr(*by),
            Op::Incr(incr) => Wire::IncrExpiring(pb::IncrExpiring { by: incr.by, expiry }),
            Op::CasRemove(CasRemove { expected, .. }) => {
                Wire::CasRemove(pb::CasRemove { expected: expected.clone() })
            }
            Op::RemoveVersion(remove) => Wire::RemoveVersion(remove.ts.get()),
            Op::SetExpiry(_) => expiry.map_or(Wire::Persist(pb::Unit {}), Wire::Expire),
            Op::Get(_) => Wire::Get(pb::Unit {}),
            Op::Check(check) => match &check.expected {
                Expected::Absent => Wire::CheckAbsent(pb::Unit {}),
                Expected::WrittenAt(ts) => Wire::CheckWrittenAt(ts.get()),
                Expected::Value(value) => Wire::CheckValue(value.clone()),
            },
            Op::Value(Value { op, .. }) => {
                let encoded = Bytes::from(isotherm_codec::encode(&**op));
                if op.is_read_only() { Wire::ValueRead(encoded) } else { Wire::ValueWrite(encoded) }
            }
            Op::Add(add) => Wire::Add(pb::Add { by: add.by, min: add.min, max: add.max, expiry }),
            Op::Txn(_) => unreachable!("no constructor makes a step"),
        };
        pb::WriteOp { key: self.key().clone(), kind: Some(kind) }
    }
}
