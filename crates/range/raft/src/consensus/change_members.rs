//! Changes the members of a group.

use super::error::ChangeMembersError;
use super::instance::Instance;
use crate::types::{CommittedLeaderId, EntryPayload, Host, LogId, Membership, TypeConfig};
use futures::future::BoxFuture;
use isotherm_types::{ReplicaId, fault};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use openraft::raft::Precondition;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How the voters of a new membership confirm that they can store entries.
pub struct Confirmation {
    /// The time that they have for it.
    pub patience: Duration,
    /// Followers that do not count, because their disks are full. Those take a blank entry, but no membership.
    pub unable: BTreeSet<u64>,
}

impl Instance {
    /// Sets the first members of the group, all of which vote.
    pub(crate) fn initialize(
        &self,
        hosts: BTreeMap<u64, Host>,
    ) -> BoxFuture<'_, Result<(), RaftError<TypeConfig, InitializeError<TypeConfig>>>> {
        Box::pin(self.raft.initialize(hosts))
    }

    /// Proposes the membership `next` and waits until it is applied here. It enters the log only if this
    /// replica leads under `leadership`, and if `last` is still the id of the last membership entry. A new set of voters also
    /// needs its `confirmation`.
    pub fn change_members(
        &self,
        next: Membership,
        last: Option<LogId>,
        leadership: CommittedLeaderId,
        confirmation: Confirmation,
    ) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
        Box::pin(async move {
            let unchanged: [Precondition<TypeConfig>; 2] = [
                Precondition::LastMembershipLogId { last_membership_log_id: last },
                Precondition::CommittedLeaderId { committed_leader_id: leadership },
            ];
            self.hurry_followers();
            if self.changes_quorum(&next) && !fault!(TrustOldAnswers) {
                self.confirm_quorum(&next, leadership.node_id, &confirmation).await?;
            }
            self.raft.append_membership(next, EntryPayload::Blank, unchanged).await?;
            Ok(())
        })
    }

    /// Whether `next` has a set of voters that does not vote yet.
    fn changes_quorum(&self, next: &Membership) -> bool {
        let status = self.status();
        let current = status.membership().get_joint_config();
        next.get_joint_config().iter().any(|voters| !current.contains(voters))
    }

    /// Appends a blank entry, and waits until every new voter and a majority of each set in `next` have stored it, or any
    /// other entry that is appended after this call (ADR 0068).
    ///
    /// A membership counts as soon as it is in the log, and only its own quorum can revoke it. So a voter that has failed a
    /// moment ago would stop a group that could go on without the change. A heartbeat would not do: a follower also answers
    /// that while its disk hangs, or while it waits for a snapshot.
    async fn confirm_quorum(
        &self,
        next: &Membership,
        leader: u64,
        confirmation: &Confirmation,
    ) -> Result<(), ChangeMembersError> {
        let (deadline, before) = (Instant::now() + confirmation.patience, self.log.last_index());
        let voting: BTreeSet<u64> = self.status().membership().voter_ids().collect();
        let has_confirmed = |id: u64| {
            let has_stored = self.matched_index(ReplicaId(id)) > before;
            id == leader || (has_stored && !confirmation.unable.contains(&id))
        };
        let mut metrics = self.metrics.clone();
        let wait = async {
            loop {
                drop(metrics.borrow_and_update());
                let absent = BTreeSet::from_iter(next.voter_ids().filter(|id| !has_confirmed(*id)));
                let has_quorum =
                    |set: &BTreeSet<u64>| set.difference(&absent).count() > set.len() / 2;
                if absent.is_subset(&voting) && next.get_joint_config().iter().all(has_quorum) {
                    return Ok(());
                }
                let changed = tokio::time::timeout_at(deadline, metrics.changed()).await;
                if !matches!(changed, Ok(Ok(()))) || Instant::now() >= deadline {
                    return Err(ChangeMembersError::Refused(format!(
                        "the new quorum needs some of the voters {absent:?}, which do not store new entries now"
                    )));
                }
            }
        };
        tokio::select! {
            biased;
            Err(error) = self.raft.write_blank() => Err(error.into()),
            confirmed = wait => confirmed,
        }
    }
}
