//! Runs whole clusters with simulated time, network and crashes: one life of a cluster per seed.
//!
//! Each life has a process of its own and one thread, on which all processes of the cluster take turns. They
//! run the code of the product. What is replaced is below it: the clocks and the random numbers of the C
//! library ([`system`]), TCP ([`network`]), and the threads for blocking work (`isotherm_task::blocking`). The
//! same seed therefore gives the same life.
//!
//! Faults and changes happen in random order, while clients use the cluster. Then each life builds one situation on
//! purpose, because some rules ([`rules`]) protect against events that hardly ever coincide:
//!
//! | file | situation | rule |
//! |---|---|---|
//! | `situations/inherited_split.rs` | a new leader has not applied a split yet | `version-stamp` |
//! | `situations/returning_leader.rs` | a write has a timestamp of an earlier leadership | `leadership-stamp` |
//! | `situations/slow_split.rs` | the disk of a leader hangs during a split | `split-gate` |
//! | `situations/restarted_voter.rs` | a follower restarts during a lease | `vote-withholding` |
//! | `situations/stopped_leader.rs` | a leader is paused together with its clocks, and replaced | `quorum-reads`, `confirmation-order` |
//! | `situations/frozen_leader.rs` | a range is absorbed while its leader is cut off | `frozen-reads` |
//! | `situations/late_absorb.rs` | the last step of a cancelled merge arrives late | `fence` |
//! | `situations/pending_split.rs` | the child of a split that a node lacks absorbs its neighbour | `frozen-rows` |
//! | `situations/late_creation.rs` | a replica is created late, and its snapshot does not fit | `snapshot-refusal` |
//! | `situations/late_duplicate.rs` | an attempt at a write arrives late | `session-floor` |
//! | `situations/late_removal.rs` | a late descriptor lacks a new replica | `current-map` |
//! | `situations/deposed_oracle.rs` | a former leader is asked for timestamps | `timestamp-confirmation` |
//! | `situations/refusing_leader.rs` | clients reach a leader that gets no timestamps | `rerouting`, `evacuation` |
//! | `situations/disturbed_watch.rs` | a range changes in one of several ways between two rounds of a watch | `watch-leader`, `watch-splits`, `watch-merges`, `quiet-…` |
//! | `situations/frozen_clocks` | a former leader issues leased timestamps to a node; only with `--frozen-clocks` | `lease-…` |
//! | `sleeping.rs` | the leader of sleeping ranges fails | `sleeping-lease`, `failover` |
//!
//! ```text
//! seeds --from 1 --count 2000     runs 2,000 lives; ends at the first failure with its seed
//! seeds --count 10000 --results F runs the seeds that have not passed according to the folder F
//! seeds --all-kinds               divides the seeds among the kinds below, as --results does
//! seeds --seed 17                 runs one, with its log
//! seeds --seed 17 --round-trips   runs one that counts the round trips of events between zones
//! seeds --without dedup           breaks a rule: a life must fail
//! seeds --mistakes [KIND]         runs lives in which an operator makes a mistake
//! seeds --losses [KIND]           runs lives in which processes are lost for good
//! seeds --shortages [KIND]        runs lives that lack a quorum, room for intents or disk space
//! seeds --zones [KIND]            runs lives in which one of three zones has a lasting fault
//! seeds --transactions            runs short lives with transactions and expiry
//! seeds --tables                  runs lives in which constraints, counters and bounds change beside writers
//! seeds --watches                 adds watchers to any of these lives
//! seeds --frozen-clocks           runs lives in which the lease of a deposed oracle does not end
//! ```

#![allow(clippy::print_stderr)]

mod changes;
mod columns;
mod disk;
mod error_count;
mod event_limit;
mod faults;
mod host;
mod hot_keys;
mod invariants;
mod journal;
mod large_results;
mod leaders;
mod life;
mod losses;
mod mistakes;
mod network;
mod operator;
mod panic_count;
mod payments;
mod pipe;
mod planned;
mod rules;
mod runner;
mod shortages;
mod situations;
mod sleeping;
mod snapshots;
mod space;
mod system;
mod tables;
mod timely_reads;
mod transactions;
mod watches;
mod world;
mod zones;

