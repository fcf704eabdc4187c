//! Members with registered nodes.
#![allow(clippy::unwrap_used)]

use super::test_member::{TestMember, eventually};
use crate::state::Founding;
use isotherm_local_net::Net;
use isotherm_proto::internal as pb;
use isotherm_types::{ClusterVersion, HistoryProtection, RangeDescriptor, Timestamp};
use std::path::Path;
use std::sync::Arc;

pub(super) const FOUNDING: Founding = Founding { nodes: 3, ranges: 6, replicas: 3 };

pub(super) async fn member(dir: &Path) -> TestMember {
    let net = Arc::new(Net::default());
    let member = TestMember::open(&net, 1, 1, dir, FOUNDING).await;
    eventually("the member leads", || member.leads()).await;
    member
}

/// A request to protect the timestamp `at` with the setting `protected.backup-1`.
pub(super) fn protection(at: Timestamp, until: Timestamp) -> pb::SetSettingRequest {
    let value = HistoryProtection { at, until, owner: "the backup /b".into() }.to_string();
    pb::SetSettingRequest { name: "protected.backup-1".into(), value, ..Default::default() }
}

/// The registration of a new node, without its address.
pub(super) fn start() -> pb::RegisterNodeRequest {
    let [supports_from, supports_version] =
        [ClusterVersion::OLDEST, ClusterVersion::CURRENT].map(ClusterVersion::to_wire);
    pb::RegisterNodeRequest { supports_from, supports_version, ..Default::default() }
}

pub(super) async fn register(
    member: &TestMember,
    node: u64,
    address: &str,
) -> pb::RegisterNodeResponse {
    let cluster = member.state().cluster().unwrap();
    let request = pb::RegisterNodeRequest {
        node_id: node,
        cluster_id: if node == 0 { 0 } else { cluster.get() },
        address: address.into(),
        ..start()
    };
    member.service.register_node(request).await.unwrap()
}

pub(super) fn beat(of: &pb::RegisterNodeResponse) -> pb::HeartbeatRequest {
    let (node_id, incarnation) = (of.node_id, of.incarnation);
    let supports_version = ClusterVersion::CURRENT.to_wire();
    pb::HeartbeatRequest { node_id, incarnation, supports_version, ..Default::default() }
}

pub(super) fn leader_report(d: &RangeDescriptor, term: u64) -> pb::RangeReport {
    pb::RangeReport {
        descriptor: Some(d.into()),
        is_leader: true,
        term,
        live_replicas: d.replicas.iter().map(|r| r.id.get()).collect(),
        ..Default::default()
    }
}

/// Three members of one group, and the index of the one that leads.
pub(super) async fn three_members(net: &Arc<Net>, dir: &Path) -> (Vec<TestMember>, usize) {
    let mut members = Vec::new();
    for me in 1..=3 {
        let dir = dir.join(me.to_string());
        members.push(TestMember::open(net, me, 3, &dir, FOUNDING).await);
    }
    eventually("a leader", || members.iter().any(TestMember::leads)).await;
    let leader = members.iter().position(TestMember::leads).unwrap();
    (members, leader)
}

/// Registers three nodes and bootstraps the cluster, until all of them have created their initial ranges.
pub(super) async fn bootstrapped(member: &TestMember) -> Vec<pb::RegisterNodeResponse> {
    let mut nodes = Vec::new();
    for n in 1..=3 {
        nodes.push(register(member, 0, &format!("node:{n}")).await);
    }
    let beats =
        || nodes.iter().map(|n| member.service.heartbeat(beat(n)).unwrap()).collect::<Vec<_>>();
    eventually("the bootstrap", || beats().iter().all(|b| b.seed_number == 1)).await;
    for response in beats() {
        assert_eq!(response.seed.len(), 6);
        assert_eq!(response.nodes.len(), 3);
    }
    for node in &nodes {
        let done = pb::HeartbeatRequest { seeded: 1, ..beat(node) };
        assert!(member.service.heartbeat(done).unwrap().seed.is_empty());
    }
    let seeding_done = || member.state().seeds().is_empty();
    eventually("the seeds are cleared", seeding_done).await;
    nodes
}
