//! Tests with stalled disks.

use crate::context::StoreTuning;
use crate::testing::{Cluster, put};
use isotherm_types::RangeId;
use std::time::{Duration, Instant};

const R: RangeId = RangeId(1);
const HANGS: Duration = Duration::from_secs(12);

fn tuning() -> StoreTuning {
    StoreTuning {
        stall_after: Duration::from_millis(300),
        hibernate_after: Duration::ZERO,
        ..StoreTuning::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_stalled_disk_is_replaced() {
    let cluster = Cluster::start(3, tuning()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    cluster.set_sync_delay(leader, HANGS);
    let begun = Instant::now();
    // The first write is blocked by the disk. It is repeated at the new leader, as by a client.
    let id = cluster.write_id();
    let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
    let replica = cluster.store(leader).replica(R).unwrap();
    let first = cluster.write_to(leader, id, vec![put("b", "2")]);
    let next = async {
        let leads = |node: u64| cluster.store(node).replica(R).unwrap().status().is_leader;
        cluster.wait_for("another node leads", || others.iter().any(|node| leads(*node))).await;
        let now = others.iter().copied().find(|node| leads(*node)).unwrap();
        loop {
            let written = cluster.write_to(now, id, vec![put("b", "2")]).await;
            match written {
                Ok(_) => return,
                Err(error) => assert!(begun.elapsed() < HANGS, "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let (_, ()) = tokio::join!(first, next);
    let took = begun.elapsed();
    assert!(took < HANGS, "{took:?}");
    // The old leader refuses requests at once, although its consensus instance waits for the disk.
    let refused = Instant::now();
    assert!(cluster.write_to(leader, cluster.write_id(), vec![put("c", "3")]).await.is_err());
    assert!(refused.elapsed() < Duration::from_secs(1));
    assert!(replica.is_transferring());
    cluster.set_sync_delay(leader, Duration::ZERO);
    cluster
        .wait_for("the old leader has noticed that its disk responds", || {
            !replica.is_transferring()
        })
        .await;
    cluster.write(vec![put("d", "4")]).await;
    assert_eq!(cluster.get("b").await.unwrap(), "2");
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

/// Otherwise an operator is told that the other follower may stop.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_with_stalled_disk_is_not_live() {
    let cluster = Cluster::start(3, tuning()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    let follower = leader % 3 + 1;
    let replica = |node: u64| cluster.store(node).replica(R).unwrap();
    let is_live = || replica(leader).status().live_replicas.contains(&replica(follower).id);
    let has_all = || replica(follower).applied_index() == replica(leader).applied_index();
    cluster.wait_for("the follower is up to date", || is_live() && has_all()).await;
    cluster.set_sync_delay(follower, HANGS / 2);
    cluster.write(vec![put("b", "2")]).await;
    cluster.wait_for("the follower is not live", || !is_live()).await;
    cluster.set_sync_delay(follower, Duration::ZERO);
    cluster.wait_for("the follower is back", || is_live() && has_all()).await;
    cluster.stop().await;
}

/// Delays the next sync of every node by its `delay`, at the same time. Returns when all syncs are done.
async fn stall_all(cluster: &Cluster, delay: impl Fn(u64) -> Duration) {
    let logs: Vec<_> = (1..=3).map(|node| cluster.store(node).ctx.log.clone()).collect();
    (1..=3).for_each(|node| cluster.set_sync_delay(node, delay(node)));
    let stalled = logs.iter().cloned().map(|log| {
        isotherm_task::blocking(move || log.put_node_state("of-a-test", Vec::new()).unwrap())
    });
    let stalled: Vec<_> = stalled.collect();
    let has_begun = || logs.iter().all(|log| log.waiting() > Duration::from_millis(500));
    cluster.wait_for("all disks are stalled", has_begun).await;
    (1..=3).for_each(|node| cluster.set_sync_delay(node, Duration::ZERO));
    for node in stalled {
        node.await.unwrap();
    }
}

/// All nodes share one disk, which stalls: the leader must stay. The first stall happens while all replicas
/// have all entries, so that only the result of the disk probes prevents a transfer; the second one during a
/// write. Both are longer than the stall limit after which a process with the only stalled disk ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stall_of_all_disks_keeps_the_leader() {
    let stall_limit = Duration::from_millis(1500);
    let cluster = Cluster::start(3, StoreTuning { stall_limit, ..tuning() }).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("a", "1")]).await;
    let leader = cluster.leader(R).await;
    let replica = |node: u64| cluster.store(node).replica(R).unwrap();
    let has_all = || (1..=3).all(|n| replica(n).applied_index() == replica(leader).applied_index());
    cluster.wait_for("all replicas have all entries", has_all).await;
    let term = replica(leader).status().term;
    // It ends for the leader last, so that a probe finds the other disks responding.
    stall_all(&cluster, |node| Duration::from_millis(if node == leader { 3700 } else { 3000 }))
        .await;
    let written = cluster.write_to(leader, cluster.write_id(), vec![put("b", "2")]).await;
    written.unwrap();
    let write = cluster.write_to(leader, cluster.write_id(), vec![put("c", "3")]);
    let (written, ()) = tokio::join!(write, stall_all(&cluster, |_| Duration::from_secs(3)));
    written.unwrap();
    let status = replica(leader).status();
    assert!(status.is_leader && status.term == term, "{status:?}");
    assert_eq!(cluster.get("c").await.unwrap(), "3");
    cluster.stop().await;
}
