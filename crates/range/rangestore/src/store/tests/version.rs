//! Tests of range versions, and of the limits that they have brought.

use crate::context::{RangeError, TimestampSource};
use crate::replica::elect;
use crate::testing::{Cluster, put, value};
use bytes::Bytes;
use isotherm_rangestate::command::{OpResult, TooLarge, WriteRequest};
use isotherm_types::request::Write;
use isotherm_types::{
    ClusterVersion, Fault, Key, KeyRange, NodeId, REQUEST_SEQ, RangeId, SessionId, WriteId,
};
use std::time::{Duration, Instant};

const R: RangeId = RangeId(1);
const MIB: usize = 1 << 20;
const FIRST: ClusterVersion = ClusterVersion::FIRST;
const CURRENT: ClusterVersion = ClusterVersion::CURRENT;

async fn cluster_at(version: ClusterVersion) -> Cluster {
    let cluster = Cluster::start_at(3, version).await;
    cluster.seed(&[("", "")]).await;
    cluster
}

/// Sends a write until a leader takes it, and returns its results or the error. On a busy machine, large values can take
/// longer to apply than a lease lasts.
async fn attempt(
    cluster: &Cluster,
    id: WriteId,
    ops: Vec<Write>,
) -> Result<Vec<OpResult>, RangeError> {
    let (request, wait) = (WriteRequest::new(id, ops), Duration::from_secs(20));
    let deadline = Instant::now() + wait;
    loop {
        let leader = cluster.leader(R).await;
        match cluster.store(leader).write(R, 1, request.clone(), wait).await {
            Err(RangeError::NotLeader { .. }) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            written => return written.map(|outcome| outcome.results),
        }
    }
}

fn put_bytes(key: &str, bytes: usize) -> Write {
    Write::Put { key: key.to_owned().into(), value: value(bytes) }
}

/// A compare-and-set whose condition does not hold.
fn failed_cas(key: &str) -> Write {
    let (key, value) = (key.to_owned().into(), Bytes::from_static(b"new"));
    Write::Cas { key, expected: Some(Bytes::from_static(b"no")), value }
}

