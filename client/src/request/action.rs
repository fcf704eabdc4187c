//! Actions: the operations of transactions, and writes with a deadline.

use crate::limits::check_key;
use crate::{ClientError, ErrorKind, SizeLimit};
use bytes::Bytes;
use isotherm_proto::internal as pb;
use isotherm_types::limits::TTL_MS_MAX;
use isotherm_types::request::Write;
use isotherm_types::{Expiry, Key, Timestamp};
use isotherm_values::ValueOp;
use std::time::Duration;

/// One operation on one key, for [`crate::Client::transact`] and [`crate::Client::execute`]. Every [`Write`] converts
/// into one.
///
/// The checks and [`Action::add`] are *guards*: if one fails, its transaction writes nothing. A modifier that does not
/// fit its action makes the call that sends it fail with [`ErrorKind::Invalid`].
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
    pub(super) kind: Kind,
    pub(super) expiry: Option<Expiry>,
    /// Why a modifier did not fit.
    misuse: Option<&'static str>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Kind {
    Write(Write),
    /// Replaces the deadline by the `expiry` of the action, or removes it.
    SetExpiry(Key),
    Get(Key),
    CheckAbsent(Key),
    CheckWrittenAt(Key, Timestamp),
    CheckValue(Key, Bytes),
    Value(Key, Box<ValueOp>),
    Add {
        key: Key,
        by: i64,
        min: Option<i64>,
        max: Option<i64>,
    },
}

impl From<Write> for Action {
    fn from(write: Write) -> Self {
        Self::new(Kind::Write(write))
    }
}

/// Rounds up, so that a row never expires early.
fn after(ttl: Duration) -> Expiry {
    Expiry::AfterMs(u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX))
}

impl Action {
    fn new(kind: Kind) -> Self {
        Self { kind, expiry: None, misuse: None }
    }

    /// Sets `key` to `value`, and removes its deadline.
    pub fn put(key: impl Into<Key>, value: impl Into<Bytes>) -> Self {
        Write::put(key, value).into()
    }

    /// Removes `key`.
    pub fn delete(key: impl Into<Key>) -> Self {
        Write::delete(key).into()
    }

    /// Adds `by` to the decimal integer under `key`. Unlike [`Action::add`], a failure does not cancel the transaction.
    pub fn incr(key: impl Into<Key>, by: i64) -> Self {
        Write::incr(key, by).into()
    }

    /// Reads `key`, as the earlier actions of the transaction have left it.
    pub fn get(key: impl Into<Key>) -> Self {
        Self::new(Kind::Get(key.into()))
    }

    /// A guard: `key` does not exist.
    pub fn check_absent(key: impl Into<Key>) -> Self {
        Self::new(Kind::CheckAbsent(key.into()))
    }

    /// A guard: `key` exists, and was last written at `ts`.
    pub fn check_written_at(key: impl Into<Key>, ts: Timestamp) -> Self {
        Self::new(Kind::CheckWrittenAt(key.into(), ts))
    }

    /// A guard: `key` has `value`.
    pub fn check_value(key: impl Into<Key>, value: impl Into<Bytes>) -> Self {
        Self::new(Kind::CheckValue(key.into(), value.into()))
    }

    /// Adds `by` to the decimal integer under `key`; an absent key counts as 0. A guard: the sum fits into 64 bits, and
    /// respects [`Action::min`] and [`Action::max`]. Adds to one key run concurrently unless it is near a bound.
    pub fn add(key: impl Into<Key>, by: i64) -> Self {
        Self::new(Kind::Add { key: key.into(), by, min: None, max: None })
    }

    /// Lets `key` expire after `ttl`, if it exists.
    pub fn expire(key: impl Into<Key>, ttl: Duration) -> Self {
        Self { expiry: Some(after(ttl)), ..Self::persist(key) }
    }

    /// Lets `key` expire at `at`, if it exists. A deadline in the past removes it.
    pub fn expire_at(key: impl Into<Key>, at: Timestamp) -> Self {
        Self { expiry: Some(Expiry::At(at)), ..Self::persist(key) }
    }

    /// Removes the deadline of `key`.
    pub fn persist(key: impl Into<Key>) -> Self {
        Self::new(Kind::SetExpiry(key.into()))
    }

    /// An operation of the Redis front end, and no part of the stable API. One that only reads needs a transaction.
    #[doc(hidden)]
    pub fn value_op(key: impl Into<Key>, op: ValueOp) -> Self {
        Self::new(Kind::Value(key.into(), Box::new(op)))
    }

