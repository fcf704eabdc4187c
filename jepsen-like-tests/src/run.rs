//! One run: starts a cluster, runs clients under faults, heals the cluster, and checks the history.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use isotherm_testkit::{LogAlarm, Member, ProcessCluster, faults_binary, unsupported};

use crate::aftermath;
use crate::availability;
use crate::check::{Verdict, check_operations};
use crate::cluster_target::{ClusterTarget, Timeouts};
use crate::disk_watch::DiskWatch;
use crate::evidence;
use crate::history::{Event, Meta, Recorder, save};
use crate::hot_reads;
use crate::kept_answers;
use crate::nemesis::{FaultOutcome, Nemesis, NemesisReport, is_expected};
use crate::operation::{Counts, Outcome, pair};
use crate::options::RunOptions;
use crate::preparation::prepare;
use crate::redis::Ports;
use crate::report::Report;
use crate::stored_columns;
use crate::watches::{CHANGE, Plan, USUAL_RETENTION};
use crate::workload::{Running, Workload};

/// Limit on the first start, for a machine that is busy with other tests.
const START_MAX: Duration = Duration::from_secs(60);
/// Limit on the time from the healing until the cluster is ready and every range accepts writes.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
/// Limit on the checks after the final reads.
const AFTERMATH_MAX: Duration = Duration::from_secs(30);
/// Limit on the final reads.
const FINAL_READS_MAX: Duration = Duration::from_secs(60);
/// Limit on the final reads of a cluster that has already failed a check.
const FINAL_READS_BROKEN_MAX: Duration = Duration::from_secs(10);
/// Least number of acknowledged operations per second; a run with fewer is not valid. Clients perform hundreds, but
/// a cluster that loses power again and again on a busy machine spends most of its time with restarts.
const OK_PER_SECOND_MIN: u64 = 1;
/// Least number of scans and sums per minute in the workloads about snapshots.
const SNAPSHOTS_PER_MINUTE_MIN: u64 = 15;
/// Least duration of a run that has to store columns, if its workload reads them.
const STORING_SECONDS: u64 = 20;
/// Number of log lines that the reason of a failed run quotes.
const ALARMS_LISTED: usize = 3;

/// Runs the workload and checks its history. Faults of the store are in the report; an error means that
/// the test itself could not continue. Needs tokio's multi-threaded runtime. Boxed, so that crates which await it do
/// not compile all of it again.
pub fn run(options: &RunOptions) -> LocalBoxFuture<'_, anyhow::Result<Report>> {
    Box::pin(run_once(options))
}

async fn run_once(options: &RunOptions) -> anyhow::Result<Report> {
    let mut report = Report::new(options);
    if let Some(reason) = options.nemesis.iter().find_map(|fault| fault.unsupported()) {
        (report.skipped, report.reason) = (true, Some(format!("skipped: {reason}")));
        return Ok(report);
    }
    let mut layout = options.cluster();
    if layout.binary.is_none() && options.nemesis.iter().any(|fault| !fault.switches().is_empty()) {
        layout.binary = Some(faults_binary()?);
    }
    let mut cluster = match ProcessCluster::start(&layout) {
        Ok(cluster) => cluster,
        Err(error) => match unsupported(&error) {
            Some(reason) => {
                (report.skipped, report.reason) = (true, Some(format!("skipped: {reason}")));
                return Ok(report);
            }
            None => return Err(error),
        },
    };
    let disk = DiskWatch::start().context("watch the disk")?;
    cluster.wait_ready(START_MAX).await.context("start the cluster")?;
    let recorder = Arc::new(Recorder::default());
    let checked = watched_work(options, &mut cluster, &recorder, &mut report).await?;
    report.disk_stalls = disk.stalls_ms(recorder.start());
    let (events, meta) = (recorder.events(), meta(options));
    if let Some(path) = &options.history {
        save(path, &meta, &events)?;
    }
    let checked = match checked.and(check_history(options, &events, &mut report)) {
        Ok(()) => check_logs(options, &cluster, &disk)?,
        invalid => invalid,
    };
    (report.valid, report.reason) = (checked.is_ok(), checked.err());
    if let (false, Some(parent)) = (report.valid, &options.keep_failed) {
        report.kept = Some(evidence::keep(parent, &cluster, &meta, &events, &report)?);
    }
    Ok(report)
}

