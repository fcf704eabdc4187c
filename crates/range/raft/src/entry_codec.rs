//! Encoding of log entries, of the log's state and of openraft's messages.
//!
//! openraft's serde layouts change between its versions. Therefore every record and every message starts with
//! a version byte of ours, and log entries, which are stored longest and sent most often, have their own
//! layout:
//!
//! ```text
//! entry    version | kind | term u64 | replica u64 | index u64 | body        (big-endian)
//!          kind 0: blank, no body   1: command, its bytes   2: membership, codec
//! append   version | head len u32 | head (codec) | (entry len u32 | entry)*
//! claimed  2 | claims u32 | (claim len u32 | claim)* | append               (only on streams, from cluster version 13)
//! notice   3 | index u64                                                     (likewise)
//! others   version | codec of openraft's type, or of ours in `messages.rs`
//! ```
//!
//! An unknown version or kind is an error and never skipped: a replica must stop at an entry that it cannot
//! decode.

use crate::types::{
    AppendEntriesRequest, Command, Entry, EntryPayload, Host, LeaderId, LogId, Membership, Vote,
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use isotherm_codec as codec;
use isotherm_codec::Record;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use thiserror::Error;

/// Version of an entry's layout.
const ENTRY_VERSION: u8 = 1;
/// Version of messages and of the log's own state. `released_tests.rs` pins their bytes.
const MESSAGE_VERSION: u8 = 1;

/// The first bytes of the frames that provisional entries add to a stream. No version of messages may take them.
const CLAIMED: u8 = 2;
const NOTICE: u8 = 3;

const BLANK: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// Bytes of an entry before its body.
const ENTRY_HEAD_BYTES: usize = 2 + 3 * 8;

/// Size from which an entry is so large that its copies matter to the memory of a node.
const LARGE_ENTRY_BYTES: usize = 4 << 20;

/// Marks the records of this crate in [`Record`] (`sizes.rs`).
pub struct RaftRecords;

/// Why bytes cannot be decoded.
#[derive(Debug, Error)]
pub enum CodecError {
    /// Written by a newer version of Isotherm, or damaged.
    #[error("{what} has the unknown version or kind {found}")]
    Unknown {
        /// What was decoded.
        what: &'static str,
        /// The unknown byte.
        found: u8,
    },
    /// The length is wrong.
    #[error("{what} is cut off")]
    CutOff {
        /// What was decoded.
        what: &'static str,
    },
    /// The membership is invalid, for example without voters.
    #[error("a log entry holds an impossible membership: {0}")]
    Membership(String),
    /// The codec cannot decode the bytes.
    #[error(transparent)]
    Codec(#[from] isotherm_codec::DecodeError),
}

impl From<CodecError> for io::Error {
    fn from(error: CodecError) -> Self {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

type Result<T> = std::result::Result<T, CodecError>;

/// Stored form of a membership: its sets of voters (two during a joint configuration) and the hosts of all
/// members.
pub type StoredVoters = (Vec<BTreeSet<u64>>, BTreeMap<u64, Host>);

/// Encodes an entry as a log record.
pub fn encode_entry(entry: &Entry) -> Bytes {
    let mut out = BytesMut::with_capacity(entry_capacity(entry));
    put_entry(entry, &mut out);
    out.freeze()
}

/// Lets the command of a large `entry` use the memory of its log `record`, if that frees its own memory.
pub(crate) fn share_record(entry: &mut Entry, record: &Bytes) {
    if let EntryPayload::Normal(command) = &mut entry.payload
        && record.len() >= LARGE_ENTRY_BYTES
        && command.0.is_unique()
    {
        command.0 = record.slice(ENTRY_HEAD_BYTES..);
    }
}

fn entry_capacity(entry: &Entry) -> usize {
    let body = match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(command) => command.0.len(),
        EntryPayload::Membership(_) => 256,
    };
    ENTRY_HEAD_BYTES + body
}

fn put_entry(entry: &Entry, out: &mut BytesMut) {
    let mut head = |kind: u8| {
        out.put_u8(ENTRY_VERSION);
        out.put_u8(kind);
        out.put_u64(entry.log_id.leader_id.term);
        out.put_u64(entry.log_id.leader_id.node_id);
        out.put_u64(entry.log_id.index);
    };
    match &entry.payload {
        EntryPayload::Blank => head(BLANK),
        EntryPayload::Normal(command) => {
            head(COMMAND);
            out.put_slice(&command.0);
        }
        EntryPayload::Membership(membership) => {
            head(MEMBERSHIP);
            let hosts = membership.nodes().map(|(id, host)| (*id, *host)).collect();
            let stored: StoredVoters = (membership.get_joint_config().clone(), hosts);
            out.put_slice(&codec::encode(&stored));
        }
    }
}

/// Decodes a log record. A command shares the memory of `bytes`.
pub fn decode_entry(mut bytes: Bytes) -> Result<Entry> {
    if bytes.len() < ENTRY_HEAD_BYTES {
        return Err(CodecError::CutOff { what: "a log entry" });
    }
    let version = bytes.get_u8();
    if version != ENTRY_VERSION {
        return Err(CodecError::Unknown { what: "a log entry", found: version });
    }
    let kind = bytes.get_u8();
    let leader_id = LeaderId { term: bytes.get_u64(), node_id: bytes.get_u64() };
    let log_id = LogId::new(leader_id, bytes.get_u64());
    let payload = match kind {
        BLANK if bytes.is_empty() => EntryPayload::Blank,
        BLANK => return Err(CodecError::CutOff { what: "a blank log entry" }),
        COMMAND => EntryPayload::Normal(Command::new(bytes)),
        MEMBERSHIP => {
            let (voters, hosts): StoredVoters = codec::decode(&bytes)?;
            if voters.iter().any(BTreeSet::is_empty) {
                return Err(CodecError::Membership("a set of voters is empty".into()));
            }
            let membership = Membership::new(voters, hosts);
            EntryPayload::Membership(membership.map_err(|e| CodecError::Membership(e.to_string()))?)
        }
        found => return Err(CodecError::Unknown { what: "a log entry", found }),
    };
    Ok(Entry { log_id, payload })
}

/// An append request without its entries.
#[derive(Serialize, Deserialize)]
pub struct AppendHead {
    /// Vote of the leader.
    pub vote: Vote,
    /// Id of the entry before the first one of the request.
    pub prev_log_id: Option<LogId>,
    /// Last log id that the leader has committed.
    pub leader_commit: Option<LogId>,
}

/// Encodes an append request.
pub fn encode_append(request: &AppendEntriesRequest) -> Bytes {
    encode_claimed(&[], request)
}

/// Encodes a request of a stream, whose entries a follower may store if all `claims` hold.
pub(crate) fn encode_claimed(claims: &[Bytes], request: &AppendEntriesRequest) -> Bytes {
    let head = codec::encode(&AppendHead {
        vote: request.vote,
        prev_log_id: request.prev_log_id,
        leader_commit: request.leader_commit,
    });
    let entries: usize = request.entries.iter().map(|e| 4 + entry_capacity(e)).sum();
    let claimed: usize = claims.iter().map(|claim| 4 + claim.len()).sum();
    let mut out = BytesMut::with_capacity(10 + claimed + head.len() + entries);
    if !claims.is_empty() {
        out.put_u8(CLAIMED);
        out.put_u32(claims.len() as u32);
    }
    for claim in claims {
        out.put_u32(claim.len() as u32);
        out.put_slice(claim);
    }
    out.put_u8(MESSAGE_VERSION);
    out.put_u32(head.len() as u32);
    out.put_slice(&head);
    for entry in &request.entries {
        let at = out.len();
        out.put_u32(0);
        put_entry(entry, &mut out);
        let len = (out.len() - at - 4) as u32;
        out[at..at + 4].copy_from_slice(&len.to_be_bytes());
    }
    out.freeze()
}

/// Decodes an append request. Copies all but large entries: the message can be part of a larger buffer that is
/// shared with other groups, and one entry in a log's memory would keep all of it allocated.
pub fn decode_append(message: &Bytes) -> Result<AppendEntriesRequest> {
    const WHAT: &str = "an append request";
    let mut bytes = &message[..];
    let version = take(&mut bytes, 1, WHAT)?[0];
    if version != MESSAGE_VERSION {
        return Err(CodecError::Unknown { what: WHAT, found: version });
    }
    let head: AppendHead = codec::decode(take_sized(&mut bytes, WHAT)?)?;
    let mut entries = Vec::new();
    while !bytes.is_empty() {
        let entry = take_sized(&mut bytes, WHAT)?;
        entries.push(decode_entry(match entry.len() >= LARGE_ENTRY_BYTES {
            true => message.slice_ref(entry),
            false => Bytes::copy_from_slice(entry),
        })?);
    }
    let AppendHead { vote, prev_log_id, leader_commit } = head;
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

/// What a leader sends on a replication stream.
pub(crate) enum StreamFrame {
    /// A request, and the claims of its provisional entries.
    Request(Vec<Bytes>, AppendEntriesRequest),
    /// The entries up to this index are confirmed. It gets no response.
    Notice(u64),
}

/// Encodes a [`StreamFrame::Notice`].
pub(crate) fn encode_notice(index: u64) -> Bytes {
    [&[NOTICE][..], &index.to_be_bytes()].concat().into()
}

/// Decodes what [`encode_claimed`] or [`encode_notice`] returned.
pub(crate) fn decode_frame(frame: &Bytes) -> Result<StreamFrame> {
    const WHAT: &str = "a frame about provisional entries";
    match frame.split_first() {
        Some((&NOTICE, index)) => {
            let index = index.try_into().map_err(|_| CodecError::CutOff { what: WHAT })?;
            Ok(StreamFrame::Notice(u64::from_be_bytes(index)))
        }
        Some((&CLAIMED, mut rest)) => {
            let mut claims = Vec::new();
            for _ in 0..take(&mut rest, 4, WHAT)?.get_u32() {
                claims.push(frame.slice_ref(take_sized(&mut rest, WHAT)?));
            }
            Ok(StreamFrame::Request(claims, decode_append(&frame.slice_ref(rest))?))
        }
        _ => Ok(StreamFrame::Request(Vec::new(), decode_append(frame)?)),
    }
}

fn take<'a>(bytes: &mut &'a [u8], n: usize, what: &'static str) -> Result<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(n).ok_or(CodecError::CutOff { what })?;
    *bytes = rest;
    Ok(taken)
}

fn take_sized<'a>(bytes: &mut &'a [u8], what: &'static str) -> Result<&'a [u8]> {
    let len = take(bytes, 4, what)?.get_u32();
    take(bytes, len as usize, what)
}

/// Encodes any other message, or a part of the log's state such as a vote or a log id.
pub fn encode_message<T: Serialize + Record<RaftRecords>>(message: &T) -> Vec<u8> {
    let mut out = vec![MESSAGE_VERSION];
    out.extend_from_slice(&codec::encode(message));
    out
}

/// Decodes bytes that [`encode_message`] returned.
pub fn decode_message<T: DeserializeOwned + Record<RaftRecords>>(bytes: &[u8]) -> Result<T> {
    const WHAT: &str = "a message or a record of the log's state";
    match bytes.split_first() {
        None => Err(CodecError::CutOff { what: WHAT }),
        Some((&MESSAGE_VERSION, rest)) => Ok(codec::decode(rest)?),
        Some((&found, _)) => Err(CodecError::Unknown { what: WHAT, found }),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::messages::VoteRequest;

    fn entry(index: u64, payload: EntryPayload) -> Entry {
        Entry { log_id: LogId::new(LeaderId { term: 3, node_id: 2 }, index), payload }
    }

    fn samples() -> Vec<Entry> {
        let voters = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 4])];
        let hosts: BTreeMap<u64, Host> = (1..=5).map(|id| (id, Host(id + 10))).collect();
        let membership = Membership::new(voters, hosts).unwrap();
        vec![
            entry(1, EntryPayload::Membership(membership)),
            entry(2, EntryPayload::Blank),
            entry(3, EntryPayload::Normal(Command::new(Bytes::from_static(b"a command")))),
            entry(4, EntryPayload::Normal(Command::new(Bytes::new()))),
        ]
    }

    #[test]
    fn every_kind_of_entry_survives_the_round_trip() {
        for entry in samples() {
            assert_eq!(decode_entry(encode_entry(&entry)).unwrap(), entry);
        }
    }

    #[test]
    fn an_append_request_survives_the_round_trip() {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(3, 2),
            prev_log_id: Some(samples()[0].log_id),
            entries: samples(),
            leader_commit: None,
        };
        let bytes = encode_append(&request);
        let back = decode_append(&bytes).unwrap();
        assert_eq!(back.entries, request.entries);
        assert_eq!(back.vote, request.vote);
        assert_eq!(back.prev_log_id, request.prev_log_id);
        assert_eq!(back.leader_commit, request.leader_commit);
        assert!(decode_append(&bytes.slice(..bytes.len() - 1)).is_err());
        assert!(decode_append(&Bytes::new()).is_err());
    }

    fn command_lies_in(entry: &Entry, bytes: &[u8]) -> bool {
        let range = bytes.as_ptr_range();
        matches!(&entry.payload, EntryPayload::Normal(own) if range.contains(&own.0.as_ptr()))
    }

    #[test]
    fn only_a_large_command_shares_its_record_or_its_message() {
        for (bytes, is_shared) in [(LARGE_ENTRY_BYTES / 2, false), (LARGE_ENTRY_BYTES, true)] {
            let mut proposed = entry(3, EntryPayload::Normal(Command::new(vec![7; bytes].into())));
            let record = encode_entry(&proposed);
            share_record(&mut proposed, &record);
            assert_eq!(command_lies_in(&proposed, &record), is_shared);
            let message = encode_append(&AppendEntriesRequest {
                vote: Vote::new_committed(3, 2),
                prev_log_id: None,
                entries: vec![proposed],
                leader_commit: None,
            });
            let mut received = decode_append(&message).unwrap().entries.remove(0);
            share_record(&mut received, &record);
            assert_eq!(command_lies_in(&received, &message), is_shared);
            assert!(encode_entry(&received) == record);
        }
    }

    #[test]
    fn a_message_survives_the_round_trip() {
        let request = VoteRequest::new(Vote::new(4, 1), Some(samples()[1].log_id));
        assert_eq!(decode_message::<VoteRequest>(&encode_message(&request)).unwrap(), request);
    }

    #[test]
    fn unknown_versions_and_kinds_are_refused() {
        let good = encode_entry(&samples()[1]);
        for at in [0, 1] {
            let mut bad = good.to_vec();
            bad[at] = 9;
            assert!(matches!(decode_entry(bad.into()), Err(CodecError::Unknown { found: 9, .. })));
        }
        assert!(matches!(decode_entry(good.slice(..10)), Err(CodecError::CutOff { .. })));
        let mut message = encode_message(&samples()[1].log_id);
        message[0] = 9;
        assert!(decode_message::<LogId>(&message).is_err());
    }
}
