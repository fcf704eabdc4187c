//! What an instance knows about itself and its group.

use super::instance::Instance;
use crate::types::{LogId, Membership, MetricsReceiver, RoleReceiver, TypeConfig};
use futures::future::BoxFuture;
use isotherm_types::ReplicaId;
use openraft::alias::WatchOf;
use openraft::type_config::async_runtime::watch::{Watch, WatchReceiver};
use openraft::{Instant, RaftMetrics};
use std::collections::BTreeMap;
use std::time::Duration;

type MetricsRef<'a> = <WatchOf<TypeConfig> as Watch>::Ref<'a, RaftMetrics<TypeConfig>>;

/// The status of an instance, all of one moment.
///
/// It is locked while this exists, and the instance cannot go on: drop it soon, before any `await` and before
/// other calls of the instance.
pub struct InstanceStatus<'a>(MetricsRef<'a>);

impl InstanceStatus<'_> {
    /// Whether this replica leads.
    pub fn is_leader(&self) -> bool {
        self.0.state.is_leader()
    }

    /// The leader, as far as this replica knows.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.0.current_leader.map(ReplicaId)
    }

    /// The current term.
    pub fn term(&self) -> u64 {
        self.0.current_term
    }

    /// Index of the last entry in the log; `None` if there never was one.
    pub fn last_log_index(&self) -> Option<u64> {
        self.0.last_log_index
    }

    /// Index of the last applied entry.
    pub fn last_applied_index(&self) -> Option<u64> {
        self.0.last_applied.map(|id| id.index)
    }

    /// The newest membership in the log. It need not be committed.
    pub fn membership(&self) -> &Membership {
        self.0.membership_config.membership()
    }

    /// On the leader: for each member the last entry that it is known to have, or `None` if it never
    /// responded.
    pub fn replication(&self) -> Option<&BTreeMap<u64, Option<LogId>>> {
        self.0.replication.as_ref()
    }

    /// On the leader: index of the last entry that `member` is known to have.
    pub fn matched_index(&self, member: ReplicaId) -> Option<u64> {
        let matched = self.replication()?.get(&member.get())?;
        matched.as_ref().map(|id| id.index)
    }

    /// On the leader: for each member the time since the last request that it has responded to, or `None` if
    /// it never responded.
    pub fn silences(&self) -> impl Iterator<Item = (ReplicaId, Option<Duration>)> {
        let responses = self.0.heartbeat.iter().flatten();
        responses.map(|(id, at)| (ReplicaId(*id), at.as_ref().map(|at| at.elapsed())))
    }

    /// On the leader: time since the last request that a quorum has responded to.
    pub fn quorum_silence(&self) -> Option<Duration> {
        self.0.last_quorum_acked.map(|acked| acked.elapsed())
    }
}

/// Reports changes of the role, the leader, the vote and the members of an instance, and its failure. The rest of the
/// status changes several times with each entry, and would wake the task that waits as often.
pub struct StatusWatch {
    status: MetricsReceiver,
    role: RoleReceiver,
}

impl StatusWatch {
    /// The current status. The error is the reason why the instance has failed.
    pub fn current(&mut self) -> Result<InstanceStatus<'_>, String> {
        let metrics = self.status.borrow_and_update();
        if let Err(fatal) = &metrics.running_state {
            return Err(fatal.to_string());
        }
        Ok(InstanceStatus(metrics))
    }

    /// Waits for the next change. [`Self::current`] includes it then. The error is the reason why the instance has
    /// failed.
    pub async fn changed(&mut self) -> Result<(), String> {
        if self.role.changed().await.is_err() {
            return Err(self.end_reason());
        }
        while !self.is_up_to_date() {
            if self.status.changed().await.is_err() {
                return Err(self.end_reason());
            }
        }
        Ok(())
    }

    /// Whether the status includes the newest role. openraft changes the role a moment earlier.
    fn is_up_to_date(&mut self) -> bool {
        let (status, role) = (self.status.borrow_and_update(), self.role.borrow_watched());
        status.running_state.is_err()
            || (status.state == role.state
                && status.vote == role.vote
                && status.current_leader == role.current_leader)
    }

    /// Why the instance has ended.
    fn end_reason(&mut self) -> String {
        self.current().err().unwrap_or_else(|| "the instance ended".to_owned())
    }
}

impl Instance {
    /// The current status.
    pub fn status(&self) -> InstanceStatus<'_> {
        InstanceStatus(self.metrics.borrow_watched())
    }

    /// The voters, ascending; none if the instance has ended. Unlike the status, this knows them from the first moment.
    pub(crate) fn voters(&self) -> BoxFuture<'_, Vec<u64>> {
        let voters = self
            .raft
            .with_raft_state(|state| state.membership_state.effective().voter_ids().collect());
        Box::pin(async move { voters.await.unwrap_or_default() })
    }

    /// Time since the last request of the leader, if this replica follows one.
    pub(crate) fn leader_silence(&self) -> BoxFuture<'_, Option<Duration>> {
        let heard = self.raft.with_raft_state(|state| {
            state.vote_last_modified().filter(|_| state.vote_ref().committed)
        });
        Box::pin(async move { Some(heard.await.ok()??.elapsed()) })
    }

    /// Watches who leads, and whether the instance fails.
    pub fn watch_status(&self) -> StatusWatch {
        StatusWatch { status: self.metrics.clone(), role: self.raft.server_metrics() }
    }

    /// The leader, as far as this replica knows.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.status().leader()
    }

    /// The current term.
    pub fn term(&self) -> u64 {
        self.status().term()
    }

    /// On the leader: index of the last entry that `follower` is known to have.
    pub fn matched_index(&self, follower: ReplicaId) -> Option<u64> {
        self.status().matched_index(follower)
    }

    /// On the leader: number of entries that `follower` is behind; `None` if it never responded.
    pub fn lag(&self, follower: ReplicaId) -> Option<u64> {
        let status = self.status();
        let matched = status.matched_index(follower)?;
        Some(status.last_log_index().unwrap_or(0).saturating_sub(matched))
    }

    /// On the leader: whether `follower` has all entries.
    pub fn is_caught_up(&self, follower: ReplicaId) -> bool {
        let status = self.status();
        let last = status.last_log_index();
        last.is_some() && status.matched_index(follower) >= last
    }

    /// On the leader: the followers that never responded to it.
    pub fn silent_followers(&self) -> Vec<ReplicaId> {
        let status = self.status();
        let matched = status.replication().into_iter().flatten();
        matched.filter(|(_, id)| id.is_none()).map(|(follower, _)| ReplicaId(*follower)).collect()
    }
}
