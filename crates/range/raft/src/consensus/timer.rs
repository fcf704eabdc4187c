//! The Raft clock of an instance: when a leader sends heartbeats, and when a follower campaigns.
//!
//! openraft's own timers are off. They let every leader beat at its own instants, and make a follower wait for an
//! election timeout after the lease, although votes are granted as soon as the lease has ended.
//!
//! * Leaders on one node beat at the same instants, so that their heartbeats to another node share a message. A leader
//!   whose followers have just acknowledged entries sends none.
//! * Followers campaign at the end of the lease, one after the other: the first may lack entries that the second has.
//! * Followers let the lease of a suspected leader end, if they have a quorum without it (`network/ignored_leader.rs`).
//!
//! To ensure correctness: nothing here grants or extends a lease, and every campaign begins with a pre-vote.

use super::adapter::Adapter;
use crate::failure_detector::FailureDetector;
use crate::metrics as names;
use crate::network::{IgnoredLeader, Pacing};
use crate::types::{LeaderId, MetricsReceiver, Raft, TypeConfig};
use isotherm_types::{Backoff, RaftTiming, fault};
use openraft::RaftState;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// A leader on a busy machine can be silent for nearly this time, so a shorter lease starts no earlier election.
const SILENCE_MIN: Duration = Duration::from_millis(800);
/// The last request of the leader may have reached another follower this much later.
const LEASE_SKEW: Duration = Duration::from_millis(20);
/// Groups with consecutive numbers that beat together …
const GROUPS_PER_SLOT: u64 = 256;
/// … in one of these parts of the heartbeat interval, so that thousands of heartbeats do not fill a link at once.
const SLOTS: u32 = 16;

/// What the owner of an instance allows.
#[derive(Debug, Clone, Copy)]
pub(super) struct Switches {
    pub runs: bool,
    pub campaigns: bool,
}

/// The times of one group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    /// The stored timing.
    pub timing: RaftTiming,
    /// Number of the group.
    pub group: u64,
    /// Heartbeat intervals count from here.
    pub origin: Instant,
}

impl Schedule {
    fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.timing.shortened().heartbeat_ms)
    }

    /// Time between the campaigns of two followers.
    fn stagger(&self) -> Duration {
        self.heartbeat() * 2 / 5
    }

    /// The first beat after `now`.
    fn next_beat(&self, now: Instant) -> Instant {
        let interval = self.heartbeat();
        let slot = (self.group / GROUPS_PER_SLOT % u64::from(SLOTS)) as u32;
        let running = now.saturating_duration_since(self.origin) + interval * slot / SLOTS;
        now + interval - Duration::from_nanos((running.as_nanos() % interval.as_nanos()) as u64)
    }

    /// How long `me` lets the other `candidates` go first. The order differs between groups, so that the leaderships of
    /// a lost node spread.
    fn head_start(&self, me: u64, candidates: &[u64]) -> Duration {
        let Some(position) = candidates.iter().position(|id| *id == me) else {
            return Duration::ZERO;
        };
        let count = candidates.len() as u64;
        self.stagger() * ((position as u64 + count - self.group % count) % count) as u32
    }

    fn election_timeout(&self) -> Duration {
        Duration::from_millis(fastrand::u64(
            self.timing.election_min_ms..=self.timing.election_max_ms,
        ))
    }

    /// When `me` campaigns, by its `state`. An election that has begun gets `election_timeout` to end.
    fn campaign_times(
        &self,
        me: u64,
        state: &RaftState<TypeConfig>,
        election_timeout: Duration,
    ) -> CampaignTimes {
        let vote = state.vote_ref();
        let since = state.vote_last_modified().map_or(self.origin, |at| at.0);
        let mut candidates: Vec<u64> = state.membership_state.effective().voter_ids().collect();
        let wait = if candidates == [me] && !state.server_state.is_candidate() {
            Duration::ZERO
        } else if vote.committed {
            candidates.retain(|id| *id != vote.leader_id.node_id);
            Duration::from_millis(self.timing.shortened().election_max_ms).max(SILENCE_MIN)
        } else {
            election_timeout
        };
        CampaignTimes { leaderless_at: since + wait, head_start: self.head_start(me, &candidates) }
    }
}

