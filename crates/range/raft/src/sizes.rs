//! Maximum encoded size of every record of this crate: rows of `docs/sizes.md`.

use crate::entry_codec::{AppendHead, RaftRecords, StoredVoters};
use crate::group::{Head, Saved};
use crate::messages::{AppendEntriesResponse, VoteRequest};
use crate::network::CampaignOrder;
use crate::types::{
    LogId, SnapshotResponse, StreamAppendResult, TransferLeaderRequest, TransferLeaderResponse,
    Vote, VoteResponse,
};
use isotherm_codec::{list_bytes, sized_bytes, uint_bytes};
use isotherm_types::limits::{KEY_BYTES_MAX, REPLICAS_MAX};

pub use crate::group::STATE_BYTES_MAX;
pub use crate::log_store::READ_BYTES_MAX;

/// Size of the version that the codec puts before every record.
const VERSION: usize = 1;
const U64: usize = uint_bytes(u64::MAX);

const LEADER_ID: usize = 2 * U64;
const LOG_ID: usize = LEADER_ID + U64;
const SPAN: usize = 2 * sized_bytes(KEY_BYTES_MAX);
const EPOCH: usize = 2 * U64;
/// Bytes of a range's descriptor inside another record.
pub const DESCRIPTOR: usize = U64 + SPAN + EPOCH + list_bytes(REPLICAS_MAX, 2 * U64 + 1) + U64;
/// Bytes of an optional log id inside another record.
pub const OPTION_LOG_ID: usize = 1 + LOG_ID;
/// Bytes of a vote inside another record.
pub const VOTE: usize = LEADER_ID + 1;
/// Bytes of a membership inside another record.
pub const MEMBERSHIP: usize =
    list_bytes(2, list_bytes(REPLICAS_MAX, U64)) + list_bytes(REPLICAS_MAX, 2 * U64);
/// Bytes of a membership and its log id inside another record.
pub const STORED_MEMBERSHIP: usize = OPTION_LOG_ID + MEMBERSHIP;
/// Bytes of a snapshot's metadata inside another record. The last byte is an empty string: openraft still
/// writes the snapshot id, which it no longer uses.
pub const SNAPSHOT_META: usize = OPTION_LOG_ID + STORED_MEMBERSHIP + 1;

const fn larger(a: usize, b: usize) -> usize {
    if a > b { a } else { b }
}

isotherm_codec::records! {
    RECORDS of RaftRecords:
    StoredVoters = VERSION + MEMBERSHIP => usize::MAX,
        "a membership in a log entry: 16 replicas at most (`rangestore/src/store/admin/change_members.rs`)";
    AppendHead = VERSION + VOTE + 2 * OPTION_LOG_ID, "numbers";
    Vote = VERSION + VOTE, "numbers";
    LogId = VERSION + LOG_ID, "numbers: how far a log was purged";
    Option<LogId> = VERSION + OPTION_LOG_ID, "numbers: how far a log is committed";
    VoteRequest = VERSION + VOTE + OPTION_LOG_ID + 1, "numbers";
    VoteResponse = VERSION + VOTE + 1 + OPTION_LOG_ID, "numbers";
    AppendEntriesResponse = VERSION + 1 + OPTION_LOG_ID, "numbers";
    StreamAppendResult = VERSION + 1 + larger(OPTION_LOG_ID, 1 + LOG_ID), "numbers";
    TransferLeaderRequest = VERSION + VOTE + U64 + OPTION_LOG_ID, "numbers";
    TransferLeaderResponse = VERSION + 2 + 2 * OPTION_LOG_ID, "numbers";
    SnapshotResponse = VERSION + VOTE, "numbers";
    CampaignOrder = VERSION + U64, "a number";
    Head = VERSION + VOTE + SNAPSHOT_META + U64, "numbers: the first chunk of the meta service's snapshot";
    Saved = VERSION + SNAPSHOT_META + sized_bytes(STATE_BYTES_MAX),
        "the state of the meta service as one record (`group/applied.rs`), sent in chunks of 256 KiB \
         (`group/snapshot.rs`)";
}

#[cfg(test)]
#[path = "sizes_tests.rs"]
mod tests;
