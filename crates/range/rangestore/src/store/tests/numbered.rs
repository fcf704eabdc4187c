//! Tests of numbered writes: each write of a batch has its own id and is applied once, however the retries of
//! the batch are divided.

use crate::context::{RangeError, StoreTuning, TimestampSource};
use crate::testing::{Cluster, put, value};
use bytes::Bytes;
use isotherm_rangestate::command::{OpResult, TooLarge, WriteOp, WriteRequest};
use isotherm_types::request::Write;
use isotherm_types::{REQUEST_SEQ, RangeId, SessionId, Timestamp, WriteId};
use std::sync::Arc;
use std::time::Duration;

const R: RangeId = RangeId(1);
const RETENTION_MS: u64 = 62_000;

async fn cluster() -> Cluster {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster
}

async fn batch_id(cluster: &Cluster, number: u64) -> WriteId {
    let issued_at = cluster.oracle.timestamp().await.unwrap();
    WriteId {
        session: SessionId { issuer: 99, number },
        seq: REQUEST_SEQ,
        lowest_outstanding_seq: 0,
        issued_at,
    }
}

/// The increments of the batch at these positions. The key of each one is at the same position in `keys`.
fn part(keys: &[&str], positions: &[u32]) -> Vec<WriteOp> {
    let incr = |number: &u32| {
        let key = keys[*number as usize].to_owned().into();
        WriteOp { number: Some(*number), write: Write::Incr { key, by: 1 }.into() }
    };
    positions.iter().map(incr).collect()
}

/// For each result, the value, and the timestamp of the earlier attempt that wrote it.
fn sums(results: &[OpResult]) -> Vec<(i64, Option<Timestamp>)> {
    let sum = |result: &OpResult| match result {
        OpResult::Incr { value } => (*value, None),
        OpResult::Earlier { ts, result } => match **result {
            OpResult::Incr { value } => (value, Some(*ts)),
            ref other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    };
    results.iter().map(sum).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn numbered_writes_apply_once_across_splits() {
    let mut cluster = cluster().await;
    let keys = ["a", "n", "b", "o", "c", "a"];
    let id = batch_id(&cluster, 1).await;
    // The first attempt contains only a part of the batch.
    let first = cluster.write_as(id, part(&keys, &[0, 1])).await;
    assert_eq!(sums(&first.results), [(1, None), (1, None)]);
    cluster.split("m", 2).await;
    // The next attempt goes to two ranges: each applies the new writes and returns all results.
    let left = cluster.write_as(id, part(&keys, &[0, 2, 4, 5])).await;
    let expected = [(1, Some(first.ts)), (1, None), (1, None), (2, None)];
    assert_eq!(sums(&left.results), expected, "the same key twice is two writes");
    let right = cluster.write_as(id, part(&keys, &[1, 3])).await;
    assert_eq!(sums(&right.results), [(1, Some(first.ts)), (1, None)]);
    // The same after a restart, whichever replica leads then.
    for node in 1..=3 {
        cluster.crash_node(node).await;
        cluster.start_node(node).await;
    }
    let again = cluster.write_as(id, part(&keys, &[0, 2, 4, 5])).await;
    let expected =
        [(1, Some(first.ts)), (1, Some(left.ts)), (1, Some(left.ts)), (2, Some(left.ts))];
    assert_eq!(sums(&again.results), expected);
    let again = cluster.write_as(id, part(&keys, &[1, 3])).await;
    assert_eq!(sums(&again.results), [(1, Some(first.ts)), (1, Some(right.ts))]);
    for (key, value) in [("a", "2"), ("b", "1"), ("c", "1"), ("n", "1"), ("o", "1")] {
        assert_eq!(cluster.get(key).await.as_deref(), Some(value), "{key}");
    }
    // With another id it is another batch.
    let other = batch_id(&cluster, 2).await;
    assert_eq!(sums(&cluster.write_as(other, part(&keys, &[0])).await.results), [(3, None)]);
    cluster.assert_replicas_agree("a").await;
    cluster.assert_replicas_agree("n").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merged_range_remembers_numbered_writes_of_both() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "m"), ("m", "")]).await;
    let keys = ["a", "n", "b", "o"];
    let id = batch_id(&cluster, 1).await;
    let right = cluster.write_as(id, part(&keys, &[1])).await;
    cluster.merge("a").await;
    let all = cluster.write_as(id, part(&keys, &[0, 1, 2, 3])).await;
    assert_eq!(sums(&all.results), [(1, None), (1, Some(right.ts)), (1, None), (1, None)]);
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

/// Concurrent attempts, some of which share a log entry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_attempts_apply_each_numbered_write_once() {
    let cluster = Arc::new(cluster().await);
    let keys = ["a", "b", "c"];
    for round in 1..=30 {
        let id = batch_id(&cluster, round).await;
        let attempts = [&[0, 1][..], &[1, 2], &[0, 2], &[0, 1, 2]].map(|positions| {
            let cluster = cluster.clone();
            isotherm_task::spawn(async move { cluster.write_as(id, part(&keys, positions)).await })
        });
        for attempt in attempts {
            let done = attempt.await.unwrap();
            let values: Vec<i64> = sums(&done.results).into_iter().map(|(sum, _)| sum).collect();
            assert!(values.iter().all(|sum| *sum == round as i64), "round {round}: {values:?}");
        }
    }
    cluster.assert_replicas_agree("a").await;
    Arc::into_inner(cluster).unwrap().stop().await;
}

