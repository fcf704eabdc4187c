//! The node to which the next request for a range is sent.

use isotherm_types::{NodeId, RangeDescriptor, fault};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// After this time with refusals or abandoned requests, and without a success, another replica is asked for the leader.
const REFUSALS_MAX: Duration = Duration::from_millis(500);

/// The cached descriptor and leader of one range.
#[derive(Debug)]
pub(crate) struct Route {
    pub descriptor: RangeDescriptor,
    /// The last known leader; 0: unknown.
    leader: AtomicU64,
    /// Index of the replica to try next while the leader is unknown.
    turn: AtomicUsize,
    /// The node that last gave no response; 0: none. Its turn is skipped until another one has responded, which holds
    /// requests during an election.
    silent: AtomicU64,
    /// The node that refused last, and the time of its first refusal since the last success.
    refused_since: Mutex<Option<(NodeId, Instant)>>,
    /// The number of successes.
    served: AtomicU64,
}

/// The moment at which a request for a range began.
#[derive(Clone, Copy)]
pub(crate) struct Begun {
    at: Instant,
    served: u64,
}

impl Route {
    /// A route to `leader`; 0: unknown.
    pub fn new(descriptor: RangeDescriptor, leader: NodeId) -> Self {
        let (leader, turn) = (leader.get().into(), fastrand::usize(..64).into());
        Self {
            descriptor,
            leader,
            turn,
            silent: AtomicU64::new(0),
            refused_since: Mutex::default(),
            served: AtomicU64::new(0),
        }
    }

    /// The last known leader; 0: unknown.
    pub fn leader(&self) -> NodeId {
        NodeId(self.leader.load(Ordering::Relaxed))
    }

    /// The node for the next request: the leader, or the replicas in turn while it is unknown.
    pub fn target(&self) -> NodeId {
        match self.leader.load(Ordering::Relaxed) {
            0 => match self.next_in_turn() {
                node if node.get() == self.silent.load(Ordering::Relaxed) => self.next_in_turn(),
                node => node,
            },
            leader => NodeId(leader),
        }
    }

    fn next_in_turn(&self) -> NodeId {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let replicas = &self.descriptor.replicas;
        replicas.get(turn % replicas.len().max(1)).map_or(NodeId(0), |r| r.node)
    }

    /// Records that `node` could not be reached, or did not respond.
    pub fn no_response_from(&self, node: NodeId) {
        self.silent.store(node.get(), Ordering::Relaxed);
        self.forget_leader(node);
    }

    /// Records that `node` is not the leader, and the new leader if the node returned one. Returns whether a
    /// new leader is known, so that the request can be repeated at once.
    pub fn not_led_by(&self, node: NodeId, leader: Option<NodeId>) -> bool {
        self.silent.store(0, Ordering::Relaxed);
        match leader.filter(|l| *l != node) {
            Some(leader) => {
                self.leader.store(leader.get(), Ordering::Relaxed);
                true
            }
            None => {
                self.forget_leader(node);
                false
            }
        }
    }

    /// Forgets `node` if it is the known leader. All other replicas are tried before it.
    fn forget_leader(&self, node: NodeId) {
        let forgotten =
            self.leader.compare_exchange(node.get(), 0, Ordering::Relaxed, Ordering::Relaxed);
        if forgotten.is_ok()
            && let Some(at) = self.descriptor.replicas.iter().position(|r| r.node == node)
        {
            self.turn.store(at + 1, Ordering::Relaxed);
        }
    }

    /// Records that `node` failed a request without naming another leader. A leader that is cut off from its cluster does
    /// so for as long as the partition lasts, because it does not learn of its successor.
    pub fn refused_by(&self, node: NodeId, now: Instant) {
        self.silent.store(0, Ordering::Relaxed);
        if self.has_failed_for_long(node, now, now) && !fault!(KeepRefusingLeaders) {
            self.forget_leader(node);
        }
    }

    /// Notes the beginning of a request, for [`Self::abandoned`].
    pub fn begin(&self, at: Instant) -> Begun {
        Begun { at, served: self.served.load(Ordering::Relaxed) }
    }

    /// Records that a caller stopped waiting for `node`. That counts like a refusal, unless other requests were served meanwhile.
    /// Returns whether the node is given up.
    pub fn abandoned(&self, node: NodeId, begun: Begun, now: Instant) -> bool {
        let is_silent = self.served.load(Ordering::Relaxed) == begun.served
            && self.has_failed_for_long(node, begun.at, now);
        if is_silent {
            self.no_response_from(node);
        }
        is_silent
    }

    /// Records a failure that `began` then. Returns whether `node` has used up its time, which then begins anew.
    fn has_failed_for_long(&self, node: NodeId, began: Instant, now: Instant) -> bool {
        let mut since = self.refused_since.lock();
        let first =
            since.filter(|(last, _)| *last == node).map_or(began, |(_, first)| first.min(began));
        let is_too_long = now.saturating_duration_since(first) >= REFUSALS_MAX;
        *since = (!is_too_long).then_some((node, first));
        is_too_long
    }

    /// Records that `node` served a request.
    pub fn served_by(&self, node: NodeId) {
        *self.refused_since.lock() = None;
        self.served.fetch_add(1, Ordering::Relaxed);
        self.led_by(node);
    }

    /// Records that `node` is the leader.
    pub fn led_by(&self, node: NodeId) {
        if self.leader.load(Ordering::Relaxed) != node.get() {
            self.leader.store(node.get(), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::{KeyRange, RangeId};

    #[test]
    fn silent_node_is_skipped_until_another_one_responds() {
        let nodes = [1, 2, 3].map(NodeId);
        let route =
            Route::new(RangeDescriptor::first(RangeId(1), KeyRange::all(), &nodes), nodes[0]);
        route.no_response_from(nodes[0]);
        assert_eq!([(); 4].map(|()| route.target().get()), [2, 3, 2, 3]);
        route.not_led_by(nodes[1], None);
        assert_eq!(route.target(), nodes[0]);
    }

    #[test]
    fn leader_is_forgotten_only_if_it_refuses_everything() {
        let (nodes, start) = ([1, 2, 3].map(NodeId), Instant::now());
        let route =
            Route::new(RangeDescriptor::first(RangeId(1), KeyRange::all(), &nodes), nodes[1]);
        route.refused_by(nodes[1], start);
        route.served_by(nodes[1]);
        route.refused_by(nodes[1], start + REFUSALS_MAX);
        assert_eq!(route.target(), nodes[1], "an overloaded leader serves some requests");
        route.refused_by(nodes[1], start + REFUSALS_MAX * 2);
        assert_eq!([(); 3].map(|()| route.target()), [nodes[2], nodes[0], nodes[1]]);
    }
}
