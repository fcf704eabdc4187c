//! The replicated state.

use super::catalog::{Catalog, Kind};
use super::clock_leads::ClockLeads;
use super::command::Founding;
use super::ledger::OperationList;
use super::members::MemberTable;
use super::merges::Merge;
use super::moves::Move;
use super::nodes::{LogPosition, NodeIntent, NodeRecord, Nodes};
use super::operations::Operations;
use super::recovery::Recoveries;
use super::replica_count;
use super::reply::Reply;
use super::window::Window;
use isotherm_types::{
    ClusterId, ClusterVersion, HighWater, HistoryProtection, Incarnation, NodeId, RaftTiming,
    RangeDescriptor, RangeId, RangeMap, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

/// Number of the only order to create initial ranges: the bootstrap.
pub const SEED_NUMBER: u64 = 1;

/// The replicated state of the meta group.
///
/// Invariants:
/// * the cluster is founded once, and nothing else changes before;
/// * ids and incarnations are never allocated twice;
/// * the range map is empty or tiles the key space.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaState {
    pub(super) cluster: Option<ClusterId>,
    pub(super) timing: Option<RaftTiming>,
    pub(super) founding: Option<Founding>,
    pub(super) members: MemberTable,
    pub(super) ranges: RangeMap,
    /// Ranges whose first key the cluster chose.
    pub(super) automatic: BTreeSet<RangeId>,
    /// The initial ranges as of the bootstrap, until all nodes have created them.
    pub(super) seeds: Vec<RangeDescriptor>,
    pub(super) nodes: Nodes,
    pub(super) last_range_id: u64,
    pub(super) window: Window,
    pub(super) clock_leads: ClockLeads,
    pub(super) settings: BTreeMap<String, String>,
    pub(super) catalog: Catalog,
    pub(super) operations: Operations,
    pub(super) recoveries: Recoveries,
    /// Never decreases, and is never above the last window.
    pub(super) safe_point: Timestamp,
    /// The rules and formats that the cluster uses. Never decreases.
    pub(super) version: ClusterVersion,
    /// Grows with every change of what nodes keep a copy of; 0 in older cluster versions.
    pub(super) revision: u64,
}

impl Default for MetaState {
    fn default() -> Self {
        Self {
            cluster: None,
            timing: None,
            founding: None,
            members: MemberTable::default(),
            ranges: RangeMap::default(),
            automatic: BTreeSet::new(),
            seeds: Vec::new(),
            nodes: Nodes::default(),
            last_range_id: 0,
            window: Window::default(),
            clock_leads: ClockLeads::default(),
            settings: BTreeMap::new(),
            catalog: Catalog::default(),
            operations: Operations::default(),
            recoveries: Recoveries::default(),
            safe_point: Timestamp::ZERO,
            version: ClusterVersion::FIRST,
            revision: 0,
        }
    }
}

impl MetaState {
    /// The rules and formats that the cluster uses.
    pub fn version(&self) -> ClusterVersion {
        self.version
    }

    /// Number of node starts so far.
    pub fn starts(&self) -> u64 {
        self.nodes.starts()
    }

    /// `None` before the cluster is founded.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Raft timing of the data ranges.
    pub fn timing(&self) -> Option<RaftTiming> {
        self.timing
    }

    /// Initial layout of the cluster.
    pub fn founding(&self) -> Option<&Founding> {
        self.founding.as_ref()
    }

    /// The members of the meta service; empty until they are changed for the first time.
    pub fn member_table(&self) -> &MemberTable {
        &self.members
    }

    /// The partition map; empty before the bootstrap.
    pub fn ranges(&self) -> &RangeMap {
        &self.ranges
    }

    /// Whether the cluster is known to have chosen the first key of `range`, and not an operator.
    pub fn is_automatic(&self, range: RangeId) -> bool {
        self.automatic.contains(&range)
    }

