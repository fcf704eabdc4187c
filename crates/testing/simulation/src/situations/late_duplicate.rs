//! An attempt at a write arrives late: another one was acknowledged, and maybe the range has forgotten its result.

use super::quiet_cluster::QuietCluster;
use anyhow::ensure;
use fastrand::Rng;
use isotherm_client::{RequestId, Write};
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::sleep;

/// No workload uses this key.
const KEY: &str = "late duplicate";
/// How late the attempt can be.
const LATE_MS: RangeInclusive<u64> = 600..=1_500;

/// Increments a key twice, and repeats the first increment: it must not count again.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let client = &cluster.client;
    let since = Some(client.timestamp().await?);
    let request = RequestId { id: rng.u128(..).to_be_bytes(), since };
    client.write_as(Write::incr(KEY, 1), Some(request)).await?;
    sleep(Duration::from_millis(rng.u64(LATE_MS))).await;
    // With this write, the range forgets results that are too old.
    client.incr(KEY, 1).await?;
    // Refused if the range no longer has the result.
    let _ = client.write_as(Write::incr(KEY, 1), Some(request)).await;
    let value = client.get(KEY).await?.map(|row| row.value);
    ensure!(value.as_ref().is_some_and(|v| v == "2"), "two increments by 1 give {value:?}");
    Ok(())
}
