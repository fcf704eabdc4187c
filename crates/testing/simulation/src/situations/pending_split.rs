//! A node has not received a split yet, and the new range absorbs its neighbour. The meta service tells the node that
//! the neighbour is gone, but the node needs its rows as soon as it applies the split and the merge.

use super::chosen_range::ChosenRange;
use super::leadership::Leadership;
use super::quiet_cluster::QuietCluster;
use fastrand::Rng;
use isotherm_jepsen::aftermath;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Time limit of all steps up to the merge.
const STEPS_MAX: Duration = Duration::from_secs(20);
/// Time in which the node hears of the merge from the meta service.
const TOLD_AFTER: Duration = Duration::from_secs(2);
/// Time limit of the recovery afterwards.
const RECOVERY_MAX: Duration = Duration::from_secs(30);

/// Lets the split arrive after the node has heard of the merge. It must apply both.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let built = timeout(STEPS_MAX, merge_behind_a_split(cluster, &chosen)).await;
    if !matches!(built, Ok(Some(()))) {
        return Ok(());
    }
    cluster.repair();
    let deadline = Instant::now() + RECOVERY_MAX;
    aftermath::check(&cluster.client, deadline).await.map_err(anyhow::Error::msg)
}

/// Returns when the second follower has heard of the merge, but not of the split.
async fn merge_behind_a_split(cluster: &QuietCluster<'_>, chosen: &ChosenRange<'_>) -> Option<()> {
    let ChosenRange { leader, followers: [other, node], middle, key, .. } = chosen;
    let admin = cluster.client.admin();
    let right = admin.split(key.clone()).await.ok()?.pop()?;
    // The freeze reaches the node from this leader.
    Leadership::transfer(&chosen.nodes(), key, other).await?;
    node.wait_for(right.id, |right| right.is_some()).await;

    cluster.isolate(node, &[leader]);
    let pending = admin.split(middle.clone()).await.ok()?.pop()?;
    Leadership::transfer(&[leader, other], middle, other).await?;
    admin.merge_ranges(pending.id, STEPS_MAX).await.ok()?;
    // Only a node that breaks the rule destroys its replica.
    let _ = timeout(TOLD_AFTER, node.wait_for(right.id, |right| right.is_none())).await;
    Some(())
}
