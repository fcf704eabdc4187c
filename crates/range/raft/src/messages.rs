//! The messages whose layout differs from that of openraft's types, because all releases must read them (ADR 0049).

use crate::types::{
    AppendEntriesRequest, AppendResult, LogId, RaftVoteRequest, StreamAppendResult, Vote,
};
use openraft::raft::{AppendError, StreamAppendError};
use serde::{Deserialize, Serialize};
use std::io;

/// A request for a vote or a pre-vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteRequest {
    /// The candidate and its term.
    pub vote: Vote,
    /// The end of the candidate's log.
    pub last_log_id: Option<LogId>,
    /// The leader of the term before has resigned in favour of the candidate.
    pub leadership_transfer: bool,
}

impl VoteRequest {
    /// A request of an ordinary election.
    pub fn new(vote: Vote, last_log_id: Option<LogId>) -> Self {
        Self { vote, last_log_id, leadership_transfer: false }
    }

    /// The request for openraft, which then ignores the lease of the leader `resigned`.
    pub(crate) fn into_raft(self, resigned: Option<Vote>) -> RaftVoteRequest {
        let Self { vote, last_log_id, .. } = self;
        RaftVoteRequest { vote, last_log_id, leadership_transfer_from: resigned }
    }
}

impl From<RaftVoteRequest> for VoteRequest {
    fn from(request: RaftVoteRequest) -> Self {
        let RaftVoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Self { vote, last_log_id, leadership_transfer: leadership_transfer_from.is_some() }
    }
}

/// Response to an [`AppendEntriesRequest`] outside a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendEntriesResponse {
    /// The follower has all entries of the request.
    Success,
    /// The follower has the entries up to this one. No release sends this, but it keeps the numbers of the others.
    PartialSuccess(Option<LogId>),
    /// The follower lacks the entry before those of the request.
    Conflict,
    /// The follower has voted for a later leader.
    HigherVote(Vote),
}

impl AppendEntriesResponse {
    /// What a stream would have responded to `request`.
    pub(crate) fn outcome_of(
        self,
        request: &AppendEntriesRequest,
    ) -> io::Result<StreamAppendResult> {
        Ok(match (self, request.prev_log_id) {
            (Self::Success, _) => Ok(request.last_log_id()),
            (Self::PartialSuccess(last), _) => Ok(last),
            (Self::Conflict, Some(prev)) => Err(StreamAppendError::Conflict(prev)),
            (Self::Conflict, None) => {
                return Err(io::Error::other(
                    "the follower reports a conflict before the first entry",
                ));
            }
            (Self::HigherVote(vote), _) => Err(StreamAppendError::HigherVote(vote)),
        })
    }
}

impl From<AppendResult> for AppendEntriesResponse {
    fn from(result: AppendResult) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}
