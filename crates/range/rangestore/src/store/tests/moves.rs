//! Tests of moves of replicas between nodes: during writes, with snapshots and with crashes.

use crate::context::{RangeError, StoreTuning};
use crate::testing::{Cluster, put, value};
use isotherm_types::request::Write;
use isotherm_types::{Fault, Key, NodeId, RangeId, ReplicaId, ReplicaRole};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const R: RangeId = RangeId(1);

fn frequent_flushes() -> StoreTuning {
    StoreTuning { flush_interval: Duration::from_millis(200), ..StoreTuning::default() }
}

fn incr(key: String) -> Write {
    Write::Incr { key: key.into(), by: 1 }
}

/// Tasks that increment counters and count the acknowledged increments.
struct Writers {
    stop: Arc<AtomicBool>,
    writers: Vec<isotherm_task::JoinHandle<u64>>,
}

impl Writers {
    fn start(cluster: &Arc<Cluster>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let writer = |n: u64| {
            let (cluster, stop) = (cluster.clone(), stop.clone());
            isotherm_task::spawn(async move {
                let mut acknowledged = 0;
                while !stop.load(Ordering::Relaxed) {
                    cluster.write(vec![incr(format!("n{n}"))]).await;
                    acknowledged += 1;
                }
                acknowledged
            })
        };
        Self { writers: (0..4).map(writer).collect(), stop }
    }

