//! Decodes an entry with one large request, and leaves the values of its puts and compare-and-sets in the entry.
//!
//! Each such value keeps the whole entry in memory. So whatever outlasts the apply of the entry has to copy it, or to drop it.

use super::peek::Head;
use super::{Body, Envelope, EnvelopeError, WriteEntry, WriteOp, WriteRequest};
use crate::ops::{Cas, Op, Put};
use bytes::Bytes;
use isotherm_codec as codec;
use isotherm_types::WriteId;
use isotherm_types::limits::BATCH_OPS_MAX;
use serde::de::DeserializeOwned;

/// Only a request with at least this many bytes of keys and values shares them with its entry.
pub const SHARING_BYTES_MIN: usize = 4 << 20;

impl Envelope {
    /// As [`Self::decode`], but the values of a request of at least [`SHARING_BYTES_MIN`] can be slices of `bytes`.
    pub fn decode_sharing(bytes: &Bytes) -> Result<Self, EnvelopeError> {
        decode_large(bytes).map_or_else(|| Self::decode(bytes), Self::if_known)
    }
}

/// `None` if `entry` has anything but one large request, or is malformed.
fn decode_large(entry: &Bytes) -> Option<Envelope> {
    if entry.len() < SHARING_BYTES_MIN || !codec::is_record(entry) {
        return None;
    }
    let mut rest = &entry[1..];
    let (apply_version, range_version, ts, closed_ts, flags, 0) = next::<Head>(&mut rest)? else {
        return None;
    };
    let (1, id, count) = next::<(u64, WriteId, u64)>(&mut rest)? else { return None };
    let mut ops = Vec::with_capacity(count.min(BATCH_OPS_MAX as u64) as usize);
    for _ in 0..count {
        let mut op: WriteOp = next(&mut rest)?;
        share(&mut op.write, entry, entry.len() - rest.len());
        ops.push(op);
    }
    let request = WriteRequest::new(id, ops);
    if !rest.is_empty() || request.size_bytes() < SHARING_BYTES_MIN {
        return None;
    }
    let body = Body::Writes(WriteEntry { writes: vec![request] });
    Some(Envelope { apply_version, range_version, ts, closed_ts, flags, body })
}

fn next<T: DeserializeOwned>(rest: &mut &[u8]) -> Option<T> {
    let (value, used) = codec::decode_prefix(rest, usize::MAX).ok()?;
    *rest = &rest[used..];
    Some(value)
}

/// Replaces the value of `op`, whose encoding in `entry` ends at `end`, by the same bytes of the entry.
fn share(op: &mut Op, entry: &Bytes, end: usize) {
    let (Op::Put(Put { value, expiry, .. }) | Op::Cas(Cas { value, expiry, .. })) = op else {
        return;
    };
    // Only the expiry follows the value.
    let mut after = Vec::new();
    if let Some(expiry) = expiry {
        codec::append(&*expiry, &mut after);
    }
    let end = end - after.len();
    let shared = entry.slice(end - value.len()..end);
    if shared == *value {
        *value = shared;
    }
}

/// Gives `op` its own copy of a value that it may share with its entry.
pub(crate) fn detach(op: &mut Op) {
    if let Op::Put(Put { value, .. }) | Op::Cas(Cas { value, .. }) = op {
        *value = Bytes::copy_from_slice(value);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::request::Write;
    use isotherm_types::{ClusterVersion, Expiry, Key, SessionId, Timestamp};

    /// An entry whose requests have four values of `bytes` each.
    fn envelope(requests: usize, bytes: usize) -> Envelope {
        let (ts, key) = (Timestamp(1 << 50), Key::from("k"));
        let mut ops = vec![Op::from(Write::delete("k"))];
        for expiry in [None, Some(Expiry::AfterMs(70_000))] {
            let value = Bytes::from_iter((0..bytes).map(|at| at as u8));
            ops.push(Op::Put(Put { key: key.clone(), value: value.clone(), expiry }));
            ops.push(Op::Cas(Cas { key: key.clone(), expected: Some("x".into()), value, expiry }));
        }
        let session = SessionId::default();
        let id = WriteId { session, seq: 300, lowest_outstanding_seq: 0, issued_at: ts };
        let mut request = WriteRequest::new(id, ops);
        request.ops[1].number = Some(7);
        let body = Body::Writes(WriteEntry { writes: vec![request; requests] });
        let apply_version = ClusterVersion::CURRENT;
        Envelope { apply_version, range_version: 3, ts, closed_ts: ts, flags: 0, body }
    }

    #[test]
    fn only_one_large_request_shares_its_values_with_the_entry() {
        let quarter = SHARING_BYTES_MIN / 4;
        for (requests, bytes, expected) in [(1, quarter, 4), (1, quarter / 2, 0), (2, quarter, 0)] {
            let original = envelope(requests, bytes);
            let entry = original.encode();
            let decoded = Envelope::decode_sharing(&entry).unwrap();
            assert!(decoded == original);
            let Body::Writes(WriteEntry { mut writes }) = decoded.body else { unreachable!() };
            let is_shared = |op: &&WriteOp| match &op.write {
                Op::Put(Put { value, .. }) | Op::Cas(Cas { value, .. }) => {
                    entry.as_ptr_range().contains(&value.as_ptr())
                }
                _ => false,
            };
            assert_eq!(writes[0].ops.iter().filter(is_shared).count(), expected);
            writes[0].ops.iter_mut().for_each(|op| detach(&mut op.write));
            assert_eq!(writes[0].ops.iter().filter(is_shared).count(), 0);
        }
    }

    #[test]
    fn large_entry_is_refused_if_it_is_cut_off_too_long_or_unknown() {
        let original = envelope(1, SHARING_BYTES_MIN / 4);
        let entry = original.encode();
        let longer = Bytes::from([&entry[..], &[0][..]].concat());
        let unknown = Envelope { flags: 1, ..original }.encode();
        for bad in [entry.slice(..entry.len() - 1), longer, unknown] {
            assert!(Envelope::decode_sharing(&bad).is_err());
        }
    }
}
