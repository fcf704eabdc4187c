//! One write of a request.

use crate::ops::Op;
use crate::ops::stored_form::{Decoded, Logged};
use isotherm_types::request::Write;
use isotherm_types::{ClusterVersion, Key};
use serde::{Deserialize, Serialize, Serializer};

/// One write of a request. Its conditions are evaluated when the entry is applied, with the same result on
/// every replica.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Decoded")]
pub struct WriteOp {
    /// Position in the caller's batch, if the result is recorded separately from the rest of the request,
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

impl Serialize for WriteOp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Logged(self.number, &self.write).serialize(serializer)
    }
}

impl From<Decoded> for WriteOp {
    fn from(Decoded(number, write): Decoded) -> Self {
        Self { number, write }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::command::{Body, Envelope, WriteEntry, WriteRequest};
    use crate::ops::Value;
    use bytes::Bytes;
    use isotherm_types::{SessionId, Timestamp, WriteId};

    /// The bytes of an operation in a log entry, which are the last ones.
    fn stored(op: &WriteOp) -> Vec<u8> {
        let ts = Timestamp::ZERO;
        let session = SessionId::default();
        let id = WriteId { session, seq: 0, lowest_outstanding_seq: 0, issued_at: ts };
        let writes = vec![WriteRequest::new(id, [op.clone()])];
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

    /// Otherwise a range could refuse a batch that the client has cut to the limit.
    #[test]
    fn clients_and_ranges_agree_on_the_size_of_each_write() {
        for write in crate::fuzz_tests::writes() {
            let op = Op::from(write.clone());
            assert_eq!(op.size_bytes(), write.size_bytes(), "{op:?}");
            assert_eq!(op.may_return_value(), write.may_return_value(), "{op:?}");
        }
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
