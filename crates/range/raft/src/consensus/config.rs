//! The settings of a consensus instance.

use super::timer::{Schedule, Switches};
use crate::failure_detector::FailureDetector;
use isotherm_types::RaftTiming;
use openraft::{Config, ConfigError};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// When an instance builds snapshots and purges its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotPolicy {
    /// Only by [`Instance::purge_log`](super::Instance::purge_log).
    OnRequest,
    /// After this number of entries. As many are kept, so that a member that lags by no more than this catches
    /// up from the log.
    Every(u64),
}

/// The settings of an instance, validated.
pub struct InstanceConfig {
    pub(super) raft: Config,
    pub(super) schedule: Schedule,
    pub(super) switches: Switches,
    pub(super) detector: Option<Arc<FailureDetector>>,
}

impl InstanceConfig {
    /// Settings for an instance of the `group` that logs name. Sending and installing a snapshot may take
    /// `snapshot_timeout`. The instance begins with a running clock and takes part in elections.
    pub fn new(
        group: &str,
        timing: RaftTiming,
        snapshots: SnapshotPolicy,
        snapshot_timeout: Duration,
    ) -> Result<Self, ConfigError> {
        let (snapshot_policy, keep) = match snapshots {
            SnapshotPolicy::OnRequest => (openraft::SnapshotPolicy::Never, u64::MAX / 2),
            SnapshotPolicy::Every(entries) => {
                (openraft::SnapshotPolicy::LogsSinceLast(entries), entries)
            }
        };
        let lease_ms = timing.shortened().election_max_ms;
        let config = Config {
            cluster_name: group.into(),
            // openraft would campaign even without ticks. Elections that are triggered ignore this.
            enable_elect: false,
            // `timer.rs` is the clock. Without ticks, the next two are the timeouts of a heartbeat and of a vote.
            enable_tick: false,
            heartbeat_interval: timing.heartbeat_timeout().as_millis() as u64,
            election_timeout_min: lease_ms.saturating_sub(1),
            election_timeout_max: lease_ms,
            snapshot_policy,
            max_in_snapshot_log_to_keep: keep,
            purge_batch_size: 1,
            max_payload_entries: 256,
            install_snapshot_timeout: snapshot_timeout.as_millis() as u64,
            enable_pre_vote: Some(true),
            // A restarted leader would resume with a state that it has not applied again yet.
            enable_leader_restore: Some(false),
            // The leader sends lost entries again to a follower that had acknowledged them, and reports it
            // (`network/ack_tracker.rs`). Without this option the leader would fail.
            allow_log_reversion: Some(true),
            ..Config::default()
        };
        let schedule = Schedule { timing, group: 0, origin: Instant::now().into() };
        Ok(Self {
            raft: config.validate()?,
            schedule,
            switches: Switches { runs: true, campaigns: true },
            detector: None,
        })
    }

    /// Makes this the group with this `number` among many. Those with one `origin` send their heartbeats together.
    pub fn set_group(&mut self, number: u64, origin: Instant) {
        (self.schedule.group, self.schedule.origin) = (number, origin.into());
    }

    /// Lets the instance replace a leader that `detector` suspects.
    pub fn set_detector(&mut self, detector: Arc<FailureDetector>) {
        self.detector = Some(detector);
    }

    /// Sets whether the instance takes part in elections from its start.
    pub fn set_elections(&mut self, enabled: bool) {
        self.switches.campaigns = enabled;
    }

    /// Sets whether the Raft clock runs from the start.
    pub fn set_clock(&mut self, runs: bool) {
        self.switches.runs = runs;
    }
}
