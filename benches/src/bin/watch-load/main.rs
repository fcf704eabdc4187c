//! `watch-load`: writes JSON records to Isotherm or etcd, and measures how a watcher gets them. Prints its figures as JSON.

mod store;

use anyhow::{Context, ensure};
use clap::{Parser, Subcommand};
use futures::future::try_join_all;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use serde_json::{Value, json};
use std::io::Write;
use std::time::{Duration, Instant};
use store::{Store, Values, Writer};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

/// One first character for each of the 8 ranges of a new cluster.
const SPREAD: &[u8] = b"&2>JValx";
const KEYS_PER_WRITER: usize = 400;
/// Most operations of a transaction in etcd's default configuration.
const BATCH_ROWS: usize = 128;
/// Writers that fill a backlog.
const FILLERS: usize = 256;
/// So many first writes of a latency are not measured.
const WARM_UP_WRITES: usize = 20;
/// Longest wait for a watcher after the last write.
const LAG_MAX: Duration = Duration::from_secs(300);

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    store: Store,
    #[command(subcommand)]
    load: Load,
}

#[derive(Subcommand)]
enum Load {
    /// The time from the start of a put until the watcher has it, with one writer
    Latency {
        #[arg(long)]
        writes: usize,
        /// Writes per second, at most
        #[arg(long)]
        rate: u32,
    },
    /// Writers in a closed loop
    Rate {
        #[arg(long)]
        clients: usize,
        #[arg(long)]
        seconds: u64,
        #[arg(long)]
        no_watcher: bool,
    },
    /// Writes about so many changes, and prints how many and after which position
    Fill {
        #[arg(long)]
        changes: usize,
        #[arg(long)]
        batches: bool,
    },
    /// Reads so many changes after a position
    CatchUp {
        #[arg(long)]
        after: u64,
        #[arg(long)]
        changes: usize,
    },
}

/// No two writers share a key, because writes of a key at one timestamp would be one change.
fn key(writer: usize, number: usize) -> String {
    format!("{}{writer:05}/{number:09}", char::from(SPREAD[(writer + number) % SPREAD.len()]))
}

fn record(id: usize) -> String {
    let (customer, amount, qty) = (id % 1000, 100 + id % 9000, 1 + id % 5);
    format!(
        r#"{{"id":{id},"customer":"c{customer:06}","amount":{amount},"qty":{qty},"status":"shipped"}}"#
    )
}

/// The number of changes so far, after each message.
fn counted(values: Values) -> BoxStream<'static, anyhow::Result<u64>> {
    let mut count = 0;
    values
        .map_ok(move |values| {
            count += values.len() as u64;
            count
        })
        .boxed()
}

/// Runs `write`, which returns how many changes it has made. Returns when each of them has arrived, as their number and the time.
async fn arrivals(
    mut counts: BoxStream<'static, anyhow::Result<u64>>,
    write: impl Future<Output = anyhow::Result<u64>>,
) -> anyhow::Result<Vec<(u64, Instant)>> {
    let (sender, mut seen) = watch::channel(Vec::new());
    // A task of its own, so that the writers do not delay its clock.
    let watcher = tokio::spawn(async move {
        while let Some(count) = counts.try_next().await? {
            sender.send_modify(|seen| seen.push((count, Instant::now())));
        }
        anyhow::Ok(())
    });
    let written = write.await?;
    let complete = seen.wait_for(|seen| seen.last().is_some_and(|(count, _)| *count >= written));
    let Ok(seen) = timeout(LAG_MAX, complete)
        .await
        .context("the watcher lacks changes")?
        .map(|seen| seen.clone())
    else {
        watcher.await??;
        anyhow::bail!("the watch has ended");
    };
    watcher.abort();
    ensure!(
        seen.last().is_some_and(|(count, _)| *count == written),
        "the watcher has more changes than were written"
    );
    Ok(seen)
}

