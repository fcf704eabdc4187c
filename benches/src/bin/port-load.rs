//! `port-load`: one closed loop for Redis commands and for puts to etcd.
//!
//! It fails with the first error, missing key or wrong value, and otherwise prints its figures as JSON.

use anyhow::{Context, bail, ensure};
use clap::{Parser, ValueEnum};
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{Rng, RngCore, SeedableRng};
use rand_distr::{Distribution, Zipf};
use redis::aio::MultiplexedConnection;
use redis::io::tcp::TcpSettings;
use redis::{IntoConnectionInfo, Value};
use std::collections::BTreeMap;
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
/// In a word of a command, this stands for the key of the request.
const KEY_MARK: &str = "{key}";
/// The exponent that YCSB uses.
const ZIPF_EXPONENT: f64 = 0.99;
/// A prime. Multiplying by it permutes the keys, so that the frequent ones are in different ranges.
const SCATTER: u64 = 2_654_435_761;
/// Requests that can wait for one write to a connection. The library's default of 50 would divide a burst.
const UNSENT_MAX: usize = 1024;

#[derive(Clone, Copy, ValueEnum)]
enum Protocol {
    Redis,
    Etcd,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// Write every key once, with the command if there is one
    Fill,
    Set,
    Get,
    /// Pipelines in which GET and SET alternate
    Mixed,
    /// Repeat one Redis command that returns an integer, or a block that begins with one
    Repeat,
}

#[derive(Clone, Parser)]
struct Args {
    protocol: Protocol,
    workload: Workload,
    /// The command. `{key}` stands for a key, and several commands with `;` between them are a MULTI block
    #[arg(required_if_eq("workload", "repeat"))]
    command: Vec<String>,
    /// Host and port of each server
    #[arg(long, required = true, value_delimiter = ',')]
    servers: Vec<String>,
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    connections: u16,
    /// Number of keys; a key has 16 digits
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    keys: u32,
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Number of commands that a client sends before it reads their replies
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pipeline: u16,
    /// Use JSON records that name their keys as values, instead of random bytes
    #[arg(long)]
    records: bool,
    /// Choose keys by a zipfian distribution
    #[arg(long)]
    skewed: bool,
}

