//! A session: runs the cells of the matrix that have no valid result.

use std::future::ready;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use futures::future::LocalBoxFuture;
use futures::stream::{self, StreamExt};
use isotherm_testkit::{are_clusters_secure, are_skips_allowed};
use tokio::runtime::Runtime;
use tokio::sync::RwLock;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::cell::{Cell, CellVerdict, Tested};
use super::commit::tested_commit;
use super::pairs::{Pair, long_pairs, pairs, sample_pairs};
use super::results::Results;
use crate::nemesis::Fault;
use crate::options::RunOptions;
use crate::report::Report;
use crate::run::run;

/// Limit on what a run does before and after its time under faults: the start, the recovery, the final reads and
/// the checks.
const OVERHEAD_MAX: Duration = Duration::from_secs(400);
/// What that usually takes.
const OVERHEAD_USUAL: Duration = Duration::from_secs(20);
/// Longest time without a success while no fault has an effect. It is longer than that of a single run, because the
/// clusters of other runs use the same cores and the same disk.
const CALM_MAX: Duration = Duration::from_secs(3);
/// Folder for the histories and logs of failed runs, beside the results; git ignores it.
const FAILED: &str = "failed";

/// Settings of a session.
#[derive(Debug, Clone)]
pub struct SessionOptions {
    /// Folder with the results, in a git repository.
    pub results: PathBuf,
    /// Whether to do the long runs instead of those of every workload under every fault.
    pub long: bool,
    /// Whether to do one run for each fault instead, whatever results there are.
    pub sample: bool,
    /// Whether to do only the runs through the Redis port.
    pub redis: bool,
    /// If there are any, only the runs with one of these faults are done.
    pub faults: Vec<Fault>,
    /// Whether only results of the current code of the cluster count, which must be committed.
    pub this_commit: bool,
    /// Duration of most runs under faults, in seconds.
    pub seconds: u64,
    /// Seed of every run; the default is another random one for each.
    pub seed: Option<u64>,
    /// Number of runs at the same time, each with a cluster of its own.
    pub jobs: usize,
    /// Largest number of runs.
    pub runs: Option<usize>,
    /// Time after which no run may last.
    pub limit: Option<Duration>,
}

/// Runs the cells without a valid result: first those that never had any, then from the oldest result on.
/// Reports to standard error. Fails if any cell of the matrix has failed, or was skipped although
/// `ISOTHERM_NO_SKIPS=1` is set. Boxed, as [`run`].
pub fn run_session(options: &SessionOptions) -> LocalBoxFuture<'_, anyhow::Result<()>> {
    Box::pin(run_cells(options))
}

async fn run_cells(options: &SessionOptions) -> anyhow::Result<()> {
    let started = Instant::now();
    let tested = Tested {
        commit: tested_commit(&options.results, options.this_commit)?,
        secure: are_clusters_secure(),
        this_commit: options.this_commit || options.sample,
    };
    let (mut pairs, mut results) = if options.sample {
        (sample_pairs(), Results::load_sample(&options.results)?)
    } else {
        let mut all = if options.long { long_pairs() } else { pairs() };
        all.retain(|pair| pair.why_not().is_none());
        (all, Results::load(&options.results)?)
    };
    pairs.retain(|pair| !options.redis || pair.workload.is_redis());
    if !options.faults.is_empty() {
        pairs.retain(|pair| pair.faults.iter().any(|fault| options.faults.contains(fault)));
    }
    if pairs.is_empty() {
        bail!(
            "none of these runs has such a fault: name others in --faults, or use `jepsen --nemesis`"
        );
    }
    results.write_table()?;
    let missing = missing(&pairs, &results, &tested, options);
    let is_in_time = |pair: &Pair| {
        let usual = Duration::from_secs(pair.seconds(options.seconds)) + OVERHEAD_USUAL;
        ready(options.limit.is_none_or(|limit| started.elapsed() + usual <= limit))
    };
    let machine = &RwLock::new(());
    let mut runs = stream::iter(missing.into_iter().take(options.runs.unwrap_or(usize::MAX)))
        .take_while(is_in_time)
        .map(|pair| async move {
            // Overload takes all cores, and its rates follow from a measurement.
            let _guard = match pair.faults.contains(&Fault::Overload) {
                true => (None, Some(machine.write().await)),
                false => (Some(machine.read().await), None),
            };
            (pair, run_cell(options, pair).await)
        })
        .buffer_unordered(options.jobs);
    let mut errors = Vec::new();
    while let Some((pair, ended)) = runs.next().await {
        match ended {
            Ok(report) => {
                let cell = Cell::new(&pair, &report, &tested);
                say_result(&cell, &report);
                results.record(&pair, cell)?;
            }
            // It has no result, so that the next session repeats it.
            Err(error) => {
                let error = format!("{}: error of the test: {error:#}", pair.name());
                say(&error);
                errors.push(error);
            }
        }
    }
    conclude(&pairs, &results, &tested, options.seconds, errors)
}

