//! Tests of replicas that missed the merge of their range.

use super::merge::{L, R, WAIT, halves, purging};
use crate::context::StoreTuning;
use crate::testing::{Cluster, put, value};
use isotherm_types::request::Write;
use isotherm_types::{Fault, Key, KeyRange, NodeId, RangeDescriptor, RangeId, ReplicaId};
use std::time::Duration;

/// Id of a range that a split creates.
const CHILD: RangeId = RangeId(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leftover_replica_of_merged_range_is_destroyed() {
    let cluster = Cluster::start(4, StoreTuning::default()).await;
    cluster.seed_on(&[1, 2, 3], &halves(), 1).await;
    cluster.write(vec![put("z", "1")]).await;
    // A fourth replica of the right range is removed while its node is isolated.
    let learner = cluster.add_learner(R, 4).await;
    cluster.wait_for("node 4 has a replica", || cluster.store(4).replica(R).is_some()).await;
    cluster.net.isolate(NodeId(4), true);
    cluster.step(R, async |store, d| store.admin().remove_learner(R, d.epoch, learner).await).await;
    let m = cluster.plan_merge("a");
    let frozen = cluster.freeze(&m).await.unwrap();
    // A replica that its neighbour on this node has not absorbed yet is not destroyed.
    assert!(cluster.await_frozen(&[1, 2, 3], &frozen, WAIT).await);
    let mut newer = cluster.locate(b"a");
    (newer.span, newer.epoch.version) = (KeyRange::all(), frozen.epoch.version + 1);
    cluster.store(1).take_newer(vec![newer]);
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(cluster.store(1).replica(R).is_some());
    let merged = cluster.absorb(&m).await.unwrap();
    cluster.net.isolate(NodeId(4), false);
    let narrow = frozen.clone();
    cluster.store(4).take_newer(vec![narrow]);
    assert!(
        cluster.store(4).replica(R).is_some(),
        "the replica was destroyed because of a descriptor of its own range"
    );
    cluster.store(4).take_newer(vec![merged]);
    cluster
        .wait_for("the leftover replica is destroyed", || cluster.store(4).replica(R).is_none())
        .await;
    assert_eq!(cluster.get("z").await.as_deref(), Some("1"));
    cluster.stop().await;
}

/// The merged range is split again at the same key. Node 3 missed both changes, and their log entries are
/// purged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_leftover_is_replaced_by_new_child() {
    let mut cluster = Cluster::start(3, purging()).await;
    cluster.seed(&halves()).await;
    cluster.write(vec![put("z", "1")]).await;
    let m = cluster.plan_merge("a");
    cluster.freeze_everywhere(&m).await;
    cluster.crash_node(3).await;
    cluster.absorb(&m).await.unwrap();
    let split = cluster.split("m", CHILD.get()).await;
    cluster.write(vec![put("z", "2")]).await;
    let before = cluster.leader(L).await;
    let first =
        |cluster: &Cluster| cluster.store(before).replica(L).unwrap().status().first_log_index;
    let begun = first(&cluster);
    while first(&cluster) < begun + 40 {
        for n in 0..40 {
            let key = Key::from(format!("k{n:03}"));
            cluster.write(vec![Write::Put { key, value: value(2000) }]).await;
        }
    }
    cluster.start_node(3).await;
    let version = |node: u64| {
        let left = cluster.store(node).replica(L).unwrap();
        left.descriptor().epoch.version
    };
    cluster
        .wait_for("node 3 has a snapshot of the left range", || version(3) == version(before))
        .await;
    let leftover = cluster.store(3).replica(R).unwrap();
    assert!(leftover.is_frozen());
    // A rebuilt instance of the left range does not absorb the leftover replica.
    let left = cluster.store(3).replica(L).unwrap();
    let instance = left.instance().unwrap();
    instance.shutdown().await;
    let rebuilt = || left.instance().is_some_and(|i| i.generation > instance.generation);
    cluster.wait_for("the instance is rebuilt", rebuilt).await;
    drop((leftover, left, instance));
    // As the meta service does, repeatedly.
    let child = split.into_iter().find(|d| d.id == CHILD).unwrap();
    let is_created = || {
        cluster.store(3).take_newer(vec![child.clone()]);
        cluster.store(3).replica(CHILD).is_some_and(|r| r.applied_index() > 0)
    };
    cluster.wait_for("node 3 has a replica of the child", is_created).await;
    assert!(cluster.store(3).replica(R).is_none());
    cluster.assert_replicas_agree("z").await;
    cluster.assert_replicas_agree("a").await;
    assert_eq!(cluster.get("z").await.as_deref(), Some("2"));
    cluster.crash_node(3).await;
    cluster.start_node(3).await;
    assert!(cluster.store(3).replica(CHILD).is_some());
    cluster.stop().await;
}

