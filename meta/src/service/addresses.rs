//! Clusters, members and nodes as messages name them.

use crate::state::{MetaState, NodeIntent};
use isotherm_proto::internal as pb;
use isotherm_types::{ClusterId, NodeId};

/// The cluster that a request names; 0: none.
pub(super) fn cluster_named(id: u64) -> Option<ClusterId> {
    (id != 0).then_some(ClusterId(id))
}

/// All members with their addresses.
pub(super) fn member_list(members: Vec<(NodeId, String)>) -> Vec<pb::Member> {
    members.into_iter().map(|(id, address)| pb::Member { id: id.get(), address }).collect()
}

/// Addresses of all nodes that are not decommissioned.
pub(super) fn node_addresses(state: &MetaState) -> Vec<pb::NodeAddress> {
    let is_gone = |id| state.intent(id) == NodeIntent::Decommissioned;
    let nodes = state.nodes().iter().filter(|(id, _)| !is_gone(**id));
    nodes
        .map(|(id, record)| pb::NodeAddress {
            id: id.get(),
            address: record.details.address.clone(),
            incarnation: record.incarnation.get(),
        })
        .collect()
}
