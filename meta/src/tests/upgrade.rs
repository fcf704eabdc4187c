//! The version of new and of older clusters, and the software that is refused.
#![allow(clippy::unwrap_used)]

use super::fixtures::{FOUNDING, beat, bootstrapped, member, register, start};
use super::test_member::{TestMember, eventually};
use crate::state::{Command, NodeDetails, NodeIntent, Reply};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::{ClusterId, ClusterVersion, KeyRange, NodeId, RaftTiming};
use std::path::Path;
use std::sync::Arc;

const OLDEST: ClusterVersion = ClusterVersion::OLDEST;

/// The member of a cluster that was bootstrapped at the first version and has a user, and its three nodes.
async fn old_cluster(dir: &Path) -> (TestMember, Vec<pb::RegisterNodeResponse>) {
    let (cluster, timing) = (ClusterId(7), RaftTiming::FAST);
    let mut log = vec![Command::Found { cluster, timing, founding: FOUNDING }];
    log.extend((1..=3).map(|n| {
        let details = NodeDetails { address: format!("node:{n}"), ..NodeDetails::default() };
        Command::RegisterNode { node: None, details }
    }));
    log.extend([
        Command::Bootstrap { ranges: vec![(KeyRange::all(), (1..=3).map(NodeId).collect())] },
        Command::SeedingDone,
        Command::SetSetting { name: "user.shop".into(), value: "isotherm:limited/shop?".into() },
    ]);
    let member = TestMember::open_after(&Arc::default(), 1, 1, dir, FOUNDING, log).await;
    eventually("the member leads", || member.leads()).await;
    let nodes = member.state().nodes().clone().into_iter().map(|(id, record)| {
        let (node_id, incarnation) = (id.get(), record.incarnation.get());
        pb::RegisterNodeResponse { node_id, incarnation, ..Default::default() }
    });
    let nodes = nodes.collect();
    (member, nodes)
}

fn beat_of(node: &pb::RegisterNodeResponse, supports: u16) -> pb::HeartbeatRequest {
    pb::HeartbeatRequest { seeded: 1, supports_version: supports.into(), ..beat(node) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cluster_admits_its_first_node_at_a_version_that_takes_writes() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    assert_eq!(register(&member, 0, "node:1").await.cluster_version, OLDEST.to_wire());
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_cluster_raises_itself_once_all_have_reported_and_only_to_the_oldest_version() {
    let dir = tempfile::tempdir().unwrap();
    let (member, mut nodes) = old_cluster(dir.path()).await;
    let service = &member.service;
    nodes[0] = register(&member, nodes[0].node_id, "node:1").await;
    assert_eq!(nodes[0].cluster_version, ClusterVersion::FIRST.to_wire());
    let report = |count: usize| {
        for node in &nodes[..count] {
            // Replicas that are behind block only `finalize`.
            let behind = pb::HeartbeatRequest { replicas_behind: 1, ..beat_of(node, OLDEST.0 + 1) };
            service.heartbeat(behind).unwrap();
        }
    };
    let refused = service.heartbeat(beat_of(&nodes[2], OLDEST.0 - 1)).unwrap_err();
    assert!(refused.code() == Code::Incompatible && refused.0.message.contains("c3300c34"));
    report(2);
    let raise = member.parts.upgrader.raise_to_oldest(member.parts.meta.leading().unwrap());
    assert!(tokio::time::timeout(std::time::Duration::from_millis(500), raise).await.is_err());
    assert!(service.status().await.unwrap().problems[0].contains("writes wait"));
    let blockers = service.upgrade_status().await.unwrap().blockers;
    assert!(blockers.iter().any(|why| why.starts_with("node 3")), "{blockers:?}");
    let settings = || service.get_settings(Default::default()).unwrap().settings;
    let before = settings();

    eventually("the raise", || {
        report(3);
        member.state().version() > ClusterVersion::FIRST
    })
    .await;
    assert_eq!(member.state().version(), OLDEST);
    assert_eq!(settings(), before);
    assert_eq!(member.state().catalog().text("user.shop"), "isotherm:limited/shop?");
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_cluster_does_not_wait_for_a_lost_node_that_is_being_decommissioned() {
    let dir = tempfile::tempdir().unwrap();
    let (member, mut nodes) = old_cluster(dir.path()).await;
    let meta = &member.parts.meta;
    let details = NodeDetails { address: "node:4".into(), ..NodeDetails::default() };
    let joined = meta.propose(Command::RegisterNode { node: None, details }, None).await.unwrap();
    let Reply::Node { id, incarnation } = joined else { panic!("{joined:?}") };
    let (node, intent) = (NodeId(nodes[2].node_id), NodeIntent::Decommissioning);
    (nodes[2].node_id, nodes[2].incarnation) = (id.get(), incarnation.get());
    assert_eq!(meta.propose(Command::SetIntent { node, intent }, None).await.unwrap(), Reply::Done);
    eventually("the raise", || {
        for node in &nodes {
            member.service.heartbeat(beat_of(node, OLDEST.0)).unwrap();
        }
        member.state().version() == OLDEST
    })
    .await;
    assert_eq!(member.state().intent(node), intent, "it still has its replica");
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_an_earlier_version_raises_itself_and_continues_above_what_nodes_know() {
    let dir = tempfile::tempdir().unwrap();
    let (member, nodes) = old_cluster(dir.path()).await;
    let service = &member.service;
    // The third node is gone.
    let ahead = |n: usize| {
        let high_water = Some(pb::HighWater { range_id: 50, ..Default::default() });
        service.heartbeat_confirmed(pb::HeartbeatRequest { high_water, ..beat(&nodes[n]) })
    };
    let allocate = || service.allocate_ids(pb::AllocateIdsRequest { count: 1, cluster_id: 0 });
    assert_eq!(ahead(0).await.unwrap_err().code(), Code::Unavailable, "the node must not end");
    assert!(allocate().await.unwrap_err().0.message.contains("older copy"));

    eventually("the raise", || member.state().version() == OLDEST).await;
    ahead(0).await.unwrap();
    assert!(allocate().await.unwrap_err().0.message.contains("only 1 of 3 nodes"));
    ahead(1).await.unwrap();
    assert!(allocate().await.unwrap().first > 50);
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn software_that_does_not_fit_is_refused_and_a_silent_node_blocks_finalize() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let current = ClusterVersion::CURRENT;
    assert_eq!(member.state().version(), current);
    register(&member, nodes[2].node_id, "node:3").await;
    let refused = member.service.finalize_upgrade().await.unwrap_err();
    assert!(refused.code() == Code::Condition && refused.0.message.contains("node 3"), "{refused}");

    let (current, old) = (current.to_wire(), OLDEST.to_wire() - 1);
    for (supports_from, supports_version, why) in
        [(0, 0, "c3300c34"), (2, old, "c3300c34"), (current + 1, current + 2, "is too new")]
    {
        let address = "node:4".to_owned();
        let request =
            pb::RegisterNodeRequest { address, supports_from, supports_version, ..start() };
        let refused = member.service.register_node(request).await.unwrap_err();
        assert!(
            refused.code() == Code::Incompatible && refused.0.message.contains(why),
            "{refused}"
        );
    }
    member.close().await;
}
