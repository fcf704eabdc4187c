//! Turns the pings of a process and the syncs of its disk into a [`HealthReport`], and into suspicions (ADR 0051).
//!
//! A peer is *suspected* if its answers are often too late for a lease, or come only after TCP has sent a packet again.
//! A busy process is not a slow link, and moving its leaders would only make the next one busy. So each process measures how
//! late its own timer is, and delays that this explains do not count.
//!
//! To ensure correctness: nothing here grants or extends a lease. A wrong result causes an unnecessary election.

use crate::disk_probe::DiskProbe;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_storage::LogEngine;
use isotherm_types::health::{HealthReport, LINKS_MAX};
use isotherm_types::{NodeId, RaftTiming};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Samples that are kept of each kind: five seconds.
const WINDOW: usize = 20;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// A link has the round trip that this many samples reach, and is broken after as many in a row without an answer.
const LINK_SAMPLES: usize = 8;
/// The same for the disk. Single syncs are slow on healthy disks, too.
const DISK_SAMPLES: usize = 12;
/// Reads choose their peers by this many samples, so that they leave a slow one within a second.
const RECENT_SAMPLES: usize = 4;
/// A peer is suspected with this many late answers, if one of them is recent.
const LATE_SAMPLES: usize = 5;
/// Linux waits at least 200 ms before it sends a lost packet again.
const RETRANSMISSION: Duration = Duration::from_millis(190);
/// A timer of an idle runtime can be this late.
const TIMER_RESOLUTION: Duration = Duration::from_millis(2);
/// How often a ping and its answer wait for a processor in one process, with a margin.
const WAITS_PER_PING: u32 = 8;
/// An idle disk is probed while its last sync took longer, so that its recovery is noticed.
const SYNC_FAST: Duration = Duration::from_millis(20);

/// How a ping has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PingOutcome {
    /// With an answer after this time. A refusal is one, too.
    Answered(Duration),
    /// Without an answer in this time.
    TimedOut(Duration),
    /// There is no connection. That is no reason for a suspicion, because a leader uses a connection of its own.
    NotSent,
}

impl PingOutcome {
    fn time(self) -> Option<Duration> {
        match self {
            Self::Answered(time) | Self::TimedOut(time) => Some(time),
            Self::NotSent => None,
        }
    }

    fn is_answered(self) -> bool {
        matches!(self, Self::Answered(_))
    }
}

/// Adds the newest sample at the front.
fn push<T>(window: &mut VecDeque<T>, sample: T) {
    window.truncate(WINDOW - 1);
    window.push_front(sample);
}

/// The time that `count` of `times` reach, or all if they are fewer.
fn reached_by(count: usize, times: impl Iterator<Item = Duration>) -> Option<Duration> {
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    times.get(times.len().saturating_sub(count)).copied()
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Standing {
    Trusted,
    #[default]
    Unclear,
    Suspected,
}

#[derive(Default)]
struct Peer {
    pings: VecDeque<PingOutcome>,
    lag: Duration,
    standing: Standing,
}

impl Peer {
    fn times(&self) -> impl Iterator<Item = Duration> {
        self.pings.iter().filter_map(|ping| ping.time())
    }

    fn judge(&self, heartbeat_timeout: Duration, own_lag: Duration) -> Standing {
        let limit = heartbeat_timeout.min(self.times().min().unwrap_or_default() + RETRANSMISSION);
        let is_late = |ping: &&PingOutcome| {
            ping.time().is_some_and(|time| {
                (time >= limit || !ping.is_answered()) && time > own_lag + self.lag
            })
        };
        let late_among = |newest| self.pings.iter().take(newest).filter(is_late).count();
        match late_among(WINDOW) {
            0 | 1 if self.pings.front().is_some_and(|ping| ping.is_answered()) => Standing::Trusted,
            LATE_SAMPLES.. if late_among(LINK_SAMPLES) > 0 => Standing::Suspected,
            _ => Standing::Unclear,
        }
    }

    fn best_round_trip(&self) -> Option<Duration> {
        self.pings.iter().filter(|ping| ping.is_answered()).filter_map(|ping| ping.time()).min()
    }

    fn round_trip(&self) -> Option<Duration> {
        self.pings.iter().take(LINK_SAMPLES).find(|ping| ping.is_answered())?;
        // The figure of a suspect shows its late answers, even if most come in time.
        let count = if self.standing == Standing::Suspected { LATE_SAMPLES } else { LINK_SAMPLES };
        reached_by(count, self.times())
    }
}

#[derive(Default)]
struct State {
    peers: BTreeMap<NodeId, Peer>,
    timer_delays: VecDeque<Duration>,
    syncs: VecDeque<Duration>,
}

impl State {
    fn lag(&self) -> Duration {
        self.timer_delays.iter().sum::<Duration>() / WINDOW as u32 * WAITS_PER_PING
    }

    fn is(&self, peer: NodeId, standing: Standing) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.standing == standing)
    }
}

