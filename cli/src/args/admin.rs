//! Nodes, ranges, operations, upgrades and settings.

use super::{S, Span};
use crate::numbers::{DAY, address, duration};
use clap::{Args as ClapArgs, Subcommand};
use std::time::Duration;

/// Parses a node id: `n3`, as tables show it, or `3`.
fn node(text: &str) -> Result<u64, String> {
    let number = text.strip_prefix('n').unwrap_or(text);
    number.parse().map_err(|_| "not a node id such as n3 or 3".to_owned())
}

// `node …`, except for running one.
#[derive(Debug, Subcommand)]
pub enum NodeAdmin {
    /// List the nodes
    List,
    /// Show one node
    Show {
        #[arg(value_parser = node)]
        id: u64,
    },
    /// Show whether all ranges keep a quorum if a node stops now (exit code 0), or why not (6)
    CanStop {
        #[arg(value_parser = node)]
        id: u64,
        /// Wait until the node may stop
        #[arg(long)]
        wait: bool,
        /// Only ask; otherwise a yes counts the node as stopped, until it restarts or for 15 s
        #[arg(long)]
        no_reserve: bool,
    },
    /// Transfer all leaderships away from a node; its replicas stay
    Drain {
        #[arg(value_parser = node)]
        id: u64,
        /// Wait until the node leads no range
        #[arg(long)]
        wait: bool,
    },
    /// Allow a drained node to lead ranges again
    Undrain {
        #[arg(value_parser = node)]
        id: u64,
    },
    /// Move all replicas off a node, permanently; it can be shut down afterwards
    Decommission {
        #[arg(value_parser = node)]
        id: u64,
        /// Wait until the node has no replicas
        #[arg(long)]
        wait: bool,
        /// Check that all replicas can move, and change nothing
        #[arg(long, conflicts_with = "wait")]
        dry_run: bool,
        /// Go on even if the ranges then no longer survive the loss of a zone
        #[arg(long)]
        allow_zone_risk: bool,
    },
    /// Show whether all nodes at some addresses are decommissioned (exit code 0), or which are not (6)
    CanRemove {
        /// HOST:PORT, as `node list` shows it
        #[arg(required = true, value_parser = address)]
        addresses: Vec<String>,
        /// The addresses of all other nodes; a node that is in neither list is then an obstacle too
        #[arg(long, value_parser = address, value_delimiter = ',')]
        staying: Vec<String>,
    },
    /// Cancel the decommissioning of a node
    Recommission {
        #[arg(value_parser = node)]
        id: u64,
    },
}

/// A range, named by its id or by a key in it.
#[derive(Debug, ClapArgs)]
pub struct RangeName {
    /// Id of the range (r7 or 7); other text is a key in the range
    #[arg(required_unless_present = "key", conflicts_with = "key")]
    pub id_or_key: Option<String>,
    /// A key in the range, also if it looks like an id
    #[arg(long)]
    pub key: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum RangeCommand {
    /// List the ranges in key order
    List {
        /// Only ranges with a replica on this node
        #[arg(long, value_parser = node)]
        node: Option<u64>,
        /// Only ranges with load, the hottest first; administrators also see their hot keys
        #[arg(long)]
        hot: bool,
    },
    /// Show a range
    Show(RangeName),
    /// Split a range at a key
    Split { key: String },
    /// Transfer the leadership of a range to another replica
    TransferLeader {
        /// Id of the range, such as r7
        id: String,
        /// Node with the replica that becomes the leader
        #[arg(long, value_parser = node)]
        to: u64,
    },
    /// Move a replica of a range to another node
    Move {
        /// Id of the range, such as r7
        id: String,
        /// Node that the replica is on
        #[arg(long, value_parser = node)]
        from: u64,
        /// Node that the replica moves to
        #[arg(long, value_parser = node)]
        to: u64,
        /// Undo the move if it takes longer than this, from 1s to 1day
        #[arg(long, default_value = "10m", value_parser = duration(S..=DAY))]
        within: Duration,
        /// Wait until the move has ended
        #[arg(long)]
        wait: bool,
    },
    /// Merge a range with its right neighbour; both must be on the same nodes
    Merge {
        /// Id of the left range, such as r7
        id: String,
        /// Undo the merge if it takes longer than this, from 1s to 1day
        #[arg(long, default_value = "10s", value_parser = duration(S..=DAY))]
        within: Duration,
        /// Wait until the merge has ended
        #[arg(long)]
        wait: bool,
    },
    /// Compare the replicas of a range at one applied index
    #[command(mut_arg("id_or_key", |arg| arg.required_unless_present("all")))]
    Checksum {
        #[command(flatten)]
        name: RangeName,
        /// Compare every range, one after the other
        #[arg(long, conflicts_with_all = ["id_or_key", "key"])]
        all: bool,
    },
    /// Show the scheduler's recent decisions about a range, with their reasons
    Explain(RangeName),
}

#[derive(Debug, Subcommand)]
pub enum OperationCommand {
    /// List operations, the newest first
    List,
    /// Show an operation
    Show { id: u64 },
    /// Cancel an operation and undo it, as far as that is possible
    Cancel { id: u64 },
}

#[derive(Debug, Subcommand)]
pub enum UpgradeCommand {
    /// Show the cluster version, the versions that the processes support, and the next step
    Status,
    /// Raise the cluster to the newest version that every process supports; this cannot be undone
    Finalize,
}

#[derive(Debug, Subcommand)]
pub enum IndexCommand {
    /// Keep aggregates of a span of keys up to date, so that `aggregate` need not read the rows
    Create(CreateIndex),
    /// List the indexes and their state
    List,
    /// Show the state of an index in each range
    Show { name: String },
    /// Drop an index; `aggregate` reads the rows again
    Drop { name: String },
}

/// `index create`
#[derive(Debug, ClapArgs)]
pub struct CreateIndex {
    /// Name of the index: letters, digits, '_' and '-'
    pub name: String,
    #[command(flatten)]
    pub span: Span,
    /// Only the rows of this declared table, for SQL on it; --value and --group-by can then name its columns
    #[arg(long, value_name = "NAME", conflicts_with_all = ["prefix", "from", "to"])]
    pub table: Option<String>,
    /// Functions to keep, separated by commas: count, sum, avg, min, max, stddev
    #[arg(long = "fn", value_name = "FUNCTIONS", default_value = "count")]
    pub functions: String,
    /// Encoding of the number in a value, as in `aggregate`
    #[arg(long, value_name = "KIND", default_value = "text")]
    pub value: String,
    /// Group the rows, as in `aggregate`
    #[arg(long, value_name = "GROUP")]
    pub group_by: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Show all settings
    Show,
    /// Change a setting
    Set { name: String, value: String },
}
