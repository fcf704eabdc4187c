//! A leader reads only during the lease that its followers grant.

use crate::PointRead;
use crate::context::StoreTuning;
use crate::testing::{Cluster, put};
use isotherm_types::{Fault, Key, NodeId, RaftTiming, RangeId};
use std::time::Duration;

const R: RangeId = RangeId(1);
/// A leader with the long lease reads for 5.6 s, and followers with the short one vote after 4 s: the gap is wide enough
/// for an election on a busy machine.
const TIMING: RaftTiming =
    RaftTiming { heartbeat_ms: 500, election_min_ms: 1000, election_max_ms: 7000 };

/// Isolates the leader of a range, has its successor overwrite a key, and returns whether the old leader
/// still returns the old value.
async fn reads_stale_value(has_long_lease: bool) -> bool {
    let tuning = StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() };
    let cluster = Cluster::with_timing(3, tuning, TIMING).await;
    cluster.use_leases();
    cluster.seed(&[("", "")]).await;
    let old = cluster.leader(R).await;
    cluster.store(old).ctx.faults.set(Fault::LongLeases, has_long_lease.into());
    cluster.write(vec![put("k", "old")]).await;
    assert_eq!(cluster.get("k").await.as_deref(), Some("old"));
    let replica = |node| cluster.store(node).replica(R).unwrap();
    let leader = replica(old).instance().unwrap();
    let has_all = |node| leader.is_caught_up(replica(node).id);
    cluster.wait_for("all have the write", || (1..=3).all(has_all)).await;
    cluster.net.isolate(NodeId(old), true);

    // Campaigns without a pause, so that the lease alone, and not the timer, delays the election.
    let candidate = replica(old % 3 + 1);
    let is_new_leader = |node: &u64| *node != old && replica(*node).status().is_leader;
    let elected = tokio::time::timeout(Duration::from_secs(30), async {
        loop {
            if let Some(new) = (1..=3).find(is_new_leader)
                && cluster.write_to(new, cluster.write_id(), vec![put("k", "new")]).await.is_ok()
            {
                return;
            }
            if candidate.instance().unwrap().term() == leader.term() {
                candidate.campaign().await.unwrap();
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    elected.await.expect("a new leader writes");
    let read = PointRead { key: Key::from_static(b"k"), at: None };
    let read = cluster.store(old).read(R, 1, read, Duration::from_millis(500)).await;
    drop((leader, candidate));
    cluster.stop().await;
    read.is_ok_and(|row| row.unwrap().value == "old")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_lease_that_is_longer_than_followers_grant_allows_a_stale_read() {
    let (is_stale, control) = tokio::join!(reads_stale_value(false), reads_stale_value(true));
    assert!(!is_stale, "the leader read after the short lease");
    assert!(control, "followers did not vote at the end of the short lease");
}