use crate::error_count::ErrorCount;
use crate::life::Life;
use crate::losses::Loss;
use crate::mistakes::Mistake;
use crate::panic_count::PanicCount;
use crate::rules::{controls, is_any_broken, rule};
use crate::runner::Runner;
use crate::shortages::Shortage;
use crate::situations::Situation;
use crate::zones::ZoneFault;
use clap::Parser;
use isotherm_jepsen::lives::Record;
use isotherm_jepsen::watches::{Plan, USUAL_RETENTION};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;

/// Longest real time of a life. It needs a few seconds of a core, but beside other tests its low priority can stretch that to minutes.
const REAL_TIME_MAX: Duration = Duration::from_secs(600);

/// Most seeds of one run: days of two cores. The runner keeps them in a list.
const SEEDS_MAX: u64 = 1_000_000;

/// The allocator of the product.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

#[derive(Parser)]
#[command(about = "Runs simulated clusters, one per seed, and checks their guarantees")]
struct Args {
    /// First seed; with --results, that of a record that begins again
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Number of seeds
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(..=SEEDS_MAX))]
    count: u64,
    /// Number of lives that run at the same time
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Run only this seed, in this process, and print its log
    #[arg(long)]
    seed: Option<u64>,
    /// With --seed: the largest number of faults and changes that happen
    #[arg(long, requires = "seed")]
    events: Option<usize>,
    /// With --seed: end with this situation instead of a random one
    #[arg(long, requires = "seed")]
    situation: Option<Situation>,
    /// With --seed: instead of any faults, count the round trips for which events wait between three zones
    #[arg(long, requires = "seed", conflicts_with_all = ["events", "situation", "mistakes", "losses", "shortages", "zones", "transactions", "watches", "frozen_clocks"])]
    round_trips: bool,
    /// Break this rule of the protocol
    #[arg(long, conflicts_with = "seed")]
    without: Option<String>,
    /// Run seeds as --all-kinds does, and record in this folder of the repository which of them have passed. Continues from there
    #[arg(long, conflicts_with_all = ["seed", "without"])]
    results: Option<PathBuf>,
    /// Divide the seeds among plain lives and those with losses, mistakes, shortages, zones, transactions and watches
    #[arg(long, conflicts_with_all = ["seed", "without", "mistakes", "losses", "shortages", "transactions", "watches"])]
    all_kinds: bool,
    /// With --results: begin again unless all recorded seeds ran with the current code of the cluster
    #[arg(long, requires = "results")]
    this_commit: bool,
    /// Instead of the other faults, let an operator make a mistake: this one, or all kinds in turn
    #[arg(long, value_name = "KIND", conflicts_with_all = ["events", "situation", "without", "results"])]
    mistakes: Option<Option<Mistake>>,
    /// Instead of the other faults, lose processes for good and recover: this kind of loss, or all in turn
    #[arg(long, value_name = "KIND", conflicts_with_all = ["events", "situation", "without", "results", "mistakes"])]
    losses: Option<Option<Loss>>,
    /// Instead of the other faults, let a quorum, room for intents or disk space be lacking: this kind, or all in turn
    #[arg(long, value_name = "KIND", conflicts_with_all = ["events", "situation", "without", "results", "mistakes", "losses"])]
    shortages: Option<Option<Shortage>>,
    /// Instead of the other faults, give one of three zones a lasting fault: this kind, or all in turn
    #[arg(long, value_name = "KIND", conflicts_with_all = ["events", "situation", "without", "results", "all_kinds", "mistakes", "losses", "shortages", "transactions", "frozen_clocks"])]
    zones: Option<Option<ZoneFault>>,
    /// Run short lives with transactions and expiry, and print what they have covered. With --mistakes or --losses, which
    /// always have transactions: let coordinators stop, and steps be late
    #[arg(long, conflicts_with_all = ["events", "situation", "results", "shortages"])]
    transactions: bool,
    /// Let watchers follow all changes, and compare these with scans and with each other
    #[arg(long, conflicts_with = "results")]
    watches: bool,
    /// Instead of the other faults, stop the clocks of the oracle's lease, and depose the leader of the meta service
    #[arg(long, conflicts_with_all = ["events", "situation", "without", "results", "all_kinds", "mistakes", "losses", "shortages", "transactions", "watches"])]
    frozen_clocks: bool,
    /// Run short lives in which constraints, counters and bounds change beside writers of every kind
    #[arg(long, conflicts_with_all = ["events", "situation", "without", "results", "all_kinds", "mistakes", "losses", "shortages", "zones", "transactions", "frozen_clocks", "round_trips"])]
    tables: bool,
    /// Do not end at the first failure: print one line for each
    #[arg(long, conflicts_with = "seed")]
    keep_going: bool,
    /// List the negative controls: the rules for --without, and the fault switches with the tests that find them
    #[arg(long, exclusive = true)]
    list_controls: bool,
}

