//! Raft timing: one setting for the whole cluster, fixed at bootstrap.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Heartbeat interval and election timeouts of the data ranges.
///
/// All replicas of a range must use the same values: a leader serves reads under a lease that its followers
/// respect for `election_max_ms`. A follower with a shorter timeout could elect another leader while the
/// old one still serves reads. Therefore they are chosen at bootstrap and stored with the cluster, not
/// configured per process. Replicas run with [`Self::shortened`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftTiming {
    /// Interval between two heartbeats of a leader.
    pub heartbeat_ms: u64,
    /// Minimum election timeout: how long a follower is without a leader before it campaigns.
    pub election_min_ms: u64,
    /// Maximum election timeout, and for how long a vote protects a leader's lease.
    pub election_max_ms: u64,
}

impl RaftTiming {
    /// For few ranges per node: a dead leader is replaced in little more than 1 s.
    pub const FAST: RaftTiming =
        RaftTiming { heartbeat_ms: 300, election_min_ms: 900, election_max_ms: 1500 };
    /// For hundreds of ranges per node: half of the heartbeats.
    pub const RELAXED: RaftTiming =
        RaftTiming { heartbeat_ms: 1000, election_min_ms: 2500, election_max_ms: 3500 };
    /// For the Raft group of the meta service: its failover pauses all writes.
    pub const META: RaftTiming =
        RaftTiming { heartbeat_ms: 100, election_min_ms: 300, election_max_ms: 500 };

    /// The timing that replicas run with, if this is the stored one: 1 s without a leader for [`Self::FAST`], and
    /// 2 s for [`Self::RELAXED`]. All processes must agree on the lease, so a change of these numbers needs
    /// another cluster version.
    pub fn shortened(self) -> Self {
        let lease_ms = (self.election_max_ms / 7 * 4).max(1000);
        if self.election_max_ms <= lease_ms {
            return self;
        }
        Self {
            heartbeat_ms: lease_ms / 4,
            election_min_ms: lease_ms / 5 * 3,
            election_max_ms: lease_ms,
        }
    }

    /// How long a leader may serve reads after a quorum has responded: 0.8 of the time that followers
    /// respect the lease, which tolerates monotonic clocks whose rates differ by up to 20 %.
    pub fn lease(self) -> Duration {
        Duration::from_millis(self.election_max_ms * 8 / 10)
    }

    /// The time after which the response to a heartbeat no longer counts, if this is the stored timing. A follower gets
    /// no further heartbeat meanwhile, so it is well below the lease.
    pub fn heartbeat_timeout(self) -> Duration {
        Duration::from_millis(self.shortened().election_max_ms / 2)
    }

    /// How long a replica that has ever voted neither votes nor campaigns after a start. The lease that its
    /// last vote protects is not stored on disk, so the replica waits until it must have expired, plus a
    /// quarter.
    pub fn vote_withholding(self) -> Duration {
        Duration::from_millis(self.election_max_ms * 5 / 4)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Processes of different releases must agree on these.
    #[test]
    fn shortened_leases_are_fixed() {
        let timings = [RaftTiming::FAST, RaftTiming::RELAXED, RaftTiming::META];
        assert_eq!(timings.map(|timing| timing.shortened().election_max_ms), [1000, 2000, 500]);
    }
}
