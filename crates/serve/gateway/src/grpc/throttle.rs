//! Refuses undecoded what an overloaded leader would refuse anyway.
//!
//! Callers may have no retry budget. So once a leader has refused a call as overloaded, the connection of that call is throttled.

use isotherm_flow::{Throttle, TokenBucket};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Instant;

/// A token is a call. Two calls per second need no success.
const INITIAL: TokenBucket = TokenBucket { level: 1.0, rate: 2.0, capacity: 1024.0, debt_max: 0.0 };
/// The calls that a success allows. The excess keeps the leaders busy, and shows whether they still refuse.
const EARNED: f64 = 1.25;

/// How a call has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Answered,
    /// A leader has refused it as overloaded.
    Overloaded,
    /// A timeout alone throttles nothing, because the call may have waited for a key or a range.
    TimedOut,
}

/// The throttles of the connections that have met overload.
#[derive(Debug, Default)]
pub(super) struct ConnectionThrottles(Mutex<HashMap<u64, Throttle>>);

impl ConnectionThrottles {
    /// Whether `connection` may begin a call.
    pub fn allows(&self, connection: u64, now: Instant) -> bool {
        self.0.lock().get_mut(&connection).is_none_or(|throttle| throttle.allows(1.0, now))
    }

    /// Notes the end of a call of `connection`.
    pub fn note(&self, connection: u64, ending: Ending, now: Instant) {
        let mut all = self.0.lock();
        match (all.get_mut(&connection), ending) {
            (Some(throttle), Ending::Answered) => throttle.earn(EARNED),
            (Some(throttle), Ending::Overloaded) => throttle.note_overload(now),
            (Some(throttle), Ending::TimedOut) => throttle.earn(1.0),
            (None, Ending::Overloaded) => {
                // Closed connections are forgotten before the table grows.
                if all.len() == all.capacity() {
                    all.retain(|_, throttle| throttle.is_active(now));
                }
                all.entry(connection).or_insert(Throttle::new(INITIAL)).note_overload(now);
            }
            (None, _) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn only_a_refused_connection_is_held_to_its_successes_and_only_for_a_while() {
        let (throttle, now) = (ConnectionThrottles::default(), Instant::now());
        let allowed = |connection, at| (0..100).filter(|_| throttle.allows(connection, at)).count();
        throttle.note(1, Ending::Overloaded, now);
        throttle.note(2, Ending::TimedOut, now);
        assert_eq!((allowed(1, now), allowed(2, now)), (1, 100));
        (0..8).for_each(|_| throttle.note(1, Ending::Answered, now));
        assert_eq!(allowed(1, now), 10);
        assert_eq!(allowed(1, now + Duration::from_secs(1)), 2);
        throttle.note(1, Ending::TimedOut, now + Duration::from_secs(2));
        assert_eq!(allowed(1, now + Throttle::LASTS), 100);
    }
}
