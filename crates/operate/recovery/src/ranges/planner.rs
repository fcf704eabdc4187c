//! Decides which ranges are lost, and which copy continues each of their keys. No I/O, no clock.
//!
//! The map and every copy can be from another time. Successive owners of a key have rising versions, so the version orders
//! copies of different ranges. Copies of one range are ordered by their last log entries, as in an election.

use super::error::RecoveryError;
use super::plan::{DamagedCopy, Piece, Survivor};
use isotherm_types::{
    Key, KeyRange, NodeId, RangeDescriptor, RangeId, RangeMap, ReplicaDescriptor, ReplicaId,
    ReplicaRole, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

/// A replica on a node that responds. The message `ReplicaCopy` describes the fields.
#[derive(Debug, Clone)]
pub(super) struct Replica {
    pub node: NodeId,
    pub id: ReplicaId,
    pub applied: RangeDescriptor,
    pub logged: RangeDescriptor,
    /// Term, leader and index of the last log entry.
    pub last: (u64, u64, u64),
    pub applied_ts: Timestamp,
    pub has_rows: bool,
    pub is_damaged: bool,
    pub voting_disabled: bool,
    pub leads: bool,
    pub interim_from: Option<u64>,
    pub frozen_into: Option<RangeId>,
}

impl Replica {
    /// Whether `other` has a merge of their range that this replica does not apply, however long its log is.
    fn lacks_merge_of(&self, other: &Self) -> bool {
        let (own, other) = (&self.logged, &other.logged);
        own.id == other.id
            && own.epoch.version < other.epoch.version
            && !own.span.covers(&other.span)
    }

    /// Whether it is damaged, and would campaign as an interim leader for `intact`.
    fn can_complete(&self, intact: &Self) -> bool {
        let campaigns = intact.has_rows
            && !intact.voting_disabled
            && intact.logged.voters().any(|voter| voter.id == intact.id);
        campaigns && self.interim_from.is_some_and(|first| first - 1 <= intact.last.2)
    }

    /// Whether it would vote for `candidate`, or follows it already.
    fn supports(&self, candidate: &Self) -> bool {
        let (term, leader, index) = self.last;
        if self.is_damaged && index == 0 {
            // Its state cannot be read, so it was never started.
            false
        } else if candidate.leads {
            // Not by the index: its node can have been asked later.
            (term, leader) <= (candidate.last.0, candidate.last.1)
        } else {
            !self.voting_disabled && self.last <= candidate.last
        }
    }
}

/// What the meta service and the nodes have.
#[derive(Debug, Default)]
pub(super) struct ReplicaInventory {
    pub map: RangeMap,
    pub responding: BTreeSet<NodeId>,
    pub replicas: Vec<Replica>,
}

/// `intact` and `pieces` are in key order, and together have every key once.
#[derive(Debug)]
pub(super) struct Layout {
    pub intact: Vec<RangeDescriptor>,
    pub pieces: Vec<Piece>,
    /// Nodes of lost ranges that do not respond. The meta service need not know them.
    pub absent: BTreeSet<NodeId>,
    /// Damaged replicas that have keys of the pieces.
    pub damaged: BTreeSet<DamagedCopy>,
    /// The highest version of any range.
    pub version: u64,
    /// A member of an intact range that has yet to apply a split, and has the newest copy of keys of the pieces.
    pub lagging: Option<(NodeId, RangeId)>,
}

impl Layout {
    /// Fails while the pieces leave out a copy that can become usable.
    pub fn check_caught_up(&self) -> Result<(), RecoveryError> {
        let Some((node, range)) = self.lagging else { return Ok(()) };
        Err(RecoveryError::Unavailable(format!(
            "the newest copy of some lost keys is in the replica of {range} on node {node}, which has yet to apply a split: try again when it has caught up, or stop that node to give it up with all its copies"
        )))
    }
}

/// What is known about one range.
struct Range<'a> {
    newest: &'a RangeDescriptor,
    replicas: Vec<&'a Replica>,
}

impl Range<'_> {
    fn nodes(&self) -> impl Iterator<Item = NodeId> {
        let logged = self.replicas.iter().flat_map(|replica| &replica.logged.replicas);
        logged.chain(&self.newest.replicas).map(|member| member.node)
    }

    /// Whether a replica with rows can win an election, if need be after an interim leader. `will_start`: whether a missing replica is about to start on a node.
    fn can_elect(&self, will_start: impl Fn(NodeId) -> bool) -> bool {
        let may_campaign = |candidate: &Replica| {
            candidate.has_rows || self.replicas.iter().any(|other| candidate.can_complete(other))
        };
        self.replicas.iter().filter(|candidate| may_campaign(candidate)).any(|candidate| {
            let grants = |voter: &ReplicaDescriptor| match self
                .replicas
                .iter()
                .find(|replica| replica.id == voter.id)
            {
                Some(replica) => replica.supports(candidate),
                None => will_start(voter.node),
            };
            // A joint configuration needs both majorities.
            [ReplicaRole::Incoming, ReplicaRole::Outgoing].into_iter().all(|other| {
                let voters = candidate.logged.voters().filter(|voter| voter.role != other);
                voters.map(|voter| if grants(voter) { 1 } else { -1 }).sum::<i32>() > 0
            })
        })
    }
}

