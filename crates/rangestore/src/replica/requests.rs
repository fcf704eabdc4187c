//! Requests of a replica to another replica of its range, in addition to those of openraft.

use super::Replica;
use crate::context::StoreMethod;
use bytes::Bytes;
use futures::future::join_all;
use isotherm_raft::SendError;
use isotherm_types::{ReplicaDescriptor, fault};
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
        match self.request(other, StoreMethod::MayLead, Bytes::new()).await {
            Ok(may_lead) => may_lead[..] != [0],
            Err(error) => StoreMethod::is_unknown_to_peer(&error),
        }
    }

    /// Tells the other voters that this replica runs. A leader that did not find it tries again only once per second. A
    /// node that has missed a chain of splits would wait so long for each of them, and could stay behind for ever.
    pub(crate) async fn announce_start(&self) {
        if fault!("ISOTHERM_FAULT_START_SILENTLY") {
            return;
        }
        let (descriptor, mut requests) = (self.descriptor(), Vec::new());
        for other in descriptor.voters().filter(|voter| voter.id != self.id) {
            requests.push(self.request(other, StoreMethod::Started, Bytes::new()));
        }
        // If one is lost, the leader tries again by itself.
        join_all(requests).await;
    }

    /// Whether the replica `other` reports that it leads the range.
    pub(crate) async fn is_led_by(&self, other: &ReplicaDescriptor) -> bool {
        self.request(other, StoreMethod::Leads, Bytes::new()).await.is_ok()
    }
}
