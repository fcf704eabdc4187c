//! Tests of ranges that continue from their last replica, which is on node 3.

use crate::context::{RangeError, StoreTuning, TimestampSource};
use crate::replica::has_tombstone;
use crate::store::ForcedRange;
use crate::testing::{Cluster, put};
use isotherm_rangestate::command::WriteRequest;
use isotherm_storage::{LogOp, ReplicaKey};
use isotherm_types::{Fault, KeyRange, NodeId, RangeDescriptor, RangeId, WriteId};
use std::time::Duration;

const OLD: RangeId = RangeId(1);

fn forced(id: u64, start: &'static str, end: &'static str, source: Option<RangeId>) -> ForcedRange {
    let mut descriptor =
        RangeDescriptor::first(RangeId(id), KeyRange::new(start, end).unwrap(), &[NodeId(3)]);
    descriptor.epoch.version = 100;
    ForcedRange { descriptor, source }
}

/// From now on node 3 applies no entries of the first range.
async fn with_stopped_follower(spans: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(spans).await;
    cluster.lead(OLD, 1).await;
    cluster.write(vec![put("a", "old")]).await;
    cluster.write(vec![put("x", "old")]).await;
    cluster.assert_replicas_agree("a").await;
    cluster.assert_replicas_agree("x").await;
    cluster.store(3).replica(OLD).unwrap().end().await;
    cluster
}

/// Gives node 3 the rest of the log without the knowledge that it is committed, and stops the other nodes.
async fn lose_majority(cluster: &mut Cluster) {
    let (leader, survivor) = (cluster.store(cluster.leader(OLD).await), cluster.store(3));
    let own = survivor.replica(OLD).unwrap();
    let last = survivor
        .ctx
        .log
        .last(own.key())
        .unwrap()
        .map_or(own.applied_index(), |record| record.index);
    let records = leader
        .ctx
        .log
        .entries(leader.replica(OLD).unwrap().key(), last + 1, last + 1000, 1 << 20)
        .unwrap();
    assert_eq!(records[0].index, last + 1);
    survivor
        .ctx
        .sync_log(|done| LogOp::Append { replica: own.key(), records, done })
        .await
        .unwrap();
    cluster.stop_node(1).await;
    cluster.stop_node(2).await;
}

async fn assert_rows(cluster: &Cluster, a: Option<&str>, x: Option<&str>) {
    assert_eq!(cluster.get("a").await.as_deref(), a);
    assert_eq!(cluster.get("x").await.as_deref(), x);
}

