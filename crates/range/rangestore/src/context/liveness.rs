//! Liveness of the other nodes: one small request per pair of nodes replaces the heartbeats of sleeping
//! groups.
//!
//! A node pings every node that shares a range with it, and some more; a response shows that both directions
//! work. For a sleeping follower the ping replaces the heartbeats of its leader; for a sleeping leader the
//! response replaces those of the followers. Pings take the same path as these heartbeats: a node that is
//! stopped, paused or cut off fails both in the same way, even if its connections look intact.
//!
//! To ensure correctness: pings neither grant nor extend a lease. A wrong result causes an unnecessary
//! election or delays one.

use super::Payload;
use isotherm_proto::{ConvertError, internal as pb};
use isotherm_types::{NodeId, RaftTiming};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Upper limit of the silence timeout: a cluster with long election timeouts must still detect a failed node
/// within seconds.
const SILENCE_MAX: Duration = Duration::from_millis(1500);
const INTERVAL_MAX: Duration = Duration::from_millis(400);

/// Ping between nodes, and the response to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ping {
    /// Identifies the start of the sender's store: it changes with every restart.
    pub boot: u64,
    /// The sender's `HealthReport::lag`. The older form of the payload lacks it.
    #[serde(skip)]
    pub lag_us: u32,
}

impl Payload for Ping {
    type Message = pb::StorePing;

    fn to_message(&self) -> pb::StorePing {
        pb::StorePing { boot: self.boot, lag_us: self.lag_us }
    }

    fn from_message(pb::StorePing { boot, lag_us }: pb::StorePing) -> Result<Self, ConvertError> {
        // 0 would look like a restart.
        if boot == 0 { Err(ConvertError::Missing("boot")) } else { Ok(Self { boot, lag_us }) }
    }
}

/// A change of a node's liveness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LivenessChange {
    /// The node sends no pings any more: its leaders are considered failed.
    Silent(NodeId),
    /// The node does not respond any more.
    Lost(NodeId),
    /// The node responds again.
    Returned(NodeId),
    /// The node was restarted: it leads none of its former groups and knows no leaders.
    Restarted(NodeId),
}

#[derive(Debug)]
struct Peer {
    /// Whether this node pings it.
    is_watched: bool,
    /// When its last ping arrived; `None` if it never sent one.
    pinged_at: Option<Instant>,
    /// When it last responded, or was first pinged.
    responded_at: Instant,
    has_responded: bool,
    /// The last `boot` that it reported; 0: none.
    boot: u64,
    is_silent: bool,
    is_lost: bool,
    /// It was restarted since the last check.
    has_restarted: bool,
}

impl Peer {
    fn new(now: Instant) -> Self {
        Self {
            is_watched: false,
            pinged_at: None,
            responded_at: now,
            has_responded: false,
            boot: 0,
            is_silent: false,
            is_lost: false,
            has_restarted: false,
        }
    }

    fn note_boot(&mut self, boot: u64) {
        self.has_restarted |= self.boot != 0 && self.boot != boot;
        self.boot = boot;
    }
}

/// Liveness of the other nodes, as seen by one store.
#[derive(Debug)]
pub struct StoreLiveness {
    /// Identifies this start of the store.
    boot: u64,
    silence: Duration,
    interval: Duration,
    peers: Mutex<HashMap<NodeId, Peer>>,
    changes: AtomicU64,
}

impl StoreLiveness {
    /// The liveness of other nodes, none of which is known yet.
    pub fn new(timing: RaftTiming) -> Self {
        let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let silence = Duration::from_millis(timing.election_max_ms).min(SILENCE_MAX);
        Self {
            boot: since_epoch.map_or(1, |d| d.as_nanos() as u64),
            silence,
            interval: Duration::from_millis(timing.heartbeat_ms).min(INTERVAL_MAX),
            peers: Mutex::default(),
            changes: AtomicU64::new(0),
        }
    }

    /// Time between two pings.
    pub fn interval(&self) -> Duration {
        self.interval
    }

    /// A node that sent no ping for this time is silent: one election timeout.
    pub fn silence(&self) -> Duration {
        self.silence
    }

    /// A node that did not respond for this time is lost.
    fn response_timeout(&self) -> Duration {
        self.silence * 2
    }

    /// The ping that this store sends.
    pub fn ping(&self) -> Ping {
        Ping { boot: self.boot, lag_us: 0 }
    }

    /// Number of times that the liveness of a node changed.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    /// Starts to ping `node`.
    pub fn watch(&self, node: NodeId, now: Instant) {
        let mut peers = self.peers.lock();
        let peer = peers.entry(node).or_insert_with(|| Peer::new(now));
        if !peer.is_watched {
            peer.is_watched = true;
            peer.responded_at = now;
        }
    }

    /// The nodes that this store pings.
    pub fn watched(&self) -> Vec<NodeId> {
        self.peers.lock().iter().filter(|(_, p)| p.is_watched).map(|(node, _)| *node).collect()
    }

    /// Records a ping of `node`.
    pub fn record_ping(&self, node: NodeId, ping: Ping, now: Instant) {
        let mut peers = self.peers.lock();
        let peer = peers.entry(node).or_insert_with(|| Peer::new(now));
        peer.pinged_at = Some(now);
        peer.note_boot(ping.boot);
    }

    /// Records a response of `node`.
    pub fn record_response(&self, node: NodeId, pong: Ping, now: Instant) {
        let mut peers = self.peers.lock();
        let Some(peer) = peers.get_mut(&node) else { return };
        (peer.responded_at, peer.has_responded) = (now, true);
        peer.note_boot(pong.boot);
    }

