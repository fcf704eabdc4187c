//! `bench`, and its tools.

use super::{MS, S};
use crate::numbers::{DAY, duration, number};
use clap::{Args as ClapArgs, Subcommand, ValueEnum};
use isotherm_loadgen::Step;
use isotherm_sample_events::Mix;
use isotherm_types::limits;
use std::path::PathBuf;
use std::time::Duration;

/// The default prefix of the keys of a load.
pub const BENCH_PREFIX: &str = "bench/";

/// The operations of a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Writes
    Put,
    /// Reads; the keys are written before the measurement
    Get,
    /// Reads and writes, in the ratio of --read-percent
    Mixed,
    /// Increments
    Incr,
    /// Short scans, of --scan-rows rows each
    Scan,
    /// Aggregates (--fn) over all keys, whose values are decimal numbers
    Aggregate,
    /// Writes of new keys in ascending order
    Append,
    /// Increments by get and compare-and-set, repeated until the value was not changed in between
    Cas,
    /// Reads and writes, 90 % of them of 1 % of the keys: adjacent keys that change every --shift
    HotspotShift,
    /// YCSB A: half reads, half updates, zipfian
    YcsbA,
    /// YCSB B: 95 % reads, 5 % updates, zipfian
    YcsbB,
    /// YCSB C: reads only, zipfian
    YcsbC,
    /// YCSB D: 95 % reads of the latest keys, 5 % inserts
    YcsbD,
    /// YCSB E: 95 % short scans, 5 % inserts
    YcsbE,
    /// YCSB F: half reads, half reads followed by a write of the same key
    YcsbF,
}

/// How the operations of a load are distributed over the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Distribution {
    /// All keys equally often
    Uniform,
    /// A few keys far more often than others (exponent 0.99)
    Zipfian,
    /// The newest keys far more often than others
    Latest,
    /// 1 % of the keys, adjacent ones, get 90 % of the load
    Hotspot,
}

#[derive(Debug, ClapArgs)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Bench {
    #[command(subcommand)]
    pub tool: Option<BenchTool>,
    #[arg(required = true, hide_possible_values = true)]
    pub workload: Option<Workload>,
    /// Start operations at this fixed rate per second, from 0.001 to 10000000, with at most --clients at a
    /// time; a latency counts from the scheduled start. By default each client starts its next operation
    /// when the previous one has ended
    #[arg(long, value_parser = number(0.001..=1e7))]
    pub rate: Option<f64>,
    /// With --rate: print results that are mostly delays of this machine, and not of the cluster
    #[arg(long, requires = "rate")]
    pub accept_delays: bool,
    #[command(flatten)]
    pub options: LoadOptions,
}

// The tools of `bench`.
#[derive(Debug, Subcommand)]
pub enum BenchTool {
    /// Measure latencies at rising rates, up to the capacity of the cluster, and find the best rate
    Sweep(Sweep),
    /// Move amounts between accounts in transactions, and verify the balances
    Transfer(Transfer),
    /// Record usage events against quotas by gRPC, and verify the counters
    Meter(Meter),
    /// Draw results of bench and bench sweep as an SVG
    Plot {
        /// Files with results in JSON; - reads stdin
        #[arg(required = true)]
        results: Vec<PathBuf>,
        /// Write the chart into a file
        #[arg(long)]
        out: Option<PathBuf>,
    },
}

/// `bench sweep`
#[derive(Debug, ClapArgs)]
pub struct Sweep {
    #[arg(hide_possible_values = true)]
    pub workload: Workload,
    /// Number of rates, from 2 to 100
    #[arg(long, default_value_t = 10, value_parser = number(2..=100_u32))]
    pub steps: u32,
    #[command(flatten)]
    pub options: LoadOptions,
}

