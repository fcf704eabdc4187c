//! `port-load`: one closed loop for Redis commands, unary calls of `isotherm.v1`, and etcd.
//!
//! It fails with the first error or missing key, and otherwise prints its figures as JSON.

use anyhow::{bail, ensure};
use clap::{Parser, ValueEnum};
use hdrhistogram::Histogram;
use isotherm_proto::v1;
use rand::rngs::SmallRng;
use rand::{Rng, RngCore, SeedableRng};
use redis::aio::MultiplexedConnection;
use std::io::Write;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tonic::transport::Channel;

#[allow(missing_docs)]
mod etcd {
    tonic::include_proto!("etcdserverpb");
}

const VALUE_BYTES: usize = 128;
/// Load that is not measured: ranges hibernate while other systems have their turn.
const WARM_UP: Duration = Duration::from_millis(300);
/// Time beyond `--seconds` for connecting, filling and the last replies.
const GRACE: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, ValueEnum)]
enum Protocol {
    Redis,
    Unary,
    Etcd,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// Write every key once
    Fill,
    Set,
    Get,
    /// Repeat one Redis command that returns an integer
    Repeat,
}

#[derive(Clone, Parser)]
struct Args {
    protocol: Protocol,
    workload: Workload,
    /// The command to repeat
    #[arg(required_if_eq("workload", "repeat"))]
    command: Vec<String>,
    /// Host and port of each server
    #[arg(long, required = true, value_delimiter = ',')]
    servers: Vec<String>,
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    connections: u16,
    /// Number of keys; a key is the prefix and 16 digits
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    keys: u32,
    #[arg(long, default_value = "")]
    prefix: String,
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
}

impl Args {
    fn key(&self, number: u32) -> String {
        format!("{}{number:016}", self.prefix)
    }
}

#[derive(Clone)]
#[allow(clippy::large_enum_variant)]
enum Client {
    Redis(MultiplexedConnection),
    Unary(v1::kv_client::KvClient<Channel>),
    Etcd(etcd::kv_client::KvClient<Channel>),
}

impl Client {
    async fn connect(protocol: Protocol, server: &str) -> anyhow::Result<Self> {
        let endpoint = Channel::from_shared(format!("http://{server}"))?;
        Ok(match protocol {
            Protocol::Redis => {
                // The gRPC clients have no timer per request either.
                let config = redis::AsyncConnectionConfig::new()
                    .set_connection_timeout(None)
                    .set_response_timeout(None);
                let client = redis::Client::open(format!("redis://{server}"))?;
                let connection =
                    client.get_multiplexed_async_connection_with_config(&config).await?;
                Self::Redis(connection)
            }
            Protocol::Unary => Self::Unary(v1::kv_client::KvClient::new(endpoint.connect().await?)),
            Protocol::Etcd => Self::Etcd(etcd::kv_client::KvClient::new(endpoint.connect().await?)),
        })
    }

    async fn set(&mut self, key: String, rng: &mut SmallRng) -> anyhow::Result<()> {
        let mut value = vec![0_u8; VALUE_BYTES];
        rng.fill_bytes(&mut value);
        match self {
            Self::Redis(connection) => {
                redis::cmd("SET").arg(key).arg(value).exec_async(connection).await?;
            }
            Self::Unary(client) => {
                let row =
                    v1::PutRequest { key: key.into(), value: value.into(), ..Default::default() };
                client.put(row).await?;
            }
            Self::Etcd(client) => {
                client.put(etcd::PutRequest { key: key.into(), value: value.into() }).await?;
            }
        }
        Ok(())
    }

    async fn get(&mut self, key: String) -> anyhow::Result<()> {
        let bytes = match self {
            Self::Redis(connection) => {
                let value: Option<Vec<u8>> =
                    redis::cmd("GET").arg(key).query_async(connection).await?;
                value.map_or(0, |value| value.len())
            }
            Self::Unary(client) => {
                let request = v1::GetRequest { key: key.into(), ..Default::default() };
                client.get(request).await?.into_inner().value.len()
            }
            Self::Etcd(_) => bail!("the reads of etcd are measured by `compare`"),
        };
        ensure!(bytes == VALUE_BYTES, "a read returned {bytes} bytes instead of {VALUE_BYTES}");
        Ok(())
    }

    async fn send(&mut self, command: &redis::Cmd) -> anyhow::Result<()> {
        let Self::Redis(connection) = self else { bail!("`repeat` needs the protocol `redis`") };
        command.query_async::<i64>(connection).await?;
        Ok(())
    }
}

async fn run_client(
    mut client: Client,
    args: Args,
    number: u16,
    deadline: Instant,
) -> anyhow::Result<Histogram<u64>> {
    let mut rng = SmallRng::from_os_rng();
    let mut latencies = Histogram::<u64>::new(3)?;
    let mut own_keys = (u32::from(number)..args.keys).step_by(usize::from(args.clients));
    let mut command = redis::Cmd::new();
    for word in &args.command {
        command.arg(word.as_str());
    }
    loop {
        let begun = Instant::now();
        let next: Option<u32> = if args.workload == Workload::Fill {
            own_keys.next()
        } else {
            (begun < deadline).then(|| rng.random_range(0..args.keys))
        };
        let Some(next) = next else { return Ok(latencies) };
        match args.workload {
            Workload::Fill | Workload::Set => client.set(args.key(next), &mut rng).await?,
            Workload::Get => client.get(args.key(next)).await?,
            Workload::Repeat => client.send(&command).await?,
        }
        latencies.record(begun.elapsed().as_micros() as u64)?;
    }
}

/// Returns the latencies, once every request has its reply.
async fn run_clients(
    connections: &[Client],
    args: &Args,
    duration: Duration,
) -> anyhow::Result<Histogram<u64>> {
    let deadline = Instant::now() + duration;
    let mut running: JoinSet<_> = (0..args.clients)
        .zip(connections.iter().cycle())
        .map(|(number, client)| run_client(client.clone(), args.clone(), number, deadline))
        .collect();
    let mut latencies = Histogram::<u64>::new(3)?;
    while let Some(ended) = running.join_next().await {
        latencies.add(ended??)?;
    }
    Ok(latencies)
}

async fn measure(args: &Args) -> anyhow::Result<serde_json::Value> {
    let mut connections = Vec::new();
    for server in args.servers.iter().cycle().take(usize::from(args.connections)) {
        connections.push(Client::connect(args.protocol, server).await?);
    }
    let warm_up_ops = if args.workload == Workload::Fill {
        0
    } else {
        run_clients(&connections, args, WARM_UP).await?.len()
    };
    let started = Instant::now();
    let latencies = run_clients(&connections, args, Duration::from_secs(args.seconds)).await?;
    Ok(serde_json::json!({
        "acknowledged": warm_up_ops + latencies.len(),
        "ops_per_s": latencies.len() as f64 / started.elapsed().as_secs_f64(),
        "latency_us": {
            "p50": latencies.value_at_quantile(0.5),
            "p99": latencies.value_at_quantile(0.99),
        },
    }))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let limit = Duration::from_secs(args.seconds) + GRACE;
    let Ok(figures) = tokio::time::timeout(limit, measure(&args)).await else {
        bail!("the servers did not reply to all requests within {limit:?}");
    };
    writeln!(std::io::stdout(), "{}", figures?)?;
    Ok(())
}
