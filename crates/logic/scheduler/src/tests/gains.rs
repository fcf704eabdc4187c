//! Splits and merges by their predicted gain, under clients whose throughput depends on them.

use super::world::{World, lines};
use crate::simulator::{ClosedLoop, Demand, Setup, Simulation};
use crate::{Action, CpuPool, Scheduler, Settings};

const SEEDS: std::ops::Range<u64> = 1..4;

fn writers(clients: u32) -> ClosedLoop {
    ClosedLoop { clients, writes: 1.0, machine_cores: 2.0, split_penalty: 1.0 }
}

fn readers() -> ClosedLoop {
    ClosedLoop { writes: 0.0, ..writers(1024) }
}

fn shared(ranges: u64, seed: u64) -> Setup {
    Setup { seed, ranges, capacity: 2.0, ..Setup::default() }
}

fn quotas(nodes: u64, seed: u64) -> Setup {
    Setup { seed, nodes, ranges: 1, capacity: 0.2, ..Setup::default() }
}

/// A cluster that was idle until a moment ago.
fn start_with(setup: Setup, load: ClosedLoop, settings: Settings) -> Simulation {
    let settings = Settings { ranges_min: setup.ranges as usize, ..settings };
    let mut run = Simulation::new(setup, Demand::base(&[1.0], 1e-6), Scheduler::new(settings));
    run.closed_loop = Some(load);
    run.run(100);
    run
}

fn start(setup: Setup, load: ClosedLoop) -> Simulation {
    start_with(setup, load, Settings::default())
}

