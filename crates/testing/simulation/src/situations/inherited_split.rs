//! A new leader has not applied a split yet that its predecessor has committed, and gets a write for a key that has
//! left the range.

use super::chosen_range::{ChosenRange, NEW, check_read};
use super::leadership::Leadership;
use super::quiet_cluster::QuietCluster;
use crate::world::Event;
use fastrand::Rng;
use std::time::Duration;

/// The moment is short: several attempts.
const ATTEMPTS: usize = 3;
/// Most work takes up to a 64th of this: longer than a transfer of the leadership.
const SLOW: Duration = Duration::from_secs(16);
/// Time in which the next leader may get the write.
const MOMENT: Duration = Duration::from_millis(300);
/// Longest time until the new range has a leader.
const ELECTION_MAX: Duration = Duration::from_secs(2);

/// Sends the write with an old route, and reads the key at the leader of the new range.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    for _ in 0..ATTEMPTS {
        let Some(chosen) = ChosenRange::choose(cluster, rng).await else { continue };
        let [next, _] = chosen.followers;
        cluster.control.send(Event::Disk(next.host, SLOW));
        let checked = write_behind_a_split(cluster, &chosen).await;
        cluster.control.send(Event::Disk(next.host, Duration::ZERO));
        checked?;
    }
    Ok(())
}

async fn write_behind_a_split(
    cluster: &QuietCluster<'_>,
    chosen: &ChosenRange<'_>,
) -> anyhow::Result<()> {
    let ChosenRange { range, leader, middle, key, .. } = chosen;
    let [next, _] = chosen.followers;
    if cluster.client.admin().split(middle.clone()).await.is_err() {
        return Ok(());
    }
    let writing = async {
        // The old leader notices the new one later.
        let led = Leadership::wait(&[next], key, MOMENT).await;
        led.is_some_and(|led| led.range.epoch == range.epoch) && next.put(range, key, NEW).await
    };
    let ((), is_acknowledged) = tokio::join!(leader.transfer(range.id, next), writing);
    if !is_acknowledged {
        return Ok(());
    }
    match Leadership::wait(&chosen.nodes(), key, ELECTION_MAX).await {
        Some(led) => check_read(led.node, led.node.read(&led.range, key, None).await),
        None => Ok(()),
    }
}
