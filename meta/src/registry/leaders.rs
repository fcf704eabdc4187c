//! The leaders of ranges, and ranges that have problems with theirs.

use isotherm_types::{NodeId, RangeEpoch, RangeId, ReplicaId};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A range without a leader for this long is unavailable, even if it has a live quorum: an election takes
/// a second or two.
const LEADERLESS_AFTER: Duration = Duration::from_secs(5);
/// A replica on a live node that does not respond to its leader is a problem only after this time: nodes
/// start the children of a split one after the other.
pub(super) const REPLICA_GRACE: Duration = Duration::from_secs(10);

/// A new leader has heard of all followers that keep up, and has reported that, after this time.
pub(super) const ESTABLISHED_AFTER: Duration = Duration::from_secs(3);

/// A report of the leader of a range.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderReport {
    pub node: NodeId,
    pub term: u64,
    /// The leading replica. One term may have several leaders, each with a higher replica id than the one
    /// before.
    pub replica: ReplicaId,
    /// The replicas that respond to the leader.
    pub live: Vec<ReplicaId>,
    /// The live voters that need a snapshot or many entries.
    pub catching_up: Vec<ReplicaId>,
    pub size_bytes: u64,
    /// The part of it that older versions take.
    pub history_bytes: u64,
    /// The leader is not new, although this is its first report.
    pub is_established: bool,
    /// If the range is frozen for a merge: the range that may absorb it, and at which epoch.
    pub frozen_into: Option<(RangeId, RangeEpoch)>,
}

impl LeaderReport {
    /// Sort key for the order of the leaders of a range.
    fn order_key(&self) -> (u64, ReplicaId) {
        (self.term, self.replica)
    }
}

/// The leaders that nodes reported to one leader of the meta service.
#[derive(Debug)]
pub struct Leaders {
    by_range: HashMap<RangeId, LeaderReport>,
    /// Ranges whose leader was first reported less than [`ESTABLISHED_AFTER`] ago; with the first update since.
    new_leaders: HashMap<RangeId, Option<Instant>>,
    /// Ranges without a leader, and since when.
    leaderless: HashMap<RangeId, Instant>,
    /// Ranges with a replica on a live node that does not respond to its leader, and since when.
    silent_replicas: HashMap<RangeId, Instant>,
    /// When `leaderless` and `silent_replicas` were last updated.
    updated: Instant,
}

/// Updates `since` to contain exactly the ranges in `current`, with the time at which each was added.
fn track(
    since: &mut HashMap<RangeId, Instant>,
    current: impl Iterator<Item = RangeId>,
    now: Instant,
) {
    let mut before = std::mem::take(since);
    *since = current.map(|id| (id, before.remove(&id).unwrap_or(now))).collect();
}

impl Leaders {
    pub fn new(now: Instant) -> Self {
        Self {
            by_range: HashMap::new(),
            new_leaders: HashMap::new(),
            leaderless: HashMap::new(),
            silent_replicas: HashMap::new(),
            updated: now,
        }
    }

    /// Notes the report of `node` on one range; `led`: the node leads it.
    pub fn report(&mut self, node: NodeId, range: RangeId, term: u64, led: Option<LeaderReport>) {
        let known = self.by_range.get(&range);
        match led {
            Some(report) if known.is_none_or(|known| known.order_key() <= report.order_key()) => {
                if !report.is_established
                    && known.is_none_or(|known| known.order_key() != report.order_key())
                {
                    self.new_leaders.insert(range, None);
                }
                self.by_range.insert(range, report);
            }
            // The node stepped down. The leader of a newer term will report itself.
            None if known.is_some_and(|known| known.node == node && known.term <= term) => {
                self.by_range.remove(&range);
            }
            _ => {}
        }
    }

    /// Notes that `node` restarts: it leads nothing until it reports it.
    pub fn forget_node(&mut self, node: NodeId) {
        self.by_range.retain(|_, leader| leader.node != node);
    }

    /// The last known leader of `range`. Its node may be down.
    pub fn of(&self, range: RangeId) -> Option<&LeaderReport> {
        self.by_range.get(&range)
    }

    /// Number of ranges whose leader is known.
    pub fn len(&self) -> usize {
        self.by_range.len()
    }

    pub fn retain(&mut self, keeps: impl Fn(RangeId) -> bool) {
        self.by_range.retain(|range, _| keeps(*range));
    }

    /// Updates since when ranges have had problems. `leaderless`: all ranges without a leader.
    /// `silent_replicas`: all ranges with a replica on a live node that does not respond to its leader.
    pub fn update_problems(
        &mut self,
        leaderless: impl Iterator<Item = RangeId>,
        silent_replicas: impl Iterator<Item = RangeId>,
        now: Instant,
    ) {
        track(&mut self.leaderless, leaderless, now);
        track(&mut self.silent_replicas, silent_replicas, now);
        self.new_leaders.retain(|_, since| now < *since.get_or_insert(now) + ESTABLISHED_AFTER);
        self.updated = now;
    }

    /// Whether the leader of a range may not have heard of all of its followers yet, as of the last update.
    pub fn is_new(&self, range: RangeId) -> bool {
        self.new_leaders.contains_key(&range)
    }

    /// Whether the replicas of a range have all responded to their leader within [`REPLICA_GRACE`], as of
    /// the last update.
    pub fn is_in_replica_grace(&self, range: RangeId) -> bool {
        let since = self.silent_replicas.get(&range);
        since.is_none_or(|&at| self.updated.saturating_duration_since(at) < REPLICA_GRACE)
    }

    /// Whether a range has had no leader for [`LEADERLESS_AFTER`], as of the last update.
    pub fn is_leaderless(&self, range: RangeId) -> bool {
        let since = self.leaderless.get(&range);
        since.is_some_and(|&at| self.updated.saturating_duration_since(at) >= LEADERLESS_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const R: RangeId = RangeId(5);

    fn led(node: u64, term: u64) -> Option<LeaderReport> {
        let (node, replica) = (NodeId(node), ReplicaId(node));
        Some(LeaderReport { node, term, replica, live: Vec::new(), ..Default::default() })
    }

    #[test]
    fn report_of_the_newest_term_determines_the_leader() {
        let mut leaders = Leaders::new(Instant::now());
        leaders.report(NodeId(1), R, 4, led(1, 4));
        leaders.report(NodeId(2), R, 3, led(2, 3));
        assert_eq!(leaders.of(R).map(|l| l.node), Some(NodeId(1)));
        leaders.report(NodeId(2), R, 5, led(2, 5));
        assert_eq!(leaders.of(R).map(|l| l.node), Some(NodeId(2)));
        leaders.report(NodeId(1), R, 5, led(1, 5));
        assert_eq!(leaders.of(R).map(|l| l.node), Some(NodeId(2)));
        leaders.report(NodeId(1), R, 5, None);
        assert_eq!(leaders.of(R).map(|l| l.node), Some(NodeId(2)));
        leaders.report(NodeId(2), R, 6, None);
        assert_eq!(leaders.of(R), None);
    }
}
