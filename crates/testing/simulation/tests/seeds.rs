//! Runs some simulated clusters. `make seeds` runs more.
#![allow(missing_docs, clippy::unwrap_used)]

use std::process::{Command, Output};

fn seeds(arguments: &[&str]) -> Output {
    // Tests with real clusters run at the same time, and only they depend on real time.
    Command::new("nice")
        .args(["-n", "10", env!("CARGO_BIN_EXE_seeds")])
        .args(arguments)
        .output()
        .unwrap()
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs `count` lives, each of which takes about two seconds of one core.
#[track_caller]
fn assert_green(count: u32, arguments: &[&str]) {
    let count = count.to_string();
    let output = seeds(&[arguments, &["--count", count.as_str()]].concat());
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(text(&output).lines().last(), Some(&*format!("{count} seeds green")));
}

#[test]
fn a_dozen_clusters_stay_correct_under_all_simulated_faults() {
    assert_green(12, &["--from", "1"]);
}

#[test]
fn clusters_keep_their_guarantees_under_all_simulated_faults() {
    assert_green(88, &["--from", "1"]);
}

#[test]
fn one_seed_always_gives_the_same_messages() {
    let arguments = ["--seed", "1001"];
    // The second run has one core, as on another machine.
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let cores = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:")).unwrap();
    let core = cores.trim().split([',', '-']).next().unwrap();
    let mut on_one_core = Command::new("taskset");
    on_one_core.args(["--cpu-list", core, env!("CARGO_BIN_EXE_seeds")]).args(arguments);
    let runs = [seeds(&arguments), on_one_core.output().unwrap()].map(|output| text(&output));
    assert!(runs[0].contains("messages"), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn other_lives_at_the_same_time_do_not_change_a_life() {
    let lives = [(); 5].map(|()| std::thread::spawn(|| text(&seeds(&["--seed", "4"]))));
    let lives = lives.map(|life| life.join().unwrap());
    assert!(lives[0].contains("messages"), "{}", lives[0]);
    assert!(lives.iter().all(|life| *life == lives[0]), "{lives:#?}");
}

#[test]
fn one_cluster_survives_each_kind_of_mistake() {
    assert_green(9, &["--mistakes", "--keep-going"]);
}

#[test]
fn clusters_survive_the_mistakes_of_an_operator() {
    // Three of each kind.
    assert_green(27, &["--mistakes", "--keep-going"]);
}

#[test]
fn one_seed_with_a_mistake_always_gives_the_same_messages() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "1", "--mistakes", "older-member"])));
    assert!(runs[0].contains("\"messages\"") && runs[0].contains("older-member"), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn one_cluster_recovers_from_each_kind_of_loss() {
    assert_green(8, &["--losses", "--keep-going"]);
}

#[test]
fn clusters_grow_shrink_and_recover_from_losses() {
    // Two of each kind.
    assert_green(16, &["--losses", "--keep-going"]);
}

#[test]
fn one_seed_with_both_recoveries_always_gives_the_same_messages() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "1", "--losses", "two-machines"])));
    assert!(runs[0].contains("\"messages\"") && runs[0].contains("two-machines"), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn shortages_block_no_healthy_key_and_end_no_process() {
    // One of each kind.
    assert_green(6, &["--shortages", "--keep-going"]);
}

#[test]
fn one_seed_without_a_quorum_always_gives_the_same_messages() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "6", "--shortages", "primary-quorum"])));
    assert!(runs[0].contains("\"messages\""), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn every_range_serves_in_distant_zones_and_beside_a_slow_one() {
    // `distant`, and `slow-300` in the zone of the meta leader.
    assert_green(2, &["--zones", "--from", "20", "--keep-going"]);
}

#[test]
fn every_range_serves_all_zones_while_two_have_no_link() {
    let output = seeds(&["--seed", "12", "--zones", "cut-link"]);
    assert!(output.status.success(), "{}", text(&output));
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("without the meta leader: all ranges served after"));
}

#[test]
fn writes_wait_for_one_election_when_the_zone_of_all_leaders_is_lost() {
    for kind in ["killed", "silent"] {
        assert_green(2, &["--zones", kind, "--keep-going"]);
    }
}

#[test]
fn a_silent_zone_finds_writes_that_wait_for_a_timeout() {
    for rule in ["leader-successor", "oracle-successor"] {
        let output = text(&seeds(&["--without", rule, "--count", "2", "--keep-going"]));
        assert!(output.contains("the loss of all leaders held a write"), "{rule}: {output}");
    }
}

#[test]
fn events_between_zones_wait_in_no_queue() {
    let output = seeds(&["--seed", "1", "--round-trips"]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
fn transactions_and_expiry_keep_their_guarantees_under_faults() {
    // One of each workload.
    assert_green(5, &["--transactions", "--keep-going"]);
}

#[test]
fn kept_answers_equal_scans_beside_undos_restores_and_changed_declarations() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "12", "--transactions"])));
    assert!(runs[0].contains(r#""workload":"dashboard""#), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn watches_return_every_change_under_faults() {
    assert_green(3, &["--watches", "--transactions", "--keep-going"]);
}

#[test]
fn one_seed_with_transactions_always_gives_the_same_messages() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "9", "--transactions"])));
    assert!(runs[0].contains("\"messages\""), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn stale_leased_timestamps_break_no_snapshot_watch_or_transaction() {
    assert_green(2, &["--frozen-clocks", "--keep-going"]);
}

#[test]
fn frozen_clocks_find_each_broken_rule_of_leased_timestamps() {
    for (rule, report) in [
        ("lease-reads", "Return: the snapshot at"),
        ("lease-takeover", "Takeover: the snapshot at"),
        ("lease-prepares", "Commit: a transaction is not atomic"),
        ("write-confirmation", "began after"),
        ("withdrawal", "Provisional: the write"),
        ("issuer-votes", "Provisional: the write"),
        ("fresh-votes", "Provisional: the write"),
    ] {
        let output = text(&seeds(&["--without", rule, "--count", "2", "--keep-going"]));
        assert!(output.contains(report), "{rule}: {output}");
    }
}

#[test]
fn leader_that_was_stopped_with_its_clocks_returns_old_values_only_with_leases() {
    for seed in ["1", "2", "3"] {
        let output = seeds(&["--seed", seed, "--events", "0", "--situation", "stopped-leader"]);
        assert!(output.status.success(), "{}", text(&output));
    }
    for rule in ["quorum-reads", "confirmation-order"] {
        let output = text(&seeds(&["--without", rule, "--count", "4", "--keep-going"]));
        assert!(output.contains("to a read after a write"), "{rule}: {output}");
    }
}

#[test]
fn counters_constraints_and_bounds_hold_beside_changed_declarations() {
    assert_green(1, &["--tables", "--from", "72000", "--keep-going"]);
}
