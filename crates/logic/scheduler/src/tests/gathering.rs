//! Leaders gather where the requests enter, and spread when their node runs short.

use super::world::lines;
use crate::simulator::{ClosedLoop, Demand, Setup, Simulation};
use crate::{Action, ColumnMemory, DesiredState, Rule, Scheduler, Settings};
use isotherm_types::health::Impairment;
use isotherm_types::{NodeId, RangeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const SEEDS: std::ops::Range<u64> = 1..4;
/// Each write has an entry of its own, so a node of [`quotas`] is fully busy with about 950 per second.
const SEQUENTIAL: ClosedLoop =
    ClosedLoop { clients: 1, writes: 1.0, machine_cores: 2.0, split_penalty: 1.0 };
const MANY: ClosedLoop = ClosedLoop { clients: 1024, ..SEQUENTIAL };

/// Without merges, which would leave fewer leaders to gather.
fn settings() -> Settings {
    Settings { cold_cores: 0.0, ..Settings::default() }
}

fn quotas(seed: u64) -> Setup {
    Setup { seed, ranges: 8, capacity: 0.2, ..Setup::default() }
}

/// A cluster with spread leaders, in which 15 writes per second begin to enter at `callers`. Each letter of `zones` is the zone
/// of a node, and the meta leader is in the zone `a`.
fn start_with(setup: Setup, zones: &str, callers: &[u64], settings: Settings) -> Simulation {
    let mut run = Simulation::new(setup, Demand::base(&[1.0], 1e-6), Scheduler::new(settings));
    for (node, zone) in run.view.nodes.values_mut().zip(zones.chars()) {
        node.labels = Arc::new(BTreeMap::from([("zone".to_owned(), zone.to_string())]));
    }
    run.view.meta_zone = (!zones.is_empty()).then(|| "a".to_owned());
    (run.closed_loop, run.rate_max) = (Some(SEQUENTIAL), 15.0);
    run.callers = Some(callers.iter().copied().map(NodeId).collect());
    run
}

fn start(callers: &[u64]) -> Simulation {
    start_with(quotas(1), "abc", callers, settings())
}

/// Eight leaders that have gathered on the first node.
fn gathered(seed: u64, zones: &str, settings: Settings) -> Simulation {
    let mut run = start_with(quotas(seed), zones, &[1], settings);
    run.run(60_000);
    assert_eq!(led(&run), [8, 0, 0], "{:?}", run.log);
    run.log.clear();
    run
}

/// The number of leaders on each node.
fn led(run: &Simulation) -> Vec<usize> {
    let count = |node| run.view.ranges.iter().filter(|range| range.leader == Some(node)).count();
    run.view.nodes.keys().copied().map(count).collect()
}

fn transfers(run: &Simulation) -> usize {
    run.log.iter().filter(|(_, d)| matches!(d.action, Some(Action::Transfer { .. }))).count()
}

#[track_caller]
fn expect_summary(run: &Simulation, part: &str) {
    let summary = run.scheduler.leaders_summary().unwrap_or_default();
    assert!(summary.contains(part), "{summary:?} after {:?}", run.log);
}

#[test]
fn leaders_and_the_meta_leader_gather_where_one_sequential_client_enters() {
    for seed in SEEDS {
        let mut run = start_with(quotas(seed), "abc", &[2], settings());
        run.run(19_000);
        assert!(run.log.is_empty(), "a short load moves nothing: {:?}", run.log);
        assert_eq!(run.scheduler.leaders_summary(), None);
        run.run(11_000);
        assert_eq!((led(&run), transfers(&run)), (vec![0, 8, 0], 5), "{:?}", run.log);
        assert_eq!(run.scheduler.meta_zone(), None);
        run.run(15_000);
        assert_eq!(run.scheduler.meta_zone(), Some("b"));
        let explained = lines(run.explain(RangeId(1)).iter());
        let why =
            r#"leaders are gathered on n2 in zone "b", because 100 % of the requests enter there"#;
        assert!(explained.contains(&format!("Gather: leave r1: {why}\n")), "{explained}");
    }
}

#[test]
fn new_meta_leader_leaves_gathered_leaders_together() {
    // The negative control: without the age of the load from the nodes, they spread.
    for knows_age in [true, false] {
        let mut run = gathered(1, "abc", settings());
        run.scheduler = Scheduler::new(settings());
        for rates in run.view.nodes.values_mut().filter_map(|node| node.requests.as_mut()) {
            rates.written_ms *= u64::from(knows_age);
        }
        run.run(60_000);
        assert_eq!(run.log.is_empty(), knows_age, "{:?}", run.log);
    }
}

#[test]
fn leaders_join_the_meta_leader_if_no_zone_stands_out() {
    let mut run = start(&[1, 2, 3]);
    run.view.meta_zone = Some("c".to_owned());
    run.run(60_000);
    assert_eq!((led(&run), run.scheduler.meta_zone()), (vec![0, 0, 8], None));
    expect_summary(&run, "no zone stands out, and the meta leader is there");
}

#[test]
fn leaders_gather_without_zones_and_for_clients_that_route_by_themselves() {
    for (callers, expected) in [(vec![3], [0, 0, 8]), (vec![], [8, 0, 0])] {
        let mut run = start_with(quotas(1), "", &callers, settings());
        run.run(60_000);
        assert_eq!(led(&run), expected);
        assert_eq!(run.scheduler.meta_zone(), None);
    }
}

#[test]
fn leaders_follow_their_callers_only_after_a_lasting_change() {
    let mut run = gathered(1, "abc", settings());
    for (node, ms) in [(2, 10_000), (1, 30_000), (3, 15_000)] {
        run.callers = Some(vec![NodeId(node)]);
        run.run(ms);
    }
    assert!(run.log.is_empty(), "{:?}", run.log);
    run.run(20_000);
    assert_eq!(led(&run), [0, 0, 8]);
}

#[test]
fn named_zone_comes_before_the_callers_if_it_has_a_node() {
    for (zone, expected, why) in [
        ("c", [0, 0, 8], "leaders.zone names that zone"),
        ("x", [0, 8, 0], r#"no node in zone "x" of leaders.zone can lead, and 100 %"#),
    ] {
        let named = Settings { leader_zone: Some(zone.to_owned()), ..settings() };
        let mut run = start_with(quotas(1), "abc", &[2], named);
        run.run(60_000);
        assert_eq!(led(&run), expected);
        expect_summary(&run, why);
    }
}

#[test]
fn nothing_gathers_for_reads_or_while_a_node_reports_no_requests() {
    let (mut reads, mut older) = (start(&[1]), start(&[1]));
    reads.closed_loop = Some(ClosedLoop { writes: 0.0, ..SEQUENTIAL });
    older.callers = None;
    for mut run in [reads, older] {
        run.run(60_000);
        assert_eq!(run.metrics.by(Rule::Gather), 0);
    }
}

#[test]
fn leader_that_an_operator_has_placed_stays_for_a_while() {
    let mut run = gathered(1, "abc", settings());
    run.view.ranges[0].leader = Some(NodeId(3));
    run.run(14_000);
    assert!(run.log.is_empty(), "{:?}", run.log);
    run.run(3_000);
    assert_eq!(led(&run), [8, 0, 0]);
}

#[test]
fn drains_and_impairments_come_before_gathering() {
    let slow = Some(Impairment::SlowDisk(Duration::from_millis(300)));
    for (intent, impairment) in [(DesiredState::Draining, None), (DesiredState::Active, slow)] {
        let mut run = gathered(1, "abc", settings());
        let set = |run: &mut Simulation, intent, impairment| {
            let node = run.view.nodes.get_mut(&NodeId(1)).expect("the first node");
            (node.intent, node.impairment) = (intent, impairment);
        };
        set(&mut run, intent, impairment);
        run.run(1_000);
        assert_eq!(led(&run)[0], 0);
        run.run(30_000);
        assert_eq!(led(&run).contains(&8), impairment.is_none(), "{:?}", run.log);
        assert_eq!(run.scheduler.meta_zone(), None);
        set(&mut run, DesiredState::Active, None);
        run.run(90_000);
        assert_eq!(led(&run), [8, 0, 0], "{:?}", run.log);
    }
}

#[test]
fn saturated_machine_that_all_nodes_share_keeps_its_leaders_together() {
    let mut run = start_with(Setup { capacity: 2.0, ..quotas(1) }, "", &[1, 2, 3], settings());
    (run.closed_loop, run.rate_max) = (Some(ClosedLoop { clients: 64, ..MANY }), f64::INFINITY);
    run.run(120_000);
    assert_eq!((led(&run), transfers(&run)), (vec![8, 0, 0], 5), "{:?}", run.log);
}

/// The throughput of gathered leaders at the start of an overload, and 15 s later.
fn overloaded(nodes: u64, seed: u64, settings: Settings) -> (f64, f64) {
    let mut run = start_with(Setup { nodes, ranges: 24, ..quotas(seed) }, "", &[1], settings);
    run.run(60_000);
    assert_eq!(led(&run)[0] as u64, 24 * 3 / nodes, "{:?}", run.log);
    (run.closed_loop, run.rate_max) = (Some(MANY), f64::INFINITY);
    run.run(100);
    let before = run.throughput;
    run.run(14_900);
    (before, run.throughput)
}

#[test]
fn load_that_one_node_cannot_carry_spreads_within_15_s_and_scales_with_the_nodes() {
    for seed in SEEDS {
        let [three, six] = [3, 6].map(|nodes| overloaded(nodes, seed, settings()));
        assert!(three.1 > 1.3 * three.0 && six.1 > 1.2 * six.0, "{three:?} {six:?}");
        assert!(six.1 > 1.6 * three.1, "{three:?} {six:?}");
    }
    // The negative control.
    let (before, after) = overloaded(3, 1, Settings { spread_above: f64::INFINITY, ..settings() });
    assert!(after < 1.01 * before, "{before} {after}");
}

#[test]
fn hot_range_that_is_gathered_still_splits_and_migrates() {
    let [three, six] = [3, 6].map(|nodes| {
        let setup = Setup { nodes, ranges: 1, ..quotas(1) };
        let mut run = start_with(setup, "", &[1], Settings::default());
        run.run(60_000);
        expect_summary(&run, "gathered on n1");
        (run.closed_loop, run.rate_max) = (Some(MANY), f64::INFINITY);
        run.run(15_000);
        let early = run.throughput;
        run.run(120_000);
        assert!(run.throughput > 0.95 * early, "{:?}", run.log);
        early
    });
    assert!(six > 1.6 * three, "{three} {six}");
}

#[test]
fn leaders_spread_within_their_zone_first_and_gather_when_the_load_has_gone() {
    let mut run = gathered(1, "aab", settings());
    run.rate_max = 880.0;
    run.run(40_000);
    assert_eq!(led(&run), [4, 4, 0], "{:?}", run.log);
    expect_summary(&run, "on several nodes, because their node was");
    expect_summary(&run, ": kept");
    run.rate_max = 15.0;
    run.run(60_000);
    assert_eq!(led(&run), [8, 0, 0], "{:?}", run.log);
}

#[test]
fn load_near_the_threshold_moves_no_leader_back_and_forth() {
    let transfers_with = |seed, settings| {
        let mut run = gathered(seed, "abc", settings);
        for rate in [700.0, 850.0].repeat(10) {
            run.rate_max = rate;
            run.run(40_000);
        }
        transfers(&run)
    };
    for seed in SEEDS {
        assert_eq!(transfers_with(seed, settings()), 5);
    }
    // The negative control has one threshold for both directions, and no pause.
    let flaps = transfers_with(1, Settings { gather_below: 0.8, return_after_ms: 0, ..settings() });
    assert!(flaps > 50, "{flaps}");
}

#[test]
fn spread_that_does_not_pay_is_undone_and_not_repeated_at_once() {
    let mut run = gathered(1, "abc", settings());
    (run.closed_loop, run.rate_max) = (Some(MANY), f64::INFINITY);
    run.run_until(15_000, |run| !run.log.is_empty()).expect("a spread");
    run.closed_loop = Some(ClosedLoop { split_penalty: 2.0, ..MANY });
    run.run(60_000);
    assert_eq!(led(&run), [8, 0, 0], "{:?}", run.log);
    expect_summary(&run, "it did not pay, no further trial for");
}

#[test]
fn leaders_spread_and_stay_apart_if_their_columns_need_the_memory_of_several_nodes() {
    let mut run = gathered(1, "abc", settings());
    run.view.ranges.iter_mut().for_each(|range| range.has_columns = true);
    let set = |run: &mut Simulation, used: [u64; 3]| {
        for (node, used_bytes) in run.view.nodes.values_mut().zip(used) {
            node.columns = ColumnMemory { used_bytes, limit_bytes: 100, is_short: used_bytes > 87 };
        }
    };
    set(&mut run, [90, 0, 0]);
    run.run(10_000);
    assert_eq!(led(&run), [3, 3, 2], "{:?}", run.log);
    expect_summary(&run, "spread, because n1 lacked memory for their columns");
    set(&mut run, [45, 45, 30]);
    run.run(200_000);
    assert_eq!(led(&run), [3, 3, 2], "{:?}", run.log);
    set(&mut run, [15, 15, 10]);
    run.run(30_000);
    assert_eq!(led(&run), [8, 0, 0], "{:?}", run.log);
}
