//! Tests of replicas whose disks have less space than their entries need.

use crate::context::{FreeSpace, RangeError, StoreTuning};
use crate::testing::{Cluster, attempt, prepare, put};
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::ops::{Op, Put};
use isotherm_rangestate::txn::TxnStep;
use isotherm_task::JoinHandle;
use isotherm_types::request::Write;
use isotherm_types::{Expiry, KeyRange, RangeId, Timestamp};
use std::sync::atomic::Ordering;
use std::time::Duration;

const R: RangeId = RangeId(1);
const RESERVE: u64 = 1 << 20;

/// Node 1 leads a range in which the value of `large` has nearly the size of the reserve.
async fn start() -> Cluster {
    let tuning = StoreTuning {
        disk_reserve_bytes: RESERVE,
        hibernate_after: Duration::ZERO,
        flush_interval: Duration::from_millis(100),
        collect_interval: Duration::from_millis(100),
        collect_bytes: 64 << 10,
        ..StoreTuning::default()
    };
    let cluster = Cluster::start(3, tuning).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    let mut large = vec![0; 1_000_000];
    fastrand::fill(&mut large);
    cluster.write(vec![Write::put("large", large)]).await;
    cluster.assert_replicas_agree("large").await;
    cluster
}

fn report_shortage(cluster: &Cluster, node: u64, free_space: FreeSpace) -> JoinHandle<()> {
    let store = cluster.store(node).clone();
    store.set_free_space(free_space);
    isotherm_task::spawn(async move { store.admin().report_disk_shortages().await })
}

/// Whether node 1 accepts `request`. `Busy` is no answer yet: an earlier write or a collection still holds its reservation.
async fn decision(cluster: &Cluster, request: WriteRequest) -> Result<(), RangeError> {
    let (version, wait) = (cluster.locate(b"").epoch.version, Duration::from_secs(20));
    let started = std::time::Instant::now();
    loop {
        match cluster.store(1).write(R, version, request.clone(), wait).await {
            Err(RangeError::Busy { retry_after }) if started.elapsed() < wait => {
                tokio::time::sleep(retry_after).await;
            }
            result => return result.map(drop),
        }
    }
}

fn applied(cluster: &Cluster, node: u64) -> u64 {
    cluster.store(node).replica(R).unwrap().applied_index()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_without_space_applies_a_delete_once_it_needs_no_history() {
    let cluster = start().await;
    let ctx = || &cluster.store(2).ctx;
    ctx().disk.pretend(RESERVE / 2);
    let deleted = cluster.write(vec![Write::delete("large")]).await;
    cluster.wait_for("the delete waits", || ctx().free_space() == FreeSpace::None).await;
    assert!(applied(&cluster, 2) < applied(&cluster, 1));
    cluster.raise_safe_point(deleted.ts).await;
    cluster.wait_for("it is applied", || applied(&cluster, 2) == applied(&cluster, 1)).await;
    cluster.assert_replicas_agree("large").await;
    ctx().data.flush().unwrap();
    assert_eq!(ctx().data.history_size(&KeyRange::all()), 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transaction_is_refused_by_the_values_that_it_replaces_but_can_always_end() {
    let cluster = start().await;
    let store = cluster.store(1);
    let write = async |request| decision(&cluster, request).await;
    store.ctx.disk.pretend(RESERVE + RESERVE / 4);
    assert_eq!(write(prepare(1, put("large", "1"))).await, Err(RangeError::DiskFull));
    write(prepare(2, put("small", "1"))).await.unwrap();
    cluster.assert_replicas_agree("large").await;
    cluster.stores().for_each(|(_, store)| store.set_free_space(FreeSpace::None));
    let (keys, results) = (vec!["small".into()], Vec::new());
    let abort = TxnStep::Resolve { attempt: attempt(2).id, commit: None, keys, results };
    write(WriteRequest::step(abort)).await.unwrap();
    assert!(!store.replica(R).unwrap().has_transactions());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_accepts_only_deletes_while_its_quorum_is_short_of_space() {
    let cluster = start().await;
    let reports = [2, 3].map(|node| report_shortage(&cluster, node, FreeSpace::Little));
    let free_space = || cluster.store(1).replica(R).unwrap().quorum_free_space();
    let write =
        async |op| decision(&cluster, WriteRequest::new(cluster.write_id(), vec![op])).await;
    cluster.wait_for("the leader knows", || free_space() == FreeSpace::Little).await;
    assert_eq!(write(put("a", "1")).await, Err(RangeError::DiskFull));
    write(Write::delete("large")).await.unwrap();
    cluster.store(2).set_free_space(FreeSpace::Enough);
    cluster.wait_for("a quorum has space", || free_space() == FreeSpace::Enough).await;
    write(put("a", "1")).await.unwrap();
    reports.iter().for_each(JoinHandle::abort);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_accepts_no_entries_is_freed_by_a_smaller_snapshot() {
    let cluster = start().await;
    let report = report_shortage(&cluster, 2, FreeSpace::None);
    let deleted = cluster.write(vec![Write::delete("large")]).await;
    cluster.raise_safe_point(deleted.ts).await;
    let size = || cluster.store(2).ctx.data.approximate_size_with_memory(&KeyRange::all());
    cluster.wait_for("it has the delete", || applied(&cluster, 2) == applied(&cluster, 1)).await;
    cluster.wait_for("its rows are gone", || size() < RESERVE / 4).await;
    assert!(cluster.net.snapshots.load(Ordering::Relaxed) > 0);
    report.abort();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_opens_although_its_replay_does_not_fit() {
    let tuning = StoreTuning {
        disk_reserve_bytes: RESERVE,
        flush_interval: Duration::from_secs(3600),
        ..StoreTuning::default()
    };
    let mut cluster = Cluster::start(1, tuning).await;
    cluster.seed(&[("", "")]).await;
    for value in ["1", "2", "3"] {
        cluster.write(vec![put("a", value)]).await;
    }
    cluster.crash_node(1).await;
    cluster.tuning.pretended_disk_bytes = Some(0);
    cluster.start_node(1).await;
    cluster.wait_for("the replay waits", || cluster.store(1).ctx.disk.is_starved()).await;
    cluster.store(1).ctx.disk.pretend(RESERVE);
    assert_eq!(cluster.get("a").await.unwrap(), "3");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_serves_reads_although_all_disks_are_full() {
    let cluster = start().await;
    cluster.stores().for_each(|(_, store)| store.set_free_space(FreeSpace::None));
    cluster.lead(R, 2).await;
    assert!(cluster.read("large", None).await.is_some());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_expired_below_the_safe_point_are_swept_although_all_disks_are_full() {
    let (cluster, hour_ms) = (start().await, 3_600_000);
    let row = Put { key: "a".into(), value: "1".into(), expiry: Some(Expiry::AfterMs(hour_ms)) };
    cluster.write_as(cluster.write_id(), vec![Op::Put(row)]).await;
    cluster.assert_replicas_agree("a").await;
    let reports = [1, 2, 3].map(|node| report_shortage(&cluster, node, FreeSpace::None));
    let leader = || cluster.store(1).replica(R).unwrap();
    cluster.wait_for("the leader knows", || leader().quorum_free_space() == FreeSpace::None).await;
    cluster.oracle.skip_ms(2 * hour_ms);
    cluster.raise_safe_point(cluster.store(1).ctx.oracle.timestamp().await.unwrap()).await;
    cluster.wait_for("it is swept", || leader().deadlines().earliest() == Timestamp::MAX).await;
    reports.iter().for_each(JoinHandle::abort);
    cluster.stop().await;
}
