//! `jepsen`: runs a workload under faults on a cluster of real processes, or checks a saved
//! history. Prints one JSON line; the exit code is 1 unless that has `"valid":true`, or `"skipped":true` without
//! `ISOTHERM_NO_SKIPS=1`. `jepsen matrix` runs every workload under every fault.

use std::io::{self, Write};
use std::iter;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use isotherm_jepsen::check::{Verdict, check};
use isotherm_jepsen::cluster_target::Reading;
use isotherm_jepsen::history::load;
use isotherm_jepsen::matrix::{SessionOptions, run_session};
use isotherm_jepsen::nemesis::Fault;
use isotherm_jepsen::operation::{Counts, pair};
use isotherm_jepsen::options::RunOptions;
use isotherm_jepsen::run::run;
use isotherm_jepsen::workload::{Pace, Workload};
use isotherm_testkit::are_skips_allowed;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

/// Exit code after SIGINT or SIGTERM.
const EXIT_INTERRUPTED: u8 = 130;

/// Runs a workload under faults and checks the guarantees of the store.
#[derive(Debug, Parser)]
#[command(name = "jepsen", args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(flatten)]
    run: RunArgs,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Args)]
struct RunArgs {
    /// Workload of the clients.
    #[arg(long, value_enum, default_value = "register")]
    workload: Workload,
    /// Faults, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "none", value_parser = fault_or_none())]
    nemesis: Vec<FaultOrNone>,
    /// Duration of the run under faults, in seconds.
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// Seed of the fault schedule and of the clients [default: random].
    #[arg(long)]
    seed: Option<u64>,
    /// File to write the history to.
    #[arg(long)]
    history: Option<PathBuf>,
    /// Folder in which a run that fails leaves its history and logs.
    #[arg(long)]
    keep_failed: Option<PathBuf>,
    /// Number of data nodes; at least four with the fault `move`.
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Number of members of the meta service: 1 or 3.
    #[arg(long, default_value_t = 3)]
    meta_nodes: usize,
    /// Number of ranges at the start [default: 2 to 16, depending on the workload].
    #[arg(long)]
    ranges: Option<usize>,
    /// Number of clients.
    #[arg(long, default_value_t = 8)]
    clients: usize,
    /// How scans and sums read the ranges; the checks must reject everything but `snapshot`.
    #[arg(long, value_enum, default_value = "snapshot")]
    reading: Reading,
    /// Most operations per second over all clients [default: as many as they can].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Clients pause regularly and idle ranges hibernate soon, so that ranges hibernate and wake often.
    #[arg(long)]
    idle_periods: bool,
    /// Watchers, a continuous backup and a live total run beside the clients, and are compared with scans.
    #[arg(long)]
    watches: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Checks a saved history.
    Check {
        /// File with the history, as JSON lines.
        #[arg(long)]
        history: PathBuf,
        /// Workload of the history.
        #[arg(long, value_enum)]
        workload: Workload,
    },
    /// Runs every workload under every fault, except for the pairs that have a result.
    Matrix(MatrixArgs),
}

#[derive(Debug, Args)]
struct MatrixArgs {
    /// Folder with the results.
    #[arg(long, default_value = "jepsen-like-tests/results")]
    results: PathBuf,
    /// Do the long runs, some of them with several faults.
    #[arg(long)]
    long: bool,
    /// Do one short run for each fault, with all workloads in turn, whatever results there are.
    #[arg(long, conflicts_with = "long")]
    sample: bool,
    /// Do only the runs through the Redis port.
    #[arg(long, conflicts_with = "long")]
    redis: bool,
    /// Do only the runs with one of these faults, separated by commas.
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Count only the results of the current code of the cluster, which must be committed.
    #[arg(long)]
    this_commit: bool,
    /// Duration of each run under faults, in seconds [default: 60; 600 for the long runs, 25 for the sample].
    #[arg(long)]
    seconds: Option<u64>,
    /// Seed of every run [default: another random one for each].
    #[arg(long)]
    seed: Option<u64>,
    /// Number of runs at the same time, each with a cluster of its own.
    #[arg(long, default_value = "1")]
    jobs: NonZeroUsize,
    /// Largest number of runs; the next call continues.
    #[arg(long)]
    cells: Option<usize>,
    /// Ends before a run would last longer than this; the next call continues.
    #[arg(long)]
    minutes: Option<u64>,
}

