//! Changes the members of a group.

use super::error::ChangeMembersError;
use super::instance::Instance;
use super::status::InstanceStatus;
use crate::types::{CommittedLeaderId, EntryPayload, Host, LogId, Membership, TypeConfig};
use futures::future::BoxFuture;
use isotherm_types::fault;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use openraft::raft::Precondition;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

impl Instance {
    /// Sets the first members of the group, all of which vote.
    pub(crate) fn initialize(
        &self,
        hosts: BTreeMap<u64, Host>,
    ) -> BoxFuture<'_, Result<(), RaftError<TypeConfig, InitializeError<TypeConfig>>>> {
        Box::pin(self.raft.initialize(hosts))
    }

    /// Proposes the membership `next` and waits until it is applied here. It enters the log only if this
    /// replica leads under `leadership`, and if `last` is still the id of the last membership entry. New voters also need a
    /// quorum that answers within `patience`.
    pub fn change_members(
        &self,
        next: Membership,
        last: Option<LogId>,
        leadership: CommittedLeaderId,
        patience: Duration,
    ) -> BoxFuture<'_, Result<(), ChangeMembersError>> {
        Box::pin(async move {
            let unchanged: [Precondition<TypeConfig>; 2] = [
                Precondition::LastMembershipLogId { last_membership_log_id: last },
                Precondition::CommittedLeaderId { committed_leader_id: leadership },
            ];
            self.hurry_followers();
            if self.changes_quorum(&next) && !fault!(TrustOldAnswers) {
                self.confirm_quorum(&next, leadership.node_id, patience).await?;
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

    /// Waits until a majority of each set of voters in `next` has answered a request that was sent after this call, and has
    /// the entries that are applied here now (ADR 0068).
    ///
    /// A membership counts as soon as it is in the log, and only its own quorum can revoke it. So a voter that has failed a
    /// moment ago would stop a group that could go on without the change.
    async fn confirm_quorum(
        &self,
        next: &Membership,
        leader: u64,
        patience: Duration,
    ) -> Result<(), ChangeMembersError> {
        let decided = Instant::now();
        let applied = self.status().last_applied_index();
        let mut metrics = self.metrics.clone();
        self.send_heartbeat().await;
        loop {
            drop(metrics.borrow_and_update());
            let mut confirmed = confirmed_followers(&self.status(), decided, applied);
            confirmed.insert(leader);
            let lacks_quorum = |voters: &&BTreeSet<u64>| {
                voters.intersection(&confirmed).count() <= voters.len() / 2
            };
            let Some(voters) = next.get_joint_config().iter().find(lacks_quorum) else {
                return Ok(());
            };
            self.check_leadership()?;
            let changed = tokio::time::timeout_at(decided + patience, metrics.changed()).await;
            if !matches!(changed, Ok(Ok(()))) || decided.elapsed() >= patience {
                let absent = Vec::from_iter(voters.difference(&confirmed));
                return Err(ChangeMembersError::Refused(format!(
                    "the new quorum needs some of the voters {absent:?}, which do not answer or are behind"
                )));
            }
        }
    }
}

/// The followers that have answered a request which was sent since `decided`, and have the entries up to `index`. A follower
/// with a full disk, or one that waits for a snapshot, still answers heartbeats.
fn confirmed_followers(
    status: &InstanceStatus<'_>,
    decided: Instant,
    index: Option<u64>,
) -> BTreeSet<u64> {
    // Read before the silences, so that no earlier request can seem to be a later one.
    let elapsed = decided.elapsed();
    let confirmed = status.silences().filter(|(id, silence)| {
        silence.is_some_and(|silence| silence <= elapsed) && status.matched_index(*id) >= index
    });
    confirmed.map(|(id, _)| id.get()).collect()
}
