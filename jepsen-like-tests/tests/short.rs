//! The short part of the suite, with fixed seeds: one run of each workload under the fault that is most
//! likely to break it, on real processes of the release binary.

use isotherm_jepsen::cluster_target::Reading;
use isotherm_jepsen::nemesis::Fault;
use isotherm_jepsen::options::RunOptions;
use isotherm_jepsen::report::Report;
use isotherm_jepsen::run::run;
use isotherm_jepsen::workload::Workload;

async fn report(workload: Workload, fault: Fault, seconds: u64, seed: u64) -> Report {
    let report = run(&RunOptions::new(workload, &[fault], seconds, seed)).await.unwrap();
    println!("{}", report.line());
    report
}

fn assert_reads_were_shared_and_relayed(report: &Report) {
    let reads = report.hot_reads.unwrap_or_default();
    assert!(reads.shared > 0 && reads.relayed > 0, "{}", report.line());
}

#[tokio::test(flavor = "multi_thread")]
async fn registers_are_linearizable_while_nodes_are_killed() {
    let report = report(Workload::Register, Fault::Kill, 10, 1).await;
    assert!(report.valid, "{}", report.line());
    assert_reads_were_shared_and_relayed(&report);
}

#[tokio::test(flavor = "multi_thread")]
async fn increments_count_once_while_all_processes_are_killed() {
    let report = report(Workload::Counter, Fault::KillAll, 10, 2).await;
    assert!(report.valid, "{}", report.line());
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_inserts_survive_a_power_loss_of_all_processes() {
    let report = report(Workload::Set, Fault::PowerLossAll, 10, 3).await;
    if report.skipped {
        return isotherm_testkit::skip(&report.line());
    }
    assert!(report.valid, "{}", report.line());
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshots_are_consistent_while_ranges_split_and_leaders_move() {
    let faults = [Fault::Split, Fault::Transfer];
    let report = run(&RunOptions::new(Workload::Comments, &faults, 5, 4)).await.unwrap();
    println!("{}", report.line());
    assert!(report.valid, "{}", report.line());
}

#[tokio::test(flavor = "multi_thread")]
async fn totals_are_consistent_while_nodes_are_killed() {
    let report = report(Workload::Sums, Fault::Kill, 5, 5).await;
    assert!(report.valid, "{}", report.line());
}

#[tokio::test(flavor = "multi_thread")]
async fn registers_are_linearizable_while_links_are_cut_and_clocks_jump() {
    let faults = [Fault::CutMajority, Fault::CutOneWay, Fault::ClockJump];
    let report = run(&RunOptions::new(Workload::Register, &faults, 25, 7)).await.unwrap();
    println!("{}", report.line());
    if report.skipped {
        return isotherm_testkit::skip(&report.line());
    }
    assert!(report.valid, "{}", report.line());
    assert_reads_were_shared_and_relayed(&report);
}

/// Negative control of the two tests above: reading one range after the other, each at its newest state,
/// gives no snapshot, and the checks must find that. It needs no fault switch.
#[tokio::test(flavor = "multi_thread")]
async fn reads_of_ranges_at_different_times_are_rejected() {
    let mut options = RunOptions::new(Workload::Comments, &[], 2, 6);
    options.reading = Reading::PerRangeNewest;
    let report = run(&options).await.unwrap();
    println!("{}", report.line());
    assert!(!report.valid, "the check missed the defect: {}", report.line());
    let reason = report.reason.clone().unwrap_or_default();
    assert!(reason.contains("but lacks"), "rejected for another reason: {}", report.line());
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_equal_their_rows_and_quotas_hold_while_nodes_are_killed() {
    let mut options = RunOptions::new(Workload::Quotas, &[Fault::Kill], 8, 9);
    options.calm_max = std::time::Duration::from_secs(3);
    let report = run(&options).await.unwrap();
    assert!(report.valid, "{}", report.line());
}

/// The simulation runs all workloads of transactions under faults, and costs less time.
#[tokio::test(flavor = "multi_thread")]
async fn transfers_across_ranges_are_exact_while_ranges_split() {
    let mut options = RunOptions::new(Workload::Ledger, &[Fault::Split], 5, 8);
    // All clients share the accounts, so one stalled process holds up all of them, until its intents are aborted.
    options.calm_max = std::time::Duration::from_secs(3);
    options.watches = true;
    let report = run(&options).await.unwrap();
    println!("{}", report.line());
    assert!(report.valid && report.watches["watch: scan"] > 0, "{}", report.line());
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_commands_are_exact_and_in_order_while_ranges_split() {
    let mut options = RunOptions::new(Workload::Redis, &[Fault::Split], 5, 9);
    // All clients share the accounts, as above.
    options.calm_max = std::time::Duration::from_secs(3);
    let report = run(&options).await.unwrap();
    println!("{}", report.line());
    assert!(report.valid, "{}", report.line());
}
