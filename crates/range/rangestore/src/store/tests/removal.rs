//! Tests of removed and lossy replicas: when they are destroyed, when they must not be, and after crashes.

use crate::context::{StoreError, StoreMethod, StoreTuning};
use crate::replica::{DestroyPhase, Tombstone, elect};
use crate::store::create::CreationRecord;
use crate::testing::{Cluster, put};
use bytes::Bytes;
use isotherm_codec as codec;
use isotherm_raft::network::Method;
use isotherm_raft::{FrameHeader, FrameReceiver};
use isotherm_storage::{LocalKey, ReplicaKey, StateKind};
use isotherm_types::{
    Fault, KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId, ReplicaId, Timestamp,
};
use std::sync::atomic::Ordering;
use std::time::Duration;

const R: RangeId = RangeId(1);

fn frequent_flushes() -> StoreTuning {
    StoreTuning { flush_interval: Duration::from_millis(200), ..StoreTuning::default() }
}

/// Sends a request of the replica `from` to the replica `to` on `node`.
async fn call(
    cluster: &Cluster,
    node: u64,
    from: ReplicaId,
    to: ReplicaId,
    method: u32,
    payload: Bytes,
) -> Result<Bytes, String> {
    let header = FrameHeader { range: R, from_replica: from, to_replica: to, method };
    cluster.store(node).clone().call(NodeId(1), header, payload).await
}

async fn create(
    cluster: &Cluster,
    node: u64,
    descriptor: &RangeDescriptor,
) -> Result<Bytes, String> {
    let me = descriptor.replica_on(NodeId(node)).unwrap().id;
    let record = codec::encode(&CreationRecord { descriptor: descriptor.clone() });
    call(cluster, node, ReplicaId(1), me, StoreMethod::Create as u32, record.into()).await
}

