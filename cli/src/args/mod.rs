//! The flags of all commands, with environment variables and defaults: one file per group of commands. The
//! doc comments are the texts of `--help`.

mod admin;
mod backup;
mod bench;
mod bulk;
mod cert;
mod debug;
mod history;
mod local;
mod process;
mod recover;
mod recover_meta;
mod span;
mod sql;
mod table;
mod txn;
mod user;

pub use admin::{
    ConfigCommand, CreateIndex, IndexCommand, NodeAdmin, OperationCommand, RangeCommand, RangeName,
    UpgradeCommand,
};
pub use backup::{BackupCommand, CreateBackup, FollowBackup, Restore};
pub use bench::{
    BENCH_PREFIX, Bench, BenchTool, Distribution, LoadOptions, Meter, Sweep, Transfer, Workload,
};
pub use bulk::{Export, ExportFormat, FileFormat, Formulas, Import, Speed};
pub use cert::{CertCommand, CertRights, NewCert};
pub use debug::{DebugCommand, Dump};
pub use history::{Erase, Undo, Watch};
pub use local::{Down, Up};
pub use process::{Meta, MetaAdmin, Node, NodeCommand, Security};
pub use recover::RecoverCommand;
pub use recover_meta::RecoverMeta;
pub use span::{Aggregate, Delete, Scan, Span, Top};
pub use sql::{QueryCommand, Sql};
pub use table::TableCommand;
pub use txn::Txn;
pub use user::{ChangeRight, Right, TokenCommand, UserCommand};

use crate::numbers::{DAY, address, duration, number, time_to_live};
use crate::output::OutputFormat;
use crate::text::{At, Encoding};
use clap::{Args as ClapArgs, Parser, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;

const MS: Duration = Duration::from_millis(1);
const S: Duration = Duration::from_secs(1);

/// Durable, replicated, range-partitioned key-value store.
#[derive(Debug, Parser)]
#[command(name = "isotherm", version, propagate_version = true, args_override_self = true)]
pub struct Args {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

/// Flags that every command takes.
#[derive(Debug, Clone, ClapArgs)]
pub struct Global {
    /// Addresses of the meta service, or of nodes: HOST:PORT,…
    #[arg(
        long,
        global = true,
        env = "ISOTHERM_META",
        value_delimiter = ',',
        value_parser = address,
        default_value = "127.0.0.1:7400"
    )]
    pub meta: Vec<String>,
    /// Output format. By default a table on a terminal and JSON elsewhere; keys and values are printed
    /// unchanged in both cases, and results of sql as a table
    #[arg(short, long, global = true, env = "ISOTHERM_OUTPUT", hide_possible_values = true)]
    pub output: Option<Output>,
    /// Time limit, from 1ms to 1day: of the command, or of each request of a long-running one [default: 10s;
    /// none with --wait or for erase]
    #[arg(long, global = true, env = "ISOTHERM_TIMEOUT", value_parser = duration(MS..=DAY))]
    pub timeout: Option<Duration>,
    /// Read and print keys and values as hexadecimal
    #[arg(long, global = true, conflicts_with = "base64")]
    pub hex: bool,
    /// Read and print keys and values as base64
    #[arg(long, global = true)]
    pub base64: bool,
    /// Directory with the certificates of this process: ca.crt, tls.crt and tls.key, or a token instead of the last two.
    /// Without it connections are neither encrypted nor authenticated (see isotherm cert and isotherm token)
    #[arg(long, global = true, env = "ISOTHERM_CERTS")]
    pub certs: Option<PathBuf>,
    /// TOML file with flags; the command line and environment variables take precedence over it
    #[arg(long, global = true, env = "ISOTHERM_CONFIG")]
    pub config: Option<PathBuf>,
    /// Log filter: a level, or target=level,… [default: info]
    #[arg(long, global = true, env = "ISOTHERM_LOG")]
    pub log: Option<String>,
    /// Log in JSON, one object per line
    #[arg(long, global = true, env = "ISOTHERM_LOG_JSON")]
    pub log_json: bool,
}

/// The values of `--output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Tables and plain text
    Table,
    /// JSON, for scripts
    Json,
    /// A page for browsers; only for heatmap
    Html,
    /// Comma-separated, with a header; only for sql
    Csv,
    /// A Parquet file; only for sql
    Parquet,
}

