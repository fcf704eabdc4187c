//! `meta` and `node`: the processes of a cluster.

use super::{MS, NodeAdmin, S};
use crate::numbers::{DAY, address, duration, listen_address, number};
use clap::{Args as ClapArgs, Subcommand};
use isotherm_types::limits;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

// The subcommands of `meta`.
#[derive(Debug, Subcommand)]
pub enum MetaAdmin {
    /// List the members, and a change that is under way
    List,
    /// Add a member; it votes once it runs and has caught up
    Add(NewMember),
    /// Remove a member, or cancel its addition
    Remove {
        /// Id of the member
        #[arg(value_parser = number(1..=65_535_u64))]
        id: u64,
    },
    /// Give the vote of a member, lost or not, to a new one
    Replace {
        /// Id of the member that leaves
        #[arg(value_parser = number(1..=65_535_u64))]
        old: u64,
        #[command(flatten)]
        new: NewMember,
    },
    /// Transfer the leadership of the meta service to another member
    TransferLeader {
        /// Id of the member that is to lead
        #[arg(value_parser = number(1..=65_535_u64))]
        id: u64,
    },
}

/// The member that `meta add` and `meta replace` add.
#[derive(Debug, ClapArgs)]
pub struct NewMember {
    /// The new member: ID=HOST:PORT, with an id that no member has had
    #[arg(value_parser = member)]
    pub member: (u64, String),
    /// Wait until it votes, even if it does not run yet
    #[arg(long)]
    pub wait: bool,
}

fn member(typed: &str) -> Result<(u64, String), String> {
    let (id, at) = typed.split_once('=').ok_or("expected ID=HOST:PORT")?;
    Ok((number(1..=65_535_u64)(id)?, address(at)?))
}

// `meta`: runs a member, or has a subcommand that manages the members.
#[derive(Debug, ClapArgs)]
#[command(
    args_override_self = true,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
pub struct Meta {
    #[command(subcommand)]
    pub command: Option<MetaAdmin>,
    /// Id of this member, from 1 to 65535
    #[arg(long, env = "ISOTHERM_ID", default_value_t = 1, value_parser = number(1..=65_535_u64))]
    pub id: u64,
    /// Address to listen on
    #[arg(long, env = "ISOTHERM_LISTEN", default_value = "127.0.0.1:7400", value_parser = listen_address)]
    pub listen: SocketAddr,
    /// Address of the HTTP server for health and metrics [default: the port of --listen + 1000]
    #[arg(long, env = "ISOTHERM_HTTP", value_parser = listen_address)]
    pub http: Option<SocketAddr>,
    /// HOST:PORT under which other processes reach this one [default: --listen]; required if it listens on a
    /// wildcard address (0.0.0.0)
    #[arg(long, env = "ISOTHERM_ADVERTISE")]
    pub advertise: Option<String>,
    #[command(flatten)]
    pub security: Security,
    /// Data directory
    #[arg(long, env = "ISOTHERM_DATA_DIR", required = true)]
    pub data_dir: Option<PathBuf>,
    /// All members of the meta service, including this one: ID=HOST:PORT,… [default: only this one,
    /// which founds a new cluster if its directory is empty]
    #[arg(long, env = "ISOTHERM_JOIN", value_delimiter = ',')]
    pub join: Vec<String>,
    /// Location of the member: NAME=VALUE,…, such as zone=a; only the zone is used
    #[arg(long = "label", env = "ISOTHERM_LABEL", value_delimiter = ',')]
    pub label: Vec<String>,
    /// Number of nodes that must join before a new cluster creates its ranges, from 1 to 1000
    #[arg(long, env = "ISOTHERM_BOOTSTRAP_NODES", default_value_t = 3, value_parser = number(1..=1000_usize))]
    pub bootstrap_nodes: usize,
    /// Number of ranges of a new cluster, from 1 to 10000
    #[arg(long, env = "ISOTHERM_BOOTSTRAP_RANGES", default_value_t = 8, value_parser = number(1..=limits::BOOTSTRAP_RANGES_MAX))]
    pub bootstrap_ranges: usize,
    /// Whether `--bootstrap-ranges` was omitted.
    #[arg(skip)]
    pub has_default_ranges: bool,
    /// Replicas of each range, from 1 to 15; at most one per node
    #[arg(long, env = "ISOTHERM_REPLICAS", default_value_t = 3, value_parser = number(1..=15_usize))]
    pub replicas: usize,
    /// Free disk space in bytes below which this member gives up leadership; below a quarter of it, it
    /// accepts no log entries; 0 disables the check [default: 5 % of the disk, at most 256 MiB]
    #[arg(long, env = "ISOTHERM_DISK_RESERVE_BYTES", help_heading = "Tuning")]
    pub disk_reserve_bytes: Option<u64>,
    /// Exit when a sync of the disk takes longer than this while the disks of other members respond; up to
    /// 1day, 0s disables the check [default: 60s]
    #[arg(long, env = "ISOTHERM_DISK_STALL_LIMIT", value_parser = duration(Duration::ZERO..=DAY), help_heading = "Tuning")]
    pub disk_stall_limit: Option<Duration>,
}

