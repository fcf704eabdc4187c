//! The input of the scheduler.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, leader_report, member, register};
use super::test_member::eventually;
use crate::scheduling::Views;
use isotherm_proto::internal as pb;
use isotherm_scheduler::Liveness;
use isotherm_transport::Principal;
use isotherm_types::{NodeId, RangeId, ReplicaDescriptor, ReplicaId};
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_node_is_quiet_before_it_counts_as_down() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let mut views = Views::new(Instant::now(), None);
    let silent = NodeId(nodes[2].node_id);
    let mut seen = Vec::new();
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(4) {
        for node in &nodes[..2] {
            member.service.heartbeat(pb::HeartbeatRequest { seeded: 1, ..beat(node) }).unwrap();
        }
        // A new leader has no view in its first two seconds.
        if let Some(view) = views.view(&member.parts.registry) {
            let state = |node| {
                let view = &view.nodes[&node];
                (view.liveness == Liveness::Up, view.is_quiet)
            };
            assert!(nodes[..2].iter().all(|node| state(NodeId(node.node_id)) == (true, false)));
            seen.push(state(silent));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    seen.dedup();
    assert!(seen.ends_with(&[(true, true), (false, true)]), "{seen:?}");
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_with_a_hot_key_is_listed_first_and_routes_do_not_name_the_key() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let hot_keys = vec![pb::HotKey { key: "k".into(), reads: 9_000.0, requests: 300.0 }];
    let fast = Some(pb::Rates { cores: 0.1, ..Default::default() });
    let loads = vec![
        pb::RangeLoad { range_id: 1, term: 3, fast, ..Default::default() },
        pb::RangeLoad { range_id: 2, term: 3, hot_keys: hot_keys.clone(), ..Default::default() },
    ];
    member.service.heartbeat(pb::HeartbeatRequest { seeded: 1, loads, ..beat(&nodes[0]) }).unwrap();
    let first = member.service.hot(pb::HotRequest { limit: 1 }).unwrap().ranges.remove(0);
    assert_eq!((first.range_id, first.load.unwrap().hot_keys), (2, hot_keys));
    let asked = pb::GetRangesRequest { range_id: 2, ..Default::default() };
    let route = member.service.get_ranges(asked, &Principal::default()).unwrap().ranges.remove(0);
    assert!(route.load.unwrap().hot_keys.is_empty());
    member.close().await;
}

/// The map shows no replica on the target yet, so the registration of another node at its address removes it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_to_a_node_that_was_replaced_is_given_up() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let to_node = register(&member, 0, "node:4").await.node_id;
    let from_node = nodes[0].node_id;
    let request = pb::MoveRangeRequest { range_id: 1, from_node, to_node, limit_ms: 3_600_000 };
    let id = member.service.move_range(request).await.unwrap().operation.unwrap().id;
    register(&member, 0, "node:4").await;
    assert!(!member.state().nodes().contains_key(&NodeId(to_node)));
    let is_cancelled = || {
        let listed = member.service.list_operations(pb::ListOperationsRequest { id });
        listed.unwrap().operations[0].state == "cancelled"
    };
    eventually("the move is given up", is_cancelled).await;
    member.close().await;
}

/// The report of the new voter arrives after its node was removed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_on_a_node_that_was_replaced_is_moved() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let mut nodes = bootstrapped(&member).await;
    let replaced = NodeId(register(&member, 0, "node:4").await.node_id);
    nodes.push(register(&member, 0, "node:4").await);
    let mut d = member.state().ranges().get(RangeId(1)).unwrap().clone();
    d.replicas[2] = ReplicaDescriptor { id: ReplicaId(4), node: replaced, ..d.replicas[2] };
    d.next_replica_id = ReplicaId(5);
    d.epoch.conf_ver += 3;
    let is_moved = || {
        for node in &nodes {
            let leads = NodeId(node.node_id) == d.replicas[0].node;
            let reports = leads.then(|| leader_report(&d, 3)).into_iter().collect();
            let heartbeat = pb::HeartbeatRequest { seeded: 1, reports, ..beat(node) };
            member.service.heartbeat(heartbeat).unwrap();
        }
        member.state().moves().running().any(|operation| operation.from == replaced)
    };
    eventually("the replica is moved", is_moved).await;
    member.close().await;
}
