//! Which followers get their entries at once (ADR 0050).
//!
//! A commit needs only a quorum. The other followers are *lazy*: they get the entries of all ranges at the ticks of one clock, in one
//! message and with one sync. To Raft that is a delay in the network, so a wrong choice costs at most the time of a tick.

use isotherm_types::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The time between two messages to a lazy follower. Elections allow for as much (`LEASE_SKEW`).
const TICK: Duration = Duration::from_millis(20);
/// No response is late before this time.
const PATIENCE_MIN: Duration = Duration::from_millis(3);

/// Smoothed as in TCP (RFC 6298).
#[derive(Debug, Clone, Copy)]
struct RoundTrip {
    mean: Duration,
    deviation: Duration,
}

/// How fast the other nodes acknowledge entries. All groups of a node share it, so that they choose alike and share messages.
pub struct PeerTimes {
    origin: Instant,
    tick: Duration,
    round_trips: Mutex<BTreeMap<NodeId, RoundTrip>>,
}

impl Default for PeerTimes {
    fn default() -> Self {
        Self::with_tick(TICK)
    }
}

impl PeerTimes {
    pub(super) fn with_tick(tick: Duration) -> Self {
        Self { origin: Instant::now(), tick, round_trips: Mutex::default() }
    }

    pub(super) fn note(&self, node: NodeId, took: Duration) {
        let mut all = self.round_trips.lock();
        let known = all.entry(node).or_insert(RoundTrip { mean: took, deviation: took / 2 });
        known.deviation = (known.deviation * 15 + known.mean.abs_diff(took)) / 16;
        known.mean = (known.mean * 15 + took) / 16;
    }

    /// The time after which a response of `node` is late.
    pub(super) fn patience(&self, node: NodeId) -> Duration {
        let known = self.round_trips.lock().get(&node).copied();
        known.map_or(PATIENCE_MIN, |known| known.mean + (known.deviation * 4).max(PATIENCE_MIN))
    }

    pub(super) fn next_tick(&self) -> Instant {
        let ticks = self.origin.elapsed().as_millis() / self.tick.as_millis() + 1;
        self.origin + Duration::from_millis((ticks * self.tick.as_millis()) as u64)
    }
}

/// The lazy followers of one group.
pub(crate) struct Pacing {
    pub(super) times: Arc<PeerTimes>,
    state: Mutex<State>,
    hurried: Notify,
}

#[derive(Default)]
struct State {
    lazy: Vec<NodeId>,
    /// The end of the log at the last choice. A follower that still lacks it does not keep up.
    due_index: Option<u64>,
    /// Number of followers whose response is late.
    late: usize,
}

/// While it exists, no follower of the group is lazy.
pub(super) struct Late(Arc<Pacing>);

impl Drop for Late {
    fn drop(&mut self) {
        self.0.state.lock().late -= 1;
    }
}

impl Pacing {
    pub(super) fn new(times: Arc<PeerTimes>) -> Arc<Self> {
        Arc::new(Self { times, state: Mutex::default(), hurried: Notify::new() })
    }

    /// Makes the slower half of the voting `followers` lazy, if all keep up. Each comes with its last acknowledged index.
    pub(crate) fn choose(&self, mut followers: Vec<(NodeId, u64)>, last_index: u64) {
        {
            let times = self.times.round_trips.lock();
            followers.sort_by_key(|(node, _)| times.get(node).map(|known| known.mean));
        }
        let mut state = self.state.lock();
        let due = state.due_index.replace(last_index);
        state.lazy.clear();
        if due.is_some_and(|due| followers.iter().all(|(_, index)| *index >= due)) {
            let spare = &followers[followers.len().div_ceil(2)..];
            state.lazy.extend(spare.iter().map(|(node, _)| *node));
        }
        drop(state);
        self.hurried.notify_waiters();
    }

    /// Has all followers get their entries at once, until the choice after the next.
    pub(crate) fn hurry(&self) {
        let mut state = self.state.lock();
        state.lazy.clear();
        state.due_index = None;
        drop(state);
        self.hurried.notify_waiters();
    }

    pub(super) fn note_late(self: &Arc<Self>) -> Late {
        self.state.lock().late += 1;
        self.hurried.notify_waiters();
        Late(self.clone())
    }

    pub(super) fn is_lazy(&self, node: NodeId) -> bool {
        let state = self.state.lock();
        state.late == 0 && state.lazy.contains(&node)
    }

    /// Whether commits wait for `node`, because another follower is lazy.
    pub(super) fn relies_on(&self, node: NodeId) -> bool {
        let state = self.state.lock();
        !state.lazy.is_empty() && !state.lazy.contains(&node)
    }

    /// Waits until `tick`, or until `node` is not lazy any more.
    pub(super) async fn rest(&self, node: NodeId, tick: Instant) {
        loop {
            let hurried = self.hurried.notified();
            if !self.is_lazy(node) || timeout_at(tick, hurried).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lazy ones among followers with these indexes, of a log that ends at 9. Those with lower ids are slower.
    fn lazy_among(indexes: &[u64]) -> Vec<u64> {
        let pacing = Pacing::new(Arc::default());
        let followers: Vec<_> = (1..).map(NodeId).zip(indexes.iter().copied()).collect();
        for (node, _) in &followers {
            pacing.times.note(*node, Duration::from_millis(10 - node.get()));
        }
        pacing.choose(followers.clone(), 9);
        pacing.choose(followers, 9);
        (1..=4).filter(|node| pacing.is_lazy(NodeId(*node))).collect()
    }

    #[test]
    fn only_the_slowest_followers_beyond_a_healthy_quorum_are_lazy() {
        assert!(lazy_among(&[9]).is_empty());
        assert_eq!(lazy_among(&[9, 9]), [1]);
        assert_eq!(lazy_among(&[9, 9, 9]), [1]);
        assert_eq!(lazy_among(&[9, 9, 9, 9]), [1, 2]);
        assert!(lazy_among(&[9, 8]).is_empty());
    }
}
