//! The number of replicas rises and falls.

use super::world::{World, expect};
use crate::{DesiredState, Rule};
use isotherm_types::ReplicaId;

/// Five nodes, and one range on `nodes` that should have `count` replicas.
fn world(nodes: &[u64], count: usize) -> World {
    let mut world = World::new(5);
    (world.view.replicas_wanted, world.view.replicas_max) = (count, Some(count));
    world.range("", nodes);
    world
}

fn hosts(world: &mut World) -> Vec<u64> {
    world.get(1).descriptor.replicas.iter().map(|replica| replica.node.get()).collect()
}

#[test]
fn three_replicas_end_in_three_zones_from_one_and_from_five() {
    for nodes in [&[1][..], &[1, 2, 3, 4, 5]] {
        let mut world = world(nodes, 3);
        for (node, zone) in (1..).zip(["a", "a", "a", "b", "c"]) {
            world.label(node, zone);
        }
        assert_eq!(world.run(500).len(), 2);
        assert_eq!(hosts(&mut world), [1, 4, 5]);
    }
}

#[test]
fn dead_replica_is_removed_before_a_lagging_one_and_that_before_a_leaving_one() {
    for (is_down, removed) in [
        (true, "n2: 5 replicas of 3; this one does not respond"),
        (false, "n3: 5 replicas of 3; this one is far behind"),
    ] {
        let mut world = world(&[1, 2, 3, 4, 5], 3);
        world.get(1).catching_up = vec![ReplicaId(3)];
        world.node(4).intent = DesiredState::Decommissioning;
        if is_down {
            world.take_down(2);
        }
        expect(&world.actions(), &format!("Repair: remove the replica of r1 on {removed}"));
    }
}

#[test]
fn no_replica_is_removed_if_the_others_are_no_quorum() {
    let mut world = world(&[1, 2, 3], 1);
    world.take_down(2);
    world.get(1).catching_up = vec![ReplicaId(3)];
    expect(
        &world.decided_by(Rule::Repair),
        "Repair: leave r1: 3 replicas of 1; the others would be no quorum without one of them",
    );
}

#[test]
fn leader_on_a_leaving_node_transfers_its_leadership_and_is_removed() {
    let mut world = world(&[1, 2], 1);
    world.node(1).intent = DesiredState::Decommissioning;
    assert_eq!(world.run(500).len(), 2);
    assert_eq!(hosts(&mut world), [2]);
}

#[test]
fn no_replica_is_removed_unless_an_operator_has_set_the_number() {
    let mut world = world(&[1, 2, 3], 1);
    world.view.replicas_max = None;
    world.run(500);
    assert_eq!(hosts(&mut world).len(), 3);
}

#[test]
fn removals_of_one_leader_are_limited() {
    let mut world = world(&[1, 2, 3], 1);
    for start in ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"] {
        world.range(start, &[1, 2, 3]);
    }
    for expected in [8, 0] {
        assert_eq!(world.actions().matches("remove the replica").count(), expected);
        world.wait(250);
    }
}
