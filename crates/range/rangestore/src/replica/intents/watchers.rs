//! Requests that wait until the queue of a key has passed a timestamp.
//!
//! They are sorted by that timestamp. So an entry costs one lookup per watched key, and wakes only those that can go on.

use crate::context::{RangeError, Wait};
use isotherm_types::{Key, Timestamp};
use std::collections::BTreeMap;
use std::time::Instant;
use tokio::sync::oneshot;

/// Most watchers of one kind on a key.
const KEY_WATCHERS_MAX: usize = 16_384;
/// Most watchers of one kind in a range. It is more, so that a key that is blocked for long leaves room for the others.
const WATCHERS_MAX: usize = 2 * KEY_WATCHERS_MAX;

/// Receives the end of a wait.
pub type Passed = oneshot::Receiver<Result<(), RangeError>>;

struct Watcher {
    until: Instant,
    passed: oneshot::Sender<Result<(), RangeError>>,
}

/// Watchers by key, timestamp and order of arrival.
#[derive(Default)]
pub struct IntentWaiters {
    keys: BTreeMap<Key, BTreeMap<(Timestamp, u64), Watcher>>,
    arrived: u64,
    count: usize,
}

impl IntentWaiters {
    /// Number of watchers.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Adds a watcher that gives up at `until`.
    pub fn add(&mut self, key: &[u8], at: Timestamp, until: Instant) -> Result<Passed, RangeError> {
        let of_key = self.keys.get(key).map_or(0, BTreeMap::len);
        if self.count >= WATCHERS_MAX || of_key >= KEY_WATCHERS_MAX {
            return Err(Wait::TooMany.error());
        }
        let (passed, receiver) = oneshot::channel();
        self.arrived += 1;
        self.count += 1;
        // Copied, because a slice would keep the whole message of the first request in memory.
        let watchers = self.keys.entry(Key::copy_from_slice(key)).or_default();
        watchers.insert((at, self.arrived), Watcher { until, passed });
        Ok(receiver)
    }

    /// Wakes the watchers of each key up to the first one that `must_wait`.
    pub fn wake(&mut self, must_wait: impl Fn(&Key, Timestamp) -> bool) {
        self.keys.retain(|key, watchers| {
            while let Some(first) = watchers.first_entry()
                && !must_wait(key, first.key().0)
            {
                let _ = first.remove().passed.send(Ok(()));
                self.count -= 1;
            }
            !watchers.is_empty()
        });
    }

    /// Drops the watchers whose time is over, or whose request has ended.
    pub fn drop_overdue(&mut self, now: Instant) {
        self.keys.retain(|_, watchers| {
            watchers.retain(|_, watcher| now < watcher.until && !watcher.passed.is_closed());
            !watchers.is_empty()
        });
        self.count = self.keys.values().map(BTreeMap::len).sum();
    }

    /// Ends all waits with `error`.
    pub fn fail(&mut self, error: &RangeError) {
        for watcher in std::mem::take(self).keys.into_values().flat_map(BTreeMap::into_values) {
            let _ = watcher.passed.send(Err(error.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::cell::Cell;

    #[test]
    fn watchers_of_one_key_leave_room_for_those_of_another() {
        let (mut watchers, now) = (IntentWaiters::default(), Instant::now());
        while watchers.add(b"blocked", Timestamp(1), now).is_ok() {}
        assert!(watchers.add(b"other", Timestamp(1), now).is_ok());
    }

    #[test]
    fn hot_key_wakes_only_the_watchers_that_can_go_on() {
        let (mut watchers, now) = (IntentWaiters::default(), Instant::now());
        let mut all: Vec<_> =
            (0..256).map(|at| watchers.add(b"k", Timestamp(at), now).unwrap()).collect();
        let lookups = Cell::new(0);
        watchers.wake(|_, at| {
            lookups.set(lookups.get() + 1);
            at >= Timestamp(3)
        });
        let woken = all.iter_mut().filter_map(|passed| passed.try_recv().ok()).count();
        assert_eq!((woken, lookups.get(), watchers.count()), (3, 4, 253));
        watchers.drop_overdue(now);
        assert_eq!(watchers.count(), 0);
    }
}