/// The new writes of a request are applied together or not at all, and have the same size limits as an
/// ordinary batch; writes that were applied before do not count.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_writes_of_a_retry_are_bounded_and_atomic() {
    let cluster = cluster().await;
    let mib = Write::Put { key: "k".to_owned().into(), value: value(1 << 20) };
    cluster.write(vec![mib]).await;
    let id = batch_id(&cluster, 1).await;
    let lost = |number| {
        let (key, value) = ("k".to_owned().into(), Bytes::from_static(b"new"));
        let expected = Some(Bytes::from_static(b"no"));
        let write = Write::Cas { key, expected, value };
        WriteOp { number: Some(number), write: write.into() }
    };
    let set = |number| WriteOp { number: Some(number), write: put("side", "effect").into() };
    let attempt = async |ops: Vec<WriteOp>| {
        let leader = cluster.leader(R).await;
        let request = WriteRequest::new(id, ops);
        cluster.store(leader).write(R, 1, request, Duration::from_secs(20)).await
    };
    let ops: Vec<_> = std::iter::once(set(0)).chain((1..6).map(lost)).collect();
    let refused = attempt(ops.clone()).await.unwrap_err();
    assert!(matches!(refused, RangeError::TooLarge(TooLarge::Response { .. })), "{refused}");
    assert_eq!(cluster.get("side").await, None, "a part of the refused batch was applied");
    // Divided into two requests, the batch is accepted. A retry of the whole batch then returns all results,
    // but without the large values, which are not recorded.
    attempt(ops[..3].to_vec()).await.unwrap();
    attempt(ops[3..].to_vec()).await.unwrap();
    let again = attempt(ops).await.unwrap().results;
    let forgotten = |result: &OpResult| matches!(result, OpResult::Earlier { result, .. } if **result == OpResult::CasLost);
    assert!(again[1..].iter().all(forgotten), "{again:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_of_expired_batch_is_refused() {
    let cluster = cluster().await;
    let keys = ["a", "b"];
    let id = batch_id(&cluster, 1).await;
    cluster.write_as(id, part(&keys, &[0])).await;
    cluster.oracle.skip_ms(RETENTION_MS);
    cluster.write(vec![put("z", "v")]).await;
    let leader = cluster.leader(R).await;
    let request = WriteRequest::new(id, part(&keys, &[0, 1]));
    let late = cluster.store(leader).write(R, 1, request, Duration::from_secs(20)).await;
    assert!(matches!(late, Err(RangeError::Expired)), "{late:?}");
    assert_eq!(cluster.get("a").await.as_deref(), Some("1"));
    assert_eq!(cluster.get("b").await, None);
    cluster.stop().await;
}

/// Some replicas still hold expired results. These must not hide valid ones, whichever layer they are in.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_result_hides_no_valid_one() {
    let mut cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "m"), ("m", "")]).await;
    let keys = ["a"];
    // Each attempt has a new `issued_at`, so that it does not carry the time of the first one.
    let attempt = async |cluster: &Cluster| {
        let id = batch_id(cluster, 1).await;
        sums(&cluster.write_as(id, part(&keys, &[0])).await.results)[0].0
    };
    assert_eq!(attempt(&cluster).await, 1);
    cluster.oracle.skip_ms(RETENTION_MS);
    // Raises the floor of the right range, and by the merge that of the left one.
    cluster.write(vec![put("z", "v")]).await;
    cluster.merge("a").await;
    assert_eq!(
        attempt(&cluster).await,
        2,
        "after the retention time the retry counts as a new write, as documented"
    );
    let leader = cluster.leader(R).await;
    let other = if leader == 3 { 2 } else { 3 };
    cluster.crash_node(other).await;
    cluster.start_node(other).await;
    assert_eq!(
        attempt(&cluster).await,
        2,
        "within the retention time the retry must be recognized"
    );
    cluster.split("m", 20).await;
    assert_eq!(attempt(&cluster).await, 2);
    cluster.merge("a").await;
    assert_eq!(attempt(&cluster).await, 2);
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

/// A client without numbers relies on this when it has lost a response before a split.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn part_of_an_applied_batch_gets_the_results_of_the_whole_from_either_half() {
    let cluster = cluster().await;
    let (id, incr) = (cluster.write_id(), |key: &'static str| Write::incr(key, 1));
    let whole = cluster.write_as(id, vec![incr("a"), incr("z")]).await;
    cluster.split("m", 100).await;
    for key in ["a", "z"] {
        assert_eq!(cluster.write_as(id, vec![incr(key)]).await, whole);
        assert_eq!(cluster.get(key).await.unwrap(), "1");
    }
    cluster.stop().await;
}
