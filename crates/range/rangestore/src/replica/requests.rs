//! Requests of a replica to another replica of its range, in addition to those of openraft.

use super::Replica;
use crate::context::StoreMethod;
use bytes::Bytes;
use futures::future::join_all;
use isotherm_raft::SendError;
use isotherm_types::{ReplicaDescriptor, ReplicaId, fault};
use std::time::Duration;

const CALL_TIMEOUT: Duration = Duration::from_millis(500);

impl Replica {
    /// Sends a request to the replica `to`.
    pub(crate) async fn request(
        &self,
        to: &ReplicaDescriptor,
        method: StoreMethod,
        payload: Bytes,
    ) -> Result<Bytes, SendError> {
        let header = method.between(self.range, self.id, to.id);
        self.ctx.sender.call(to.node, header, payload, CALL_TIMEOUT).await
    }

    /// Whether the replica `other` responds and could take over the leadership now.
    pub(crate) async fn can_hand_over_to(&self, other: &ReplicaDescriptor) -> bool {
        self.may_other_lead(other, Bytes::new()).await
    }

    /// Whether it also knows its next deadlines.
    pub(crate) async fn is_warm(&self, other: &ReplicaDescriptor) -> bool {
        self.may_other_lead(other, Bytes::from_static(&[1])).await
    }

    async fn may_other_lead(&self, other: &ReplicaDescriptor, payload: Bytes) -> bool {
        let response = self.request(other, StoreMethod::MayLead, payload).await;
        response.is_ok_and(|may_lead| may_lead[..] != [0])
    }

    /// Tells the other voters that this replica runs. A leader that did not find it tries again only once per second. A
    /// node that has missed a chain of splits would wait a second for each of them, and could stay behind for ever.
    pub(crate) async fn announce_start(&self) {
        if fault!(StartSilently) {
            return;
        }
        let (descriptor, mut requests) = (self.descriptor(), Vec::new());
        for other in descriptor.voters().filter(|voter| voter.id != self.id) {
            requests.push(self.request(other, StoreMethod::Started, Bytes::new()));
        }
        // If one is lost, the timers of its receiver do the same later.
        join_all(requests).await;
    }

    /// Handles [`Self::announce_start`] of the replica `other`. A leader replicates to it now. A replica that has lost its
    /// leader campaigns now, because it may have lacked only this vote.
    pub(crate) async fn note_start_of(&self, other: ReplicaId) -> Result<(), String> {
        let instance = self.instance().ok_or("the replica does not run")?;
        instance.retry_replication(other).await;
        // The first election of a child belongs to the leader of its parent. A sleeping follower has no valid lease,
        // although its leader is alive. Otherwise the pre-vote protects a leader; it may restart an election that is running.
        let is_new =
            instance.built.elapsed() < Duration::from_millis(self.ctx.timing.election_max_ms);
        if is_new || !self.hibernation.is_awake() || !self.may_lead_now() {
            return Ok(());
        }
        if fault!(CampaignOnlyByTimer) {
            return Ok(());
        }
        instance.campaign().await
    }

    /// Whether the replica `other` reports that it leads the range.
    pub(crate) async fn is_led_by(&self, other: &ReplicaDescriptor) -> bool {
        self.request(other, StoreMethod::Leads, Bytes::new()).await.is_ok()
    }
}