impl Args {
    fn value(&self, number: u32, rng: &mut SmallRng) -> Vec<u8> {
        if !self.records {
            let mut value = vec![0_u8; VALUE_BYTES];
            rng.fill_bytes(&mut value);
            return value;
        }
        let (customer, amount) =
            (rng.random_range(0..100_000_u32), rng.random_range(0..100_000_u32));
        let fields =
            format!(r#""customer":"c{customer:06}","amount":{amount},"status":"shipped","note":""#);
        let mut value = record_start(number).into_bytes();
        value.extend_from_slice(fields.as_bytes());
        value.resize_with(VALUE_BYTES - 2, || rng.random_range(b'a'..=b'z'));
        value.extend_from_slice(b"\"}");
        value
    }

    fn check_value(&self, number: u32, value: &[u8]) -> anyhow::Result<()> {
        let bytes = value.len();
        ensure!(bytes == VALUE_BYTES, "a read returned {bytes} bytes instead of {VALUE_BYTES}");
        let is_own = !self.records || value.starts_with(record_start(number).as_bytes());
        ensure!(is_own, "a read of key {number} returned {}", value.escape_ascii());
        Ok(())
    }

    /// The command or the block for a key.
    fn request(&self, number: u32) -> redis::Pipeline {
        let (key, mut request) = (key_of(number), redis::pipe());
        for words in self.command.split(|word| word == ";") {
            let mut command = redis::Cmd::new();
            for word in words {
                command.arg(word.replace(KEY_MARK, &key));
            }
            request.add_command(command);
        }
        if request.len() > 1 {
            request.atomic();
        }
        request
    }
}

fn key_of(number: u32) -> String {
    format!("{number:016}")
}

fn record_start(number: u32) -> String {
    format!(r#"{{"id":{number},"#)
}

/// The random choices of one client.
struct Choices {
    rng: SmallRng,
    keys: u32,
    ranks: Option<Zipf<f64>>,
}

impl Choices {
    fn new(args: &Args) -> anyhow::Result<Self> {
        let zipf = Zipf::new(f64::from(args.keys), ZIPF_EXPONENT)?;
        Ok(Self {
            rng: SmallRng::from_os_rng(),
            keys: args.keys,
            ranks: args.skewed.then_some(zipf),
        })
    }

    fn key(&mut self) -> u32 {
        let Some(ranks) = self.ranks else { return self.rng.random_range(0..self.keys) };
        let rank: f64 = ranks.sample(&mut self.rng);
        (rank as u64 * SCATTER % u64::from(self.keys)) as u32
    }
}

/// What clients have seen.
struct Seen {
    /// One for each request. A pipeline or a block is one request.
    latencies: Histogram<u64>,
    /// The number of the key and the reply, for each repeated command that has a `{key}`.
    replies: Vec<(u32, i64)>,
}

impl Seen {
    fn new() -> anyhow::Result<Self> {
        Ok(Self { latencies: Histogram::new(3)?, replies: Vec::new() })
    }
}

#[derive(Clone)]
#[allow(clippy::large_enum_variant)]
enum Client {
    Redis(MultiplexedConnection),
    Etcd(etcd::kv_client::KvClient<Channel>),
}

impl Client {
    async fn connect(protocol: Protocol, server: &str) -> anyhow::Result<Self> {
        let endpoint = Channel::from_shared(format!("http://{server}"))?;
        Ok(match protocol {
            Protocol::Redis => {
                // The client for etcd has no timer per request either.
                let config = redis::AsyncConnectionConfig::new()
                    .set_connection_timeout(None)
                    .set_response_timeout(None)
                    .set_pipeline_buffer_size(UNSENT_MAX);
                // As in the clients of Node.js, a request does not wait until earlier ones are acknowledged.
                let tcp = TcpSettings::default().set_nodelay(true);
                let info = format!("redis://{server}").into_connection_info()?;
                let client = redis::Client::open(info.set_tcp_settings(tcp))?;
                let connection =
                    client.get_multiplexed_async_connection_with_config(&config).await?;
                Self::Redis(connection)
            }
            Protocol::Etcd => Self::Etcd(etcd::kv_client::KvClient::new(endpoint.connect().await?)),
        })
    }

    async fn set(&mut self, key: String, value: Vec<u8>) -> anyhow::Result<()> {
        match self {
            Self::Redis(connection) => {
                redis::cmd("SET").arg(key).arg(value).exec_async(connection).await?;
            }
            Self::Etcd(client) => {
                client.put(etcd::PutRequest { key: key.into(), value: value.into() }).await?;
            }
        }
        Ok(())
    }

    async fn get(&mut self, args: &Args, number: u32) -> anyhow::Result<()> {
        let Self::Redis(connection) = self else { bail!("`compare` measures the reads of etcd") };
        let value: Option<Vec<u8>> =
            redis::cmd("GET").arg(key_of(number)).query_async(connection).await?;
        args.check_value(number, &value.unwrap_or_default())
    }

    async fn send(&mut self, request: &redis::Pipeline) -> anyhow::Result<Vec<Value>> {
        let Self::Redis(connection) = self else { bail!("this load needs the protocol `redis`") };
        let replies: Vec<Value> = request.query_async(connection).await?;
        let (count, expected) = (replies.len(), request.len());
        ensure!(count == expected, "{expected} commands got {count} replies");
        Ok(replies)
    }

    /// Sends one pipeline, each command of which has its own key.
    async fn pipeline(&mut self, args: &Args, choices: &mut Choices) -> anyhow::Result<()> {
        let (mut request, mut read_keys) = (redis::pipe(), Vec::new());
        for is_first_of_two in [true, false].into_iter().cycle().take(usize::from(args.pipeline)) {
            let number = choices.key();
            let reads = args.workload == Workload::Get
                || (args.workload == Workload::Mixed && is_first_of_two);
            if reads {
                request.cmd("GET").arg(key_of(number));
            } else {
                request.cmd("SET").arg(key_of(number)).arg(args.value(number, &mut choices.rng));
            }
            read_keys.push(reads.then_some(number));
        }
        let replies = self.send(&request).await?;
        for (read_key, reply) in read_keys.into_iter().zip(replies) {
            match (read_key, reply) {
                (Some(number), Value::BulkString(value)) => args.check_value(number, &value)?,
                (None, Value::Okay) => {}
                (_, other) => bail!("a command of a pipeline returned {other:?}"),
            }
        }
        Ok(())
    }
}

async fn run_client(
    mut client: Client,
    args: Args,
    number: u16,
    deadline: Instant,
) -> anyhow::Result<Seen> {
    let (mut choices, mut seen) = (Choices::new(&args)?, Seen::new()?);
    let mut own_keys = (u32::from(number)..args.keys).step_by(usize::from(args.clients));
    let keeps_replies = args.command.iter().any(|word| word.contains(KEY_MARK));
    loop {
        let begun = Instant::now();
        let next: Option<u32> = if args.workload == Workload::Fill {
            own_keys.next()
        } else {
            (begun < deadline).then(|| choices.key())
        };
        let Some(next) = next else { return Ok(seen) };
        match args.workload {
            Workload::Repeat => {
                let replies = client.send(&args.request(next)).await?;
                let Some(&Value::Int(reply)) = replies.first() else {
                    bail!("the command returned {replies:?} instead of an integer");
                };
                if keeps_replies {
                    seen.replies.push((next, reply));
                }
            }
            Workload::Fill if !args.command.is_empty() => {
                client.send(&args.request(next)).await?;
            }
            Workload::Get if args.pipeline == 1 => client.get(&args, next).await?,
            Workload::Fill | Workload::Set if args.pipeline == 1 => {
                let value = args.value(next, &mut choices.rng);
                client.set(key_of(next), value).await?;
            }
            _ => client.pipeline(&args, &mut choices).await?,
        }
        seen.latencies.record(begun.elapsed().as_micros() as u64)?;
    }
}

/// Returns once every request has its reply.
async fn run_clients(
    connections: &[Client],
    args: &Args,
    duration: Duration,
) -> anyhow::Result<Seen> {
    let deadline = Instant::now() + duration;
    let mut running: JoinSet<_> = (0..args.clients)
        .zip(connections.iter().cycle())
        .map(|(number, client)| run_client(client.clone(), args.clone(), number, deadline))
        .collect();
    let mut all = Seen::new()?;
    while let Some(ended) = running.join_next().await {
        let seen = ended??;
        all.latencies.add(seen.latencies)?;
        all.replies.extend(seen.replies);
    }
    Ok(all)
}

async fn measure(args: &Args) -> anyhow::Result<serde_json::Value> {
    let mut connections = Vec::new();
    for server in args.servers.iter().cycle().take(usize::from(args.connections)) {
        let connected = Client::connect(args.protocol, server).await;
        connections.push(connected.with_context(|| format!("cannot connect to {server}"))?);
    }
    let warm_up = if args.workload == Workload::Fill {
        Seen::new()?
    } else {
        run_clients(&connections, args, WARM_UP).await?
    };
    let started = Instant::now();
    let measured = run_clients(&connections, args, Duration::from_secs(args.seconds)).await?;
    let seconds = started.elapsed().as_secs_f64();
    let ops = measured.latencies.len() * u64::from(args.pipeline);
    let warm_up_ops = warm_up.latencies.len() * u64::from(args.pipeline);
    let mut replies = BTreeMap::<u32, Vec<i64>>::new();
    for &(number, reply) in warm_up.replies.iter().chain(&measured.replies) {
        replies.entry(number).or_default().push(reply);
    }
    let replies: BTreeMap<String, Vec<i64>> =
        replies.into_iter().map(|(number, own)| (key_of(number), own)).collect();
    Ok(serde_json::json!({
        "acknowledged": warm_up_ops + ops,
        "ops_per_s": ops as f64 / seconds,
        "latency_us": {
            "p50": measured.latencies.value_at_quantile(0.5),
            "p99": measured.latencies.value_at_quantile(0.99),
        },
        "replies": replies,
    }))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    match args.workload {
        Workload::Fill | Workload::Repeat => {
            ensure!(args.pipeline == 1, "this workload has no pipelines")
        }
        Workload::Mixed => ensure!(args.pipeline > 1, "`mixed` needs a --pipeline of 2 or more"),
        Workload::Set | Workload::Get => {}
    }
    let limit = Duration::from_secs(args.seconds) + GRACE;
    let Ok(figures) = tokio::time::timeout(limit, measure(&args)).await else {
        bail!("the servers did not reply to all requests within {limit:?}");
    };
    writeln!(std::io::stdout(), "{}", figures?)?;
    Ok(())
}
