//! Builds the kept totals of all replicas, one after the other, copies them to the followers, and compares samples of them with
//! the rows. All of this waits for the pacer. Until a total is built, its queries read the rows.

use super::replica_table::ReplicaTable;
use crate::context::StoreContext;
use crate::replica::Replica;
use futures::future::join_all;
use isotherm_types::{ClusterVersion, NodeId, ReplicaDescriptor};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Least pause between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a sample, as a multiple of its duration. A sample reads a whole span.
const PAUSE_FACTOR: u32 = 100;

/// Runs until the store stops.
pub async fn keep_totals(ctx: Arc<StoreContext>, replicas: Arc<ReplicaTable>) {
    let (ctx, replicas) = (&*ctx, &*replicas);
    let work =
        async { tokio::join!(build(ctx, replicas), copy(ctx, replicas), verify(ctx, replicas)) };
    ctx.stop.run_until_cancelled(Box::pin(work)).await;
}

async fn build(ctx: &StoreContext, replicas: &ReplicaTable) {
    loop {
        let mut has_built = false;
        for replica in if ctx.totals.memory.used() > 0 { replicas.all() } else { Vec::new() } {
            has_built |= replica.build_total().await;
        }
        if !has_built {
            // This also polls, because a replica that inherits a build request in a split sends no notification when it becomes the leader.
            let requested = ctx.totals.build_requested.notified();
            let _ = timeout(ctx.tuning.round_interval(), requested).await;
        }
    }
}

async fn copy(ctx: &StoreContext, replicas: &ReplicaTable) {
    loop {
        sleep(ctx.tuning.round_interval()).await;
        // During an upgrade, some nodes would refuse every copy.
        if ctx.totals.memory.used() == 0 || ctx.cluster_version() < ClusterVersion::CURRENT {
            continue;
        }
        let mut by_node = BTreeMap::<NodeId, Vec<_>>::new();
        for leader in replicas.select(|own| own.led_totals() > 0) {
            for follower in leader.descriptor().replicas.iter().filter(|own| own.id != leader.id) {
                by_node.entry(follower.node).or_default().push((leader.clone(), *follower));
            }
        }
        join_all(by_node.into_values().map(copy_to_node)).await;
    }
}

/// Ends at the first failure, so that a silent node delays the next round by only one timeout.
async fn copy_to_node(mut ranges: Vec<(Arc<Replica>, ReplicaDescriptor)>) {
    // One range that fails must not always come before the others.
    fastrand::shuffle(&mut ranges);
    for (leader, follower) in ranges {
        if let Err(error) = leader.send_copies(&follower).await {
            tracing::debug!(range_id = %leader.range, %error, "a kept total was not copied");
            return;
        }
    }
}

async fn verify(ctx: &StoreContext, replicas: &ReplicaTable) {
    let mut pause = SAMPLE_INTERVAL;
    loop {
        sleep(pause).await;
        let began = Instant::now();
        if ctx.totals.memory.used() > 0
            && let Some(replica) = fastrand::choice(replicas.select(|own| own.led_totals() > 0))
            && let Err(error) = replica.verify_total(fastrand::usize(..)).await
        {
            // Such as a total whose leader has changed, or whose timestamp has left the history.
            tracing::debug!(range_id = %replica.range, %error, "a kept total was not verified");
        }
        pause = SAMPLE_INTERVAL.max(began.elapsed() * PAUSE_FACTOR);
    }
}