    /// Whether the initial ranges exist.
    pub fn is_bootstrapped(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// The initial ranges that nodes may still have to create.
    pub fn seeds(&self) -> &[RangeDescriptor] {
        &self.seeds
    }

    /// The initial ranges that `node` has to create: those that still have their initial replica there,
    /// according to the map. Ranges that were absorbed or moved off the node must not be created again.
    pub fn seeds_of(&self, node: NodeId) -> impl Iterator<Item = &RangeDescriptor> {
        let is_due = move |seed: &&RangeDescriptor| {
            let founded = seed.replica_on(node);
            let now = self.ranges.get(seed.id).and_then(|d| d.replica_on(node));
            founded.is_some_and(|founded| now.is_some_and(|now| now.id == founded.id))
        };
        self.seeds.iter().filter(is_due)
    }

    pub fn nodes(&self) -> &BTreeMap<NodeId, NodeRecord> {
        self.nodes.by_id()
    }

    pub fn intent(&self, node: NodeId) -> NodeIntent {
        self.nodes.intent(node)
    }

    /// The reply that a command to set this intent would get now.
    pub fn reply_to_intent(&self, node: NodeId, intent: NodeIntent) -> Reply {
        self.nodes.clone().set_intent(node, intent, &self.ranges)
    }

    pub fn log_position(&self, node: NodeId) -> Option<LogPosition> {
        self.nodes.log_position(node)
    }

    /// The number beyond which replicas are removed. There is none until an operator has set one, so a state from
    /// before that removes nothing.
    pub fn replicas_max(&self) -> Option<usize> {
        replica_count::chosen(&self.settings)
    }

    /// The value of `replica.count`.
    pub fn replica_count(&self) -> usize {
        self.replicas_max().or(self.founding.map(|f| f.replicas)).unwrap_or(0)
    }

    /// The number of replicas that a range should have: as configured, but at most one for each node that is
    /// not being decommissioned.
    pub fn replicas_wanted(&self) -> usize {
        self.replica_count().min(self.nodes.staying())
    }

    /// What is kept of the recoveries of ranges.
    pub fn recoveries(&self) -> &Recoveries {
        &self.recoveries
    }

    /// All moves, by id.
    pub fn moves(&self) -> &OperationList<Move> {
        self.operations.moves()
    }

    /// All merges, by id.
    pub fn merges(&self) -> &OperationList<Merge> {
        self.operations.merges()
    }

    /// The highest ids and the highest timestamp that may have been issued.
    pub fn high_water(&self) -> HighWater {
        HighWater {
            range: RangeId(self.last_range_id),
            node: NodeId(self.nodes.last_id),
            incarnation: Incarnation(self.nodes.last_incarnation),
            timestamp: self.window.high,
        }
    }

    /// The last window of timestamps, and its leader.
    pub fn window(&self) -> Window {
        self.window
    }

    /// How far the clocks of the members were last known to be ahead of the timestamps.
    pub fn clock_leads(&self) -> &ClockLeads {
        &self.clock_leads
    }

    /// The oldest timestamp that can be read: versions that were replaced before it may be removed.
    pub fn safe_point(&self) -> Timestamp {
        self.safe_point
    }

    /// Whether users, tokens and the like are in the catalog. Otherwise they are settings, and the catalog is empty.
    pub fn has_catalog(&self) -> bool {
        self.version >= ClusterVersion::CATALOG
    }

    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The protected timestamps of backups, by the names of their settings.
    pub fn protections(&self) -> BTreeMap<String, HistoryProtection> {
        let old = self
            .settings
            .iter()
            .map(|(name, value)| (name, HistoryProtection::of_setting(name, value)));
        let new =
            self.catalog.of_kind(Kind::Protection).map(|(name, entry)| (name, entry.protection()));
        old.chain(new)
            .filter_map(|(name, found)| found.map(|found| (name.clone(), found)))
            .collect()
    }

    /// The protections that the safe point has not passed.
    pub fn effective_protections(&self) -> BTreeMap<String, HistoryProtection> {
        let mut all = self.protections();
        all.retain(|_, protection| protection.at >= self.safe_point);
        all
    }

    /// All settings that were changed, without those in the catalog.
    pub fn settings(&self) -> &BTreeMap<String, String> {
        &self.settings
    }
}