/// Does the [`work`], beside watchers if the options ask for them. Their failure is a fault of the store.
async fn watched_work(
    options: &RunOptions,
    cluster: &mut ProcessCluster,
    recorder: &Arc<Recorder>,
    report: &mut Report,
) -> anyhow::Result<Result<(), String>> {
    let meta = cluster.meta_addresses();
    let last = ClusterTarget::connect(&meta, Timeouts::Final)?;
    prepare(last.client(), options.workload, options.pace.idle_periods, options.seed).await?;
    if !options.watches {
        return work(options, cluster, last, recorder, report).await;
    }
    let is_short = options.workload == Workload::Reinsert;
    let retention = if is_short { Duration::from_secs(1) } else { USUAL_RETENTION };
    let (plan, client) =
        (Plan { seed: options.seed, retention, ..Plan::default() }, last.client().clone());
    let mut worked = Ok(Ok(()));
    let mut working = async {
        worked = work(options, cluster, last, recorder, report).await;
        // The watchers cannot catch up with a cluster that is broken.
        anyhow::ensure!(matches!(worked, Ok(Ok(()))));
        Ok(())
    }
    .boxed_local();
    if options.workload == Workload::Ledger {
        working = plan.with_total(&client, working).boxed_local();
    }
    let watched = plan.during(&meta, working).boxed_local().await;
    report.watches.append(&mut plan.counts.lock());
    let seen = match report.watches.get(CHANGE) {
        None | Some(0) => Err("the watchers have got no change in the whole run".to_owned()),
        Some(_) => Ok(()),
    };
    Ok(worked?.and(watched.map_err(|error| format!("{error:#}"))).and(seen))
}

/// Runs the workload, the faults, and the checks of the healed cluster. The inner error is a fault of
/// the store.
async fn work(
    options: &RunOptions,
    cluster: &mut ProcessCluster,
    last: ClusterTarget,
    recorder: &Arc<Recorder>,
    report: &mut Report,
) -> anyhow::Result<Result<(), String>> {
    let meta = cluster.meta_addresses();
    let redis = if options.workload.is_redis() {
        Some(Ports::prepare(cluster, last.client(), options.workload).await?)
    } else {
        None
    };
    let has_hot_keys = options.workload == Workload::Register;
    let has_totals = options.workload.has_sql_totals();
    let [hot, storing, keeping] =
        [has_hot_keys, options.reads_columns(), has_totals].map(|is_watched| {
            let watched = if is_watched { cluster.nodes() } else { Vec::new() };
            Vec::from_iter(watched.into_iter().map(|node| cluster.process(node).http()))
        });
    let end = Instant::now() + Duration::from_secs(options.seconds);
    let mut running = start_clients(options, &meta, redis.as_ref(), Arc::clone(recorder))?;
    let nemesis = Nemesis::new(cluster, last.client().clone(), options.seed, recorder)
        .splitting_under(options.workload.row_prefixes());
    let injected = nemesis.run(&options.nemesis, end).boxed_local();
    let injected = running.with_operator(last.clone(), injected).boxed_local();
    let injected = Box::pin(kept_answers::count_during(&keeping, injected));
    let injected = Box::pin(stored_columns::count_during(&storing, injected));
    let (((injected, kept), columns), reads) = hot_reads::count_during(&hot, injected).await;
    let injected = injected?;
    report.hot_reads = has_hot_keys.then_some(reads);
    report.stored_columns = options.reads_columns().then_some(columns);
    report.kept_answers = has_totals.then_some(kept);
    running.stop();
    cluster.heal()?;
    let healed = Instant::now();
    let ready = cluster.wait_ready(RECOVERY_MAX).await;
    report.ready_ms = u64::try_from(healed.elapsed().as_millis()).unwrap_or(u64::MAX);
    let writable = aftermath::check_writable(last.client(), healed + RECOVERY_MAX).await;
    report.faults.clone_from(&injected.records);
    let joined = running.join().await;
    let mut checked = check_faults(options, &injected)
        .and(ready.map_err(|error| format!("not ready after healing: {error:#}")))
        .and(writable)
        .and(joined);
    // The final reads follow even after a failure, so that the saved history is complete.
    let timeout = if checked.is_ok() { FINAL_READS_MAX } else { FINAL_READS_BROKEN_MAX };
    checked = checked.and(match &redis {
        Some(ports) => running.finish(ports.last_target(), timeout).await,
        None => running.finish(last.clone(), timeout).await,
    });
    if let Some(ports) = &redis {
        checked = checked.and(ports.check(options.seconds));
    }
    if checked.is_ok() {
        let deadline = Instant::now() + AFTERMATH_MAX;
        checked = aftermath::check(last.client(), deadline).await;
    }
    Ok(checked)
}

