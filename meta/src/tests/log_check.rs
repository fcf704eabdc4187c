//! Registration of nodes whose log lacks synced writes.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, member};
use super::test_member::TestMember;
use crate::state::LogPosition;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::{ClusterVersion, Incarnation, NodeId};
use std::time::{Duration, Instant};

async fn register(
    member: &TestMember,
    node: &pb::RegisterNodeResponse,
    log_start: u64,
    log_synced: u64,
) -> Result<pb::RegisterNodeResponse, WireError> {
    let request = pb::RegisterNodeRequest { log_start, log_synced, ..request(node) };
    member.service.register_node(request).await
}

/// The registration of a node whose log is empty.
fn request(node: &pb::RegisterNodeResponse) -> pb::RegisterNodeRequest {
    pb::RegisterNodeRequest {
        node_id: node.node_id,
        cluster_id: node.cluster_id,
        address: "node:9".into(),
        supports_version: ClusterVersion::CURRENT.to_wire(),
        ..Default::default()
    }
}

/// Repeats a registration while it is pending, and calls `meanwhile` before each repetition.
async fn registered(
    member: &TestMember,
    node: &pb::RegisterNodeResponse,
    log: (u64, u64),
    meanwhile: impl Fn(),
) -> Result<pb::RegisterNodeResponse, WireError> {
    loop {
        let response = register(member, node, log.0, log.1).await?;
        if response.log_check() != pb::LogCheck::Pending {
            return Ok(response);
        }
        assert_eq!(response.incarnation, 0, "nothing was registered");
        meanwhile();
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Sends a heartbeat that reports all replicas of the node.
fn send_heartbeat(member: &TestMember, node: &pb::RegisterNodeResponse, log_synced: u64) {
    send_reports(member, node, log_synced, &[]);
}

/// Sends a heartbeat with all replicas of the node. `live`: the nodes that respond to it as the leader of all
/// ranges; none: it does not lead.
fn send_reports(
    member: &TestMember,
    node: &pb::RegisterNodeResponse,
    log_synced: u64,
    live: &[&pb::RegisterNodeResponse],
) {
    let ranges: Vec<_> = member.state().ranges().iter().cloned().collect();
    let reports = ranges.iter().map(|range| {
        let replica = |node: &pb::RegisterNodeResponse| {
            range.replica_on(NodeId(node.node_id)).unwrap().id.get()
        };
        pb::RangeReport {
            descriptor: Some(range.into()),
            term: 1,
            replica_id: replica(node),
            is_leader: !live.is_empty(),
            live_replicas: live.iter().map(|node| replica(node)).collect(),
            ..Default::default()
        }
    });
    let reports = reports.collect();
    let request = pb::HeartbeatRequest { seeded: 1, log_synced, reports, ..beat(node) };
    member.service.heartbeat(request).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_whose_log_is_behind_is_refused_unless_its_votes_are_needed() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    send_heartbeat(&member, &nodes[0], 100);
    // An ordinary restart: the log knows the last start and has at least the reported writes.
    let complete = register(&member, &nodes[0], nodes[0].incarnation, 100).await.unwrap();
    assert_eq!(complete.log_check(), pb::LogCheck::Complete);
    // The position is kept when a node registers: the response may have been lost.
    let again = register(&member, &nodes[0], nodes[0].incarnation, 99).await.unwrap();
    assert_eq!(again.log_check(), pb::LogCheck::Pending);
    send_heartbeat(&member, &complete, 20);
    // A copy from before that start, while the node runs.
    let old = (nodes[0].incarnation, 500);
    let refused =
        registered(&member, &complete, old, || send_heartbeat(&member, &complete, 30)).await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.code(), Code::Condition);
    assert!(refused.0.message.contains("is running"), "{refused}");
    assert!(
        member.service.heartbeat(beat(&complete)).is_ok(),
        "the running node is still accepted"
    );
    // The same copy after the node has ended: the others have a quorum in each range.
    let (second, third) = (&nodes[1], &nodes[2]);
    let others = || {
        send_reports(&member, second, 7, &[second, third]);
        send_heartbeat(&member, third, 7);
    };
    let behind = (complete.incarnation, 29);
    let refused = registered(&member, &complete, behind, others).await.unwrap_err();
    assert_eq!(refused.code(), Code::Condition);
    assert!(refused.0.message.contains("empty data directory"), "{refused}");
    // Another log is behind as well: no leader could be elected without one of the two.
    let one = || send_heartbeat(&member, second, 8);
    let (first, third) = tokio::join!(
        registered(&member, &complete, behind, one),
        registered(&member, third, (third.incarnation, 1), one),
    );
    let (first, third) = (first.unwrap(), third.unwrap());
    assert_eq!([first.log_check(), third.log_check()], [pb::LogCheck::Needed; 2]);
    // Nodes that were admitted with a log that was behind do not count for a quorum.
    let meanwhile = || {
        send_reports(&member, &first, 41, &[&first, &third]);
        send_heartbeat(&member, &third, 7);
    };
    let second = registered(&member, second, (second.incarnation, 1), meanwhile).await.unwrap();
    assert_eq!(second.log_check(), pb::LogCheck::Needed);
    // A log without any entry is behind.
    send_heartbeat(&member, &second, 9);
    let empty = member.service.register_node(request(&second)).await.unwrap();
    assert_eq!(empty.log_check(), pb::LogCheck::Pending);
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_positions_are_replicated_and_outlast_the_leader() {
    let dir = tempfile::tempdir().unwrap();
    let first = member(dir.path()).await;
    let supports_version = ClusterVersion::CURRENT.to_wire();
    let mut nodes = Vec::new();
    for n in 1..=3 {
        let request = pb::RegisterNodeRequest {
            address: format!("node:{n}"),
            supports_version,
            ..Default::default()
        };
        nodes.push(first.service.register_node(request).await.unwrap());
    }
    let known = |node: &pb::RegisterNodeResponse| first.state().log_position(NodeId(node.node_id));
    let deadline = Instant::now() + Duration::from_secs(20);
    while nodes.iter().any(|node| known(node).is_none()) {
        assert!(Instant::now() < deadline, "the positions are not replicated");
        for node in &nodes {
            let request = pb::HeartbeatRequest {
                supports_version,
                knows_version: supports_version,
                log_synced: 50 + node.node_id,
                ..beat(node)
            };
            first.service.heartbeat(request).unwrap();
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let node = &nodes[1];
    let synced = 50 + node.node_id;
    let start = Incarnation(node.incarnation);
    assert_eq!(known(node), Some(LogPosition { start, synced }));
    first.close().await;
    // The new leader has received no heartbeat.
    let second = member(dir.path()).await;
    let behind = register(&second, node, node.incarnation, synced - 1).await.unwrap();
    assert_eq!(behind.log_check(), pb::LogCheck::Pending);
    let complete = register(&second, node, node.incarnation, synced).await.unwrap();
    assert_eq!(complete.log_check(), pb::LogCheck::Complete);
    second.close().await;
}
