//! Leadership of a replica: who may campaign, and when a leader serves no requests.

use super::{Instance, Replica, WakeReason};
use crate::context::StoreMethod;
use isotherm_raft::network::CampaignOrder;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_types::{ReplicaDescriptor, ReplicaId, fault};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Marks a running transfer, during which the leader neither reads nor proposes. On drop the leader serves
/// again, unless openraft has already begun the transfer: then it stops itself until the next election.
pub struct TransferGuard(Arc<Replica>);

impl Drop for TransferGuard {
    fn drop(&mut self) {
        self.0.transferring.store(false, Ordering::Release);
    }
}

/// Stops a leader from serving requests while its disk is stalled. On drop it serves again, unless the guard
/// was committed.
pub struct YieldGuard(Option<Arc<Replica>>);

impl YieldGuard {
    /// Another replica was asked to lead: this one serves nothing before [`Replica::serve_again`].
    pub fn commit(mut self) {
        self.0 = None;
    }
}

impl Drop for YieldGuard {
    fn drop(&mut self) {
        if let Some(replica) = &self.0 {
            replica.serve_again();
        }
    }
}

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

    /// Whether this leader serves no requests, because another replica is about to lead.
    pub(crate) fn is_transferring(&self) -> bool {
        self.transferring.load(Ordering::Acquire) || self.has_yielded()
    }

    /// Stops serving for a transfer of the leadership. `None` if a transfer is already running.
    pub(crate) fn begin_transfer(self: &Arc<Self>) -> Option<TransferGuard> {
        let was_running = self.transferring.swap(true, Ordering::AcqRel);
        self.break_lease();
        (!was_running).then(|| TransferGuard(self.clone()))
    }

    /// Stops serving because the disk does not respond.
    pub(crate) fn yield_leadership(self: &Arc<Self>) -> YieldGuard {
        self.yielded.store(true, Ordering::Release);
        self.break_lease();
        YieldGuard(Some(self.clone()))
    }

    /// Whether another replica was asked to lead because the disk does not respond.
    pub(crate) fn has_yielded(&self) -> bool {
        self.yielded.load(Ordering::Acquire)
    }

    /// Called when the disk responds again.
    pub(crate) fn serve_again(&self) {
        self.yielded.store(false, Ordering::Release);
    }

    /// On the leader: the `eligible` replica that can take over the leadership soonest: the most up-to-date one of
    /// those that respond.
    pub(crate) fn successor(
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
        others.max_by_key(|v| (live.contains(&v.id), instance.matched_index(v.id))).copied()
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
