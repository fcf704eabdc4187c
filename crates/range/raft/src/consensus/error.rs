//! Why a request that only a leader can execute has failed.

use crate::types::{ClientWriteError, TypeConfig};
use isotherm_types::ReplicaId;
use openraft::errors::{ForwardReason, ForwardToLeader, RaftError};
use thiserror::Error;

/// This replica does not lead, or not under the expected leadership. Nothing was appended to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("this replica does not lead; the leader is {leader:?}")]
pub struct NotLeader {
    /// The leader, if known.
    pub leader: Option<ReplicaId>,
    /// This replica leads, but its lease has expired: after an election or an idle time. A round of
    /// heartbeats renews it.
    pub is_lease_expired: bool,
}

impl From<ForwardToLeader<TypeConfig>> for NotLeader {
    fn from(to: ForwardToLeader<TypeConfig>) -> Self {
        let is_lease_expired = to.reason == ForwardReason::LeaseExpired;
        Self { leader: to.leader_id.map(ReplicaId), is_lease_expired }
    }
}

/// Why a proposed entry was not applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// Nothing was appended.
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    /// The entry may take effect or not.
    #[error("the outcome is not known")]
    Indeterminate,
}

impl From<ClientWriteError> for ProposeError {
    fn from(error: ClientWriteError) -> Self {
        match error {
            ClientWriteError::ForwardToLeader(to) => Self::NotLeader(to.into()),
            // Another leader has replaced the entry here, but the entry may be committed all the same.
            ClientWriteError::LogEntryDiscarded(_) => Self::Indeterminate,
            // Not expected: openraft returns these only for changes of the members.
            ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_) => Self::Indeterminate,
        }
    }
}

/// Why leadership could not be ensured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ReadIndexError {
    /// Another replica leads, or none.
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    /// No quorum responded in time.
    #[error("no quorum responded in time")]
    NoQuorum,
    /// The instance has ended.
    #[error("the consensus instance has ended")]
    Ended,
}

/// Why the members of a group were not changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ChangeMembersError {
    /// Nothing was appended.
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    /// The members or the leadership are not those that the change was checked against. Nothing was appended.
    #[error("the members or the leadership have changed")]
    Outdated,
    /// The change is not possible now, for this reason. Nothing was appended.
    #[error("{0}")]
    Refused(String),
    /// The change may take effect or not.
    #[error("the outcome is not known")]
    Indeterminate,
}

impl From<RaftError<TypeConfig, ClientWriteError>> for ChangeMembersError {
    fn from(error: RaftError<TypeConfig, ClientWriteError>) -> Self {
        match error {
            // The instance failed before or after it took the entry.
            RaftError::Fatal(_) => Self::Indeterminate,
            RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => {
                Self::NotLeader(to.into())
            }
            // Another leader has replaced the entry here, but the entry may be committed all the same.
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => Self::Indeterminate,
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
                Self::Refused(error.to_string())
            }
            RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => Self::Outdated,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::errors::{ChangeMembershipError, EmptyMembership, Fatal, PreconditionFailed};

    fn lease_expired() -> ForwardToLeader<TypeConfig> {
        let reason = ForwardReason::LeaseExpired;
        ForwardToLeader { leader_id: Some(2), leader_node: None, reason }
    }

    const LEASE_EXPIRED: NotLeader =
        NotLeader { leader: Some(ReplicaId(2)), is_lease_expired: true };
    const UNKNOWN_LEADER: NotLeader = NotLeader { leader: None, is_lease_expired: false };

    #[test]
    fn proposal_is_refused_for_certain_only_if_nothing_was_appended() {
        let error = |error: ClientWriteError| ProposeError::from(error);
        let refused = error(ClientWriteError::ForwardToLeader(lease_expired()));
        assert_eq!(refused, ProposeError::NotLeader(LEASE_EXPIRED));
        let refused = error(ClientWriteError::ForwardToLeader(ForwardToLeader::empty()));
        assert_eq!(refused, ProposeError::NotLeader(UNKNOWN_LEADER));
        let discarded = error(ClientWriteError::LogEntryDiscarded(ForwardToLeader::empty()));
        assert_eq!(discarded, ProposeError::Indeterminate);
    }

    #[test]
    fn change_of_members_is_refused_for_certain_only_if_nothing_was_appended() {
        let error = |error: ClientWriteError| ChangeMembersError::from(RaftError::APIError(error));
        let refused = error(ClientWriteError::ForwardToLeader(lease_expired()));
        assert_eq!(refused, ChangeMembersError::NotLeader(LEASE_EXPIRED));
        let discarded = error(ClientWriteError::LogEntryDiscarded(ForwardToLeader::empty()));
        assert_eq!(discarded, ChangeMembersError::Indeterminate);
        let mismatch =
            PreconditionFailed::LastMembershipLogIdMismatch { expected: None, actual: None };
        let outdated = error(ClientWriteError::PreconditionFailed(mismatch));
        assert_eq!(outdated, ChangeMembersError::Outdated);
        let invalid = ChangeMembershipError::EmptyMembership(EmptyMembership {});
        let refused = error(ClientWriteError::ChangeMembershipError(invalid.clone()));
        assert_eq!(refused, ChangeMembersError::Refused(invalid.to_string()));
        let stopped = ChangeMembersError::from(RaftError::Fatal(Fatal::Stopped));
        assert_eq!(stopped, ChangeMembersError::Indeterminate);
    }
}