/// Prefixes log lines with the simulated time and the host.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, w: &mut Writer<'_>) -> std::fmt::Result {
        let now = Duration::from_millis(system::now().as_millis() as u64);
        write!(w, "{:>8.3}s host {:<3}", now.as_secs_f64(), network::current())
    }
}

/// Ends the process if the life takes far longer than usual: a task waits for a thread, or never waits.
fn end_if_it_hangs(seed: u64) {
    std::thread::sleep(REAL_TIME_MAX);
    let why =
        anyhow::anyhow!("it took {REAL_TIME_MAX:?} of real time: it hangs, or lacks CPU time");
    runner::report(seed, Err(why));
    std::process::exit(1);
}

fn run_many(args: Args) -> anyhow::Result<ExitCode> {
    let Args {
        from,
        count,
        jobs,
        without,
        results,
        all_kinds,
        this_commit,
        mistakes,
        losses,
        shortages,
        zones,
        transactions,
        watches,
        frozen_clocks,
        tables,
        keep_going,
        ..
    } = args;
    let without = without.as_deref().map(rule).transpose()?;
    let losses = losses.or(without.and_then(|rule| rule.loss()).map(Some));
    let shortages = shortages.or(without.and_then(|rule| rule.shortage()).map(Some));
    let zones = zones.or(without.and_then(|rule| rule.zone_fault()).map(Some));
    let has_plot = losses.is_some() || shortages.is_some() || zones.is_some();
    let frozen_clocks = frozen_clocks || without.is_some_and(|rule| rule.needs_frozen_clocks());
    anyhow::ensure!(
        !(frozen_clocks && (transactions || watches)),
        "this rule has lives of its own: omit --transactions and --watches"
    );
    let tables = tables || without.is_some_and(|rule| rule.needs_tables());
    let transactions = match without {
        Some(rule) if has_plot || tables || rule.situation().is_some() => {
            anyhow::ensure!(
                !transactions,
                "{} has lives of its own: omit --transactions",
                rule.name
            );
            false
        }
        rule => transactions || rule.is_some_and(|rule| rule.needs_transactions()),
    };
    let record = results.map(|folder| Record::load(&folder, this_commit, from)).transpose()?;
    Runner {
        from,
        count,
        jobs,
        without,
        mistakes,
        losses,
        shortages,
        zones,
        transactions,
        watches: watches || without.is_some_and(|rule| rule.needs_watches()),
        frozen_clocks,
        tables,
        has_all_kinds: all_kinds || record.is_some(),
        record,
        keeps_going: keep_going,
    }
    .run()
}

