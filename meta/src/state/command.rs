//! Changes of the replicated state.

use super::catalog::CatalogCommand;
use super::clock_leads::ClockLeads;
use super::members::MemberTable;
use super::merges::MergeCommand;
use super::moves::MoveCommand;
use super::nodes::{LogPosition, NodeDetails, NodeIntent, NodeRecord};
use super::recovery::RecoveryCommand;
use isotherm_codec as codec;
use isotherm_schema::Table;
use isotherm_types::{
    ClusterId, ClusterVersion, HighWater, KeyRange, NodeId, RaftTiming, RangeDescriptor, RangeId,
    Timestamp,
};
use serde::{Deserialize, Serialize};

/// Initial layout of the cluster, from the configuration of the member that founded it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founding {
    /// Number of nodes that must have joined before the initial ranges are placed.
    pub nodes: usize,
    /// Number of initial ranges.
    pub ranges: usize,
    /// Replicas of each range, at most one per node.
    pub replicas: usize,
}

/// A change of the replicated state.
///
/// Variants are encoded by their number: new ones are added at the end. A member that cannot read a command
/// stops; it never skips one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Founds the cluster. All other commands are refused before.
    Found {
        /// Chosen at random by the proposer; never 0.
        cluster: ClusterId,
        /// Raft timing of the data ranges. It never changes.
        timing: RaftTiming,
        founding: Founding,
    },
    /// Creates the initial ranges; refused if there are any ranges.
    Bootstrap {
        /// Spans, which tile the key space, with the nodes of their replicas.
        ranges: Vec<(KeyRange, Vec<NodeId>)>,
    },
    /// All nodes have created their initial ranges: clears the seeds.
    SeedingDone,
    /// Registers a node that has started.
    RegisterNode {
        /// `None`: a new node.
        node: Option<NodeId>,
        details: NodeDetails,
    },
    /// Adds reported descriptors to the map. Each change is accepted or refused as a whole.
    TakeDescriptors {
        /// For each change the descriptors that replace those of the map over the same span.
        changes: Vec<Vec<RangeDescriptor>>,
    },
    /// Allocates `count` range ids.
    AllocateIds { count: u32 },
    /// Extends the window of timestamps, or begins a new one directly above the last.
    ExtendTimestamps {
        /// The proposer, which leads in the term of the entry.
        member: NodeId,
        /// The new end of the window, unless `by` is further.
        to: Timestamp,
        /// Minimum number of additional timestamps.
        by: u64,
    },
    /// Changes a setting. The proposer has validated it.
    SetSetting { name: String, value: String },
    /// Changes a move.
    Move(MoveCommand),
    /// Raises the safe point: older history may be removed. Refused if `to` was not issued yet; no change if
    /// it is not higher.
    RaiseSafePoint {
        /// The oldest timestamp that can still be read.
        to: Timestamp,
    },
    /// Changes the intent of a node, by order of the operator or because a decommissioning node is empty.
    SetIntent { node: NodeId, intent: NodeIntent },
    /// Changes a merge.
    Merge(MergeCommand),
    /// From this entry on, the cluster uses the rules and formats of this version. The proposer has checked
    /// that every process supports it; a member that does not stops.
    RaiseVersion {
        /// No change if it is not newer.
        to: ClusterVersion,
        /// Number of node starts that the proposer knew. Refused if a node has started since: its software
        /// may not support the version.
        starts: u64,
    },
    /// Notes how far the logs of nodes are synced. Positions that are not newer change nothing.
    NoteLogPositions { positions: Vec<(NodeId, LogPosition)> },
    /// Changes the catalog.
    Catalog(CatalogCommand),
    /// The state is from an older copy: ids and timestamps continue above these.
    SkipTo(HighWater),
    /// Registers a start of a node that an older copy of the state lacks. No change if a later one is known.
    AdoptNode { node: NodeId, record: NodeRecord },
    /// Notes that the cluster chose the first keys of these ranges, and not an operator. The map may not have
    /// them yet.
    MarkAutomatic { ranges: Vec<RangeId> },
    /// Replaces the table of members; refused unless it has the next revision.
    SetMembers(MemberTable),
    /// Changes the recovery of ranges.
    Recovery(RecoveryCommand),
    /// Replaces the leads of the members' clocks.
    NoteClockLeads(ClockLeads),
}

impl Command {
    /// The oldest cluster version with this command. It is proposed only to clusters that use at least that
    /// version. Only the command that raises the version itself is proposed before: every member has then
    /// reported that it supports the version.
    pub fn since(&self) -> ClusterVersion {
        match self {
            Self::RaiseVersion { to, .. } => ClusterVersion::BOUNDED_WRITES.max(*to),
            Self::SetMembers(_) => ClusterVersion::MEMBER_CHANGES,
            Self::Recovery(_) => ClusterVersion::RANGE_RECOVERY,
            Self::NoteClockLeads(_) => ClusterVersion::CONTAINMENT,
            Self::NoteLogPositions { .. } => ClusterVersion::NODE_LOGS,
            Self::Catalog(CatalogCommand::Set { entry: Some(entry), .. })
                if entry.needs_version_13() =>
            {
                ClusterVersion::LOCAL_TIMES
            }
            Self::Catalog(CatalogCommand::Set { name, .. }) if name.starts_with(Table::SETTING) => {
                ClusterVersion::DECLARED_TABLES
            }
            Self::Catalog(CatalogCommand::Set { entry: Some(entry), .. })
                if entry.is_index_of_table() =>
            {
                ClusterVersion::DECLARED_TABLES
            }
            Self::Catalog(CatalogCommand::SetTables { .. }) => ClusterVersion::CHECKED_WRITES,
            Self::Catalog(_) | Self::MarkAutomatic { .. } => ClusterVersion::CATALOG,
            Self::SkipTo(_) | Self::AdoptNode { .. } => ClusterVersion::OLDER_COPIES,
            Self::Found { .. }
            | Self::Bootstrap { .. }
            | Self::SeedingDone
            | Self::RegisterNode { .. }
            | Self::TakeDescriptors { .. }
            | Self::AllocateIds { .. }
            | Self::ExtendTimestamps { .. }
            | Self::SetSetting { .. }
            | Self::Move(_)
            | Self::RaiseSafePoint { .. }
            | Self::SetIntent { .. }
            | Self::Merge(_) => ClusterVersion::FIRST,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }
}
