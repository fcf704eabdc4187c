//! Balance of load, of numbers of leaders and replicas, and of disk usage.

use super::world::{World, expect};
use crate::{Action, DesiredState, Rule, Settings};
use isotherm_types::{NodeId, RangeId};

/// Three nodes that lead ranges with these loads in cores: the first slice for n1, and so on.
fn led(costs: [&[f64]; 3]) -> World {
    let starts = ["", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
    let mut world = World::new(3);
    let mut id = 0;
    for (n, costs) in (0u64..).zip(costs) {
        for &cores in costs {
            world.range(starts[id], &[n + 1, (n + 1) % 3 + 1, (n + 2) % 3 + 1]);
            id += 1;
            world.cores(id as u64, cores);
        }
    }
    world
}

#[test]
fn leaders_of_hot_ranges_are_transferred_to_cool_nodes() {
    let mut world = led([&[0.2, 0.2, 0.2], &[0.05], &[0.05]]);
    expect(
        &world.decided_by(Rule::LeaderLoad),
        r#"
         LeaderLoad: hand r1 to n2: 0.20 cores; n1 carries 60 % and n2 5 %, the mean is 23 %; afterwards 40 % and 25 %
        "#,
    );
    // The view does not show the transfer yet, but it is recorded: it is not ordered twice.
    world.wait(250);
    expect(
        &world.decided_by(Rule::LeaderLoad),
        r#"
         LeaderLoad: hand r2 to n3: 0.20 cores; n1 carries 40 % and n3 5 %, the mean is 23 %; afterwards 20 % and 25 %
        "#,
    );
}

#[test]
fn leaders_with_cached_columns_leave_one_at_a_time() {
    let mut world = led([&[0.0; 9], &[], &[]]);
    for range in &mut world.view.ranges {
        (range.has_columns, range.size_bytes) = (true, 250 << 20);
    }
    assert!(world.decided_by(Rule::Count).contains("about 4.0 s of CPU: they are too new"));
    assert_eq!(world.run(30_000), []);
    for _ in 0..4 {
        assert_eq!(world.run(4000).len(), 1);
    }
}

#[test]
fn a_node_that_no_transfer_reaches_gets_a_replica_to_lead() {
    let mut world = World::new(4);
    world.scheduler.set(Settings { cold_cores: 0.0, ..Settings::default() });
    for (start, nodes) in [("", [1, 2, 3]), ("b", [1, 2, 3]), ("c", [2, 3, 4]), ("d", [3, 4, 1])] {
        world.range(start, &nodes).has_columns = true;
    }
    let (range, from, to) = (RangeId(1), NodeId(3), NodeId(4));
    let wanted = [Action::Move { range, from, to }, Action::Transfer { range, to }];
    assert_eq!(world.run(300_000), wanted);
}

#[test]
fn load_moves_cached_columns_only_if_the_relief_pays_for_the_scan() {
    for (bytes, wanted) in [(100 << 20, "hand r1"), (4 << 30, "the relief is not worth that")] {
        let mut world = led([&[0.1, 0.1], &[0.0, 0.0], &[0.05, 0.05]]);
        for range in &mut world.view.ranges {
            (range.has_columns, range.size_bytes) = (true, bytes);
        }
        assert!(world.decided_by(Rule::LeaderLoad).contains("too new to know its load"));
        world.wait(200_000);
        let decided = world.decided_by(Rule::LeaderLoad);
        assert!(decided.contains(wanted), "{decided}");
    }
}

#[test]
fn kept_totals_leave_only_a_busy_node() {
    let cases = [
        (0.1, 0, 150, "hand r1"),
        (0.1, 5, 150, "about 12 s of CPU: the relief is not"),
        (0.3, 5, 150, "hand r1"),
        (0.1, 8, 4096, "about 32 s of CPU: the relief is not"),
        (0.45, 8, 4096, "hand r1"),
    ];
    for (cores, totals, mib, wanted) in cases {
        let mut world = led([&[cores, cores], &[0.0, 0.0], &[0.02, 0.03]]);
        set_columns(&mut world, &[1, 2, 3], &[]);
        for range in &mut world.view.ranges {
            (range.kept_totals, range.size_bytes) = (totals, mib << 20);
        }
        assert!(world.decided_by(Rule::LeaderLoad).contains("too new to know its load"));
        world.wait(200_000);
        let decided = world.decided_by(Rule::LeaderLoad);
        assert!(decided.contains(wanted), "{cores} cores, {totals} totals: {decided}");
    }
}

#[test]
fn totals_keep_their_price_while_the_pieces_of_a_split_build_them_again() {
    let mut world = led([&[0.2], &[0.0, 0.0], &[0.02, 0.03]]);
    world.scheduler.set(Settings { cold_cores: 0.0, ..Settings::default() });
    set_columns(&mut world, &[1, 2, 3], &[]);
    (world.get(1).kept_totals, world.get(1).size_bytes) = (5, 250 << 20);
    world.decide();
    world.carry_out(&Action::Split { range: RangeId(1), keys: vec!["a".into()] });
    for piece in [1, 6] {
        world.get(piece).kept_totals = 0;
        world.cores(piece, 0.1);
    }
    assert_eq!(world.run(240_000), []);
    // No statement has come back, so the pieces are cheap to move.
    let later = world.run(120_000);
    assert!(matches!(later[..], [Action::Transfer { range: RangeId(1 | 6), .. }, ..]), "{later:?}");
}

/// Makes all ranges queried, with their columns on these nodes.
fn set_columns(world: &mut World, stored: &[u64], storing: &[u64]) {
    for range in &mut world.view.ranges {
        range.has_columns = true;
        range.stored_on = stored.iter().copied().map(NodeId).collect();
        range.storing_on = storing.iter().copied().map(NodeId).collect();
    }
}

#[test]
fn a_relief_that_pays_for_no_scan_pays_for_stored_columns() {
    let mut world = led([&[0.1, 0.1], &[0.0, 0.0], &[0.02, 0.03]]);
    world.view.ranges.iter_mut().for_each(|range| range.size_bytes = 4 << 30);
    set_columns(&mut world, &[1, 3], &[]);
    assert!(world.decided_by(Rule::LeaderLoad).contains("too new to know its load"));
    world.wait(200_000);
    let decided = world.decided_by(Rule::LeaderLoad);
    assert!(decided.contains("hand r1 to n3"), "{decided}");
}

#[test]
fn a_transfer_waits_for_a_node_that_is_storing_but_not_anew_after_a_break() {
    let mut world = led([&[0.0; 9], &[], &[]]);
    world.scheduler.set(Settings { cold_cores: 0.0, ..Settings::default() });
    for (storing, ms) in [(&[2, 3][..], 20_000), (&[], 1000), (&[2, 3], 138_000)] {
        set_columns(&mut world, &[1], storing);
        assert_eq!(world.run(ms), []);
    }
    assert!(world.decided_by(Rule::Count).contains("that node is still storing them"));
    assert_eq!(world.run(2000).len(), 1);
}

#[test]
fn a_drain_prefers_stored_columns_among_equals_and_waits_for_none() {
    for (cores, wanted) in
        [(0.11, "n3 is the least loaded candidate that has stored"), (0.2, "hand r1 to n2")]
    {
        let mut world = led([&[0.01], &[0.1], &[cores]]);
        set_columns(&mut world, &[1, 3], &[2]);
        world.node(1).intent = DesiredState::Draining;
        let decided = world.decided_by(Rule::Evacuate);
        assert!(decided.contains(wanted), "{decided}");
    }
}

#[test]
fn load_sends_no_further_replica_while_a_leader_waits_for_stored_columns() {
    let mut world = World::new(4);
    let nodes = [[1, 2, 4], [1, 2, 3], [2, 3, 4], [3, 4, 1]];
    for (id, (start, nodes)) in (1..).zip(["", "b", "c", "d"].into_iter().zip(nodes)) {
        world.range(start, &nodes);
        world.cores(id, 0.2);
    }
    set_columns(&mut world, &[1, 2, 3], &[]);
    world.get(1).storing_on = vec![NodeId(4)];
    assert_eq!(world.run(100_000), []);
    world.get(1).stored_on.push(NodeId(4));
    assert_eq!(world.run(1000), [Action::Transfer { range: RangeId(1), to: NodeId(4) }]);
}

#[test]
fn a_quiet_node_gets_no_leaders() {
    let mut world = led([&[0.2, 0.2, 0.2], &[0.05], &[0.05]]);
    world.node(2).is_quiet = true;
    expect(
        &world.decided_by(Rule::LeaderLoad),
        r#"
         LeaderLoad: hand r1 to n3: 0.20 cores; n1 carries 60 % and n3 5 %, the mean is 23 %; afterwards 40 % and 25 %
        "#,
    );
}

#[test]
fn a_range_that_is_most_of_a_nodes_load_stays() {
    let mut world = led([&[0.24], &[0.01], &[0.01]]);
    expect(
        &world.decided_by(Rule::LeaderLoad),
        r#"
         LeaderLoad: leave r1: n1 carries 24 %, the mean is 9 % and up to 11 % is even, but no better node: with its 0.24 cores n2 would carry 25 % instead, and n1 keep 0 %
        "#,
    );
}

/// Transfers of ranges with almost no load would only change the numbers of leaders, which the count rule
/// would then undo.
#[test]
fn a_range_with_negligible_load_is_not_transferred() {
    let mut world = led([&[0.21, 0.21, 0.003, 0.002], &[0.16, 0.14, 0.001], &[0.16, 0.14, 0.002]]);
    expect(
        &world.decided_by(Rule::LeaderLoad),
        r#"
         LeaderLoad: leave r1: n1 carries 42 %, the mean is 34 % and up to 38 % is even, but no better node: with its 0.21 cores n2 would carry 51 % instead, and n1 keep 22 %
        "#,
    );
    // If all ranges are small, small ones are worth a transfer.
    let mut world = led([&[0.004; 8], &[0.0], &[0.0]]);
    world.node(1).capacity_cores = 0.1;
    world.node(2).capacity_cores = 0.1;
    world.node(3).capacity_cores = 0.1;
    assert!(world.decided_by(Rule::LeaderLoad).contains("hand r1 to n2: 0.00 cores"));
}

/// One range is most of the load and stays; small ranges are transferred instead.
#[test]
fn small_ranges_are_transferred_when_a_large_one_cannot() {
    let mut world = World::new(3);
    for (id, start) in (1u64..).zip(["", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"]) {
        world.range(start, &[1, 2, 3]);
        world.cores(id, if id == 1 { 0.5 } else { 0.01 });
    }
    for (id, leader, start) in [(13, 2, "m"), (14, 3, "n")] {
        world.range(start, &[leader, 1, 5 - leader]);
        world.cores(id, 0.45);
    }
    let ordered = world.decided_by(Rule::LeaderLoad);
    assert!(ordered.contains("hand r2 to n2: 0.01 cores"), "{ordered}");
    assert!(!ordered.contains("r1 "), "{ordered}");
}

/// n1 is overloaded with small ranges that only n2 and n3 have too. Those have their share of load and can
/// transfer ranges only to n4, which has its share too, but its small ranges are on nodes with room.
#[test]
fn full_nodes_make_room_for_an_overloaded_node() {
    let mut world = World::new(8);
    let mut lead = |nodes: &[u64], large: f64, small: usize| {
        for n in 0..=small {
            let id = world.view.ranges.len() as u64 + 1;
            // Start keys in ascending order.
            let start = if id == 1 { String::new() } else { format!("{id:04}") };
            world.range(start.leak(), nodes);
            world.cores(id, if n == 0 { large } else { 0.007 });
        }
    };
    lead(&[1, 2, 3], 0.445, 25);
    lead(&[2, 3, 4], 0.474, 12);
    lead(&[3, 2, 4], 0.474, 12);
    lead(&[4, 5, 6], 0.474, 12);
    [[5, 6, 7], [6, 7, 8], [7, 8, 5], [8, 5, 6]].iter().for_each(|nodes| lead(nodes, 0.5, 0));
    expect(
        &world.decided_by(Rule::LeaderLoad),
        r#"
         LeaderLoad: hand r54 to n5: 0.01 cores; n4 carries 56 % and makes room for r28 of n2, which carries 56 %; the mean is 54 %, n5 carries 51 % then
         LeaderLoad: hand r55 to n6: 0.01 cores; n4 carries 55 % and makes room for r28 of n2, which carries 56 %; the mean is 54 %, n6 carries 51 % then
         LeaderLoad: hand r56 to n5: 0.01 cores; n4 carries 54 % and makes room for r28 of n2, which carries 56 %; the mean is 54 %, n5 carries 51 % then
         LeaderLoad: hand r57 to n6: 0.01 cores; n4 carries 54 % and makes room for r28 of n2, which carries 56 %; the mean is 54 %, n6 carries 51 % then
        "#,
    );
    world.run(30_000);
    let carries = |id: u64| -> f64 {
        let led = world.view.ranges.iter().filter(|range| range.leader == Some(NodeId(id)));
        led.map(|range| range.load.fast.cores).sum()
    };
    let carried: Vec<_> = (1..=8).map(carries).collect();
    assert!(carried.iter().all(|cores| (cores - 0.537).abs() < 0.0537), "{carried:?}");
}

#[test]
fn differences_within_the_tolerance_are_left_alone() {
    let mut world = led([&[0.11, 0.11], &[0.1, 0.1], &[0.1, 0.1]]);
    expect(&world.actions(), "");
    assert!(world.run(30_000).is_empty());
}

#[test]
fn a_new_leader_stays_until_its_load_is_known() {
    let mut world = led([&[0.05, 0.15, 0.15], &[0.0], &[0.05]]);
    // Both leaders left n1 without an order of the scheduler; one of them could go on to n3.
    world.scheduler.set(Settings { transfers_per_node: 0, ..Settings::default() });
    world.decide();
    world.scheduler.set(Settings::default());
    world.wait(250);
    world.get(2).leader = Some(2.into());
    world.get(3).leader = Some(2.into());
    expect(
        &world.decided_by(Rule::LeaderLoad),
        r#"
         LeaderLoad: leave r2: n2 carries 30 %, the mean is 13 % and up to 15 % is even; its leader changed 0.0 s ago, cooldown of 3.0 s
        "#,
    );
    world.wait(3_000);
    assert!(world.decided_by(Rule::LeaderLoad).contains("hand r2 to"));
}

#[test]
fn a_replica_moves_when_all_nodes_of_a_range_are_hot() {
    let mut world = World::new(4);
    for (start, leader) in [("", 1), ("c", 1), ("e", 2), ("g", 2), ("i", 3), ("k", 3)] {
        let nodes = [leader, leader % 3 + 1, (leader + 1) % 3 + 1];
        world.range(start, &nodes);
        let id = world.view.ranges.len() as u64;
        world.cores(id, 0.2);
    }
    // No moves yet, or the count rule would move replicas first.
    world.scheduler.set(Settings { moves_per_node: 0, ..Settings::default() });
    for (start, nodes) in [("m", [4, 1, 2]), ("o", [4, 2, 3]), ("q", [4, 3, 1]), ("s", [4, 1, 3])] {
        world.range(start, &nodes);
    }
    expect(&world.decided_by(Rule::ReplicaLoad), "");
    world.wait(9_500);
    world.scheduler.set(Settings::default());
    expect(
        &world.decided_by(Rule::ReplicaLoad),
        r#"
         ReplicaLoad: move r1 from n2 to n4: 0.20 cores; n1 carries 40 %, the mean is 30 %, and its other nodes are no cooler; n4 carries 0 % and is to lead it; 1 MiB to send
         ReplicaLoad: leave r3: 0.20 cores; n2 carries 40 %, the mean is 30 %, but no node is better: of 4 nodes: 3 with a replica already, 1 with too much to carry already
         ReplicaLoad: leave r4: 0.20 cores; n2 carries 40 %, the mean is 30 %, but no node is better: of 4 nodes: 3 with a replica already, 1 with too much to carry already
         ReplicaLoad: leave r5: 0.20 cores; n3 carries 40 %, the mean is 30 %, but no node is better: of 4 nodes: 3 with a replica already, 1 with too much to carry already
         ReplicaLoad: leave r6: 0.20 cores; n3 carries 40 %, the mean is 30 %, but no node is better: of 4 nodes: 3 with a replica already, 1 with too much to carry already
        "#,
    );
}

#[test]
fn idle_ranges_are_balanced_by_number_of_leaders() {
    let mut world = World::new(3);
    for start in ["", "b", "c", "d", "e", "f"] {
        world.range(start, &[1, 2, 3]);
    }
    expect(
        &world.actions(),
        r#"
         Count: hand r1 to n2: n1 leads 6 ranges and n2 0, the mean is 2.0
         Count: hand r2 to n3: n1 leads 5 ranges and n3 0, the mean is 2.0
         Count: hand r3 to n2: n1 leads 4 ranges and n2 1, the mean is 2.0
        "#,
    );
    world.run(2_000);
    expect(&world.actions(), "");
}

#[test]
fn a_new_node_gets_replicas_under_the_limit_of_moves() {
    let mut world = World::new(3);
    for (n, start) in (0u64..).zip(["", "b", "c", "d", "e", "f", "g", "h", "i"]) {
        world.range(start, &[n % 3 + 1, (n + 1) % 3 + 1, (n + 2) % 3 + 1]);
    }
    world.add_node(4);
    expect(
        &world.actions(),
        r#"
         Count: move r2 from n1 to n4: n1 has 9 replicas and n4 0, the mean is 6.8
         Count: move r3 from n1 to n4: n1 has 8 replicas and n4 1, the mean is 6.8
        "#,
    );
}

#[test]
fn replicas_leave_a_full_disk_and_do_not_return() {
    let mut world = World::new(4);
    for (n, start) in (0u64..).zip(["", "b", "c", "d"]) {
        world.range(start, &[n % 4 + 1, (n + 1) % 4 + 1, (n + 2) % 4 + 1]).size_bytes = 4 << 30;
    }
    expect(&world.decided_by(Rule::Disk), "");
    world.node(2).disk_free_bytes = 15 << 30;
    expect(
        &world.decided_by(Rule::Disk),
        r#"
         Disk: move r1 from n2 to n4: 4096 MiB; the disk of n2 is 85 % full, that of n4 10 %
         Disk: move r4 from n2 to n3: 4096 MiB; the disk of n2 is 81 % full, that of n3 10 %
        "#,
    );
    let moved = world.run(1_000);
    assert!(moved.iter().all(|a| !matches!(a, Action::Move { to, .. } if to.0 == 2)), "{moved:?}");
}
