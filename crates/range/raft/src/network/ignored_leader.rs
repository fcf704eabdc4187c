//! The leader whose requests a follower refuses, so that its lease ends and the others can elect a better one (ADR 0051).
//!
//! The heartbeats of a leader behind a slow link still arrive, although it gets no answer in time and serves nothing. It
//! could not hand over reliably on that link, so its followers act.
//!
//! To ensure correctness: a refused request is a lost message to Raft. The leases that were granted run out as usual.

use crate::types::{LeaderId, Vote};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A leader is ignored for this many leases at a time. Then it is followed for up to as many, because the others may be
/// unable to elect one, and a slow leader is better than none.
const LEASES: u32 = 3;

#[derive(Clone, Copy)]
struct Attempt {
    leader: LeaderId,
    until: Instant,
    next: Instant,
}

/// The last attempt of one follower to replace its leader.
#[derive(Default)]
pub struct IgnoredLeader(Mutex<Option<Attempt>>);

impl IgnoredLeader {
    /// Begins to ignore `leader`, unless the last attempt to replace it is too recent. Returns whether it did.
    pub fn ignore(&self, leader: LeaderId, lease: Duration, now: Instant) -> bool {
        let mut last = self.0.lock();
        if last.is_some_and(|last| last.leader == leader && now < last.next) {
            return false;
        }
        let until = now + lease * LEASES;
        // At random, so that two followers do not take turns for ever.
        *last = Some(Attempt { leader, until, next: until + lease * fastrand::u32(1..=LEASES) });
        true
    }

    /// Follows the leader again at once.
    pub fn give_up(&self) {
        *self.0.lock() = None;
    }

    /// An error if the leader with this `vote` is ignored.
    pub fn check(&self, vote: &Vote) -> Result<(), String> {
        match *self.0.lock() {
            Some(last) if last.leader == vote.leader_id && Instant::now() < last.until => {
                Err("this member looks for a leader that answers in time".into())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_leadership_is_ignored_at_a_time_and_with_pauses() {
        let (ignored, lease, now) =
            (IgnoredLeader::default(), Duration::from_secs(60), Instant::now());
        let slow = Vote::new_committed(4, 1);
        assert!(ignored.check(&slow).is_ok());
        assert!(ignored.ignore(slow.leader_id, lease, now));
        assert!(ignored.check(&slow).is_err());
        assert!(ignored.check(&Vote::new_committed(5, 1)).is_ok(), "it was elected again");
        assert!(!ignored.ignore(slow.leader_id, lease, now + lease * LEASES));
        assert!(ignored.ignore(slow.leader_id, lease, now + lease * LEASES * 2));
    }
}
