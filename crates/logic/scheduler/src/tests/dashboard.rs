//! Leaders with cached columns spread over the nodes, and then stay.

use crate::simulator::{Dashboard, Demand, Setup, Simulation};
use crate::{DesiredState, Scheduler, Settings};
use isotherm_types::NodeId;

const TWO_MINUTES_MS: u64 = 120_000;

/// Three nodes whose ranges have these `weights` in a load of `cores`.
fn start(weights: &[f64], cores: f64, mebibytes: u64, every_ms: u64) -> Simulation {
    let (ranges, bytes) = (weights.len() as u64, mebibytes << 20);
    let setup = Setup { seed: every_ms, ranges, bytes, capacity: 2.0, ..Setup::default() };
    let settings = Settings { ranges_min: weights.len(), hot_cores: 64.0, ..Settings::default() };
    let mut run = Simulation::new(setup, Demand::base(weights, cores), Scheduler::new(settings));
    run.dashboard = Some(Dashboard { every_ms, stored_bytes_per_second: None });
    run
}

/// Small and large tables under light and heavy, frequent and rare queries.
fn for_each_table(test: impl Fn(&mut Simulation, &str)) {
    for (ranges, mebibytes) in [(6, 1), (8, 200), (16, 200), (48, 50)] {
        for cores in [0.01, 0.8] {
            for every_ms in [1000, 2000, 15_000] {
                let mut run = start(&vec![1.0; ranges], cores, mebibytes, every_ms);
                run.run(60_000);
                test(&mut run, &format!("{ranges} ranges, {cores} cores, every {every_ms} ms"));
            }
        }
    }
}

fn restart_all(run: &mut Simulation) {
    for id in [1, 2, 3].map(NodeId) {
        run.view.nodes.get_mut(&id).expect("a node").intent = DesiredState::Draining;
        run.run(3000);
        run.stop(id);
        run.run(3000);
        run.start(id);
        run.view.nodes.get_mut(&id).expect("a node").intent = DesiredState::Active;
        run.run(3000);
    }
}

fn expect_spread_for_good(run: &mut Simulation, case: &str) {
    run.run(TWO_MINUTES_MS);
    let led = |&id| run.view.ranges.iter().filter(|range| range.leader == Some(id)).count();
    let leaders: Vec<_> = run.view.nodes.keys().map(led).collect();
    let mean = run.view.ranges.len() as f64 / leaders.len() as f64;
    let is_fair = |&has: &usize| (has as f64 - mean).abs() <= (mean / 10.0).max(1.0);
    assert!(leaders.iter().all(is_fair), "{case}: {leaders:?}");
    assert!(!leaders.contains(&0), "{case}: {leaders:?}");
    expect_rest(run, case);
}

fn expect_rest(run: &mut Simulation, case: &str) {
    run.log.clear();
    run.run(300_000);
    assert!(run.log.is_empty(), "{case}: {:?}", run.log);
}

#[test]
fn restarted_nodes_get_their_share_of_queried_leaders() {
    for_each_table(|run, case| {
        restart_all(run);
        expect_spread_for_good(run, case);
    });
}

#[test]
fn new_nodes_get_their_share_of_queried_leaders() {
    for restarts in [true, false] {
        for_each_table(|run, case| {
            if restarts {
                restart_all(run);
            }
            for _ in 0..3 {
                run.join();
            }
            expect_spread_for_good(run, case);
        });
    }
}

#[test]
fn bursts_of_queries_move_no_leader() {
    for_each_table(expect_rest);
}

#[test]
fn uneven_load_of_queries_is_spread_below_saturation() {
    let mut run = start(&[10.0, 1.0, 1.0].repeat(3), 0.8, 200, 1000);
    run.view.ranges.iter_mut().for_each(|range| range.has_columns = true);
    run.run(TWO_MINUTES_MS);
    assert!(run.unevenness() < 0.2, "{:?}", run.demanded());
    expect_rest(&mut run, "uneven");
}

fn store_columns(run: &mut Simulation, bytes_per_second: u64) {
    run.dashboard.as_mut().expect("set").stored_bytes_per_second = Some(bytes_per_second);
}

fn store_all_columns(run: &mut Simulation) {
    store_columns(run, 40 << 20);
    let is_stored = |run: &Simulation| run.view.ranges.iter().all(|r| r.stored_on.len() == 3);
    run.run_until(TWO_MINUTES_MS, is_stored).expect("stored");
    run.metrics.scans = 0;
}

#[test]
fn leaders_with_stored_columns_spread_without_scans_and_then_stay() {
    for (ranges, cores, every_ms) in [(8, 0.8, 1000), (8, 0.01, 2000), (16, 0.8, 15_000)] {
        let run = &mut start(&vec![1.0; ranges], cores, 200, every_ms);
        let case = &format!("every {every_ms} ms");
        run.run(60_000);
        store_all_columns(run);
        expect_rest(run, case);
        restart_all(run);
        expect_spread_for_good(run, case);
        for _ in 0..3 {
            run.join();
        }
        expect_spread_for_good(run, case);
        assert_eq!(run.metrics.scans, 0, "{case}");
    }
}

#[test]
fn leaders_with_stored_columns_spread_sooner() {
    let [stored_ms, scanned_ms] = [true, false].map(|is_stored| {
        let mut run = start(&[1.0; 24], 0.8, 150, 1000);
        run.run(60_000);
        if is_stored {
            store_all_columns(&mut run);
        }
        restart_all(&mut run);
        let begun = run.now_ms();
        run.run_until(TWO_MINUTES_MS, |run| run.unevenness() < 0.2).expect("spread") - begun
    });
    assert!(2 * stored_ms < scanned_ms, "{stored_ms} and {scanned_ms} ms");
}

#[test]
fn a_node_that_never_finishes_storing_gets_its_share_later() {
    let mut run = start(&[1.0; 12], 0.8, 50, 1000);
    store_all_columns(&mut run);
    store_columns(&mut run, 0);
    let new = run.join();
    run.run(TWO_MINUTES_MS);
    assert!(run.view.ranges.iter().all(|range| range.leader != Some(new)));
    expect_spread_for_good(&mut run, "never stored");
    assert!(run.metrics.scans > 0);
}
