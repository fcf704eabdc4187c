//! Ensures that this member leads, by a quorum round (read index) or by a lease.

use super::propose::not_leader;
use crate::Instance;
use crate::consensus::ReadIndexError;
use crate::group::applied::StateMachine;
use crate::group::{Group, GroupError};
use isotherm_types::ReplicaId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl<M: StateMachine> Group<M> {
    /// Ensures that this member leads, by a quorum round that starts after this call, and waits until it has
    /// applied all entries that were committed by then. Returns the term.
    pub async fn ensure_leadership(&self) -> Result<u64, GroupError> {
        let timeout = Duration::from_millis(self.timing.election_max_ms * 2);
        match tokio::time::timeout(timeout, self.read_index()).await {
            Ok(result) => result,
            Err(_) => Err(GroupError::TimedOut),
        }
    }

    /// The term in which this member leads by a lease. Entries of earlier leaders may not be applied yet.
    pub fn leased_term(&self) -> Option<u64> {
        let instance = self.running().ok()?;
        let leadership = instance.leadership()?;
        // A removed leader hands over by itself.
        let votes = instance.status().membership().voter_ids().any(|id| id == self.member.get());
        let is_leased = votes
            && instance.has_lease(leadership, self.timing.shortened().lease())
            && self.handed_over_term.load(Ordering::Acquire) < leadership.term
            && self.pause_gate().is_open();
        is_leased.then_some(leadership.term)
    }

    /// Begins a transfer, and returns whether it did. The lease ends first, because it does not prevent that election.
    pub(in crate::group) async fn hand_over(&self, instance: &Arc<Instance>, target: u64) -> bool {
        let (term, patience) = (instance.term(), self.timing.heartbeat_timeout());
        self.handed_over_term.fetch_max(term, Ordering::AcqRel);
        let leader = instance.clone();
        // In a task of its own, because the lease does not return if the caller gives up.
        let began = self.tasks.spawn(async move {
            // Early timestamps can be confirmed only until the election, and their entries would be withdrawn. One round gives them time.
            let _ = tokio::time::timeout(patience, leader.read_index(Duration::ZERO, None)).await;
            leader.term() == term && leader.transfer_leader(ReplicaId(target)).await
        });
        let began = began.await.unwrap_or(false);
        if began {
            // openraft acts on its current term.
            self.handed_over_term.fetch_max(instance.term(), Ordering::AcqRel);
        }
        began
    }

    async fn read_index(&self) -> Result<u64, GroupError> {
        let instance = self.running()?;
        let before = instance.check_leadership().map_err(not_leader)?;
        let read_index = match instance.read_index(Duration::ZERO, None).await {
            Ok(read_index) => read_index,
            Err(ReadIndexError::NotLeader(error)) => return Err(not_leader(error)),
            Err(ReadIndexError::NoQuorum) => return Err(GroupError::TimedOut),
            Err(ReadIndexError::Ended) => return Err(GroupError::Stopped),
        };
        let mut applied = self.applied.index();
        let reached = applied.wait_for(|index| *index >= read_index).await;
        reached.map_err(|_| GroupError::Stopped)?;
        if !self.pause_gate().opened().await {
            return Err(GroupError::TimedOut);
        }
        // If this member was re-elected in between, the round confirmed its earlier term only.
        let after = instance.check_leadership().map_err(not_leader)?;
        if before != after {
            return Err(GroupError::NotLeader { leader: None });
        }
        Ok(after.term)
    }
}
