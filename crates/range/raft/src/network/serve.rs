//! Server side of the network: passes requests to openraft and returns its responses.

use super::ignored_leader::IgnoredLeader;
use super::method::Method;
use super::provisional::confirmed_requests;
use crate::condition::CheckClaim;
use crate::entry_codec::{RaftRecords, decode_append, decode_message, encode_message};
use crate::messages::{AppendEntriesResponse, VoteRequest};
use crate::sender::{FrameSink, FrameSource};
use crate::types::{
    Entry, EntryPayload, Raft, StreamAppendResult, TransferLeaderRequest, TypeConfig, Vote,
};
use bytes::Bytes;
use futures::{SinkExt, StreamExt, pin_mut};
use isotherm_codec::Record;
use openraft::storage::RaftStateMachine;
use serde::Serialize;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Instant;

/// Whether this instance takes part in elections.
///
/// A leader lease that an earlier instance granted is not on disk. Until it has certainly expired, the
/// instance grants no votes and does not take over leadership.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct VoteGate {
    /// The instance takes no part in elections until this time. `None`: it need not wait.
    pub hold_until: Option<Instant>,
    /// Set while the replica may lack entries that it has acknowledged: it must not vote.
    pub is_voting_disabled: bool,
}

impl VoteGate {
    /// An error if the instance takes no part in elections now.
    pub fn check(self) -> Result<(), String> {
        if self.is_voting_disabled {
            return Err("this member lost its data and does not vote until it has caught up".into());
        }
        match self.hold_until {
            Some(until) if Instant::now() < until => {
                Err("this member does not vote for a moment after its start".into())
            }
            _ => Ok(()),
        }
    }
}

/// Reason for refusing entries.
const DISK_FULL: &str = "the disk of this process is full";

/// Serves one call. An error is a refusal: the caller gets no response of openraft. Without disk space,
/// entries are refused. Votes and heartbeats are accepted, because they are small and a group has no leader
/// without them.
pub async fn serve_call<S>(
    raft: &Raft<S>,
    ignored: &IgnoredLeader,
    method: Method,
    payload: Bytes,
    gate: VoteGate,
    has_disk_space: impl Fn(&[Entry]) -> bool + Send,
) -> Result<Bytes, String>
where
    S: RaftStateMachine<TypeConfig>,
{
    match method {
        Method::AppendEntries => {
            let request = decode_append(&payload).map_err(|e| e.to_string())?;
            if needs_disk_space(&request.entries) && !has_disk_space(&request.entries) {
                return Err(DISK_FULL.into());
            }
            ignored.check(&request.vote)?;
            encode_response(raft.append_entries(request).await.map(AppendEntriesResponse::from))
        }
        Method::Vote => {
            gate.check()?;
            let request: VoteRequest = decode_message(&payload).map_err(|e| e.to_string())?;
            let resigned = resigned_leader(raft, request).await?;
            let request = VoteRequest { leadership_transfer: resigned.is_some(), ..request };
            encode_response(raft.vote(request.into_raft(resigned)).await)
        }
        Method::PreVote => {
            gate.check()?;
            let request: VoteRequest = decode_message(&payload).map_err(|e| e.to_string())?;
            encode_response(raft.pre_vote(request.into_raft(None)).await)
        }
        Method::TransferLeader => {
            gate.check()?;
            let request: TransferLeaderRequest =
                decode_message(&payload).map_err(|e| e.to_string())?;
            encode_response(raft.handle_transfer_leader(request).await)
        }
        Method::AppendStream | Method::Snapshot => Err(format!("{method:?} is not a call")),
    }
}

/// The vote of this member, if its lease does not count for `request`. In a transfer a member votes in spite of a
/// valid lease, because the leader has resigned in favour of the candidate. That holds only for a leader of an
/// earlier term than the candidate's; a lease of another leader in the same term still counts.
async fn resigned_leader<S>(raft: &Raft<S>, request: VoteRequest) -> Result<Option<Vote>, String>
where
    S: RaftStateMachine<TypeConfig>,
{
    if !request.leadership_transfer {
        return Ok(None);
    }
    let own = raft.with_raft_state(|state| *state.vote_ref()).await.map_err(|e| e.to_string())?;
    Ok((own.leader_id.term < request.vote.leader_id.term).then_some(own))
}

fn encode_response<T: Serialize + Record<RaftRecords>, E: Display>(
    response: Result<T, E>,
) -> Result<Bytes, String> {
    response.map(|r| encode_message(&r).into()).map_err(|e| e.to_string())
}

/// The first entry of a leadership is accepted on a full disk, like its vote: without it the leader serves no reads.
fn needs_disk_space(entries: &[Entry]) -> bool {
    entries.iter().any(|entry| !matches!(entry.payload, EntryPayload::Blank))
}

/// Serves a replication stream until all requests have a response, or until openraft or the peer ends it, or
/// entries arrive for which `has_disk_space` is false. `check` gets the claims of provisional entries.
/// Calls `taken` after each response of openraft.
pub async fn serve_stream<S>(
    raft: &Raft<S>,
    ignored: Arc<IgnoredLeader>,
    source: FrameSource,
    mut sink: FrameSink,
    has_disk_space: impl Fn(&[Entry]) -> bool + Send + Sync + 'static,
    check: CheckClaim,
    taken: impl Fn(),
) where
    S: RaftStateMachine<TypeConfig>,
{
    let requests = confirmed_requests(source, check).take_while(move |request| {
        let is_full = needs_disk_space(&request.entries) && !has_disk_space(&request.entries);
        if is_full {
            tracing::debug!("{DISK_FULL}");
        }
        std::future::ready(!is_full && ignored.check(&request.vote).is_ok())
    });
    let responses = raft.stream_append(requests);
    pin_mut!(responses);
    while let Some(Ok(response)) = responses.next().await {
        taken();
        let response: StreamAppendResult = response.map_err(Into::into);
        if sink.send(encode_message(&response).into()).await.is_err() {
            break;
        }
    }
}
