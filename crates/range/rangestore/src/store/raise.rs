//! Raises the ranges and the data engine to the cluster version.
//!
//! The meta service reports the cluster version to every node. The leader of a range with an older version
//! proposes an entry (`Body::Raise`), so that all replicas change their rules at the same position of the
//! log. A seeded range starts at the first version, a child of a split at the version of its parent. The proposer also
//! raises a range whose version is too old for a write that has arrived.

use super::replica_table::ReplicaTable;
use crate::context::StoreContext;
use crate::replica::Replica;
use futures::StreamExt;
use isotherm_types::ClusterVersion;
use std::sync::Arc;
use std::time::Duration;

/// Interval between two checks of all replicas.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Ranges that are raised concurrently.
const AT_ONCE: usize = 16;
/// Timeout of one raise; the next check tries again.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Raises the ranges that `replicas` lead, until the store stops.
pub async fn raise_ranges(ctx: Arc<StoreContext>, replicas: Arc<ReplicaTable>) {
    let stop = ctx.stop.clone();
    while stop.run_until_cancelled(tokio::time::sleep(CHECK_INTERVAL)).await.is_some() {
        if ctx.cluster_version() >= ClusterVersion::ZSTANDARD && !ctx.data.uses_zstd() {
            let data = ctx.data.clone();
            if let Ok(Err(error)) = isotherm_task::blocking(move || data.use_zstd()).await {
                tracing::debug!(%error, "cannot change the compression yet");
            }
        }
        // Read after that wait, in which a new cluster can get its version and its ranges. Raised to the earlier version, they
        // would take their first writes by its rules.
        let to = ctx.cluster_version();
        let behind = replicas.all().into_iter().filter(|r| r.version() < to && leads(r));
        let raised = futures::stream::iter(behind.map(|replica| raise(replica, to)));
        let raised = raised.buffer_unordered(AT_ONCE).filter(|raised| std::future::ready(*raised));
        let Some(count) = stop.run_until_cancelled(raised.count()).await else { return };
        if count > 0 {
            tracing::info!(ranges = count, version = to.0, "ranges raised to the cluster version");
        }
    }
}

fn leads(replica: &Replica) -> bool {
    replica.hibernation().is_leading() || replica.leadership().is_some()
}

/// Proposes the entry and waits for it. Returns whether the range is at version `to` now.
async fn raise(replica: Arc<Replica>, to: ClusterVersion) -> bool {
    match tokio::time::timeout(TIMEOUT, replica.raise(to)).await {
        Ok(Ok(version)) => version >= to,
        Ok(Err(error)) => {
            tracing::debug!(range_id = %replica.range, %error, "cannot raise a range yet");
            false
        }
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;

    #[tokio::test]
    async fn engine_uses_zstd_only_from_its_version_on() {
        let cluster = Cluster::start_at(1, ClusterVersion::STORED_COLUMNS).await;
        cluster.seed(&[("", "")]).await;
        let uses_zstd = || cluster.store(1).ctx.data.uses_zstd();
        assert!(!uses_zstd());
        cluster.raise_version(ClusterVersion::ZSTANDARD).await;
        cluster.wait_for("the engine uses zstd", uses_zstd).await;
        cluster.stop().await;
    }
}