/// What one process knows about the speed of its peers and of its disk. All of its groups share it.
pub struct FailureDetector {
    me: NodeId,
    heartbeat_timeout: Duration,
    state: Mutex<State>,
}

impl FailureDetector {
    /// The detector of the process `me`, whose groups have this stored `timing`.
    pub fn new(me: NodeId, timing: RaftTiming) -> Self {
        Self { me, heartbeat_timeout: timing.heartbeat_timeout(), state: Mutex::default() }
    }

    /// Notes a ping to `peer`, with the [`HealthReport::lag`] in its answer.
    pub fn note_ping(&self, peer: NodeId, outcome: PingOutcome, lag: Option<Duration>) {
        let mut state = self.state.lock();
        let own_lag = state.lag();
        let peer = state.peers.entry(peer).or_default();
        push(&mut peer.pings, outcome);
        peer.lag = lag.unwrap_or(peer.lag);
        peer.standing = peer.judge(self.heartbeat_timeout, own_lag);
    }

    /// Forgets the peers for which `keep` is false, because they have restarted or left.
    pub fn retain(&self, keep: impl Fn(NodeId) -> bool) {
        self.state.lock().peers.retain(|peer, _| keep(*peer));
    }

    /// Whether the answers of `peer` are often too late.
    pub fn suspects(&self, peer: NodeId) -> bool {
        self.state.lock().is(peer, Standing::Suspected)
    }

    /// Whether this process and the peers that it trusts are a majority. Otherwise a fault may be here, or everywhere.
    pub fn trusts_most(&self) -> bool {
        let peers = &self.state.lock().peers;
        peers.values().filter(|peer| peer.standing == Standing::Trusted).count() * 2 >= peers.len()
    }

    /// Whether `peer` answers in time, or is this process.
    pub fn trusts(&self, peer: NodeId) -> bool {
        peer == self.me || self.state.lock().is(peer, Standing::Trusted)
    }

    /// The mean round trip of the last pings to `peer`; `None` if the newest one got no answer.
    pub fn recent_round_trip(&self, peer: NodeId) -> Option<Duration> {
        let state = self.state.lock();
        let peer = state.peers.get(&peer)?;
        peer.pings.front().filter(|ping| ping.is_answered())?;
        let times = || peer.times().take(RECENT_SAMPLES);
        Some(times().sum::<Duration>() / times().count() as u32)
    }

    /// See [`HealthReport::lag`].
    pub fn lag(&self) -> Duration {
        self.state.lock().lag()
    }

    /// The time of a round of replication that waits in no queue: the best round trip to a majority, and the best sync.
    pub fn unloaded_round(&self) -> Duration {
        let state = self.state.lock();
        let trips: Vec<_> = state.peers.values().filter_map(Peer::best_round_trip).collect();
        let trip = reached_by(trips.len() / 2 + 1, trips.into_iter());
        trip.unwrap_or_default() + state.syncs.iter().min().copied().unwrap_or_default()
    }

    /// The best recent round trip to a majority of `voters`; `None` if too few of them have answered.
    pub fn quorum_round_trip(&self, voters: impl Iterator<Item = NodeId>) -> Option<Duration> {
        let state = self.state.lock();
        let best = |voter: NodeId| match voter == self.me {
            true => Some(Duration::ZERO),
            false => state.peers.get(&voter).and_then(Peer::best_round_trip),
        };
        let mut trips: Vec<_> = voters.map(best).collect();
        trips.sort_unstable_by_key(|trip| trip.unwrap_or(Duration::MAX));
        trips.get(trips.len() / 2).copied().flatten()
    }

