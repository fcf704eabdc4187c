//! While a node refuses requests as overloaded, or reads them late, it gets only a few more first attempts than it serves.

use isotherm_flow::{Throttle, TokenBucket};
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The tokens that a first attempt takes, and gets back unless it is refused for overload.
const ATTEMPT: f64 = 10.0;
/// The tokens that any success adds, so that the rate can rise.
const EARNED: f64 = 1.0;
const INITIAL: TokenBucket =
    TokenBucket { level: 64.0 * ATTEMPT, rate: 0.0, capacity: 1024.0 * ATTEMPT, debt_max: 0.0 };
/// A node lags only if this number of requests are newer than all that it has answered.
const UNANSWERED_MIN: u64 = 256;
/// A shorter lag may be the pause of a CPU quota.
const LAG_MIN: Duration = Duration::from_millis(250);
/// A node that has been silent for longer is more likely dead than behind.
const SILENCE: Duration = Duration::from_millis(500);
/// One attempt passes in this time despite a lag, which it ends if the others only wait for a key or a range.
const PROBE_EVERY: Duration = Duration::from_millis(50);

/// Decides which attempts are sent to one node.
pub(crate) struct NodeThrottle(Mutex<State>);

struct State {
    throttle: Throttle,
    lag: Duration,
    answers_until: Option<Instant>,
    probe_at: Option<Instant>,
}

impl NodeThrottle {
    pub fn new() -> Self {
        let (throttle, lag) = (Throttle::new(INITIAL), Duration::ZERO);
        Self(Mutex::new(State { throttle, lag, answers_until: None, probe_at: None }))
    }

    /// Notes that the node has refused an attempt as overloaded.
    pub fn note_overload(&self, now: Instant) {
        self.0.lock().throttle.note_overload(now);
    }

    /// Notes any other end of an attempt, which may have waited for a key or a range. A retry has taken no token here.
    pub fn note_end(&self, is_first: bool, has_succeeded: bool) {
        let tokens = ATTEMPT * f64::from(is_first) + EARNED * f64::from(has_succeeded);
        self.0.lock().throttle.earn(tokens);
    }

    /// Whether a message of the node has arrived lately.
    pub fn is_answering(&self, now: Instant) -> bool {
        Some(now) < self.0.lock().answers_until
    }

    /// Notes the result of [`Lag::note`].
    pub fn note_lag(&self, lag: Duration, now: Instant) {
        let mut state = self.0.lock();
        (state.lag, state.answers_until) = (lag, Some(now + SILENCE));
    }

    /// Whether an attempt may begin that has the time `left`. Otherwise it has to wait for the retry budget.
    pub fn allows(&self, is_first: bool, left: Duration, now: Instant) -> bool {
        let mut state = self.0.lock();
        // The node would refuse it by the same rule, if it knew the delay.
        if state.lag > (left / 4).max(LAG_MIN) && Some(now) < state.answers_until {
            if is_first {
                state.throttle.note_overload(now);
            }
            let is_probe = state.probe_at <= Some(now);
            if is_probe {
                state.probe_at = Some(now + PROBE_EVERY);
            }
            return is_probe;
        }
        // Retries have paid already, and those for a dead range would use up the first attempts of all other keys.
        !is_first || state.throttle.allows(ATTEMPT, now)
    }
}

/// Notices a backlog in the buffers of a connection. The node cannot see how old it is, and its refusals would come after their callers
/// have left. Requests that wait for a key or a range are no backlog, because later ones pass them.
#[derive(Default)]
pub(crate) struct Lag {
    /// The highest id with a response.
    answered: u64,
    /// The id of a request, and a time at which it had been made.
    mark: Option<(u64, Instant)>,
}

impl Lag {
    /// Notes the highest id that a message has `answered`, while the last request has the id `newest`. Returns how far the node is
    /// behind at least.
    pub fn note(&mut self, answered: u64, newest: u64, now: Instant) -> Duration {
        self.answered = self.answered.max(answered);
        self.mark.take_if(|(id, _)| *id <= self.answered);
        let (_, since) = *self.mark.get_or_insert((newest, now));
        if newest.saturating_sub(self.answered) < UNANSWERED_MIN {
            Duration::ZERO
        } else {
            now - since
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_attempts_are_held_to_the_served_ones_only_for_a_while_after_a_refusal() {
        let (throttle, now) = (NodeThrottle::new(), Instant::now());
        let allowed = |at| (0..100).filter(|_| throttle.allows(true, Duration::MAX, at)).count();
        assert_eq!(allowed(now), 100);
        throttle.note_overload(now);
        assert_eq!(allowed(now), 64);
        for (is_first, has_succeeded, earned) in
            [(true, true, 22), (false, true, 2), (true, false, 20)]
        {
            (0..20).for_each(|_| throttle.note_end(is_first, has_succeeded));
            assert_eq!(allowed(now + Throttle::LASTS - Duration::from_millis(1)), earned);
        }
        assert_eq!(allowed(now + Throttle::LASTS), 100);
    }

    #[test]
    fn lag_holds_back_only_hasty_attempts_and_only_while_the_node_answers() {
        let (throttle, now, second) = (NodeThrottle::new(), Instant::now(), Duration::from_secs(1));
        throttle.note_lag(second, now);
        assert!((0..100).all(|_| throttle.allows(true, second * 10, now)));
        assert!(throttle.allows(true, second * 2, now), "a probe");
        assert!(
            !throttle.allows(true, second * 2, now) && !throttle.allows(false, second * 2, now)
        );
        assert!((0..100).all(|_| throttle.allows(false, second * 2, now + second)));
    }

    #[test]
    fn node_lags_only_if_many_requests_wait_long_and_none_passes_them() {
        let start = Instant::now();
        let lags = |messages: &[(u64, u64, u64)]| {
            let (mut lag, at) = (Lag::default(), |ms| start + Duration::from_millis(ms));
            messages
                .iter()
                .any(|&(ms, answered, newest)| lag.note(answered, newest, at(ms)) > LAG_MIN)
        };
        assert!(lags(&[(0, 1, 1000), (600, 500, 5000)]));
        assert!(!lags(&[(0, 1, 1000), (200, 500, 5000)]), "not long");
        assert!(!lags(&[(0, 1, 100), (600, 50, 200)]), "not many");
        assert!(!lags(&[(0, 1, 1000), (590, 4990, 5000), (600, 2, 5000)]), "passed");
        assert!(!lags(&[(0, 9, 9), (5000, 2, 5000)]), "idle before");
    }
}
