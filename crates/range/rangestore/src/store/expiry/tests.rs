//! Expired rows leave totals exact and give their space back, whatever happens to their range.
#![allow(clippy::unwrap_used)]

use crate::context::{FreeSpace, StoreTuning};
use crate::replica::Replica;
use crate::store::ForcedRange;
use crate::testing::{Cluster, put};
use bytes::Bytes;
use futures::FutureExt;
use isotherm_aggregate::{Query, QueryText};
use isotherm_index::{IndexDefinition, IndexState};
use isotherm_pacer::Class;
use isotherm_query::Part;
use isotherm_rangestate::ops::{Op, Put};
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::LocalKey;
use isotherm_types::{
    ClusterVersion, Expiry, Fault, KeyRange, NodeId, RangeDescriptor, RangeId, Timestamp,
};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::RwLock;

const R: RangeId = RangeId(1);
const HOUR_MS: u64 = 3_600_000;

/// A cluster with one range, whose only replica is on node 1.
async fn start(nodes: u64, tuning: StoreTuning) -> Cluster {
    let cluster = Cluster::start(nodes, tuning).await;
    cluster.seed_on(&[1], &[("", "")], 1).await;
    cluster
}

fn awake() -> StoreTuning {
    StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() }
}

fn replica(cluster: &Cluster) -> Arc<Replica> {
    cluster.store(1).replica(R).unwrap()
}

/// Writes rows that expire after `hours`, and returns their deadline.
async fn fill(cluster: &Cluster, prefix: &str, rows: u64, value: &[u8], hours: u64) -> Timestamp {
    let (value, expiry) = (Bytes::copy_from_slice(value), Expiry::AfterMs(hours * HOUR_MS));
    let op = |n: u64| {
        let key = format!("{prefix}{n:04}").into();
        Op::Put(Put { key, value: value.clone(), expiry: Some(expiry) })
    };
    let ops: Vec<Op> = (0..rows).map(op).collect();
    let ts = cluster.write_as(cluster.write_id(), ops).await.ts;
    Timestamp::from_physical_ms(ts.physical_ms() + hours * HOUR_MS)
}

async fn now(cluster: &Cluster) -> Timestamp {
    cluster.store(1).ctx.oracle.timestamp().await.unwrap()
}

/// Advances the oracle, and lets node 1 see it.
async fn skip_hour(cluster: &Cluster) -> Timestamp {
    cluster.oracle.skip_ms(HOUR_MS);
    now(cluster).await
}

async fn build_index(cluster: &Cluster) {
    let definition = IndexDefinition::new(KeyRange::all(), "sum", "i64", "").unwrap();
    cluster.store(1).set_indexes(vec![Arc::new(definition)]);
    let replica = replica(cluster);
    let is_ready = || replica.index_status().iter().any(|index| index.state == IndexState::Ready);
    cluster.wait_for("the index", is_ready).await;
}

/// The number of rows according to the index, or without one the row count. `None`: they have to be scanned.
async fn total(cluster: &Cluster, at: Timestamp) -> Option<u64> {
    let replica = replica(cluster);
    let functions = if replica.index_status().is_empty() { "count" } else { "count,sum" };
    let (functions, value) = (functions.to_owned(), "i64".to_owned());
    let query = Query::parse(&QueryText { functions, value, ..QueryText::default() }).unwrap();
    let part =
        Part { range: R, version: replica.descriptor().epoch.version, span: KeyRange::all() };
    let began = Instant::now();
    let mut indexed = replica.read_index(&part, at, &query).await.unwrap();
    // A read stops waiting for its sweep after two seconds. An earlier refusal counts.
    if indexed.is_err() && began.elapsed() >= Duration::from_secs(2) {
        indexed = replica.read_index(&part, at, &query).await.unwrap();
    }
    let indexed = indexed.ok()?;
    indexed.rest.is_empty().then(|| indexed.known.iter().map(|(_, total)| total.rows()).sum())
}

/// The bound that a start of `node` would find.
fn stored(cluster: &Cluster, node: u64, range: RangeId) -> Option<Timestamp> {
    let store = cluster.store(node);
    store.replica(range)?.rows().write().unwrap();
    Some(ReplicaState::load(&store.ctx.data, range).unwrap()?.deadlines.earliest())
}

