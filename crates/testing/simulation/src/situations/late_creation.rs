//! A node has missed a split, and the request to create its replica of the new range arrives late. Meanwhile that range
//! has absorbed its neighbour, whose rows the node is still erasing: the first snapshot does not fit.

use super::chosen_range::ChosenRange;
use super::leadership::Leadership;
use super::quiet_cluster::QuietCluster;
use crate::disk::Crash;
use crate::world::{Event, FLUSH_INTERVAL};
use fastrand::Rng;
use isotherm_jepsen::aftermath;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Most work takes up to a 64th of this: longer than the creation of a replica and its first snapshot.
const SLOW: Duration = Duration::from_secs(64);
/// Together with the merge, which waits a second for the node, this is the interval at which a leader repeats its request to
/// create a replica. A longer cut would end the connection.
const CREATION_AFTER: Duration = Duration::from_millis(500);
/// Time in which a node flushes a write.
const FLUSHED_AFTER: Duration = FLUSH_INTERVAL.saturating_add(Duration::from_millis(300));
/// Time limit of all steps before the late request arrives.
const STEPS_MAX: Duration = Duration::from_secs(20);
/// Time limit of the recovery afterwards. Some work that has begun on the slow disk takes all of [`SLOW`].
const RECOVERY_MAX: Duration = SLOW.saturating_add(Duration::from_secs(30));

/// Lets the request arrive. The replica must get its rows later, and must not acknowledge them before.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    if cluster.keeps_log {
        return Ok(());
    }
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let [_, node] = chosen.followers;
    let built = timeout(STEPS_MAX, delay_creation(cluster, &chosen)).await;
    if !matches!(built, Ok(Some(()))) {
        return Ok(());
    }
    cluster.control.send(Event::Disk(node.host, Duration::ZERO));
    cluster.repair();
    let deadline = Instant::now() + RECOVERY_MAX;
    aftermath::check(&cluster.client, deadline).await.map_err(anyhow::Error::msg)
}

/// Returns when the second follower has begun to erase the absorbed range.
async fn delay_creation(cluster: &QuietCluster<'_>, chosen: &ChosenRange<'_>) -> Option<()> {
    let ChosenRange { range, leader, followers: [other, node], middle, key } = chosen;
    let admin = cluster.client.admin();
    let right = admin.split(key.clone()).await.ok()?.pop()?;
    Leadership::transfer(&chosen.nodes(), key, leader).await?;
    node.wait_for(right.id, |right| right.is_some()).await;

    // The node misses the split, and its entry is purged.
    cluster.control.send(Event::Kill(node.host, Crash::Process));
    let missed = admin.split(middle.clone()).await.ok()?.pop()?;
    Leadership::transfer(&[leader, other], middle, other).await?;
    // A flush purges what the one before it has made durable.
    for _ in 0..2 {
        cluster.client.put(key.clone(), "to be flushed").await.ok()?;
        sleep(FLUSHED_AFTER).await;
    }
    cluster.control.send(Event::Start(node.host));
    node.wait_for(range.id, |left| left.is_some_and(|left| left.span.end() == middle)).await;
    if node.replica(missed.id).await.is_some() {
        return None;
    }

    cluster.control.send(Event::Cut(BTreeSet::from([(other.host, node.host)])));
    sleep(CREATION_AFTER).await;
    admin.merge_ranges(missed.id, STEPS_MAX).await.ok()?;
    other.wait_for(right.id, |right| right.is_none()).await;
    cluster.control.send(Event::Disk(node.host, SLOW));
    node.wait_for(right.id, |right| right.is_none()).await;
    Some(())
}