// `node`: runs a data node, or has a subcommand that manages nodes.
#[derive(Debug, ClapArgs)]
#[command(args_override_self = true, args_conflicts_with_subcommands = true)]
pub struct NodeCommand {
    #[command(subcommand)]
    pub command: Option<NodeAdmin>,
    #[command(flatten)]
    pub run: Box<Node>,
}

// `node --listen …`
#[derive(Debug, ClapArgs)]
pub struct Node {
    /// Address to listen on
    #[arg(long, env = "ISOTHERM_LISTEN", default_value = "127.0.0.1:7410", value_parser = listen_address)]
    pub listen: SocketAddr,
    /// Address to listen on for Redis clients, such as 127.0.0.1:7420; without it the node has no Redis port
    #[arg(long, env = "ISOTHERM_REDIS_LISTEN", value_parser = listen_address)]
    pub redis_listen: Option<SocketAddr>,
    /// Address to listen on for PostgreSQL clients, such as 127.0.0.1:7430; without it the node has
    /// no PostgreSQL port
    #[arg(long, env = "ISOTHERM_POSTGRES_LISTEN", value_parser = listen_address)]
    pub postgres_listen: Option<SocketAddr>,
    /// Address of the HTTP server for health and metrics [default: the port of --listen + 1000]
    #[arg(long, env = "ISOTHERM_HTTP", value_parser = listen_address)]
    pub http: Option<SocketAddr>,
    /// HOST:PORT under which other processes reach this one [default: --listen]; required if it listens on a
    /// wildcard address (0.0.0.0)
    #[arg(long, env = "ISOTHERM_ADVERTISE")]
    pub advertise: Option<String>,
    #[command(flatten)]
    pub security: Security,
    /// Data directory
    #[arg(long, env = "ISOTHERM_DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// Location of the node, for the placement of replicas: NAME=VALUE,…, such as zone=a
    #[arg(long = "label", env = "ISOTHERM_LABEL", value_delimiter = ',')]
    pub label: Vec<String>,
    /// How long the node goes on serving after SIGTERM while /ready fails, so that load balancers notice; up to 2m
    /// [default: 5s, or 0s if it listens only on loopback]
    #[arg(long, env = "ISOTHERM_STOP_DELAY", value_parser = duration(Duration::ZERO..=120 * S))]
    pub stop_delay: Option<Duration>,
    /// Memory that this node has, in bytes; each of its caches and buffers gets a share of it
    /// [default: that of the machine, or the limit of its control group]
    #[arg(long, env = "ISOTHERM_MEMORY_BYTES", help_heading = "Tuning")]
    pub memory_bytes: Option<u64>,
    /// Memory for data that wait for a flush, in bytes; less than 14 MiB counts as 14 MiB [default: a share of the memory, up to 768 MiB]
    #[arg(long, env = "ISOTHERM_MEMTABLE_BYTES", help_heading = "Tuning")]
    pub memtable_bytes: Option<usize>,
    /// Memory for the newest versions of rows that are written often, in bytes [default: a share of the memory, up to 128 MiB]
    #[arg(long, env = "ISOTHERM_ROW_MEMORY_BYTES", help_heading = "Tuning")]
    pub row_memory_bytes: Option<usize>,
    /// Size of the cache for blocks read from disk, in bytes [default: a sixteenth of the memory, rising to a quarter on large nodes]
    #[arg(long, env = "ISOTHERM_BLOCK_CACHE_BYTES", help_heading = "Tuning")]
    pub block_cache_bytes: Option<usize>,
    /// Flush the data when this many bytes are in memory only
    #[arg(long, env = "ISOTHERM_FLUSH_BYTES", help_heading = "Tuning")]
    pub flush_bytes: Option<u64>,
    /// Longest time for which data are in memory only before they are flushed, from 1ms to 1day
    #[arg(long, env = "ISOTHERM_FLUSH_INTERVAL", value_parser = duration(MS..=DAY), help_heading = "Tuning")]
    pub flush_interval: Option<Duration>,
    /// Size of the log that each range keeps for slow followers, in bytes
    #[arg(long, env = "ISOTHERM_LOG_RETAIN_BYTES", help_heading = "Tuning")]
    pub log_retain_bytes: Option<u64>,
    /// Rate limit of all outgoing snapshots together, in bytes per second; 0 disables it
    #[arg(long, env = "ISOTHERM_SNAPSHOT_BYTES_PER_SECOND", help_heading = "Tuning")]
    pub snapshot_bytes_per_second: Option<u64>,
    /// Size of the log that all ranges together keep for slow followers, in bytes
    #[arg(long, env = "ISOTHERM_LOG_RETAIN_NODE_BYTES", help_heading = "Tuning")]
    pub log_retain_node_bytes: Option<u64>,
    /// Delay before each sync of the log, to simulate a slower disk; up to 10s
    #[arg(long, env = "ISOTHERM_LOG_SYNC_DELAY", value_parser = duration(Duration::ZERO..=10 * S), help_heading = "Tuning")]
    pub log_sync_delay: Option<Duration>,
    /// Free disk space in bytes below which this node refuses writes and transfers its leaderships; 0
    /// disables the check [default: 5 % of the disk, at most 1 GiB]
    #[arg(long, env = "ISOTHERM_DISK_RESERVE_BYTES", help_heading = "Tuning")]
    pub disk_reserve_bytes: Option<u64>,
    /// Exit when a sync of the disk takes longer than this while the disks of other nodes respond; up to
    /// 1day, 0s disables the check [default: 60s]
    #[arg(long, env = "ISOTHERM_DISK_STALL_LIMIT", value_parser = duration(Duration::ZERO..=DAY), help_heading = "Tuning")]
    pub disk_stall_limit: Option<Duration>,
    /// Use a data directory that is marked as damaged, and rebuild every replica in it; only for one start,
    /// after the disk was checked. Refused unless every range of the node has a quorum without it
    #[arg(long, env = "ISOTHERM_CLEAR_DAMAGE", help_heading = "Tuning")]
    pub clear_damage: bool,
    /// Confirm every read by a quorum, also under `read.confirm lease`
    #[arg(long, env = "ISOTHERM_READ_QUORUM", help_heading = "Tuning")]
    pub read_quorum: bool,
    /// End a response stream from which the client reads nothing for this long, from 1ms to 1day [default:
    /// 60s]
    #[arg(long, env = "ISOTHERM_STREAM_IDLE", value_parser = duration(MS..=DAY), help_heading = "Tuning")]
    pub stream_idle: Option<Duration>,
    /// Memory for requests and responses, in bytes; requests beyond it are refused as busy [default: a sixteenth of the memory, up to 256 MiB]
    #[arg(long, env = "ISOTHERM_REQUEST_MEMORY_BYTES", help_heading = "Tuning")]
    pub request_memory_bytes: Option<usize>,
    /// Memory for indexes, in bytes; beyond it those that were not read for the longest time are evicted [default: a sixteenth of the memory, up to 256 MiB]
    #[arg(long, env = "ISOTHERM_INDEX_MEMORY_BYTES", help_heading = "Tuning")]
    pub index_memory_bytes: Option<usize>,
    /// Memory for the columns that totals leave behind for the next ones, in bytes; 0 turns that off [default: an eighth of the memory]
    #[arg(long, env = "ISOTHERM_COLUMN_MEMORY_BYTES", help_heading = "Tuning")]
    pub column_memory_bytes: Option<usize>,
    /// Disk space for the columns that keep totals fast after a restart or a change of leader, in bytes; 0 turns that off [default: 64 GiB]
    #[arg(long, env = "ISOTHERM_COLUMN_DISK_BYTES", help_heading = "Tuning")]
    pub column_disk_bytes: Option<u64>,
    /// Rows of a chunk of cached columns; for tests [default: 4096]
    #[arg(long, env = "ISOTHERM_COLUMN_CHUNK_ROWS", help_heading = "Tuning")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub column_chunk_rows: Option<u16>,
    /// Bytes that a backup reads between two pauses, up to 1 MiB; more is faster, and delays clients more [default: 256 KiB]
    #[arg(long, env = "ISOTHERM_BACKUP_PAGE_BYTES", help_heading = "Tuning")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    pub backup_page_bytes: Option<u32>,
    /// Compare every answer of an index or of cached columns with the rows, which is as slow as a scan; for tests
    #[arg(long, env = "ISOTHERM_VERIFY_INDEXES", help_heading = "Tuning")]
    pub verify_indexes: bool,
}

// Flags of both kinds of processes.
#[derive(Debug, ClapArgs)]
pub struct Security {
    /// Listen on an address that other machines reach although there are no certificates: every machine that reaches
    /// it can read and change all data
    #[arg(long)]
    pub insecure: bool,
    /// With --certs: directory of the audit log of this process [default: audit in the data directory]
    #[arg(long, env = "ISOTHERM_AUDIT_DIR")]
    pub audit_dir: Option<PathBuf>,
    /// With --certs: clients are asked to connect again after this time, from 1s to 1day. Connections with replaced or
    /// expired certificates are closed within twice this time
    #[arg(long, env = "ISOTHERM_CONNECTION_AGE", default_value = "5m", value_parser = duration(S..=DAY), help_heading = "Tuning")]
    pub connection_age: Duration,
}
