//! One write of a request, and its form in the log.

use crate::ops::step::TxnStep;
use crate::ops::{
    Add, Cas, CasExpiring, CasRemove, Check, Delete, Get, Incr, IncrExpiring, Op, Put, PutExpiring,
    RemoveVersion, SetExpiry, Value,
};
use isotherm_types::request::Write;
use isotherm_types::{ClusterVersion, Key};
use serde::{Deserialize, Serialize, Serializer};

/// One write of a request. Its conditions are evaluated when the entry is applied, with the same result on
/// every replica.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "StoredOp<Numbered>")]
pub struct WriteOp {
    /// Position in the caller's batch, if the result is remembered separately from the rest of the request,
    /// because the caller gave the batch its own identity. Then all operations of the request have a number,
    /// in ascending order. Since [`ClusterVersion::NUMBERED_WRITES`].
    pub number: Option<u32>,
    /// What to write.
    pub write: Op,
}

impl From<Write> for WriteOp {
    #[inline]
    fn from(write: Write) -> Self {
        Self { number: None, write: write.into() }
    }
}

impl From<Op> for WriteOp {
    #[inline]
    fn from(write: Op) -> Self {
        Self { number: None, write }
    }
}

impl AsRef<Op> for WriteOp {
    #[inline]
    fn as_ref(&self) -> &Op {
        &self.write
    }
}

impl WriteOp {
    /// Key that the operation writes.
    #[inline]
    pub fn key(&self) -> &Key {
        self.write.key()
    }

    /// The oldest cluster version that supports this operation.
    pub(super) fn since(&self) -> ClusterVersion {
        let numbered = self.number.map(|_| ClusterVersion::NUMBERED_WRITES);
        self.write.since().max(numbered.unwrap_or_default())
    }
}

/// A [`WriteOp`] as the log stores it.
///
/// It is a type of its own because the log contains the numbers of the variants and the order of their
/// fields: these never change, and new variants are added at the end. [`Op`] cannot have this form, because
/// the log counts `Numbered` as one of the variants, and callers do not number their writes themselves.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum StoredOp<N> {
    Put(Put),
    Delete(Delete),
    Cas(Cas),
    Incr(Incr),
    CasRemove(CasRemove),
    RemoveVersion(RemoveVersion),
    Numbered(N),
    PutExpiring(PutExpiring),
    CasExpiring(CasExpiring),
    IncrExpiring(IncrExpiring),
    SetExpiry(SetExpiry),
    Get(Get),
    Check(Check),
    Add(Add),
    Txn(Box<TxnStep>),
    Value(Value),
}

/// The content of [`StoredOp::Numbered`]. It cannot contain another one: a damaged entry could otherwise nest
/// them until the stack overflows.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Numbered {
    number: u32,
    op: StoredOp<Never>,
}

/// Has no values.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum Never {}

impl<N> From<Op> for StoredOp<N> {
    fn from(write: Op) -> Self {
        match write {
            Op::Put(op) => Self::Put(op),
            Op::Delete(op) => Self::Delete(op),
            Op::Cas(op) => Self::Cas(op),
            Op::Incr(op) => Self::Incr(op),
            Op::CasRemove(op) => Self::CasRemove(op),
            Op::RemoveVersion(op) => Self::RemoveVersion(op),
            Op::PutExpiring(op) => Self::PutExpiring(op),
            Op::CasExpiring(op) => Self::CasExpiring(op),
            Op::IncrExpiring(op) => Self::IncrExpiring(op),
            Op::SetExpiry(op) => Self::SetExpiry(op),
            Op::Get(op) => Self::Get(op),
            Op::Check(op) => Self::Check(op),
            Op::Add(op) => Self::Add(op),
            Op::Txn(op) => Self::Txn(op),
            Op::Value(op) => Self::Value(op),
        }
    }
}

