//! Damaged log entries, messages and records of the log's state.

use crate::entry_codec::{
    AppendHead, StoredVoters, StreamFrame, decode_append, decode_entry, decode_frame,
    encode_append, encode_claimed, encode_entry, encode_notice,
};
use crate::group::{Head, Saved};
use crate::messages::{AppendEntriesResponse, VoteRequest};
use crate::network::CampaignOrder;
use crate::types::{
    AppendEntriesRequest, Command, Entry, EntryPayload, Host, LeaderId, LogId, Membership,
    SnapshotMeta, SnapshotResponse, StoredMembership, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, Vote, VoteResponse,
};
use bytes::Bytes;
use isotherm_codec as codec;
use isotherm_fuzz::{check_record, fuzz};
use std::collections::BTreeMap;

pub(crate) fn log_id(index: u64) -> LogId {
    LogId::new(LeaderId { term: 3, node_id: 2 }, index)
}

pub(crate) fn membership() -> Membership {
    let voters = vec![[1, 2, 3].into(), [2, 3, 4].into()];
    let hosts: BTreeMap<u64, Host> = (1..=5).map(|id| (id, Host(id + 10))).collect();
    Membership::new(voters, hosts).expect("all voters have hosts")
}

pub(crate) fn entries() -> Vec<Entry> {
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(Command::new(Bytes::from_static(b"a command"))),
        EntryPayload::Membership(membership()),
    ];
    (1..).zip(payloads).map(|(index, payload)| Entry { log_id: log_id(index), payload }).collect()
}

#[test]
fn damaged_log_entry_is_refused_or_read_the_same_again() {
    fuzz("log_entry", entries().iter().map(encode_entry), |input| {
        if let Ok(entry) = decode_entry(Bytes::copy_from_slice(input)) {
            assert_eq!(decode_entry(encode_entry(&entry)).expect("just encoded"), entry);
        }
    });
}

#[test]
fn damaged_frame_about_provisional_entries_is_refused_or_read_the_same_again() {
    let request = AppendEntriesRequest {
        vote: Vote::new_committed(3, 2),
        prev_log_id: None,
        entries: entries(),
        leader_commit: None,
    };
    let again = |frame: &Bytes| match decode_frame(frame).ok()? {
        StreamFrame::Request(claims, request) => Some(encode_claimed(&claims, &request)),
        StreamFrame::Notice(index) => Some(encode_notice(index)),
    };
    let frames = [encode_claimed(&["one".into(), "two".into()], &request), encode_notice(7)];
    assert!(frames.iter().all(|frame| again(frame).as_ref() == Some(frame)));
    fuzz("provisional_frame", frames, |input| {
        if let Some(encoded) = again(&Bytes::copy_from_slice(input)) {
            assert_eq!(again(&encoded), Some(encoded));
        }
    });
}

#[test]
fn damaged_append_request_is_refused_or_read_the_same_again() {
    let request = AppendEntriesRequest {
        vote: Vote::new_committed(3, 2),
        prev_log_id: Some(log_id(1)),
        entries: entries(),
        leader_commit: None,
    };
    fuzz("append_request", [encode_append(&request)], |input| {
        if let Ok(request) = decode_append(&Bytes::copy_from_slice(input)) {
            let encoded = encode_append(&request);
            let again = decode_append(&encoded).expect("just encoded");
            assert_eq!(again.entries, request.entries);
            assert_eq!(encode_append(&again), encoded);
        }
    });
}

#[test]
fn damaged_record_is_refused_or_read_the_same_again() {
    let (vote, last) = (Vote::new(4, 1), Some(log_id(7)));
    let last_membership = StoredMembership::new(last, membership());
    let meta = || SnapshotMeta { last_log_id: last, last_membership: last_membership.clone() };
    let samples = [
        codec::encode(&vote),
        codec::encode(&log_id(7)),
        codec::encode(&last),
        codec::encode(&AppendHead { vote, prev_log_id: last, leader_commit: None }),
        codec::encode(&VoteRequest::new(vote, last)),
        codec::encode(&VoteResponse::new(vote, last, true)),
        codec::encode(&AppendEntriesResponse::PartialSuccess(last)),
        codec::encode::<_, StreamAppendResult>(&Ok(last)),
        codec::encode(&TransferLeaderRequest::new(vote, 2, last)),
        codec::encode::<_, TransferLeaderResponse>(&Ok(())),
        codec::encode(&CampaignOrder { term: 3 }),
        codec::encode(&Head { vote, meta: meta(), state_bytes: 1 << 20 }),
        codec::encode(&Saved { meta: meta(), state: Bytes::from_static(b"a state") }),
    ];
    fuzz("raft_record", samples, |input| {
        check_record::<_, StoredVoters>(input);
        check_record::<_, AppendHead>(input);
        check_record::<_, Vote>(input);
        check_record::<_, LogId>(input);
        check_record::<_, Option<LogId>>(input);
        check_record::<_, VoteRequest>(input);
        check_record::<_, VoteResponse>(input);
        check_record::<_, AppendEntriesResponse>(input);
        check_record::<_, StreamAppendResult>(input);
        check_record::<_, TransferLeaderRequest>(input);
        check_record::<_, TransferLeaderResponse>(input);
        check_record::<_, SnapshotResponse>(input);
        check_record::<_, CampaignOrder>(input);
        check_record::<_, Head>(input);
        check_record::<_, Saved>(input);
    });
}