#[tokio::test(flavor = "multi_thread")]
async fn forced_range_keeps_its_tail_and_its_results_through_a_crash_at_every_step() {
    let mut cluster = with_stopped_follower(&[("", "")]).await;
    let id = cluster.write_id();
    let first = cluster.write_as(id, vec![put("a", "new")]).await;
    lose_majority(&mut cluster).await;
    let key = cluster.store(3).replica(OLD).unwrap().key();
    for step in 1..=3 {
        // A flush in the background can have completed the step before.
        if cluster.store(3).replica(OLD).is_some() {
            cluster.store(3).ctx.faults.set(Fault::KillAtForceStep, step);
            let error =
                cluster.store(3).force(vec![forced(10, "", "", Some(OLD))]).await.unwrap_err();
            assert!(error.to_string().contains("stopped by a test"), "step {step}: {error}");
            cluster.crash_node(3).await;
            cluster.start_node(3).await;
        }
        assert_eq!(cluster.store(3).replicas().len(), 1, "step {step}");
    }
    assert_rows(&cluster, Some("new"), Some("old")).await;
    assert_eq!(cluster.write_as(id, vec![put("a", "new")]).await.ts, first.ts);
    assert_eq!(cluster.store(3).ctx.log.last(key).unwrap(), None);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forced_range_has_the_writes_after_a_split_in_its_tail() {
    let mut cluster = with_stopped_follower(&[("", "")]).await;
    cluster.split("m", 2).await;
    cluster.write(vec![put("a", "new")]).await;
    // No later entry proves that this one is committed.
    cluster.split("g", 3).await;
    lose_majority(&mut cluster).await;
    cluster.store(3).force(vec![forced(10, "", "", Some(OLD))]).await.unwrap();
    assert_eq!(cluster.store(3).replicas().len(), 1);
    assert_rows(&cluster, Some("new"), Some("old")).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forced_range_has_the_writes_after_a_merge_in_its_tail() {
    let mut cluster = with_stopped_follower(&[("", "m"), ("m", "")]).await;
    cluster.merge("a").await;
    cluster.write(vec![put("x", "new")]).await;
    lose_majority(&mut cluster).await;
    cluster.store(3).force(vec![forced(10, "", "", Some(OLD))]).await.unwrap();
    assert_rows(&cluster, Some("old"), Some("new")).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_range_continues_if_its_merge_is_not_known_to_be_committed() {
    let mut cluster = with_stopped_follower(&[("", "m"), ("m", "")]).await;
    cluster.merge("a").await;
    lose_majority(&mut cluster).await;
    let ranges = vec![forced(10, "", "m", Some(OLD)), forced(11, "m", "", Some(RangeId(2)))];
    cluster.store(3).force(ranges).await.unwrap();
    assert_rows(&cluster, Some("old"), Some("old")).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_range_is_forced_only_where_the_node_has_no_copy() {
    let mut cluster = with_stopped_follower(&[("", "")]).await;
    cluster.write(vec![put("a", "new")]).await;
    lose_majority(&mut cluster).await;
    let refused = cluster.store(3).force(vec![forced(11, "m", "", None)]).await;
    assert!(matches!(refused, Err(RangeError::Condition(_))), "{refused:?}");
    cluster.store(3).force(vec![forced(10, "", "m", Some(OLD))]).await.unwrap();
    cluster.store(3).force(vec![forced(11, "m", "", None)]).await.unwrap();
    assert_rows(&cluster, Some("new"), None).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn child_that_continues_elsewhere_is_neither_removed_nor_absorbed() {
    let mut cluster = with_stopped_follower(&[("", "")]).await;
    let child = cluster.split("m", 2).await.remove(1);
    cluster.write(vec![put("b", "proves the split")]).await;
    lose_majority(&mut cluster).await;
    // As if the child had split at "t", and kept its quorum.
    let ranges = vec![forced(10, "", "m", Some(OLD)), forced(11, "t", "", Some(OLD))];
    cluster.store(3).force(ranges).await.unwrap();
    let key = ReplicaKey { range: child.id, replica: child.replica_on(NodeId(3)).unwrap().id };
    assert!(!has_tombstone(&cluster.store(3).ctx, key).unwrap());
    let absorbed = cluster.store(3).replica(RangeId(11)).unwrap().applied_now().1.absorbed;
    assert!(absorbed.is_empty(), "{absorbed:?}");
    assert_rows(&cluster, Some("old"), Some("old")).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn left_half_of_a_merge_in_the_tail_continues_without_a_damaged_right_half() {
    let mut cluster = with_stopped_follower(&[("", "m"), ("m", "")]).await;
    cluster.write(vec![put("a", "new")]).await;
    cluster.merge("a").await;
    cluster.write(vec![put("x", "proves the merge")]).await;
    lose_majority(&mut cluster).await;
    cluster.store(3).replica(RangeId(2)).unwrap().found_damage(&"damaged by a test");
    let left = cluster.store(3).replica(OLD).unwrap().describe_copy().unwrap();
    assert_eq!(left.logged.unwrap().span, left.applied.unwrap().span);
    let ranges = vec![forced(10, "", "m", Some(OLD)), forced(11, "m", "", None)];
    cluster.store(3).force(ranges).await.unwrap();
    assert_rows(&cluster, Some("new"), None).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_whose_result_may_be_lost_is_refused_also_after_a_split() {
    for source in [None, Some(OLD)] {
        let cluster = Cluster::start(3, StoreTuning::default()).await;
        if source.is_some() {
            cluster.seed_on(&[3], &[("", "")], 1).await;
        }
        let new_id = async || WriteId {
            issued_at: cluster.oracle.timestamp().await.unwrap(),
            ..cluster.write_id()
        };
        let retry = WriteRequest::new(new_id().await, [put("x", "again")]);
        cluster.store(3).force(vec![forced(10, "", "", source)]).await.unwrap();
        cluster.write_as(new_id().await, vec![put("a", "new")]).await;
        cluster.split("m", 11).await;
        cluster.write_as(new_id().await, vec![put("x", "new")]).await;
        let (range, timeout) = (cluster.locate(b"x"), Duration::from_secs(20));
        let retried = cluster.store(3).write(range.id, range.epoch.version, retry, timeout).await;
        assert_eq!(retried, Err(RangeError::Expired), "{source:?}");
        cluster.stop().await;
    }
}
