//! Changes of the leader of the meta service.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, leader_report, register, three_members};
use super::test_member::{TestMember, eventually};
use isotherm_local_net::Net;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use std::sync::Arc;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_names_the_leader_and_a_new_leader_requests_all_reports() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let (members, leader) = three_members(&net, dir.path()).await;
    let follower = (leader + 1) % 3;
    let leader_id = members[leader].id().get();
    let names_leader = || members[follower].service.members_response().leader == leader_id;
    eventually("the follower knows the leader", names_leader).await;
    let refused = members[follower].service.list_nodes().unwrap_err();
    assert_eq!((refused.code(), refused.0.leader_node), (Code::NotLeader, leader_id));
    let nodes = bootstrapped(&members[leader]).await;
    members[leader].group.transfer_away().await;
    let next = || (0..3).find(|i| *i != leader && members[*i].leads());
    eventually("another leader", || next().is_some()).await;
    let member = &members[next().unwrap()];
    let without_heartbeats = member.service.status().await.unwrap();
    assert_eq!(without_heartbeats.ranges_unavailable, 0, "{:?}", without_heartbeats.problems);
    let heartbeat = pb::HeartbeatRequest { replicas: 6, seeded: 1, ..beat(&nodes[0]) };
    assert!(member.service.heartbeat(heartbeat.clone()).unwrap().report_all);
    let descriptors: Vec<_> = member.state().ranges().iter().cloned().collect();
    let reports = descriptors.iter().map(|d| leader_report(d, 5)).collect();
    let all = pb::HeartbeatRequest { reports, ..heartbeat };
    assert!(!member.service.heartbeat(all).unwrap().report_all);
    for member in members {
        member.close().await;
    }
}

/// The isolated leader does not know its successor: if it still responded, nodes and clients would not look
/// for the new leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_leader_names_no_leader_and_refuses_heartbeats() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let (members, leader) = three_members(&net, dir.path()).await;
    let member = &members[leader];
    let node = register(member, 0, "node:1").await;
    member.service.heartbeat(beat(&node)).unwrap();
    assert_eq!(member.service.members_response().leader, member.id().get());
    net.isolate(member.id(), true);
    let others = || members.iter().filter(|m| m.id() != member.id());
    eventually("another leader", || others().any(TestMember::leads)).await;
    eventually("it names no leader", || member.service.members_response().leader == 0).await;
    assert!(member.group.leadership().borrow().is_leader, "it does not know its successor");
    let refused = member.service.heartbeat(beat(&node)).unwrap_err();
    assert_eq!((refused.code(), refused.0.leader_node), (Code::NotLeader, 0));
    net.isolate(member.id(), false);
    let next = others().find(|m| m.leads()).unwrap().id().get();
    eventually("it names the new leader", || member.service.members_response().leader == next)
        .await;
    for member in members {
        member.close().await;
    }
}