fn rows(cluster: &Cluster, node: u64) -> usize {
    cluster.store(node).write_rows();
    let snapshot = cluster.store(node).ctx.data.snapshot();
    snapshot.scan(&KeyRange::all(), Timestamp::MAX, false, true).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn destruction_continues_after_crash_at_each_step() {
    let mut cluster = Cluster::start(4, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    for i in 0..20 {
        cluster.write(vec![put(&format!("k{i:02}"), "v")]).await;
    }
    let (mut from, mut to) = (3, 4);
    for step in 1..=4 {
        let before = cluster.locate(b"k");
        let old = before.replica_on(NodeId(from)).unwrap().id;
        let added = cluster.add_learner(R, to).await;
        let after = cluster.promote(R, added, old).await;
        let store = cluster.store(from).clone();
        store.ctx.faults.set(Fault::KillAtDestroyStep, step);
        store.destroy(after.id, &after).await.unwrap_err();
        assert!(
            store.ctx.spans.reserve(RangeId(9), &after.span).is_err(),
            "the span was released before the destruction was complete"
        );
        drop(store);
        cluster.crash_node(from).await;
        cluster.start_node(from).await;
        let store = cluster.store(from);
        assert!(store.replica(R).is_none(), "step {step}");
        assert_eq!(rows(&cluster, from), 0, "step {step}");
        assert!(store.ctx.data.local(&LocalKey::Applied(R)).unwrap().is_none());
        let key = ReplicaKey { range: R, replica: old };
        assert!(store.ctx.log.last(key).unwrap().is_none(), "the log still exists");
        let refused = create(&cluster, from, &before).await.unwrap_err();
        assert!(refused.contains("removed for good"), "{refused}");
        // The next move creates a replica on this node again, with a new id.
        std::mem::swap(&mut from, &mut to);
    }
    assert_eq!(cluster.keys().await.len(), 20);
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_descriptor_does_not_destroy_promoted_learner() {
    let cluster = Cluster::start(4, frequent_flushes()).await;
    let stale = cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await.remove(0);
    cluster.write(vec![put("k", "v")]).await;
    cluster.move_replica(R, 3, 4).await;
    // A descriptor with a higher `conf_ver` that was never valid: it does not contain this replica.
    let invalid =
        RangeDescriptor { epoch: RangeEpoch { conf_ver: 100, ..stale.epoch }, ..stale.clone() };
    for map in [&stale, &invalid] {
        assert!(!cluster.store(4).destroy(map.id, map).await.unwrap());
    }
    assert_eq!(cluster.store(4).replica(R).unwrap().id, ReplicaId(4));
    cluster.assert_replicas_agree("k").await;
    // Without the check, the same descriptor destroys a voter.
    cluster.store(4).ctx.faults.set(Fault::TrustAnyMap, 1);
    assert!(cluster.store(4).destroy(stale.id, &stale).await.unwrap());
    assert!(cluster.store(4).replica(R).is_none());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_replica_on_old_disk_cannot_disrupt_its_group() {
    let mut cluster = Cluster::start(4, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.write(vec![put("k1", "v")]).await;
    cluster.stop_node(3).await;
    let old_disk = cluster.copy_disk(3);
    cluster.start_node(3).await;
    let after = cluster.move_replica(R, 3, 4).await;
    cluster.write(vec![put("k2", "v")]).await;
    cluster.stop_node(3).await;
    cluster.replace_disk(3, old_disk);
    cluster.start_node(3).await;
    let removed = cluster.store(3).replica(R).unwrap();
    assert_eq!((removed.id, removed.descriptor().epoch.conf_ver), (ReplicaId(3), 1));
    let led_by = cluster.leader(R).await;
    let term = cluster.store(led_by).replica(R).unwrap().status().term;
    // The removed replica is forced to campaign repeatedly, each time with a higher term.
    for _ in 0..20 {
        elect(&removed.instance().unwrap()).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(!removed.status().is_leader);
    assert!(removed.status().term > term, "the removed replica did not campaign");
    let status = cluster.store(led_by).replica(R).unwrap().status();
    assert!(status.is_leader && status.term == term, "{status:?}");
    let vote =
        call(&cluster, led_by, ReplicaId(3), status.replica, Method::Vote.number(), Bytes::new());
    assert!(vote.await.unwrap_err().contains("was removed"));
    drop(removed);
    cluster.remove_from(3, &after).await;
    assert_eq!(rows(&cluster, 3), 0);
    assert_eq!(cluster.keys().await.len(), 2);
    // After the destruction the node can get a new replica of the range.
    cluster.move_replica(R, 4, 3).await;
    cluster.assert_replicas_agree("k1").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_replica_waits_for_meta_before_destruction() {
    let mut cluster = Cluster::start(4, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    let added = cluster.add_learner(R, 4).await;
    let after = cluster.promote(R, added, ReplicaId(3)).await;
    cluster.write(vec![put("k", "v")]).await;
    cluster.crash_node(3).await;
    cluster.start_node(3).await;
    assert_eq!(
        cluster.store(3).replica(R).unwrap().id,
        ReplicaId(3),
        "the replica id was lost in the restart"
    );
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert!(
        cluster.store(3).replica(R).is_some(),
        "the replica was destroyed without confirmation of the meta service"
    );
    cluster.remove_from(3, &after).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_with_overlapping_span_is_refused() {
    let cluster = Cluster::start(4, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    let other = cluster.seed_on(&[4], &[("c", "d")], 7).await.remove(0);
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    // The replica is not even created, so that it cannot vote and be replaced later.
    let epoch = cluster.locate(b"a").epoch;
    let added =
        cluster.store(leader).admin().add_learner(R, epoch, NodeId(4), ReplicaId(4)).await.unwrap();
    let refused = create(&cluster, 4, &added).await.unwrap_err();
    assert!(refused.contains("overlaps"), "{refused}");
    assert!(cluster.store(4).replica(R).is_none());
    // With the narrower span of an older descriptor it is created, but its snapshot is refused.
    let span = KeyRange::new("".to_owned(), "b".to_owned()).unwrap();
    let narrow = RangeDescriptor { span, ..added.clone() };
    create(&cluster, 4, &narrow).await.unwrap();
    let sent = || cluster.net.snapshots.load(Ordering::Relaxed) >= 2;
    cluster.wait_for("two snapshots were sent", sent).await;
    assert_eq!(cluster.store(4).replica(R).unwrap().applied_index(), 0);
    // The other range is destroyed: the next snapshot is accepted.
    let gone = RangeDescriptor {
        epoch: RangeEpoch { conf_ver: 2, ..other.epoch },
        replicas: Vec::new(),
        ..other
    };
    assert!(cluster.store(4).destroy(gone.id, &gone).await.unwrap());
    let has_snapshot = || cluster.store(4).replica(R).unwrap().applied_index() > 0;
    cluster.wait_for("the snapshot is installed", has_snapshot).await;
    cluster.promote(R, ReplicaId(4), ReplicaId(if leader == 3 { 2 } else { 3 })).await;
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

/// The log of the new replica cannot be opened.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_cannot_start_leaves_its_span_free() {
    let cluster = Cluster::start(1, frequent_flushes()).await;
    let descriptor = RangeDescriptor::first(R, KeyRange::all(), &[NodeId(2), NodeId(1)]);
    let key = ReplicaKey { range: R, replica: ReplicaId(2) };
    let ctx = &cluster.store(1).ctx;
    ctx.put_record(key, StateKind::Vote, vec![0]).await.unwrap();
    create(&cluster, 1, &descriptor).await.unwrap_err();
    assert!(cluster.store(1).replica(R).is_none());
    ctx.spans.reserve(RangeId(9), &descriptor.span).unwrap();
    let record = ctx.log.state(key, StateKind::Creation).unwrap();
    assert!(record.is_none(), "a restart would start the replica beside the other range");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_seed_leaves_spans_free() {
    let cluster = Cluster::start(1, frequent_flushes()).await;
    let span = |start: &str, end: &str| KeyRange::new(start.to_owned(), end.to_owned()).unwrap();
    let here = RangeDescriptor::first(R, span("", "m"), &[NodeId(1)]);
    let elsewhere = RangeDescriptor::first(RangeId(2), span("m", ""), &[NodeId(2)]);
    cluster.store(1).seed(&[here, elsewhere]).await.unwrap_err();
    cluster.store(1).ctx.spans.reserve(RangeId(9), &span("", "m")).unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child_removed_before_its_split_is_not_started() {
    let mut cluster = Cluster::start(3, frequent_flushes()).await;
    cluster.seed(&[("", "")]).await;
    for key in ["a", "x", "y"] {
        cluster.write(vec![put(key, "1")]).await;
    }
    let child = RangeId(2);
    let key = ReplicaKey { range: child, replica: ReplicaId(3) };
    let tombstone = Tombstone { conf_ver: 5, phase: DestroyPhase::Decided };
    tombstone.put(&cluster.store(3).ctx, key).await.unwrap();
    cluster.split("m", child.get()).await;
    let narrowed = || cluster.store(3).replica(R).unwrap().descriptor().epoch.version == 2;
    cluster.wait_for("the split is applied", narrowed).await;
    assert!(cluster.store(3).replica(child).is_none());
    assert_eq!(rows(&cluster, 3), 1, "rows of the child were not deleted");
    cluster.crash_node(3).await;
    cluster.start_node(3).await;
    assert!(cluster.store(3).replica(child).is_none());
    assert_eq!(rows(&cluster, 3), 1);
    assert_eq!(cluster.keys().await.len(), 3, "the other replicas do not serve the child");
    cluster.stop().await;
}

/// Lets the follower on `node` acknowledge 19 writes, and restarts it with its disk of before them, as a machine that
/// was restored from a backup. One more write lets the leader notice the loss.
async fn lose_acknowledged_entries(cluster: &mut Cluster, leader: u64, node: u64) {
    cluster.stop_node(node).await;
    let old_disk = cluster.copy_disk(node);
    cluster.start_node(node).await;
    for i in 1..20 {
        cluster.write(vec![put(&format!("k{i:02}"), "v")]).await;
    }
    // The follower can apply entries while its acknowledgement is still on its way. If it crashes then, the leader
    // has never counted on them, and rightly sends them again.
    let replica = |node: u64| cluster.store(node).replica(R).unwrap();
    let acknowledged = || replica(leader).instance()?.matched_index(replica(node).id);
    let has_all = || acknowledged() >= Some(replica(leader).applied_index());
    cluster.wait_for("the follower has acknowledged all entries", has_all).await;
    cluster.crash_node(node).await;
    cluster.replace_disk(node, old_disk);
    cluster.start_node(node).await;
    cluster.write(vec![put("more", "v")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lossy_replica_is_removed_and_rebuilt() {
    let mut cluster = Cluster::start(3, frequent_flushes()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k00", "v")]).await;
    let leader = cluster.leader(R).await;
    let restored = if leader == 3 { 2 } else { 3 };
    let lossy = cluster.locate(b"k").replica_on(NodeId(restored)).unwrap().id;
    lose_acknowledged_entries(&mut cluster, leader, restored).await;
    let is_voting_disabled =
        || cluster.store(restored).replica(R).is_none_or(|r| r.is_voting_disabled());
    cluster.wait_for("voting of the replica is disabled", is_voting_disabled).await;
    let on_leader = || cluster.store(leader).replica(R).unwrap().descriptor();
    cluster
        .wait_for("the replica is removed from the range", || {
            on_leader().is_stable() && on_leader().has_passed(lossy)
        })
        .await;
    let after = on_leader();
    assert_eq!(after.voters().count(), 2);
    // As when the meta service confirms the removal.
    assert!(cluster.store(restored).destroy(R, &after).await.unwrap());
    let added = cluster.add_learner(R, restored).await;
    cluster.promote(R, added, ReplicaId(0)).await;
    assert_eq!(cluster.keys().await.len(), 21);
    cluster.assert_replicas_agree("k").await;
    assert_eq!(cluster.leader(R).await, leader, "the leader changed");
    cluster.stop().await;
}

/// Tries to promote a learner whose node refuses its snapshot. Returns whether it was promoted, and its
/// applied index.
async fn promote_without_snapshot(without_check: bool) -> (bool, u64) {
    let cluster = Cluster::start(4, frequent_flushes()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.seed_on(&[4], &[("c", "d")], 7).await;
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    let store = cluster.store(4);
    store.ctx.faults.set(Fault::AckRejectedSnapshots, without_check.into());
    let epoch = cluster.locate(b"a").epoch;
    let added =
        cluster.store(leader).admin().add_learner(R, epoch, NodeId(4), ReplicaId(4)).await.unwrap();
    let span = KeyRange::new("".to_owned(), "b".to_owned()).unwrap();
    create(&cluster, 4, &RangeDescriptor { span, ..added.clone() }).await.unwrap();
    let tried = || cluster.net.snapshots.load(Ordering::Relaxed) >= 1;
    cluster.wait_for("a snapshot was sent", tried).await;
    let drop = ReplicaId(if leader == 3 { 2 } else { 3 });
    let promoted =
        cluster.store(leader).admin().change_replicas(R, added.epoch, ReplicaId(4), drop).await;
    let applied = cluster.store(4).replica(R).unwrap().applied_index();
    cluster.stop().await;
    (promoted.is_ok(), applied)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn learner_without_snapshot_is_not_promoted() {
    assert_eq!(promote_without_snapshot(false).await, (false, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_snapshot_refusal_empty_learner_is_promoted() {
    assert_eq!(promote_without_snapshot(true).await, (true, 0));
}

/// A range with two voters has no quorum without the lossy one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lossy_replica_of_two_voters_keeps_its_vote() {
    let mut cluster = Cluster::start(2, frequent_flushes()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k00", "v")]).await;
    let leader = cluster.leader(R).await;
    let restored = 3 - leader;
    lose_acknowledged_entries(&mut cluster, leader, restored).await;
    let applied =
        |cluster: &Cluster, node: u64| cluster.store(node).replica(R).unwrap().applied_index();
    cluster
        .wait_for("the replica has the lost entries again", || {
            applied(&cluster, restored) >= applied(&cluster, leader)
        })
        .await;
    // Long enough for the leader to remove the replica or to disable its voting.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let status = cluster.store(leader).replica(R).unwrap();
    assert!(!status.has_lossy(), "the replica still counts as lossy");
    drop(status);
    assert!(!cluster.store(restored).replica(R).unwrap().is_voting_disabled());
    cluster.crash_node(leader).await;
    cluster.start_node(leader).await;
    cluster.write(vec![put("after", "v")]).await;
    assert_eq!(cluster.keys().await.len(), 22);
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

/// Voting was disabled while the range had more voters, or by an older version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn needed_replica_with_disabled_voting_votes_again() {
    const DISABLE_VOTING: u32 = StoreMethod::DisableVoting as u32;
    let mut cluster = Cluster::start(2, frequent_flushes()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "v")]).await;
    let leader = cluster.leader(R).await;
    let follower = 3 - leader;
    let id = |node: u64| cluster.store(node).replica(R).unwrap().id;
    let response = call(&cluster, follower, id(leader), id(follower), DISABLE_VOTING, Bytes::new());
    response.await.unwrap();
    assert!(cluster.store(follower).replica(R).unwrap().is_voting_disabled());
    let votes = || !cluster.store(follower).replica(R).unwrap().is_voting_disabled();
    cluster.wait_for("the follower votes again", votes).await;
    let key = ReplicaKey { range: R, replica: id(follower) };
    let lossy = cluster.store(follower).ctx.log.state(key, StateKind::Lost).unwrap();
    assert!(lossy.is_none(), "voting would be disabled again after a restart");
    cluster.crash_node(leader).await;
    cluster.start_node(leader).await;
    cluster.write(vec![put("k2", "v")]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lossy_learner_beside_a_single_voter_is_removed() {
    let cluster = Cluster::start(2, frequent_flushes()).await;
    cluster.seed_on(&[1], &[("", "")], 1).await;
    cluster.write(vec![put("k", "v")]).await;
    let learner = cluster.add_learner(R, 2).await;
    let replica = cluster.store(1).replica(R).unwrap();
    let has_snapshot = || cluster.store(2).replica(R).is_some_and(|r| r.applied_index() > 0);
    cluster.wait_for("the learner has a snapshot", has_snapshot).await;
    replica.note_log_loss(learner);
    let promoted = cluster.store(1).admin().change_replicas(
        R,
        replica.descriptor().epoch,
        learner,
        ReplicaId(0),
    );
    assert!(promoted.await.is_err());
    cluster
        .wait_for("the replica is removed from the range", || {
            replica.descriptor().has_passed(learner)
        })
        .await;
    assert!(!cluster.store(2).replica(R).unwrap().is_voting_disabled());
    drop(replica);
    let added = cluster.locate(b"k");
    cluster.remove_from(2, &added).await;
    let again = cluster.add_learner(R, 2).await;
    cluster.promote(R, again, ReplicaId(0)).await;
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

/// A node that has missed the bootstrap can get the child of a split before the first ranges.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_seed_skips_only_the_range_whose_keys_have_another_one() {
    let cluster = Cluster::start(1, frequent_flushes()).await;
    cluster.seed_on(&[1], &[("t", "")], 3).await;
    let first = [(1, "", "m"), (2, "m", "")].map(|(id, start, end)| {
        let span = KeyRange::new(start.to_owned(), end.to_owned()).unwrap();
        RangeDescriptor::first(RangeId(id), span, &[NodeId(1)])
    });
    let seeded = cluster.store(1).seed(&first).await;
    assert!(matches!(seeded, Err(StoreError::Overlap(_))), "{seeded:?}");
    let is_hosted = |id| cluster.store(1).replica(RangeId(id)).is_some();
    assert_eq!([1, 2, 3].map(is_hosted), [true, false, true]);
    cluster.stop().await;
}

/// A restarted node gets the request to create the first ranges again, as if it were new.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_seed_does_not_recreate_removed_replica() {
    let mut cluster = Cluster::start(4, frequent_flushes()).await;
    let descriptors = cluster.seed_on(&[1, 2, 3], &[("", "m"), ("m", "")], 1).await;
    cluster.write(vec![put("k", "v")]).await;
    cluster.move_replica(R, 3, 4).await;
    cluster.store(3).seed(&descriptors).await.unwrap();
    assert!(cluster.store(3).replica(R).is_none(), "a removed replica was created again");
    cluster.crash_node(3).await;
    cluster.start_node(3).await;
    cluster.store(3).seed(&descriptors).await.unwrap();
    assert!(cluster.store(3).replica(R).is_none(), "a removed replica was created again");
    assert!(cluster.store(3).replica(RangeId(2)).is_some());
    // The range can return to this node only with a new replica id.
    cluster.move_replica(R, 4, 3).await;
    assert_eq!(cluster.store(3).replica(R).unwrap().id, ReplicaId(5));
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}