async fn wait_until_swept(cluster: &Cluster, range: RangeId) {
    let is_swept = || stored(cluster, 1, range) == Some(Timestamp::MAX);
    cluster.wait_for("all deadlines are swept", is_swept).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn totals_need_no_scan_under_steady_expiry() {
    for has_index in [false, true] {
        let cluster = start(1, awake()).await;
        cluster.write(vec![put("stays", "1")]).await;
        let mut deadlines = Vec::new();
        for hours in 1..=3 {
            deadlines.push(fill(&cluster, &hours.to_string(), 10, b"1", hours).await);
        }
        if has_index {
            build_index(&cluster).await;
        }
        cluster.wait_for("the count", || replica(&cluster).rows().is_counted()).await;
        for (deadline, left) in deadlines.into_iter().zip([21, 11, 1]) {
            skip_hour(&cluster).await;
            assert_eq!(total(&cluster, deadline).await, Some(left), "index: {has_index}");
            let before = total(&cluster, deadline.minus_ms(1)).await;
            // An idle range forgets its last changes.
            assert!(before.is_none_or(|rows| rows == left + 10), "{before:?}, index: {has_index}");
        }
        cluster.stop().await;
    }
}

/// Builds an index while 10 of 30 rows have expired, and returns its total after their sweep.
async fn total_of_index_built_before_the_sweep(skips_expired: bool) -> Option<u64> {
    let cluster = start(1, awake()).await;
    let ctx = cluster.store(1).ctx.clone();
    ctx.faults.set(Fault::BuildSkipsExpired, u64::from(skips_expired));
    cluster.write((0..20).map(|n| put(&format!("stays{n}"), "1")).collect()).await;
    fill(&cluster, "t", 10, b"1", 1).await;
    // A full disk stops sweeps. The checksum is an entry after the deadline.
    ctx.set_free_space(FreeSpace::None);
    skip_hour(&cluster).await;
    replica(&cluster).order_checksum().await.unwrap();
    build_index(&cluster).await;
    assert_eq!(total(&cluster, now(&cluster).await).await, None, "nothing is swept yet");
    if !skips_expired {
        let sample = replica(&cluster).verify_sample(fastrand::Rng::with_seed(1)).await;
        assert_eq!(sample.unwrap(), Some(true));
    }
    ctx.set_free_space(FreeSpace::Enough);
    wait_until_swept(&cluster, R).await;
    let total = total(&cluster, now(&cluster).await).await;
    drop(ctx);
    cluster.stop().await;
    total
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn index_build_includes_expired_rows_that_are_not_swept() {
    assert_eq!(total_of_index_built_before_the_sweep(false).await, Some(20));
    assert_eq!(total_of_index_built_before_the_sweep(true).await, Some(10), "negative control");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_deadlines_than_fit_into_memory_are_all_swept() {
    // An eighth of it holds 600 deadlines.
    let cluster = start(1, StoreTuning { index_memory_bytes: 512 << 10, ..awake() }).await;
    cluster.write(vec![put("stays", "1")]).await;
    for prefix in ["a", "b", "c"] {
        fill(&cluster, prefix, 800, b"1", 1).await;
    }
    cluster.wait_for("the count", || replica(&cluster).rows().is_counted()).await;
    let at = skip_hour(&cluster).await;
    let first_answer = async {
        loop {
            let status = replica(&cluster).deadlines().status();
            assert!(status.bytes < 65 << 10, "{status:?}");
            match total(&cluster, at).await {
                Some(rows) => return rows,
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    };
    assert_eq!(tokio::time::timeout(Duration::from_secs(30), first_answer).await, Ok(1));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_with_a_backlog_stays_awake_and_is_swept_when_it_can_be() {
    let tuning =
        StoreTuning { hibernate_after: Duration::from_millis(50), ..StoreTuning::default() };
    let cluster = start(1, tuning).await;
    fill(&cluster, "k", 5, b"1", 1).await;
    let ctx = cluster.store(1).ctx.clone();
    ctx.set_free_space(FreeSpace::None);
    skip_hour(&cluster).await;
    replica(&cluster).order_checksum().await.unwrap();
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert!(!replica(&cluster).hibernation().is_asleep());
    ctx.set_free_space(FreeSpace::Enough);
    wait_until_swept(&cluster, R).await;
    cluster.wait_for("the range sleeps", || replica(&cluster).hibernation().is_asleep()).await;
    drop(ctx);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deadlines_survive_a_split_a_merge_and_a_crash() {
    let mut cluster = start(1, awake()).await;
    let right = fill(&cluster, "x", 5, b"1", 1).await;
    let left = fill(&cluster, "a", 3, b"1", 2).await;
    cluster.split("m", 2).await;
    cluster.leader(RangeId(2)).await;
    assert_eq!([R, RangeId(2)].map(|r| stored(&cluster, 1, r)), [Some(left), Some(right)]);
    cluster.merge("a").await;
    assert_eq!(stored(&cluster, 1, R), Some(right));
    cluster.crash_node(1).await;
    cluster.start_node(1).await;
    skip_hour(&cluster).await;
    cluster.wait_for("the sweep", || stored(&cluster, 1, R) == Some(left)).await;
    cluster.wait_for("the count", || replica(&cluster).rows().is_counted()).await;
    assert_eq!(total(&cluster, now(&cluster).await).await, Some(3));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_follower_is_cold_until_it_has_found_its_deadlines() {
    let mut cluster = Cluster::start(3, awake()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    let deadline = fill(&cluster, "k", 5, b"1", 1).await;
    cluster.wait_for("the follower's bound", || stored(&cluster, 2, R) == Some(deadline)).await;
    cluster.stop_node(2).await;
    cluster.start_node(2).await;
    let follower = cluster.store(2).replica(R).unwrap();
    cluster.wait_for("the follower votes", || follower.may_lead_now()).await;
    assert_eq!(follower.deadlines().status().horizon, deadline);

    // The scan needs a turn.
    let (pacer, gate) = (cluster.store(2).ctx.pacer.clone(), Arc::new(RwLock::new(())));
    let (closed, scans) = (gate.write().await, pacer.account(Class::Scans));
    let (note, mut begun) = tokio::sync::mpsc::unbounded_channel();
    let mut blockers = Vec::new();
    for _ in 0..pacer.threads() * 2 {
        let (gate, note) = (gate.clone(), note.clone());
        let mut blocker = Box::pin(scans.run(move || drop((note.send(()), gate.blocking_read()))));
        assert!(blocker.as_mut().now_or_never().is_none());
        blockers.push(blocker);
        begun.recv().await.unwrap();
    }
    cluster.oracle.skip_ms(HOUR_MS - 25_000);
    replica(&cluster).note_watched();
    let is_cold = |node| cluster.store(1).admin().is_cold(R, NodeId(node));
    assert_eq!([is_cold(2).await, is_cold(3).await], [true, false]);

    drop(closed);
    cluster.wait_for("the scan", || follower.deadlines().status().horizon == Timestamp::MAX).await;
    assert!(follower.leadership().is_none());
    assert!(!is_cold(2).await);
    drop((blockers, follower));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deadlines_are_found_after_a_snapshot() {
    let cluster = start(2, awake()).await;
    let deadline = fill(&cluster, "k", 5, b"1", 1).await;
    cluster.add_learner(R, 2).await;
    cluster.wait_for("the learner's bound", || stored(&cluster, 2, R) == Some(deadline)).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deadlines_are_found_after_a_forced_recovery() {
    let mut cluster = Cluster::start(2, awake()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 2).await;
    let deadline = fill(&cluster, "k", 5, b"1", 1).await;
    cluster.assert_replicas_agree("k").await;
    cluster.stop_node(2).await;
    let new = RangeId(10);
    let mut descriptor = RangeDescriptor::first(new, KeyRange::all(), &[NodeId(1)]);
    descriptor.epoch.version = 100;
    cluster.store(1).force(vec![ForcedRange { descriptor, source: Some(R) }]).await.unwrap();
    cluster.wait_for("the bound", || stored(&cluster, 1, new) == Some(deadline)).await;
    skip_hour(&cluster).await;
    wait_until_swept(&cluster, new).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_of_older_versions_need_no_scan_for_deadlines() {
    let cluster = Cluster::start_at(1, ClusterVersion(ClusterVersion::EXPIRY.0 - 1)).await;
    cluster.seed(&[("", "")]).await;
    assert_eq!(stored(&cluster, 1, R), Some(Timestamp::MAX));
    assert_eq!(cluster.store(1).ctx.data.local(&LocalKey::EarliestDeadline(R)).unwrap(), None);
    cluster.raise_version(ClusterVersion::OLDEST).await;
    assert_eq!(stored(&cluster, 1, R), Some(Timestamp::MAX));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_sleeps_until_its_rows_expire_and_then_frees_their_space() {
    let tuning = StoreTuning {
        flush_interval: Duration::from_millis(100),
        collect_interval: Duration::from_millis(50),
        collect_bytes: 16 << 10,
        hibernate_after: Duration::from_millis(100),
        ..StoreTuning::default()
    };
    let cluster = start(1, tuning).await;
    let mut rng = fastrand::Rng::with_seed(1);
    for n in 0..10 {
        let value: Vec<u8> = std::iter::repeat_with(|| rng.u8(..)).take(20_000).collect();
        fill(&cluster, &n.to_string(), 1, &value, 1).await;
    }
    let size = || cluster.store(1).ctx.data.approximate_size(&KeyRange::all());
    cluster.wait_for("the rows are flushed", || size() > 150_000).await;
    cluster.wait_for("the range sleeps", || replica(&cluster).hibernation().is_asleep()).await;
    let newest = cluster.store(1).ctx.oracle.newest();
    tokio::time::sleep(Duration::from_millis(700)).await;
    assert_eq!(cluster.store(1).ctx.oracle.newest(), newest, "nothing is due");
    skip_hour(&cluster).await;
    wait_until_swept(&cluster, R).await;
    cluster.raise_safe_point(now(&cluster).await).await;
    cluster.wait_for("the space is free", || size() < 10_000).await;
    cluster.stop().await;
}