/// When a follower campaigns.
struct CampaignTimes {
    leaderless_at: Instant,
    /// How long it then waits for others.
    head_start: Duration,
}

/// The clock of one instance.
pub(super) struct Timer {
    pub me: u64,
    pub raft: Raft<Adapter>,
    pub metrics: MetricsReceiver,
    /// Counts the requests for a vote that the instance has received.
    pub vote_requests: Arc<AtomicU64>,
    /// Notified by the pre-vote of a candidate that lacks entries of this replica, as a lazy follower usually does.
    pub outranks: Arc<Notify>,
    pub pacing: Arc<Pacing>,
    pub detector: Option<Arc<FailureDetector>>,
    pub ignored: Arc<IgnoredLeader>,
    pub schedule: Schedule,
}

impl Timer {
    /// Runs until the instance fails or `switches` is closed.
    pub async fn run(self, mut switches: watch::Receiver<Switches>) {
        loop {
            let Switches { runs, campaigns } = *switches.borrow_and_update();
            tokio::select! {
                biased;
                changed = switches.changed() => if changed.is_err() { return },
                _ = self.beat(campaigns), if runs => return,
                _ = self.watch_leader(), if runs && campaigns => return,
            }
        }
    }

    async fn beat(&self, campaigns: bool) -> Result<(), Fatal<TypeConfig>> {
        loop {
            tokio::time::sleep_until(self.schedule.next_beat(Instant::now())).await;
            self.choose_lazy_followers();
            if campaigns && let Some(detector) = &self.detector {
                self.judge_leader(detector);
            }
            if self.needs_heartbeat() {
                self.raft.trigger().heartbeat().await?;
            }
        }
    }

    /// Ignores a suspected leader, as long as the other voters that answer in time are a quorum.
    fn judge_leader(&self, detector: &FailureDetector) {
        let metrics = self.metrics.borrow_watched();
        let Some(leader) = metrics.current_leader.filter(|leader| *leader != self.me) else {
            return;
        };
        let members = metrics.membership_config.membership();
        let node = |id: &u64| members.get_node(id).map(|host| host.node());
        let is_suspected = node(&leader).is_some_and(|node| detector.suspects(node));
        if !is_suspected && self.ignored.check(&metrics.vote).is_ok() {
            return;
        }
        let may_elect =
            |id: &&u64| **id != leader && node(id).is_some_and(|node| detector.trusts(node));
        let has_quorum = members.voter_ids().any(|id| id == self.me)
            && members
                .get_joint_config()
                .iter()
                .all(|voters| voters.iter().filter(may_elect).count() > voters.len() / 2);
        let leader = metrics.vote.leader_id;
        drop(metrics);
        if has_quorum && !fault!(FollowSuspects) {
            self.ignore(leader);
        } else {
            self.ignored.give_up();
        }
    }

    fn ignore(&self, leader: LeaderId) {
        let lease = Duration::from_millis(self.schedule.timing.election_max_ms).max(SILENCE_MIN);
        if self.ignored.ignore(leader, lease, Instant::now()) {
            tracing::info!(group = self.schedule.group, %leader, "the leader answers too late: looking for another one");
            metrics::counter!(names::HEALTH_TRANSFERS).increment(1);
        }
    }

    fn choose_lazy_followers(&self) {
        let metrics = self.metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        // Not as a follower, nor while the members change.
        let (Some(matched), [voters]) = (&metrics.replication, &members.get_joint_config()[..])
        else {
            return self.pacing.hurry();
        };
        let followers = voters.iter().filter(|id| **id != self.me).filter_map(|id| {
            let index = matched.get(id)?.map_or(0, |last| last.index);
            Some((members.get_node(id)?.node(), index))
        });
        self.pacing.choose(followers.collect(), metrics.last_log_index.unwrap_or(0));
    }

