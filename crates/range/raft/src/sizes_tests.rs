#![allow(clippy::unwrap_used)]
use super::*;
use crate::types::{Host, LeaderId, Membership, SnapshotMeta, StoredMembership};
use isotherm_codec as codec;
use isotherm_codec::Record;
use isotherm_types::sizes::{SizeRow, with_rows};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn sizes_document_matches_the_records() {
    let row = |(name, bytes_max, why): &(&str, usize, &str)| SizeRow {
        name: (*name).to_owned(),
        bytes_max: *bytes_max,
        why: (*why).to_owned(),
    };
    let rows: Vec<_> = RECORDS.iter().map(row).collect();
    let path = std::env::var("CARGO_MANIFEST_DIR").unwrap() + "/../../../docs/sizes.md";
    let document = std::fs::read_to_string(&path).unwrap();
    let wanted = with_rows(&document, "crates/range/raft", &rows).unwrap();
    if std::env::var_os("WRITE_SIZES").is_some() {
        std::fs::write(path, wanted).unwrap();
    } else {
        assert!(document == wanted, "run this test with WRITE_SIZES=1");
    }
}

const MAX: u64 = u64::MAX;

fn log_id() -> LogId {
    LogId::new(LeaderId { term: MAX, node_id: MAX }, MAX)
}

fn vote() -> Vote {
    Vote::new_committed(MAX, MAX)
}

fn ids() -> impl Iterator<Item = u64> {
    (0..REPLICAS_MAX as u64).map(|n| MAX - n)
}

fn voters() -> StoredVoters {
    let set: BTreeSet<u64> = ids().collect();
    (vec![set.clone(), set], ids().map(|id| (id, Host(id))).collect::<BTreeMap<_, _>>())
}

fn membership() -> StoredMembership {
    let (sets, hosts) = voters();
    StoredMembership::new(Some(log_id()), Membership::new(sets, hosts).unwrap())
}

fn snapshot_meta() -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(log_id()), last_membership: membership() }
}

/// Checks that `largest` can be read and that more than the maximum of bytes are refused. With `is_exact`,
/// `largest` has exactly the maximum size.
fn check<T>(largest: &T, is_exact: bool)
where
    T: Record<RaftRecords> + Serialize + DeserializeOwned,
{
    let (name, max) = (T::NAME, T::BYTES_MAX);
    let bytes = codec::encode(largest);
    assert!(bytes.len() <= max, "{name}: {} bytes and {max} at most", bytes.len());
    if is_exact {
        assert_eq!(bytes.len(), max, "{name}");
    }
    assert!(codec::decode::<T, _>(&bytes).is_ok(), "{name}: the largest value cannot be read");
    if T::READ_BYTES_MAX < usize::MAX {
        let mut more = bytes;
        more.resize(T::READ_BYTES_MAX + 1, 0);
        let refused = codec::decode::<T, _>(&more).err().unwrap().to_string();
        assert!(refused.contains("at most"), "{name}: {refused}");
    }
}

#[test]
fn largest_records_are_read_and_one_more_byte_is_refused() {
    check(&vote(), true);
    check(&log_id(), true);
    check(&Some(log_id()), true);
    check(&voters(), true);
    let head =
        AppendHead { vote: vote(), prev_log_id: Some(log_id()), leader_commit: Some(log_id()) };
    check(&head, true);
    check(&VoteRequest::new(vote(), Some(log_id())), true);
    check(&VoteResponse::new(vote(), Some(log_id()), true), true);
    check(&AppendEntriesResponse::PartialSuccess(Some(log_id())), true);
    check::<StreamAppendResult>(&Ok(Some(log_id())), true);
    check(&TransferLeaderRequest::new(vote(), MAX, Some(log_id())), true);
    check::<TransferLeaderResponse>(&Ok(()), false);
    check(&SnapshotResponse::new(vote()), true);
    check(&CampaignOrder { term: MAX }, true);
    // The record without the bytes of the state.
    let saved = Saved { meta: snapshot_meta(), state: bytes::Bytes::new() };
    let framing = <Saved as Record<RaftRecords>>::BYTES_MAX - sized_bytes(STATE_BYTES_MAX) + 1;
    assert_eq!(codec::encode(&saved).len(), framing);
    check(&Head { vote: vote(), meta: snapshot_meta(), state_bytes: MAX }, true);
}
