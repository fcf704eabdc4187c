//! The bootstrap of a new cluster.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, leader_report, member, register};
use super::test_member::eventually;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_transport::Principal;
use isotherm_types::RangeDescriptor;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_and_the_cluster_bootstraps() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let before = member.service.status().await.unwrap();
    assert!(!before.bootstrapped);
    let waiting = "not bootstrapped: waiting for 3 of 3 nodes; start each with `isotherm node ";
    assert!(before.problems[0].starts_with(waiting), "{:?}", before.problems);
    let early = member
        .service
        .get_ranges(pb::GetRangesRequest::default(), &Principal::default())
        .unwrap_err();
    assert_eq!(early.code(), Code::Unavailable);
    let nodes = bootstrapped(&member).await;
    assert!(nodes.iter().all(|n| n.ts > 0 && n.cluster_id != 0 && n.timing.is_some()));
    let ranges =
        member.service.get_ranges(pb::GetRangesRequest::default(), &Principal::default()).unwrap();
    assert_eq!((ranges.ranges.len(), ranges.nodes.len()), (6, 3));
    let status = member.service.status().await.unwrap();
    assert_eq!((status.ranges_total, status.ranges_unavailable), (6, 0));
    assert!(status.problems.is_empty(), "{:?}", status.problems);
    member.close().await;
}

/// A node dies before it reports that it has created its initial ranges, and they are moved to other nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seeding_does_not_wait_for_ranges_that_were_moved_off_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let mut nodes = Vec::new();
    for n in 1..=3 {
        nodes.push(register(&member, 0, &format!("node:{n}")).await);
    }
    let beats =
        || nodes.iter().map(|n| member.service.heartbeat(beat(n)).unwrap()).collect::<Vec<_>>();
    eventually("the bootstrap", || beats().iter().all(|b| b.seed_number == 1)).await;
    for node in &nodes[..2] {
        member.service.heartbeat(pb::HeartbeatRequest { seeded: 1, ..beat(node) }).unwrap();
    }
    let first: Vec<_> = member.state().ranges().iter().cloned().collect();
    let without_dead = |d: &RangeDescriptor| {
        let mut after = RangeDescriptor { epoch: d.epoch.next_conf_ver(), ..d.clone() };
        after.replicas.retain(|r| r.node.get() != nodes[2].node_id);
        after
    };
    let move_off = |ranges: &[RangeDescriptor]| {
        let reports = ranges.iter().map(|d| leader_report(&without_dead(d), 3)).collect();
        let changed = pb::HeartbeatRequest { seeded: 1, reports, ..beat(&nodes[0]) };
        member.service.heartbeat(changed).unwrap();
    };
    move_off(&first[..1]);
    let is_moved = |d: &RangeDescriptor| {
        let meta_state = member.state();
        meta_state.ranges().get(d.id).is_some_and(|now| now.replicas.len() == 2)
    };
    eventually("one change is in the map", || is_moved(&first[0])).await;
    // The node has restarted meanwhile, and reports no created ranges.
    let seed = member.service.heartbeat(beat(&nodes[2])).unwrap().seed;
    assert!(seed.iter().all(|d| d.id != first[0].id.get()) && seed.len() == 5);
    move_off(&first[1..]);
    let seeding_done = || member.state().seeds().is_empty();
    eventually("the seeds are cleared without the node", seeding_done).await;
    member.close().await;
}
