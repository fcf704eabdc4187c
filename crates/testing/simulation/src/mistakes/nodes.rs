//! Mistakes with nodes, and their corrections.

use super::health::check_unavailable;
use crate::leaders::Leaders;
use crate::network::HostId;
use crate::operator::Operator;
use crate::world::Event;
use anyhow::Context;
use fastrand::Rng;
use isotherm_types::NodeId;
use std::time::Duration;
use tokio::time::sleep;

/// Time in which every range gets a write, and heartbeats report that and every other change.
const REPORTED_AFTER: Duration = Duration::from_secs(2);

/// A node starts with an empty directory at its old address.
pub async fn empty(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    operator.change_ranges(rng).await?;
    let (node, host) = victim(operator, rng).await?;
    operator.stop(&[host], rng).await;
    replace(operator, node, host, rng).await
}

/// A node starts with an older copy of its directory. It must be refused: its ranges have a quorum without it.
pub async fn older(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    let (node, host) = victim(operator, rng).await?;
    operator.control.send(Event::CopyDirectory(host));
    sleep(REPORTED_AFTER).await;
    operator.change_ranges(rng).await?;
    operator.stop(&[host], rng).await;
    operator.control.send(Event::RestoreDirectory(host));
    operator.start_refused(host).await?;
    replace(operator, node, host, rng).await
}

/// Two nodes of a range are stopped: mostly its followers, so that the leader still reports it.
pub async fn stopped_quorum(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    // The range has to stay on its nodes.
    operator.client.admin().set_setting("scheduler.enabled", "false").await?;
    operator.change_ranges(rng).await?;
    sleep(REPORTED_AFTER).await;
    let range = operator.any_range(rng).await?;
    let mut stopped = range.followers;
    if rng.u8(..4) == 0 {
        stopped.pop();
        stopped.push(range.leader);
    }
    operator.stop(&stopped, rng).await;
    check_unavailable(&operator.client, &stopped).await?;
    operator.start(&stopped);
    Ok(())
}

/// A node that has a replica, and its host.
async fn victim(operator: &Operator, rng: &mut Rng) -> anyhow::Result<(NodeId, HostId)> {
    let range = operator.any_range(rng).await?;
    let replicas = &range.location.descriptor.replicas;
    let node = replicas[rng.usize(..replicas.len())].node;
    let hosts = Leaders::new(operator.client.clone()).hosts().await?;
    Ok((node, *hosts.get(&node).context("a replica is on an unknown node")?))
}

/// Starts a new node on `host`, and a while later decommissions the `old` one.
async fn replace(
    operator: &Operator,
    old: NodeId,
    host: HostId,
    rng: &mut Rng,
) -> anyhow::Result<()> {
    operator.control.send(Event::EmptyDirectory(host));
    operator.start(&[host]);
    sleep(Duration::from_millis(rng.u64(1_000..=10_000))).await;
    operator.decommission(old).await
}
