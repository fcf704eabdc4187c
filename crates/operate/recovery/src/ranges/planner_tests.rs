//! Plans for random histories, and for some chosen ones.
#![allow(clippy::unwrap_used)]

use super::plan::{DamagedCopy, Plan};
use super::planner::{Replica, ReplicaInventory, layout, map_changes};
use isotherm_types::{
    ClusterId, Key, KeyRange, NodeId, RangeDescriptor, RangeId, RangeMap, ReplicaRole, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

const NODES: u64 = 6;
const KEYS: u8 = 12;

/// The replica of `range` on `node`, whose last entry is from `time`.
fn replica(range: &RangeDescriptor, node: NodeId, time: u64) -> Replica {
    Replica {
        node,
        id: range.replica_on(node).unwrap().id,
        applied: range.clone(),
        logged: range.clone(),
        last: (1, 1, time),
        applied_ts: Timestamp::from_physical_ms(time),
        has_rows: true,
        is_damaged: false,
        voting_disabled: false,
        leads: false,
        interim_from: None,
        frozen_into: None,
    }
}

fn whole(nodes: &[u64]) -> RangeDescriptor {
    let nodes: Vec<_> = nodes.iter().copied().map(NodeId).collect();
    RangeDescriptor::first(RangeId(1), KeyRange::all(), &nodes)
}

/// A cluster in which one node after the other stops following.
#[derive(Default)]
struct History {
    ranges: RangeMap,
    lagging: BTreeSet<NodeId>,
    replicas: BTreeMap<(NodeId, RangeId), Replica>,
}

impl History {
    fn followers(&self, range: &RangeDescriptor) -> BTreeSet<NodeId> {
        range.voters().map(|voter| voter.node).filter(|node| !self.lagging.contains(node)).collect()
    }

    fn commit(&mut self, changed: &[RangeDescriptor], time: u64) {
        if self.ranges.is_new(&changed[0]) {
            self.ranges.apply(changed).unwrap();
        }
        for range in changed {
            self.replicas.retain(|(node, _), old| {
                self.lagging.contains(node) || !old.applied.span.overlaps(&range.span)
            });
            for node in self.followers(range) {
                self.replicas.insert((node, range.id), replica(range, node, time));
            }
        }
    }

    /// A split, a merge, a move or a write, if its range has a quorum.
    fn step(&mut self, rng: &mut fastrand::Rng, time: u64) {
        let (key, node) = (Key::from(vec![rng.u8(..KEYS)]), NodeId(rng.u64(1..=NODES)));
        let mut range = self.ranges.locate(&key).unwrap().clone();
        let right = self.ranges.locate(range.span.end()).unwrap().clone();
        let (followers, mut changed) = (self.followers(&range), Vec::new());
        match rng.u8(..12) {
            _ if followers.len() < 2 => return,
            0 => self.lagging.extend([node]),
            1..=3 if key != *range.span.start() => {
                let halves = range.span.split_at(&[key]).unwrap();
                (range.span, range.epoch) = (halves[0].clone(), range.epoch.next_version());
                changed.push(RangeDescriptor {
                    id: RangeId(time),
                    span: halves[1].clone(),
                    ..range.clone()
                });
            }
            4..=6
                if !range.span.end().is_empty()
                    && followers.len() == 3
                    && followers == self.followers(&right) =>
            {
                range.span =
                    KeyRange::new(range.span.start().clone(), right.span.end().clone()).unwrap();
                range.epoch.version = range.epoch.version.max(right.epoch.version) + 1;
            }
            7..=9 if range.replica_on(node).is_none() && !self.lagging.contains(&node) => {
                let mut moved = range.replicas.remove(rng.usize(..3));
                (moved.id, moved.node) = (range.next_replica_id, node);
                range.replicas.push(moved);
                range.next_replica_id.0 += 1;
                range.epoch = range.epoch.next_conf_ver();
            }
            _ => {}
        }
        if self.followers(&range).len() >= 2 {
            changed.push(range);
            self.commit(&changed, time);
        }
    }
}

#[test]
fn every_key_continues_once_from_its_newest_copy() {
    let (mut continued, mut emptied) = (0, 0);
    for seed in 0..1000 {
        let (mut rng, mut history) = (fastrand::Rng::with_seed(seed), History::default());
        history.commit(&[whole(&[1, 2, 3])], 1);
        let mut map = history.ranges.clone();
        for time in 2..40 {
            history.step(&mut rng, time);
            if rng.u8(..10) == 0 {
                map.clone_from(&history.ranges);
            }
        }
        let responding: BTreeSet<_> = (1..=NODES).filter(|_| rng.bool()).map(NodeId).collect();
        let replicas = history
            .replicas
            .values()
            .filter(|copy| responding.contains(&copy.node))
            .cloned()
            .collect();
        let inventory = ReplicaInventory { map, responding, replicas };
        let planned = layout(&inventory)
            .unwrap_or_else(|error| panic!("seed {seed}: {error}: {inventory:?}"));

        for range in history.ranges.iter() {
            let alive =
                range.voters().filter(|voter| inventory.responding.contains(&voter.node)).count();
            let current = history.followers(range).intersection(&inventory.responding).count();
            let is_intact = planned.intact.contains(range);
            assert!(
                if is_intact { alive >= 2 } else { current < 2 },
                "seed {seed}: {range:?} in {planned:?}"
            );
        }
        for key in (0..KEYS).map(|byte| [byte]) {
            let intact = planned.intact.iter().filter(|range| range.span.contains(&key)).count();
            let pieces: Vec<_> =
                planned.pieces.iter().filter(|piece| piece.span.contains(&key)).collect();
            assert_eq!(intact + pieces.len(), 1, "seed {seed}: {key:?} in {planned:?}");
            let Some(piece) = pieces.first() else { continue };
            let copies = inventory.replicas.iter().filter(|copy| {
                copy.applied.span.contains(&key)
                    && planned.intact.iter().all(|range| {
                        range.id != copy.applied.id || range.replica(copy.id).is_none()
                    })
            });
            let newest = copies.map(|copy| copy.applied_ts).max();
            assert_eq!(
                piece.survivor.map(|survivor| survivor.complete_until),
                newest,
                "seed {seed}: {key:?} in {inventory:?}"
            );
            continued += usize::from(newest.is_some());
            emptied += usize::from(newest.is_none());
        }

        let (mut map, mut after) = (inventory.map, planned.intact);
        for (id, piece) in (100..).zip(planned.pieces) {
            let mut range = RangeDescriptor::first(RangeId(id), piece.span, &[NodeId(1)]);
            range.epoch.version = planned.version + 1;
            after.push(range);
        }
        after.sort_by(|a, b| a.span.start().cmp(b.span.start()));
        for change in map_changes(&map, &after) {
            assert_eq!(map.apply(&change), Ok(()), "seed {seed}: {change:?}");
        }
        assert!(
            map.iter().map(|range| range.id).eq(after.iter().map(|range| range.id)),
            "seed {seed}"
        );
    }
    assert!(continued > 100 && emptied > 100, "{continued} and {emptied}");
}

/// The node that continues `range`; `None`: it is intact.
fn survivor_among(range: RangeDescriptor, replicas: Vec<Replica>) -> Option<NodeId> {
    let mut map = RangeMap::default();
    map.apply(&[range]).unwrap();
    let responding = replicas.iter().map(|copy| copy.node).collect();
    let pieces = layout(&ReplicaInventory { map, responding, replicas }).unwrap().pieces;
    pieces.first().map(|piece| piece.survivor.unwrap().node)
}

#[test]
fn later_term_wins_over_the_longer_log_of_a_deposed_leader() {
    let range = whole(&[1, 2, 3, 4, 5]);
    let later = Replica { last: (2, 3, 10), ..replica(&range, NodeId(1), 9) };
    let deposed = replica(&range, NodeId(2), 50);
    assert_eq!(survivor_among(range, vec![later, deposed]), Some(NodeId(1)));
}

#[test]
fn joint_configuration_in_the_log_needs_both_majorities() {
    let (range, mut joint) = (whole(&[1, 2, 3]), whole(&[1, 2, 3, 4]));
    joint.replicas[0].role = ReplicaRole::Outgoing;
    joint.replicas[3].role = ReplicaRole::Incoming;
    let mut replicas = vec![replica(&range, NodeId(1), 9), replica(&range, NodeId(2), 8)];
    assert_eq!(survivor_among(range.clone(), replicas.clone()), None);
    replicas[0].logged = joint;
    assert_eq!(survivor_among(range, replicas), Some(NodeId(1)));
}

#[test]
fn replica_that_lost_log_entries_follows_a_leader_but_elects_none() {
    let range = whole(&[1, 2, 3]);
    for (leads, time, survivor) in [(false, 5, Some(NodeId(1))), (true, 10, None)] {
        let intact = Replica { leads, ..replica(&range, NodeId(1), 9) };
        let restored = Replica { voting_disabled: true, ..replica(&range, NodeId(2), time) };
        assert_eq!(survivor_among(range.clone(), vec![intact, restored]), survivor);
    }
}

fn damaged(range: &RangeDescriptor, node: NodeId, time: u64) -> Replica {
    Replica { is_damaged: true, has_rows: false, ..replica(range, node, time) }
}

#[test]
fn damaged_replica_is_part_of_a_quorum_only_if_it_runs_and_is_not_ahead() {
    let range = whole(&[1, 2, 3]);
    for (time, survivor) in [(0, Some(NodeId(1))), (9, None), (10, Some(NodeId(1)))] {
        let replicas = vec![replica(&range, NodeId(1), 9), damaged(&range, NodeId(2), time)];
        assert_eq!(survivor_among(range.clone(), replicas), survivor, "{time}");
    }
}

#[test]
fn range_is_not_lost_while_an_interim_leader_can_complete_its_intact_replica() {
    let range = whole(&[1, 2, 3]);
    for (first, survivor) in [(10, None), (11, Some(NodeId(1)))] {
        let ahead = Replica { interim_from: Some(first), ..damaged(&range, NodeId(2), 20) };
        let replicas = vec![replica(&range, NodeId(1), 9), ahead];
        assert_eq!(survivor_among(range.clone(), replicas), survivor, "{first}");
    }
}

#[test]
fn range_whose_damaged_majority_has_stopped_continues_from_the_intact_replica() {
    let range = whole(&[1, 2, 3]);
    for (time, survivor) in [(0, Some(NodeId(1))), (9, None)] {
        let mut replicas = vec![replica(&range, NodeId(1), 9)];
        replicas.extend([2, 3].map(|node| damaged(&range, NodeId(node), time)));
        assert_eq!(survivor_among(range.clone(), replicas), survivor, "{time}");
    }
}

#[test]
fn damaged_copy_is_deleted_only_by_a_plan_that_names_it() {
    let (range, mut map) = (whole(&[1, 2, 3]), RangeMap::default());
    let replicas = vec![damaged(&range, NodeId(1), 9)];
    map.apply(&[range]).unwrap();
    let found =
        layout(&ReplicaInventory { map, responding: [NodeId(1)].into(), replicas }).unwrap();
    let plan = Plan {
        cluster: ClusterId(7),
        follows: 0,
        lost: found.absent,
        pieces: found.pieces,
        damaged: found.damaged,
        transactions: Vec::new(),
        omits_transactions: false,
    };
    assert_eq!(plan.emptied(), 1);
    let mut read = Plan::from_json(plan.to_json().as_bytes()).unwrap();
    assert_eq!(read.check_includes(&plan), Ok(()));
    assert_eq!(read.damaged.pop_first(), Some(DamagedCopy { node: NodeId(1), range: RangeId(1) }));
    assert!(read.check_includes(&plan).is_err());
}

#[test]
fn placeholder_of_a_rebuilt_map_gets_the_rows_of_an_outdated_copy() {
    let old = whole(&[1, 2, 3]);
    let halves = old.span.split_at(&[Key::from("m")]).unwrap();
    let left =
        RangeDescriptor { span: halves[0].clone(), epoch: old.epoch.next_version(), ..old.clone() };
    let mut placeholder = RangeDescriptor::first(RangeId(9), halves[1].clone(), &[NodeId(7)]);
    placeholder.epoch = Default::default();
    let mut map = RangeMap::default();
    map.apply(&[left, placeholder]).unwrap();
    for (replicas, node) in
        [(vec![replica(&old, NodeId(1), 9)], Some(NodeId(1))), (Vec::new(), None)]
    {
        let inventory =
            ReplicaInventory { map: map.clone(), responding: [NodeId(1)].into(), replicas };
        let pieces = layout(&inventory).unwrap().pieces;
        assert_eq!(pieces[0].span, KeyRange::all());
        assert_eq!(pieces[0].survivor.map(|survivor| survivor.node), node);
    }
}

#[test]
fn outdated_replica_of_an_intact_range_is_awaited_as_a_member_and_continues_once_removed() {
    let old = whole(&[1, 2, 3]);
    let halves = old.span.split_at(&[Key::from("m")]).unwrap();
    for is_removed in [false, true] {
        let epoch = old.epoch.next_version();
        let mut left = RangeDescriptor { span: halves[0].clone(), epoch, ..old.clone() };
        let right =
            RangeDescriptor { id: RangeId(2), span: halves[1].clone(), epoch, ..whole(&[4, 5, 6]) };
        if is_removed {
            left.replicas.remove(0);
            left.epoch = epoch.next_conf_ver();
        }
        let replicas = vec![
            replica(&old, NodeId(1), 5),
            replica(&left, NodeId(2), 9),
            replica(&left, NodeId(3), 9),
        ];
        let mut map = RangeMap::default();
        map.apply(&[left.clone(), right]).unwrap();
        let responding = replicas.iter().map(|copy| copy.node).collect();
        let found = layout(&ReplicaInventory { map, responding, replicas }).unwrap();
        assert_eq!(found.intact, [left]);
        assert_eq!(found.check_caught_up().is_ok(), is_removed, "{found:?}");
        let node = found.pieces[0].survivor.map(|survivor| survivor.node);
        assert_eq!(node, is_removed.then_some(NodeId(1)));
    }
}

#[test]
fn copy_with_a_merge_wins_over_a_longer_log_that_cannot_apply_it() {
    let mut merged = whole(&[1, 2, 3, 4, 5]);
    let left = RangeDescriptor { span: KeyRange::new("", "m").unwrap(), ..merged.clone() };
    merged.epoch = merged.epoch.next_version();
    let replicas = vec![replica(&merged, NodeId(1), 8), replica(&left, NodeId(2), 9)];
    assert_eq!(survivor_among(merged, replicas), Some(NodeId(1)));
}
