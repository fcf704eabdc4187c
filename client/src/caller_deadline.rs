//! The deadline of the caller for whom the client inside of a node works.
//!
//! It belongs to the task, so that a request needs no client of its own, and shared work in other tasks does not inherit it.

use std::time::{Duration, Instant};

tokio::task_local! {
    static DEADLINE: Option<Instant>;
}

/// Runs `work`, whose operations give up at `deadline` at the latest. For the gateway of a node; not a stable API.
#[doc(hidden)]
pub fn with_deadline<F: Future>(
    deadline: Option<Instant>,
    work: F,
) -> impl Future<Output = F::Output> {
    DEADLINE.scope(deadline, work)
}

/// As much of `timeout` as the caller has left.
pub(crate) fn shorten(timeout: Duration) -> Duration {
    match DEADLINE.try_with(|deadline| *deadline) {
        Ok(Some(deadline)) => timeout.min(deadline.saturating_duration_since(Instant::now())),
        _ => timeout,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn deadline_only_shortens_and_only_its_own_work() {
        let (now, usual) = (Instant::now(), Duration::from_secs(10));
        assert_eq!(with_deadline(Some(now), async { shorten(usual) }).await, Duration::ZERO);
        assert_eq!(with_deadline(Some(now + usual * 100), async { shorten(usual) }).await, usual);
        assert_eq!(shorten(usual), usual);
    }
}
