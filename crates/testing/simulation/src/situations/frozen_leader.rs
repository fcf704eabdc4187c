//! The leader of a frozen range is cut off with a valid lease, while its neighbour absorbs the range and writes its
//! keys.

use super::chosen_range::{NEW, check_read};
use super::merge::Merge;
use super::quiet_cluster::QuietCluster;
use fastrand::Rng;

/// Writes a key at the leader of the merged range, and reads it at the one that is cut off.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(merge) = Merge::begin(cluster, rng).await else { return Ok(()) };
    let old = merge.right_leader;
    let others: Vec<_> = cluster.nodes.iter().filter(|node| node.host != old.host).collect();
    cluster.isolate(old, &others);
    if let Some(merged) = merge.absorb().await
        && merge.left_leader.put(&merged, &merge.key, NEW).await
    {
        check_read(old, old.read(&merge.frozen, &merge.key, None).await)?;
    }
    Ok(())
}
