//! The cluster version: one number, agreed on by the meta service, that says which rules and formats the
//! cluster uses.
//!
//! Processes of two software versions run side by side during an upgrade. Each of them *supports* all
//! versions from [`ClusterVersion::OLDEST`] to [`ClusterVersion::newest`]; the cluster *uses* one of
//! them, the cluster version, which only `isotherm upgrade finalize` raises beyond the oldest, and never above what
//! every process supports. Until then nothing newer is written to a disk or into a log, so that every process
//! can go back to the older software. Rules and formats that came with a version are in force where the
//! version is at least the constant that names them below. Those below the oldest serve stored logs and states.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The version of the rules and formats that a cluster, or a range, uses.
///
/// In a range's log and state it is the *apply version*. Persisted as a plain number.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct ClusterVersion(pub u16);

impl ClusterVersion {
    /// Version of a cluster that has never agreed on one, and initial version of every range.
    pub const FIRST: Self = Self(2);
    /// Applying a write bounds the size of its results and rejects keys outside the range; see
    /// `rangestate/src/state/bounds.rs`.
    pub const BOUNDED_WRITES: Self = Self(3);
    /// Conditional removals: by the current value, or by the write that the value comes from.
    pub const CONDITIONAL_REMOVALS: Self = Self(4);
    /// Each write of a batch has its own identity.
    pub const NUMBERED_WRITES: Self = Self(5);
    /// The meta service records how far the log of every node was synced.
    pub const NODE_LOGS: Self = Self(6);
    /// Users, tokens, revoked certificates, indexes and protected timestamps are typed state of the meta service, and
    /// nodes get them when they change; see `meta/src/state/catalog`.
    pub const CATALOG: Self = Self(9);
    /// The members of the meta service can change; see `meta/src/membership`.
    pub const MEMBER_CHANGES: Self = Self::CATALOG;
    /// Ranges that have lost their quorum can be recovered; see `meta/src/state/recovery.rs`.
    pub const RANGE_RECOVERY: Self = Self::CATALOG;
    /// The meta service can continue from an older copy of its state; see `meta/src/nodes/high_water_check.rs`.
    pub const OLDER_COPIES: Self = Self::CATALOG;
    /// Nodes keep copies from which the meta service can be recovered; see `meta/src/recovery`.
    pub const META_COPIES: Self = Self::CATALOG;
    /// Ranges apply the steps of transactions, and store intents and records; see `rangestate/src/locks`.
    pub const TRANSACTIONS: Self = Self::CATALOG;
    /// Rows can have a deadline.
    pub const EXPIRY: Self = Self::CATALOG;
    /// Ranges apply the operations of Redis commands, and rows can be hashes.
    pub const VALUE_OPS: Self = Self::CATALOG;
    /// Apply limits what one key or request can take from the others of its range.
    pub const CONTAINMENT: Self = Self(10);
    /// The increments of Redis commands can have bounds, and share the queue of their key with the adds of transactions.
    pub const BOUNDED_INCREMENTS: Self = Self::CONTAINMENT;
    /// Ranges grow with the data, replicas store their statistics, and leaders delete the keys of a span themselves.
    pub const LARGE_RANGES: Self = Self::CONTAINMENT;
    /// Replicas store columns. Older software would change their rows without writing patches.
    pub const STORED_COLUMNS: Self = Self(11);
    /// The catalog can have declared tables, and nodes run their plans.
    pub const DECLARED_TABLES: Self = Self(12);
    /// The reply to a Prepare can have the value that its failed guard saw.
    pub const SEEN_VALUES: Self = Self::DECLARED_TABLES;
    /// Ranges keep no result that follows from the commit of its transaction.
    pub const IMPLIED_RESULTS: Self = Self::DECLARED_TABLES;
    /// Nodes compress their oldest rows with Zstandard, which older software cannot read.
    pub const ZSTANDARD: Self = Self::DECLARED_TABLES;
    /// Ranges keep a digest of each write with a request id, and refuse another write with that id.
    pub const WRITE_DIGESTS: Self = Self(13);
    /// Leaders send entries ahead of the confirmation of their timestamps, in frames that older nodes cannot decode.
    pub const PROVISIONAL_ENTRIES: Self = Self::WRITE_DIGESTS;
    /// A declared column can have the type `timestamp`. Older nodes would ignore its table.
    pub const LOCAL_TIMES: Self = Self::WRITE_DIGESTS;
    /// Ranges change the groups of counters, and take the large transactions of writes by table.
    pub const COUNTERS: Self = Self::WRITE_DIGESTS;
    /// Leaders check writes against the declared tables, which nodes learn with their timestamps.
    pub const CHECKED_WRITES: Self = Self::WRITE_DIGESTS;
    /// Only for upgrade tests: processes with fault switches support this version in addition. It adds one log
    /// entry type, a checksum request in another format.
    pub const REHEARSAL: Self = Self(14);
    /// The oldest version at which this software takes writes, and which every process beside it must support. It opens
    /// the data of all older versions, and raises their clusters to this one (ADR 0064).
    pub const OLDEST: Self = Self::DECLARED_TABLES;
    /// The first release that supports [`Self::OLDEST`], for messages.
    pub const OLDEST_RELEASE: &str = "release 5 (commit c3300c34)";
    /// The newest version that a release can run at.
    pub const CURRENT: Self = Self::WRITE_DIGESTS;

    /// The newest version that this process can run at.
    pub fn newest() -> Self {
        if crate::has_fault_switches() { Self::REHEARSAL } else { Self::CURRENT }
    }

    /// Reads a version from a message. 0 means that the sender is too old to report one.
    pub fn from_wire(version: u32) -> Self {
        match version {
            0 => Self::FIRST,
            n => Self(u16::try_from(n).unwrap_or(u16::MAX)),
        }
    }

    /// The version as a message field.
    pub fn to_wire(self) -> u32 {
        u32::from(self.0)
    }

    /// Whether this process takes writes at this version.
    pub fn is_supported(self) -> bool {
        (Self::OLDEST..=Self::newest()).contains(&self)
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
