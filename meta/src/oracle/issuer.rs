//! Issues timestamps from the window of the leader.

use super::physical_clock::PhysicalClock;
use crate::state::{Command, LeaderId, Window};
use isotherm_types::Timestamp;
use isotherm_types::limits::TIMESTAMP_WINDOW;
use std::time::Instant;

/// Minimum size of a new window, 100 ms of timestamps: for a leader whose clock is behind the last window.
const WINDOW_COUNT_MIN: u64 = 100 << Timestamp::LOGICAL_BITS;

/// Why no timestamp can be issued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IssueError {
    /// The window is used up, or the leader has none yet: it must be extended.
    NoWindow,
    /// A later leader has a window: this one must not issue timestamps any more.
    Deposed,
    /// The wall clock must be corrected or confirmed first.
    DoubtfulClock,
}

/// Issues timestamps from windows.
///
/// Invariant: `next` is above all timestamps that this process has issued.
#[derive(Debug)]
pub struct Issuer {
    next: Timestamp,
    pub clock: PhysicalClock,
}

impl Issuer {
    pub fn new(now: Instant) -> Self {
        Self { next: Timestamp::ZERO, clock: PhysicalClock::new(now) }
    }

    /// Issues `count` consecutive timestamps to `leader_id` and returns the first.
    pub fn issue(
        &mut self,
        window: Window,
        leader_id: LeaderId,
        count: u32,
        now: Instant,
        wall_us: u64,
    ) -> Result<Timestamp, IssueError> {
        if self.clock.is_waiting() {
            return Err(IssueError::DoubtfulClock);
        }
        if window.leader_id != leader_id {
            let is_deposed = window.leader_id > leader_id;
            return Err(if is_deposed { IssueError::Deposed } else { IssueError::NoWindow });
        }
        let count = u64::from(count.max(1));
        let target = Timestamp::from_physical_ms(self.clock.advance(now, wall_us));
        // The clock may be past the end of the window, if extending it takes long.
        let last_start = Timestamp(window.high.get().saturating_sub(count - 1));
        let first = self.next.max(window.low).max(target.min(last_start));
        let last = Timestamp(first.get().saturating_add(count - 1));
        if last > window.high {
            return Err(IssueError::NoWindow);
        }
        self.next = last.next();
        Ok(first)
    }

