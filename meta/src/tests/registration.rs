//! Registration of nodes, and who is refused.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, member, register, three_members};
use super::test_member::eventually;
use isotherm_local_net::Net;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_transport::Principal;
use std::sync::Arc;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_node_keeps_its_id_and_its_former_incarnation_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let first = register(&member, 0, "node:1").await;
    let second = register(&member, first.node_id, "node:2").await;
    assert_eq!(second.node_id, first.node_id);
    assert!(second.incarnation > first.incarnation && second.ts > first.ts);
    assert_eq!(member.service.heartbeat(beat(&first)).unwrap_err().code(), Code::Condition);
    assert!(member.service.heartbeat(beat(&second)).is_ok());
    let unknown = pb::HeartbeatRequest { node_id: 99, ..beat(&second) };
    assert_eq!(member.service.heartbeat(unknown).unwrap_err().code(), Code::NotFound);
    let foreign = pb::RegisterNodeRequest {
        node_id: 1,
        cluster_id: first.cluster_id ^ 1,
        address: "node:1".into(),
        ..Default::default()
    };
    assert_eq!(member.service.register_node(foreign).await.unwrap_err().code(), Code::Incompatible);
    // Long labels would be part of every snapshot of the members.
    let long = pb::RegisterNodeRequest {
        address: "node:3".into(),
        labels: [("zone".into(), "z".repeat(1_000))].into(),
        ..Default::default()
    };
    assert_eq!(member.service.register_node(long).await.unwrap_err().code(), Code::Invalid);
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_for_another_cluster_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let (cluster_id, other) = (nodes[0].cluster_id, nodes[0].cluster_id ^ 1);
    let beat = |cluster_id| pb::HeartbeatRequest { cluster_id, ..beat(&nodes[0]) };
    let refused = member.service.heartbeat_confirmed(beat(other)).await.unwrap_err();
    assert_eq!(refused.code(), Code::Incompatible);
    assert!(refused.0.message.contains("founded again"), "{refused}");
    for known in [cluster_id, 0] {
        let response = member.service.heartbeat_confirmed(beat(known)).await.unwrap();
        assert!(response.nodes.iter().all(|n| n.incarnation != 0), "{:?}", response.nodes);
    }
    let ranges = |cluster_id| {
        member.service.get_ranges(
            pb::GetRangesRequest { cluster_id, ..Default::default() },
            &Principal::default(),
        )
    };
    assert_eq!(ranges(other).unwrap_err().code(), Code::Incompatible);
    assert_eq!(ranges(cluster_id).unwrap().cluster_id, cluster_id);
    assert_eq!(ranges(0).unwrap().cluster_id, cluster_id);
    let ids =
        |cluster_id| member.service.allocate_ids(pb::AllocateIdsRequest { count: 1, cluster_id });
    assert_eq!(ids(other).await.unwrap_err().code(), Code::Incompatible);
    assert!(ids(cluster_id).await.is_ok());
    member.close().await;
}

/// A node whose heartbeat is refused ends. A leader that was replaced without knowing it must not refuse
/// one, because it may not know the last start of the node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_leader_does_not_refuse_incarnations_that_it_does_not_know() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let (members, old) = three_members(&net, dir.path()).await;
    let first = register(&members[old], 0, "node:1").await;
    net.isolate(members[old].id(), true);
    let next = || (0..3).find(|i| *i != old && members[*i].leads());
    eventually("another leader", || next().is_some()).await;
    let new = next().unwrap();
    let second = register(&members[new], first.node_id, "node:1").await;
    let fresh = register(&members[new], 0, "node:2").await;
    for registered in [&second, &fresh] {
        let refused = members[old].service.heartbeat_confirmed(beat(registered)).await.unwrap_err();
        assert!(matches!(refused.code(), Code::Unavailable | Code::NotLeader), "{refused}");
    }
    let refused = members[new].service.heartbeat_confirmed(beat(&first)).await.unwrap_err();
    assert_eq!(refused.code(), Code::Condition);
    assert!(refused.0.message.contains("started again"), "{refused}");
    for member in members {
        member.close().await;
    }
}
