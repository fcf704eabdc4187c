//! Tests of damaged replicas: flipped bits in rows, and the quorum of their range during the repair.

use crate::context::{FreeSpace, RangeError, StoreMethod, StoreTuning};
use crate::replica::{MembershipChange, SnapshotSource};
use crate::store::scrub::Scrubber;
use crate::testing::{Cluster, prepare, put};
use isotherm_raft::network::SnapshotSender;
use isotherm_storage::{DataBatch, DataEngine};
use isotherm_types::{KeyRange, NodeId, RangeId, ReplicaId};
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

pub(super) const R: RangeId = RangeId(1);

/// No background flushes or compactions, so that a test controls the files on disk.
pub(super) fn without_background_work() -> StoreTuning {
    StoreTuning {
        flush_interval: Duration::from_secs(3600),
        collect_interval: Duration::from_secs(3600),
        scrub_interval: Duration::ZERO,
        hibernate_after: Duration::ZERO,
        row_buffer_bytes: 0,
        ..StoreTuning::default()
    }
}

/// Flips one bit in the first block of each table file in `dir` that has current rows. Returns the number of such files.
fn flip_bits(dir: &Path) -> usize {
    flip_bits_of("live", dir)
}

/// Like [`flip_bits`], for the files of any column family.
pub(super) fn flip_bits_of(family: &str, dir: &Path) -> usize {
    // Compression hides the rows, but not the property `rocksdb.column.family.name` and its value.
    let property = format!("name{family}");
    let mut flipped = 0;
    for entry in std::fs::read_dir(dir).unwrap().flatten() {
        let path = entry.path();
        if path.extension().is_none_or(|e| e != "sst") {
            continue;
        }
        // A running node may have deleted the file since it was listed, and may be reading it.
        let mut file = match File::options().read(true).write(true).open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            opened => opened.unwrap(),
        };
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).unwrap();
        if bytes.windows(property.len()).any(|window| window == property.as_bytes()) {
            file.write_all_at(&[bytes[20] ^ 1], 20).unwrap();
            flipped += 1;
        }
    }
    flipped
}

/// A cluster of four nodes with three replicas. The rows of one replica are damaged on disk: of the leader,
/// or of a follower. Returns the cluster and the node with the damage.
async fn with_damaged_rows(of_leader: bool) -> (Cluster, u64) {
    with_rows_damaged_at(of_leader, true).await
}

/// Like [`with_damaged_rows`]; `below` says whether the rows are below the newest level.
async fn with_rows_damaged_at(of_leader: bool, below: bool) -> (Cluster, u64) {
    let (mut cluster, node) = with_intact_rows(of_leader, below).await;
    damage_rows(&mut cluster, node, of_leader).await;
    (cluster, node)
}

