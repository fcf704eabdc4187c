//! Transfers leadership to another member.
//!
//! openraft never cancels a transfer: if the target fails, the leader serves nothing until the next election.
//! Therefore only a member whose log is complete is a target, and it is told to campaign if the transfer
//! takes too long.

use crate::consensus::Instance;
use crate::group::Group;
use crate::group::applied::StateMachine;
use crate::group::method::GroupMethod;
use crate::network::CampaignOrder;
use isotherm_types::{NodeId, ReplicaId};
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(5);

impl<M: StateMachine> Group<M> {
    /// Transfers leadership to the voter with the longest log, if this member leads. Returns when it has
    /// heard from its successor, or after a timeout.
    pub async fn transfer_away(&self) {
        self.transfer_to_any(|_| true).await;
    }

    /// As [`Self::transfer_away`], among the voters that `is_eligible` accepts.
    pub async fn transfer_to_any(&self, is_eligible: impl Fn(NodeId) -> bool + Sync) {
        let Ok(instance) = self.running() else { return };
        let Some(leadership) = instance.leadership() else { return };
        let timeout = Duration::from_millis(self.timing.election_max_ms);
        let deadline = Instant::now() + timeout;
        let target = loop {
            match self.closest(&instance, &is_eligible) {
                Some((target, true)) => break target,
                _ if Instant::now() >= deadline => return,
                _ => tokio::time::sleep(POLL).await,
            }
        };
        if !self.hand_over(&instance, target).await {
            return;
        }
        if self.wait_for_successor(&instance, timeout).await || instance.leadership().is_none() {
            return;
        }
        tracing::warn!(
            target_member = target,
            "leadership transfer takes too long, telling the target to campaign"
        );
        let order = CampaignOrder { term: leadership.term }.encode();
        let response = self.call_member(target, GroupMethod::Campaign, order, timeout);
        if let Err(error) = response.await {
            tracing::warn!(error = %error, "target does not campaign");
        }
        self.wait_for_successor(&instance, timeout * 2).await;
    }

    /// The other eligible voter with the longest log, and whether that log is complete.
    fn closest(
        &self,
        instance: &Instance,
        is_eligible: impl Fn(NodeId) -> bool,
    ) -> Option<(u64, bool)> {
        let status = instance.status();
        status.replication()?;
        let index = |id: &u64| status.matched_index(ReplicaId(*id));
        let others = status.membership().voter_ids().filter(|id| *id != self.member.get());
        let closest = others.filter(|id| is_eligible(NodeId(*id))).max_by_key(index)?;
        Some((closest, index(&closest) >= status.last_log_index()))
    }

    /// Returns whether another member leads within `timeout`. To have stepped down is not enough: the vote has not left
    /// the process then, and is lost if it stops.
    async fn wait_for_successor(&self, instance: &Instance, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while instance.leader().is_none_or(|leader| leader.get() == self.member.get()) {
            if Instant::now() >= deadline {
                return false;
            }
            tokio::time::sleep(POLL).await;
        }
        true
    }
}