impl Global {
    /// The time limit, or its default.
    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(10 * S)
    }

    /// The log filter, or its default.
    pub fn log_filter(&self) -> &str {
        self.log.as_deref().unwrap_or("info")
    }

    /// The encoding of keys and values.
    pub fn encoding(&self) -> Encoding {
        match (self.hex, self.base64) {
            (true, _) => Encoding::Hex,
            (_, true) => Encoding::Base64,
            _ => Encoding::Text,
        }
    }

    /// The format of output that is a table on a terminal, and JSON elsewhere.
    pub fn format(&self) -> OutputFormat {
        if self.output.is_some() { self.plain() } else { OutputFormat::of_stdout() }
    }

    /// The format of keys, values and other single lines: plain text unless `--output json` is given.
    pub fn plain(&self) -> OutputFormat {
        if self.output == Some(Output::Json) { OutputFormat::Json } else { OutputFormat::Table }
    }
}

/// The commands.
// Only the command that is called gets its flags. So the structs and enums within these variants cannot have doc comments:
// clap would read them later, and show them instead of those of the variants.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub enum Command {
    /// Run a local cluster of real processes
    Up(Up),
    /// Stop a local cluster
    Down(Down),
    /// Run a member of the meta service, or manage its members
    Meta(Meta),
    /// Run a data node, or manage the nodes of a cluster
    Node(NodeCommand),
    /// Set a key
    #[command(allow_negative_numbers = true)]
    Put {
        key: String,
        /// Value; - reads stdin to its end; omitted with --file
        #[arg(conflicts_with = "file")]
        value: Option<String>,
        /// Read the value from a file
        #[arg(long)]
        file: Option<PathBuf>,
        /// Let the key expire after this time, from 1ms to 100years
        #[arg(long, value_parser = time_to_live, allow_hyphen_values = true)]
        ttl: Option<Duration>,
        /// Print where the time went to stderr; in JSON as the field `trace`
        #[arg(long)]
        trace: bool,
    },
    /// Read a key
    Get {
        key: String,
        /// Write the value to a file
        #[arg(long)]
        out: Option<PathBuf>,
        /// Read as of a past time: a timestamp, an age such as -30s, or an RFC 3339 time
        #[arg(long, allow_hyphen_values = true)]
        at: Option<At>,
        /// Print where the time went to stderr; in JSON as the field `trace`
        #[arg(long)]
        trace: bool,
    },
    /// Remove a key, all keys with a prefix, or all keys
    Delete(Delete),
    /// Set a key if it has the expected value (compare and set); like put, it replaces or removes the deadline
    #[command(allow_negative_numbers = true)]
    Cas {
        key: String,
        /// Expected value; with --absent the new value
        expected_or_new: String,
        /// New value; omitted with --absent
        new: Option<String>,
        /// Set the key only if it does not exist
        #[arg(long)]
        absent: bool,
        /// Let the key expire after this time, from 1ms to 100years
        #[arg(long, value_parser = time_to_live, allow_hyphen_values = true)]
        ttl: Option<Duration>,
    },
    /// Add to a decimal integer
    #[command(allow_negative_numbers = true)]
    Incr {
        key: String,
        /// Number to add; may be negative
        #[arg(default_value_t = 1)]
        by: i64,
        /// Unless the key has a deadline, let it expire after this time, from 1ms to 100years
        #[arg(long, value_parser = time_to_live, allow_hyphen_values = true)]
        ttl: Option<Duration>,
    },
    /// Run operations on several keys as one transaction: all or none
    Txn(Txn),
    /// Show the time until a key expires
    Ttl { key: String },
    /// Let an existing key expire
    Expire {
        key: String,
        /// Time to live, from 1ms to 100years
        #[arg(value_parser = time_to_live, allow_hyphen_values = true)]
        ttl: Duration,
    },
    /// Keep a key from expiring
    Persist { key: String },
    /// List keys and values in key order
    Scan(Scan),
    /// Print the changes of keys as they happen
    Watch(Watch),
    /// Compute count, sum, … over a span of keys, as of one timestamp
    Aggregate(Aggregate),
    /// Query the keys of a prefix in SQL, as of one timestamp, or write declared tables
    Sql(Sql),
    /// Write the rows of a file
    Import(Import),
    /// Print rows in a format that `import` reads, as of one timestamp
    Export(Export),
    /// Make, check and delete backups
    Backup {
        #[command(subcommand)]
        command: BackupCommand,
    },
    /// Write the rows of a backup, into a cluster of any size
    Restore(Restore),
    /// Return the keys of a prefix to a recent time, without a backup
    Undo(Undo),
    /// Make the deleted values of a prefix leave the files of all nodes, and wait until they have
    Erase(Erase),
    /// Continue after a loss of processes that has left no quorum
    Recover {
        #[command(subcommand)]
        command: RecoverCommand,
    },
    /// Show the health of the cluster, problems first
    Status {
        /// Instead, say what has taken most of the time of requests in the last seconds, and what to do about it
        #[arg(long)]
        why_slow: bool,
    },
    /// Show which members and nodes reach each other, how fast, and how fast their disks sync
    Health,
    /// Show whether one process serves its clients
    Healthcheck {
        /// Address of its HTTP server: HOST:PORT
        #[arg(value_parser = address, default_value = "127.0.0.1:8410")]
        address: String,
        /// Ask instead whether the cluster keeps its quorums if this process stops now
        #[arg(long)]
        can_stop: bool,
        /// With --can-stop: wait until the process may stop
        #[arg(long)]
        wait: bool,
        /// Directory of a cluster of `up`; without --certs, the command uses the certificates of that cluster, if it has any
        #[arg(long, env = "ISOTHERM_DIR")]
        dir: Option<PathBuf>,
    },
    /// Show and manage ranges
    Range {
        #[command(subcommand)]
        command: RangeCommand,
    },
    /// Show and cancel operations: moves and merges of ranges
    Operation {
        #[command(subcommand)]
        command: OperationCommand,
    },
    /// List and cancel running SQL statements and aggregates
    Query {
        #[command(subcommand)]
        command: QueryCommand,
    },
    /// Follow and finalize an upgrade of the cluster's software
    Upgrade {
        #[command(subcommand)]
        command: UpgradeCommand,
    },
    /// Show the hottest ranges and keys, live
    Hot {
        /// Print them once and exit
        #[arg(long)]
        once: bool,
        /// Maximum number of ranges, from 1 to 1000
        #[arg(long, default_value_t = 20, value_parser = number(1..=1000_u32))]
        limit: u32,
    },
    /// Show the load of all keys over time
    Heatmap {
        /// How long ago to begin, from 1min to 2days
        #[arg(long, default_value = "30min", value_parser = duration(60 * S..=2 * DAY))]
        since: Duration,
        /// Write a page for browsers into this file instead
        #[arg(long)]
        html: Option<PathBuf>,
    },
    /// Show the console in a browser on this machine, with the certificate of this command
    Console {
        /// Port on the address 127.0.0.1
        #[arg(long, default_value_t = 7480)]
        port: u16,
    },
    /// Declare tables for SQL, with fixed columns and types
    Table {
        #[command(subcommand)]
        command: TableCommand,
    },
    /// Create and drop indexes for aggregates
    Index {
        #[command(subcommand)]
        command: IndexCommand,
    },
    /// Show the largest groups of an index, live on a terminal
    Top(Top),
    /// Show and change the settings of the cluster
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Create certificates for the processes and the users of a cluster
    Cert {
        #[command(subcommand)]
        command: CertCommand,
    },
    /// Manage users, who show a token instead of a certificate
    User {
        #[command(subcommand)]
        command: UserCommand,
    },
    /// Give a user a right
    Grant(ChangeRight),
    /// Take a right from a user
    Revoke(ChangeRight),
    /// Create and revoke the tokens of users
    Token {
        #[command(subcommand)]
        command: TokenCommand,
    },
    /// Look into the processes of a cluster
    Debug {
        #[command(subcommand)]
        command: DebugCommand,
    },
    /// Run a load on the cluster and print throughput and latencies
    Bench(Bench),
    /// Print a completion script for a shell
    Completions { shell: clap_complete::Shell },
    /// Print the version of this software
    Version,
}
