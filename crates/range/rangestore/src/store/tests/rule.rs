//! Tests of safety rules. Each scenario runs once with the rule, and once without it: then it must show the
//! very error that the rule prevents.

use crate::context::{RangeError, StoreTuning, TimestampSource};
use crate::replica::{PointRead, elect};
use crate::testing::{Cluster, put};
use isotherm_rangestate::command::{OpResult, WriteRequest};
use isotherm_types::request::Write;
use isotherm_types::{Backoff, Fault, Key, NodeId, RangeId, WriteId};
use std::time::{Duration, Instant};

const R: RangeId = RangeId(1);

fn incr(key: &str) -> Write {
    Write::Incr { key: key.to_owned().into(), by: 1 }
}

async fn write_once(
    cluster: &Cluster,
    id: WriteId,
    op: Write,
) -> Result<Vec<OpResult>, RangeError> {
    let leader = cluster.leader(R).await;
    let request = WriteRequest::new(id, vec![op]);
    let written = cluster.store(leader).write(R, 1, request, Duration::from_secs(5)).await;
    written.map(|outcome| outcome.results)
}

/// A write is acknowledged and its result expires. Then a delayed duplicate of the write arrives. Returns the
/// response to the duplicate and the value after it.
async fn late_duplicate(without_check: bool) -> (Result<Vec<OpResult>, RangeError>, String) {
    let retention = Duration::from_secs(1);
    let tuning = StoreTuning { session_retention: retention, ..StoreTuning::default() };
    let cluster = Cluster::start(3, tuning).await;
    cluster.seed(&[("", "")]).await;
    for (_, store) in cluster.stores() {
        store.ctx.faults.set(Fault::NoSessionFloor, without_check.into());
    }
    let id = cluster.write_id();
    cluster.write_as(id, vec![incr("n")]).await;
    cluster.oracle.skip_ms(5_000);
    let fresh =
        WriteId { issued_at: cluster.oracle.timestamp().await.unwrap(), ..cluster.write_id() };
    cluster.write_as(fresh, vec![put("other", "x")]).await;
    let response = write_once(&cluster, id, incr("n")).await;
    let value = cluster.get("n").await.unwrap();
    cluster.stop().await;
    (response, value)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn duplicate_older_than_dedup_records_is_refused() {
    assert_eq!(late_duplicate(false).await, (Err(RangeError::Expired), "1".to_owned()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_session_floor_late_duplicate_applies_twice() {
    let (response, value) = late_duplicate(true).await;
    assert_eq!((response, value.as_str()), (Ok(vec![OpResult::Incr { value: 2 }]), "2"));
}

/// A leader gets a timestamp for a write and stalls. It is deposed, and another leader serves a snapshot read
/// above that timestamp. The first leader is elected again and continues with the write. Returns the result
/// of the snapshot read, and that of the same read at the end.
async fn write_with_old_timestamp(without_check: bool) -> (Option<String>, Option<String>) {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("warm", "x")]).await;
    let first = cluster.leader(R).await;
    let store = cluster.store(first).clone();
    store.ctx.faults.set(Fault::AnyLeadership, without_check.into());
    store.ctx.faults.set(Fault::HoldTsMs, 60_000);
    let write = {
        let (store, id) = (store.clone(), cluster.write_id());
        let request = WriteRequest::new(id, vec![put("k", "late")]);
        isotherm_task::spawn(
            async move { store.write(R, 1, request, Duration::from_secs(30)).await },
        )
    };
    let replica = store.replica(R).unwrap();
    while replica.has_no_pending_writes() {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    cluster.net.isolate(NodeId(first), true);
    let deadline = Instant::now() + Duration::from_secs(40);
    let leads = |node: u64| {
        let status = cluster.store(node).replica(R).map(|r| r.status());
        status.is_some_and(|s| s.is_leader)
    };
    let snapshot = async |nodes: &[u64], at| loop {
        for node in nodes {
            let read = PointRead { key: Key::from_static(b"k"), at: Some(at) };
            let read = cluster.store(*node).read(R, 1, read, Duration::from_secs(1)).await;
            match read {
                Ok(row) => return row.map(|row| String::from_utf8(row.value.to_vec()).unwrap()),
                Err(error) => assert!(Instant::now() < deadline, "{nodes:?}: {error}"),
            }
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    let others: Vec<u64> = (1..=3).filter(|node| *node != first).collect();
    while !others.iter().any(|node| leads(*node)) {
        assert!(Instant::now() < deadline, "no new leader was elected");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let at = cluster.oracle.timestamp().await.unwrap();
    let shown = snapshot(&others, at).await;
    cluster.net.isolate(NodeId(first), false);
    // The first node leads again, in another term than the one in which it got the timestamp.
    while !leads(first) || others.iter().any(|node| leads(*node)) {
        assert!(Instant::now() < deadline, "the first leader does not lead again");
        for node in others.iter().filter(|node| leads(**node)) {
            let _ = cluster.store(*node).admin().transfer_leader(R, NodeId(first)).await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    store.ctx.faults.set(Fault::HoldTsMs, 0);
    let _ = write.await.unwrap();
    let later = snapshot(&[1, 2, 3], at).await;
    cluster.stop().await;
    (shown, later)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timestamp_of_previous_leadership_is_not_used() {
    assert_eq!(write_with_old_timestamp(false).await, (None, None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_leadership_check_old_timestamp_changes_snapshot() {
    assert_eq!(write_with_old_timestamp(true).await, (None, Some("late".to_owned())));
}

/// A split stalls on the disk of the range's leader, while the new range already has a leader elsewhere and a
/// key of it was overwritten there. Returns the result of reading this key at the old leader.
async fn read_during_stalled_split(
    without_gate: bool,
    without_read_index: bool,
) -> Result<Option<String>, RangeError> {
    const CHILD: RangeId = RangeId(9);
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("z", "old")]).await;
    let old = cluster.leader(R).await;
    let store = cluster.store(old).clone();
    let faults = &store.ctx.faults;
    faults.set(Fault::NoSplitGate, without_gate.into());
    faults.set(Fault::SkipReadConfirmation, without_read_index.into());
    faults.set(Fault::StallSplitMs, 60_000);
    let splitting = store.clone();
    let split = isotherm_task::spawn(async move {
        splitting.admin().split(R, range.epoch, vec![Key::from_static(b"m")], vec![CHILD]).await
    });
    let leads = |node: &u64| {
        let child = cluster.store(*node).replica(CHILD);
        child.is_some_and(|replica| replica.status().is_leader)
    };
    let others: Vec<u64> = (1..=3).filter(|node| *node != old).collect();
    cluster.wait_for("the new range has a leader", || others.iter().any(leads)).await;
    let request = WriteRequest::new(cluster.write_id(), vec![put("z", "new")]);
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        // The leader of the new range may change in between.
        let new = others.iter().find(|node| leads(node)).unwrap_or(&others[0]);
        let child = cluster.store(*new).replica(CHILD).unwrap().descriptor();
        let (version, wait) = (child.epoch.version, Duration::from_secs(2));
        match cluster.store(*new).write(CHILD, version, request.clone(), wait).await {
            Ok(_) => break,
            Err(_) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Err(error) => {
                faults.set(Fault::StallSplitMs, 0);
                panic!("{error}");
            }
        }
    }
    let read = PointRead { key: Key::from_static(b"z"), at: None };
    let read = store.read(R, 1, read, Duration::from_secs(2)).await;
    faults.set(Fault::StallSplitMs, 0);
    split.await.unwrap().unwrap();
    drop(store);
    cluster.stop().await;
    Ok(read?.map(|row| String::from_utf8(row.value.to_vec()).unwrap()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_stalled_split_serves_no_reads_of_child() {
    let read = read_during_stalled_split(false, false).await;
    assert!(matches!(read, Err(RangeError::Busy { .. } | RangeError::Unavailable(_))), "{read:?}");
    // The gate prevents the read. So does the wait until all committed entries are applied, but only in the first
    // read of a leadership: later ones rely on the lease.
    let gate = read_during_stalled_split(false, true).await;
    assert!(matches!(gate, Err(RangeError::Busy { .. })), "{gate:?}");
    let wait = read_during_stalled_split(true, false).await;
    assert!(matches!(wait, Err(RangeError::Unavailable(_))), "{wait:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_gate_and_read_index_stalled_split_allows_stale_read() {
    let read = read_during_stalled_split(true, true).await;
    assert_eq!(read.unwrap().as_deref(), Some("old"));
}

/// A leader is isolated, and the consensus instances of both followers fail and are rebuilt. One follower
/// campaigns at once, is elected, and writes. Returns the result of a read at the old leader.
async fn read_with_rebuilt_followers(
    without_withholding: bool,
) -> Result<Option<String>, RangeError> {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.use_leases();
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "old")]).await;
    let old = cluster.leader(R).await;
    let others: Vec<u64> = (1..=3).filter(|node| *node != old).collect();
    let replica = |node: u64| cluster.store(node).replica(R).unwrap();
    let generation = |node: u64| replica(node).instance().map_or(0, |i| i.generation);
    for node in &others {
        cluster.store(*node).ctx.faults.set(Fault::NoVoteWithholding, without_withholding.into());
    }
    // Waits until both followers have granted the lease: one that never followed the leader granted none. A
    // follower that granted a lease does not campaign by itself, so the test makes it do so.
    let applied = |node: u64| replica(node).applied_index();
    cluster
        .wait_for("both followers have all entries", || {
            others.iter().all(|n| applied(*n) >= applied(old))
        })
        .await;
    let before: Vec<u64> = others.iter().map(|node| generation(*node)).collect();
    cluster.net.isolate(NodeId(old), true);
    for node in &others {
        let instance = replica(*node).instance().unwrap();
        isotherm_task::spawn(async move { instance.shutdown().await });
    }
    let rebuilt = || others.iter().zip(&before).all(|(node, before)| generation(*node) > *before);
    cluster.wait_for("both instances are rebuilt", rebuilt).await;
    let led = || others.iter().copied().find(|node| replica(*node).status().is_leader);
    let deadline = Instant::now() + Duration::from_secs(30);
    let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(2));
    let new = 'elected: loop {
        assert!(Instant::now() < deadline, "no new leader was elected");
        if let Some(instance) = replica(others[0]).instance() {
            elect(&instance).await;
        }
        // Each election ends the previous one: a slow machine needs more time between them.
        let next = Instant::now() + backoff.next_pause();
        while Instant::now() < next {
            if let Some(new) = led() {
                break 'elected new;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let request = WriteRequest::new(cluster.write_id(), vec![put("k", "new")]);
    let written = cluster.store(new).write(R, 1, request, Duration::from_millis(300)).await;
    let read = PointRead { key: Key::from_static(b"k"), at: None };
    let read = cluster.store(old).read(R, 1, read, Duration::from_secs(1)).await;
    cluster.net.isolate(NodeId(old), false);
    cluster.stop().await;
    written?;
    Ok(read?.map(|row| String::from_utf8(row.value.to_vec()).unwrap()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebuilt_followers_elect_no_leader_during_a_lease() {
    let read = read_with_rebuilt_followers(false).await;
    assert!(read.is_err(), "{read:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_vote_withholding_rebuilt_followers_allow_stale_read() {
    // The test needs a valid lease, which other load on the machine can prevent: several attempts.
    for _ in 0..20 {
        if let Ok(stale) = read_with_rebuilt_followers(true).await {
            return assert_eq!(stale.as_deref(), Some("old"));
        }
    }
    panic!("the lease had expired in all attempts");
}

/// An increment is committed, and the worker that should apply it stalls. Its instance fails, a new one is
/// built and applies the increment, and the value is read. Then the old worker continues. Returns the
/// response to the increment and the value.
async fn write_with_stalled_worker(
    without_check: bool,
) -> (Result<Vec<OpResult>, RangeError>, String) {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("warm", "x")]).await;
    let store = cluster.store(cluster.leader(R).await).clone();
    let faults = &store.ctx.faults;
    faults.set(Fault::NoGenerations, without_check.into());
    let replica = store.replica(R).unwrap();
    let old = replica.instance().unwrap();
    let before = replica.applied_index();
    faults.set(Fault::StallApplyOf, old.generation);
    let write = {
        let (store, id) = (store.clone(), cluster.write_id());
        let request = WriteRequest::new(id, vec![incr("n")]);
        isotherm_task::spawn(
            async move { store.write(R, 1, request, Duration::from_secs(60)).await },
        )
    };
    let others: Vec<_> = cluster.stores().filter(|(_, s)| s.ctx.node != store.ctx.node).collect();
    let applied = |s: &crate::store::Store| s.replica(R).map_or(0, |r| r.applied_index());
    let committed = || others.iter().any(|(_, other)| applied(other) > before);
    cluster.wait_for("the increment is committed", committed).await;
    let failing = old.clone();
    isotherm_task::spawn(async move { failing.shutdown().await });
    let rebuilt = || {
        let instance = replica.instance();
        instance.is_some_and(|i| i.generation > old.generation) && replica.applied_index() > before
    };
    cluster.wait_for("a new instance has applied the increment", rebuilt).await;
    // Read from the data engine: a read of the range would wait for the pending write.
    store.write_rows();
    let row = store.ctx.data.snapshot().get(b"n", None).unwrap().unwrap();
    let value = String::from_utf8(row.value.to_vec()).unwrap();
    faults.set(Fault::StallApplyOf, 0);
    let response = write.await.unwrap().map(|outcome| outcome.results);
    drop((replica, old));
    drop(store);
    cluster.stop().await;
    (response, value)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_of_failed_instance_returns_indeterminate() {
    let (response, value) = write_with_stalled_worker(false).await;
    assert_eq!((response, value.as_str()), (Err(RangeError::Indeterminate), "1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_generations_old_worker_denies_applied_write() {
    let (response, value) = write_with_stalled_worker(true).await;
    // A client would trust this error and repeat the increment with a new id.
    let denied = matches!(response, Err(RangeError::NotLeader { .. }));
    assert!(denied && value == "1", "{response:?} {value}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_is_not_sufficient_after_failures_and_transfers() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.use_leases();
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "v")]).await;
    let leader = cluster.leader(R).await;
    let replica = cluster.store(leader).replica(R).unwrap();
    assert!(replica.leased_leadership().is_none(), "no read was confirmed by a round");
    let read = async || {
        assert_eq!(cluster.get("k").await.unwrap(), "v");
        replica.leased_leadership()
    };
    assert!(read().await.is_some());
    drop(replica.begin_transfer());
    assert!(replica.leased_leadership().is_none(), "a transfer may have begun");
    assert!(read().await.is_some());
    replica.break_lease();
    assert!(
        replica.leased_leadership().is_none(),
        "a write may be committed without being applied"
    );
    assert!(read().await.is_some());
    // As when the instance has failed and the state is loaded again.
    replica.raise_generation();
    assert!(replica.leased_leadership().is_none(), "the state is being replaced");
    cluster.stop().await;
}
