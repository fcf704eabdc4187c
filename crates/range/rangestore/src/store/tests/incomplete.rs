//! Tests of replicas and nodes that lack a part of their log, of a snapshot or of their data engine.

use super::damage::{R, assert_replaced, without_background_work};
use crate::context::StoreTuning;
use crate::testing::{Cluster, put};
use isotherm_raft::entry_codec::encode_message;
use isotherm_raft::types::seed_log_id;
use isotherm_storage::{LogOp, StateKind};
use isotherm_types::{Fault, NodeId, RangeId};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The log ends before the applied state: votes may be lost, too, so that the replica must not vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_with_truncated_log_stops_voting() {
    let mut cluster = Cluster::start(4, without_background_work()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    for i in 0..25 {
        cluster.write(vec![put(&format!("k{i:02}"), &format!("value-{i:02}"))]).await;
    }
    let leader = cluster.leader(R).await;
    let node = leader % 3 + 1;
    cluster.stop_node(node).await;
    let old = cluster.copy_disk(node);
    cluster.start_node(node).await;
    for i in 25..50 {
        cluster.write(vec![put(&format!("k{i:02}"), &format!("value-{i:02}"))]).await;
    }
    let leader = cluster.leader(R).await;
    let applied = |node: u64| cluster.store(node).replica(R).unwrap().applied_index();
    cluster.wait_for("the node has all entries", || applied(node) == applied(leader)).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    cluster.stop_node(node).await;
    // Combines an older log with newer rows.
    let mixed = cluster.copy_disk(node);
    std::fs::remove_dir_all(mixed.join("raft")).unwrap();
    std::fs::rename(old.join("raft"), mixed.join("raft")).unwrap();
    cluster.replace_disk(node, mixed);
    cluster.start_node(node).await;
    assert!(
        cluster.store(node).replica(R).unwrap().is_voting_disabled(),
        "the replica still votes"
    );
    assert_replaced(&cluster, node, old_id).await;
    cluster.stop().await;
}

/// A replica that cannot be started must not prevent its node from starting.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_starts_with_an_unreadable_replica() {
    let mut cluster = Cluster::start(4, without_background_work()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "m"), ("m", "")], 1).await;
    for i in 0..50 {
        cluster.write(vec![put(&format!("k{i:02}"), &format!("value-{i:02}"))]).await;
        cluster.write(vec![put(&format!("z{i:02}"), "v")]).await;
    }
    let leader = cluster.leader(R).await;
    let node = leader % 3 + 1;
    let applied = |node: u64| cluster.store(node).replica(R).unwrap().applied_index();
    cluster.wait_for("the node has all entries", || applied(node) == applied(leader)).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    let key = cluster.store(node).replica(R).unwrap().key();
    let last = cluster.store(node).replica(R).unwrap().applied_index();
    // Purges entries that are not in the flushed data.
    let purged = encode_message(&seed_log_id());
    let log = cluster.store(node).ctx.log.clone();
    log.submit(LogOp::Purge { replica: key, upto: last - 2, purged });
    drop(log);
    cluster.stop_node(node).await;
    cluster.start_node(node).await;
    assert!(cluster.store(node).replica(R).unwrap().is_damaged());
    assert!(!cluster.store(node).replica(RangeId(2)).unwrap().is_damaged());
    assert_replaced(&cluster, node, old_id).await;
    cluster.write(vec![put("z", "after")]).await;
    cluster.stop().await;
}

