//! Watches of all keys that run beside a workload and its faults, and the checks of what they return. The simulation uses them too.
//!
//! | file | what |
//! |---|---|
//! | `watcher.rs` | a consumer that pauses, crashes and resumes, and compares its rows with scans |
//! | `replay.rs` | the rows that its messages add up to, and the rules for each message |
//! | `agreement.rs` | two consumers get the same changes |
//! | `backups.rs` | a continuous backup has the rows of those scans |
//! | `total.rs` | the live total of a bank never changes |

mod agreement;
mod backups;
mod plan;
mod replay;
mod total;
mod watcher;

pub use plan::{CHANGE, Plan, USUAL_RETENTION};

use crate::cluster_target::{ClusterTarget, Timeouts};
use crate::patience::{RECOVERY_MAX, wait_for};
use anyhow::Context;
use backups::Backups;
use fastrand::Rng;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, try_join, try_join3};
use std::cell::Cell;
use tokio::time::timeout;
use watcher::{Habits, Watcher};

/// No workload uses this key.
const LAST_KEY: &str = "watched";

impl Plan {
    /// Runs `work` beside two watchers and a continuous backup. After `work` the cluster must be healthy, and they must catch up.
    pub async fn during<T>(
        &self,
        addresses: &[String],
        work: LocalBoxFuture<'_, anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let connect = || ClusterTarget::connect(addresses, Timeouts::Final);
        let (client, other) = (connect()?.client().clone(), connect()?.client().clone());
        // The workload draws from a generator with the seed itself.
        let (mut rng, end) = (Rng::with_seed(self.seed.rotate_left(32)), Cell::new(None));
        let crashing = Habits { crashes: true, coalesces: false, with_previous: true };
        let steady =
            Habits { crashes: false, coalesces: rng.u8(..3) == 0, with_previous: rng.bool() };
        let backups = Backups::new(other.clone())?;
        let first = Watcher::new(client.clone(), self, crashing, rng.fork()).run(&end);
        let second = Watcher::new(other, self, steady, rng.fork()).run(&end);
        let mut watchers =
            try_join3(first, second, backups.follow(self, rng.fork(), &end)).boxed_local();
        let output = tokio::select! {
            biased;
            ended = work => ended?,
            Err(error) = &mut watchers => return Err(error),
        };
        let finish = async {
            end.set(Some(
                wait_for("a timestamp", async || anyhow::Ok(client.timestamp().await?)).await?,
            ));
            // Without a change above the end, the watchers would reach it only after ten idle seconds.
            wait_for("a last write", async || anyhow::Ok(client.put(LAST_KEY, "last").await?)).await
        };
        let ended = timeout(RECOVERY_MAX, try_join(finish, watchers)).await;
        let (_, (first, second, covered)) =
            ended.context("the watchers do not catch up after the faults")??;
        if !steady.coalesces {
            agreement::check(self, &first.intervals, &second.intervals)?;
        }
        backups.check(self, &covered, [first.scans, second.scans].concat(), &mut rng).await?;
        Ok(output)
    }
}
