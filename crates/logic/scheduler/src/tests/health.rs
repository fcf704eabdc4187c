//! Nodes that run, but are slow or partly cut off.

use super::world::World;
use crate::{Action, DesiredState};
use isotherm_types::health::Impairment;
use isotherm_types::{NodeId, RangeId};
use std::time::Duration;

const SLOW: Option<Impairment> = Some(Impairment::SlowDisk(Duration::from_millis(400)));

/// Each of three nodes leads two ranges.
fn three() -> World {
    let mut world = World::new(3);
    for (n, start) in (0..).zip(["", "b", "c", "d", "e", "f"]) {
        world.range(start, &[n % 3 + 1, (n + 1) % 3 + 1, (n + 2) % 3 + 1]).size_bytes = 40 << 20;
    }
    world
}

fn leaders_after_a_minute(world: &mut World) -> [usize; 3] {
    world.run(60_000);
    [1, 2, 3]
        .map(|id| world.view.ranges.iter().filter(|range| range.leader == Some(NodeId(id))).count())
}

#[test]
fn leaders_leave_an_impaired_node_and_return() {
    let mut world = three();
    world.node(1).impairment = SLOW;
    assert_eq!(leaders_after_a_minute(&mut world), [0, 3, 3]);
    world.node(1).impairment = Some(Impairment::Recovering);
    assert_eq!(leaders_after_a_minute(&mut world), [0, 3, 3]);
    world.node(1).impairment = None;
    assert_ne!(leaders_after_a_minute(&mut world)[0], 0);
}

#[test]
fn slow_node_leads_if_the_others_are_worse() {
    let mut world = three();
    (1..=3).for_each(|id| world.node(id).impairment = SLOW);
    assert_eq!(world.run(10_000), []);
    world.node(1).impairment = Some(Impairment::BrokenLink(NodeId(2)));
    world.node(2).intent = DesiredState::Draining;
    assert_eq!(leaders_after_a_minute(&mut world), [0, 0, 6]);
}

#[test]
fn node_gets_replicas_only_once_others_reach_it() {
    let mut world = three();
    world.add_node(4);
    world.node(4).is_reached = false;
    assert_eq!(world.run(60_000), []);
    world.node(4).is_reached = true;
    assert_ne!(world.run(60_000), []);
}

#[test]
fn repair_displaces_only_a_stalled_move() {
    let is_cancelled = |stalled_ms, needs_repair| {
        let mut world = three();
        world.add_node(4);
        world.moving(1, 2, 4);
        world.view.moves[0].stalled_ms = stalled_ms;
        if needs_repair {
            world.take_down(3);
        }
        world.wait(300_000);
        world
            .decide()
            .iter()
            .any(|decision| decision.action == Some(Action::CancelMove { range: RangeId(1) }))
    };
    assert_eq!(
        [is_cancelled(30_000, true), is_cancelled(0, true), is_cancelled(30_000, false)],
        [true, false, false]
    );
}

#[test]
fn repair_prefers_a_node_without_a_damaged_file() {
    let first_target = |repairing: &[u64]| {
        let mut world = three();
        world.add_node(4);
        world.add_node(5);
        repairing.iter().for_each(|&id| world.node(id).is_repairing_file = true);
        world.take_down(3);
        world.wait(300_000);
        world.decide().iter().find_map(|decision| match decision.action {
            Some(Action::Move { from: NodeId(3), to, .. }) => Some(to.get()),
            _ => None,
        })
    };
    assert_eq!([&[][..], &[4], &[4, 5]].map(first_target), [Some(4), Some(5), Some(4)]);
}

#[test]
fn stalled_move_to_a_node_with_a_damaged_file_is_given_up() {
    for (stalled_ms, expected) in [(30_000, true), (0, false)] {
        let mut world = three();
        world.add_node(4);
        world.node(4).is_repairing_file = true;
        world.moving(1, 2, 4);
        world.view.moves[0].stalled_ms = stalled_ms;
        assert_eq!(world.actions().contains("give up the move of r1"), expected);
    }
}

#[test]
fn move_does_not_keep_a_leader_on_an_impaired_node() {
    let mut world = three();
    world.add_node(4);
    world.moving(1, 3, 4);
    world.node(1).impairment = SLOW;
    assert!(world.actions().contains("hand r1 to n2"));
    assert!(!world.actions().contains("r1"), "it is ordered twice");
}

#[test]
fn no_range_is_frozen_for_a_merge_while_one_of_its_nodes_is_slow() {
    let mut world = three();
    (1..=6).for_each(|range| world.get(range).size_bytes = 0);
    world.decide();
    world.wait(300_000);
    let mut merges = |is_prompt| {
        world.node(3).is_prompt = is_prompt;
        world.actions().contains("merge")
    };
    assert_eq!([merges(false), merges(true)], [false, true]);
}
