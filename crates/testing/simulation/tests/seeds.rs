//! Runs some simulated clusters. `make seeds` runs more.
#![allow(missing_docs, clippy::unwrap_used)]

use std::process::{Command, Output};

/// Number of lives: each takes about two seconds of one core.
const LIVES: &str = "88";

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

#[test]
fn clusters_keep_their_guarantees_under_all_simulated_faults() {
    let output = seeds(&["--from", "1", "--count", LIVES]);
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(text(&output).lines().last(), Some(&*format!("{LIVES} seeds green")));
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
fn clusters_survive_the_mistakes_of_an_operator() {
    // Three of each kind.
    let output = seeds(&["--mistakes", "--count", "27", "--keep-going"]);
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(text(&output).lines().last(), Some("27 seeds green"));
}

#[test]
fn one_seed_with_a_mistake_always_gives_the_same_messages() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "1", "--mistakes", "older-member"])));
    assert!(runs[0].contains("\"messages\"") && runs[0].contains("older-member"), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn clusters_grow_shrink_and_recover_from_losses() {
    // Two of each kind.
    let output = seeds(&["--losses", "--count", "14", "--keep-going"]);
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(text(&output).lines().last(), Some("14 seeds green"));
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
    let output = seeds(&["--shortages", "--count", "6", "--keep-going"]);
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(text(&output).lines().last(), Some("6 seeds green"));
}

#[test]
fn one_seed_without_a_quorum_always_gives_the_same_messages() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "6", "--shortages", "home-quorum"])));
    assert!(runs[0].contains("\"messages\""), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}

#[test]
fn transactions_and_expiry_keep_their_guarantees_under_faults() {
    // One of each workload.
    let output = seeds(&["--transactions", "--count", "5", "--keep-going"]);
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(text(&output).lines().last(), Some("5 seeds green"));
}

#[test]
fn one_seed_with_transactions_always_gives_the_same_messages() {
    let runs = [(); 2].map(|()| text(&seeds(&["--seed", "9", "--transactions"])));
    assert!(runs[0].contains("\"messages\""), "{}", runs[0]);
    assert_eq!(runs[0], runs[1]);
}
