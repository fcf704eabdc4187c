//! The loads, and clients that run them in a closed loop.

use crate::servers::Servers;
use anyhow::bail;
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{Rng, RngCore, SeedableRng};
use rand_distr::{Distribution, Zipf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Number of rows in each system.
const ROWS: u64 = 1_000_000;
/// Number of rows that loads read and replace.
const HOT_ROWS: u64 = 100_000;
const VALUE_BYTES: usize = 128;
/// Rows that are written together at the start: as many as a transaction of etcd may have.
const FILL_ROWS: usize = 128;
const FILLS_AT_ONCE: usize = 64;
/// The printable characters, with which keys begin in equal shares.
const PRINTABLE: std::ops::RangeInclusive<u8> = 0x21..=0x7e;
/// The sum of the rows that `fill` writes.
static TOTAL: LazyLock<f64> =
    LazyLock::new(|| (0..ROWS).map(hundredths).sum::<u64>() as f64 / 100.0);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Workload {
    Put,
    /// Linearizable reads.
    Get,
    /// Half reads, half writes, of keys with a zipfian distribution.
    Mixed50,
    /// 95 % reads, 5 % writes, of keys with a zipfian distribution.
    Mixed95,
    /// The sum of all rows.
    Sum,
}

impl Workload {
    pub fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get => "get",
            Self::Mixed50 => "50 % get, 50 % put, zipfian",
            Self::Mixed95 => "95 % get, 5 % put, zipfian",
            Self::Sum => "sum of 1,000,000 rows",
        }
    }

    /// Percentage of reads.
    fn reads(self) -> u8 {
        match self {
            Self::Put | Self::Sum => 0,
            Self::Get => 100,
            Self::Mixed50 => 50,
            Self::Mixed95 => 95,
        }
    }
}

/// A client of a system.
pub trait Client: Clone + Send + Sync + 'static {
    /// Writes a row.
    fn put(&mut self, key: &str, value: &[u8]) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Reads the newest version of a row. Returns whether there is one.
    fn get(&mut self, key: &str) -> impl Future<Output = anyhow::Result<bool>> + Send;

    /// Writes many rows, not necessarily at once.
    fn put_all(
        &mut self,
        rows: Vec<(String, String)>,
    ) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// The sum of all rows.
    fn sum(&mut self) -> impl Future<Output = anyhow::Result<f64>> + Send {
        async { bail!("this system computes no totals") }
    }
}

/// The `n`-th key.
pub fn key(n: u64) -> String {
    let letters = u64::from(PRINTABLE.end() - PRINTABLE.start()) + 1;
    let first = PRINTABLE.start() + (n % letters) as u8;
    format!("{}{n:015}", char::from(first))
}

/// The first value of the `n`-th key, in hundredths.
fn hundredths(n: u64) -> u64 {
    (n % 100_003) * 100 + n % 97
}

/// Writes all rows, with decimal numbers as values. Each request has adjacent keys, and the requests at one moment are
/// spread over all keys.
pub async fn fill<C: Client>(client: C) -> anyhow::Result<()> {
    let letters = PRINTABLE.len();
    let in_key_order = (0..letters as u64).flat_map(|letter| (letter..ROWS).step_by(letters));
    let numbers: Vec<u64> = in_key_order.collect();
    let row = |n: &u64| (key(*n), format!("{}.{:02}", hundredths(*n) / 100, hundredths(*n) % 100));
    let parts = numbers.chunks(numbers.len().div_ceil(FILLS_AT_ONCE));
    let fills = parts.map(|part| {
        let mut client = client.clone();
        async move {
            for rows in part.chunks(FILL_ROWS) {
                client.put_all(rows.iter().map(row).collect()).await?;
            }
            anyhow::Ok(())
        }
    });
    try_join_all(fills).await.map(drop)
}

#[derive(Debug, Clone, Copy)]
pub struct Load {
    pub workload: Workload,
    pub clients: usize,
    pub duration: Duration,
}

/// The result of one run of a load.
#[derive(Debug, Clone)]
pub struct Measured {
    pub ops_per_s: f64,
    pub p50_us: f64,
    pub p99_us: f64,
    /// Operations per second of CPU time that the servers used.
    pub ops_per_cpu_s: f64,
    /// Number of ranges after the run, if the system reports them.
    pub ranges: Option<usize>,
}

impl Load {
    /// Runs the load. Each client starts its next operation when the previous one has ended. Fails with the first error
    /// of a client.
    pub async fn run<C: Client>(
        self,
        clients: Vec<C>,
        servers: &Servers,
    ) -> anyhow::Result<Measured> {
        let (used, started) = (servers.cpu_time()?, Instant::now());
        let deadline = started + self.duration;
        let mut running: JoinSet<_> = clients
            .iter()
            .cloned()
            .map(|client| run_client(client, self.workload, deadline))
            .collect();
        let mut latencies = Histogram::<u64>::new(3)?;
        while let Some(ended) = running.join_next().await {
            latencies.add(ended??)?;
        }
        let elapsed = started.elapsed();
        let used = servers.cpu_time()?.saturating_sub(used);
        // The clients stay connected until the CPU time of their servers has been read.
        drop(clients);
        let ops = latencies.len() as f64;
        Ok(Measured {
            ops_per_s: ops / elapsed.as_secs_f64(),
            p50_us: latencies.value_at_quantile(0.5) as f64,
            p99_us: latencies.value_at_quantile(0.99) as f64,
            ops_per_cpu_s: ops / used.as_secs_f64().max(0.01),
            ranges: None,
        })
    }
}

async fn run_client<C: Client>(
    mut client: C,
    workload: Workload,
    deadline: Instant,
) -> anyhow::Result<Histogram<u64>> {
    let mut rng = SmallRng::from_os_rng();
    let zipf = Zipf::new(HOT_ROWS as f64, 0.99)?;
    let is_uniform = matches!(workload, Workload::Put | Workload::Get);
    let mut latencies = Histogram::<u64>::new(3)?;
    let mut value = [0; VALUE_BYTES];
    while Instant::now() < deadline {
        let n = if is_uniform {
            rng.random_range(0..HOT_ROWS)
        } else {
            // From 1 on.
            zipf.sample(&mut rng) as u64 - 1
        };
        let (key, is_read) = (key(n), rng.random_range(0..100) < workload.reads());
        rng.fill_bytes(&mut value);
        let begun = Instant::now();
        if workload == Workload::Sum {
            let total = client.sum().await?;
            anyhow::ensure!(total == *TOTAL, "the sum is {total} instead of {}", *TOTAL);
        } else if is_read {
            anyhow::ensure!(client.get(&key).await?, "{key} was not found");
        } else {
            client.put(&key, &value).await?;
        }
        latencies.record(begun.elapsed().as_micros() as u64)?;
    }
    Ok(latencies)
}