    fn needs_heartbeat(&self) -> bool {
        let metrics = self.metrics.borrow_watched();
        // Only a leader has this.
        let Some(acknowledged) = &metrics.heartbeat else { return false };
        let recent = self.schedule.heartbeat() / 2;
        let mut followers = acknowledged.iter().filter(|(id, _)| **id != self.me).peekable();
        // The lease in the status of a leader without followers is as old as the last turn of its core.
        followers.peek().is_none()
            || followers.any(|(_, at)| at.is_none_or(|at| at.into_inner().0.elapsed() >= recent))
    }

    async fn watch_leader(&self) -> Result<(), Fatal<TypeConfig>> {
        let (me, schedule) = (self.me, self.schedule);
        let mut timeout = schedule.election_timeout();
        let mut campaigns = 0;
        // False after a start, a wake-up or a pause of this process: requests of the leader may be about to arrive.
        // Only one such delay in a row counts, because on an overloaded node every timer is late.
        let (mut is_on_time, mut has_delayed) = (false, false);
        // When a candidate last had its turn that this replica will not elect.
        let mut outranked_at = None;
        loop {
            if self.metrics.borrow_watched().state.is_leader() {
                tokio::time::sleep(SILENCE_MIN).await;
                is_on_time = false;
                continue;
            }
            let vote_requests = self.vote_requests.load(Ordering::Relaxed);
            let campaign_times =
                self.raft.with_raft_state(move |state| schedule.campaign_times(me, state, timeout));
            let CampaignTimes { leaderless_at, head_start } = campaign_times.await?;
            // These times may be older than a vote for another candidate. A campaign now would depose it just as it wins,
            // and the group would wait out its lease.
            if self.vote_requests.load(Ordering::Relaxed) != vote_requests {
                continue;
            }
            let is_next = outranked_at.is_some_and(|at| at + schedule.stagger() >= leaderless_at);
            let head_start =
                if is_next { head_start.saturating_sub(schedule.stagger()) } else { head_start };
            let (now, due) = (Instant::now(), leaderless_at + LEASE_SKEW + head_start);
            let until = if now < due {
                (campaigns, has_delayed) = (0, false);
                // A leader that is elected meanwhile has a lease that can end before an election timeout does.
                due.min(now + SILENCE_MIN)
            } else if !is_on_time && !has_delayed {
                has_delayed = true;
                now + schedule.stagger() + head_start
            } else {
                self.raft.trigger().elect(true).await?;
                let pause = Backoff::new(schedule.heartbeat(), timeout).pause(campaigns);
                timeout = schedule.election_timeout();
                campaigns = campaigns.saturating_add(1);
                now + pause
            };
            tokio::select! {
                biased;
                () = tokio::time::sleep_until(until) => {}
                () = self.outranks.notified(), if now < due => outranked_at = Some(Instant::now()),
            }
            is_on_time = until.elapsed() < schedule.stagger();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn neighbouring_groups_beat_together_whenever_they_started() {
        let origin = Instant::now();
        let beat = |group, after_ms| {
            let schedule = Schedule { timing: RaftTiming::FAST, group, origin };
            schedule.next_beat(origin + MS * after_ms) - origin
        };
        assert_eq!([beat(1, 250), beat(2, 333), beat(200, 499)], [MS * 500; 3]);
        assert_ne!(beat(1 + GROUPS_PER_SLOT, 333), MS * 500);
    }

    #[test]
    fn followers_campaign_one_after_the_other_in_an_order_that_depends_on_the_group() {
        let waits = |group| {
            let schedule = Schedule { timing: RaftTiming::FAST, group, origin: Instant::now() };
            [4, 9].map(|me| schedule.head_start(me, &[4, 9]).as_millis())
        };
        assert_eq!([waits(2), waits(3)], [[0, 100], [100, 0]]);
    }
}