fn response_bytes(results: &[OpResult]) -> usize {
    let bytes = |result: &OpResult| match result {
        OpResult::Cas { current: Some(current), .. } => current.len(),
        _ => 0,
    };
    results.iter().map(bytes).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_cas_with_too_large_response_is_refused() {
    let cluster = cluster_at(CURRENT).await;
    cluster.write(vec![put_bytes("k", MIB)]).await;
    let refused = Err(RangeError::TooLarge(TooLarge::Response { limit: 4 << 20 }));
    for count in [5, 17, 1_500, 16_384] {
        let mut ops = vec![failed_cas("k"); count];
        ops[0] = put("other", "set");
        ops.push(failed_cas("k"));
        assert_eq!(attempt(&cluster, cluster.write_id(), ops).await, refused, "{count}");
    }
    assert_eq!(cluster.get("other").await, None, "a part of a refused batch was applied");
    // Values that the batch itself writes count, too.
    cluster.write(vec![put("small", "x")]).await;
    let mut ops = vec![put_bytes("small", MIB)];
    ops.extend(vec![failed_cas("small"); 5]);
    assert_eq!(attempt(&cluster, cluster.write_id(), ops).await, refused);
    // Responses of the maximum size are allowed.
    let most = attempt(&cluster, cluster.write_id(), vec![failed_cas("k"); 4]).await.unwrap();
    assert_eq!(response_bytes(&most), 4 * MIB);
    let alone = attempt(&cluster, cluster.write_id(), vec![failed_cas("k")]).await.unwrap();
    assert_eq!(response_bytes(&alone), MIB);
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_of_failed_cas_returns_no_large_value() {
    let cluster = cluster_at(CURRENT).await;
    cluster.write(vec![put_bytes("k", MIB)]).await;
    let (id, ops) =
        (cluster.write_id(), vec![failed_cas("k"), failed_cas("absent"), put("z", "1")]);
    let first = attempt(&cluster, id, ops.clone()).await.unwrap();
    assert_eq!(response_bytes(&first), MIB);
    let again = attempt(&cluster, id, ops).await.unwrap();
    let absent = OpResult::Cas { applied: false, current: None };
    assert_eq!(again, [OpResult::CasLost, absent, OpResult::Put]);
    cluster.stop().await;
}

fn cas_remove(key: &str, expected: Option<&'static str>) -> Write {
    let expected = expected.map(|value| Bytes::from_static(value.as_bytes()));
    Write::CasRemove { key: key.to_owned().into(), expected }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditional_removal_deletes_only_the_matching_value() {
    let cluster = cluster_at(CURRENT).await;
    cluster.write(vec![put("k", "old"), put("z", "1")]).await;
    let ts_of = async |key: &str| {
        let leader = cluster.leader(R).await;
        let read = crate::PointRead { key: key.to_owned().into(), at: None };
        cluster.store(leader).read(R, 1, read, Duration::from_secs(5)).await.unwrap().unwrap().ts
    };
    let old = ts_of("k").await;
    cluster.write(vec![put("k", "new")]).await;
    let version = |ts| Write::RemoveVersion { key: "k".into(), ts };
    let write = async |ops| attempt(&cluster, cluster.write_id(), ops).await.unwrap();
    let current = |value: &'static str| Some(Bytes::from_static(value.as_bytes()));
    let lost = |current| OpResult::Cas { applied: false, current };
    let won = OpResult::Cas { applied: true, current: None };

    assert_eq!(write(vec![version(old)]).await, [OpResult::Deleted { existed: false }]);
    assert_eq!(write(vec![cas_remove("k", Some("old"))]).await, [lost(current("new"))]);
    assert_eq!(write(vec![cas_remove("k", None)]).await, [lost(current("new"))]);
    assert_eq!(cluster.get("k").await.as_deref(), Some("new"));
    let new = ts_of("k").await;
    assert_eq!(write(vec![version(new)]).await, [OpResult::Deleted { existed: true }]);
    assert_eq!(cluster.get("k").await, None);
    assert_eq!(write(vec![version(new)]).await, [OpResult::Deleted { existed: false }]);
    // On an absent key: once expected to be absent, and once not.
    let of_absent = write(vec![cas_remove("k", None), cas_remove("k", Some("x"))]).await;
    assert_eq!(of_absent, [won.clone(), lost(None)]);
    // Later operations of a batch see earlier ones. A retry returns the recorded result and is not
    // evaluated again.
    let (id, ops) = (cluster.write_id(), vec![put("k", "v"), cas_remove("k", Some("v"))]);
    let first = attempt(&cluster, id, ops.clone()).await.unwrap();
    assert_eq!(first, [OpResult::Put, won]);
    cluster.write(vec![put("k", "later")]).await;
    assert_eq!(attempt(&cluster, id, ops).await.unwrap(), first);
    assert_eq!(cluster.get("k").await.as_deref(), Some("later"));
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_range_takes_no_write_until_the_cluster_version_lets_its_first_one_raise_it() {
    for version in [FIRST, ClusterVersion(ClusterVersion::OLDEST.0 - 1)] {
        let cluster = cluster_at(version).await;
        let refused = attempt(&cluster, cluster.write_id(), vec![put("k", "old")]).await;
        let says_why =
            matches!(&refused, Err(RangeError::Unavailable(why)) if why.contains("upgrade status"));
        assert!(says_why, "{refused:?}");
        assert_eq!(cluster.get("k").await, None);
        let follower = cluster.leader(R).await % 3 + 1;
        let redirected =
            cluster.write_to(follower, cluster.write_id(), vec![put("k", "old")]).await;
        assert!(matches!(redirected, Err(RangeError::NotLeader { .. })), "{redirected:?}");

        cluster.stores().for_each(|(_, store)| store.set_cluster_version(ClusterVersion::OLDEST));
        let taken = attempt(&cluster, cluster.write_id(), vec![put("k", "new")]).await;
        assert_eq!(taken, Ok(vec![OpResult::Put]));
        let leader = cluster.store(cluster.leader(R).await).replica(R).unwrap().version();
        assert_eq!(leader, ClusterVersion::OLDEST);
        cluster.assert_replicas_agree("k").await;
        cluster.stop().await;
    }
}

/// A frozen range refuses the entry that raises it, so its merge must be able to end without a write.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_ranges_are_merged_and_then_raised() {
    let cluster = Cluster::start_at(3, FIRST).await;
    cluster.seed(&[("", "m"), ("m", "")]).await;
    cluster.merge("a").await;
    cluster.raise_version(ClusterVersion::OLDEST).await;
    cluster.write(vec![put("a", "1"), put("z", "2")]).await;
    cluster.assert_replicas_agree("z").await;
    cluster.stop().await;
}

/// A retry may carry a newer `issued_at` than the first attempt. Replicas differ in the expired results that
/// they still hold: after a split they are kept together with newer ones, after a restart they are not
/// loaded.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_result_is_ignored_on_all_replicas() {
    let mut cluster = cluster_at(CURRENT).await;
    let incr = || vec![Write::Incr { key: "a".into(), by: 1 }];
    let session = SessionId { issuer: 7, number: 9 };
    let issued_at = cluster.oracle.timestamp().await.unwrap();
    let id = WriteId { session, seq: REQUEST_SEQ, lowest_outstanding_seq: 0, issued_at };
    assert_eq!(cluster.write_as(id, incr()).await.results, [OpResult::Incr { value: 1 }]);
    cluster.oracle.skip_ms(30_000);
    cluster.write(vec![put("b", "v")]).await;
    cluster.split("m", 2).await;
    let leader = cluster.leader(R).await;
    let other = if leader == 3 { 2 } else { 3 };
    cluster.crash_node(other).await;
    cluster.start_node(other).await;
    // Within the retention time the retry is recognized, whatever its `issued_at`.
    let now = cluster.oracle.timestamp().await.unwrap();
    let again = cluster.write_as(WriteId { issued_at: now, ..id }, incr()).await;
    assert_eq!(again.results, [OpResult::Incr { value: 1 }]);
    cluster.oracle.skip_ms(32_000);
    cluster.write(vec![put("b", "v")]).await;
    let now = cluster.oracle.timestamp().await.unwrap();
    let late = cluster.write_as(WriteId { issued_at: now, ..id }, incr()).await;
    assert_eq!(
        late.results,
        [OpResult::Incr { value: 2 }],
        "after the retention time, a retry with a new `issued_at` is a new write"
    );
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

/// Small values are recorded with the result, so that a retry returns them, too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_of_failed_cas_returns_small_value() {
    let cluster = cluster_at(CURRENT).await;
    cluster.write(vec![put("k", "small")]).await;
    let id = cluster.write_id();
    let first = attempt(&cluster, id, vec![failed_cas("k")]).await.unwrap();
    cluster.write(vec![put("k", "newer")]).await;
    let again = attempt(&cluster, id, vec![failed_cas("k")]).await.unwrap();
    assert_eq!(first, again);
    assert_eq!(response_bytes(&again), "small".len());
    cluster.stop().await;
}

/// A restarted replica applies many small writes over large values at once: values that were prefetched for
/// one entry are used for the next.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_replica_applies_small_writes_over_large_values() {
    let mut cluster = cluster_at(CURRENT).await;
    let keys: Vec<String> = (0..60).map(|n| format!("k{n:02}")).collect();
    for key in &keys {
        cluster.write(vec![put_bytes(key, MIB)]).await;
    }
    let leader = cluster.leader(R).await;
    let restarted = (1..=3).find(|node| *node != leader).unwrap();
    cluster.crash_node(restarted).await;
    for round in 0..3 {
        for key in &keys {
            let op = if round == 1 { put_bytes(key, MIB) } else { put(key, "small") };
            cluster.write(vec![op]).await;
        }
    }
    cluster.start_node(restarted).await;
    cluster.assert_replicas_agree("k").await;
    assert_eq!(cluster.get("k07").await.as_deref(), Some("small"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batch_that_replaces_too_many_bytes_is_refused() {
    let cluster = cluster_at(CURRENT).await;
    let keys: Vec<String> = (0..33).map(|n| format!("k{n:02}")).collect();
    for key in &keys {
        cluster.write(vec![put_bytes(key, MIB)]).await;
    }
    let delete = |key: &String| Write::Delete { key: key.clone().into() };
    let all: Vec<_> = keys.iter().map(delete).collect();
    let refused = attempt(&cluster, cluster.write_id(), all.clone()).await;
    assert_eq!(refused, Err(RangeError::TooLarge(TooLarge::Replaced { limit: 32 << 20 })));
    for ops in all.chunks(32) {
        let results = attempt(&cluster, cluster.write_id(), ops.to_vec()).await.unwrap();
        assert!(results.iter().all(|r| *r == OpResult::Deleted { existed: true }));
    }
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

/// A log entry raises the version of a range, so that replicas that were down, restarts and children of
/// splits follow it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_replicas_and_children_follow_version_raise() {
    let mut cluster = cluster_at(FIRST).await;
    let child = |cluster: &Cluster, node, range| {
        let replica = cluster.store(node).replica(RangeId(range));
        replica.map(|replica| replica.version())
    };
    cluster.split("g", 7).await;
    cluster
        .wait_for("all nodes have the child", || (1..=3).all(|n| child(&cluster, n, 7).is_some()))
        .await;
    assert!(
        (1..=3).all(|node| child(&cluster, node, 7) == Some(FIRST)),
        "the child has another version than its parent"
    );
    let leader = cluster.leader(R).await;
    let restarted = (1..=3).find(|node| *node != leader).unwrap();
    cluster.crash_node(restarted).await;
    cluster.raise_version(CURRENT).await;
    cluster.split("t", 8).await;
    cluster.start_node(restarted).await;
    let all = |range| (1..=3).all(|node| child(&cluster, node, range) == Some(CURRENT));
    cluster
        .wait_for("the restarted node has the new version", || [1, 7, 8].into_iter().all(all))
        .await;
    cluster.crash_node(restarted).await;
    cluster.start_node(restarted).await;
    let is_current = |range| child(&cluster, restarted, range) == Some(CURRENT);
    cluster
        .wait_for("the new version after another restart", || [1, 7, 8].into_iter().all(is_current))
        .await;
    cluster.write(vec![put("a", "1"), put("b", "2")]).await;
    for key in ["a", "h", "z"] {
        cluster.assert_replicas_agree(key).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsupported_cluster_version_is_ignored() {
    let cluster = cluster_at(FIRST).await;
    cluster.store(1).set_cluster_version(ClusterVersion(CURRENT.0 + 1));
    assert_eq!(cluster.store(1).cluster_version(), FIRST);
    cluster.stop().await;
}

/// A new leader has not applied a split yet that its predecessor committed. It accepts a write for a key of
/// the child, gets its timestamp, applies the split, and continues with the write. Returns the response to
/// the write.
async fn write_across_an_inherited_split(without_check: bool) -> Result<Vec<OpResult>, RangeError> {
    let cluster = cluster_at(CURRENT).await;
    cluster.write(vec![put("z", "old")]).await;
    let first = cluster.leader(R).await;
    let next = (1..=3).find(|node| *node != first).unwrap();
    let (old, new) = (cluster.store(first).clone(), cluster.store(next).clone());
    let replica = new.replica(R).unwrap();
    let faults = &new.ctx.faults;
    faults.set(Fault::AnyVersion, without_check.into());
    let generation = replica.generation();
    faults.set(Fault::StallApplyOf, generation);
    let epoch = old.replica(R).unwrap().descriptor().epoch;
    old.admin().split(R, epoch, vec![Key::from_static(b"m")], vec![RangeId(9)]).await.unwrap();
    faults.set(Fault::HoldTsMs, 60_000);
    cluster.net.isolate(NodeId(first), true);
    let leads = || replica.status().is_leader;
    while !leads() {
        // The other follower may win an election: repeats until the stalled one leads.
        elect(&replica.instance().unwrap()).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let request = WriteRequest::new(cluster.write_id(), vec![put("z", "new")]);
    let write = {
        let new = new.clone();
        isotherm_task::spawn(async move { new.write(R, 1, request, Duration::from_secs(20)).await })
    };
    cluster.wait_for("the write has its timestamp", || !replica.has_no_pending_writes()).await;
    assert_eq!(replica.descriptor().epoch.version, 1, "the split was applied too early");
    faults.set(Fault::StallApplyOf, 0);
    cluster.wait_for("the split is applied", || replica.descriptor().epoch.version == 2).await;
    faults.set(Fault::HoldTsMs, 0);
    let response = write.await.unwrap().map(|outcome| outcome.results);
    let inside = KeyRange::new("".to_owned(), "m".to_owned()).unwrap();
    assert_eq!(replica.descriptor().span, inside);
    drop((old, new, replica));
    cluster.stop().await;
    response
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_checked_before_inherited_split_is_refused() {
    let checked = write_across_an_inherited_split(false).await;
    assert!(matches!(checked, Err(RangeError::EpochMismatch { .. })), "{checked:?}");
    // Without that check, a second one at apply refuses keys outside of the range.
    let applied = write_across_an_inherited_split(true).await;
    assert!(matches!(applied, Err(RangeError::EpochMismatch { .. })), "{applied:?}");
}
