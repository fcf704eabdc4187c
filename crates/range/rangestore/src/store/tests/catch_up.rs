//! Tests with a node that has missed changes of ranges.

use crate::context::StoreTuning;
use crate::testing::{Cluster, put};
use isotherm_types::{NodeId, RangeId};
use std::time::{Duration, Instant};

/// Each split is in the log of the child of the one before, so the node can only apply them one after the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chain_of_missed_splits_is_applied_faster_than_it_was_made() {
    let tuning = StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() };
    let cluster = Cluster::start(3, tuning).await;
    cluster.seed(&[("", "")]).await;
    let late = cluster.leader(RangeId(1)).await % 3 + 1;
    cluster.net.isolate(NodeId(late), true);
    let began = Instant::now();
    for child in 2..=9 {
        cluster.split(&format!("k{child}"), child).await;
        tokio::time::sleep(Duration::from_millis(700)).await;
    }
    let made = began.elapsed();
    cluster.net.isolate(NodeId(late), false);
    let has = |child| cluster.store(late).replica(RangeId(child)).is_some();
    cluster.wait_for("the first split is applied", || has(2)).await;
    let began = Instant::now();
    cluster.wait_for("the last split is applied", || has(9)).await;
    assert!(began.elapsed() < made / 2, "applied in {:?}, made in {made:?}", began.elapsed());
    cluster.stop().await;
}

/// Without the leader, each child of the chain needs the vote of the late node before that node learns of the next one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chain_of_missed_splits_without_a_leader_waits_for_no_election_timeout() {
    let tuning = StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() };
    let cluster = Cluster::start(3, tuning).await;
    cluster.seed(&[("", "")]).await;
    let (leader, survivor, late) = (1, 2, 3);
    let children = 2..=6;
    cluster.lead(RangeId(1), leader).await;
    cluster.net.isolate(NodeId(late), true);
    for child in children.clone() {
        cluster.split(&format!("k{child}"), child).await;
        cluster.write(vec![put(&format!("k{child}"), "v")]).await;
        cluster.lead(RangeId(child), leader).await;
    }
    // The survivor must not campaign by its timers. The late node cannot win: it lacks the entries.
    for child in children.clone().map(RangeId) {
        cluster.store(survivor).replica(child).unwrap().instance().unwrap().set_elections(false);
    }
    cluster.net.isolate(NodeId(leader), true);
    let leases_end = 2 * cluster.store(survivor).ctx.timing.election_max_ms;
    tokio::time::sleep(Duration::from_millis(leases_end)).await;

    cluster.net.isolate(NodeId(late), false);
    for child in children.map(RangeId) {
        let started = || cluster.store(late).replica(child);
        cluster.wait_for("the late node starts the child", || started().is_some()).await;
        let leads = async || {
            while !cluster.store(survivor).replica(child).unwrap().status().is_leader {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        // A vote can time out on a busy machine, and no timer repeats the election here.
        let mut attempts = 1;
        while tokio::time::timeout(Duration::from_secs(1), leads()).await.is_err() {
            assert!(attempts < 10, "the start of {child} causes no election");
            attempts += 1;
            started().unwrap().announce_start().await;
        }
    }
    cluster.stop().await;
}