impl<N> StoredOp<N> {
    /// The write, or the content of `Numbered`.
    fn into_write(self) -> Result<Op, N> {
        Ok(match self {
            Self::Put(op) => Op::Put(op),
            Self::Delete(op) => Op::Delete(op),
            Self::Cas(op) => Op::Cas(op),
            Self::Incr(op) => Op::Incr(op),
            Self::CasRemove(op) => Op::CasRemove(op),
            Self::RemoveVersion(op) => Op::RemoveVersion(op),
            Self::PutExpiring(op) => Op::PutExpiring(op),
            Self::CasExpiring(op) => Op::CasExpiring(op),
            Self::IncrExpiring(op) => Op::IncrExpiring(op),
            Self::SetExpiry(op) => Op::SetExpiry(op),
            Self::Get(op) => Op::Get(op),
            Self::Check(op) => Op::Check(op),
            Self::Add(op) => Op::Add(op),
            Self::Txn(op) => Op::Txn(op),
            Self::Value(op) => Op::Value(op),
            Self::Numbered(numbered) => return Err(numbered),
        })
    }
}

impl Serialize for WriteOp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The same bytes as `StoredOp::Put`, without a clone of the most frequent operation.
        if let Self { number: None, write: Op::Put(put) } = self {
            return serializer.serialize_newtype_variant("StoredOp", 0, "Put", put);
        }
        StoredOp::<Numbered>::from(self.clone()).serialize(serializer)
    }
}

impl From<WriteOp> for StoredOp<Numbered> {
    fn from(WriteOp { number, write }: WriteOp) -> Self {
        match number {
            None => write.into(),
            Some(number) => Self::Numbered(Numbered { number, op: write.into() }),
        }
    }
}

impl From<StoredOp<Numbered>> for WriteOp {
    fn from(op: StoredOp<Numbered>) -> Self {
        op.into_write().map(Self::from).unwrap_or_else(|Numbered { number, op }| {
            let write = op.into_write().unwrap_or_else(|never| match never {});
            Self { number: Some(number), write }
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::command::{Body, Envelope, WriteEntry, WriteRequest};
    use bytes::Bytes;
    use isotherm_types::{SessionId, Timestamp, WriteId};

    /// The bytes of an operation in a log entry, which are the last ones.
    fn stored(op: &WriteOp) -> Vec<u8> {
        let ts = Timestamp::ZERO;
        let session = SessionId::default();
        let id = WriteId { session, seq: 0, lowest_outstanding_seq: 0, issued_at: ts };
        let writes = vec![WriteRequest { id, ops: vec![op.clone()] }];
        let envelope = Envelope {
            apply_version: ClusterVersion(0),
            range_version: 0,
            ts,
            closed_ts: ts,
            flags: 0,
            body: Body::Writes(WriteEntry { writes }),
        };
        let bytes = envelope.encode();
        assert_eq!(Envelope::decode(&bytes).unwrap(), envelope);
        // Before it are the version of the codec, five numbers, the kind of the entry, the number of requests,
        // five numbers, and the number of operations.
        bytes[14..].to_vec()
    }

    #[test]
    fn operations_in_the_log_keep_their_bytes() {
        let (key, ts) = (Key::from("k"), Timestamp(9));
        let expected = Some(Bytes::from("x"));
        let cas = Write::Cas { key: key.clone(), expected: expected.clone(), value: "v".into() };
        let cas_remove = Write::CasRemove { key: key.clone(), expected };
        let plain = |write: Write| stored(&write.into());
        assert_eq!(plain(Write::put("k", "v")), [0, 1, b'k', 1, b'v']);
        assert_eq!(plain(Write::delete("k")), [1, 1, b'k']);
        assert_eq!(plain(cas), [2, 1, b'k', 1, 1, b'x', 1, b'v']);
        assert_eq!(plain(Write::incr("k", -2)), [3, 1, b'k', 3]);
        assert_eq!(plain(cas_remove), [4, 1, b'k', 1, 1, b'x']);
        assert_eq!(plain(Write::RemoveVersion { key, ts }), [5, 1, b'k', 9]);
        let numbered = WriteOp { number: Some(7), write: Write::delete("k").into() };
        assert_eq!(stored(&numbered), [6, 7, 1, 1, b'k']);
        let op = Box::new(isotherm_values::ValueOp::Incr(-2));
        assert_eq!(stored(&Op::Value(Value { key: "k".into(), op }).into()), [15, 1, b'k', 12, 3]);
    }
}
