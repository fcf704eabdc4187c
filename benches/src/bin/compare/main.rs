//! `compare`: runs the same loads on Isotherm and on other systems, and prints a table.
//!
//! Every system has three members on this machine, Redis two; Isotherm also has three meta members. The systems take
//! turns, because only ratios within a run are meaningful. One load generator drives all of them.
//!
//! | module | contents |
//! |---|---|
//! | `load` | the loads, and clients that run them in a closed loop |
//! | `system` | what the comparison needs of a system |
//! | `isotherm`, `unary`, `etcd`, `postgres`, `redis` | the systems |
//! | `grpc` | the connections of gRPC clients |
//! | `servers` | the processes of a system, and their CPU time |
//! | `report` | the table, the JSON file and the chart |

#![allow(clippy::print_stdout, clippy::print_stderr)]

mod etcd;
mod grpc;
mod isotherm;
mod load;
#[cfg(feature = "postgres")]
mod postgres;
mod redis;
mod report;
mod servers;
mod system;
mod unary;

use crate::isotherm::Layout;
use crate::load::{Load, Workload};
use crate::report::{Report, Row};
use crate::system::{AnySystem, WARM_UP, start};
use anyhow::{Context, bail};
use clap::{Parser, ValueEnum};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// The loads, and the numbers of clients for each. Totals come first, while all rows are numbers.
const LOADS: [(Workload, &[usize]); 5] = [
    (Workload::Sum, &[1]),
    (Workload::Put, &[1, 64, 256, 1024]),
    (Workload::Get, &[1, 256]),
    (Workload::Mixed50, &[256]),
    (Workload::Mixed95, &[256]),
];
/// Clients of the warm-up.
const WARM_UP_CLIENTS: usize = 64;
/// Ports between two systems.
const PORTS_EACH: u16 = 100;

#[derive(Parser)]
#[command(about = "Compares Isotherm with other systems under the same loads")]
struct Args {
    /// The isotherm binary
    #[arg(long, env = "BIN")]
    isotherm: PathBuf,
    /// An older isotherm binary, which is measured as a further system
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// Loads to run; by default all
    #[arg(long, value_delimiter = ',')]
    workloads: Vec<Workload>,
    /// Systems to compare with
    #[arg(long, value_delimiter = ',', default_value = "etcd")]
    peers: Vec<Peer>,
    /// Number of runs of each load on each system; the median counts
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Duration of each run
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Seconds of unmeasured puts on each system, before the first load other than the sum
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=3600))]
    warm_up: u64,
    /// First port of the servers
    #[arg(long, default_value_t = 27_000)]
    port: u16,
    /// File for the results
    #[arg(long, default_value = "compare.json")]
    out: PathBuf,
    /// File for a chart
    #[arg(long, default_value = "compare.svg")]
    chart: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Peer {
    Etcd,
    Postgres,
    Redis,
}

/// Starts all systems, each in a directory of its own, and writes the rows.
async fn start_all(args: &Args, dir: &Path) -> anyhow::Result<Vec<Box<dyn AnySystem>>> {
    let mut systems: Vec<Box<dyn AnySystem>> = Vec::new();
    let mut port = args.port;
    let mut place = |name: &str| {
        let place = (dir.join(name), port);
        port += PORTS_EACH;
        std::fs::create_dir(&place.0).map(|()| place)
    };
    let builds = [
        (
            <isotherm::Isotherm as system::System>::NAME,
            <unary::Unary as system::System>::NAME,
            Layout::Default,
            Some(&args.isotherm),
        ),
        ("Isotherm, 8 ranges", "Isotherm, 8 ranges, unary", Layout::Spread, Some(&args.isotherm)),
        ("baseline", "baseline, unary", Layout::Default, args.baseline.as_ref()),
        ("baseline, 8 ranges", "baseline, 8 ranges, unary", Layout::Spread, args.baseline.as_ref()),
    ];
    let has_puts = args.workloads.is_empty() || args.workloads.contains(&Workload::Put);
    for (name, unary_name, layout, binary) in builds {
        if layout == Layout::Spread && !has_puts {
            continue;
        }
        let Some(binary) = binary else { continue };
        let (dir, port) = place(name)?;
        let cluster = isotherm::Isotherm::start(name, layout, binary, &dir, port)?;
        let public = unary::Unary::new(unary_name, &cluster);
        systems.push(start(cluster).await.with_context(|| format!("start {name}"))?);
        systems.push(Box::new(public));
    }
    for peer in &args.peers {
        let (dir, port) = place(&format!("{peer:?}"))?;
        let started = match peer {
            Peer::Etcd => start(etcd::Etcd::start(&dir, port)?).await,
            #[cfg(feature = "postgres")]
            Peer::Postgres => start(postgres::Postgres::start(&dir, port)?).await,
            #[cfg(not(feature = "postgres"))]
            Peer::Postgres => bail!("this build has no client for PostgreSQL: use `make bench`"),
            Peer::Redis => start(redis::Redis::start(&dir, port)?).await,
        };
        systems.push(started.with_context(|| format!("start {peer:?}"))?);
    }
    Ok(systems)
}

