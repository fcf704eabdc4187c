//! Interrupts a recovery later and later, until it completes.

use super::cluster::Cluster;
use crate::network::HostId;
use crate::operator::wait_for;
use fastrand::Rng;
use futures::future::{LocalBoxFuture, join};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A recovery that takes longer is no longer interrupted.
const LIMIT_MAX: Duration = Duration::from_secs(12);
/// A node waits 3 s for the meta service before it starts without it.
const STARTED_AFTER: Duration = Duration::from_secs(4);

/// Repeats `attempt`, which is dropped at a random moment. In some attempts the power of one of `hosts` fails, too.
pub async fn complete<'a>(
    cluster: &Cluster,
    hosts: &[HostId],
    rng: &mut Rng,
    attempt: impl Fn() -> LocalBoxFuture<'a, anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let mut limit = Duration::from_millis(rng.u64(10..=40));
    while limit < LIMIT_MAX {
        let victim = hosts[rng.usize(..hosts.len())];
        let (crashes, moment) = (rng.u8(..5) == 0, limit.mul_f64(rng.f64()));
        let crash = async {
            if crashes {
                sleep(moment).await;
                cluster.fail(&[victim], false);
                cluster.revive(&[victim]);
                sleep(STARTED_AFTER).await;
            }
        };
        match join(timeout(limit, attempt()), crash).await.0 {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => tracing::info!(%error, "the recovery has failed"),
            Err(_) => tracing::info!(?limit, "the recovery is interrupted"),
        }
        sleep(Duration::from_millis(rng.u64(5..=200))).await;
        limit = limit.mul_f64(1.2 + rng.f64());
    }
    wait_for("the repeated recovery", async || attempt().await).await
}
