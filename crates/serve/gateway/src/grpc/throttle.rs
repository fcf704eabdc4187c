//! Adaptive throttling: refuses undecoded what an overloaded leader would refuse anyway.
//!
//! A refusal by a leader costs a good part of a success, so callers without a retry budget could keep all nodes busy with refusals.
//! Once a call of a connection has failed in that way, the connection may begin only a few more calls than succeed.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The calls that a success allows. The excess keeps the leaders busy, and shows whether they still refuse.
const EARNED: f64 = 1.25;
/// The calls per second that need no success.
const PROBES: f64 = 2.0;
const TOKENS_MAX: f64 = 1024.0;
/// A connection is throttled for so long after its last failure.
const LASTS: Duration = Duration::from_secs(3);

/// How a call has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Answered,
    /// A leader has refused it as overloaded.
    Overloaded,
    /// That alone throttles nothing, because it may have waited for a key or a range.
    TimedOut,
}

#[derive(Debug)]
struct Bucket {
    tokens: f64,
    refilled: Instant,
    until: Instant,
}

/// The token buckets of the throttled connections.
#[derive(Debug, Default)]
pub(super) struct Throttle(Mutex<HashMap<u64, Bucket>>);

impl Throttle {
    /// Whether `connection` may begin a call.
    pub fn allows(&self, connection: u64, now: Instant) -> bool {
        let mut buckets = self.0.lock();
        let Some(bucket) = buckets.get_mut(&connection) else { return true };
        if bucket.until <= now {
            buckets.remove(&connection);
            return true;
        }
        let waited = now - std::mem::replace(&mut bucket.refilled, now);
        bucket.tokens = (bucket.tokens + waited.as_secs_f64() * PROBES).min(TOKENS_MAX);
        let has_token = bucket.tokens >= 1.0;
        bucket.tokens -= f64::from(has_token);
        has_token
    }

    /// Notes the end of a call of `connection`.
    pub fn note(&self, connection: u64, ending: Ending, now: Instant) {
        let (mut buckets, until) = (self.0.lock(), now + LASTS);
        match (buckets.get_mut(&connection), ending) {
            (Some(bucket), Ending::Answered) => bucket.tokens += EARNED,
            (Some(bucket), Ending::Overloaded) => bucket.until = until,
            (Some(bucket), Ending::TimedOut) => bucket.tokens += 1.0,
            (None, Ending::Overloaded) => {
                // Closed connections are forgotten before the table grows.
                if buckets.len() == buckets.capacity() {
                    buckets.retain(|_, bucket| bucket.until > now);
                }
                buckets.insert(connection, Bucket { tokens: 1.0, refilled: now, until });
            }
            (None, _) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refused_connection_is_held_to_its_successes_and_only_for_a_while() {
        let (throttle, now) = (Throttle::default(), Instant::now());
        let allowed = |connection, at| (0..100).filter(|_| throttle.allows(connection, at)).count();
        throttle.note(1, Ending::Overloaded, now);
        throttle.note(2, Ending::TimedOut, now);
        assert_eq!((allowed(1, now), allowed(2, now)), (1, 100));
        (0..8).for_each(|_| throttle.note(1, Ending::Answered, now));
        assert_eq!(allowed(1, now), 10);
        assert_eq!(allowed(1, now + Duration::from_secs(1)), 2);
        throttle.note(1, Ending::TimedOut, now + Duration::from_secs(2));
        assert_eq!(allowed(1, now + LASTS), 100);
    }
}
