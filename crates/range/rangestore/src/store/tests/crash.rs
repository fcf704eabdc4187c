//! Tests of crashes: at every step of a split and of a snapshot install, and during flushes and purges.

use crate::context::StoreTuning;
use crate::testing::{Cluster, put, value};
use isotherm_storage::{ReplicaKey, StateKind};
use isotherm_types::request::Write;
use isotherm_types::{Fault, Key, NodeId, RangeId};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const R: RangeId = RangeId(1);

async fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !is_so() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn split_is_atomic_after_crash_at_any_step() {
    let mut cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    let mut keys = Vec::new();
    // Step 1: written, not flushed; 2: flushed, not published; 3: published, the child not started.
    for (step, victim) in [(1, 1), (2, 2), (3, 3), (1, 2), (2, 3), (3, 1)] {
        let round = keys.len();
        for half in ["b", "y"] {
            let key = format!("{half}{round}");
            cluster.write(vec![put(&key, "v")]).await;
            keys.push(Key::from(key));
        }
        let faults = &cluster.store(victim).ctx.faults;
        faults.set(Fault::KillAtSplitStep, step);
        let at = format!("m{}", 9 - round / 2);
        let child = 10 + round as u64;
        let others: Vec<u64> = (1..=3).filter(|node| *node != victim).collect();
        let split = async {
            // The victim may be the leader.
            let range = cluster.locate(at.as_bytes());
            let leader = cluster.leader(range.id).await;
            let keys = vec![Key::from(at.clone())];
            let store = cluster.store(leader);
            let split = store.admin().split(range.id, range.epoch, keys, vec![RangeId(child)]);
            let _ = tokio::time::timeout(Duration::from_secs(3), split).await;
        };
        split.await;
        let applied = || {
            let hosts = |node: &u64| cluster.store(*node).replica(RangeId(child)).is_some();
            others.iter().all(hosts)
        };
        wait_for("the other nodes have applied the split", applied).await;
        cluster.crash_node(victim).await;
        cluster.start_node(victim).await;
        let hosts = || cluster.store(victim).replica(RangeId(child)).is_some();
        wait_for("the restarted node has the child", hosts).await;
        cluster.assert_replicas_agree(&at).await;
        cluster.assert_replicas_agree("b").await;
    }
    keys.sort();
    assert_eq!(cluster.keys().await, keys);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_snapshot_install_is_completed_at_restart() {
    let tuning = StoreTuning {
        flush_interval: Duration::from_millis(50),
        log_retain_bytes: 1 << 10,
        log_retain_node_bytes: 1 << 10,
        ..StoreTuning::default()
    };
    let mut cluster = Cluster::start(3, tuning).await;
    cluster.seed(&[("", "")]).await;
    let mut keys = BTreeSet::new();
    // Step 1: the old rows are deleted; 2: the files are ingested; 3: all is flushed, the marker still
    // exists.
    for step in 1..=3_u64 {
        cluster.crash_node(3).await;
        let before = cluster.leader(R).await;
        let first = cluster.store(before).replicas()[0].first_log_index;
        let mut round = 0;
        // Writes until the log is purged and every key was written.
        while round < 70 || cluster.store(before).replicas()[0].first_log_index < first + 40 {
            for n in 0..40 {
                let key = Key::from(format!("k{:03}", (n + round) % 100));
                keys.insert(key.clone());
                cluster.write(vec![Write::Put { key, value: value(2000) }]).await;
            }
            round += 7;
            assert!(round < 2000, "the log was not purged");
        }
        cluster.net.isolate(NodeId(3), true);
        cluster.start_node(3).await;
        let replica = cluster.store(3).replica(R).unwrap();
        let key = ReplicaKey { range: R, replica: replica.id };
        let store = cluster.store(3).clone();
        store.ctx.faults.set(Fault::KillAtInstallStep, step);
        cluster.net.isolate(NodeId(3), false);
        let is_marked = || store.ctx.log.state(key, StateKind::InstallMarker).unwrap().is_some();
        wait_for("an install has started", is_marked).await;
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert!(is_marked(), "the install was completed although it was stopped");
        drop((store, replica));
        cluster.crash_node(3).await;
        cluster.start_node(3).await;
        let left = cluster.store(3).ctx.log.state(key, StateKind::InstallMarker).unwrap();
        assert!(left.is_none(), "the install was not completed at the start");
        // Waits, because a replica that catches up with another snapshot computes no checksum for an index
        // below it.
        let applied = |node: u64| cluster.store(node).replica(R).map_or(0, |r| r.applied_index());
        wait_for("the restarted replica has caught up", || {
            applied(3) >= applied(1).max(applied(2))
        })
        .await;
        cluster.assert_replicas_agree("k000").await;
    }
    // The number of keys depends on when the log was purged.
    assert_eq!(cluster.keys().await, keys.into_iter().collect::<Vec<_>>());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashes_during_flushes_and_purges_lose_no_data() {
    let tuning = StoreTuning {
        flush_interval: Duration::from_millis(20),
        log_retain_bytes: 1,
        log_retain_node_bytes: 1,
        ..StoreTuning::default()
    };
    let mut cluster = Cluster::start(1, tuning).await;
    cluster.seed(&[("", "")]).await;
    let mut purged = 0;
    for round in 0..10_u64 {
        for n in 0..30 + round * 7 {
            let key = Key::from(format!("{round:02}-{n:03}"));
            cluster.write(vec![Write::Put { key, value: value(500) }]).await;
        }
        purged += u64::from(cluster.store(1).replicas()[0].first_log_index > 10);
        cluster.crash_node(1).await;
        cluster.start_node(1).await;
        cluster.leader(R).await;
    }
    assert!(purged > 3, "the log was purged in only {purged} rounds");
    let expected = (0..10_u64).map(|round| 30 + round * 7).sum::<u64>();
    assert_eq!(cluster.keys().await.len() as u64, expected);
    cluster.stop().await;
}
