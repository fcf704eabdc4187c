//! Damaged log entries.

use crate::command::{
    Absorb, Body, Envelope, Fence, Freeze, OpResult, Split, SplitChild, Thaw, WriteEntry, WriteOp,
    WriteOutcome, WriteRequest,
};
use crate::state::DedupRow;
use crate::tests::parse;
use isotherm_codec as codec;
use isotherm_fuzz::fuzz;
use isotherm_types::request::Write;
use isotherm_types::{
    ClusterVersion, KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId, ReplicaId, SessionId,
    Timestamp, WriteId,
};

fn descriptor() -> RangeDescriptor {
    RangeDescriptor::first(RangeId(1), KeyRange::prefix(b"k"), &[NodeId(1), NodeId(2), NodeId(3)])
}

/// One write of each kind.
pub(crate) fn writes() -> Vec<Write> {
    let (key, ts) = (bytes::Bytes::from("k"), Timestamp(9));
    let expected = Some(bytes::Bytes::from("old"));
    vec![
        Write::put("k", "value"),
        Write::delete("k"),
        Write::incr("k", -2),
        Write::Cas { key: key.clone(), expected: expected.clone(), value: "v".into() },
        Write::CasRemove { key: key.clone(), expected },
        Write::RemoveVersion { key, ts },
    ]
}

fn bodies() -> Vec<Body> {
    let (epoch, into_epoch) = (RangeEpoch { version: 3, conf_ver: 2 }, RangeEpoch::FIRST);
    let (into, right, ts) = (RangeId(4), descriptor(), Timestamp(1 << 40));
    let id = WriteId {
        session: SessionId { issuer: 7, number: 8 },
        seq: 9,
        lowest_outstanding_seq: 5,
        issued_at: ts,
    };
    let numbered = |(n, write): (u32, Write)| WriteOp { number: Some(n), write: write.into() };
    let mut requests = vec![
        WriteRequest::new(id, writes()),
        WriteRequest::new(id, (0..).zip(writes()).map(numbered)),
    ];
    let steps = "prepare 1 add a 1 min=0 ttl=5 , check b = 1 | commit 1 get a , expire a with b | abort 1 failed=0 \
                 | resolve 1 at=5 a want 0 | forget 1 | sweep a | remove 3 a b | cas a 1 2 until=9 | HDEL a f , SET a 1 ttl=5";
    requests.extend(parse::requests(&steps.split(' ').collect::<Vec<_>>(), ts));
    let children = vec![SplitChild { range: into, replicas: [1, 2, 3].map(ReplicaId).into() }];
    vec![
        Body::Writes(WriteEntry { writes: requests }),
        Body::Split(Split { epoch, keys: vec!["kk".into()], children }),
        Body::Checksum,
        Body::Freeze(Freeze { epoch, into, into_epoch }),
        Body::Thaw(Thaw { epoch, into, into_epoch }),
        Body::Fence(Fence { epoch, right: right.id }),
        Body::Absorb(Absorb { epoch, right, frozen_ts: ts }),
        Body::Raise(ClusterVersion::CURRENT),
    ]
}

#[test]
fn damaged_command_is_refused_or_read_the_same_again() {
    let apply_version = ClusterVersion::FIRST;
    let (ts, closed_ts) = (Timestamp(1 << 41), Timestamp::ZERO);
    let envelope =
        |body| Envelope { apply_version, range_version: 3, ts, closed_ts, flags: 0, body };
    let samples = bodies().into_iter().map(|body| envelope(body).encode());
    fuzz("range_command", samples, |input| {
        if let Ok(envelope) = Envelope::decode(input) {
            assert_eq!(Envelope::decode(&envelope.encode()).expect("just encoded"), envelope);
        }
    });
}

/// Replaces the end of `valid` by `nested` many times, followed by the last `kept` bytes.
fn nested(valid: &[u8], nested: [u8; 2], kept: usize) -> Vec<u8> {
    let (start, end) = valid.split_at(valid.len() - kept);
    [start, &nested.repeat(1 << 20), end].concat()
}

#[test]
fn nested_operations_and_results_are_refused_without_an_overflow_of_the_stack() {
    let write = WriteOp { number: Some(7), write: Write::delete("k").into() };
    let (ts, apply_version) = (Timestamp(1), ClusterVersion::FIRST);
    let session = SessionId::default();
    let id = WriteId { session, seq: 1, lowest_outstanding_seq: 0, issued_at: ts };
    let body = Body::Writes(WriteEntry { writes: vec![WriteRequest::new(id, [write])] });
    let envelope =
        Envelope { apply_version, range_version: 1, ts, closed_ts: ts, flags: 0, body }.encode();
    assert_eq!(envelope[envelope.len() - 5..], [6, 7, 1, 1, b'k'], "number 7 and a delete of `k`");
    assert!(Envelope::decode(&nested(&envelope, [6, 7], 3)).is_err());

    let outcome = WriteOutcome { ts, index: 0, results: vec![OpResult::Put] };
    let row: DedupRow = vec![(SessionId::default(), 1, outcome)];
    let row = codec::encode(&row);
    assert_eq!(row[row.len() - 2..], [1, 0], "one result, of a put");
    // The numbers of the results that contain others, which are never stored.
    for number in [12, 13] {
        assert!(codec::decode::<DedupRow, _>(&nested(&row, [number, 7], 1)).is_err());
    }
}
