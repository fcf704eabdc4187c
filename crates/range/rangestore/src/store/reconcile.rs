//! Background work of leaders: create missing replicas, finish membership changes of earlier leaders, remove
//! replicas that lost log entries.

use super::admin::{RangeAdmin, spawn_lossy_reconciliation};
use super::create::request_creation;
use crate::replica::Replica;
use std::time::Duration;

/// Reconciles the ranges that a node leads, until the store stops.
pub async fn reconcile_ranges(admin: RangeAdmin) {
    let (ctx, replicas) = (&admin.ctx, &admin.replicas);
    let stop = ctx.stop.clone();
    let interval = Duration::from_millis(ctx.timing.election_max_ms);
    while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
        // Sleeping groups are complete: a group sleeps only when no replica is missing.
        for replica in replicas.all() {
            spawn_lossy_reconciliation(&admin, &replica);
            if !replica.hibernation().is_awake() {
                continue;
            }
            create_missing_replicas(&replica).await;
            admin.finish_joint_config(&replica).await;
        }
    }
}

/// Has the followers created that never responded to this leader.
async fn create_missing_replicas(replica: &Replica) {
    let Some(instance) = replica.instance() else { return };
    for follower in instance.silent_followers().into_iter().filter(|id| *id != replica.id) {
        request_creation(replica, follower).await;
    }
}
