//! Waits for a condition that nothing announces.

use std::time::{Duration, Instant};

/// Waits until `ready` returns true, but at most for `timeout`. Returns whether it did.
pub async fn wait_until(timeout: Duration, mut ready: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !ready() {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    true
}
