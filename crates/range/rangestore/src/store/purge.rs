//! Purges the log entries that all members of their range have, and frees their space.
//!
//! Only the leader knows which these are. Followers keep the others too, because they may lead next. A node asks the
//! node of the leader, for many ranges at once, as long as it has entries that it does not need itself. That wakes no
//! range, and no state has to survive a restart or an election.
//!
//! No replica purges beyond its own durable index, so a wrong answer costs a snapshot at most. Without an answer the
//! limits of `flush.rs` apply.

use super::replica_table::ReplicaTable;
use crate::context::{StoreContext, StoreMethod, decode_message};
use crate::replica::Replica;
use bytes::Bytes;
use isotherm_proto::{ConvertError, internal as pb};
use isotherm_types::limits::REPLICATED_RANGES_MAX;
use isotherm_types::{NodeId, RangeId};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Purges the logs of `replicas` until the store stops.
pub async fn purge_logs(ctx: Arc<StoreContext>, replicas: Arc<ReplicaTable>) {
    let interval = ctx.tuning.round_interval();
    while ctx.stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
        ctx.stop.run_until_cancelled(purge_all(&ctx, &replicas)).await;
    }
}

/// Frees the space of purged entries until the store stops.
pub async fn shrink_log(ctx: Arc<StoreContext>) {
    let (interval, bytes_min) = (ctx.tuning.collect_interval * 2, ctx.tuning.collect_bytes);
    while ctx.stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
        let log = ctx.log.clone();
        let shrink = isotherm_task::blocking(move || log.shrink(bytes_min));
        if let Some(Ok(Err(error))) = ctx.stop.run_until_cancelled(shrink).await {
            tracing::warn!(%error, "cannot free the space of purged log entries");
        }
    }
}

async fn purge_all(ctx: &StoreContext, replicas: &ReplicaTable) {
    // Short logs are not worth the messages. Their size depends on threads, which a simulation must not.
    if !isotherm_task::is_simulated() {
        let log = ctx.log.clone();
        let bytes = isotherm_task::blocking(move || log.stored_bytes()).await.unwrap_or(0);
        if bytes < ctx.tuning.collect_bytes {
            return;
        }
    }
    let mut by_leader: BTreeMap<NodeId, Vec<Arc<Replica>>> = BTreeMap::new();
    for replica in replicas.all() {
        let Some(node) = replica.leader_to_ask_for_purge() else { continue };
        if node != ctx.node {
            by_leader.entry(node).or_default().push(replica);
        } else if let Some(index) = replica.replicated_index() {
            replica.purge_replicated(index).await;
        }
    }
    let purges =
        by_leader.into_iter().map(|(node, followers)| purge_followers(ctx, node, followers));
    futures::future::join_all(purges).await;
}

/// Purges the logs of `followers`, whose leaders are on `node`. After a failure the next round asks again.
async fn purge_followers(ctx: &StoreContext, node: NodeId, followers: Vec<Arc<Replica>>) {
    for followers in followers.chunks(REPLICATED_RANGES_MAX) {
        let range_ids = followers.iter().map(|replica| replica.range.get()).collect();
        let payload = pb::ReplicatedRanges { range_ids }.encode_to_vec().into();
        let call = ctx.sender.call(node, StoreMethod::Replicated.to_node(), payload, CALL_TIMEOUT);
        let Ok(response) = call.await else { return };
        let Ok(response) = decode_message::<pb::ReplicatedIndexes>(&response) else { return };
        for (replica, index) in followers.iter().zip(response.indexes) {
            replica.purge_replicated(index).await;
        }
    }
}

/// Answers [`StoreMethod::Replicated`]. An error is the reason of a refusal.
pub fn answer_replicated(replicas: &ReplicaTable, payload: &[u8]) -> Result<Bytes, String> {
    let pb::ReplicatedRanges { range_ids } = decode_message(payload)?;
    ConvertError::check_max("range_ids", range_ids.len(), REPLICATED_RANGES_MAX)
        .map_err(|error| error.to_string())?;
    let index =
        |id| replicas.get(RangeId(id)).and_then(|replica| replica.replicated_index()).unwrap_or(0);
    let indexes = range_ids.into_iter().map(index).collect();
    Ok(pb::ReplicatedIndexes { indexes }.encode_to_vec().into())
}
