//! The clock that openraft reads.
//!
//! openraft notes the time at which it passes a request to a replication stream. A response acknowledges every
//! request whose entries it covers, and the leader then has a lease from the latest of their times on. A request
//! without entries, which reports a commit, covers the same entries as the request before it. With several requests
//! on their way, the response to an older one therefore acknowledged a newer one that the follower may never have
//! got: after a partition, a leader that had been replaced took late responses for a new lease and served a read.
//!
//! So while requests have no response, openraft gets the time of the oldest of them for the next one, and no
//! response can acknowledge more than the request that it belongs to.

use std::cell::Cell;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;
use tokio::time::Instant;

thread_local! {
    /// The time that openraft gets on this thread instead of the current one.
    static FIXED: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Runs `work`, in which openraft gets `time` as the current time; `None`: the real one.
pub(crate) fn with_time<T>(time: Option<Instant>, work: impl FnOnce() -> T) -> T {
    /// Restores the real clock, also after a panic.
    struct Restore;
    impl Drop for Restore {
        fn drop(&mut self) {
            FIXED.set(None);
        }
    }
    FIXED.set(time);
    let _restore = Restore;
    work()
}

/// openraft's measurement of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RaftInstant(pub(crate) Instant);

impl openraft::Instant for RaftInstant {
    fn now() -> Self {
        Self(FIXED.get().unwrap_or_else(Instant::now))
    }
}

impl Add<Duration> for RaftInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl Sub for RaftInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0 - earlier.0
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}
