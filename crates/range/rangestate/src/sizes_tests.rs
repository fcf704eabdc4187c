//! The largest log entries and results. Descriptors and applied states are measured with the snapshots that contain
//! them, in `crates/range/rangestore/src/sizes_tests.rs`.

use super::*;
use crate::command::{
    Body, OpResult, Split, SplitChild, WriteEntry, WriteOp, WriteOutcome, WriteRequest,
};
use crate::ops::{Cas, Op};
use isotherm_codec::{self as codec, Record};
use isotherm_types::{
    ClusterVersion, Expiry, RangeEpoch, RangeId, ReplicaId, SessionId, Timestamp, WriteId,
};

const MAX: u64 = u64::MAX;

fn request(ops: Vec<WriteOp>) -> WriteRequest {
    let session = SessionId { issuer: MAX, number: MAX };
    let id = WriteId { session, seq: MAX, lowest_outstanding_seq: MAX, issued_at: Timestamp(MAX) };
    WriteRequest::new(id, ops)
}

fn envelope(body: Body) -> Envelope {
    Envelope {
        apply_version: ClusterVersion(u16::MAX),
        range_version: MAX,
        ts: Timestamp(MAX),
        closed_ts: Timestamp(MAX),
        flags: u32::MAX,
        body,
    }
}

fn outcome(ops: usize) -> WriteOutcome {
    let current = Some(bytes::Bytes::from(vec![7; 32]));
    let mut results = vec![OpResult::Cas { applied: false, current }; ops];
    results.push(OpResult::Digest(u32::MAX));
    WriteOutcome { ts: Timestamp(MAX), index: u32::MAX, results }
}

#[test]
fn largest_dedup_records_are_read() {
    let size = |row: DedupRow| {
        let bytes = codec::encode(&row);
        assert!(codec::decode::<DedupRow, _>(&bytes).is_ok());
        bytes.len()
    };
    // A numbered batch is the largest: a request that is recorded as a whole takes less.
    let session = SessionId { issuer: MAX, number: MAX };
    assert_eq!(size(vec![(session, MAX, outcome(1)); BATCH_OPS_MAX]), DEDUP_ROW);
    assert!(size(vec![(session, MAX, outcome(BATCH_OPS_MAX))]) <= DEDUP_ROW);
}

#[test]
fn largest_writes_and_splits_fit_into_an_entry() {
    let size = REQUEST_BYTES_MAX / BATCH_OPS_MAX;
    let key = bytes::Bytes::from(vec![1; 255]);
    let expected = Some(bytes::Bytes::from(vec![2; size - 255 - 1]));
    let (value, expiry) = (bytes::Bytes::from(vec![3; 1]), Expiry::At(Timestamp(MAX)));
    let write = Op::Cas(Cas { key, expected, value, expiry: Some(expiry) });
    let op = WriteOp { number: Some(u32::MAX), write };
    let many = request(vec![op; BATCH_OPS_MAX]);
    assert_eq!(many.size_bytes(), REQUEST_BYTES_MAX);
    let many = envelope(Body::Writes(WriteEntry { writes: vec![many] }));
    let largest = many.encode().len();
    let max = <Envelope as Record<RangestateRecords>>::BYTES_MAX;
    assert!(largest <= max && largest > max - max / 50, "{largest} of {max}");
    let replicas: Vec<_> = (0..REPLICAS_MAX as u64).map(|n| ReplicaId(MAX - n)).collect();
    let split = Split {
        epoch: RangeEpoch { version: MAX, conf_ver: MAX },
        keys: vec![vec![1; KEY_BYTES_MAX].into(); SPLIT_KEYS_MAX],
        children: vec![SplitChild { range: RangeId(MAX), replicas }; SPLIT_KEYS_MAX],
    };
    assert!(envelope(Body::Split(split)).encode().len() <= max);
}
