//! Tests that logs and deleted rows give their space back without further writes.

use crate::context::StoreTuning;
use crate::testing::Cluster;
use isotherm_storage::Garbage;
use isotherm_types::request::Write;
use isotherm_types::{KeyRange, RangeId};
use std::sync::atomic::Ordering;
use std::time::Duration;

const R: RangeId = RangeId(1);
const ROWS: usize = 20;

fn tuning() -> StoreTuning {
    StoreTuning {
        flush_interval: Duration::from_millis(100),
        collect_interval: Duration::from_millis(50),
        collect_bytes: 16 << 10,
        hibernate_after: Duration::from_millis(100),
        ..StoreTuning::default()
    }
}

async fn start(nodes: u64) -> Cluster {
    let cluster = Cluster::start(nodes, tuning()).await;
    cluster.seed(&[("", "")]).await;
    cluster
}

/// Writes 200 kB that do not compress.
async fn fill(cluster: &Cluster) {
    let put = |n| {
        let value: Vec<u8> = std::iter::repeat_with(|| fastrand::u8(..)).take(10_000).collect();
        Write::Put { key: format!("k{n}").into(), value: value.into() }
    };
    cluster.write((0..ROWS).map(put).collect()).await;
}

/// Waits until the entry `index` is purged on all running nodes.
async fn wait_for_purge(cluster: &Cluster, index: u64) {
    let purged = || cluster.stores().all(|(_, store)| store.replicas()[0].first_log_index > index);
    cluster.wait_for("the logs are purged", purged).await;
}

fn last_index(cluster: &Cluster) -> u64 {
    cluster.stores().map(|(_, store)| store.replica(R).unwrap().applied_index()).max().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_are_kept_until_every_follower_has_them() {
    let mut cluster = start(3).await;
    fill(&cluster).await;
    wait_for_purge(&cluster, last_index(&cluster)).await;
    let absent = cluster.leader(R).await % 3 + 1;
    cluster.stop_node(absent).await;
    let snapshots = cluster.net.snapshots.load(Ordering::Relaxed);
    for _ in 0..3 {
        fill(&cluster).await;
        let last = last_index(&cluster);
        let flushed =
            || cluster.stores().all(|(_, store)| store.replicas()[0].durable_index >= last);
        cluster.wait_for("the rows are flushed", flushed).await;
    }
    cluster.start_node(absent).await;
    wait_for_purge(&cluster, last_index(&cluster)).await;
    assert_eq!(cluster.net.snapshots.load(Ordering::Relaxed), snapshots);
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_values_free_their_space_also_after_a_restart() {
    for restarts in [false, true] {
        let mut cluster = start(1).await;
        let size = |cluster: &Cluster| cluster.store(1).ctx.data.approximate_size(&KeyRange::all());
        fill(&cluster).await;
        cluster.wait_for("the rows are flushed", || size(&cluster) > 150_000).await;
        let deletes = (0..ROWS).map(|n| Write::Delete { key: format!("k{n}").into() }).collect();
        let deleted = cluster.write(deletes).await.ts;
        if restarts {
            cluster.stop_node(1).await;
            cluster.start_node(1).await;
            let is_short = || cluster.store(1).ctx.log.stored_bytes() < 100_000;
            cluster.wait_for("the log has shrunk", is_short).await;
        }
        cluster.raise_safe_point(deleted).await;
        cluster.wait_for("the space is free", || size(&cluster) < 10_000).await;
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compressed_range_is_rewritten_only_when_an_eighth_of_it_is_deleted() {
    let cluster = start(1).await;
    let (data, all) = (cluster.store(1).ctx.data.clone(), KeyRange::all());
    let key = |n| format!("k{n:03}");
    let mut rng = fastrand::Rng::with_seed(1);
    let put = |n| {
        let mut value = vec![b'v'; 2_000];
        rng.fill(&mut value[..500]);
        Write::Put { key: key(n).into(), value: value.into() }
    };
    cluster.write((0..400).map(put).collect()).await;
    cluster.wait_for("the rows are flushed", || data.live_size(&all) > 0).await;
    let delete = async |first, step| {
        let deletes = (first..400).step_by(step).map(|n| Write::delete(key(n))).collect();
        let deleted = cluster.write(deletes).await.ts;
        cluster.wait_for("the history is flushed", || data.history_size(&all) > 0).await;
        cluster.raise_safe_point(deleted).await;
        cluster.wait_for("the history is collected", || data.history_size(&all) == 0).await;
    };
    let has_tombstones = || data.scan_garbage(&all).unwrap().0.tombstone_bytes > 0;

    delete(0, 16).await;
    tokio::time::sleep(10 * tuning().collect_interval).await;
    assert!(has_tombstones());
    delete(1, 8).await;
    cluster.wait_for("the range is rewritten", || !has_tombstones()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_rows_that_compress_well_do_not_keep_the_deleted_others() {
    let cluster = start(1).await;
    let size = || cluster.store(1).ctx.data.live_size(&KeyRange::all());
    let put = |n| Write::Put { key: format!("a{n:03}").into(), value: vec![0; 2_000].into() };
    cluster.write((0..200).map(put).collect()).await;
    fill(&cluster).await;
    cluster.wait_for("the rows are flushed", || size() > 150_000).await;
    let deletes = (ROWS / 2..ROWS).map(|n| Write::delete(format!("k{n}"))).collect();
    cluster.raise_safe_point(cluster.write(deletes).await.ts).await;
    cluster.wait_for("the space is free", || size() < 140_000).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_that_were_deleted_after_the_last_scan_free_their_space_after_a_crash() {
    // The collector has no round before the crash.
    let collect_interval = Duration::from_secs(3600);
    let mut cluster = Cluster::start(1, StoreTuning { collect_interval, ..tuning() }).await;
    let version = cluster.seed(&[("", "")]).await[0].epoch.version;
    let size = |cluster: &Cluster| cluster.store(1).ctx.data.live_size(&KeyRange::all());
    fill(&cluster).await;
    cluster.wait_for("the rows are flushed", || size(&cluster) > 150_000).await;
    let none = Garbage::default();
    assert!(cluster.store(1).replica(R).unwrap().store_stats(version, none, none));

    let deletes = (0..ROWS).map(|n| Write::delete(format!("k{n}"))).collect();
    let deleted = cluster.write(deletes).await.ts;
    let is_flushed = || cluster.store(1).replicas()[0].durable_index >= last_index(&cluster);
    cluster.wait_for("no replay will count the deletes", is_flushed).await;
    cluster.crash_node(1).await;
    cluster.tuning = tuning();
    cluster.start_node(1).await;
    cluster.raise_safe_point(deleted).await;
    cluster.wait_for("the space is free", || size(&cluster) < 10_000).await;
    cluster.stop().await;
}
