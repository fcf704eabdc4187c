//! The bytes that release 3 sends and stores. The codec is positional, so a new field in a type of openraft would change
//! them, and older processes could not read them.
#![allow(clippy::unwrap_used)]

use crate::entry_codec::{RaftRecords, decode_append, encode_append, encode_message};
use crate::fuzz_tests::{entries, log_id, membership};
use crate::group::{Head, Saved};
use crate::messages::{AppendEntriesResponse, VoteRequest};
use crate::network::CampaignOrder;
use crate::types::{
    AppendEntriesRequest, SnapshotMeta, SnapshotResponse, StoredMembership, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, Vote, VoteResponse,
};
use bytes::Bytes;
use isotherm_codec::{self as codec, Record};
use openraft::raft::{StreamAppendError, TransferLeaderError};
use serde::Serialize;
use serde::de::DeserializeOwned;

#[track_caller]
fn assert_bytes(bytes: &[u8], released: &str) {
    let digits: Vec<_> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(digits.concat(), released.replace(' ', ""));
}

/// Checks that `record` is written as the `released` bytes, and that these are read without a loss.
#[track_caller]
fn check<T: Record<RaftRecords> + Serialize + DeserializeOwned>(record: T, released: &str) {
    let bytes = codec::encode(&record);
    assert_bytes(&bytes, released);
    assert_bytes(&codec::encode(&codec::decode::<T, _>(&bytes).unwrap()), released);
}

#[test]
fn raft_messages_keep_their_bytes() {
    let (vote, last) = (Vote::new(4, 1), Some(log_id(7)));
    let request = VoteRequest::new(vote, last);
    assert_bytes(&encode_message(&request), "01 01 040100 01030207 00");
    check(VoteRequest::from(request.into_raft(None)), "01 040100 01030207 00");
    let leader = Vote::new_committed(3, 2);
    check(VoteRequest::from(request.into_raft(Some(leader))), "01 040100 01030207 01");
    check(VoteResponse::new(vote, last, true), "01 040100 01 01030207");
    check(VoteResponse::new(leader, None, false), "01 030201 00 00");

    check(AppendEntriesResponse::Success, "01 00");
    check(AppendEntriesResponse::PartialSuccess(last), "01 01 01030207");
    check(AppendEntriesResponse::Conflict, "01 02");
    check(AppendEntriesResponse::HigherVote(vote), "01 03 040100");
    check::<StreamAppendResult>(Ok(last), "01 00 01030207");
    check::<StreamAppendResult>(Err(StreamAppendError::Conflict(log_id(7))), "01 01 00 030207");
    check::<StreamAppendResult>(Err(StreamAppendError::HigherVote(vote)), "01 01 01 040100");

    check(TransferLeaderRequest::new(vote, 2, last), "01 040100 02 01030207");
    check::<TransferLeaderResponse>(Ok(()), "01 00");
    let changed = TransferLeaderError::VoteChanged { expected: leader, actual: vote };
    check::<TransferLeaderResponse>(Err(changed), "01 01 00 030201 040100");
    let behind = TransferLeaderError::LogNotFlushed { expected: last, actual: None };
    check::<TransferLeaderResponse>(Err(behind), "01 01 01 01030207 00");
    check(CampaignOrder { term: 3 }, "01 03");
    check(SnapshotResponse::new(vote), "01 040100");
}

#[test]
fn append_requests_and_their_entries_keep_their_bytes() {
    const RELEASED: &str = "01 00000009 01 030201 01030201 00 \
        0000001a 0100 0000000000000003 0000000000000002 0000000000000001 \
        00000023 0101 0000000000000003 0000000000000002 0000000000000002 6120636f6d6d616e64 \
        0000002f 0102 0000000000000003 0000000000000002 0000000000000003 \
        01 02 03010203 03020304 05010b020c030d040e050f";
    let bytes = encode_append(&AppendEntriesRequest {
        vote: Vote::new_committed(3, 2),
        prev_log_id: Some(log_id(1)),
        entries: entries(),
        leader_commit: None,
    });
    assert_bytes(&bytes, RELEASED);
    assert_bytes(&encode_append(&decode_append(&bytes).unwrap()), RELEASED);
}

#[test]
fn votes_log_ids_and_snapshots_keep_their_bytes() {
    const META: &str = "01030207 01030207 02 03010203 03020304 05010b020c030d040e050f 00";
    let (vote, last) = (Vote::new(4, 1), Some(log_id(7)));
    check(vote, "01 040100");
    check(log_id(7), "01 030207");
    check(last, "01 01030207");
    let last_membership = StoredMembership::new(last, membership());
    let meta = SnapshotMeta { last_log_id: last, last_membership };
    let head = Head { vote, meta: meta.clone(), state_bytes: 1 << 20 };
    check(head, &format!("01 040100 {META} fc00001000"));
    let saved = Saved { meta, state: Bytes::from_static(b"a state") };
    check(saved, &format!("01 {META} 07 61207374617465"));
}