    /// Stops the writers and asserts that each counter equals the number of its acknowledged increments.
    /// Returns the sum.
    async fn finish(self, cluster: &Cluster) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        let mut sum = 0;
        for (n, writer) in self.writers.into_iter().enumerate() {
            let acknowledged = writer.await.unwrap();
            assert_eq!(cluster.get(&format!("n{n}")).await, Some(acknowledged.to_string()));
            sum += acknowledged;
        }
        sum
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moves_during_writes_apply_each_write_once() {
    let cluster = Arc::new(Cluster::start(4, frequent_flushes()).await);
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    for i in 0..50 {
        cluster.write(vec![put(&format!("k{i:02}"), "v")]).await;
    }
    let load = Writers::start(&cluster);
    // Moves the replica of the leader each time.
    for _ in 0..4 {
        let from = cluster.leader(R).await;
        let here = |node: &u64| cluster.store(*node).replica(R).is_some();
        let to = (1..=4).find(|node| !here(node)).unwrap();
        let after = cluster.move_replica(R, from, to).await;
        assert!(after.is_stable() && after.replicas.len() == 3, "{after:?}");
        assert!(after.replica_on(NodeId(from)).is_none());
    }
    let acknowledged = load.finish(&cluster).await;
    assert!(acknowledged > 100, "only {acknowledged} increments");
    assert_eq!(cluster.keys().await.len(), 54);
    cluster.assert_replicas_agree("n0").await;
    let newest = cluster.locate(b"n0");
    assert_eq!(newest.epoch.conf_ver, 1 + 4 * 3, "three entries per move");
    assert_eq!(newest.next_replica_id, ReplicaId(8), "a replica id was reused");
    // Shuts down in order: a store that outlives its directory cannot flush, which ends the process.
    Arc::into_inner(cluster).expect("the writers have ended").stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn learner_receives_rate_limited_snapshot_and_blocks_splits() {
    let tuning = StoreTuning {
        flush_interval: Duration::from_millis(50),
        log_retain_bytes: 1 << 10,
        log_retain_node_bytes: 1 << 10,
        snapshot_file_bytes: 64 << 10,
        snapshot_bytes_per_second: 400 << 10,
        ..StoreTuning::default()
    };
    let mut cluster = Cluster::start(4, tuning).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    let mut random = fastrand::Rng::with_seed(7);
    for i in 0..400 {
        // Random data does not compress, so that the snapshot is as large as the written data.
        let value: Vec<u8> = std::iter::repeat_with(|| random.u8(..)).take(2000).collect();
        let op = Write::Put { key: format!("k{i:03}").into(), value: value.into() };
        cluster.write(vec![op]).await;
    }
    let purged = || cluster.store(1).replicas().iter().all(|r| r.first_log_index > 10);
    cluster.wait_for("the log is purged", purged).await;
    let started = Instant::now();
    let learner = cluster.add_learner(R, 4).await;
    let descriptor = cluster.locate(b"k");
    assert_eq!(descriptor.replica(learner).unwrap().role, ReplicaRole::Learner);
    let leader = cluster.leader(R).await;
    let split = cluster.store(leader).admin().split(
        R,
        descriptor.epoch,
        vec!["k2".into()],
        vec![RangeId(2)],
    );
    assert!(
        matches!(split.await, Err(RangeError::Condition(_))),
        "a range with a learner was split"
    );
    let has_snapshot = || cluster.store(4).replica(R).is_some_and(|r| r.applied_index() > 0);
    cluster.wait_for("the learner has a snapshot", has_snapshot).await;
    let took = started.elapsed();
    assert!(took > Duration::from_millis(1200), "800 KB at 400 KB/s took {took:?}");
    assert!(cluster.net.snapshots.load(Ordering::Relaxed) >= 1);
    cluster.write(vec![Write::Put { key: "k999".into(), value: value(10) }]).await;
    cluster.assert_replicas_agree("k").await;
    cluster.crash_node(4).await;
    cluster.start_node(4).await;
    assert_eq!(cluster.store(4).replica(R).unwrap().id, learner);
    let voter = cluster.locate(b"k").replica_on(NodeId(3)).unwrap().id;
    cluster.promote(R, learner, voter).await;
    assert_eq!(cluster.keys().await.len(), 401);
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_continues_after_crash_at_each_step() {
    let mut cluster = Cluster::start(4, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    let write = async |cluster: &Cluster| cluster.write(vec![incr("n".to_owned())]).await;
    write(&cluster).await;
    // The node of the learner crashes before and after it receives its snapshot.
    cluster.net.isolate(NodeId(4), true);
    let learner = cluster.add_learner(R, 4).await;
    cluster.net.isolate(NodeId(4), false);
    let is_created = || cluster.store(4).replica(R).is_some();
    cluster.wait_for("reconciliation creates the learner", is_created).await;
    for _ in 0..2 {
        cluster.crash_node(4).await;
        cluster.start_node(4).await;
        assert_eq!(cluster.store(4).replica(R).unwrap().id, learner);
        let has_snapshot = || cluster.store(4).replica(R).is_some_and(|r| r.applied_index() > 0);
        cluster.wait_for("the learner catches up", has_snapshot).await;
        write(&cluster).await;
    }
    // The leader crashes while the range has a learner.
    let leader = cluster.leader(R).await;
    cluster.crash_node(leader).await;
    write(&cluster).await;
    cluster.start_node(leader).await;
    let from = cluster.leader(R).await;
    let drop = cluster.locate(b"n").replica_on(NodeId(from)).unwrap().id;
    let after = cluster.promote(R, learner, drop).await;
    write(&cluster).await;
    // All nodes crash before the old node was notified of the removal.
    for node in 1..=4 {
        cluster.crash_node(node).await;
    }
    for node in 1..=4 {
        cluster.start_node(node).await;
    }
    write(&cluster).await;
    assert_eq!(cluster.locate(b"n").replicas, after.replicas);
    cluster.remove_from(from, &after).await;
    assert_eq!(cluster.get("n").await.as_deref(), Some("6"), "each of the six writes counts once");
    cluster.assert_replicas_agree("n").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_completes_joint_configuration() {
    let mut cluster = Cluster::start(4, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.write(vec![put("k", "v")]).await;
    let learner = cluster.add_learner(R, 4).await;
    let leader = cluster.leader(R).await;
    let leaves = (1..=3).find(|node| *node != leader).unwrap();
    let drop = cluster.locate(b"k").replica_on(NodeId(leaves)).unwrap().id;
    let store = cluster.store(leader).clone();
    store.ctx.faults.set(Fault::StallJointMs, 60_000);
    let change = {
        let store = store.clone();
        isotherm_task::spawn(async move {
            let deadline = Instant::now() + Duration::from_secs(20);
            loop {
                let epoch = store.replica(R).unwrap().descriptor().epoch;
                let changed = store.admin().change_replicas(R, epoch, learner, drop).await;
                if !matches!(changed, Err(RangeError::Condition(_))) || Instant::now() > deadline {
                    return changed;
                }
            }
        })
    };
    let joint = |node: u64| {
        let descriptor = cluster.store(node).replica(R).map(|r| r.descriptor());
        descriptor.is_some_and(|d| d.replicas.iter().any(|r| r.role == ReplicaRole::Outgoing))
    };
    cluster.wait_for("the range has a joint configuration", || (1..=4).all(joint)).await;
    let split = store
        .admin()
        .split(R, cluster.locate(b"k").epoch, vec!["m".into()], vec![RangeId(2)])
        .await;
    assert!(matches!(split, Err(RangeError::Condition(_))), "{split:?}");
    std::mem::drop(store);
    change.abort();
    let _ = change.await;
    cluster.crash_node(leader).await;
    let is_complete = || {
        let descriptor = cluster.locate(b"k");
        descriptor.is_stable() && descriptor.replica(learner).is_some()
    };
    cluster.wait_for("the next leader completes the change", is_complete).await;
    let after = cluster.locate(b"k");
    assert!(after.has_passed(drop) && after.replicas.len() == 3, "{after:?}");
    cluster.start_node(leader).await;
    cluster.remove_from(leaves, &after).await;
    cluster.write(vec![put("k2", "v")]).await;
    assert_eq!(cluster.keys().await, [Key::from_static(b"k"), Key::from_static(b"k2")]);
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn learner_is_removed_and_stale_requests_are_refused() {
    let cluster = Cluster::start(4, frequent_flushes()).await;
    let before = cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await.remove(0);
    let learner = cluster.add_learner(R, 4).await;
    let leader = cluster.leader(R).await;
    let store = cluster.store(leader);
    let stale = store.admin().add_learner(R, before.epoch, NodeId(4), ReplicaId(9)).await;
    assert!(matches!(stale, Err(RangeError::EpochMismatch { .. })), "{stale:?}");
    let now = cluster.locate(b"k").epoch;
    let twice = store.admin().add_learner(R, now, NodeId(4), learner).await.unwrap();
    assert_eq!(twice.epoch, now, "a repeated request changed the range");
    let to_learner = store.admin().transfer_leader(R, NodeId(4)).await;
    assert!(matches!(to_learner, Err(RangeError::Condition(_))), "{to_learner:?}");
    let after = cluster
        .step(R, async |store, d| store.admin().remove_learner(R, d.epoch, learner).await)
        .await;
    assert!(after.is_stable() && after.has_passed(learner));
    cluster.remove_from(4, &after).await;
    let again = store.admin().add_learner(R, after.epoch, NodeId(4), learner).await;
    assert!(matches!(again, Err(RangeError::Condition(_))), "a replica id was reused: {again:?}");
    let fresh = cluster.add_learner(R, 4).await;
    assert!(fresh > learner);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_is_not_removed_in_place_of_a_dead_one_and_the_last_one_stays() {
    let mut cluster = Cluster::start(3, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.write(vec![put("k", "v")]).await;
    cluster.stop_node(3).await;
    let none = ReplicaId(0);
    let assert_second_stays = async || {
        let refused = cluster.step(R, async |store, d| {
            match store.admin().change_replicas(R, d.epoch, none, ReplicaId(2)).await {
                Ok(after) => panic!("removed: {after:?}"),
                Err(error) if error.to_string().contains("stays") => Ok(d),
                Err(error) => Err(error),
            }
        });
        refused.await.replicas.len()
    };
    assert_eq!(assert_second_stays().await, 3);
    cluster.promote(R, none, ReplicaId(3)).await;
    let alone = cluster.promote(R, none, ReplicaId(1)).await;
    cluster.remove_from(1, &alone).await;
    assert_eq!(assert_second_stays().await, 1);
    assert_eq!(cluster.get("k").await.as_deref(), Some("v"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_is_refused_if_its_new_quorum_has_just_failed() {
    let cluster = Cluster::start(4, StoreTuning::default()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.lead(R, 1).await;
    let learner = cluster.add_learner(R, 4).await;
    let leader = cluster.store(1).replica(R).unwrap();
    let has_all = || leader.instance().unwrap().is_caught_up(learner);
    cluster.wait_for("the learner has all entries", has_all).await;
    let before = leader.descriptor();
    let leaving = before.replica_on(NodeId(3)).unwrap().id;
    // First only the learner, without which both sets have a majority.
    for node in [4, 2] {
        cluster.net.isolate(NodeId(node), true);
        let change = cluster.store(1).admin().change_replicas(R, before.epoch, learner, leaving);
        let changed = tokio::time::timeout(Duration::from_secs(10), change).await;
        let error = changed.expect("the change has begun").unwrap_err();
        assert!(error.to_string().contains("the new quorum needs"), "{error}");
    }
    cluster.write(vec![put("k", "needs the leaving replica")]).await;
    cluster.net.isolate(NodeId(4), false);
    assert!(cluster.promote(R, learner, leaving).await.has_passed(leaving));
    drop(leader);
    cluster.stop().await;
}
