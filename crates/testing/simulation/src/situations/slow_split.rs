//! A leader splits its range, and its disk hangs: the new range soon has another leader, while the old one still has a
//! lease for all keys.

use super::chosen_range::{ChosenRange, NEW, check_read};
use super::leadership::Leadership;
use super::quiet_cluster::QuietCluster;
use crate::world::Event;
use fastrand::Rng;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Longest time until the entry of the split is in the log of the leader.
const PROPOSED_WITHIN: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(1);
/// Most work takes up to a 64th of this: long enough for an election.
const HANGING: Duration = Duration::from_secs(640);
/// Longest time until a new range has a leader, also if that of its parent does not campaign.
const ELECTION_MAX: Duration = Duration::from_secs(3);

/// Writes a key of the new range at its leader, and reads it at the leader that is still splitting.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let ChosenRange { range, leader, followers, middle, key } = &chosen;
    let before = leader.last_entry(range.id).await;
    // The entry of the split waits here until the disk hangs.
    let ways = followers.iter().map(|follower| (leader.host, follower.host));
    cluster.control.send(Event::Cut(ways.collect()));
    let splitting = async {
        let _ = cluster.client.admin().split(middle.clone()).await;
        std::future::pending::<anyhow::Result<()>>().await
    };
    let reading = async {
        let deadline = Instant::now() + PROPOSED_WITHIN;
        while leader.last_entry(range.id).await <= before && Instant::now() < deadline {
            sleep(POLL).await;
        }
        cluster.control.send(Event::Disk(leader.host, HANGING));
        cluster.repair();
        let Some(next) = Leadership::wait(followers, key, ELECTION_MAX).await else {
            return Ok(());
        };
        if next.node.put(&next.range, key, NEW).await {
            check_read(leader, leader.read(range, key, None).await)?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        checked = reading => checked,
        never = splitting => never,
    }
}
