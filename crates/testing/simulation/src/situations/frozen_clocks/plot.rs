//! The orders of events in which one rule keeps a node from using a stale timestamp.
//!
//! Both meta leaders issue timestamps from about 0.6 s after the cut until the old one gives up, after 1 s. A request for a
//! confirmed timestamp would block the stream of the stale node for all of that time. So no client of the product takes
//! part, and whatever needs such a timestamp happens before the cut.

use super::history::History;
use crate::leaders::Leaders;
use crate::network::{HostId, address};
use crate::situations::deposed_oracle::timestamp_of;
use crate::situations::leadership::Leadership;
use crate::situations::node::Node;
use crate::situations::quiet_cluster::QuietCluster;
use crate::world::{Event, PORT};
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use isotherm_proto::internal::StatusRequest;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_transport::{Channel, channel};
use isotherm_types::{Key, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Prefix of the keys that the stale node leads.
const PRIMARY: &str = "frozen/a";
/// Prefix of the keys that the fresh node leads, and the start of their range.
pub const OTHER: &str = "frozen/b";

/// Time by which the first member is cut off earlier, so that it campaigns just when the second one may vote.
const HEAD_START: Duration = Duration::from_millis(285);
/// Time in which a write ends, unless it waits for a quorum of the meta service.
const WRITE_MAX: Duration = Duration::from_millis(80);
/// Longest time for which the old leader responds without the others.
const ALONE_MAX: Duration = Duration::from_secs(1);
/// Time in which an event happens, and a node notices it.
const PAUSE: Duration = Duration::from_millis(5);
/// Delay of a link that counts as slow, and on which a transaction still ends within [`WRITE_MAX`].
const SLOW_LINK: Duration = Duration::from_millis(3);
/// Interval of the heartbeats of a node.
const HEARTBEAT_MS: u64 = 500;

/// What the stale node does after a snapshot was served at a timestamp of the successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plot {
    /// It commits a transaction that the fresh node has prepared.
    Commit,
    /// It takes over the range of the snapshot from the fresh node, and writes.
    Takeover,
    /// It has served the snapshot itself, returns to the deposed leader, and writes.
    Return,
    /// It was paused together with the deposed leader and all of their clocks, and writes.
    Pause,
    /// The same, on slow links between the nodes, where the entry is provisional.
    Provisional,
}

impl Plot {
    pub const ALL: [Self; 5] =
        [Self::Commit, Self::Takeover, Self::Return, Self::Pause, Self::Provisional];

    /// The value of `read.confirm` that it needs.
    pub fn read_confirm(self) -> &'static str {
        if self.pauses() { "quorum" } else { "lease" }
    }

    /// What every message between two nodes takes.
    pub fn node_delay(self) -> Duration {
        if self == Self::Provisional { SLOW_LINK } else { Duration::ZERO }
    }

    fn pauses(self) -> bool {
        matches!(self, Self::Pause | Self::Provisional)
    }

    /// Leaves the faults in place. An error only says why the plot has not come about.
    pub async fn build(
        self,
        cluster: &QuietCluster<'_>,
        history: &mut History,
        rng: &mut Rng,
    ) -> anyhow::Result<()> {
        let mut nodes: Vec<&Node> = cluster.nodes.iter().collect();
        rng.shuffle(&mut nodes);
        let (stale, fresh) = (nodes[0], nodes[1]);
        let primary = lead(&nodes, PRIMARY, stale).await?;
        let other = lead(&nodes, OTHER, fresh).await?;
        if self == Self::Provisional {
            // The first entries of a leadership are not provisional, and the followers are to have checked this issuer before.
            for _ in 0..8 {
                history.write(&primary, &[PRIMARY]).await.context("no write before the cut")?;
            }
        }
        // A transfer causes a heartbeat, so the next ones would come at the same moments of each attempt.
        sleep(Duration::from_millis(rng.u64(..HEARTBEAT_MS))).await;
        let old = Leaders::new(cluster.client.clone()).of_meta().await.context("no meta leader")?;
        let mut others: Vec<HostId> =
            cluster.metas.iter().copied().filter(|id| *id != old).collect();
        rng.shuffle(&mut others);

        isolate(cluster, old, &others[..1]).await?;
        let cut_at = Instant::now() + HEAD_START;
        sleep_until(cut_at - WRITE_MAX).await;
        // Confirms both leaderships, and gives the coordinator its routes and an estimate of the time, which lasts 1 s.
        history.write(&primary, &[PRIMARY, OTHER]).await.context("no commit before the cut")?;
        sleep_until(cut_at).await;
        isolate(cluster, old, &others).await?;
        if self.pauses() {
            let at = pause_until_successor(cluster, [old, stale.host], &others).await?;
            let offered = timestamp_of(&connect(old)?).await;
            ensure!(offered.is_some_and(|ts| ts < at), "the deposed leader has given up too early");
            let is_acknowledged = history.write_after(&primary, PRIMARY, at).await;
            // A fast link waits for a timestamp of the successor, and a provisional entry is withdrawn.
            ensure!(is_acknowledged == (self == Self::Pause), "acknowledged: {is_acknowledged}");
            return Ok(());
        }
        let at = first_timestamp(&others).await?;

        if self == Self::Return {
            reject(cluster, stale, &[old]).await;
            history.read(&primary, at).await?;
            reject(cluster, stale, &others).await;
            return last_write(history, &primary, &[PRIMARY], old).await;
        }
        reject(cluster, fresh, &[old]).await;
        let written = history.write(&primary, &[PRIMARY]).await.filter(|ts| *ts < at);
        history.read(&primary, written.context("the node gets no stale timestamp")?).await?;
        history.read(&other, at).await?;
        if self == Self::Commit {
            return last_write(history, &primary, &[PRIMARY, OTHER], old).await;
        }
        let taken = lead(&nodes, OTHER, stale).await?;
        last_write(history, &taken, &[OTHER], old).await
    }
}

