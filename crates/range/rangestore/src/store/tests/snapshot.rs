//! Tests of snapshot transfers: slots on both sides, and late snapshots.

use crate::context::StoreTuning;
use crate::store::Store;
use crate::testing::Cluster;
use bytes::Bytes;
use isotherm_types::RangeId;
use isotherm_types::request::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

fn tuning() -> StoreTuning {
    StoreTuning {
        flush_interval: Duration::from_millis(50),
        log_retain_bytes: 1 << 10,
        log_retain_node_bytes: 1 << 10,
        snapshots_at_once: 2,
        ..StoreTuning::default()
    }
}

/// Writes keys with `prefix`, which belong to `range`, until the first log entries of the range are purged.
async fn write_until_log_is_purged(cluster: &Cluster, node: u64, range: RangeId, prefix: &str) {
    let first = || cluster.store(node).replica(range).unwrap().status().first_log_index;
    let mut n = 0;
    while first() <= 10 || n < 100 {
        let key = format!("{prefix}{:03}", n % 100).into();
        let value: Vec<u8> = std::iter::repeat_with(|| fastrand::u8(..)).take(2000).collect();
        cluster.write(vec![Write::Put { key, value: Bytes::from(value) }]).await;
        n += 1;
    }
}

/// Number of snapshots that `store` is exporting now.
fn running_exports(store: &Store) -> usize {
    let entries = std::fs::read_dir(&store.ctx.staging).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("out-")).count()
}

/// Records the largest number of concurrent exports of a store, until [`ExportWatch::finish`].
struct ExportWatch {
    stop: Arc<AtomicBool>,
    max: Arc<AtomicUsize>,
    thread: std::thread::JoinHandle<()>,
}

impl ExportWatch {
    fn start(store: &Arc<Store>) -> Self {
        let (stop, max) = (Arc::<AtomicBool>::default(), Arc::<AtomicUsize>::default());
        let (until, seen, store) = (stop.clone(), max.clone(), store.clone());
        let thread = std::thread::spawn(move || {
            while !until.load(Ordering::Relaxed) {
                seen.fetch_max(running_exports(&store), Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(1));
            }
        });
        Self { stop, max, thread }
    }

    fn finish(self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().unwrap();
        self.max.load(Ordering::Relaxed)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_exported_only_after_receiver_reserves_slot() {
    const R: RangeId = RangeId(1);
    let cluster = Cluster::start(4, tuning()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    let leader = cluster.leader(R).await;
    write_until_log_is_purged(&cluster, leader, R, "k").await;
    // Slow followers have received their snapshots by now.
    cluster.assert_replicas_agree("k").await;
    let before = cluster.net.snapshots.load(Ordering::Relaxed);
    let receiver = cluster.store(4).clone();
    // All slots of the receiver are taken.
    let now = std::time::Instant::now();
    let taken: Vec<_> =
        (90..92).map(|n| receiver.snapshot_slots.take(RangeId(n), now).unwrap()).collect();
    let watch = ExportWatch::start(cluster.store(leader));
    cluster.add_learner(R, 4).await;
    cluster.wait_for("node 4 has a replica", || receiver.replica(R).is_some()).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(
        cluster.net.snapshots.load(Ordering::Relaxed),
        before,
        "a snapshot was sent without a slot"
    );
    assert_eq!(watch.finish(), 0, "a snapshot was exported without a slot");
    drop(taken);
    let has_snapshot = || receiver.replica(R).is_some_and(|r| r.applied_index() > 0);
    cluster.wait_for("the learner has a snapshot", has_snapshot).await;
    assert_eq!(cluster.net.snapshots.load(Ordering::Relaxed), before + 1);
    drop(receiver);
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_snapshot_exports_are_limited() {
    let slow = StoreTuning {
        snapshot_file_bytes: 16 << 10,
        snapshot_bytes_per_second: 400 << 10,
        ..tuning()
    };
    let cluster = Cluster::start(4, slow).await;
    let spans = [("", "b"), ("b", "c"), ("c", "d"), ("d", "")];
    cluster.seed_on(&[1], &spans, 1).await;
    for (range, prefix) in (1..).map(RangeId).zip(["a", "b", "c", "d"]) {
        write_until_log_is_purged(&cluster, 1, range, prefix).await;
    }
    let watch = ExportWatch::start(cluster.store(1));
    // Three receivers with two slots each.
    let learners: Vec<_> = (1..=4).map(RangeId).zip([2, 3, 4, 2]).collect();
    for (range, node) in &learners {
        cluster.add_learner(*range, *node).await;
    }
    let has = |(range, node): &(RangeId, u64)| {
        cluster.store(*node).replica(*range).is_some_and(|r| r.applied_index() > 0)
    };
    cluster.wait_for("all learners have a snapshot", || learners.iter().all(has)).await;
    let max = watch.finish();
    assert!((1..=2).contains(&max), "{max} concurrent exports");
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_snapshot_reserves_no_span_for_destroyed_replica() {
    const R: RangeId = RangeId(1);
    let cluster = Cluster::start(4, tuning()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    let leader = cluster.leader(R).await;
    write_until_log_is_purged(&cluster, leader, R, "k").await;
    cluster.assert_replicas_agree("k").await;
    let gate = cluster.net.snapshot_gate.clone().write_owned().await;
    let before = cluster.net.snapshots.load(Ordering::Relaxed);
    let learner = cluster.add_learner(R, 4).await;
    let sent = || cluster.net.snapshots.load(Ordering::Relaxed) > before;
    cluster.wait_for("a snapshot is being sent", sent).await;
    let after = cluster
        .step(R, async |store, d| store.admin().remove_learner(R, d.epoch, learner).await)
        .await;
    cluster.remove_from(4, &after).await;
    drop(gate);
    // Waits until the late snapshot was handled.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let spans = &cluster.store(4).ctx.spans;
    spans.reserve(RangeId(99), &after.span).unwrap();
    spans.release(RangeId(99));
    let again = cluster.add_learner(R, 4).await;
    let has_snapshot = || cluster.store(4).replica(R).is_some_and(|r| r.applied_index() > 0);
    cluster.wait_for("the next learner has a snapshot", has_snapshot).await;
    assert!(again > learner);
    cluster.stop().await;
}