/// The cluster and the node of [`with_rows_damaged_at`] before the damage.
async fn with_intact_rows(of_leader: bool, below: bool) -> (Cluster, u64) {
    let cluster = Cluster::start(4, without_background_work()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    for i in 0..50 {
        cluster.write(vec![put(&format!("k{i:02}"), &format!("value-{i:02}"))]).await;
    }
    let leader = cluster.leader(R).await;
    let node = if of_leader { leader } else { leader % 3 + 1 };
    let applied = |node: u64| cluster.store(node).replica(R).unwrap().applied_index();
    cluster.wait_for("the node has all entries", || applied(node) == applied(leader)).await;
    // Counting the rows after the next start would find the damage before the test does.
    let is_counted = || cluster.store(node).replica(R).unwrap().rows().is_counted();
    cluster.wait_for("the rows are counted", is_counted).await;
    if below {
        let data = cluster.store(node).ctx.data.clone();
        data.flush().unwrap();
        data.collect_tombstones(&KeyRange::all());
    }
    (cluster, node)
}

/// Restarts `node` with a flipped bit in its rows.
async fn damage_rows(cluster: &mut Cluster, node: u64, of_leader: bool) {
    cluster.stop_node(node).await;
    assert!(flip_bits(&cluster.path(node).join("data")) > 0, "the rows are not in the files");
    cluster.start_node(node).await;
    if of_leader {
        // Makes the damaged replica the leader again.
        cluster
            .wait_for("the node votes again after its start", || {
                let replica = cluster.store(node).replica(R).unwrap();
                replica.instance().is_some_and(|i| !i.withholds_votes())
            })
            .await;
        cluster.lead(R, node).await;
    }
}

/// Waits until the replica `old_id` on `node` was removed from the range, then adds a replica on another
/// node.
pub(super) async fn assert_replaced(cluster: &Cluster, node: u64, old_id: ReplicaId) {
    let removed = || {
        let others = cluster.stores().filter(|(id, _)| *id != node);
        let mut replicas = others.filter_map(|(_, store)| store.replica(R));
        replicas.any(|r| r.descriptor().is_stable() && r.descriptor().has_passed(old_id))
    };
    cluster.wait_for("the replica is removed from the range", removed).await;
    let after = cluster.locate(b"k");
    assert_eq!(after.voters().count(), 2);
    assert_ne!(cluster.leader(R).await, node);
    // As when the meta service confirms the removal.
    assert!(cluster.store(node).destroy(R, &after).await.unwrap());
    let added = cluster.add_learner(R, 4).await;
    cluster.promote(R, added, ReplicaId(0)).await;
    for i in 0..50 {
        assert_eq!(cluster.get(&format!("k{i:02}")).await.unwrap(), format!("value-{i:02}"));
    }
    cluster.assert_replicas_agree("k").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_leader_is_replaced_and_rebuilt() {
    let (cluster, node) = with_damaged_rows(true).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    // The read is repeated, as by a client, and another replica serves it.
    assert_eq!(cluster.get("k07").await.unwrap(), "value-07");
    assert_replaced(&cluster, node, old_id).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_follower_is_rebuilt_when_apply_fails() {
    let (cluster, node) = with_damaged_rows(false).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    // Applying this write reads the damaged old value.
    cluster.write(vec![put("k07", "value-07")]).await;
    assert_replaced(&cluster, node, old_id).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_replica_is_not_reported_as_live() {
    let (mut cluster, node) = with_damaged_rows(false).await;
    let (leader, old) = (cluster.leader(R).await, cluster.locate(b"k"));
    let damaged = old.replica_on(NodeId(node)).unwrap().id;
    // The damaged replica cannot be removed while the third one is down.
    let third = 6 - leader - node;
    cluster.stop_node(third).await;
    cluster.write(vec![put("k07", "value-07")]).await;
    let status = || cluster.store(leader).replica(R).unwrap().status();
    let is_reported = || {
        let status = status();
        status.live_replicas.contains(&damaged) && !status.intact_replicas().contains(&damaged)
    };
    cluster.wait_for("the leader reports the damaged replica", is_reported).await;
    cluster.start_node(third).await;
    assert_replaced(&cluster, node, damaged).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scrub_finds_damaged_rows() {
    let (cluster, node) = with_damaged_rows(false).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    for (id, store) in cluster.stores().filter(|(id, _)| *id != 4) {
        let replica = store.replica(R).unwrap();
        Scrubber::new(&store.ctx, &store.replicas).scrub(&replica).await;
        assert_eq!(replica.is_damaged(), id == node, "node {id}");
    }
    assert_replaced(&cluster, node, old_id).await;
    cluster.stop().await;
}

/// Waits until the damaged replica of `node` is replaced, and its file can be compacted.
async fn assert_repaired(cluster: &Cluster, node: u64, old_id: ReplicaId) {
    assert_replaced(cluster, node, old_id).await;
    let store = cluster.store(node);
    cluster.wait_for("the damage is removed", || store.ctx.data.suspects().is_empty()).await;
    let data = store.ctx.data.clone();
    isotherm_task::blocking(move || data.collect_tombstones(&KeyRange::all())).await.unwrap();
    store.ctx.data.write(DataBatch::new()).unwrap();
    assert!(store.ctx.data.suspects().is_empty() && store.damage().borrow().is_none());
    assert_eq!(store.repairs().damaged_files, 1);
    cluster.add_learner(R, node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_compaction_costs_only_the_replica() {
    let (cluster, node) = with_rows_damaged_at(false, false).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    let data = cluster.store(node).ctx.data.clone();
    isotherm_task::blocking(move || data.collect_tombstones(&KeyRange::all())).await.unwrap();
    assert_repaired(&cluster, node, old_id).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repair_of_a_file_waits_for_the_range_and_continues_after_a_crash() {
    let (mut cluster, node) = with_intact_rows(false, false).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    let leader = cluster.leader(R).await;
    let third = 6 - leader - node;
    cluster.stop_node(third).await;
    // Only now, because the node may find the damage as soon as it starts.
    damage_rows(&mut cluster, node, false).await;
    cluster.crash_node(node).await;
    let fail_compaction = |data: &DataEngine| data.collect_tombstones(&KeyRange::all());
    cluster.try_start_node(node, fail_compaction).await.unwrap();
    let is_damaged = || cluster.store(node).replica(R).unwrap().is_damaged();
    cluster.wait_for("the replica is marked", is_damaged).await;
    cluster.write(vec![put("z", "needs the damaged replica")]).await;
    let snapshot = cluster.store(node).ctx.data.snapshot();
    assert!(snapshot.get(b"k07", None).is_err(), "the block was removed under a replica");
    drop(snapshot);
    cluster.crash_node(node).await;
    cluster.start_node(node).await;
    cluster.start_node(third).await;
    assert_repaired(&cluster, node, old_id).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_follower_keeps_its_rows_beside_a_leader_with_undetected_damage() {
    let cluster = Cluster::start(2, without_background_work()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    let [leader, follower] = [1, 2].map(|node| cluster.store(node).replica(R).unwrap());
    // Counting the rows later would find the damage before the test does.
    cluster.wait_for("the rows are counted", || leader.rows().is_counted()).await;
    cluster.write(vec![put("k", "a value that is long enough to fill the start of a block")]).await;
    leader.rows().write().unwrap();
    cluster
        .wait_for("the follower applies", || follower.applied_index() >= leader.applied_index())
        .await;
    cluster.store(1).ctx.data.flush().unwrap();
    // RocksDB would otherwise rewrite the new file by itself, and find the damage.
    cluster.store(1).ctx.data.collect_tombstones(&KeyRange::all());
    assert!(flip_bits(&cluster.path(1).join("data")) > 0, "the rows are not in the files");
    follower.found_damage(&"a bad block");
    let store = cluster.store(2);
    let deadline = Instant::now() + Duration::from_secs(30);
    while !leader.is_damaged() {
        assert!(Instant::now() < deadline, "the scrub has not found the damage of the leader");
        assert!(!store.step_to_log_only(&follower, "a bad block").await);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(!store.step_to_log_only(&follower, "a bad block").await);
    assert!(follower.rows().snapshot().unwrap().get(b"k", None).unwrap().is_some());
    drop((leader, follower));
    cluster.stop().await;
}

/// Waits until `range` has removed its replica on `node`, and has that node destroy it.
async fn destroy_when_removed(cluster: &Cluster, range: RangeId, node: u64) {
    let descriptor = || cluster.store(3).replica(range).unwrap().descriptor();
    let is_removed = || descriptor().replica_on(NodeId(node)).is_none();
    cluster.wait_for("the replica is removed from the range", is_removed).await;
    cluster.store(node).take_newer(vec![(*descriptor()).clone()]);
    let is_destroyed = || !cluster.store(node).ctx.spans.owners(&KeyRange::all()).contains(&range);
    cluster.wait_for("the replica is destroyed", is_destroyed).await;
}

/// Nodes 1 and 2 each have a bad block with the rows of both ranges, and each range has removed the replica of a different one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_end_repairs_that_wait_for_each_other() {
    let mut cluster = Cluster::start(3, without_background_work()).await;
    cluster.seed(&[("", "m"), ("m", "")]).await;
    // A range with its key, the node that loses it first, and the one that loses it second.
    let ranges = [(RangeId(1), "a", 1, 2), (RangeId(2), "z", 2, 1)];
    for (range, key, first, _) in ranges {
        cluster.lead(range, 3).await;
        cluster
            .write(vec![put(key, "a value that is long enough to fill the start of a block")])
            .await;
        cluster.assert_replicas_agree(key).await;
        cluster.store(first).replica(range).unwrap().found_damage(&"a bad block");
        let is_removed = || cluster.locate(key.as_bytes()).replicas.len() == 2;
        cluster.wait_for("the first replica is removed from the range", is_removed).await;
    }
    for (range, _, node, _) in ranges {
        cluster.stop_node(node).await;
        assert_eq!(flip_bits(&cluster.path(node).join("data")), 1, "the rows are not in one file");
        cluster.start_node(node).await;
        let store = cluster.store(node);
        Scrubber::new(&store.ctx, &store.replicas).scrub(&store.replica(range).unwrap()).await;
        let is_closed = |key: &[u8]| store.ctx.spans.is_closed(&KeyRange::point(key));
        cluster.wait_for("both spans are closed", || is_closed(b"a") && is_closed(b"z")).await;
        destroy_when_removed(&cluster, range, node).await;
    }
    let mut learners = Vec::new();
    for (range, _, first, _) in ranges {
        learners.push(cluster.add_learner(range, first).await);
    }
    for (range, key, _, second) in ranges {
        let store = cluster.store(second);
        cluster.wait_for("the damage is removed", || store.ctx.data.suspects().is_empty()).await;
        assert!(store.is_log_only(&store.replica(range).unwrap()));
        assert_eq!(cluster.locate(key.as_bytes()).voters().count(), 2);
        cluster.write(vec![put(key, "needs the log-only replica")]).await;
    }
    for ((range, key, _, second), learner) in ranges.into_iter().zip(learners) {
        cluster.promote(range, learner, ReplicaId(0)).await;
        destroy_when_removed(&cluster, range, second).await;
        let added = cluster.add_learner(range, second).await;
        assert_eq!(cluster.promote(range, added, ReplicaId(0)).await.voters().count(), 3);
        assert_eq!(cluster.get(key).await.unwrap(), "needs the log-only replica");
        cluster.assert_replicas_agree(key).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_cannot_apply_reports_to_a_leader_that_has_joined_since() {
    let cluster = Cluster::start(4, without_background_work()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.lead(R, 1).await;
    cluster.write(vec![put("k", "v")]).await;
    let damaged = cluster.store(2).replica(R).unwrap();
    damaged.stop_applying();
    cluster.move_replica(R, 3, 4).await;
    cluster.lead(R, 4).await;
    assert!(damaged.descriptor().replica_on(NodeId(4)).is_none());
    damaged.found_damage(&"a bad block");
    let is_removed = || cluster.store(4).replica(R).unwrap().descriptor().has_passed(damaged.id);
    cluster.wait_for("the replica is removed from the range", is_removed).await;
    drop(damaged);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_cannot_apply_keeps_the_quorum_after_a_restart() {
    let (mut cluster, node) = with_damaged_rows(false).await;
    let old_id = cluster.locate(b"k").replica_on(NodeId(node)).unwrap().id;
    let leader = cluster.leader(R).await;
    let third = 6 - leader - node;
    let third_id = cluster.locate(b"k").replica_on(NodeId(third)).unwrap().id;
    cluster.stop_node(third).await;
    let live = || cluster.store(leader).replica(R).unwrap().status().live_replicas;
    cluster.wait_for("the leader misses the third replica", || !live().contains(&third_id)).await;
    cluster.write(vec![put("k07", "value-07")]).await;
    let is_damaged = || cluster.store(node).replica(R).unwrap().is_damaged();
    cluster.wait_for("apply fails", is_damaged).await;
    // An append stores the commit index, up to which the next start replays.
    for key in ["w", "x", "y"] {
        cluster.write(vec![put(key, "needs the damaged replica")]).await;
    }
    cluster.stop_node(node).await;
    cluster.start_node(node).await;
    cluster.write(vec![put("z", "needs it again")]).await;
    cluster.start_node(third).await;
    assert_replaced(&cluster, node, old_id).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_replica_keeps_its_vote_beside_a_voter_that_has_just_failed() {
    let cluster = Cluster::start(3, without_background_work()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    cluster.write(vec![put("k", "v")]).await;
    cluster.assert_replicas_agree("k").await;
    let [leader, damaged, failed] = [1, 2, 3].map(|node| cluster.store(node).replica(R).unwrap());
    cluster.net.isolate(NodeId(3), true);
    damaged.found_damage(&"a bad block");
    let is_missed = || leader.has_lossy() && !leader.status().live_replicas.contains(&failed.id);
    cluster.wait_for("the leader misses the third replica", is_missed).await;
    cluster.write_to(1, cluster.write_id(), vec![put("k", "w")]).await.unwrap();
    cluster.net.isolate(NodeId(3), false);
    let is_removed = || cluster.locate(b"k").has_passed(damaged.id);
    cluster.wait_for("the replica is removed from the range", is_removed).await;
    drop((leader, damaged, failed));
    cluster.stop().await;
}

/// The range is idle, so the third voter has all entries and answers every heartbeat.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_is_not_removed_beside_one_whose_disk_is_full_or_hangs() {
    let cluster = Cluster::start(3, without_background_work()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    cluster.write(vec![put("k", "v")]).await;
    cluster.assert_replicas_agree("k").await;
    let (store, range) = (cluster.store(1), cluster.locate(b"k"));
    let assert_is_refused = async || {
        let change = MembershipChange::begin(store.replica(R).unwrap()).await.unwrap();
        let (current, leaving) = (change.current_members().await, range.replica_on(NodeId(2)));
        let entered = change.enter_joint(&current, None, leaving.unwrap().id).await;
        assert!(entered.is_err_and(|error| error.to_string().contains("the new quorum needs")));
    };
    store.ctx.peer_free_space.note(NodeId(3), FreeSpace::None);
    assert_is_refused().await;
    store.ctx.peer_free_space.note(NodeId(3), FreeSpace::Enough);
    cluster.set_sync_delay(3, Duration::from_secs(3));
    assert_is_refused().await;
    cluster.set_sync_delay(3, Duration::ZERO);
    cluster.stop().await;
}

/// No damaged voter is removed while the range has a learner, so the move has to end first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_of_the_only_intact_voter_ends_and_the_repair_follows() {
    let cluster = Cluster::start(4, without_background_work()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.lead(R, 1).await;
    cluster.write(vec![put("k", "v")]).await;
    let learner = cluster.add_learner(R, 4).await;
    let leader = cluster.store(1).replica(R).unwrap();
    for node in [2, 3] {
        cluster.store(node).replica(R).unwrap().found_damage(&"a bad block");
    }
    cluster.wait_for("both have reported", || leader.lossy_members().len() == 2).await;
    cluster.promote(R, learner, leader.id).await;
    let has_removed_one = || cluster.locate(b"k").replicas.len() == 2;
    cluster.wait_for("the new voter removes a damaged one", has_removed_one).await;
    assert_eq!(cluster.get("k").await.unwrap(), "v");
    drop(leader);
    cluster.stop().await;
}

async fn leave_intent(cluster: &Cluster, leader: u64) {
    let (version, wait) = (cluster.locate(b"k").epoch.version, Duration::from_secs(6));
    let intent =
        prepare(1, put("held", "a value that is long enough to fill the start of a block"));
    cluster.store(leader).write(R, version, intent, wait).await.unwrap();
}

/// Three replicas of which node 3 has missed the write of `k`. The others have been restarted with damage in `family`, and node 3
/// is still down.
async fn with_intact_replica_behind(family: &str) -> Cluster {
    let mut cluster = Cluster::start(3, without_background_work()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    cluster.write(vec![put("k", "old")]).await;
    leave_intent(&cluster, 1).await;
    cluster.assert_replicas_agree("k").await;
    cluster.stop_node(3).await;
    cluster.write(vec![put("k", "missed")]).await;
    for node in [1, 2] {
        cluster.store(node).ctx.data.flush().unwrap();
        cluster.stop_node(node).await;
        assert!(flip_bits_of(family, &cluster.path(node).join("data")) > 0, "no file has the rows");
    }
    for node in [1, 2] {
        cluster.start_node(node).await;
        let store = cluster.store(node);
        let replica = store.replica(R).unwrap();
        Scrubber::new(&store.ctx, &store.replicas).scrub(&replica).await;
        assert!(replica.is_damaged());
    }
    cluster
}

/// Waits until node 3 leads and has removed a damaged replica, and checks that it has the write which it had missed.
async fn assert_intact_replica_takes_over(cluster: &Cluster) {
    let has_removed_one = || {
        let status = cluster.store(3).replica(R).unwrap().status();
        status.is_leader && status.descriptor.replicas.len() == 2
    };
    cluster.wait_for("the intact replica removes a damaged one", has_removed_one).await;
    assert_eq!(cluster.get("k").await.unwrap(), "missed");
    cluster.write(vec![put("z", "needs a damaged replica")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn intact_replica_that_is_behind_takes_over_from_two_damaged_ones() {
    let mut cluster = with_intact_replica_behind("live").await;
    cluster.start_node(3).await;
    assert_intact_replica_takes_over(&cluster).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interim_leader_serves_nothing_and_resigns_without_a_successor() {
    // These replicas have no intents in memory, so a read of them could be wrong.
    let mut cluster = with_intact_replica_behind("lock").await;
    // Node 3 asks for votes, but gets no entries.
    cluster.net.cut_streams(NodeId(3), true);
    cluster.start_node(3).await;
    let interim = cluster.leader(R).await;
    assert_ne!(interim, 3);
    let refused = cluster.write_to(interim, cluster.write_id(), vec![put("z", "v")]).await;
    assert!(matches!(refused, Err(RangeError::NotLeader { .. })), "{refused:?}");
    let (store, behind) = (cluster.store(interim), cluster.store(3).replica(R).unwrap().id);
    let replica = store.replica(R).unwrap();
    let read = replica.ensure_leadership().await;
    assert!(matches!(read, Err(RangeError::NotLeader { .. })), "{read:?}");
    let header = StoreMethod::SnapshotSlot.between(R, replica.id, behind);
    assert!(SnapshotSource::new(&replica).admit(NodeId(3), header).await.is_err());
    // It would purge the entries that node 3 needs.
    let any_size = u64::MAX.to_be_bytes();
    assert!(store.admin().grant_smaller_snapshot(&replica, behind, &any_size).await.is_err());
    drop(replica);
    let has_no_leader =
        || cluster.stores().all(|(_, store)| !store.replica(R).unwrap().status().is_leader);
    cluster.net.isolate(NodeId(3), true);
    cluster.wait_for("the interim leader resigns", has_no_leader).await;
    cluster.net.cut_streams(NodeId(3), false);
    cluster.net.isolate(NodeId(3), false);
    assert_intact_replica_takes_over(&cluster).await;
    cluster.stop().await;
}

/// Intents are loaded with the state of a replica: at its start, and after a failure of its consensus instance.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_that_cannot_load_their_intents_keep_the_quorum() {
    let mut cluster = Cluster::start(3, without_background_work()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 3).await;
    cluster.write(vec![put("k", "v")]).await;
    leave_intent(&cluster, 3).await;
    cluster.assert_replicas_agree("k").await;
    for node in [1, 2] {
        cluster.store(node).ctx.data.flush().unwrap();
        // RocksDB would otherwise compact the new file by itself, and could replace it during the flip.
        cluster.store(node).ctx.data.rewrite_records().unwrap();
        assert!(flip_bits_of("lock", &cluster.path(node).join("data")) > 0, "no file has intents");
    }
    cluster.stop_node(1).await;
    let running = cluster.store(2).replica(R).unwrap();
    running.instance().unwrap().shutdown().await;
    cluster.wait_for("the state cannot be loaded again", || running.is_damaged()).await;
    cluster.write(vec![put("y", "needs node 2")]).await;
    drop(running);
    cluster.stop_node(2).await;
    cluster.start_node(1).await;
    assert!(cluster.store(1).replica(R).unwrap().is_damaged());
    cluster.write(vec![put("z", "needs node 1")]).await;
    cluster.stop().await;
}

/// They would never start its children, which could then elect no leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_with_a_majority_of_lossy_replicas_is_not_split() {
    let cluster = Cluster::start(3, without_background_work()).await;
    cluster.seed(&[("", "")]).await;
    let store = cluster.store(cluster.leader(R).await);
    let replica = store.replica(R).unwrap();
    let descriptor = replica.descriptor();
    let followers = descriptor.voters().filter(|voter| voter.id != replica.id);
    followers.for_each(|follower| replica.count_as_lossy(follower.id));
    let split = store.admin().split(R, descriptor.epoch, vec!["m".into()], vec![RangeId(2)]).await;
    assert!(split.unwrap_err().to_string().contains("are rebuilt"));
    drop(replica);
    cluster.stop().await;
}
