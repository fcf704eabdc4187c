//! How reports change the map, and what nodes learn from it.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, leader_report, member};
use super::test_member::eventually;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_transport::Principal;
use isotherm_types::{Key, RangeDescriptor, RangeId};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_split_enters_the_map_when_both_halves_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let ids = member
        .service
        .allocate_ids(pb::AllocateIdsRequest { count: 1, cluster_id: 0 })
        .await
        .unwrap();
    assert_eq!(ids.first, 7);
    let old = member.state().ranges().get(RangeId(6)).unwrap().clone();
    let spans = old.span.split_at(&[Key::from_static(b"~~")]).unwrap();
    let epoch = old.epoch.next_version();
    let parent = RangeDescriptor { span: spans[0].clone(), epoch, ..old.clone() };
    let child = RangeDescriptor { id: RangeId(7), span: spans[1].clone(), epoch, ..old };
    let report = |d| pb::HeartbeatRequest {
        seeded: 1,
        reports: vec![leader_report(d, 3)],
        ..beat(&nodes[0])
    };
    member.service.heartbeat(report(&child)).unwrap();
    let len = || member.state().ranges().len();
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(len(), 6);
    member.service.heartbeat(report(&parent)).unwrap();
    eventually("the split is in the map", || len() == 7).await;
    member.state().ranges().check_tiling();
    let asked = pb::GetRangesRequest { range_id: 7, ..Default::default() };
    let located = member.service.get_ranges(asked, &Principal::default()).unwrap().ranges.remove(0);
    assert_eq!((located.leader_node, located.leader_term), (nodes[0].node_id, 3));
    let missing = pb::GetRangesRequest { range_id: 99, ..Default::default() };
    assert_eq!(
        member.service.get_ranges(missing, &Principal::default()).unwrap_err().code(),
        Code::NotFound
    );
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_gets_the_newer_descriptor_until_its_removed_replica_is_gone() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let before = member.state().ranges().get(RangeId(1)).unwrap().clone();
    let removed = before.replicas[2];
    let host = nodes.iter().find(|n| n.node_id == removed.node.get()).unwrap();
    let of = |d: &RangeDescriptor| pb::RangeReport {
        replica_id: removed.id.get(),
        is_leader: false,
        ..leader_report(d, 3)
    };
    let beat_with = |reports, gone| {
        let beat = pb::HeartbeatRequest { seeded: 1, reports, gone, ..beat(host) };
        member.service.heartbeat(beat).unwrap().removed
    };
    assert!(beat_with(vec![of(&before)], vec![]).is_empty());
    let mut after = before.clone();
    after.epoch = before.epoch.next_conf_ver();
    after.replicas.pop();
    let other = nodes.iter().find(|n| n.node_id == before.replicas[0].node.get()).unwrap();
    let changed = vec![leader_report(&after, 3)];
    member
        .service
        .heartbeat(pb::HeartbeatRequest { seeded: 1, reports: changed, ..beat(other) })
        .unwrap();
    let known = || member.state().ranges().get(RangeId(1)) == Some(&after);
    eventually("the change is in the map", known).await;
    for _ in 0..2 {
        assert_eq!(beat_with(vec![], vec![]), [pb::Descriptor::from(&after)]);
    }
    assert!(beat_with(vec![], vec![1]).is_empty(), "the replica is gone");
    // The node restarts with an old disk and reports the replica again.
    assert_eq!(beat_with(vec![of(&before)], vec![]), [pb::Descriptor::from(&after)]);
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_missed_a_merge_gets_the_descriptor_of_the_merged_range() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let get = |range| member.state().ranges().get(RangeId(range)).cloned();
    let (left, right) = (get(1).unwrap(), get(2).unwrap());
    let hosts = |d: &RangeDescriptor, node: &pb::RegisterNodeResponse| pb::RangeReport {
        replica_id: d.replicas.iter().find(|r| r.node.get() == node.node_id).unwrap().id.get(),
        is_leader: false,
        ..leader_report(d, 3)
    };
    let beat_with = |node, reports, gone| {
        let beat = pb::HeartbeatRequest { seeded: 1, reports, gone, ..beat(node) };
        member.service.heartbeat(beat).unwrap().removed
    };
    let mut frozen = right.clone();
    frozen.epoch = right.epoch.next_version();
    assert!(beat_with(&nodes[0], vec![hosts(&frozen, &nodes[0])], vec![]).is_empty());
    let mut wide = left.clone();
    wide.epoch.version = frozen.epoch.version + 1;
    let (start, end) = (left.span.start().clone(), right.span.end().clone());
    wide.span = isotherm_types::KeyRange::new(start, end).unwrap();
    beat_with(&nodes[1], vec![leader_report(&wide, 3)], vec![]);
    eventually("the merge is in the map", || get(2).is_none() && get(1) == Some(wide.clone()))
        .await;
    member.state().ranges().check_tiling();
    for _ in 0..2 {
        let removed = beat_with(&nodes[0], vec![hosts(&left, &nodes[0])], vec![]);
        assert_eq!(removed, [pb::Descriptor::from(&wide)]);
    }
    assert!(beat_with(&nodes[0], vec![], vec![2]).is_empty(), "the replica is gone");
    assert!(beat_with(&nodes[1], vec![hosts(&wide, &nodes[1])], vec![]).is_empty());
    // The child of a split that is not in the map yet must not be removed.
    let mut child = wide.clone();
    child.id = RangeId(99);
    child.epoch = wide.epoch.next_version();
    child.span = right.span.clone();
    assert!(beat_with(&nodes[0], vec![hosts(&child, &nodes[0])], vec![]).is_empty());
    member.close().await;
}
