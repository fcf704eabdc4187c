//! Tests with nearly full and full disks.

use crate::context::{FreeSpace, RangeError, StoreTuning};
use crate::testing::{Cluster, put};
use isotherm_types::request::Write;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use std::sync::atomic::Ordering;
use std::time::Duration;

const R: RangeId = RangeId(1);

fn delete(key: &str) -> Write {
    Write::Delete { key: key.to_owned().into() }
}

fn tuning() -> StoreTuning {
    StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nearly_full_disk_accepts_only_deletes() {
    let cluster = Cluster::start(3, tuning()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    let write = async |op| cluster.write_to(leader, cluster.write_id(), vec![op]).await;
    cluster.stores().for_each(|(_, store)| store.set_free_space(FreeSpace::Little));
    assert_eq!(write(put("b", "2")).await, Err(RangeError::DiskFull));
    write(delete("a")).await.unwrap();
    assert_eq!(cluster.get("a").await, None);
    cluster.store(leader).set_free_space(FreeSpace::None);
    assert_eq!(write(delete("b")).await, Err(RangeError::DiskFull));
    cluster.stores().for_each(|(_, store)| store.set_free_space(FreeSpace::Enough));
    write(put("b", "2")).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_full_disk_hands_over_to_a_node_with_space_and_redirects_to_it() {
    let cluster = Cluster::start(3, tuning()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    let spare = leader % 3 + 1;
    for full in [leader, spare % 3 + 1] {
        cluster.store(full).set_free_space(FreeSpace::Little);
    }
    let store = cluster.store(leader).clone();
    let evacuation =
        isotherm_task::spawn(
            async move { store.admin().evacuate_while_writes_are_refused().await },
        );
    let replica = |node: u64| cluster.store(node).replica(R).unwrap();
    let follows = || replica(leader).instance().unwrap().leader() == Some(replica(spare).id);
    cluster.wait_for("the node with free space leads", follows).await;
    evacuation.abort();
    let refused = cluster.write_to(leader, cluster.write_id(), vec![put("b", "2")]).await;
    assert_eq!(refused, Err(RangeError::NotLeader { leader: Some(NodeId(spare)) }));
    cluster.stop().await;
}

/// A follower with a full disk accepts no entries until space is freed. The others continue without it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_with_full_disk_accepts_no_entries() {
    let cluster = Cluster::start(3, tuning()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    let full = leader % 3 + 1;
    let last = |node: u64| cluster.store(node).replica(R).unwrap().status().last_log_index;
    cluster.wait_for("the follower has all entries", || last(full) == last(leader)).await;
    cluster.store(full).set_free_space(FreeSpace::None);
    let before = last(full);
    for i in 0..20 {
        cluster.write(vec![put(&format!("k{i:02}"), "v")]).await;
    }
    assert_eq!(last(full), before);
    assert_eq!(cluster.leader(R).await, leader, "the follower caused an election");
    cluster.store(full).set_free_space(FreeSpace::Enough);
    cluster.wait_for("the follower has all entries again", || last(full) == last(leader)).await;
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_nearly_full_disk_creates_no_replica() {
    let cluster = Cluster::start(4, tuning()).await;
    cluster.seed_on(&[1, 2, 3], &[("", "")], 1).await;
    cluster.write(vec![put("a", "1")]).await;
    cluster.store(4).set_free_space(FreeSpace::Little);
    let added = cluster.add_learner(R, 4).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(cluster.store(4).replica(R).is_none(), "node 4 created a replica");
    cluster.store(4).set_free_space(FreeSpace::Enough);
    cluster.wait_for("node 4 has a replica", || cluster.store(4).replica(R).is_some()).await;
    let has_all = || {
        let leader = cluster.stores().filter_map(|(_, s)| s.replica(R)).map(|r| r.applied_index());
        cluster.store(4).replica(R).map(|r| r.applied_index()) >= leader.max()
    };
    cluster.wait_for("node 4 has all entries", has_all).await;
    assert!(cluster.net.snapshots.load(Ordering::Relaxed) >= 1);
    let drop = cluster.locate(b"a").replica_on(NodeId(3)).unwrap().id;
    assert_ne!(cluster.promote(R, added, drop).await.voters().count(), 0);
    assert_ne!(added, ReplicaId(0));
    cluster.stop().await;
}
