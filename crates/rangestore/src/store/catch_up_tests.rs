//! Tests with a node that has missed changes of ranges.

use crate::context::StoreTuning;
use crate::testing::Cluster;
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