fn start_clients(
    options: &RunOptions,
    meta: &[String],
    redis: Option<&Ports>,
    recorder: Arc<Recorder>,
) -> anyhow::Result<Running> {
    let RunOptions { workload, seed, pace, .. } = *options;
    if let Some(ports) = redis {
        let targets: Vec<_> = (0..options.clients).map(|number| ports.target(number)).collect();
        return Ok(Running::start(workload, targets, recorder, seed, pace));
    }
    let mut targets = Vec::new();
    for number in 0..options.clients {
        let timeouts = if number % 2 == 0 { Timeouts::Short } else { Timeouts::Long };
        targets.push(ClusterTarget::connect(meta, timeouts)?.reading(options.reading));
    }
    Ok(Running::start(workload, targets, recorder, seed, pace))
}

fn check_faults(options: &RunOptions, injected: &NemesisReport) -> Result<(), String> {
    if let Some(crash) = injected.crashes.first() {
        return Err(crash.clone());
    }
    for fault in &options.nemesis {
        let installed = |o: &FaultOutcome| *o == FaultOutcome::Installed;
        if !injected.records.iter().any(|r| r.fault == *fault && installed(&r.outcome)) {
            return Err(format!("the fault {} was never injected", fault.name()));
        }
    }
    Ok(())
}

fn check_history(
    options: &RunOptions,
    events: &[Event],
    report: &mut Report,
) -> Result<(), String> {
    let operations = pair(events).map_err(|reason| format!("malformed history: {reason}"))?;
    report.count(Counts::of(&operations));
    for operation in operations.iter().filter(|o| o.outcome == Outcome::Ok) {
        *report.ok_by_function.entry(operation.f.name()).or_default() += 1;
    }
    let (longest_gap, available) =
        availability::check(options, &operations, &report.faults, &report.disk_stalls);
    report.longest_gap = longest_gap;
    let verdict = check_operations(options.workload, &operations);
    report.undecided = matches!(verdict, Verdict::Undecided(_));
    if let Some(reason) = verdict.reason() {
        return Err(reason.to_owned());
    }
    if (report.ok as u64) < OK_PER_SECOND_MIN * options.seconds {
        return Err(format!("only {} operations were acknowledged: too few", report.ok));
    }
    let snapshots =
        ["scan", "sum", "join"].iter().filter_map(|f| report.ok_by_function.get(f)).sum();
    let required = SNAPSHOTS_PER_MINUTE_MIN * options.seconds / 60;
    if options.workload.is_of_snapshots() && required > snapshots {
        return Err(format!("only {snapshots} snapshots were taken: too few"));
    }
    let must_join = options.workload == Workload::Bank;
    if must_join && !report.ok_by_function.contains_key("join") {
        return Err("no join was checked".to_owned());
    }
    let must_store = options.seconds >= STORING_SECONDS && options.binary.is_none();
    if must_store && report.stored_columns.is_some_and(|columns| columns.samples == 0) {
        return Err(
            "no stored chunk was compared with the rows: is the disk nearly full?".to_owned()
        );
    }
    available
}

/// Checks that the logs have no panic, and no ERROR line except those that the faults cause by design.
fn check_logs(
    options: &RunOptions,
    cluster: &ProcessCluster,
    disk: &DiskWatch,
) -> anyhow::Result<Result<(), String>> {
    let mut alarms = cluster.log_alarms()?;
    alarms.retain(|(_, alarm)| !is_expected(&options.nemesis, disk.has_stalled(), alarm));
    if alarms.is_empty() {
        return Ok(Ok(()));
    }
    let text = |(member, alarm): &(Member, LogAlarm)| format!("{member}: {}", alarm.line);
    let listed: Vec<String> = alarms.iter().take(ALARMS_LISTED).map(text).collect();
    Ok(Err(format!("{} panics or errors in the logs: {}", alarms.len(), listed.join(" | "))))
}

fn meta(options: &RunOptions) -> Meta {
    Meta {
        workload: options.workload.name().to_owned(),
        nemesis: options.nemesis_names(),
        seed: options.seed,
        seconds: options.seconds,
    }
}