/// `bench transfer`
#[derive(Debug, ClapArgs)]
pub struct Transfer {
    /// Number of accounts, from 2 to 1000000
    #[arg(long, default_value_t = 10_000, value_parser = number(2..=1_000_000_usize))]
    pub accounts: usize,
    /// Opening balance of each account, from 10 to 1000000000. A transfer moves up to 10, and is declined if
    /// that would overdraw an account
    #[arg(long, default_value_t = 1_000_000, value_parser = number(10..=1_000_000_000_i64))]
    pub balance: i64,
    /// Debit or credit the first account in every transfer
    #[arg(long)]
    pub hot_account: bool,
    /// Number of concurrent transfers, from 1 to 10000
    #[arg(long, default_value_t = 64, value_parser = number(1..=10_000_usize))]
    pub clients: usize,
    /// Duration of the measurement in seconds, from 1 to 1000000
    #[arg(long, default_value_t = 10, value_parser = number(1..=1_000_000_u64))]
    pub seconds: u64,
    /// Split the accounts into this many ranges first, from 1 to 10000. Transfers span two ranges while there
    /// are several
    #[arg(long, default_value_t = 8, value_parser = number(1..=limits::BOOTSTRAP_RANGES_MAX))]
    pub presplit: usize,
    /// Prefix of the accounts, which six digits follow. The accounts stay after the run
    #[arg(long, default_value = "bench-account/")]
    pub prefix: String,
    /// Run although keys with the prefix exist, and replace those that have the name of an account
    #[arg(long)]
    pub overwrite: bool,
    /// Seed of the random choices
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// The flags of `bench meter` without `--rates`. Clap waives `requires` if the required flag has a conflict.
const WAITING_CLIENTS: [&str; 4] = ["rate", "accept_delays", "seconds", "dashboard"];

/// `bench meter`
#[derive(Debug, ClapArgs)]
pub struct Meter {
    /// Number of customers, from 2 to 100000. A few have far more events than others
    #[arg(long, default_value_t = Mix::DEFAULT.customers, value_parser = number(2..=100_000_u32))]
    pub customers: u32,
    /// Percentage of events that repeat the one before, from 0 to 100
    #[arg(long, default_value_t = Mix::DEFAULT.duplicate_percent, value_parser = number(0..=100_u8))]
    pub duplicate_percent: u8,
    /// Percentage of events for customers whose quota is used up after a few events, from 0 to 100
    #[arg(long, default_value_t = Mix::DEFAULT.refused_percent, value_parser = number(0..=100_u8))]
    pub refused_percent: u8,
    /// Number of concurrent events, from 1 to 10000. With --rates: of connections, or of Rust clients
    #[arg(long, default_value_t = 64, value_parser = number(1..=10_000_usize))]
    pub clients: usize,
    /// Each client sends this many events in one request, from 1 to 5000. The latency of an event is that of its batch
    #[arg(long, conflicts_with_all = ["rate", "rates"], value_parser = number(1..=limits::TRANSACTIONS_MAX))]
    pub batch: Option<usize>,
    /// Keep each counter beside the events of its customer, so that a transaction stays in one range
    #[arg(long)]
    pub one_range: bool,
    /// Send events at this fixed rate per second, from 0.001 to 10000000, instead of at full speed; a latency
    /// counts from the scheduled start
    #[arg(long, value_parser = number(0.001..=1e7))]
    pub rate: Option<f64>,
    /// With --rate: print results that are mostly delays of this machine, and not of the cluster
    #[arg(long, requires = "rate")]
    pub accept_delays: bool,
    /// Duration of the measurement in seconds, from 1 to 1000000
    #[arg(long, default_value_t = 10, value_parser = number(1..=1_000_000_u64))]
    pub seconds: u64,
    /// Offer events at these rates per second, one after the other, whatever has been answered, and print what became
    /// of those of each second to stderr. Both numbers are from 1 to 1000000
    #[arg(long, value_name = "RATE:SECONDS", value_delimiter = ',', conflicts_with_all = WAITING_CLIENTS)]
    pub rates: Vec<Step>,
    /// With --rates: time limit of each try, from 1ms to 1m
    #[arg(long, requires = "rates", conflicts_with_all = WAITING_CLIENTS, default_value = "2s", value_parser = duration(MS..=60 * S))]
    pub deadline: Duration,
    /// With --rates: give an event up after this many tries, from 1 to 10. The pause between them is 0.1 to 0.5 s
    #[arg(long, requires = "rates", conflicts_with_all = WAITING_CLIENTS, default_value_t = 3, value_parser = number(1..=10_u64))]
    pub tries: u64,
    /// With --rates: send through the Rust client, which also retries within each try, instead of by plain gRPC
    #[arg(long, requires = "rates", conflicts_with_all = WAITING_CLIENTS)]
    pub rust_client: bool,
    /// Also total all events by SQL once a second, and print that latency
    #[arg(long)]
    pub dashboard: bool,
    /// Also print the rate, latencies and errors of each interval of this many seconds to stderr, from 1 to 1000000
    #[arg(long, value_parser = number(1..=1_000_000_u64))]
    pub report_seconds: Option<u64>,
    /// Store this many events and their counters first, from 0 to 1000000000
    #[arg(long, conflicts_with = "resume", value_parser = number(0..=1_000_000_000_u64))]
    pub earlier_events: Option<u64>,
    /// Split the keys into up to this many ranges of similar load first, from 2 to 10000. Without --one-range, half of
    /// them have the counters, and the others the events
    #[arg(long, value_parser = number(2..=limits::BOOTSTRAP_RANGES_MAX))]
    pub presplit: Option<usize>,
    /// Prefix of the counters and events, which no key may have yet. They stay after the run
    #[arg(long, default_value = "bench-meter/")]
    pub prefix: String,
    /// Add to the counters and events of an earlier run with this prefix
    #[arg(long)]
    pub resume: bool,
    /// Seed of the random choices; the ids of events are always new
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

impl Meter {
    pub fn mix(&self) -> Mix {
        let Self { customers, duplicate_percent, refused_percent, .. } = *self;
        Mix { customers, duplicate_percent, refused_percent }
    }
}

// How a load is done.
#[derive(Debug, Clone, ClapArgs)]
pub struct LoadOptions {
    /// Number of concurrent operations, from 1 to 10000
    #[arg(long, default_value_t = 64, value_parser = number(1..=10_000_usize))]
    pub clients: usize,
    /// Give each of --clients its own connections, as if it were a process of its own. They are opened at their first
    /// use, so add --warm-up. By default all share connections, and concurrent reads of a key share requests
    #[arg(long, conflicts_with = "unary")]
    pub separate_clients: bool,
    /// Send each put and get as one call of the gRPC API, spread over all nodes, as programs without the Rust client do
    #[arg(long)]
    pub unary: bool,
    /// Duration of the measurement in seconds, from 1 to 1000000
    #[arg(long, default_value_t = 10, value_parser = number(1..=1_000_000_u64))]
    pub seconds: u64,
    /// Duration of the same load before the measurement in seconds, from 0 to 3600
    #[arg(long, default_value_t = 0, value_parser = number(0..=3600_u64))]
    pub warm_up: u64,
    /// Number of distinct keys, from 1 to 1000000000000
    #[arg(long, default_value_t = 100_000, value_parser = number(1..=1_000_000_000_000_u64))]
    pub keys: u64,
    /// Size of a value in bytes, from 0 to 1048576
    #[arg(long, default_value_t = 128, value_parser = number(0..=limits::VALUE_BYTES_MAX))]
    pub value_size: usize,
    /// Write random decimal numbers, which aggregates can add up, instead of random bytes
    #[arg(long, conflicts_with = "value_size")]
    pub numbers: bool,
    /// Time after which hotspot-shift changes its hot keys, from 1ms to 1day
    #[arg(long, default_value = "20s", value_parser = duration(MS..=DAY))]
    pub shift: Duration,
    /// Rows per scan, from 1 to 1000000
    #[arg(long, default_value_t = 100, value_parser = number(1..=1_000_000_u64))]
    pub scan_rows: u64,
    /// Percentage of reads in mixed and hotspot-shift, from 0 to 100
    #[arg(long, default_value_t = 50, value_parser = number(0..=100_u8))]
    pub read_percent: u8,
    /// Distribution of the operations over the keys
    #[arg(long, default_value = "uniform", hide_possible_values = true)]
    pub dist: Distribution,
    /// Split the keys into this many ranges first, from 1 to 10000
    #[arg(long, value_parser = number(1..=limits::BOOTSTRAP_RANGES_MAX))]
    pub presplit: Option<usize>,
    /// Prefix of all keys, which may have no rows but those of earlier loads. The keys stay after the run
    #[arg(long, default_value = BENCH_PREFIX)]
    pub prefix: String,
    /// Write although the prefix is empty or has other rows: random keys then lie among them, and can replace them
    #[arg(long)]
    pub overwrite: bool,
    /// Use keys of 16 digits, which are easier to read than the default of 16 printable characters
    #[arg(long)]
    pub digit_keys: bool,
    /// Seed of the random choices; the same seed chooses the same keys
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Do not write the keys first: they exist already
    #[arg(long)]
    pub no_load: bool,
    /// Functions to compute, as for `isotherm aggregate`
    #[arg(long = "fn", default_value = "count,sum,avg,min,max", help_heading = "Aggregates")]
    pub functions: String,
    /// Group the rows, as for `isotherm aggregate`
    #[arg(long, value_name = "GROUP", help_heading = "Aggregates")]
    pub group_by: Option<String>,
    /// Read all stored rows, and use neither indexes nor cached columns
    #[arg(long, help_heading = "Aggregates")]
    pub no_index: bool,
}