    /// The smallest sum that an [`Action::add`] allows.
    pub fn min(mut self, bound: i64) -> Self {
        match &mut self.kind {
            Kind::Add { min, .. } => *min = Some(bound),
            _ => self.misuse = Some("only an add can have a minimum"),
        }
        self
    }

    /// The largest sum that an [`Action::add`] allows.
    pub fn max(mut self, bound: i64) -> Self {
        match &mut self.kind {
            Kind::Add { max, .. } => *max = Some(bound),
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

    fn expiring(mut self, expiry: Expiry) -> Self {
        match self.kind {
            Kind::Write(Write::Put { .. } | Write::Cas { .. } | Write::Incr { .. })
            | Kind::Add { .. } => self.expiry = Some(expiry),
            _ => {
                let why = "only a put, a compare-and-set, an increment or an add can have a TTL";
                self.misuse = Some(why);
            }
        }
        self
    }

    /// The key of the action.
    pub fn key(&self) -> &Key {
        match &self.kind {
            Kind::Write(write) => write.key(),
            Kind::SetExpiry(key)
            | Kind::Get(key)
            | Kind::CheckAbsent(key)
            | Kind::CheckWrittenAt(key, _)
            | Kind::CheckValue(key, _)
            | Kind::Value(key, _)
            | Kind::Add { key, .. } => key,
        }
    }

    /// Whether it is a get or a check.
    pub fn is_read_only(&self) -> bool {
        match &self.kind {
            Kind::Value(_, op) => op.is_read_only(),
            kind => !matches!(kind, Kind::Write(_) | Kind::SetExpiry(_) | Kind::Add { .. }),
        }
    }

    /// Bytes of key and values together, by which batches and transactions are limited.
    pub fn size_bytes(&self) -> usize {
        match &self.kind {
            Kind::Write(write) => write.size_bytes(),
            Kind::SetExpiry(key) | Kind::Get(key) | Kind::CheckAbsent(key) => key.len(),
            Kind::CheckWrittenAt(key, _) | Kind::Add { key, .. } => key.len() + 8,
            Kind::CheckValue(key, value) => key.len() + value.len(),
            Kind::Value(key, op) => key.len() + op.argument_bytes(),
        }
    }

    /// Checks sizes, modifiers and the TTL without sending anything. Every call that sends an action does this first.
    pub fn validate(&self) -> Result<(), ClientError> {
        let invalid = |why: &str| Err(ClientError::new(ErrorKind::Invalid, why));
        check_key(self.key())?;
        match &self.kind {
            Kind::Write(Write::Put { value, .. } | Write::Cas { value, .. })
            | Kind::CheckValue(_, value) => SizeLimit::ValueBytes.check(value.len())?,
            Kind::Add { min: Some(min), max: Some(max), .. } if min > max => {
                return invalid(&format!("the minimum {min} is above the maximum {max}"));
            }
            Kind::Value(_, op) => {
                op.validate().map_err(|why| ClientError::new(ErrorKind::Invalid, why))?
            }
            _ => {}
        }
        match self.expiry {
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
        let expiry = self.expiry.map(pb::Expiry::from);
        let kind = match &self.kind {
            Kind::Write(Write::Put { value, .. }) if expiry.is_some() => {
                Wire::PutExpiring(pb::PutExpiring { value: value.clone(), expiry })
            }
            Kind::Write(Write::Cas { expected, value, .. }) if expiry.is_some() => {
                let (expected, value) = (expected.clone(), value.clone());
                Wire::CasExpiring(Box::new(pb::CasExpiring { expected, value, expiry }))
            }
            Kind::Write(Write::Incr { by, .. }) if expiry.is_some() => {
                Wire::IncrExpiring(pb::IncrExpiring { by: *by, expiry })
            }
            Kind::Write(write) => return write.into(),
            Kind::SetExpiry(_) => expiry.map_or(Wire::Persist(pb::Unit {}), Wire::Expire),
            Kind::Get(_) => Wire::Get(pb::Unit {}),
            Kind::CheckAbsent(_) => Wire::CheckAbsent(pb::Unit {}),
            Kind::CheckWrittenAt(_, ts) => Wire::CheckWrittenAt(ts.get()),
            Kind::CheckValue(_, value) => Wire::CheckValue(value.clone()),
            Kind::Value(_, op) => {
                let encoded = Bytes::from(isotherm_codec::encode(&**op));
                if op.is_read_only() { Wire::ValueRead(encoded) } else { Wire::ValueWrite(encoded) }
            }
            Kind::Add { by, min, max, .. } => {
                Wire::Add(pb::Add { by: *by, min: *min, max: *max, expiry })
            }
        };
        pb::WriteOp { key: self.key().clone(), kind: Some(kind) }
    }
}
