//! Damaged records and payloads of requests between stores.

use crate::context::{Payload, Ping, decode_payload, encode_payload};
use crate::replica::{
    DedupRecord, DestroyPhase, InstallMarker, Preamble, SnapshotHeader, StagedSnapshot, Tombstone,
};
use crate::store::{CreationRecord, Refused, SleepOrders};
use isotherm_codec::{self as codec, Record};
use isotherm_fuzz::{check_record, fuzz};
use isotherm_raft::types::{SnapshotMeta, Vote};
use isotherm_rangestate::command::{OpResult, WriteOutcome};
use isotherm_rangestate::state::{
    AppliedState, BeforeMerges, CountedRows, DedupRow, EarliestDeadline, RangeStats, ReplicaState,
    SessionMemory,
};
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId, SessionId, Timestamp};
use serde::Serialize;
use serde::de::DeserializeOwned;

fn descriptor() -> RangeDescriptor {
    RangeDescriptor::first(RangeId(1), KeyRange::prefix(b"k"), &[NodeId(1), NodeId(2), NodeId(3)])
}

fn samples_of_records() -> Vec<Vec<u8>> {
    let ts = Timestamp(1 << 41);
    let state = ReplicaState::seed(descriptor(), ts, SessionMemory::default());
    let mut applied = state.applied;
    applied.memory.record(ts, 3, 60_000, 100, 2);
    applied.note_absorbed(RangeId(9));
    let header = SnapshotHeader { descriptor: descriptor(), applied: applied.clone() };
    let last_log_id = applied.log_id;
    let meta = SnapshotMeta { last_log_id, last_membership: applied.membership.clone() };
    let results = vec![OpResult::Put, OpResult::Incr { value: -5 }, OpResult::CasLost];
    let outcome = WriteOutcome { ts, index: 2, results };
    let row: DedupRow = vec![(SessionId { issuer: 1, number: 2 }, 3, outcome)];
    let dedup: Vec<DedupRecord> = vec![(RangeId(1), ts, codec::encode(&row))];
    let staged = StagedSnapshot {
        header: header.clone(),
        dir: "snapshots/in-1".into(),
        files: Vec::new(),
        dedup_files: vec!["snapshots/in-1/0".into()],
    };
    let marker = InstallMarker { old_span: Some(KeyRange::all()), staged, absorbed: Vec::new() };
    vec![
        codec::encode(&descriptor()),
        codec::encode(&applied),
        codec::encode(&row),
        codec::encode(&dedup),
        codec::encode(&marker),
        codec::encode(&Preamble { vote: Vote::new_committed(3, 1), meta, header }),
        codec::encode(&ts),
        codec::encode(&CountedRows { applied: applied.log_id, rows: 1000 }),
        codec::encode(&CreationRecord { descriptor: descriptor() }),
        codec::encode(&Tombstone { conf_ver: 4, phase: DestroyPhase::Erased }),
    ]
}

#[test]
fn damaged_record_is_refused_or_read_the_same_again() {
    fuzz("range_record", samples_of_records(), |input| {
        check_record::<_, RangeDescriptor>(input);
        check_record::<_, AppliedState>(input);
        check_record::<_, BeforeMerges>(input);
        check_record::<_, CountedRows>(input);
        check_record::<_, DedupRow>(input);
        check_record::<_, EarliestDeadline>(input);
        check_record::<_, RangeStats>(input);
        check_record::<_, Vec<DedupRecord>>(input);
        check_record::<_, InstallMarker>(input);
        check_record::<_, Preamble>(input);
        check_record::<_, CreationRecord>(input);
        check_record::<_, Tombstone>(input);
        if let Ok(applied) = AppliedState::decode(input) {
            let again = AppliedState::decode(&codec::encode(&applied)).expect("just encoded");
            assert_eq!(again, applied);
        }
    });
}

fn check_payload<Of, P>(input: &[u8])
where
    P: Payload + Record<Of> + Serialize + DeserializeOwned,
{
    let Ok(payload) = decode_payload::<P, Of>(input) else { return };
    let encoded = if codec::is_record(input) {
        codec::encode(&payload).into()
    } else {
        encode_payload(&payload)
    };
    let again: P = decode_payload(&encoded).expect("just encoded");
    assert_eq!(codec::encode(&again), codec::encode(&payload));
}

#[test]
fn damaged_payload_is_refused_or_read_the_same_again() {
    let creation = CreationRecord { descriptor: descriptor() };
    let orders: SleepOrders = codec::decode(&[1, 1, 1, 2, 3, 4, 5]).expect("one order");
    let refused: Refused = vec![0, 3];
    let ping = Ping { boot: 7, lag_us: 0 };
    let records = [
        codec::encode(&ping),
        codec::encode(&creation),
        codec::encode(&orders),
        codec::encode(&refused),
    ];
    let messages = [
        encode_payload(&ping),
        encode_payload(&creation),
        encode_payload(&orders),
        encode_payload(&refused),
    ];
    let samples = [records.map(bytes::Bytes::from), messages];
    fuzz("store_payload", samples.into_iter().flatten(), |input| {
        check_payload::<_, Ping>(input);
        check_payload::<_, CreationRecord>(input);
        check_payload::<_, SleepOrders>(input);
        check_payload::<_, Refused>(input);
    });
}