/// A failed snapshot install has deleted rows of applied entries. It must be completed before further entries
/// are applied, whether the leader is reachable or not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_install_is_completed_before_further_entries() {
    let tuning = StoreTuning {
        flush_interval: Duration::from_millis(50),
        log_retain_bytes: 1 << 10,
        log_retain_node_bytes: 1 << 10,
        hibernate_after: Duration::ZERO,
        ..StoreTuning::default()
    };
    let mut cluster = Cluster::start(3, tuning).await;
    cluster.seed(&[("", "")]).await;
    let (leader, large) = (cluster.leader(R).await, "v".repeat(2000));
    let node = leader % 3 + 1;
    cluster.crash_node(node).await;
    let first = cluster.store(leader).replica(R).unwrap().status().first_log_index;
    let mut n = 0;
    while cluster.store(leader).replica(R).unwrap().status().first_log_index < first + 40 {
        cluster.write(vec![put(&format!("k{:03}", n % 100), &large)]).await;
        n += 1;
        assert!(n < 5000, "the log was not purged");
    }
    cluster.net.isolate(NodeId(node), true);
    cluster.start_node(node).await;
    let replica = cluster.store(node).replica(R).unwrap();
    let (key, before) = (replica.key(), replica.applied_index());
    let generation = replica.generation();
    let store = cluster.store(node).clone();
    store.ctx.faults.set(Fault::KillAtInstallStep, 1);
    // Only one snapshot is sent: the node is isolated again before it arrives.
    let gate = cluster.net.snapshot_gate.clone().write_owned().await;
    let sent = cluster.net.snapshots.load(Ordering::Relaxed);
    cluster.net.isolate(NodeId(node), false);
    let is_sent = || cluster.net.snapshots.load(Ordering::Relaxed) > sent;
    cluster.wait_for("a snapshot is being sent", is_sent).await;
    cluster.net.isolate(NodeId(node), true);
    drop(gate);
    let is_marked = || store.ctx.log.state(key, StateKind::InstallMarker).unwrap().is_some();
    let has_failed = || is_marked() && replica.generation() > generation;
    cluster.wait_for("the install has failed", has_failed).await;
    store.ctx.faults.set(Fault::KillAtInstallStep, 0);
    cluster
        .wait_for("the install is completed", || !is_marked() && replica.applied_index() > before)
        .await;
    assert_eq!(
        cluster.net.snapshots.load(Ordering::Relaxed),
        sent + 1,
        "another snapshot was sent"
    );
    cluster.net.isolate(NodeId(node), false);
    let last = cluster.store(leader).replica(R).unwrap().applied_index();
    cluster.wait_for("the replica has all entries", || replica.applied_index() >= last).await;
    cluster.assert_replicas_agree("k").await;
    drop((store, replica));
    cluster.stop().await;
}

/// The manifest of the database in `dir`.
fn manifest_in(dir: &Path) -> std::path::PathBuf {
    let mut paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let is_manifest =
        |p: &std::path::PathBuf| p.file_name().unwrap().to_string_lossy().starts_with("MANIFEST");
    paths.find(is_manifest).unwrap()
}

/// Stops a node with two ranges, lets `damage` change the directory of its data engine, and asserts that the
/// node does not start. `damage` also gets the size that the manifest had before the ranges were created.
async fn assert_missing_flushes_are_found(damage: impl FnOnce(&Path, u64)) {
    let mut cluster = Cluster::start(1, without_background_work()).await;
    let data = cluster.path(1).join("data");
    let empty = std::fs::metadata(manifest_in(&data)).unwrap().len();
    cluster.seed_on(&[1], &[("", "m"), ("m", "")], 1).await;
    cluster.write(vec![put("a", "1")]).await;
    cluster.stop_node(1).await;
    damage(&data, empty);
    let error = cluster.try_start_node(1, |_| {}).await.expect_err("flushed ranges are missing");
    assert!(error.is_damage(), "{error}");
    assert!(error.to_string().contains("flushed writes are missing"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_truncated_manifest_does_not_start() {
    assert_missing_flushes_are_found(|data, empty| {
        let file = std::fs::File::options().write(true).open(manifest_in(data)).unwrap();
        assert!(file.metadata().unwrap().len() > empty);
        file.set_len(empty).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_its_data_engine_does_not_start() {
    assert_missing_flushes_are_found(|data, _| std::fs::remove_dir_all(data).unwrap()).await;
}
