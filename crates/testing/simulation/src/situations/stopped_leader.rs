//! A leader is paused together with its clocks, and replaced. When it runs again, its lease seems to be valid.

use super::chosen_range::{ChosenRange, NEW, check_read};
use super::leadership::Leadership;
use super::node::POLL;
use super::quiet_cluster::QuietCluster;
use crate::world::Event;
use fastrand::Rng;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Longest time until followers have replaced their leader.
const FAILOVER_MAX: Duration = Duration::from_secs(4);

/// Writes a key at the new leader, and reads it at the old one: its newest value, and that at a new timestamp.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let ChosenRange { range, leader, followers, key, .. } = &chosen;
    // The leader remembers the confirmation of this read.
    leader.read(range, key, None).await;
    cluster.control.send(Event::PauseWithClocks(leader.host));
    // Otherwise the first message that it reads would tell it of its successor.
    cluster.isolate(leader, followers);
    let Some(next) = Leadership::wait(followers, key, FAILOVER_MAX).await else { return Ok(()) };
    let deadline = Instant::now() + FAILOVER_MAX;
    // A leader refuses writes in the first moment after its election.
    while !next.node.put(&next.range, key, NEW).await {
        if Instant::now() >= deadline {
            return Ok(());
        }
        sleep(POLL).await;
    }
    let at = cluster.client.timestamp().await.ok();
    cluster.control.send(Event::Resume(leader.host));
    let (newest, snapshot) =
        tokio::join!(leader.read(range, key, None), leader.read(range, key, at));
    check_read(leader, newest)?;
    check_read(leader, snapshot)
}