    /// The figures of the last seconds. Of too many links it has those to the next ids, so that every process is in some report.
    pub fn report(&self) -> HealthReport {
        let state = self.state.lock();
        let peers = state.peers.range(self.me..).chain(state.peers.range(..self.me));
        let links = peers.filter_map(|(id, peer)| {
            let round_trip = peer.round_trip();
            (round_trip.is_some() || peer.pings.len() >= LINK_SAMPLES).then_some((*id, round_trip))
        });
        HealthReport {
            links: links.take(LINKS_MAX).collect(),
            suspects: state
                .peers
                .keys()
                .copied()
                .filter(|id| state.is(*id, Standing::Suspected))
                .collect(),
            sync: reached_by(DISK_SAMPLES, state.syncs.iter().copied()).unwrap_or_default(),
            lag: state.lag(),
        }
    }

    fn note_own(&self, timer_delay: Duration, sync: Duration) {
        let mut state = self.state.lock();
        push(&mut state.timer_delays, timer_delay.saturating_sub(TIMER_RESOLUTION));
        push(&mut state.syncs, sync);
    }

    /// Measures this process and the disk of `log`, until dropped.
    pub async fn measure(&self, log: Arc<dyn LogEngine>) {
        let probe = DiskProbe::new(log.clone());
        let (mut probing, mut synced) = (FuturesUnordered::new(), 0);
        loop {
            let due = Instant::now() + SAMPLE_INTERVAL;
            let _ = tokio::time::timeout_at(due, probing.next()).await;
            sleep_until(due).await;
            self.note_own(due.elapsed(), log.last_sync().max(log.waiting()));
            let is_idle = std::mem::replace(&mut synced, log.synced_group()) == synced
                && log.waiting().is_zero();
            if is_idle && log.last_sync() > SYNC_FAST && probing.is_empty() {
                probing.push(probe.is_responding());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PingOutcome::{Answered, NotSent, TimedOut};
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const PEER: NodeId = NodeId(2);

    /// After a window in which `PEER` and a third process have repeated these pings.
    fn detector(of_peer: &[PingOutcome], lag: Duration, of_third: PingOutcome) -> FailureDetector {
        let detector = FailureDetector::new(NodeId(1), RaftTiming::FAST);
        for outcome in of_peer.iter().cycle().take(WINDOW) {
            detector.note_ping(PEER, *outcome, Some(lag));
            detector.note_ping(NodeId(3), of_third, None);
        }
        detector
    }

    #[test]
    fn only_a_peer_that_is_too_late_or_loses_packets_is_suspected() {
        let suspects = |pings: &[_]| detector(pings, Duration::ZERO, Answered(MS)).suspects(PEER);
        assert!(suspects(&[TimedOut(MS * 500)]));
        assert!(suspects(&[Answered(MS), Answered(MS), Answered(MS * 205)]));
        assert!(!suspects(&[Answered(MS * 300)]), "it is far away, but can hold a lease");
        assert!(!suspects(&[NotSent]));
    }

    #[test]
    fn busy_peer_is_not_suspected_and_slow_peers_are_no_majority() {
        assert!(
            !detector(&[Answered(MS), Answered(MS * 300)], MS * 400, Answered(MS)).suspects(PEER)
        );
        assert!(!detector(&[TimedOut(MS * 500)], Duration::ZERO, TimedOut(MS * 500)).trusts_most());
    }

    #[test]
    fn quorum_is_as_far_as_the_best_ping_of_its_last_voter() {
        let detector = detector(&[Answered(MS * 20), Answered(MS * 90)], MS, Answered(MS * 50));
        let trip = |voters: &[u64]| detector.quorum_round_trip(voters.iter().copied().map(NodeId));
        assert_eq!(trip(&[1]), Some(Duration::ZERO));
        assert_eq!(trip(&[1, 2, 3]), Some(MS * 20));
        assert_eq!(trip(&[1, 3, 4]), Some(MS * 50));
        assert_eq!(trip(&[1, 2, 4, 5, 6]), None);
    }

    #[test]
    fn report_ignores_short_disturbances() {
        let detector = detector(&[Answered(MS)], Duration::ZERO, NotSent);
        (0..WINDOW).for_each(|_| detector.note_own(MS, MS));
        let after = |samples| {
            for _ in 0..samples {
                detector.note_ping(PEER, Answered(MS * 100), None);
                detector.note_own(MS, MS * 400);
            }
            let HealthReport { links, sync, .. } = detector.report();
            (links[&PEER], links[&NodeId(3)], sync)
        };
        assert_eq!(after(4), (Some(MS), None, MS));
        assert_eq!(after(12), (Some(MS * 100), None, MS * 400));
    }
}