    /// Whether `node` sent a ping so recently that its leaders are not considered failed.
    pub fn sends_pings(&self, node: NodeId, now: Instant) -> bool {
        self.sends_pings_until(node).is_some_and(|until| now < until)
    }

    /// When [`Self::sends_pings`] ends without a further ping; `None` if `node` never sent one.
    pub fn sends_pings_until(&self, node: NodeId) -> Option<Instant> {
        let pinged_at = self.peers.lock().get(&node)?.pinged_at?;
        Some(pinged_at + self.silence * 2 / 3)
    }

    /// Whether `node` responds to pings.
    pub fn is_responding(&self, node: NodeId) -> bool {
        let peers = self.peers.lock();
        peers.get(&node).is_some_and(|p| p.is_watched && p.has_responded && !p.is_lost)
    }

    /// Whether `node` has not responded to pings for a long time.
    pub fn is_lost(&self, node: NodeId) -> bool {
        self.peers.lock().get(&node).is_some_and(|p| p.is_watched && p.is_lost)
    }

    /// The nodes that send no pings any more.
    pub fn silent(&self) -> Vec<NodeId> {
        self.peers.lock().iter().filter(|(_, p)| p.is_silent).map(|(node, _)| *node).collect()
    }

    /// Restarts all timeouts. Called after this process was paused: the others may have sent pings in that
    /// time.
    pub fn restart_timeouts(&self, now: Instant) {
        for peer in self.peers.lock().values_mut() {
            if !peer.is_silent {
                peer.pinged_at = peer.pinged_at.map(|_| now);
            }
            if !peer.is_lost {
                peer.responded_at = now;
            }
        }
    }

    /// Evaluates the timeouts and returns the changes since the last call.
    pub fn check(&self, now: Instant) -> Vec<LivenessChange> {
        let mut changes = Vec::new();
        for (node, peer) in self.peers.lock().iter_mut() {
            let within = |at: Instant, limit| now.saturating_duration_since(at) < limit;
            let restarted = std::mem::take(&mut peer.has_restarted);
            let silent = peer.pinged_at.is_some_and(|at| !within(at, self.silence));
            if silent && !peer.is_silent {
                changes.push(LivenessChange::Silent(*node));
            }
            peer.is_silent = silent;
            let lost = peer.is_watched && !within(peer.responded_at, self.response_timeout());
            if lost && !peer.is_lost {
                changes.push(LivenessChange::Lost(*node));
            } else if peer.is_lost && !lost && !restarted {
                changes.push(LivenessChange::Returned(*node));
            }
            if restarted {
                changes.push(LivenessChange::Restarted(*node));
            }
            peer.is_lost = lost;
        }
        if !changes.is_empty() {
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const N: NodeId = NodeId(2);
    const BOOT: Ping = Ping { boot: 5, lag_us: 0 };

    fn liveness() -> (StoreLiveness, Instant) {
        let timing = RaftTiming { heartbeat_ms: 100, election_min_ms: 400, election_max_ms: 700 };
        (StoreLiveness::new(timing), Instant::now())
    }

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn node_without_pings_is_silent_after_one_election_timeout() {
        let (liveness, start) = liveness();
        assert_eq!(liveness.check(start + ms(9000)), [], "an unknown node is reported");
        liveness.record_ping(N, BOOT, start);
        assert!(liveness.sends_pings(N, start + ms(400)));
        assert!(
            !liveness.sends_pings(N, start + ms(500)),
            "sends_pings must end before the silence timeout"
        );
        assert_eq!(liveness.check(start + ms(699)), []);
        assert_eq!(liveness.check(start + ms(700)), [LivenessChange::Silent(N)]);
        assert_eq!(liveness.silent(), [N]);
        assert_eq!(liveness.check(start + ms(800)), [], "reported twice");
        liveness.record_ping(N, BOOT, start + ms(900));
        assert_eq!(liveness.check(start + ms(900)), []);
        assert_eq!(liveness.silent(), []);
    }

    #[test]
    fn node_without_responses_is_lost_until_it_responds() {
        let (liveness, start) = liveness();
        liveness.watch(N, start);
        assert!(!liveness.is_responding(N), "it has not responded yet");
        liveness.record_response(N, BOOT, start);
        assert!(liveness.is_responding(N));
        assert_eq!(liveness.check(start + ms(1400)), [LivenessChange::Lost(N)]);
        assert!(liveness.is_lost(N) && !liveness.is_responding(N));
        liveness.record_response(N, BOOT, start + ms(2000));
        assert_eq!(liveness.check(start + ms(2000)), [LivenessChange::Returned(N)]);
        assert!(liveness.is_responding(N));
    }

    #[test]
    fn changed_boot_id_is_reported_as_restart() {
        let (liveness, start) = liveness();
        liveness.watch(N, start);
        liveness.record_ping(N, BOOT, start);
        liveness.record_response(N, BOOT, start);
        assert_eq!(liveness.check(start), []);
        liveness.record_ping(N, Ping { boot: 6, lag_us: 0 }, start + ms(100));
        let changes = liveness.check(start + ms(100));
        assert_eq!(changes, [LivenessChange::Restarted(N)]);
        assert_eq!(liveness.check(start + ms(100)), []);
    }

    #[test]
    fn restarted_timeouts_report_no_node_early() {
        let (liveness, start) = liveness();
        liveness.watch(N, start);
        liveness.record_ping(N, BOOT, start);
        liveness.record_response(N, BOOT, start);
        liveness.restart_timeouts(start + ms(5000));
        assert_eq!(liveness.check(start + ms(5000)), []);
        assert_eq!(liveness.check(start + ms(5700)), [LivenessChange::Silent(N)]);
    }
}