/// The cells to run, in this order.
fn missing(
    pairs: &[Pair],
    results: &Results,
    tested: &Tested,
    options: &SessionOptions,
) -> Vec<Pair> {
    let is_missing = |pair: &&Pair| {
        let cell = results.get(pair);
        options.sample || !cell.is_some_and(|c| c.counts(tested, pair.seconds(options.seconds)))
    };
    let mut missing: Vec<Pair> = pairs.iter().filter(is_missing).copied().collect();
    missing.sort_by_key(|pair| results.age_order(pair));
    missing
}

/// Runs a cell with a runtime of its own, because the start and the checks of a cluster block the thread. Dropping
/// the future ends the run and its cluster; the end of the caller's runtime waits for that.
async fn run_cell(options: &SessionOptions, pair: Pair) -> anyhow::Result<Report> {
    say(&pair.name());
    let seed = options.seed.unwrap_or_else(|| fastrand::u64(..1 << 32));
    let seconds = pair.seconds(options.seconds);
    let mut run_options = RunOptions::new(pair.workload, pair.faults, seconds, seed);
    run_options.keep_failed = Some(options.results.join(FAILED));
    run_options.pace.rate = Some(pair.workload.matrix_rate());
    run_options.calm_max = CALM_MAX;
    run_options.watches = options.sample;
    let longest = Duration::from_secs(seconds) + OVERHEAD_MAX;
    let stop = CancellationToken::new();
    let _stop_on_drop = stop.clone().drop_guard();
    let running = spawn_blocking(move || {
        let work = async { timeout(longest, run(&run_options)).await };
        let ended = Runtime::new()?.block_on(stop.run_until_cancelled(work));
        // A cluster may be the cause of a run that hangs, so the next session must not simply try again.
        let reason = Some(format!("the run did not end within {longest:?}"));
        let hung = |_| Ok(Report { reason, ..Report::new(&run_options) });
        ended.context("the run was interrupted")?.unwrap_or_else(hung)
    });
    running.await.context("the run panicked")?
}

fn say_result(cell: &Cell, report: &Report) {
    let Cell { workload, fault, verdict, operations, faults, longest_gap_ms, .. } = cell;
    say(&format!(
        "{workload} under {fault}: {verdict:?}, {operations} operations, {faults} faults, \
         longest gap {longest_gap_ms} ms"
    ));
    if let Some(joins) = report.ok_by_function.get("join") {
        say(&format!("  {joins} joins were checked"));
    }
    if let Some(answers) = report.kept_answers {
        say(&format!("  {answers} answers came from kept totals"));
    }
    for record in &report.faults {
        if let Some(probed) = &record.probed {
            say(&format!("  {}: interrupted until {} ms", record.target, probed.served_after_ms));
        }
    }
    if let Some(reason) = &cell.reason {
        say(&format!("  {reason}"));
    }
    if let Some(folder) = &report.kept {
        say(&format!("  history and logs: {}\n  {}", folder.display(), report.reproduce));
    }
}

/// Prints the state of all `pairs`.
fn conclude(
    pairs: &[Pair],
    results: &Results,
    tested: &Tested,
    seconds: u64,
    mut failed: Vec<String>,
) -> anyhow::Result<()> {
    let (mut passed, mut skipped, mut missing, mut older) = (0, 0, 0, 0);
    for pair in pairs {
        let named = |what: &str| format!("{}: {what}", pair.name());
        match results.get(pair).filter(|cell| cell.is_relevant(tested)) {
            Some(cell) if cell.verdict == CellVerdict::Skipped => {
                skipped += 1;
                say(&named(&format!("SKIPPED: {}", cell.reason.as_deref().unwrap_or_default())));
            }
            Some(cell) if cell.verdict == CellVerdict::Failed => {
                let reason = cell.reason.as_deref().unwrap_or_default();
                failed.push(named(&format!("at {}: {reason}", cell.commit)));
            }
            Some(cell) if cell.counts(tested, pair.seconds(seconds)) => {
                passed += 1;
                older += usize::from(cell.commit != tested.commit);
            }
            _ => missing += 1,
        }
    }
    say(&format!(
        "matrix at {}: {passed} passed, {} failed, {skipped} skipped, {missing} to do",
        tested.commit,
        failed.len()
    ));
    if older > 0 {
        say(&format!("{older} of the passes are from other commits: --this-commit repeats them"));
    }
    if !failed.is_empty() {
        bail!("failed:\n{}", failed.join("\n"));
    }
    if skipped > 0 && !are_skips_allowed() {
        bail!("ISOTHERM_NO_SKIPS is set, but {skipped} runs were skipped");
    }
    Ok(())
}

/// Prints a line of progress. An error can be ignored: the results are in the files.
fn say(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}
