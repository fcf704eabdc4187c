//! Routes of the ranges that this node hosts, for clients that cannot reach the meta service.

use super::convert::{key_range, status};
use super::ready::Ready;
use isotherm_proto::internal as pb;
use isotherm_rangestore::ReplicaStatus;
use isotherm_transport::Principal;
use isotherm_types::KeyRange;
use isotherm_types::limits::ROUTES_MAX;
use tonic::Status;

impl Ready {
    /// The routes of the ranges on this node, and the known addresses of all nodes.
    pub(super) fn routes(
        &self,
        request: pb::ListRoutesRequest,
        sender: &Principal,
    ) -> Result<pb::ListRoutesResponse, Status> {
        let span = match request.span {
            None => KeyRange::all(),
            span => key_range(span).map_err(status)?,
        };
        let limit = routes_max(request.limit);
        let mut replicas = self.store.replicas_in(&sender.candidates(&span));
        replicas.sort_by(|a, b| a.descriptor.span.start().cmp(b.descriptor.span.start()));
        let visible =
            replicas.iter().filter_map(|replica| sender.clip_route(self.route(replica), &span));
        let ranges = visible.take(limit).collect();
        let known = self.peers.addresses().into_iter().map(|(node, address)| pb::NodeAddress {
            id: node.get(),
            address,
            incarnation: self.incarnations.newest(node).get(),
        });
        let own = pb::NodeAddress {
            id: self.me.get(),
            address: self.address.clone(),
            incarnation: self.incarnations.own().get(),
        };
        let nodes = known.chain([own]).collect();
        Ok(pb::ListRoutesResponse { cluster_id: self.cluster.get(), ranges, nodes })
    }

    fn route(&self, replica: &ReplicaStatus) -> pb::RangeLocation {
        let descriptor = &replica.descriptor;
        let leader = replica.leader_replica;
        let leader = leader.and_then(|id| descriptor.replicas.iter().find(|r| r.id == id));
        let leader_node = match leader {
            _ if replica.is_leader => self.me.get(),
            leader => leader.map_or(0, |r| r.node.get()),
        };
        pb::RangeLocation {
            descriptor: Some(descriptor.into()),
            leader_node,
            leader_term: replica.term,
            live_replicas: replica.live_replicas.iter().map(|id| id.get()).collect(),
            ..pb::RangeLocation::default()
        }
    }
}

/// Most routes in one response. `limit` is from the request; 0: the maximum.
fn routes_max(limit: u32) -> usize {
    match limit as usize {
        0 => ROUTES_MAX,
        limit => limit.min(ROUTES_MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_in_one_response_are_limited() {
        let most = ROUTES_MAX as u32;
        assert_eq!([0, 1, most, most + 1, u32::MAX].map(routes_max), [256, 1, 256, 256, 256]);
    }
}
