//! Changes the members of a group.

use super::error::ChangeMembersError;
use super::instance::Instance;
use crate::types::{CommittedLeaderId, EntryPayload, Host, LogId, Membership, TypeConfig};
use futures::future::BoxFuture;
use openraft::errors::{InitializeError, RaftError};
use openraft::raft::Precondition;
use std::collections::BTreeMap;

impl Instance {
    /// Sets the first members of the group, all of which vote.
    pub(crate) fn initialize(
        &self,
        hosts: BTreeMap<u64, Host>,
    ) -> BoxFuture<'_, Result<(), RaftError<TypeConfig, InitializeError<TypeConfig>>>> {
        Box::pin(self.raft.initialize(hosts))
    }

    /// Proposes the membership `next` and waits until it is applied here. It enters the log only if this
    /// replica leads under `leadership`, and if `last` is still the id of the last membership entry.
    pub fn change_members(
        &self,
        next: Membership,
        last: Option<LogId>,
        leadership: CommittedLeaderId,
    ) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
        Box::pin(async move {
            let unchanged: [Precondition<TypeConfig>; 2] = [
                Precondition::LastMembershipLogId { last_membership_log_id: last },
                Precondition::CommittedLeaderId { committed_leader_id: leadership },
            ];
            self.hurry_followers();
            self.raft.append_membership(next, EntryPayload::Blank, unchanged).await?;
            Ok(())
        })
    }
}
