//! Waits for a cluster that faults have disturbed.

use anyhow::Context;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Longest wait for anything. It exceeds the time limit of a move.
pub const RECOVERY_MAX: Duration = Duration::from_secs(90);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Repeats `attempt` until it succeeds, for [`RECOVERY_MAX`] at most. `what`: what is waited for.
pub async fn wait_for<T>(
    what: &str,
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let deadline = Instant::now() + RECOVERY_MAX;
    loop {
        let ended = attempt().await;
        if ended.is_ok() || Instant::now() >= deadline {
            return ended.with_context(|| format!("waited {RECOVERY_MAX:?} for {what}"));
        }
        sleep(RETRY_PAUSE).await;
    }
}