/// `None` if the argument is `none`.
type FaultOrNone = Option<Fault>;

fn fault_or_none() -> impl TypedValueParser<Value = FaultOrNone> {
    let faults = Fault::value_variants().iter().filter_map(ValueEnum::to_possible_value);
    let names = PossibleValuesParser::new(iter::once(PossibleValue::new("none")).chain(faults));
    names.map(|name| Fault::from_str(&name, false).ok())
}

impl RunArgs {
    fn options(self) -> RunOptions {
        RunOptions {
            workload: self.workload,
            nemesis: self.nemesis.into_iter().flatten().collect(),
            seconds: self.seconds,
            seed: self.seed.unwrap_or_else(|| fastrand::u64(..1 << 32)),
            history: self.history,
            keep_failed: self.keep_failed,
            nodes: self.nodes,
            meta_nodes: self.meta_nodes,
            ranges: self.ranges.unwrap_or(self.workload.ranges()),
            clients: self.clients,
            reading: self.reading,
            pace: Pace { rate: self.rate, idle_periods: self.idle_periods },
            watches: self.watches,
            ..RunOptions::new(self.workload, &[], self.seconds, 0)
        }
    }
}

impl MatrixArgs {
    fn options(self) -> SessionOptions {
        let short = if self.sample { 25 } else { 60 };
        SessionOptions {
            results: self.results,
            long: self.long,
            sample: self.sample,
            redis: self.redis,
            faults: self.faults,
            this_commit: self.this_commit,
            seconds: self.seconds.unwrap_or(if self.long { 600 } else { short }),
            seed: self.seed,
            jobs: self.jobs.get(),
            runs: self.cells,
            limit: self.minutes.map(|minutes| Duration::from_secs(60 * minutes)),
        }
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    let ended = match cli.command {
        Some(Command::Check { history, workload }) => check_history(&history, workload),
        Some(Command::Matrix(arguments)) => {
            unless_interrupted(run_session(&arguments.options())).await.map(|ended| match ended {
                Some(()) => ExitCode::SUCCESS,
                None => ExitCode::from(EXIT_INTERRUPTED),
            })
        }
        None => run_once(&cli.run.options()).await,
    };
    ended.unwrap_or_else(|error| {
        // The error can be ignored: stderr may be closed.
        let _ = writeln!(io::stderr(), "error: {error:#}");
        ExitCode::FAILURE
    })
}

/// `None` after SIGINT or SIGTERM, which drop `work`: that kills every process and unmounts every disk.
async fn unless_interrupted<T>(
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<Option<T>> {
    let mut terminate = signal(SignalKind::terminate()).context("listen to SIGTERM")?;
    tokio::select! {
        done = work => done.map(Some),
        _ = tokio::signal::ctrl_c() => Ok(None),
        _ = terminate.recv() => Ok(None),
    }
}

async fn run_once(options: &RunOptions) -> anyhow::Result<ExitCode> {
    let Some(report) = unless_interrupted(run(options)).await? else {
        return Ok(ExitCode::from(EXIT_INTERRUPTED));
    };
    writeln!(io::stdout(), "{}", report.line())?;
    if report.skipped {
        // The error can be ignored: stderr may be closed.
        let _ = writeln!(io::stderr(), "1 run SKIPPED: this machine cannot inject its faults");
    }
    Ok(exit(report.valid || report.skipped && are_skips_allowed()))
}

/// Result of checking a saved history.
#[derive(Serialize)]
struct Checked<'a> {
    workload: Workload,
    ops: usize,
    ok: usize,
    fail: usize,
    info: usize,
    valid: bool,
    undecided: bool,
    reason: Option<&'a str>,
}

fn check_history(path: &Path, workload: Workload) -> anyhow::Result<ExitCode> {
    let events = load(path)?;
    let Counts { ops, ok, fail, info } =
        pair(&events).map(|operations| Counts::of(&operations)).unwrap_or_default();
    let verdict = check(workload, &events);
    let (valid, reason) = (verdict.is_valid(), verdict.reason());
    let undecided = matches!(verdict, Verdict::Undecided(_));
    let checked = Checked { workload, ops, ok, fail, info, valid, undecided, reason };
    writeln!(io::stdout(), "{}", serde_json::to_string(&checked)?)?;
    Ok(exit(valid))
}

fn exit(valid: bool) -> ExitCode {
    if valid { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
