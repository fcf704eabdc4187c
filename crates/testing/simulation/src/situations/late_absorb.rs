//! A merge is cancelled while its last step is still on the way: by a leader of the meta service whose predecessor has
//! ordered that step.

use super::merge::Merge;
use super::quiet_cluster::QuietCluster;
use fastrand::Rng;
use isotherm_jepsen::aftermath;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Longest delay of the last step, and pause between two attempts to cancel the merge.
const LATE_MAX_MS: u64 = 150;
const PAUSE: Duration = Duration::from_millis(50);
/// Longest time until all ranges serve requests again.
const RECOVERY_MAX: Duration = Duration::from_secs(20);

/// Cancels a merge, and has the left range absorb the right one at about the same time. Whichever is first, all ranges
/// must serve requests afterwards.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(merge) = Merge::begin(cluster, rng).await else { return Ok(()) };
    let deadline = Instant::now() + RECOVERY_MAX;
    let cancelling = async {
        while !merge.cancel().await && Instant::now() < deadline {
            sleep(PAUSE).await;
        }
    };
    let late = Duration::from_millis(rng.u64(..=LATE_MAX_MS));
    let absorbing = async {
        sleep(late).await;
        merge.absorb().await
    };
    let _ = tokio::join!(cancelling, absorbing);
    aftermath::check(&cluster.client, deadline).await.map_err(anyhow::Error::msg)
}
