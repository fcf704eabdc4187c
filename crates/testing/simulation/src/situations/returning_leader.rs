//! A leader without a connection to its followers is replaced, requests a timestamp for a write, and leads again
//! before it proposes the write.

use super::chosen_range::{ChosenRange, NEW};
use super::leadership::Leadership;
use super::quiet_cluster::QuietCluster;
use anyhow::ensure;
use fastrand::Rng;
use isotherm_types::Timestamp;
use std::time::Duration;
use tokio::time::sleep;

/// Longest time until followers have replaced their leader.
const FAILOVER_MAX: Duration = Duration::from_secs(4);
/// Time in which the write gets its timestamp.
const TIMESTAMP_AFTER: Duration = Duration::from_millis(100);

/// Reads the key at a later timestamp, before the write can be proposed and after that.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let ChosenRange { range, leader, followers, key, .. } = &chosen;
    cluster.isolate(leader, followers);
    let Some(next) = Leadership::wait(followers, key, FAILOVER_MAX).await else { return Ok(()) };
    let reading = async {
        sleep(TIMESTAMP_AFTER).await;
        let at: Timestamp = cluster.client.timestamp().await.ok()?;
        let first = next.node.read(&next.range, key, Some(at)).await?;
        cluster.repair();
        let led = Leadership::transfer(&chosen.nodes(), key, leader).await?;
        Some((at, first, led))
    };
    let (_, read) = tokio::join!(leader.put(range, key, NEW), reading);
    let Some((at, first, led)) = read else { return Ok(()) };
    let Some(again) = led.node.read(&led.range, key, Some(at)).await else { return Ok(()) };
    ensure!(first == again, "the value at {at} has changed from {first:?} to {again:?}");
    Ok(())
}
