//! The concurrent attempts of a leader to complete abandoned backups.
//!
//! An attempt has no deadline other than the expiry of its backup. A call to a hung file system cannot be cancelled, so
//! every repetition would block one more thread.

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_types::Backoff;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Most attempts at a time.
const RUNNING_MAX: usize = 8;
/// Bounds of the pause after a failed attempt, which doubles.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(1800);

/// The result of an attempt.
pub(super) enum BackupOutcome {
    /// The backup is complete, or was given up.
    Ended,
    /// The attempt failed, and may be repeated after this pause.
    RetryAfter(Duration),
}

/// At most one attempt for each backup, by the name of the backup's setting.
#[derive(Default)]
pub(super) struct BackupAttempts<'a> {
    futures: FuturesUnordered<BoxFuture<'a, (String, BackupOutcome)>>,
    running: HashSet<String>,
    /// When the last attempt failed, the pause after it, and the number of failures.
    failed: HashMap<String, (Instant, Duration, u32)>,
}

impl<'a> BackupAttempts<'a> {
    pub fn may_start(&self, name: &str) -> bool {
        self.running.len() < RUNNING_MAX
            && !self.running.contains(name)
            && self.failed.get(name).is_none_or(|(at, pause, _)| at.elapsed() >= *pause)
    }

    /// The pause that follows if the next attempt fails.
    pub fn next_pause(&self, name: &str) -> Duration {
        Backoff::new(PAUSE_MIN, PAUSE_MAX).pause(self.failures(name))
    }

    fn failures(&self, name: &str) -> u32 {
        self.failed.get(name).map_or(0, |(_, _, failures)| *failures)
    }

    /// Adds an attempt, which makes progress only during [`Self::run_for`].
    pub fn start(&mut self, name: String, attempt: BoxFuture<'a, BackupOutcome>) {
        self.running.insert(name.clone());
        self.futures.push(Box::pin(async move { (name, attempt.await) }));
    }

    /// Runs all attempts for `time`, and records the outcomes of those that end.
    pub async fn run_for(&mut self, time: Duration) {
        let mut elapsed = std::pin::pin!(sleep(time));
        loop {
            let (name, outcome) = tokio::select! {
                biased;
                Some(ended) = self.futures.next() => ended,
                () = &mut elapsed => return,
            };
            self.running.remove(&name);
            if let BackupOutcome::RetryAfter(pause) = outcome {
                let failures = self.failures(&name) + 1;
                self.failed.insert(name, (Instant::now(), pause, failures));
            }
        }
    }

    /// Forgets the failures of backups that are not registered any more.
    pub fn retain_failures(&mut self, is_registered: impl Fn(&str) -> bool) {
        self.failed.retain(|name, _| is_registered(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn hung_attempt_does_not_block_other_backups() {
        let mut attempts = BackupAttempts::default();
        attempts.start("hung".to_owned(), Box::pin(pending::<BackupOutcome>()));
        attempts.run_for(Duration::ZERO).await;
        assert!(!attempts.may_start("hung") && attempts.may_start("other"));
        attempts.start("other".to_owned(), Box::pin(ready(BackupOutcome::RetryAfter(PAUSE_MAX))));
        attempts.run_for(Duration::ZERO).await;
        assert!(!attempts.running.contains("other"));
        assert!(!attempts.may_start("other"), "it pauses after its failure");
        for number in 1..RUNNING_MAX {
            attempts.start(number.to_string(), Box::pin(pending::<BackupOutcome>()));
        }
        assert!(!attempts.may_start("one too many"));
    }
}