/// The keys from one bound of any descriptor to the next.
#[derive(Default)]
struct Cell<'a> {
    /// The highest version that had these keys.
    version: u64,
    copies: Vec<&'a Replica>,
}

impl Cell<'_> {
    /// A replica in use that has a later version of these keys than all others.
    fn lagging(&self, is_in_use: impl Fn(&Replica) -> bool) -> Option<(NodeId, RangeId)> {
        let newest =
            self.copies.iter().max_by_key(|copy| (copy.logged.epoch.version, !is_in_use(copy)))?;
        is_in_use(newest).then_some((newest.node, newest.logged.id))
    }

    /// Replicas in use are left alone, even if they still have these keys.
    fn survivor(&self, is_in_use: impl Fn(&Replica) -> bool) -> Option<Survivor> {
        let usable = || self.copies.iter().filter(|copy| !is_in_use(copy));
        let (_, range) = usable().map(|copy| (copy.logged.epoch.version, copy.logged.id)).max()?;
        let best = usable()
            .filter(|copy| copy.logged.id == range)
            .filter(|copy| !usable().any(|other| copy.lacks_merge_of(other)))
            .max_by_key(|copy| (copy.last, copy.node))?;
        // Not the time of its last entry: a deposed leader has entries that are later than writes which it lacks.
        let complete_until = Timestamp::from_physical_ms(best.applied_ts.physical_ms());
        Some(Survivor { node: best.node, range, complete_until })
    }
}

fn cells_of(inventory: &ReplicaInventory) -> BTreeMap<Key, Cell<'_>> {
    let mut known: Vec<(&RangeDescriptor, Option<&Replica>)> =
        inventory.map.iter().map(|range| (range, None)).collect();
    for replica in &inventory.replicas {
        known.extend([
            (&replica.applied, None),
            (&replica.logged, replica.has_rows.then_some(replica)),
        ]);
    }
    let bounds =
        known.iter().flat_map(|(range, _)| [range.span.start().clone(), range.span.end().clone()]);
    let mut cells: BTreeMap<Key, Cell<'_>> = bounds.map(|key| (key, Cell::default())).collect();
    for (range, copy) in known {
        let from_start = cells.range_mut(range.span.start().clone()..);
        for (_, cell) in from_start.take_while(|(key, _)| range.span.is_before_end(key)) {
            cell.version = cell.version.max(range.epoch.version);
            cell.copies.extend(copy);
        }
    }
    cells
}

/// All ranges that are not known to be absorbed or replaced.
fn ranges_of<'a>(
    inventory: &'a ReplicaInventory,
    cells: &BTreeMap<Key, Cell<'_>>,
) -> BTreeMap<RangeId, Range<'a>> {
    let mut ranges: BTreeMap<_, _> = inventory
        .map
        .iter()
        .map(|newest| (newest.id, Range { newest, replicas: Vec::new() }))
        .collect();
    for replica in &inventory.replicas {
        let newest = &replica.applied;
        let range =
            ranges.entry(newest.id).or_insert_with(|| Range { newest, replicas: Vec::new() });
        if newest.epoch.is_newer_than(range.newest.epoch) {
            range.newest = newest;
        }
        range.replicas.push(replica);
    }
    ranges.retain(|_, range| {
        let logged = range.replicas.iter().map(|replica| replica.logged.epoch.version);
        logged.fold(range.newest.epoch.version, u64::max)
            >= cells[range.newest.span.start()].version
    });
    ranges
}

