//! Tests of reads: their order relative to concurrent writes, oracle outages, and the size of responses.

use crate::context::{RangeError, StoreTuning, TimestampSource};
use crate::replica::{PageRead, PointRead};
use crate::testing::{Cluster, put};
use isotherm_rangestate::command::WriteRequest;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Much shorter than the lease, so that no read fails because the leadership cannot be ensured.
const SOON: Duration = Duration::from_millis(150);

fn page(span: KeyRange, at: Option<Timestamp>) -> PageRead {
    PageRead { span, at, max_keys: 0, max_bytes: 0, reverse: false, keys_only: false }
}

/// A write W of `k` has a timestamp, for example 5, and is not committed yet. A snapshot read at 6 of another
/// key was already served. A point read of `k` that begins now must not return the value before W: W will
/// take effect at 5, which is before that snapshot. The point read must therefore wait for W, and so must a
/// snapshot read of `k` at 6. Reads of other keys do not wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_waits_for_write_with_earlier_timestamp() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.use_leases();
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "before"), put("other", "x")]).await;
    let range = cluster.locate(b"k");
    let leader = cluster.leader(range.id).await;
    let store = cluster.store(leader).clone();
    let version = range.epoch.version;
    let followers: Vec<u64> = (1..=3).filter(|n| *n != leader).collect();

    // This write renews the lease, so that it lasts for the rest of the test. Then the leader is isolated.
    cluster.write(vec![put("fresh", "x")]).await;
    for node in &followers {
        cluster.net.isolate(isotherm_types::NodeId(*node), true);
    }
    let begun = Instant::now();
    let write = {
        let (store, id) = (store.clone(), cluster.write_id());
        let request = WriteRequest::new(id, vec![put("k", "after")]);
        isotherm_task::spawn(async move {
            store.write(range.id, version, request, Duration::from_secs(20)).await
        })
    };
    let replica = store.replica(range.id).unwrap();
    while replica.has_no_pending_writes() {
        tokio::task::yield_now().await;
    }
    tokio::time::sleep(Duration::from_millis(20)).await;
    let later = cluster.oracle.timestamp().await.unwrap();

    let read = |key: &'static str| {
        let read = PointRead { key: Key::from_static(key.as_bytes()), at: None };
        store.read(range.id, version, read, SOON)
    };
    let (k, other) = tokio::join!(read("k"), read("other"));
    assert_eq!(other.unwrap().unwrap().value, "x", "the lease holds");
    assert!(matches!(k, Err(RangeError::Unavailable(_))), "the read did not wait for W: {k:?}");
    let snapshot = page(KeyRange::point(b"k"), Some(later));
    let snapshot = store.scan(range.id, version, snapshot, SOON).await;
    assert!(
        matches!(snapshot, Err(RangeError::Unavailable(_))),
        "the snapshot read did not wait for W: {snapshot:?}"
    );
    assert!(
        begun.elapsed() < Duration::from_millis(500),
        "the test was too slow: the lease may have expired"
    );

    for node in &followers {
        cluster.net.isolate(isotherm_types::NodeId(*node), false);
    }
    // The caller of W may not know its outcome, but all reads must agree on it.
    let _ = write.await.unwrap();
    let now = cluster.get("k").await;
    assert_eq!(cluster.get("k").await, now);
    let at = cluster.read("k", Some(later)).await.unwrap();
    assert_eq!(std::str::from_utf8(&at.value).unwrap(), now.unwrap());
    cluster.stop().await;
}

