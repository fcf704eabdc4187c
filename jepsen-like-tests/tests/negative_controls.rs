//! Negative controls: runs with a fault switch, which the checks must reject.

use std::collections::BTreeMap;

use isotherm_jepsen::nemesis::Fault;
use isotherm_jepsen::options::RunOptions;
use isotherm_jepsen::run::run;
use isotherm_jepsen::workload::Workload;
use isotherm_testkit::{faults_binary, skip};
use isotherm_types::Fault as Switch;

/// Most runs of a control. A short run shows its defect only if a fault hits at the right moment, which the seed
/// decides in part. One run after the other finds it sooner than a long run, which ends only when its time is over.
const RUNS_MAX: u64 = 18;

/// Runs with `switch` set on every node, with one seed after the other, until a run is not valid with a reason that
/// contains `because`. Fails if there is none.
async fn assert_rejected(mut options: RunOptions, switch: Switch, because: &str) {
    options.binary = Some(faults_binary().unwrap());
    options.node_env = BTreeMap::from([(switch.variable().to_owned(), "1".to_owned())]);
    for _ in 0..RUNS_MAX {
        let report = run(&options).await.unwrap();
        println!("{}", report.line());
        if report.skipped {
            return skip(&report.line());
        }
        let is_rejected = !report.valid && !report.undecided;
        if is_rejected && report.reason.is_some_and(|reason| reason.contains(because)) {
            return;
        }
        options.seed += 1;
    }
    panic!("{RUNS_MAX} runs did not find the defect");
}

#[tokio::test(flavor = "multi_thread")]
async fn set_check_finds_inserts_lost_without_log_sync() {
    let options = RunOptions::new(Workload::Set, &[Fault::PowerLossAll], 5, 4);
    assert_rejected(options, Switch::SkipSync, "missing").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn counter_check_finds_increments_applied_twice() {
    let mut options = RunOptions::new(Workload::Counter, &[Fault::KillAll], 5, 1);
    // Many clients, so that at each kill some increments are applied, but not yet acknowledged.
    options.clients = 64;
    assert_rejected(options, Switch::NoDedup, "key").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn register_check_finds_stale_reads_without_read_index() {
    let mut options = RunOptions::new(Workload::Register, &[Fault::CutOne], 10, 1);
    // With a single member of the meta service every cut hits a node. With many clients, some read there while
    // others already write to the next leader.
    (options.meta_nodes, options.clients) = (1, 24);
    assert_rejected(options, Switch::SkipReadConfirmation, "no order").await;
}

/// These defects need several ranges, but neither faults nor replicas.
fn on_one_node(workload: Workload) -> RunOptions {
    RunOptions { nodes: 1, meta_nodes: 1, ..RunOptions::new(workload, &[], 1, 1) }
}

#[tokio::test(flavor = "multi_thread")]
async fn ledger_check_finds_totals_that_ignore_intents() {
    assert_rejected(on_one_node(Workload::Ledger), Switch::ReadIgnoresIntents, "opening sum").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ledger_check_finds_repeats_within_one_range_that_count_as_new() {
    assert_rejected(on_one_node(Workload::Ledger), Switch::LoneCommitAsNew, "committed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ledger_check_finds_outcomes_of_a_batch_in_the_order_of_their_arrival() {
    assert_rejected(on_one_node(Workload::Ledger), Switch::OutcomesByArrival, "committed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn skew_check_finds_checks_that_leave_no_intent() {
    assert_rejected(on_one_node(Workload::Skew), Switch::CheckWithoutIntent, "write skew").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expiry_check_finds_renewals_that_commit_after_the_deadline() {
    assert_rejected(on_one_node(Workload::Expiry), Switch::CommitAfterExpiry, "does not hold")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dashboard_check_finds_kept_groups_without_rows() {
    let options = on_one_node(Workload::Dashboard);
    assert_rejected(options, Switch::TotalsKeepEmptyGroups, "differs from a scan").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn quotas_check_finds_builds_that_count_the_rows_of_writers_twice() {
    let options = RunOptions { seconds: 5, ..on_one_node(Workload::Quotas) };
    assert_rejected(options, Switch::BuildIgnoresWriters, "differs from its rows").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn quotas_check_finds_inserts_that_trust_a_cached_quota() {
    // A node forgets a quota that it changes itself.
    let options = RunOptions { meta_nodes: 1, ..RunOptions::new(Workload::Quotas, &[], 3, 1) };
    assert_rejected(options, Switch::BoundsNotGuarded, "passed its quota").await;
}
