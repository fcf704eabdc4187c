//! Leadership of a replica: who leads, and who may campaign.

use super::{Instance, Replica, WakeReason};
use crate::context::StoreMethod;
use isotherm_proto::internal::ColumnState;
use isotherm_raft::network::CampaignOrder;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_types::{ReplicaDescriptor, ReplicaId, fault};
use std::sync::Arc;

/// Most entries by which a follower with stored columns may be behind the best one and still be preferred. Writes wait until it
/// has them.
const STORED_LAG_MAX: u64 = 8;

impl Replica {
    /// The current consensus instance; `None` while the replica starts, or after it has ended.
    pub(crate) fn instance(&self) -> Option<Arc<Instance>> {
        self.instance.load_full()
    }

    /// The leadership that this replica holds now, if any.
    pub(crate) fn leadership(&self) -> Option<CommittedLeaderId> {
        self.instance.load().as_ref().and_then(|instance| instance.leadership())
    }

    /// Whether the replica may campaign, once its votes are not withheld any more.
    pub(crate) fn may_lead(&self) -> bool {
        !self.is_voting_disabled() && !self.is_damaged()
    }

    /// Whether the replica could take over the leadership now. Not in the first moments after its start, in which it does
    /// not vote.
    pub(crate) fn may_lead_now(&self) -> bool {
        self.may_lead() && self.instance().is_some_and(|instance| !instance.withholds_votes())
    }

    /// On the leader: the `eligible` replica that can take over the leadership soonest: the most up-to-date one of
    /// those that respond. Stored columns only decide between equals.
    pub(crate) fn quickest_successor(
        &self,
        instance: &Instance,
        is_eligible: impl Fn(&ReplicaDescriptor) -> bool,
    ) -> Option<ReplicaDescriptor> {
        let descriptor = self.descriptor();
        let can_lead = |v: &&ReplicaDescriptor| {
            v.id != self.id && v.role.may_lead() && !self.is_lossy(v.id) && is_eligible(v)
        };
        let live = self.status().live_replicas;
        let others = descriptor.voters().filter(can_lead);
        others
            .max_by_key(|v| {
                (
                    live.contains(&v.id),
                    !self.ctx.detector.suspects(v.node),
                    instance.matched_index(v.id),
                    self.column_peers.is(v.id, ColumnState::Stored),
                )
            })
            .copied()
    }

    /// The voter that should lead next: the most current one, unless another has stored columns, responds, and is nearly as
    /// current.
    pub(crate) fn successor(
        &self,
        instance: &Instance,
        is_eligible: impl Fn(&ReplicaDescriptor) -> bool,
    ) -> Option<ReplicaDescriptor> {
        let quickest = self.quickest_successor(instance, &is_eligible)?;
        let least = instance.matched_index(quickest.id).map(|at| at.saturating_sub(STORED_LAG_MAX));
        let live = self.status().live_replicas;
        let is_preferred = |voter: &ReplicaDescriptor| {
            is_eligible(voter)
                && self.column_peers.is(voter.id, ColumnState::Stored)
                && live.contains(&voter.id)
                && !self.ctx.detector.suspects(voter.node)
                && instance.matched_index(voter.id) >= least
        };
        self.quickest_successor(instance, is_preferred).or(Some(quickest))
    }

    /// Starts an election in a range without a leader. Leases that this replica has granted in the meantime
    /// are respected.
    pub(crate) async fn campaign(&self) -> Result<(), String> {
        self.candidate()?.campaign().await
    }

    /// Campaigns by `order` of the leader `from`.
    pub(crate) async fn campaign_for(&self, from: ReplicaId, order: &[u8]) -> Result<(), String> {
        let candidate = self.candidate()?;
        if fault!(CampaignDuringLeases) {
            return candidate.campaign_at_once().await;
        }
        candidate.campaign_for(from, order).await
    }

    /// Wakes the replica and returns its instance if it may campaign.
    fn candidate(&self) -> Result<Arc<Instance>, String> {
        if !self.may_lead() {
            return Err("this replica is damaged or lost log entries: it is being rebuilt".into());
        }
        self.wake(WakeReason::Asked);
        let instance = self.instance().ok_or("the range is starting")?;
        if instance.withholds_votes() {
            return Err("this replica does not vote yet after its start".into());
        }
        Ok(instance)
    }

    /// Orders an up-to-date follower to campaign. `term` is that of this leader, which no longer serves
    /// requests. `target` is tried first, then the other voters.
    pub(crate) async fn order_campaign(&self, term: u64, target: ReplicaId) {
        let order = CampaignOrder { term }.encode();
        let descriptor = self.descriptor();
        let mut others: Vec<_> = descriptor.voters().filter(|v| v.id != self.id).collect();
        others.sort_by_key(|v| v.id != target);
        for other in others {
            if self.request(other, StoreMethod::Campaign, order.clone()).await.is_ok() {
                return;
            }
        }
    }
}
