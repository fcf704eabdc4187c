//! `postgres-meter`: the load and the check of `isotherm bench meter` on PostgreSQL. Any failed statement ends it.

#![allow(clippy::print_stdout, clippy::print_stderr)]

mod connection;

use anyhow::{Context, Result};
use clap::Parser;
use connection::{Connection, Writer};
use hdrhistogram::Histogram;
use isotherm_sample_events::{Event, Ledger, Mix, Outcome, Sender};
use serde_json::{Value, json};
use std::num::{NonZeroU32, NonZeroUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

/// How long the last replies may take.
const OVERRUN_MAX: Duration = Duration::from_secs(60);

#[derive(Parser)]
#[command(about = "Records usage events against quotas in PostgreSQL, and verifies the counters")]
struct Args {
    /// Port of the primary on this machine
    #[arg(long)]
    port: u16,
    /// Number of concurrent events
    #[arg(long)]
    clients: NonZeroU32,
    /// Each client sends this many events in one statement
    #[arg(long, conflicts_with = "rate")]
    batch: Option<NonZeroUsize>,
    /// Number of connections that they share
    #[arg(long)]
    pool: NonZeroUsize,
    /// Events per second; by default full speed
    #[arg(long)]
    rate: Option<NonZeroU32>,
    /// Duration of the measurement
    #[arg(long)]
    seconds: u32,
    /// Also total all events once a second
    #[arg(long)]
    dashboard: bool,
    /// Create the tables first, with this many events
    #[arg(long)]
    earlier_events: Option<usize>,
    /// Seed of the random choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// What the clients share.
struct Load {
    args: Args,
    idle: Mutex<Vec<Writer>>,
    /// A permit for each connection in `idle`.
    free: Semaphore,
    ledger: Mutex<Ledger>,
    latencies: Mutex<Histogram<u64>>,
    started: Instant,
    deadline: Instant,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Load {
    /// Waits until `due`. Returns whether the load still runs.
    async fn wait(&self, due: Instant) -> bool {
        if Instant::now() < due {
            sleep_until(due.min(self.deadline)).await;
        }
        Instant::now() < self.deadline
    }

    async fn record(&self, events: &[&Event]) -> Result<Vec<Outcome>> {
        let _permit = self.free.acquire().await?;
        let writer = lock(&self.idle).pop().context("a permit without a connection")?;
        let outcome = match self.args.batch {
            Some(_) => writer.record_batch(events).await,
            None => writer.record(events[0]).await.map(|one| vec![one]),
        };
        lock(&self.idle).push(writer);
        outcome
    }

    async fn run_client(self: Arc<Self>, number: u32) -> Result<()> {
        let count = self.args.batch.map_or(1, NonZeroUsize::get);
        let sender = |at| Sender::new(Mix::DEFAULT, self.args.seed, number as usize * count + at);
        let mut senders = Vec::from_iter((0..count).map(sender));
        let gap = self.args.rate.map(|rate| Duration::from_secs(1) / rate.get());
        let mut due = self.started + gap.unwrap_or_default() * number;
        while self.wait(due).await {
            let scheduled = if gap.is_some() { due } else { Instant::now() };
            let outcomes =
                self.record(&Vec::from_iter(senders.iter_mut().map(Sender::begin))).await?;
            for (sender, outcome) in senders.iter_mut().zip(outcomes) {
                sender.acknowledge(outcome, &mut lock(&self.ledger));
            }
            lock(&self.latencies)
                .saturating_record_n(scheduled.elapsed().as_micros() as u64, count as u64);
            due += gap.unwrap_or_default() * self.args.clients.get();
        }
        Ok(())
    }

    /// Runs all clients, and returns the duration of the load.
    async fn run_clients(self: Arc<Self>) -> Result<Duration> {
        let mut clients: JoinSet<Result<()>> =
            (0..self.args.clients.get()).map(|number| self.clone().run_client(number)).collect();
        while let Some(ended) = clients.join_next().await {
            ended??;
        }
        Ok(self.started.elapsed())
    }

    async fn run_dashboard(&self, reader: &Connection) -> Result<Histogram<u64>> {
        let (mut latencies, mut due) = (histogram()?, self.started);
        while self.args.dashboard && self.wait(due).await {
            let begun = Instant::now();
            reader.total().await?;
            latencies.saturating_record(begun.elapsed().as_micros() as u64);
            due += Duration::from_secs(1);
        }
        Ok(latencies)
    }
}

/// From 1 µs to a million seconds, with three significant digits.
fn histogram() -> Result<Histogram<u64>> {
    Ok(Histogram::<u64>::new_with_bounds(1, 1_000_000_000_000, 3)?)
}

/// The fields of `isotherm bench` that the harness reads.
fn numbers(latencies: &Histogram<u64>, elapsed: Duration) -> Value {
    let [p50, p99] = [0.5, 0.99].map(|quantile| latencies.value_at_quantile(quantile));
    json!({
        "ops": latencies.len(),
        "ops_per_s": latencies.len() as f64 / elapsed.as_secs_f64(),
        "errors": 0,
        "errors_by_kind": {},
        "latency_us": {"mean": latencies.mean(), "p50": p50, "p99": p99},
    })
}

#[tokio::main]
async fn main() -> Result<()> {
    let args = Args::parse();
    let reader = Connection::open(args.port).await?;
    if let Some(count) = args.earlier_events {
        reader.create(count, args.seed).await?;
    }
    let opening = reader.usages().await?;
    let mut writers = Vec::new();
    for _ in 0..args.pool.get() {
        writers.push(Writer::open(args.port).await?);
    }
    // The harness counts CPU time and packets from this line to the next one.
    eprintln!("sending events");
    let started = Instant::now();
    let deadline = started + Duration::from_secs(u64::from(args.seconds));
    let load = Arc::new(Load {
        args,
        free: Semaphore::new(writers.len()),
        idle: Mutex::new(writers),
        ledger: Mutex::new(Ledger::new(opening)),
        latencies: Mutex::new(histogram()?),
        started,
        deadline,
    });
    let both = futures::future::try_join(load.clone().run_clients(), load.run_dashboard(&reader));
    let (elapsed, totals) =
        timeout_at(deadline + OVERRUN_MAX, both).await.context("the server does not reply")??;
    eprintln!("checking the counters and events");
    let stored = reader.usages().await?;
    lock(&load.ledger).check(&stored).map_err(anyhow::Error::msg)?;
    let mut result = numbers(&lock(&load.latencies), elapsed);
    if load.args.dashboard {
        result["dashboard"] = numbers(&totals, elapsed);
    }
    println!("{result}");
    Ok(())
}