fn main() -> ExitCode {
    let args = Args::parse();
    if args.list_controls {
        #[allow(clippy::print_stdout)]
        controls().for_each(|line| println!("{line}"));
        return ExitCode::SUCCESS;
    }
    let Some(seed) = args.seed else {
        return run_many(args).unwrap_or_else(|error| {
            eprintln!("{error:#}");
            ExitCode::from(2)
        });
    };
    if args.transactions {
        transactions::set_switches(seed);
    }
    if args.frozen_clocks {
        situations::frozen_clocks::set_switches();
    }
    let shortage = args.shortages.map(|kind| kind.unwrap_or(Shortage::of(seed)));
    // With admission, only many more coordinators than a life has could fill the room of a range.
    if shortage == Some(Shortage::IntentRoom) && seed.count_ones().is_multiple_of(2) {
        system::set_default_switch(isotherm_types::Fault::AdmitAll, 1);
    }
    // Otherwise the cluster is that of a release.
    if args.transactions || args.frozen_clocks || args.round_trips || is_any_broken() {
        isotherm_types::enable_fault_switches();
    }
    let filter = std::env::var("ISOTHERM_LOG").unwrap_or_else(|_| "info".to_owned());
    let filter = match isotherm_telemetry::log_filter(&filter) {
        Ok(filter) => ErrorCount::widen(filter),
        Err(error) => return runner::report(seed, Err(anyhow::Error::msg(error))),
    };
    let log = tracing_subscriber::fmt().with_timer(SimulatedTime).with_ansi(false);
    let (errors, panics) = (ErrorCount::default(), PanicCount::install());
    log.with_writer(std::io::stderr).with_env_filter(filter).finish().with(errors.clone()).init();
    // It calibrates its clock for a while, which would never end by simulated time.
    system::with_fast_clock(isotherm_telemetry::MetricsHandle::install);
    std::thread::spawn(move || end_if_it_hangs(seed));
    let mistake = args.mistakes.map(|kind| kind.unwrap_or(Mistake::of(seed)));
    let loss = args.losses.map(|kind| kind.unwrap_or(Loss::of(seed)));
    let zone_fault = args.zones.map(|kind| kind.unwrap_or(ZoneFault::of(seed)));
    if args.watches {
        let is_short = shortage.is_some_and(Shortage::is_of_space);
        let retention = if is_short { Duration::from_secs(1) } else { USUAL_RETENTION };
        watches::enable(Plan {
            seed,
            retention,
            loses_writes: loss.is_some_and(Loss::is_of_ranges),
            ..Plan::default()
        });
    }
    // A new thread, which has not used any randomness yet.
    let life = std::thread::Builder::new().stack_size(64 << 20).spawn(move || {
        match (mistake, loss, shortage, zone_fault) {
            (Some(mistake), ..) => mistakes::live(seed, mistake),
            (_, Some(loss), ..) => losses::live(seed, loss),
            (.., Some(shortage), _) => shortages::live(seed, shortage),
            (.., Some(fault)) => zones::live(seed, fault),
            _ if args.frozen_clocks => situations::frozen_clocks::live(seed),
            _ if args.tables => tables::live(seed),
            _ if args.round_trips => zones::round_trips::live(seed),
            _ if args.transactions => transactions::live(seed),
            _ => life::live(Life { seed, events: args.events, situation: args.situation }),
        }
    });
    let lived = match life {
        Ok(thread) => thread.join().unwrap_or_else(|_| Err(anyhow::anyhow!("it panicked"))),
        Err(error) => Err(error.into()),
    };
    let lived = lived.and_then(columns::check_and_count);
    // A mistake, a loss or a full disk needs an operator, so processes are right to log errors.
    let needs_operator =
        mistake.is_some() || loss.is_some() || shortage.is_some_and(Shortage::is_of_space);
    let logged = panics.check().and_then(|()| if needs_operator { Ok(()) } else { errors.check() });
    runner::report(seed, lived.and_then(|summary| logged.map(|()| watches::with_counts(summary))))
}
