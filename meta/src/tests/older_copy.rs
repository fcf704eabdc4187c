//! Nodes that know more than the agreed state.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, member};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::ClusterVersion;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_an_earlier_version_issues_nothing_until_the_upgrade_is_finalized() {
    let dir = tempfile::tempdir().unwrap();
    let first = member(dir.path()).await;
    let nodes = bootstrapped(&first).await;
    first.close().await;
    let member = member(dir.path()).await;
    let service = &member.service;
    // The third node is gone.
    let ahead = |n: usize| {
        service.heartbeat_confirmed(pb::HeartbeatRequest {
            high_water: Some(pb::HighWater { range_id: 50, ..Default::default() }),
            supports_version: ClusterVersion::CURRENT.to_wire(),
            ..beat(&nodes[n])
        })
    };
    let allocate = || service.allocate_ids(pb::AllocateIdsRequest { count: 1, cluster_id: 0 });
    assert_eq!(ahead(0).await.unwrap_err().code(), Code::Unavailable, "the node must not end");
    assert!(service.status().await.unwrap().problems[0].contains("upgrade finalize"));
    assert!(allocate().await.unwrap_err().0.message.contains("older copy"));

    service.finalize_upgrade().await.unwrap();
    ahead(0).await.unwrap();
    assert!(allocate().await.unwrap_err().0.message.contains("only 1 of 3 nodes"));
    ahead(1).await.unwrap();
    assert!(allocate().await.unwrap().first > 50);
    member.close().await;
}