/// Splits the left range, and merges its child with the right range. Node 3 applies the freeze, but neither the split
/// nor the merge until `stall_apply_of` is reset. Returns the merged range.
async fn merge_into_child_that_node_3_lacks(cluster: &Cluster) -> RangeDescriptor {
    cluster.seed(&halves()).await;
    cluster.write(vec![put("z", "1")]).await;
    cluster.lead(L, 1).await;
    cluster.lead(R, 1).await;
    let store = cluster.store(3);
    // The switch stalls all instances of one generation, so the right range needs another one.
    let right = store.replica(R).unwrap();
    let instance = right.instance().unwrap();
    instance.shutdown().await;
    let is_rebuilt = || right.instance().is_some_and(|i| i.generation > instance.generation);
    cluster.wait_for("the instance is rebuilt", is_rebuilt).await;
    let left = store.replica(L).unwrap().instance().unwrap();
    store.ctx.faults.set(Fault::StallApplyOf, left.generation);
    cluster.split("g", CHILD.get()).await;
    cluster.write(vec![put("h", "1")]).await;
    let merged = cluster.merge("h").await;
    assert!(store.replica(CHILD).is_none() && right.is_frozen());
    merged
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_replica_is_kept_for_the_child_of_a_pending_split() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    let merged = merge_into_child_that_node_3_lacks(&cluster).await;
    let is_destroyed = cluster.store(3).destroy(R, &merged).await.unwrap();
    cluster.store(3).ctx.faults.set(Fault::StallApplyOf, 0);
    assert!(!is_destroyed, "the replica was destroyed before its node applied the merge");
    let has_merged =
        || cluster.store(3).replica(CHILD).is_some_and(|r| r.descriptor().span == merged.span);
    cluster.wait_for("node 3 has applied the merge", has_merged).await;
    cluster.assert_replicas_agree("z").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_lacks_the_range_to_absorb_is_rebuilt() {
    let mut cluster = Cluster::start(3, StoreTuning::default()).await;
    let merged = merge_into_child_that_node_3_lacks(&cluster).await;
    let faults = &cluster.store(3).ctx.faults;
    faults.set(Fault::ForgetPendingSplits, 1);
    assert!(cluster.store(3).destroy(R, &merged).await.unwrap());
    faults.set(Fault::StallApplyOf, 0);
    let is_damaged = || cluster.store(3).replica(CHILD).is_some_and(|r| r.is_damaged());
    cluster.wait_for("the replica counts as damaged", is_damaged).await;
    // The entry must not keep the node from starting.
    cluster.crash_node(3).await;
    cluster.start_node(3).await;
    let is_removed = || {
        let range = cluster.locate(b"z");
        range.is_stable() && range.replica_on(NodeId(3)).is_none()
    };
    cluster.wait_for("the replica is removed from the range", is_removed).await;
    cluster.remove_from(3, &cluster.locate(b"z")).await;
    let added = cluster.add_learner(CHILD, 3).await;
    cluster.promote(CHILD, added, ReplicaId(0)).await;
    cluster.assert_replicas_agree("z").await;
    assert_eq!(cluster.get("z").await.as_deref(), Some("1"));
    cluster.stop().await;
}