/// The ranges that need no recovery.
fn intact_of(
    inventory: &ReplicaInventory,
    ranges: &BTreeMap<RangeId, Range<'_>>,
    cells: &BTreeMap<Key, Cell<'_>>,
) -> BTreeSet<RangeId> {
    let mut intact = BTreeSet::new();
    for (id, range) in ranges {
        let will_split = |node: NodeId| {
            cells[range.newest.span.start()].copies.iter().any(|copy| {
                let parent = ranges.get(&copy.applied.id).filter(|_| copy.node == node);
                parent.is_some_and(|parent| parent.can_elect(|_| false))
            })
        };
        // Such a range has lost nothing. If all its replicas are damaged, a recovery could only empty it.
        let has = |is_wanted: fn(&Replica) -> bool| {
            range.replicas.iter().any(|replica| is_wanted(replica))
        };
        let is_partly_damaged =
            has(|replica| replica.is_damaged) && has(|replica| replica.has_rows);
        let is_complete = !range.replicas.is_empty()
            && !is_partly_damaged
            && range.nodes().all(|node| inventory.responding.contains(&node))
            && range
                .newest
                .voters()
                .all(|voter| range.replicas.iter().any(|replica| replica.id == voter.id));
        if is_complete || range.can_elect(will_split) {
            intact.insert(*id);
        }
    }
    let with_quorum = intact.clone();
    // Only the range that was to absorb a frozen one can release it.
    intact.retain(|id| {
        let Range { newest, replicas } = &ranges[id];
        let current =
            replicas.iter().filter(|replica| replica.applied.epoch.version == newest.epoch.version);
        current.filter_map(|replica| replica.frozen_into).all(|into| with_quorum.contains(&into))
    });
    intact
}

pub(super) fn unsettled() -> RecoveryError {
    RecoveryError::Unavailable("ranges are changing: try again, if necessary after `isotherm config set scheduler.enabled false`".to_owned())
}

/// Fails while the intact ranges are in the middle of a split or merge, which they complete by themselves.
pub(super) fn layout(inventory: &ReplicaInventory) -> Result<Layout, RecoveryError> {
    let cells = cells_of(inventory);
    let ranges = ranges_of(inventory, &cells);
    let ids = intact_of(inventory, &ranges, &cells);
    let mut intact: Vec<RangeDescriptor> = ids.iter().map(|id| ranges[id].newest.clone()).collect();
    intact.sort_by(|a, b| a.span.start().cmp(b.span.start()));

    let is_in_use = |copy: &Replica| {
        let range = &copy.applied;
        ids.contains(&range.id) && !range.is_removed_by(copy.id, ranges[&range.id].newest)
    };
    let mut lagging = None;
    let mut pieces: Vec<Piece> = Vec::new();
    let ends = cells.keys().skip(1).cloned().chain([Key::new()]);
    for ((start, cell), end) in cells.iter().zip(ends) {
        let before = &intact[..intact.partition_point(|range| range.span.start() <= start)];
        if let Some(owner) = before.last().filter(|range| range.span.contains(start)) {
            if owner.epoch.version < cell.version {
                return Err(unsettled());
            }
            continue;
        }
        lagging = lagging.or_else(|| cell.lagging(is_in_use));
        let survivor = cell.survivor(is_in_use);
        let joined = pieces.pop_if(|last| last.span.end() == start && last.survivor == survivor);
        let start = joined.map_or_else(|| start.clone(), |last| last.span.start().clone());
        pieces
            .push(Piece { span: KeyRange::new(start, end).expect("the bounds ascend"), survivor });
    }
    if !has_every_key_once(
        intact
            .iter()
            .map(|range| &range.span)
            .chain(pieces.iter().map(|piece| &piece.span))
            .collect(),
    ) {
        return Err(unsettled());
    }
    let lost = ranges.values().filter(|range| !ids.contains(&range.newest.id));
    let absent = lost
        .flat_map(|range| range.nodes())
        .filter(|node| !inventory.responding.contains(node))
        .collect();
    let version = cells.values().map(|cell| cell.version).max().unwrap_or(0);
    let damaged = inventory
        .replicas
        .iter()
        .filter(|copy| {
            copy.is_damaged && pieces.iter().any(|piece| piece.span.overlaps(&copy.applied.span))
        })
        .map(|copy| DamagedCopy { node: copy.node, range: copy.applied.id })
        .collect();
    Ok(Layout { intact, pieces, absent, damaged, version, lagging })
}

fn has_every_key_once(mut spans: Vec<&KeyRange>) -> bool {
    spans.sort_by(|a, b| a.start().cmp(b.start()));
    spans.first().is_some_and(|first| first.start().is_empty())
        && spans.last().is_some_and(|last| last.end().is_empty())
        && spans
            .windows(2)
            .all(|pair| !pair[0].end().is_empty() && pair[0].end() == pair[1].start())
}

/// The changes after which `map` has the spans of `ranges`, which are in key order. Each replaces whole ranges of the map.
pub(super) fn map_changes(map: &RangeMap, ranges: &[RangeDescriptor]) -> Vec<Vec<RangeDescriptor>> {
    let is_bound = |key: &Key| map.locate(key).is_some_and(|known| known.span.start() == key);
    let is_known =
        |range: &RangeDescriptor| map.get(range.id).is_some_and(|known| known.span == range.span);
    let changes = ranges.split_inclusive(|range| is_bound(range.span.end()));
    changes.filter(|change| !change.iter().all(is_known)).map(<[_]>::to_vec).collect()
}
