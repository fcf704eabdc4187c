//! Mistakes with members of the meta service, and their corrections.

use crate::leaders::Leaders;
use crate::network::{HostId, STRAY_NODE};
use crate::operator::{Operator, wait_for};
use crate::world::Event;
use anyhow::{Context, ensure};
use fastrand::Rng;
use std::time::Duration;
use tokio::time::sleep;

/// Time for an election and several heartbeats of every node.
const NOTICED_AFTER: Duration = Duration::from_secs(4);
/// An id that no member has, and a host without a process.
const UNKNOWN: HostId = 9;
/// How far the clocks of restored machines are behind, in milliseconds.
const CLOCKS_BEHIND_MS: i64 = 3_600_000;

/// A member starts with an empty directory, which needs no correction.
pub async fn empty(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    operator.change_ranges(rng).await?;
    let host = victim(operator, rng).await;
    replace(operator, host, rng).await
}

/// A member starts with an older copy of its directory, while the others have a leader. It may catch up or end.
pub async fn older(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    let host = victim(operator, rng).await;
    operator.control.send(Event::CopyDirectory(host));
    operator.change_ranges(rng).await?;
    operator.stop(&[host], rng).await;
    operator.write().await?;
    operator.control.send(Event::RestoreDirectory(host));
    operator.control.send(Event::StartWrongly(host));
    sleep(NOTICED_AFTER).await;
    replace(operator, host, rng).await
}

/// All members start with copies from before some splits and a move. They must continue above all ids and timestamps.
pub async fn all_older(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    let to_all = |event: fn(HostId) -> Event| {
        operator.members.iter().for_each(|host| operator.control.send(event(*host)));
    };
    to_all(Event::CopyDirectory);
    operator.change_ranges(rng).await?;
    if rng.u8(..3) == 0 {
        let node = operator.any_range(rng).await?.leader;
        operator.stop(&[node], rng).await;
        operator.start(&[node]);
    }
    // The timestamps leave the window that the copies have reserved.
    sleep(NOTICED_AFTER * 2).await;
    let written = operator.write().await?;
    operator.stop(&operator.members, rng).await;
    to_all(Event::RestoreDirectory);
    // With right clocks, timestamps would rise even if the reports of nodes were ignored.
    let are_clocks_behind = rng.u8(..3) == 0;
    if are_clocks_behind {
        to_all(|host| Event::Wall(host, -CLOCKS_BEHIND_MS));
    }
    operator.start(&operator.members);
    if are_clocks_behind {
        let client = &operator.client;
        wait_for("a timestamp", async || anyhow::Ok(client.timestamp().await?)).await?;
        sleep(NOTICED_AFTER).await;
        let issued = client.timestamp().await?;
        ensure!(issued > written, "{issued} was issued after a write at {written} had ended");
        to_all(|host| Event::Wall(host, 0));
    } else if rng.bool() {
        sleep(NOTICED_AFTER).await;
    }
    operator.change_ranges(rng).await
}

/// A member starts empty and without `--join`, and founds a cluster at its old address. In some lives that cluster gets
/// a node, so that it would acknowledge writes.
pub async fn stray(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    let host = victim(operator, rng).await;
    operator.stop(&[host], rng).await;
    operator.control.send(Event::EmptyDirectory(host));
    operator.control.send(Event::Join(host, vec![(u64::from(host), host)]));
    let has_node = rng.bool();
    if has_node {
        operator.control.send(Event::AddStrayNode(host));
        operator.control.send(Event::StartWrongly(STRAY_NODE));
    }
    operator.control.send(Event::StartWrongly(host));
    sleep(NOTICED_AFTER).await;
    // While another member is down, only the stray one leads, and all nodes and clients look for a leader.
    for other in others(operator, host) {
        operator.stop(&[other], rng).await;
        sleep(NOTICED_AFTER).await;
        operator.start(&[other]);
        sleep(NOTICED_AFTER).await;
        operator.write().await.context("beside a stray member")?;
    }
    if has_node {
        operator.stop(&[STRAY_NODE], rng).await;
    }
    replace(operator, host, rng).await
}

/// A member starts with its directory, and one more member in `--join`. It must end, and leave its directory usable.
pub async fn longer_join(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    let host = victim(operator, rng).await;
    operator.stop(&[host], rng).await;
    let mut join = join_of(&operator.members);
    join.push((u64::from(UNKNOWN), UNKNOWN));
    operator.control.send(Event::Join(host, join));
    operator.start_refused(host).await?;
    rejoin(operator, host, rng).await
}

/// A member starts with an empty directory and a new id. It must end.
pub async fn other_id(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    let host = victim(operator, rng).await;
    operator.stop(&[host], rng).await;
    let mut join = join_of(&others(operator, host));
    join.push((u64::from(UNKNOWN), host));
    operator.control.send(Event::EmptyDirectory(host));
    operator.control.send(Event::Join(host, join));
    operator.start_refused(host).await?;
    replace(operator, host, rng).await
}

/// A random member, with a preference for the leader.
async fn victim(operator: &Operator, rng: &mut Rng) -> HostId {
    let any = operator.members[rng.usize(..operator.members.len())];
    let leader = Leaders::new(operator.client.clone()).of_meta().await;
    leader.filter(|_| rng.u8(..4) == 0).unwrap_or(any)
}

fn others(operator: &Operator, host: HostId) -> Vec<HostId> {
    operator.members.iter().copied().filter(|other| *other != host).collect()
}

fn join_of(hosts: &[HostId]) -> Vec<(u64, HostId)> {
    hosts.iter().map(|host| (u64::from(*host), *host)).collect()
}

/// Replaces whatever runs on `host` by its member with an empty directory.
async fn replace(operator: &Operator, host: HostId, rng: &mut Rng) -> anyhow::Result<()> {
    operator.stop(&[host], rng).await;
    operator.control.send(Event::EmptyDirectory(host));
    rejoin(operator, host, rng).await
}

/// Starts a member with the right arguments. Once the cluster is healthy, it must survive the loss of another one.
async fn rejoin(operator: &Operator, host: HostId, rng: &mut Rng) -> anyhow::Result<()> {
    operator.control.send(Event::Join(host, join_of(&operator.members)));
    operator.start(&[host]);
    sleep(NOTICED_AFTER).await;
    operator.wait_until_healthy().await.context("after the correction")?;
    let other = rng.choice(others(operator, host)).context("there is no other member")?;
    operator.stop(&[other], rng).await;
    // The lease of the leader has ended by then, unless the member counts.
    sleep(NOTICED_AFTER).await;
    operator.write().await.with_context(|| format!("member {host} does not vote"))?;
    operator.start(&[other]);
    operator.change_ranges(rng).await
}