async fn lead<'a>(
    nodes: &[&'a Node],
    key: &'static str,
    to: &Node,
) -> anyhow::Result<Leadership<'a>> {
    let key = Key::from_static(key.as_bytes());
    Leadership::transfer(nodes, &key, to).await.context("a leadership is not transferred")
}

/// Cuts the meta leader `old` from `members` right after the round of heartbeats that a status needs. So their timers start now.
async fn isolate(
    cluster: &QuietCluster<'_>,
    old: HostId,
    members: &[HostId],
) -> anyhow::Result<()> {
    let mut leader = MetaServiceClient::new(connect(old)?);
    let status = leader.status(StatusRequest {}).await?.into_inner();
    ensure!(status.error.is_none(), "no quorum round before the cut");
    cluster.control.send(Event::isolate(old, members.iter().copied()));
    Ok(())
}

/// Has `node` look for the meta leader among all but these `members`.
async fn reject(cluster: &QuietCluster<'_>, node: &Node, members: &[HostId]) {
    let ways = members.iter().flat_map(|member| [(node.host, *member), (*member, node.host)]);
    cluster.control.send(Event::Reject(ways.collect()));
    sleep(PAUSE).await;
}

fn connect(member: HostId) -> anyhow::Result<Channel> {
    Ok(channel(&address(member, PORT).to_string())?)
}

/// Waits until one of `members` issues a timestamp.
async fn first_timestamp(members: &[HostId]) -> anyhow::Result<Timestamp> {
    let members = members.iter().copied().map(connect).collect::<anyhow::Result<Vec<_>>>()?;
    let deadline = Instant::now() + ALONE_MAX;
    while Instant::now() < deadline {
        for member in &members {
            if let Some(ts) = timestamp_of(member).await {
                return Ok(ts);
            }
        }
        sleep(PAUSE).await;
    }
    bail!("no successor in time")
}

/// Pauses `hosts` with their clocks until one of `members` issues a timestamp, and returns that.
async fn pause_until_successor(
    cluster: &QuietCluster<'_>,
    hosts: [HostId; 2],
    members: &[HostId],
) -> anyhow::Result<Timestamp> {
    for host in hosts {
        cluster.control.send(Event::PauseWithClocks(host));
    }
    let at = first_timestamp(members).await;
    for host in hosts {
        cluster.control.send(Event::Resume(host));
    }
    at
}

/// The write for which `old` offers a timestamp that is too low. By the rules the node then waits for a confirmed one.
async fn last_write(
    history: &mut History,
    leader: &Leadership<'_>,
    prefixes: &[&str],
    old: HostId,
) -> anyhow::Result<()> {
    let (old, due) = (connect(old)?, Instant::now() + WRITE_MAX);
    let writing = async { history.write(leader, prefixes).await.is_none() && Instant::now() < due };
    let probing = async {
        sleep_until(due).await;
        timestamp_of(&old).await.is_some()
    };
    let (is_refused, still_issues) = tokio::join!(writing, probing);
    ensure!(still_issues, "the deposed leader has given up too early");
    ensure!(!is_refused, "the last write is refused at once");
    Ok(())
}
