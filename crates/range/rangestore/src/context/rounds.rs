//! Lets the ranges of a node propose together, so that their entries share a request for timestamps, a message to each peer, and a
//! sync on each node (ADR 0047).
//!
//! A round begins when the one before it is applied, but waits no longer than entries have lately spent in queues. That time is
//! long when CPU time is scarce, which is when sharing pays. A distant zone or a dead range adds nothing to it.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

/// Most time between the starts of two rounds, if a proposer waits.
const SPACING_MAX: Duration = Duration::from_millis(10);
/// Timers cannot keep a shorter time.
const SPACING_MIN: Duration = Duration::from_micros(500);

/// The rounds of a node.
#[derive(Default)]
pub struct Rounds(Mutex<State>);

#[derive(Default)]
struct State {
    next: Option<Arc<Round>>,
    /// The start of the last round, and the notice of its end.
    last: Option<(Instant, CancellationToken)>,
    /// Moving average of the time that entries spend in queues.
    queueing: Duration,
}

/// A round lasts until all its proposers have dropped it.
#[derive(Default)]
pub struct Round {
    began: CancellationToken,
    ended: CancellationToken,
}

impl Drop for Round {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}

/// Begins the next round when it is dropped, so that a proposer that stops leaves no others waiting.
struct Opener<'a>(&'a Rounds);

impl Drop for Opener<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        let Some(round) = state.next.take() else { return };
        state.last = Some((Instant::now(), round.ended.clone()));
        drop(state);
        round.began.cancel();
    }
}

/// The time that an entry of one range takes if it waits nowhere.
#[derive(Default)]
pub struct BaseTime(Mutex<Option<Duration>>);

impl BaseTime {
    /// Notes that no entry is faster than `round_trip`, so that a link which has become slow is not taken for a queue.
    pub fn raise_to(&self, round_trip: Duration) {
        let mut known = self.0.lock();
        *known = known.map(|base| base.max(round_trip));
    }

    /// The part of the time that an entry `took` which was spent in queues.
    fn excess(&self, took: Duration) -> Duration {
        let mut known = self.0.lock();
        let base = known.map_or(took, |base| base.min(took));
        // It rises slowly, because the network can become slower for good.
        *known = Some(base + (took - base).min(SPACING_MAX) / 256);
        // On a slow disk an entry waits for half a sync on average, and the log batches by itself.
        took.saturating_sub(base * 3 / 2)
    }
}

impl Rounds {
    /// Waits for the start of the next round.
    pub async fn join(&self) -> Arc<Round> {
        let (round, opener, last, spacing) = {
            let mut state = self.0.lock();
            let opener = state.next.is_none().then(|| Opener(self));
            (state.next.get_or_insert_default().clone(), opener, state.last.take(), state.queueing)
        };
        if opener.is_none() {
            round.began.cancelled().await;
            return round;
        }
        if let Some((began, ended)) = last
            && Instant::now() + SPACING_MIN < began + spacing
        {
            let _ = timeout_at(began + spacing, ended.cancelled()).await;
        }
        // The other writes of the same message, and those that follow from the last round, join meanwhile.
        isotherm_task::pause().await;
        round
    }

    /// Notes the time from the start of a round until an entry of the range with this `base` was applied. Returns whether
    /// the queues are nearly too long for the rounds to absorb.
    pub fn note_entry(&self, base: &BaseTime, took: Duration) -> bool {
        let excess = base.excess(took);
        let queueing = &mut self.0.lock().queueing;
        // Clipped, so that a minority of slow ranges does not set the pace of the others.
        let excess = excess.min(*queueing * 2 + SPACING_MIN).min(SPACING_MAX);
        *queueing = (*queueing * 15 + excess) / 16;
        *queueing > SPACING_MAX * 3 / 4
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    /// The rounds of a node whose entries take `base_ms` at best, and `usual_ms` now.
    fn rounds(base_ms: u64, usual_ms: u64) -> Rounds {
        let (rounds, base) = (Rounds::default(), BaseTime::default());
        for ms in [base_ms].into_iter().chain([usual_ms; 100]) {
            rounds.note_entry(&base, Duration::from_millis(ms));
        }
        rounds
    }

    #[tokio::test]
    async fn proposers_of_a_busy_node_begin_together_when_the_last_round_ends() {
        let rounds = Rounds::default();
        rounds.0.lock().queueing = Duration::from_secs(3600);
        let last = rounds.join().await;
        let mut next = futures::future::join(rounds.join(), rounds.join()).boxed();
        assert!(tokio::time::timeout(SPACING_MAX, &mut next).await.is_err());
        drop(last);
        let (first, second) = next.await;
        assert!(Arc::ptr_eq(&first, &second));
    }

    #[tokio::test]
    async fn round_that_never_ends_delays_the_next_one_only_by_the_time_in_queues() {
        for (base_ms, usual_ms, delay_ms) in [(1, 1, 0), (40, 40, 0), (6, 9, 0), (1, 500, 10)] {
            let rounds = rounds(base_ms, usual_ms);
            assert_eq!(rounds.0.lock().queueing.as_micros().div_ceil(1000), delay_ms);
            let stuck = rounds.join().await;
            assert!(!Arc::ptr_eq(&stuck, &rounds.join().await));
        }
    }

    #[test]
    fn link_that_has_become_slow_is_no_queue() {
        let (base, far) = (BaseTime::default(), Duration::from_millis(20));
        base.excess(Duration::from_millis(1));
        assert!(base.excess(far) > SPACING_MAX);
        base.raise_to(far);
        assert_eq!(base.excess(far), Duration::ZERO);
    }

    #[tokio::test]
    async fn round_begins_if_its_first_proposer_stops() {
        let rounds = Rounds::default();
        let (mut first, mut second) = (rounds.join().boxed(), rounds.join().boxed());
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        drop(first);
        assert!(second.now_or_never().is_some());
    }
}
