//! Keeps a process that wakes from a pause from serving, until it has asked whether a recovery replaced it.
//!
//! Leases and quorums do not cover this: processes that were paused together still have their former quorum.

use crate::blocking::is_simulated;
use rustix::time::{ClockId, clock_gettime};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A recovery waits at least this long for a process that does not respond.
const PAUSE_MIN_MS: u64 = 3000;
const RENEW_EVERY: Duration = Duration::from_millis(500);
const POLL_EVERY: Duration = Duration::from_millis(10);

/// Closes by itself while the process does not run, so that no request overtakes the task that notices the pause.
#[derive(Debug)]
pub struct PauseGate {
    created: Instant,
    open_until_ms: AtomicU64,
}

impl Default for PauseGate {
    /// It stays open until [`PauseGate::watch`] begins.
    fn default() -> Self {
        Self { created: Instant::now(), open_until_ms: AtomicU64::new(u64::MAX) }
    }
}

impl PauseGate {
    /// Time limit for the question. A process that gets no answer serves: it may be all that is left.
    pub const ASK_TIMEOUT: Duration = Duration::from_secs(2);

    /// Whether the process may serve.
    pub fn is_open(&self) -> bool {
        self.now_ms() < self.open_until_ms.load(Ordering::Acquire)
    }

    /// Waits for a question that is under way. Returns whether the process may serve.
    pub async fn opened(&self) -> bool {
        let mut waited = Duration::ZERO;
        while !self.is_open() {
            if waited > Self::ASK_TIMEOUT {
                return false;
            }
            tokio::time::sleep(POLL_EVERY).await;
            waited += POLL_EVERY;
        }
        true
    }

    /// Keeps the gate open, and calls `ask` after each pause. Returns its first error, with the gate closed.
    pub async fn watch<E, F: Future<Output = Result<(), E>>>(&self, ask: impl Fn() -> F) -> E {
        loop {
            // Read before the question, so that another pause during it is noticed.
            let now = self.now_ms();
            if now >= self.open_until_ms.load(Ordering::Acquire) {
                tracing::info!("the process was paused: asking whether it was replaced");
                if let Ok(Err(error)) = tokio::time::timeout(Self::ASK_TIMEOUT, ask()).await {
                    return error;
                }
            }
            self.open_until_ms.store(now + PAUSE_MIN_MS, Ordering::Release);
            tokio::time::sleep(RENEW_EVERY).await;
        }
    }

    fn now_ms(&self) -> u64 {
        if is_simulated() {
            return self.created.elapsed().as_millis() as u64;
        }
        // Unlike the monotonic clock, this one also runs while the machine is suspended.
        let now = clock_gettime(ClockId::Boottime);
        (now.tv_sec * 1000 + now.tv_nsec / 1_000_000).unsigned_abs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn gate_stays_closed_after_a_pause_until_the_answer_allows_serving() {
        let gate = PauseGate::default();
        let replaced = || ready(Err("replaced"));
        assert_eq!(gate.watch(replaced).now_or_never(), None, "no question without a pause");
        assert!(gate.is_open());
        gate.open_until_ms.fetch_sub(PAUSE_MIN_MS, Ordering::AcqRel);
        assert_eq!(gate.watch(pending::<Result<(), ()>>).now_or_never(), None);
        assert_eq!(gate.watch(replaced).await, "replaced");
        assert!(!gate.is_open());
        assert_eq!(gate.watch(|| ready(Ok::<(), ()>(()))).now_or_never(), None);
        assert!(gate.opened().await);
    }
}
