//! Watches of all keys that run during the faults of a life, and the checks of what they return.
//!
//! Their requests change the course of a seed, so they run only with `--watches`.
//!
//! | file | what |
//! |---|---|
//! | `watcher.rs` | a consumer that pauses, crashes and resumes, and compares its rows with scans |
//! | `replay.rs` | the rows that its messages add up to, and the rules for each message |
//! | `agreement.rs` | two consumers get the same changes |
//! | `total.rs` | the live total of a bank never changes |

mod agreement;
mod replay;
mod total;
mod watcher;

pub use total::with_total;

use crate::operator::{RECOVERY_MAX, wait_for};
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, try_join};
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::lives::{Counts, Summary};
use parking_lot::Mutex;
use std::cell::Cell;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::timeout;
use watcher::{Habits, Watcher};

/// The default of the setting `history.retention`.
pub const USUAL_RETENTION: Duration = Duration::from_secs(600);
/// No workload uses this key.
const LAST_KEY: &str = "watched";
/// The event that counts resolved changes, without the rows of snapshots.
const CHANGE: &str = "watch: change";

static PLAN: OnceLock<Plan> = OnceLock::new();
static COUNTS: Mutex<Counts> = Mutex::new(Counts::new());

/// What the watchers must know about their life.
#[derive(Debug, Clone, Copy)]
pub struct Plan {
    pub seed: u64,
    /// The least value of `history.retention`.
    pub retention: Duration,
    /// Whether a recovery may drop writes.
    pub loses_writes: bool,
}

/// Lets the life of this process have watchers.
pub fn enable(plan: Plan) {
    PLAN.get_or_init(|| plan);
}

/// Adds what the watchers have compared to the events of their life.
pub fn with_counts(mut summary: Summary) -> Summary {
    summary.events.append(&mut COUNTS.lock());
    summary
}

fn count(event: &str, number: usize) {
    *COUNTS.lock().entry(event.to_owned()).or_default() += number as u64;
}

/// Runs `work`, and two watchers if the life has any. After `work` the cluster must be healthy, and they must catch up.
pub async fn during<T>(
    addresses: Vec<String>,
    work: LocalBoxFuture<'_, anyhow::Result<T>>,
) -> anyhow::Result<T> {
    match PLAN.get() {
        Some(plan) => watch(*plan, &addresses, work).boxed_local().await,
        None => work.await,
    }
}

async fn watch<T>(
    plan: Plan,
    addresses: &[String],
    work: LocalBoxFuture<'_, anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let connect = || ClusterTarget::connect(addresses, Timeouts::Final);
    let (client, other) = (connect()?.client().clone(), connect()?.client().clone());
    // The life draws from a generator with the seed itself.
    let (mut rng, end) = (Rng::with_seed(plan.seed.rotate_left(32)), Cell::new(None));
    let crashing = Habits { crashes: true, coalesces: false, with_previous: true };
    let steady = Habits { crashes: false, coalesces: rng.u8(..3) == 0, with_previous: rng.bool() };
    let first = Watcher::new(client.clone(), plan, crashing, rng.fork()).run(&end);
    let second = Watcher::new(other, plan, steady, rng.fork()).run(&end);
    let mut watchers = try_join(first, second).boxed_local();
    let output = tokio::select! {
        biased;
        ended = work => ended?,
        Err(error) = &mut watchers => return Err(error),
    };
    let changes = COUNTS.lock().get(CHANGE).copied().unwrap_or(0);
    ensure!(changes > 0, "the watchers have got no change in the whole life");
    let finish = async {
        end.set(Some(
            wait_for("a timestamp", async || anyhow::Ok(client.timestamp().await?)).await?,
        ));
        // Without a change above the end, the watchers would reach it only after ten idle seconds.
        wait_for("a last write", async || anyhow::Ok(client.put(LAST_KEY, "last").await?)).await
    };
    let ended = timeout(RECOVERY_MAX, try_join(finish, watchers)).await;
    let (_, (first, second)) = ended.context("the watchers do not catch up after the faults")??;
    if !steady.coalesces {
        agreement::check(&first, &second)?;
    }
    Ok(output)
}
