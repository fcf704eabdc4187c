//! Checks that `status` tells the truth.

use crate::leaders::Leaders;
use crate::network::HostId;
use anyhow::{Context, ensure};
use futures::future::try_join_all;
use isotherm_client::Client;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_types::{Key, KeyRange, NodeId, RangeDescriptor};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// How far `status` may be behind: a node is down after 3 s without a heartbeat, a range is unavailable after 5 s
/// without a leader, and the reports are on their way for a moment.
const LAG_MAX: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_millis(500);

/// Fails if `status` keeps saying healthy while a range cannot be read or written. Otherwise it never returns.
pub async fn watch(addresses: &[String]) -> anyhow::Result<()> {
    let client = ClusterTarget::connect(addresses, Timeouts::Short)?.client().clone();
    let mut wrong_since: Option<Instant> = None;
    loop {
        let asked = Instant::now();
        let is_healthy = client.admin().status().await.is_ok_and(|status| status.is_healthy());
        if is_healthy && let Err(error) = probe_all(&client).await {
            let since = *wrong_since.get_or_insert_with(Instant::now);
            let wrong = asked.saturating_duration_since(since);
            ensure!(wrong <= LAG_MAX, "status has said healthy for {wrong:?}, but {error:#}");
        } else {
            wrong_since = None;
        }
        sleep(PAUSE).await;
    }
}

async fn probe_all(client: &Client) -> anyhow::Result<()> {
    let ranges = client.admin().ranges(&KeyRange::all()).await.context("ranges are not listed")?;
    try_join_all(ranges.iter().map(|range| probe(client, &range.descriptor))).await?;
    Ok(())
}

async fn probe(client: &Client, range: &RangeDescriptor) -> anyhow::Result<()> {
    let start = range.span.start();
    let key = if start.is_empty() { Key::from_static(&[0]) } else { start.clone() };
    client.get(key.clone()).await.with_context(|| format!("{} cannot be read", range.id))?;
    // It goes through the log, and changes no value.
    let written = client.cas(key, Some("probe".into()), "probe").await;
    written.map(drop).with_context(|| format!("{} cannot be written", range.id))
}

/// Checks that the ranges which have no quorum without the hosts that were just `stopped` are soon counted as unavailable.
pub async fn check_unavailable(client: &Client, stopped: &[HostId]) -> anyhow::Result<()> {
    sleep(LAG_MAX).await;
    let hosts = Leaders::new(client.clone()).hosts().await?;
    let runs = |node: NodeId| hosts.get(&node).is_some_and(|host| !stopped.contains(host));
    let mut ranges = client.admin().ranges(&KeyRange::all()).await?;
    ranges.retain(|range| {
        let running = range.descriptor.voters().filter(|voter| runs(voter.node)).count();
        2 * running <= range.descriptor.voters().count()
    });
    ensure!(!ranges.is_empty(), "no range has lost its quorum with the hosts {stopped:?}");
    let status = client.admin().status().await?;
    let (lost, counted) = (ranges.len() as u64, status.ranges_unavailable);
    ensure!(counted >= lost, "{lost} ranges have no quorum, but status says {counted} unavailable");
    ensure!(!status.is_healthy(), "{lost} ranges have no quorum, but status says healthy");
    Ok(())
}
