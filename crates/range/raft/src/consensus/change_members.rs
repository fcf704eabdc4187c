//! Changes the members of a group.

use super::error::ChangeMembersError;
use super::instance::Instance;
use super::state_machine::ReplicaStateMachine;
use crate::types::{CommittedLeaderId, EntryPayload, LogId, Membership, TypeConfig};
use openraft::raft::Precondition;

impl<S: ReplicaStateMachine> Instance<S> {
    /// Proposes the membership `next` and waits until it is applied here. It enters the log only if this
    /// replica leads under `leadership`, and if `last` is still the id of the last membership entry.
    pub async fn change_members(
        &self,
        next: Membership,
        last: Option<LogId>,
        leadership: CommittedLeaderId,
    ) -> Result<(), ChangeMembersError> {
        let unchanged: [Precondition<TypeConfig>; 2] = [
            Precondition::LastMembershipLogId { last_membership_log_id: last },
            Precondition::CommittedLeaderId { committed_leader_id: leadership },
        ];
        self.raft.append_membership(next, EntryPayload::Blank, unchanged).await?;
        Ok(())
    }
}