/// Gives the servers of every system the same time to adapt to writes.
async fn warm_up(systems: &[Box<dyn AnySystem>], duration: Duration) -> anyhow::Result<()> {
    let load = Load { workload: Workload::Put, clients: WARM_UP_CLIENTS, duration };
    for system in systems.iter().filter(|system| system.has_own_servers()) {
        system.measure(load, 0).await.with_context(|| format!("warm up {}", system.name()))?;
    }
    Ok(())
}

/// Runs a load on all systems in turns, and returns the median of each system.
async fn compare(
    systems: &[Box<dyn AnySystem>],
    load: Load,
    rounds: u16,
) -> anyhow::Result<Vec<Row>> {
    let able: Vec<_> = systems.iter().filter(|system| system.supports(load.workload)).collect();
    let mut measured = vec![Vec::new(); able.len()];
    for round in 0..usize::from(rounds) {
        let mut turns: Vec<_> = able.iter().zip(&mut measured).collect();
        // Every other round is reversed, so that a drift of the machine favours no system.
        if round % 2 == 1 {
            turns.reverse();
        }
        for (system, measured) in turns {
            let result = system.measure(load, round).await;
            measured.push(result.with_context(|| format!("{} {load:?}", system.name()))?);
        }
    }
    let rows = able.iter().zip(measured);
    Ok(rows.map(|(system, results)| Row::median(system.name(), load, &results)).collect())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let dir = tempfile::Builder::new().prefix("isotherm-compare-").tempdir()?;
    // PostgreSQL runs as another user.
    std::fs::set_permissions(dir.path(), PermissionsExt::from_mode(0o755))?;
    let run = async {
        let systems = start_all(&args, dir.path()).await?;
        println!("Medians of {} rounds of {} s.\n", args.rounds, args.seconds);
        let method = format!(
            "Warm-up of every system: {} s of puts by {WARM_UP_CLIENTS} clients after the sums, then {} ms of \
             each load before each of its turns.",
            args.warm_up,
            WARM_UP.as_millis()
        );
        println!("{method}\n");
        for system in &systems {
            println!("* {}: {}", system.name(), system.promise());
        }
        let mut report =
            Report::new(systems.iter().map(|system| (system.name(), system.promise())).collect());
        let mut is_warm = false;
        for (workload, clients) in LOADS {
            if !args.workloads.is_empty() && !args.workloads.contains(&workload) {
                continue;
            }
            // Not before the sums: puts replace the numbers.
            if !is_warm && workload != Workload::Sum {
                warm_up(&systems, Duration::from_secs(args.warm_up)).await?;
                is_warm = true;
            }
            for &clients in clients {
                let duration = Duration::from_secs(args.seconds);
                let load = Load { workload, clients, duration };
                report.add(compare(&systems, load, args.rounds).await?);
            }
        }
        report.write(&method, &args.out, &args.chart)
    };
    let mut terminate = signal(SignalKind::terminate())?;
    // The servers end when `run` is dropped.
    tokio::select! {
        ended = run => ended,
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
        _ = terminate.recv() => bail!("interrupted"),
    }
}
