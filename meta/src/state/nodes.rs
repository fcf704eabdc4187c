//! Registration and intent of nodes, and how far their logs were synced when they last reported it.
//!
//! A node whose log restarts with less was restored from an older copy of its directory, or its disk lost
//! synced writes. It may lack votes, acknowledged entries, and replicas that were created after the copy was
//! made (ADR 0017).

use super::reply::{Reply, refused};
use isotherm_types::{Incarnation, NodeId, RangeDescriptor, RangeMap};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The state that the operator wants a node to be in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum NodeIntent {
    #[default]
    Active,
    /// The node leads no ranges; its replicas stay.
    Draining,
    /// The replicas of the node are moved to other nodes.
    Decommissioning,
    /// The node has no replicas left, and can never register again: the data on its disk are no longer part
    /// of the cluster.
    Decommissioned,
}

impl fmt::Display for NodeIntent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Decommissioning => "decommissioning",
            Self::Decommissioned => "decommissioned",
        })
    }
}

/// What a node reports about itself when it starts.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeDetails {
    /// Advertised address for gRPC.
    pub address: String,
    /// Advertised address for HTTP.
    pub http_address: String,
    /// Labels from its configuration, such as `zone`.
    pub labels: BTreeMap<String, String>,
    /// Version of its software.
    pub version: String,
}

/// How far the log of a node was synced. Ordered by `start` first: after a directory was restored, `synced`
/// continues from a lower number.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Hash, Serialize, Deserialize,
)]
pub struct LogPosition {
    /// The last start of the node that the log contains.
    pub start: Incarnation,
    /// Number of the last group of synced writes.
    pub synced: u64,
}

/// A node with the details of its last registration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    pub incarnation: Incarnation,
    pub details: NodeDetails,
}

/// All registered nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Nodes {
    pub(super) by_id: BTreeMap<NodeId, NodeRecord>,
    pub(super) last_id: u64,
    pub(super) last_incarnation: u64,
    /// Nodes without an entry are `Active`.
    pub(super) intents: BTreeMap<NodeId, NodeIntent>,
    pub(super) log_positions: BTreeMap<NodeId, LogPosition>,
}

impl Nodes {
    pub fn by_id(&self) -> &BTreeMap<NodeId, NodeRecord> {
        &self.by_id
    }

    /// Number of node starts so far.
    pub fn starts(&self) -> u64 {
        self.last_incarnation
    }

    pub fn intent(&self, node: NodeId) -> NodeIntent {
        self.intents.get(&node).copied().unwrap_or_default()
    }

    pub fn log_position(&self, node: NodeId) -> Option<LogPosition> {
        self.log_positions.get(&node).copied()
    }

    /// Number of nodes that are not being decommissioned.
    pub fn staying(&self) -> usize {
        let leaving = |node: &&NodeId| {
            matches!(self.intent(**node), NodeIntent::Decommissioning | NodeIntent::Decommissioned)
        };
        self.by_id.len() - self.by_id.keys().filter(leaving).count()
    }

    pub(super) fn set_intent(
        &mut self,
        node: NodeId,
        intent: NodeIntent,
        ranges: &RangeMap,
    ) -> Reply {
        if !self.by_id.contains_key(&node) {
            return refused(format!("there is no node {node}"));
        }
        let now = self.intent(node);
        let is_hosted = |d: &RangeDescriptor| d.replica_on(node).is_some();
        match (now, intent) {
            (now, intent) if now == intent => return Reply::Done,
            (NodeIntent::Decommissioned, _) => {
                return refused(format!("node {node} was decommissioned, which is for good"));
            }
            (NodeIntent::Decommissioning, NodeIntent::Decommissioned)
                if ranges.iter().any(is_hosted) =>
            {
                return refused(format!("node {node} still has replicas"));
            }
            (now, NodeIntent::Decommissioned) if now != NodeIntent::Decommissioning => {
                return refused(format!("node {node} was not to be decommissioned"));
            }
            (_, NodeIntent::Decommissioning) => {
                let stay = |n: &&NodeId| **n != node && self.intent(**n) == NodeIntent::Active;
                let staying = self.by_id.keys().filter(stay).count();
                if staying == 0 {
                    return refused(format!("node {node} is the last that serves"));
                }
                // A node has at most one replica of a range: there must be enough other nodes.
                let needs = |d: &RangeDescriptor| d.voters().count();
                let needed = ranges.iter().filter(|d| is_hosted(d)).map(needs).max();
                if let Some(needed) = needed.filter(|needed| *needed > staying) {
                    return refused(format!(
                        "node {node} has replicas of ranges with {needed}, and only {staying} nodes \
                         would stay: add a node first"
                    ));
                }
            }
            (NodeIntent::Decommissioning, NodeIntent::Draining) => {
                return refused(format!(
                    "node {node} is being decommissioned, which takes its leaderships too; \
                     `node recommission {node}` ends that"
                ));
            }
            _ => {}
        }
        self.intents.insert(node, intent);
        Reply::Done
    }

    pub(super) fn register(
        &mut self,
        node: Option<NodeId>,
        details: NodeDetails,
        ranges: &RangeMap,
    ) -> Reply {
        let id = match node {
            Some(id) if !self.by_id.contains_key(&id) => {
                return refused(format!("node {id} is not known to this cluster"));
            }
            Some(id) if self.intent(id) == NodeIntent::Decommissioned => {
                return refused(format!(
                    "node {id} was decommissioned: its data is not part of the cluster any more. \
                     Start it with an empty data directory to make a new node of it"
                ));
            }
            Some(id) => id,
            None => {
                self.remove_empty_nodes_at(&details.address, ranges);
                self.last_id += 1;
                NodeId(self.last_id)
            }
        };
        self.last_incarnation += 1;
        let incarnation = Incarnation(self.last_incarnation);
        self.by_id.insert(id, NodeRecord { incarnation, details });
        Reply::Node { id, incarnation }
    }

    pub(super) fn adopt(&mut self, node: NodeId, record: NodeRecord) -> Reply {
        if node.get() > self.last_id || record.incarnation.get() > self.last_incarnation {
            return refused(format!(
                "{} of node {node} cannot have been issued",
                record.incarnation
            ));
        }
        if self.by_id.get(&node).is_none_or(|known| known.incarnation < record.incarnation) {
            self.by_id.insert(node, record);
            // It counts as a start for a concurrent raise of the version, which did not know this process.
            self.last_incarnation += 1;
        }
        Reply::Done
    }

    /// Removes nodes without replicas at the address of a new node. They are left from a registration whose
    /// response was lost, or their data directory was emptied. Decommissioned nodes are kept, so that their
    /// disks are refused.
    fn remove_empty_nodes_at(&mut self, address: &str, ranges: &RangeMap) {
        let intents = &self.intents;
        let has_replicas = |node| ranges.iter().any(|d| d.replica_on(node).is_some());
        let is_gone = |node: &NodeId| intents.get(node) == Some(&NodeIntent::Decommissioned);
        self.by_id.retain(|id, record| {
            record.details.address != address || has_replicas(*id) || is_gone(id)
        });
    }

    pub(super) fn note_log_positions(&mut self, positions: Vec<(NodeId, LogPosition)>) -> Reply {
        for (node, position) in positions {
            if self.by_id.contains_key(&node) {
                let known = self.log_positions.entry(node).or_default();
                *known = position.max(*known);
            }
        }
        let nodes = &self.by_id;
        self.log_positions.retain(|node, _| nodes.contains_key(node));
        Reply::Done
    }
}
