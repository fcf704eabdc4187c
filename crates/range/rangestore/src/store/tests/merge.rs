//! Tests of merges: during writes, with crashes, and when the merge is cancelled.

use crate::context::{RangeError, StoreTuning};
use crate::replica::PointRead;
use crate::testing::{Cluster, put, value};
use isotherm_rangestate::command::{OpResult, WriteRequest};
use isotherm_storage::{ReplicaKey, StateKind};
use isotherm_types::request::Write;
use isotherm_types::{Fault, Key, KeyRange, NodeId, RangeId, ReplicaId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(super) const L: RangeId = RangeId(1);
pub(super) const R: RangeId = RangeId(2);
pub(super) const WAIT: Duration = Duration::from_secs(2);

pub(super) fn halves() -> [(&'static str, &'static str); 2] {
    [("", "m"), ("m", "")]
}

pub(super) fn purging() -> StoreTuning {
    StoreTuning {
        flush_interval: Duration::from_millis(50),
        log_retain_bytes: 1 << 10,
        log_retain_node_bytes: 1 << 10,
        ..StoreTuning::default()
    }
}

fn incr(key: &str) -> Write {
    Write::Incr { key: key.to_owned().into(), by: 1 }
}

fn is_whole(cluster: &Cluster, node: u64) -> bool {
    let store = cluster.store(node);
    let left = store.replica(L).is_some_and(|r| r.descriptor().span == KeyRange::all());
    left && store.replica(R).is_none()
}

fn is_cleared(cluster: &Cluster, node: u64) -> bool {
    let key = ReplicaKey { range: R, replica: ReplicaId(node) };
    let log = &cluster.store(node).ctx.log;
    let has = |kind| log.state(key, kind).unwrap().is_some();
    has(StateKind::Tombstone) && !has(StateKind::Vote)
}

async fn read_at(
    cluster: &Cluster,
    node: u64,
    range: RangeId,
    key: &str,
) -> Result<Option<String>, RangeError> {
    let store = cluster.store(node);
    let version = store.replica(range).map_or(0, |r| r.descriptor().epoch.version);
    let read = PointRead { key: key.to_owned().into(), at: None };
    let row = store.read(range, version, read, WAIT).await?;
    Ok(row.map(|row| String::from_utf8(row.value.to_vec()).unwrap()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merge_during_writes_keeps_data_and_results() {
    let cluster = Arc::new(Cluster::start(3, StoreTuning::default()).await);
    cluster.seed(&halves()).await;
    let (left_id, right_id) = (cluster.write_id(), cluster.write_id());
    let first = cluster.write_as(right_id, vec![incr("z")]).await;
    cluster.write_as(left_id, vec![incr("a")]).await;
    let stop = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = ["b", "c", "x", "y"]
        .into_iter()
        .map(|key| {
            let (cluster, stop) = (cluster.clone(), stop.clone());
            isotherm_task::spawn(async move {
                let mut done = 0;
                while !stop.load(Ordering::Relaxed) {
                    cluster.write(vec![incr(key)]).await;
                    done += 1;
                }
                (key, done)
            })
        })
        .collect();
    for round in 0..4 {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let merged = cluster.merge("a").await;
        assert_eq!((merged.id, &merged.span), (L, &KeyRange::all()), "round {round}");
        // A retry of a write that the absorbed range had completed before the merge.
        let again = cluster.write_as(right_id, vec![incr("z")]).await;
        assert_eq!((again.ts, again.results), (first.ts, vec![OpResult::Incr { value: 1 }]));
        tokio::time::sleep(Duration::from_millis(100)).await;
        cluster.split("m", 10 + round).await;
    }
    stop.store(true, Ordering::Relaxed);
    for writer in writers {
        let (key, done) = writer.await.unwrap();
        assert!(done > 10, "{key} was written {done} times");
        assert_eq!(cluster.get(key).await, Some(done.to_string()), "{key}");
    }
    assert_eq!(cluster.get("z").await.as_deref(), Some("1"));
    cluster.assert_replicas_agree("a").await;
    cluster.assert_replicas_agree("z").await;
    Arc::into_inner(cluster).expect("the writers have ended").stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merge_is_atomic_after_crash_at_any_step() {
    // Step 1: in memory, not flushed; 2: flushed, not published; 3: published, the log of the right range
    // still exists.
    for (step, victim) in [(1, 1), (2, 2), (3, 3), (1, 2), (2, 3), (3, 1)] {
        let mut cluster = Cluster::start(3, StoreTuning::default()).await;
        cluster.seed(&halves()).await;
        for key in ["a", "z"] {
            cluster.write(vec![put(key, "before")]).await;
        }
        let m = cluster.plan_merge("a");
        cluster.freeze_everywhere(&m).await;
        let faults = &cluster.store(victim).ctx.faults;
        faults.set(Fault::KillAtAbsorbStep, step);
        // The victim may be the leader.
        let _ = tokio::time::timeout(Duration::from_secs(3), cluster.absorb(&m)).await;
        let others: Vec<u64> = (1..=3).filter(|node| *node != victim).collect();
        let applied = || others.iter().all(|node| is_whole(&cluster, *node));
        cluster.wait_for("the other nodes have merged", applied).await;
        cluster.crash_node(victim).await;
        cluster.start_node(victim).await;
        cluster.wait_for("the restarted node has merged", || is_whole(&cluster, victim)).await;
        cluster
            .wait_for("the log of the right range is deleted", || {
                (1..=3).all(|n| is_cleared(&cluster, n))
            })
            .await;
        cluster.write(vec![put("zz", "after")]).await;
        cluster.assert_replicas_agree("a").await;
        let keys = cluster.keys().await;
        assert_eq!(keys, ["a", "z", "zz"].map(Key::from), "step {step} on {victim}");
        cluster.crash_node(victim).await;
        cluster.start_node(victim).await;
        assert!(is_whole(&cluster, victim));
        cluster.stop().await;
    }
}

/// The leader of the absorbed range may not have merged yet, and appends entries until it has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_entries_of_an_absorbed_range_have_no_effect_and_are_no_error() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&halves()).await;
    cluster.write(vec![put("z", "1")]).await;
    let right = cluster.store(1).replica(R).unwrap();
    assert_eq!(right.apply_blank().unwrap().len(), 1);
    // That entry took the place of the next one in the log, which must not be the freeze.
    cluster.write(vec![put("z", "2")]).await;
    let m = cluster.plan_merge("a");
    cluster.freeze_everywhere(&m).await;
    cluster.absorb(&m).await.unwrap();
    cluster.wait_for("node 1 has merged", || is_whole(&cluster, 1)).await;
    assert_eq!(right.apply_blank().unwrap(), []);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_replica_applies_missed_merge_from_log() {
    let mut cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&halves()).await;
    cluster.write(vec![put("z", "1")]).await;
    let m = cluster.plan_merge("a");
    cluster.freeze_everywhere(&m).await;
    cluster.crash_node(3).await;
    cluster.absorb(&m).await.unwrap();
    cluster.write(vec![put("z", "2")]).await;
    // The disk of node 3 has both ranges, the right one frozen.
    cluster.start_node(3).await;
    cluster.wait_for("node 3 has merged", || is_whole(&cluster, 3)).await;
    cluster.assert_replicas_agree("z").await;
    assert_eq!(cluster.get("z").await.as_deref(), Some("2"));
    assert_eq!(cluster.net.snapshots.load(Ordering::Relaxed), 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_missed_merge_is_restored_from_snapshot() {
    // 0: no crash; the other numbers are the steps of a snapshot install.
    for step in 0..=3_u64 {
        let mut cluster = Cluster::start(3, purging()).await;
        cluster.seed(&halves()).await;
        cluster.write(vec![put("z", "1")]).await;
        cluster.write(vec![put("y", "only before")]).await;
        let m = cluster.plan_merge("a");
        cluster.freeze_everywhere(&m).await;
        cluster.crash_node(3).await;
        cluster.absorb(&m).await.unwrap();
        cluster.write(vec![Write::Delete { key: "y".into() }]).await;
        let before = cluster.leader(L).await;
        let first = |cluster: &Cluster| cluster.store(before).replicas()[0].first_log_index;
        let begun = first(&cluster);
        while first(&cluster) < begun + 40 {
            for n in 0..40 {
                let key = Key::from(format!("k{n:03}"));
                cluster.write(vec![Write::Put { key, value: value(2000) }]).await;
            }
        }
        cluster.net.isolate(NodeId(3), true);
        cluster.start_node(3).await;
        let store = cluster.store(3).clone();
        store.ctx.faults.set(Fault::KillAtInstallStep, step);
        cluster.net.isolate(NodeId(3), false);
        if step > 0 {
            let key = ReplicaKey { range: L, replica: ReplicaId(3) };
            let marked = || store.ctx.log.state(key, StateKind::InstallMarker).unwrap().is_some();
            cluster.wait_for("an install has started", marked).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
            drop(store);
            cluster.crash_node(3).await;
            cluster.start_node(3).await;
        } else {
            drop(store);
        }
        cluster.wait_for("node 3 has merged", || is_whole(&cluster, 3)).await;
        cluster.wait_for("the log of the right range is deleted", || is_cleared(&cluster, 3)).await;
        cluster.assert_replicas_agree("z").await;
        assert!(cluster.net.snapshots.load(Ordering::Relaxed) > 0);
        assert_eq!(cluster.keys().await.len(), 41, "step {step}");
        cluster.crash_node(3).await;
        cluster.start_node(3).await;
        assert!(is_whole(&cluster, 3));
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_range_serves_nothing_until_thawed() {
    let mut cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&halves()).await;
    cluster.write(vec![put("z", "1")]).await;
    let m = cluster.plan_merge("a");
    cluster.freeze_everywhere(&m).await;
    assert_eq!(
        cluster.freeze(&m).await.unwrap(),
        cluster.locate(b"z"),
        "a repeated freeze returns the same descriptor"
    );
    for node in 1..=3 {
        cluster.crash_node(node).await;
    }
    for node in 1..=3 {
        cluster.start_node(node).await;
    }
    let leader = cluster.leader(R).await;
    let (store, frozen) = (cluster.store(leader), cluster.locate(b"z"));
    let request = WriteRequest::new(cluster.write_id(), vec![put("z", "2")]);
    let written = store.write(R, frozen.epoch.version, request, WAIT).await;
    assert!(matches!(written, Err(RangeError::Busy { .. })), "{written:?}");
    cluster
        .wait_for("the frozen range has a leader", || store.replica(R).unwrap().status().is_leader)
        .await;
    let read = read_at(&cluster, leader, R, "z").await;
    assert!(
        matches!(read, Err(RangeError::Busy { .. } | RangeError::NotLeader { .. })),
        "{read:?}"
    );
    let split = store.admin().split(R, frozen.epoch, vec!["t".into()], vec![RangeId(9)]).await;
    assert!(matches!(split, Err(RangeError::Condition(_))), "{split:?}");
    let learner = store.admin().add_learner(R, frozen.epoch, NodeId(4), ReplicaId(7)).await;
    assert!(matches!(learner, Err(RangeError::Condition(_) | RangeError::NotLeader { .. })));
    assert!(!cluster.fence(&m).await, "the fence reports a merge");
    let thawed = cluster.thaw(&m).await;
    assert_eq!(thawed.epoch.version, frozen.epoch.version + 1);
    cluster.write(vec![put("z", "2")]).await;
    assert_eq!(cluster.get("z").await.as_deref(), Some("2"));
    // Late steps of the cancelled merge fail, because the epochs have changed.
    assert!(cluster.absorb(&m).await.is_err());
    assert!(cluster.freeze(&m).await.is_err());
    assert!(!cluster.fence(&m).await);
    assert_eq!(cluster.thaw(&m).await, thawed);
    let merged = cluster.merge("a").await;
    assert_eq!(merged.span, KeyRange::all(), "a new merge must succeed");
    assert!(
        cluster.fence(&cluster_merge(&m, &merged)).await,
        "the fence does not report the merge"
    );
    assert_eq!(cluster.get("z").await.as_deref(), Some("2"));
    cluster.stop().await;
}

fn cluster_merge(
    m: &crate::testing::Merge,
    merged: &isotherm_types::RangeDescriptor,
) -> crate::testing::Merge {
    crate::testing::Merge { left_epoch: merged.epoch, ..*m }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn freeze_after_thaw_is_refused() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&halves()).await;
    let m = cluster.plan_merge("a");
    assert!(!cluster.fence(&m).await);
    cluster.thaw(&m).await;
    assert!(cluster.freeze(&m).await.is_err());
    cluster.write(vec![put("z", "1")]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_fence_late_absorb_takes_effect() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&halves()).await;
    for (_, store) in cluster.stores() {
        store.ctx.faults.set(Fault::NoFence, 1);
    }
    let m = cluster.plan_merge("a");
    cluster.freeze_everywhere(&m).await;
    // The absorb request passes its checks and then waits for a timestamp.
    let gate = cluster.oracle.gate.clone().write_owned().await;
    let leader = cluster.leader(L).await;
    let store = cluster.store(leader).clone();
    let late =
        isotherm_task::spawn(
            async move { store.admin().absorb(m.left, m.left_epoch, m.right).await },
        );
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(!cluster.fence(&m).await);
    drop(gate);
    let absorbed = late.await.unwrap();
    assert!(absorbed.is_ok(), "the late request failed without a fence: {absorbed:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merge_waits_until_all_replicas_are_frozen() {
    for no_wait in [0, 1] {
        let cluster = Cluster::start(3, StoreTuning::default()).await;
        cluster.seed(&halves()).await;
        let leaders = [cluster.leader(L).await, cluster.leader(R).await];
        let far = (1..=3).find(|node| !leaders.contains(node)).unwrap();
        cluster.net.isolate(NodeId(far), true);
        let m = cluster.plan_merge("a");
        let frozen = cluster.freeze(&m).await.unwrap();
        cluster.store(far).ctx.faults.set(Fault::NoFreezeWait, no_wait);
        let all = cluster.await_frozen(&[1, 2, 3], &frozen, Duration::from_secs(2)).await;
        assert_eq!(all, no_wait == 1);
        if all {
            // What the rule prevents: the isolated replica can never apply the merge.
            cluster.absorb(&m).await.unwrap();
            // Another replica of the right range could still send the freeze: waits until both are merged.
            let near = (1..=3).filter(|&n| n != far);
            let are_whole = || near.clone().all(|n| is_whole(&cluster, n));
            cluster.wait_for("both other nodes have merged", are_whole).await;
            cluster.net.isolate(NodeId(far), false);
            tokio::time::sleep(Duration::from_secs(3)).await;
            assert!(!is_whole(&cluster, far));
        } else {
            cluster.net.isolate(NodeId(far), false);
            assert!(cluster.await_frozen(&[1, 2, 3], &frozen, Duration::from_secs(20)).await);
            cluster.absorb(&m).await.unwrap();
            cluster
                .wait_for("all nodes have merged", || (1..=3).all(|n| is_whole(&cluster, n)))
                .await;
        }
        cluster.stop().await;
    }
}

/// The leader of the right range is isolated while its lease is valid, and the left range absorbs the right
/// one and overwrites a key of it. Returns the result of reading this key at the isolated leader.
async fn read_during_merge(read_while_frozen: u64) -> Result<Option<String>, RangeError> {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.use_leases();
    cluster.seed(&halves()).await;
    cluster.write(vec![put("z", "old")]).await;
    let old = cluster.leader(R).await;
    if cluster.leader(L).await == old {
        let other = (1..=3).find(|node| *node != old).unwrap();
        cluster.store(old).admin().transfer_leader(L, NodeId(other)).await.unwrap();
        cluster
            .wait_for("the new leader leads", || {
                cluster.store(other).replica(L).unwrap().status().is_leader
            })
            .await;
    }
    cluster.store(old).ctx.faults.set(Fault::ReadWhileFrozen, read_while_frozen);
    let m = cluster.plan_merge("a");
    cluster.freeze_everywhere(&m).await;
    // This read renews the lease.
    let _ = read_at(&cluster, old, R, "z").await;
    cluster.net.isolate(NodeId(old), true);
    let left = cluster.leader(L).await;
    let merged = cluster.store(left).admin().absorb(m.left, m.left_epoch, m.right).await.unwrap();
    let request = WriteRequest::new(cluster.write_id(), vec![put("z", "new")]);
    cluster.store(left).write(L, merged.epoch.version, request, WAIT).await.unwrap();
    let read = read_at(&cluster, old, R, "z").await;
    cluster.net.isolate(NodeId(old), false);
    cluster.stop().await;
    read
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_range_serves_no_stale_reads() {
    let read = read_during_merge(0).await;
    assert!(
        matches!(read, Err(RangeError::Busy { .. } | RangeError::NotLeader { .. })),
        "{read:?}"
    );
    // Without the rule the read is stale, but only while the lease is valid, which other load on the machine
    // can prevent: several attempts.
    for _ in 0..10 {
        match read_during_merge(1).await {
            Ok(stale) => return assert_eq!(stale.as_deref(), Some("old")),
            Err(error) => assert!(matches!(error, RangeError::NotLeader { .. }), "{error:?}"),
        }
    }
    panic!("the lease had expired in all attempts");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_cannot_change_while_freeze_is_in_flight() {
    let cluster = Cluster::start(4, StoreTuning::default()).await;
    cluster.seed_on(&[1, 2, 3], &halves(), 1).await;
    let m = cluster.plan_merge("a");
    let leader = cluster.leader(R).await;
    let (store, replica) = (cluster.store(leader), cluster.store(leader).replica(R).unwrap());
    let gate = cluster.oracle.gate.clone().write_owned().await;
    let frozen = store.admin().freeze(m.right, m.right_epoch, m.left, m.left_epoch);
    assert!(tokio::time::timeout(Duration::from_millis(200), frozen).await.is_err());
    let learner = store.admin().add_learner(R, m.right_epoch, NodeId(4), ReplicaId(4)).await;
    assert!(matches!(learner, Err(RangeError::Condition(_))), "{learner:?}");
    drop(gate);
    cluster.wait_for("the right range is frozen", || replica.is_frozen()).await;
    let is_free = || replica.lock_members().is_some();
    cluster.wait_for("the members can change again", is_free).await;
    assert!(!cluster.fence(&m).await);
    cluster.thaw(&m).await;
    drop(replica);
    cluster.stop().await;
}
