//! Builds the kept totals of all replicas, one after the other, and compares samples of them with the rows. Both wait for the pacer.
//! Until a total is built, its queries read the rows.

use super::replica_table::ReplicaTable;
use crate::context::StoreContext;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Least pause between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a sample, as a multiple of its duration. A sample reads a whole span.
const PAUSE_FACTOR: u32 = 100;

/// Runs until the store stops.
pub async fn keep_totals(ctx: Arc<StoreContext>, replicas: Arc<ReplicaTable>) {
    let work = async { tokio::join!(build(&ctx, &replicas), verify(&ctx, &replicas)) };
    ctx.stop.run_until_cancelled(Box::pin(work)).await;
}

async fn build(ctx: &StoreContext, replicas: &ReplicaTable) {
    loop {
        let mut has_built = false;
        for replica in replicas.all() {
            has_built |= replica.build_total().await;
        }
        if !has_built {
            ctx.totals.build_requested.notified().await;
        }
    }
}

async fn verify(ctx: &StoreContext, replicas: &ReplicaTable) {
    let mut pause = SAMPLE_INTERVAL;
    loop {
        sleep(pause).await;
        let began = Instant::now();
        if ctx.totals.memory.used() > 0
            && let Some(replica) = fastrand::choice(replicas.select(|own| own.totals.count() > 0))
            && let Err(error) = replica.verify_total(fastrand::usize(..)).await
        {
            // Such as a total whose leader has changed, or whose timestamp has left the history.
            tracing::debug!(range_id = %replica.range, %error, "a kept total was not verified");
        }
        pause = SAMPLE_INTERVAL.max(began.elapsed() * PAUSE_FACTOR);
    }
}
