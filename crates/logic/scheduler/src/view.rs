//! Known state of the cluster at one instant.

use crate::{ColumnMemory, CpuPool, RangeCost, RangeLoad, RequestRates};
use isotherm_types::health::Impairment;
use isotherm_types::{Key, NodeId, RangeDescriptor, RangeId, ReplicaId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Whether a node is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    /// It sends heartbeats.
    Up,
    /// It sends no heartbeats.
    Down {
        /// Since when, in milliseconds on the clock of the view.
        since_ms: u64,
    },
    /// Not known yet. Such a node is not treated as down, and gets no replicas.
    Unknown,
}

/// The state that the operator wants a node to be in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DesiredState {
    /// Has leaders and replicas.
    #[default]
    Active,
    /// Loses its leaders and keeps its replicas.
    Draining,
    /// Loses its leaders and all its replicas, so that it can be removed.
    Decommissioning,
}

/// One node.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeView {
    /// Id of the node.
    pub id: NodeId,
    /// Advertised address; `None` if it is not known. A node that was started with an empty directory has a new id,
    /// and the address of its former one. Replicas of a range spread over different hosts.
    pub address: Option<String>,
    /// Whether the node is up.
    pub liveness: Liveness,
    /// State that the operator wants.
    pub intent: DesiredState,
    /// Labels such as `zone` → `a`. Replicas of a range spread over different values of each label.
    pub labels: Arc<BTreeMap<String, String>>,
    /// CPU capacity in cores.
    pub capacity_cores: f64,
    /// CPU usage in cores, averaged over about a second.
    pub load_cores: f64,
    /// The cores that it runs on; `None` if it does not report them.
    pub machine: Option<CpuPool>,
    /// The quota of its control group, if that is less than the machine has.
    pub quota: Option<CpuPool>,
    /// Its requests; `None` if it does not report them.
    pub requests: Option<RequestRates>,
    /// Its memory for cached columns.
    pub columns: ColumnMemory,
    /// Size of the disk.
    pub disk_total_bytes: u64,
    /// Free space on the disk.
    pub disk_free_bytes: u64,
    /// Whether the node rejects writes because its disk is nearly full.
    pub is_read_only: bool,
    /// Whether its last heartbeats are missing. It may be down, so it gets no leaders.
    pub is_quiet: bool,
    /// Why it should lead nothing while a better node can.
    pub impairment: Option<Impairment>,
    /// Whether other nodes get answers at its address. Otherwise it gets no replicas.
    pub is_reached: bool,
    /// Whether it waits to repair a damaged file. Until then it refuses the replicas that have keys in the damage.
    pub is_repairing_file: bool,
    /// Whether it would confirm a merge in time. A range is frozen until all of its nodes have done so.
    pub is_prompt: bool,
}

/// One range.
#[derive(Debug, Clone, PartialEq)]
pub struct RangeView {
    /// Span, epoch and replicas, from the range map.
    pub descriptor: Arc<RangeDescriptor>,
    /// Node of the leader, if it is known and up.
    pub leader: Option<NodeId>,
    /// Replicas that the leader is in contact with.
    pub live: Vec<ReplicaId>,
    /// Live replicas that need a snapshot or many entries.
    pub catching_up: Vec<ReplicaId>,
    /// Load on the leader.
    pub load: RangeLoad,
    /// What the leader spends its CPU on.
    pub cost: RangeCost,
    /// Whether queries read many rows as columns, which another leader would have to load or to scan.
    pub has_columns: bool,
    /// The totals that another leader would have to build again.
    pub kept_totals: u32,
    /// Nodes whose replica has all wanted columns on disk. The leader's node may be among them.
    pub stored_on: Vec<NodeId>,
    /// Nodes that are expected to have them soon.
    pub storing_on: Vec<NodeId>,
    /// Whether the cluster chose the first key of the range, and not an operator.
    pub is_automatic: bool,
    /// Approximate size on disk.
    pub size_bytes: u64,
    /// The part of it that older versions take.
    pub history_bytes: u64,
    /// Whether the range may split again: all live replicas have applied the last split of its lineage.
    pub may_split: bool,
    /// A key with about half of the bytes on each side, if it is known. A range that is too large is split
    /// there, or else at the median of the load sample.
    pub middle: Option<Key>,
}

impl RangeView {
    /// The size that decides about splits. History leaves by itself, and no split divides that of one key.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.size_bytes.saturating_sub(self.history_bytes)
    }
}

/// A move (or addition) of a replica that was ordered and has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingMove {
    /// Range that the replica belongs to.
    pub range: RangeId,
    /// Node that loses its replica; `None` if a replica is only added.
    pub from: Option<NodeId>,
    /// Node that gets a replica.
    pub to: NodeId,
    /// When it was ordered, on the clock of the view.
    pub started_ms: u64,
    /// For how long the leader has not heard of the new replica.
    pub stalled_ms: u64,
}

/// A merge that was ordered and has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingMerge {
    /// Range that absorbs the other.
    pub left: RangeId,
    /// Range that is absorbed.
    pub right: RangeId,
    /// When it was ordered, on the clock of the view.
    pub started_ms: u64,
}

/// The cluster at one instant.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ClusterView {
    /// Monotonic clock in milliseconds; only differences are meaningful.
    pub now_ms: u64,
    /// All nodes, by id.
    pub nodes: BTreeMap<NodeId, NodeView>,
    /// All ranges in key order; they tile the key space.
    pub ranges: Vec<RangeView>,
    /// Pending moves of replicas.
    pub moves: Vec<PendingMove>,
    /// Pending merges. No other action is ordered for their ranges.
    pub merges: Vec<PendingMerge>,
    /// Number of replicas that each range should have, at most one per node.
    pub replicas_wanted: usize,
    /// Replicas beyond this number are removed; `None`: none is. Unlike `replicas_wanted`, it does not depend on
    /// the nodes: only an operator gives up copies.
    pub replicas_max: Option<usize>,
    /// The zone of the meta leader, if it has one.
    pub meta_zone: Option<String>,
    /// The prefixes that rows share with their counters, the shorter ones of a table first.
    pub shared_prefixes: Arc<[SharedPrefix]>,
}

/// Keys that begin with `start` and agree up to a slash are written together, such as the events of a customer and their counter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedPrefix {
    /// The prefix of the table.
    pub start: Key,
    /// The number of slashes in the prefix that they share.
    pub slashes: usize,
}