async fn latency(store: &Store, writes: usize, rate: u32) -> anyhow::Result<Value> {
    let mut writer = store.writers(1).await?.remove(0);
    let counts = counted(store.watch(None).await?);
    let (mut begun, mut pace) = (Vec::new(), interval(Duration::from_secs(1) / rate));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut put_ms = Vec::new();
    let write = async {
        for number in 0..WARM_UP_WRITES + writes {
            let key = key(0, number);
            pace.tick().await;
            begun.push(Instant::now());
            writer.put(key, record(number)).await?;
            put_ms.push(begun[number].elapsed().as_secs_f64() * 1e3);
        }
        Ok(begun.len() as u64)
    };
    let seen = arrivals(counts, write).await?;
    let delay = |(number, begun): (u64, &Instant)| {
        (seen[seen.partition_point(|(count, _)| *count <= number)].1 - *begun).as_secs_f64() * 1e3
    };
    let mut ms: Vec<f64> = (0..).zip(&begun).skip(WARM_UP_WRITES).map(delay).collect();
    let quantile = |ms: &mut [f64], percent: usize| {
        *ms.select_nth_unstable_by((ms.len() - 1) * percent / 100, f64::total_cmp).1
    };
    Ok(
        json!({"p50": quantile(&mut ms, 50), "p99": quantile(&mut ms, 99), "put_p50": quantile(&mut put_ms, 50)}),
    )
}

async fn rate(
    store: &Store,
    clients: usize,
    duration: Duration,
    has_watcher: bool,
) -> anyhow::Result<Value> {
    let writers = store.writers(clients).await?;
    // Wakes the ranges, and fills the routes.
    write_for(writers.clone(), Duration::from_millis(300)).await?;
    // The member of etcd that serves the watch may not have applied those writes yet.
    sleep(Duration::from_millis(200)).await;
    let counts = if has_watcher { Some(counted(store.watch(None).await?)) } else { None };
    let (begun, mut writes_per_s) = (Instant::now(), 0.0);
    let write = async {
        let written = write_for(writers, duration).await?;
        writes_per_s = written as f64 / begun.elapsed().as_secs_f64();
        Ok(written)
    };
    let Some(counts) = counts else {
        write.await?;
        return Ok(json!({"writes_per_s": writes_per_s}));
    };
    let (events, last) = arrivals(counts, write).await?.pop().context("no event")?;
    Ok(
        json!({"writes_per_s": writes_per_s, "events_per_s": events as f64 / (last - begun).as_secs_f64()}),
    )
}

/// Returns the number of writes.
async fn write_for(writers: Vec<Writer>, duration: Duration) -> anyhow::Result<u64> {
    let end = Instant::now() + duration;
    let write = |(number, mut writer): (usize, Writer)| {
        tokio::spawn(async move {
            let mut written = 0;
            while Instant::now() < end {
                writer.put(key(number, written % KEYS_PER_WRITER), record(written)).await?;
                written += 1;
            }
            anyhow::Ok(written as u64)
        })
    };
    try_join_all(writers.into_iter().enumerate().map(write)).await?.into_iter().sum()
}

async fn fill(store: &Store, changes: usize, batches: bool) -> anyhow::Result<Value> {
    let (count, rows) = if batches { (SPREAD.len(), BATCH_ROWS) } else { (FILLERS, 1) };
    let (mut writers, requests) = (store.writers(count).await?, changes.div_ceil(count * rows));
    let after = writers[0].put(key(0, 0), record(0)).await?;
    let write = async |(number, mut writer): (usize, Writer)| {
        for first in (0..requests).map(|request| request * rows) {
            writer
                .put_all((first..first + rows).map(|row| (key(number, row), record(row))).collect())
                .await?;
        }
        anyhow::Ok(())
    };
    try_join_all(writers.into_iter().enumerate().map(write)).await?;
    Ok(json!({"after": after, "changes": count * rows * requests}))
}

async fn catch_up(store: &Store, after: u64, changes: usize) -> anyhow::Result<Value> {
    let begun = Instant::now();
    let seen = arrivals(counted(store.watch(Some(after)).await?), async { Ok(changes as u64) });
    let (events, last) = seen.await?.pop().context("no event")?;
    Ok(json!({"events_per_s": events as f64 / (last - begun).as_secs_f64()}))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let Args { store, load } = Args::parse();
    let figures = match load {
        Load::Latency { writes, rate } => latency(&store, writes, rate).await?,
        Load::Rate { clients, seconds, no_watcher } => {
            rate(&store, clients, Duration::from_secs(seconds), !no_watcher).await?
        }
        Load::Fill { changes, batches } => fill(&store, changes, batches).await?,
        Load::CatchUp { after, changes } => catch_up(&store, after, changes).await?,
    };
    Ok(writeln!(std::io::stdout(), "{figures}")?)
}