    /// The command that extends the window of `leader_id`; `None` while less than half of it is used.
    pub fn extension(
        &mut self,
        window: Window,
        leader_id: LeaderId,
        now: Instant,
        wall_us: u64,
    ) -> Option<Command> {
        let physical_ms = self.clock.advance(now, wall_us);
        if self.clock.is_waiting() {
            return None;
        }
        let end = |ahead_ms: u128| {
            let ahead_ms = u64::try_from(ahead_ms).unwrap_or(u64::MAX);
            let by_time = Timestamp::from_physical_ms(physical_ms.saturating_add(ahead_ms));
            // Or by use, if more than 262,144 timestamps are issued per millisecond.
            let used = self.next.max(window.low).get();
            by_time.max(Timestamp(used.saturating_add(WINDOW_COUNT_MIN / 2)))
        };
        if window.leader_id == leader_id && window.high >= end(TIMESTAMP_WINDOW.as_millis() / 2) {
            return None;
        }
        let member = leader_id.member;
        Some(Command::ExtendTimestamps {
            member,
            to: end(TIMESTAMP_WINDOW.as_millis()),
            by: WINDOW_COUNT_MIN,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::state::MetaState;
    use isotherm_types::{ClusterId, NodeId, RaftTiming};
    use std::time::Duration;

    const NOON_MS: u64 = 1_800_000_000_000;

    fn leader_id(term: u64) -> LeaderId {
        LeaderId { term, member: NodeId(7) }
    }

    fn meta_state() -> MetaState {
        let mut meta_state = MetaState::default();
        let founding = crate::state::Founding { nodes: 1, ranges: 1, replicas: 1 };
        let (cluster, timing) = (ClusterId(1), RaftTiming::FAST);
        meta_state.apply_command(1, Command::Found { cluster, timing, founding });
        meta_state
    }

    #[test]
    fn no_timestamps_are_issued_without_a_window_of_the_same_term() {
        let now = Instant::now();
        let mut issuer = Issuer::new(now);
        let window = Window { leader_id: leader_id(3), low: Timestamp(10), high: Timestamp(20) };
        assert_eq!(issuer.issue(window, leader_id(2), 1, now, 0), Err(IssueError::Deposed));
        assert_eq!(issuer.issue(window, leader_id(4), 1, now, 0), Err(IssueError::NoWindow));
        assert_eq!(issuer.issue(window, leader_id(3), 5, now, 0), Ok(Timestamp(10)));
        assert_eq!(issuer.issue(window, leader_id(3), 6, now, 0), Ok(Timestamp(15)));
        assert_eq!(issuer.issue(window, leader_id(3), 1, now, 0), Err(IssueError::NoWindow));
    }

    #[test]
    fn leaders_of_the_same_term_do_not_share_a_window() {
        let now = Instant::now();
        let mut issuer = Issuer::new(now);
        let window = Window { leader_id: leader_id(3), low: Timestamp(10), high: Timestamp(20) };
        let with = |member| LeaderId { term: 3, member: NodeId(member) };
        assert_eq!(issuer.issue(window, with(6), 1, now, 0), Err(IssueError::Deposed));
        assert_eq!(issuer.issue(window, with(8), 1, now, 0), Err(IssueError::NoWindow));
    }

    #[test]
    fn timestamps_follow_the_clock_and_stay_in_the_window() {
        let start = Instant::now();
        let (mut meta_state, mut issuer) = (meta_state(), Issuer::new(start));
        issuer.clock.take_over(0, start, NOON_MS * 1000);
        let mut last = Timestamp::ZERO;
        let mut extensions = 0;
        for step in 0..100_u64 {
            let now = start + Duration::from_millis(step * 100);
            let wall_us = (NOON_MS + step * 100) * 1000;
            if let Some(command) = issuer.extension(meta_state.window(), leader_id(1), now, wall_us)
            {
                meta_state.apply_command(1, command);
                extensions += 1;
            }
            let first =
                issuer.issue(meta_state.window(), leader_id(1), 1000, now, wall_us).unwrap();
            assert!(first > last && first.get() + 999 <= meta_state.window().high.get());
            assert_eq!(first.physical_ms(), NOON_MS + step * 100);
            last = Timestamp(first.get() + 999);
        }
        assert!((5..=8).contains(&extensions), "{extensions} in ten seconds");
    }

    #[test]
    fn leader_with_a_slow_clock_issues_above_the_last_window() {
        let now = Instant::now();
        let mut meta_state = meta_state();
        let high = Timestamp::from_physical_ms(NOON_MS);
        meta_state
            .apply_command(1, Command::ExtendTimestamps { member: NodeId(7), to: high, by: 1 });
        let mut issuer = Issuer::new(now);
        let wall_us = (NOON_MS - 60_000) * 1000;
        issuer.clock.take_over(NOON_MS, now, wall_us);
        let command = issuer.extension(meta_state.window(), leader_id(2), now, wall_us).unwrap();
        meta_state.apply_command(2, command);
        let first = issuer.issue(meta_state.window(), leader_id(2), 1, now, wall_us).unwrap();
        assert_eq!(first, high.next());
    }

    #[test]
    fn heavy_use_extends_the_window_before_time_does() {
        let now = Instant::now();
        let (mut meta_state, mut issuer) = (meta_state(), Issuer::new(now));
        issuer.clock.take_over(0, now, NOON_MS * 1000);
        let mut last = Timestamp::ZERO;
        for _ in 0..200_000 {
            match issuer.issue(meta_state.window(), leader_id(1), 10_000, now, NOON_MS * 1000) {
                Ok(first) => {
                    assert!(first > last);
                    last = Timestamp(first.get() + 9_999);
                }
                Err(error) => {
                    assert_eq!(error, IssueError::NoWindow);
                    let window = meta_state.window();
                    let command =
                        issuer.extension(window, leader_id(1), now, NOON_MS * 1000).unwrap();
                    meta_state.apply_command(1, command);
                }
            }
        }
        assert!(last.physical_ms() > NOON_MS + 3000);
    }
}
