//! A follower restarts while its leader is cut off, and is asked at once to vote for another one: it must not forget
//! the lease that it has granted.

use super::chosen_range::{ChosenRange, NEW, check_read};
use super::leadership::Leadership;
use super::quiet_cluster::QuietCluster;
use crate::disk::Crash;
use crate::world::Event;
use fastrand::Rng;
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;

/// Time in which both followers have all entries.
const REPLICATED_AFTER: Duration = Duration::from_millis(200);
/// A follower first campaigns about a second after the last heartbeat. The other one restarts a moment before.
const RESTART_AFTER_MS: Range<u64> = 500..900;
/// Longest time for which a leader can have a lease after its last heartbeat.
const LEASE_MAX: Duration = Duration::from_millis(1_200);

/// Writes a key at the new leader, if there is one so soon, and reads it at the old one.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let ChosenRange { range, leader, key, .. } = &chosen;
    let [candidate, restarted] = chosen.followers;
    // Without all entries the candidate would get no vote.
    sleep(REPLICATED_AFTER).await;
    cluster.isolate(leader, &[candidate]);
    sleep(Duration::from_millis(rng.u64(RESTART_AFTER_MS))).await;
    cluster.isolate(leader, &[candidate, restarted]);
    cluster.control.send(Event::Kill(restarted.host, Crash::Process));
    cluster.control.send(Event::Start(restarted.host));
    if let Some(next) = Leadership::wait(&[candidate], key, LEASE_MAX).await
        && next.node.put(&next.range, key, NEW).await
    {
        check_read(leader, leader.read(range, key, None).await)?;
    }
    Ok(())
}
