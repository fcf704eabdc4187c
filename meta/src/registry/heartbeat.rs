//! What a node reports with one heartbeat.

use super::leaders::LeaderReport;
use super::loads::Load;
use isotherm_types::activity::Activity;
use isotherm_types::health::HealthReport;
use isotherm_types::load::{ColumnMemory, CpuPool, RequestRates};
use isotherm_types::{
    ClusterVersion, Incarnation, Key, NodeId, RangeDescriptor, RangeId, ReplicaId,
};

/// A heartbeat of a node.
#[derive(Debug)]
pub struct NodeReport {
    pub node: NodeId,
    pub incarnation: Incarnation,
    pub heartbeat: Heartbeat,
    /// The replicas that changed since the last heartbeat, or all.
    pub replicas: Vec<ReplicaReport>,
    /// Loads of ranges that the node leads, each with the term.
    pub loads: Vec<(RangeId, u64, Load)>,
    /// Ranges of which the node no longer has a replica.
    pub gone: Vec<RangeId>,
    /// Ranges whose replicas on the node cannot be read.
    pub damaged: Vec<RangeId>,
    /// The ranges with the oldest intents, among those that the node leads.
    pub waits: Vec<Waits>,
    /// Since the heartbeat before; `None`: not reported.
    pub activity: Option<Activity>,
    /// `None`: not reported.
    pub health: Option<HealthReport>,
    pub stuck_job: Option<StuckJob>,
}

/// The job that has held a thread of a node's pacer longest without reaching a checkpoint.
#[derive(Debug)]
pub struct StuckJob {
    pub class: String,
    /// Empty for the node's own work, and without certificates.
    pub user: String,
    pub seconds: u64,
    /// Whether such jobs hold all threads.
    pub blocks_all: bool,
}

/// The intents of a range, and the requests that wait for them.
#[derive(Debug)]
pub struct Waits {
    pub range: RangeId,
    pub intents: u64,
    pub longest_queue: u64,
    pub writes: u64,
    pub reads: u64,
    /// Age of the oldest undecided intent.
    pub oldest_ms: u64,
    /// Its key.
    pub key: Key,
    /// The first key of its transaction.
    pub primary: Key,
}

/// The fields of a heartbeat that concern the node as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Heartbeat {
    /// Number of replicas on the node.
    pub replicas: u64,
    /// Number of replicas on the node that lead.
    pub leaders: u64,
    pub disk_total_bytes: u64,
    pub disk_free_bytes: u64,
    /// Whether the node accepts no writes.
    pub read_only: bool,
    /// Whether the process is about to end.
    pub draining: bool,
    /// Number of the last order to create initial ranges that the node has executed.
    pub seeded: u64,
    /// CPU usage, in cores.
    pub load: f64,
    /// CPU that the node may use, in cores.
    pub capacity_cores: f64,
    /// The cores that the node runs on; `None`: not reported.
    pub machine: Option<CpuPool>,
    /// The quota of its control group.
    pub quota: Option<CpuPool>,
    /// `None`: not reported.
    pub requests: Option<RequestRates>,
    pub columns: ColumnMemory,
    /// The newest cluster version that the node supports.
    pub supports: ClusterVersion,
    /// The cluster version that the node knows.
    pub knows: ClusterVersion,
    /// Number of replicas at an earlier version than `knows`.
    pub replicas_behind: u64,
    /// The last group of synced writes in the log of the node; 0: not reported.
    pub log_synced: u64,
    /// Number of Redis scripts that the setting has refused lately.
    pub scripts_refused: u64,
    /// Resident memory of the process.
    pub memory_bytes: u64,
    /// Size of the data directory; 0: not reported.
    pub data_dir_bytes: u64,
    /// How long the current write of the log has taken so far.
    pub log_waiting_ms: u64,
    /// How fast the free space has shrunk lately.
    pub disk_growth_bytes_per_second: f64,
    /// When its certificate expires, in seconds since 1970; 0: not reported.
    pub certificate_until: u64,
    /// Number of files that were found to be damaged within the last day.
    pub damaged_files: u64,
    /// Whether the repair of a file waits until ranges can do without their replicas on the node.
    pub repair_waits: bool,
}

/// A replica as its node reports it.
#[derive(Debug)]
pub struct ReplicaReport {
    /// 0: not reported.
    pub replica: ReplicaId,
    /// The term that the replica knows.
    pub term: u64,
    /// `None`: the replica does not lead.
    pub led: Option<LeaderReport>,
    /// The descriptor that the replica has applied.
    pub descriptor: RangeDescriptor,
    /// Other ranges of the same split.
    pub children: Vec<RangeDescriptor>,
}

/// The part of a [`ReplicaReport`] that is kept.
#[derive(Debug, Clone, Default)]
pub struct Hosted {
    /// 0: not reported.
    pub replica: ReplicaId,
    /// The version of the range that the replica has applied.
    pub version: u64,
    /// The first key of the range, which never changes. If the map no longer has the range, the range that
    /// now owns this key has absorbed it.
    pub start: Key,
}

impl From<&ReplicaReport> for Hosted {
    fn from(report: &ReplicaReport) -> Self {
        // Copies the key: that of the message would keep all of its memory.
        let start = Key::copy_from_slice(report.descriptor.span.start());
        Self { replica: report.replica, version: report.descriptor.epoch.version, start }
    }
}