/// While the oracle is known to be unavailable, a batch is refused before it is registered as pending. It
/// therefore blocks neither later batches nor reads of its keys.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oracle_outage_refuses_writes_but_not_reads() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "before")]).await;
    let range = cluster.locate(b"k");
    let store = cluster.store(cluster.leader(range.id).await).clone();
    let version = range.epoch.version;
    let write = |value: &'static str| {
        let (store, id) = (store.clone(), cluster.write_id());
        let request = WriteRequest::new(id, vec![put("k", value)]);
        async move { store.write(range.id, version, request, Duration::from_secs(20)).await }
    };
    let gate = cluster.oracle.gate.clone().write_owned().await;
    // One batch started before the outage, and one is queued behind it.
    let begun = isotherm_task::spawn(write("begun"));
    let replica = store.replica(range.id).unwrap();
    while replica.has_no_pending_writes() {
        tokio::task::yield_now().await;
    }
    let queued = isotherm_task::spawn(write("queued"));
    cluster.oracle.is_down.store(true, Ordering::SeqCst);
    assert!(matches!(begun.await.unwrap(), Err(RangeError::Unavailable(_))));
    assert_eq!(queued.await.unwrap(), Err(RangeError::NoTimestamps));
    for _ in 0..20 {
        let started = Instant::now();
        assert_eq!(write("later").await, Err(RangeError::NoTimestamps));
        assert!(replica.has_no_pending_writes());
        let read = PointRead { key: Key::from_static(b"k"), at: None };
        let second = Duration::from_secs(1);
        let row = store.read(range.id, version, read, second).await.unwrap().unwrap();
        assert_eq!(row.value, "before");
        assert!(started.elapsed() < second, "{:?}", started.elapsed());
    }
    cluster.oracle.is_down.store(false, Ordering::SeqCst);
    drop(gate);
    cluster.write(vec![put("k", "after")]).await;
    assert_eq!(cluster.get("k").await.unwrap(), "after");
    cluster.stop().await;
}

/// The size of a response is limited, however many keys were requested together. The caller requests the rest
/// separately.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_of_large_values_return_in_parts() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    let value = "v".repeat(400_000);
    for n in 0..6 {
        cluster.write(vec![put(&format!("k{n}"), &value)]).await;
    }
    let range = cluster.locate(b"k");
    let store = cluster.store(cluster.leader(range.id).await).clone();
    let keys = |n: std::ops::Range<usize>| -> Vec<PointRead> {
        n.map(|n| PointRead { key: format!("k{n}").into(), at: None }).collect()
    };
    let read =
        |reads| store.read_many(range.id, range.epoch.version, reads, Duration::from_secs(5));
    assert_eq!(read(keys(0..6)).await.unwrap().len(), 3, "the response must contain 1.2 of 2.4 MB");
    assert_eq!(read(keys(3..6)).await.unwrap().len(), 3);
    let many = (0..2_000).map(|n| PointRead { key: format!("absent{n}").into(), at: None });
    assert_eq!(read(many.collect()).await.unwrap().len(), 512);
    cluster.stop().await;
}

/// A read at a timestamp that is issued only while the read waits, as another request with several keys can cause it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_at_a_timestamp_of_its_own_time_is_repeatable() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("a", "0"), put("k", "0")]).await;
    let range = cluster.locate(b"k");
    let store = cluster.store(1).clone();
    let replica = store.replica(range.id).unwrap();
    let write = |key: &'static str, value: String| {
        let (store, id) = (store.clone(), cluster.write_id());
        let request = WriteRequest::new(id, vec![put(key, &value)]);
        async move { store.write(range.id, range.epoch.version, request, SOON * 20).await }
    };
    let read = |reads: Vec<(&'static str, Timestamp)>| {
        let store = store.clone();
        let point = |(key, at): (&'static str, _)| PointRead { key: key.into(), at: Some(at) };
        let reads = reads.into_iter().map(point).collect();
        async move { store.read_many(range.id, range.epoch.version, reads, SOON * 20).await }
    };
    for round in 0..300 {
        let now = cluster.oracle.timestamp().await.unwrap();
        let at = Timestamp::from_physical_ms(now.physical_ms() + 2);
        let gate = cluster.oracle.gate.clone().write_owned().await;
        let earlier = isotherm_task::spawn(write("a", round.to_string()));
        while replica.has_no_pending_writes() {
            tokio::task::yield_now().await;
        }
        // The first key keeps the read waiting until the other write may have begun.
        let first = isotherm_task::spawn(read(vec![("a", now), ("k", at)]));
        let later = isotherm_task::spawn(write("k", round.to_string()));
        tokio::task::yield_now().await;
        drop(gate);
        let first = first.await.unwrap();
        earlier.await.unwrap().unwrap();
        later.await.unwrap().unwrap();
        let Ok(first) = first else { continue };
        let again = read(vec![("a", now), ("k", at)]).await.unwrap();
        assert_eq!(first, again, "round {round}");
    }
    cluster.stop().await;
}
