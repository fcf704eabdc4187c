//! The lease that a follower grants while its leader may run older software.
//!
//! openraft respects the short lease (`RaftTiming::shortened`), and cannot change it while it runs. A leader with older
//! software relies on the long one. So until the owner knows that there is no such leader, no vote leaves this
//! replica during the long lease: neither a response, nor a request, which carries the candidate's own vote.
//!
//! To ensure correctness: a request of a leader is noted *before* openraft gets it, and a vote is checked *after*
//! openraft has cast it. From then on openraft rejects that leader, so the check sees every request that this replica
//! has acknowledged, however long a task was paused.

use crate::messages::VoteRequest;
use crate::types::{LeaderId, Vote};
use isotherm_types::RaftTiming;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The long lease of one consensus instance.
pub struct LongLease {
    length: Duration,
    is_needed: AtomicBool,
    /// The newest leader that sent a request, and the end of its lease.
    granted: Mutex<Option<(LeaderId, Instant)>>,
}

impl LongLease {
    /// The lease of a cluster with this stored `timing`.
    pub fn new(timing: RaftTiming) -> Self {
        Self {
            length: Duration::from_millis(timing.election_max_ms),
            is_needed: AtomicBool::new(timing != timing.shortened()),
            granted: Mutex::default(),
        }
    }

    /// From now on only the short lease counts.
    pub fn retire(&self) {
        self.is_needed.store(false, Ordering::Relaxed);
    }

    /// Notes a request of the leader with this `vote`. A leader that was replaced delays no election.
    pub fn renew(&self, vote: &Vote) {
        if !self.is_needed.load(Ordering::Relaxed) {
            return;
        }
        let mut granted = self.granted.lock();
        if granted.is_none_or(|(newest, _)| newest <= vote.leader_id) {
            *granted = Some((vote.leader_id, Instant::now() + self.length));
        }
    }

    /// The end of the last lease that was granted, if it counts.
    pub fn end(&self) -> Option<Instant> {
        let granted = *self.granted.lock();
        granted.filter(|_| self.is_needed.load(Ordering::Relaxed)).map(|(_, end)| end)
    }

    /// An error if the lease forbids the election that `request` belongs to.
    pub fn check(&self, request: &VoteRequest) -> Result<(), String> {
        if !request.leadership_transfer && self.end().is_some_and(|end| Instant::now() <= end) {
            return Err("the lease of this member's leader has not ended".into());
        }
        Ok(())
    }
}