#[track_caller]
fn expect_explained(run: &Simulation, parts: &[&str]) {
    let text = lines(run.explain(run.view.ranges[0].descriptor.id).iter());
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn hot_range_on_shared_cores_is_left_alone() {
    for load in [writers(64), writers(256), writers(1024), readers()] {
        let mut run = start(shared(1, 1), load);
        run.run(60_000);
        assert!(run.log.is_empty(), "{load:?}: {:?}", run.log);
        expect_explained(&run, &["predicted gain", "a split needs +15 %"]);
    }
}

#[test]
fn saturated_log_on_two_shared_cores_is_not_split_while_the_reports_of_nodes_lag() {
    let mut run = start(shared(1, 1), writers(1024));
    run.run(10_000);
    let mut world = World::new(3);
    world.view = run.view.clone();
    world.get(1).cost.write_cores = 1.2;
    for node in world.view.nodes.values_mut() {
        node.load_cores = 0.0;
        node.machine = Some(CpuPool { id: 0, cores: 2.0, busy_cores: 0.0 });
    }
    assert_eq!(world.run(5_000), []);
}

#[test]
fn saturated_log_on_large_machines_is_split_however_many_cores_it_costs() {
    let mut run = start(shared(1, 1), writers(1024));
    run.run(10_000);
    for write_cores in [1.2, 4.0] {
        let mut world = World::new(3);
        world.view = run.view.clone();
        let cost = &mut world.get(1).cost;
        (cost.entry_cores, cost.write_cores) = (0.8, write_cores);
        for id in 1..=3 {
            let node = world.node(id);
            (node.capacity_cores, node.quota) = (16.0, None);
            node.machine = Some(CpuPool { id, cores: 16.0, busy_cores: 0.0 });
        }
        let actions = world.run(5_000);
        assert!(
            actions.iter().any(|action| matches!(action, Action::Split { .. })),
            "{write_cores}"
        );
    }
}

#[test]
fn nodes_in_one_control_group_share_its_quota() {
    let mut run =
        start_with(quotas(3, 1), readers(), Settings { enabled: false, ..Settings::default() });
    run.run(10_000);
    let splits = |group: fn(u64) -> u64, reports: bool| {
        let mut world = World::new(3);
        world.view = run.view.clone();
        for id in 1..=3 {
            world.node(id).quota = Some(CpuPool { id: group(id), cores: 0.2, busy_cores: 0.0 });
        }
        world.node(3).machine.take_if(|_| !reports);
        world.run(3_000).iter().any(|action| matches!(action, Action::Split { .. }))
    };
    assert!(splits(|id| id, true));
    assert!(!splits(|_| 7, true));
    assert!(splits(|_| 7, false), "with an older node the threshold decides");
}

#[test]
fn explicit_threshold_splits_without_a_gain_unless_the_throughput_falls() {
    let settings = Settings { splits_by_threshold: true, ..Settings::default() };
    let mut run = start_with(shared(1, 1), readers(), settings.clone());
    run.run(60_000);
    assert!(run.view.ranges.len() >= 2, "{:?}", run.log);
    assert_eq!(run.metrics.count("merge"), 0);

    let mut run = start_with(shared(1, 1), writers(64), settings);
    run.run(60_000);
    assert!(run.metrics.count("split") > 0 && run.view.ranges.len() == 1, "{:?}", run.log);
    expect_explained(&run, &["measured gain -", "did not pay, no further trial for"]);
}

#[test]
fn reads_spread_over_nodes_with_quotas_within_5_s() {
    for seed in SEEDS {
        let mut run = start(quotas(3, seed), readers());
        let before = run.throughput;
        run.run(4_900);
        assert!(run.throughput > 2.5 * before, "seed {seed}: {:?}", run.log);
        let actions = run.log.len();
        run.run(60_000);
        assert_eq!(run.log.len(), actions, "seed {seed}: {:?}", run.log);
        expect_explained(&run, &["predicted gain +", "measured gain +", "kept"]);
    }
}

#[test]
fn writes_spread_to_nodes_without_a_replica() {
    for seed in SEEDS {
        let [three, six] = [3, 6].map(|nodes| {
            let mut run = start(quotas(nodes, seed), writers(1024));
            run.run(10_000);
            let early = run.throughput;
            run.run(30_000);
            assert!(run.throughput >= 0.99 * early, "seed {seed}: {:?}", run.log);
            assert_eq!(run.metrics.count("merge"), 0, "seed {seed}: {:?}", run.log);
            run.throughput
        });
        assert!(six > 1.7 * three, "seed {seed}: {three} and {six}");
    }
}

#[test]
fn saturated_log_is_split_on_a_machine_with_spare_cores() {
    let load = ClosedLoop { machine_cores: 16.0, ..writers(128) };
    let mut run = start(Setup { capacity: 16.0, ..shared(1, 1) }, load);
    run.run(5_000);
    assert_eq!(run.metrics.count("split"), 1, "{:?}", run.log);
}

#[test]
fn split_that_does_not_pay_is_undone_and_tried_ever_more_rarely() {
    for nodes in [3, 6] {
        let mut run = start(quotas(nodes, 1), ClosedLoop { split_penalty: 8.0, ..readers() });
        run.run(40_000);
        assert_eq!(run.view.ranges.len(), 1, "{:?}", run.log);
        expect_explained(&run, &["measured gain -", "did not pay, no further trial for"]);
        run.run(560_000);
        let splits = run.log.iter().filter(|(_, d)| matches!(d.action, Some(Action::Split { .. })));
        let times: Vec<_> = splits.map(|(at, _)| *at).collect();
        let minutes: Vec<_> = times.windows(2).map(|pair| (pair[1] - pair[0]) / 60_000).collect();
        assert_eq!(minutes, [1, 2, 4]);
    }
}

#[test]
fn trial_has_no_result_if_the_clients_stop() {
    let mut run = start(quotas(3, 1), readers());
    run.run(7_000);
    run.closed_loop = Some(ClosedLoop { clients: 1, ..readers() });
    run.run(30_000);
    assert_eq!(run.view.ranges.len(), 3);
    expect_explained(&run, &["no result"]);
}

#[test]
fn split_that_relieves_clients_with_a_fixed_rate_is_kept() {
    let mut run = start(quotas(3, 1), ClosedLoop { clients: 68, ..readers() });
    run.run(30_000);
    expect_explained(&run, &["kept"]);
}

#[test]
fn thin_entries_on_shared_cores_merge_in_about_ten_seconds_for_good() {
    for seed in SEEDS {
        let mut run = start(shared(8, seed), writers(64));
        let before = run.throughput;
        run.run(12_000);
        assert_eq!(run.view.ranges.len(), 1, "seed {seed}: {:?}", run.log);
        assert!(run.throughput > 2.0 * before);
        run.log.clear();
        run.run(60_000);
        assert!(run.log.is_empty(), "seed {seed}: {:?}", run.log);
    }
}

#[test]
fn no_layout_oscillates_or_loses_throughput() {
    for (nodes, capacity) in [(3, 0.2), (6, 0.2), (5, 2.0)] {
        for load in
            [writers(64), writers(256), writers(1024), ClosedLoop { writes: 0.1, ..readers() }]
        {
            let mut run = start(Setup { nodes, capacity, ..shared(8, 1) }, load);
            let before = run.throughput;
            run.run(90_000);
            assert!(run.throughput > 0.95 * before, "{nodes} {load:?}: {:?}", run.log);
            run.log.clear();
            run.run(70_000);
            assert!(run.log.is_empty(), "{nodes} {load:?}: {:?}", run.log);
        }
    }
}

#[test]
fn warm_merges_keep_the_boundaries_of_an_operator() {
    let mut run = start(shared(8, 1), writers(64));
    run.view.ranges[3].is_automatic = false;
    run.run(60_000);
    let ids: Vec<_> = run.view.ranges.iter().map(|range| range.descriptor.id.0).collect();
    assert_eq!(ids, [1, 4]);
    expect_explained(&run, &["counts as an operator's"]);
}

#[test]
fn warm_merges_give_up_cached_columns_once_they_would_have_saved_the_scan() {
    let mut run = start(shared(8, 1), writers(64));
    run.view.ranges.iter_mut().for_each(|range| range.has_columns = true);
    run.run(4000);
    assert_eq!(run.view.ranges.len(), 8);
    expect_explained(&run, &["queries use its columns", "would not have saved that yet"]);
    run.run(40_000);
    assert_eq!(run.view.ranges.len(), 1, "{:?}", run.log);
}

#[test]
fn warm_merges_are_cheap_if_the_surviving_leader_has_stored_the_columns() {
    for is_on_survivor in [true, false] {
        let mut run = start(shared(8, 1), writers(64));
        for range in &mut run.view.ranges {
            let nodes = run.view.nodes.keys().copied();
            range.stored_on =
                nodes.filter(|&n| is_on_survivor || Some(n) == range.leader).collect();
            range.has_columns = true;
        }
        run.run(4000);
        assert_eq!(run.view.ranges.len() < 8, is_on_survivor, "{:?}", run.log);
    }
}

#[test]
fn warm_ranges_stay_under_sequential_writes_or_reads_or_if_merges_are_off() {
    let sequential = ClosedLoop { machine_cores: 0.4, ..writers(1) };
    for (load, cold_cores) in [(sequential, 0.01), (readers(), 0.01), (writers(64), 0.0)] {
        let mut run =
            start_with(shared(8, 1), load, Settings { cold_cores, ..Settings::default() });
        run.run(60_000);
        assert_eq!(run.view.ranges.len(), 8, "{load:?}");
    }
}

#[test]
fn no_leader_is_transferred_for_a_gain_within_the_noise() {
    let mut world = World::new(3);
    let ranges = [
        ("", [1, 2, 3], 0.147),
        ("b", [1, 2, 3], 0.004),
        ("c", [2, 3, 1], 0.13),
        ("d", [3, 1, 2], 0.18),
    ];
    for (id, (start, nodes, cores)) in (1..).zip(ranges) {
        world.range(start, &nodes);
        world.cores(id, cores);
    }
    assert_eq!(world.run(20_000), []);
}
