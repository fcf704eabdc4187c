//! The state of a cluster as a whole.

use super::waits::{TransactionWaits, waits_of};
use super::zones::{Zones, zones_of};
use super::{Admin, NodeStatus};
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::{ClusterId, NodeId};
use std::collections::BTreeMap;

/// One member of the meta service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Id of the member.
    pub id: NodeId,
    /// Advertised gRPC address.
    pub address: String,
}

/// The state of a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterStatus {
    /// Id of the cluster.
    pub cluster_id: ClusterId,
    /// Whether the first ranges of the cluster were created.
    pub bootstrapped: bool,
    /// Descriptions of current problems, the most severe first.
    pub problems: Vec<String>,
    /// Id of the leader of the meta service.
    pub meta_leader: NodeId,
    /// All members of the meta service.
    pub meta_members: Vec<Member>,
    /// All nodes.
    pub nodes: Vec<NodeStatus>,
    /// Number of ranges.
    pub ranges_total: u64,
    /// Number of ranges without a quorum.
    pub ranges_unavailable: u64,
    /// Number of ranges with fewer live replicas than configured.
    pub ranges_under_replicated: u64,
}

impl ClusterStatus {
    /// Whether the cluster works and has no problems.
    pub fn is_healthy(&self) -> bool {
        self.problems.is_empty() && self.bootstrapped
    }
}

/// How far a cluster is from losing a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Redundancy {
    /// How many more nodes may fail now, whichever they are, before a range loses its quorum.
    pub tolerated_node_failures: u64,
    /// How many more members may fail now before the meta service loses its quorum.
    pub tolerated_member_failures: u64,
    /// Number of voting replicas that need a snapshot or are far behind their leader.
    pub replicas_catching_up: u64,
    /// Members that do not respond to the leader of the meta service, or do not keep up with it.
    pub members_not_voting: Vec<NodeId>,
}

/// How far the ranges are from the setting `replica.count`. Replicas count whether they are alive or not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaCount {
    /// The value of the setting.
    pub configured: u64,
    /// Replicas that each range gets: fewer than configured if the cluster has fewer nodes.
    pub target: u64,
    /// Number of ranges that neither gain nor lose a replica.
    pub ranges_done: u64,
    /// Number of replicas that are still to be added, in all ranges.
    pub to_add: u64,
    /// Number of replicas that are still to be removed, in all ranges.
    pub to_remove: u64,
}

/// The state of a cluster with its redundancy, both of one moment.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ClusterHealth {
    /// Problems, members, nodes and ranges.
    pub status: ClusterStatus,
    /// `None` while the leader of the meta service runs a release that does not report it.
    pub redundancy: Option<Redundancy>,
    /// Progress towards the configured number of replicas; `None` in the same case.
    pub replicas: Option<ReplicaCount>,
    /// Whether the loss of a zone is survived; `None` in the same case, and if no process has a zone.
    pub zones: Option<Zones>,
    /// The zones of the meta members, as far as they are known.
    pub member_zones: BTreeMap<NodeId, String>,
    /// Why the leaders of written ranges are gathered or spread, as text for operators; `None` without a lasting load.
    pub leaders: Option<String>,
    /// Up to 16 ranges with unfinished transactions, the oldest first.
    pub waits: Vec<TransactionWaits>,
    /// What an operator should know although it leaves the cluster healthy, such as refused Redis scripts.
    pub warnings: Vec<String>,
    /// The wall clocks of the meta members, in milliseconds since the Unix epoch. A member is missing if it has not
    /// responded lately, or if it or the leader runs a release that does not report clocks.
    pub clocks_ms: BTreeMap<NodeId, u64>,
}

impl Admin<'_> {
    /// The state of the cluster.
    pub async fn status(&self) -> Result<ClusterStatus, ClientError> {
        Ok(self.health().await?.status)
    }

    /// Why `node` must not stop now; `None` if all of its ranges keep a quorum without it. Takes up to two seconds, because
    /// only nodes count that are heard of after the question. It respects the reservations of other nodes, and makes none.
    pub async fn stop_obstacle(&self, node: NodeId) -> Result<Option<String>, ClientError> {
        let request =
            pb::CanStopRequest { id: node.get(), reserves_nothing: true, ..Default::default() };
        Ok(self.read_meta().can_stop(request).await?.obstacle)
    }

    /// Like [`Self::stop_obstacle`], for a node that is going to stop. After a `None`, other nodes are judged as if this one
    /// were down, until it restarts or for 15 seconds.
    pub async fn reserve_stop(&self, node: NodeId) -> Result<Option<String>, ClientError> {
        let request = pb::CanStopRequest { id: node.get(), ..Default::default() };
        Ok(self.read_meta().can_stop(request).await?.obstacle)
    }

    /// The state of the cluster, and how many failures it survives now.
    pub async fn health(&self) -> Result<ClusterHealth, ClientError> {
        let status = self.read_meta().status(pb::StatusRequest {}).await?;
        let member = |m: pb::Member| Member { id: NodeId(m.id), address: m.address };
        let count = status.redundancy.as_ref().and_then(|r| r.replica_count.as_ref());
        let replicas = count.map(|count| ReplicaCount {
            configured: count.configured,
            target: count.target,
            ranges_done: count.ranges_done,
            to_add: count.to_add,
            to_remove: count.to_remove,
        });
        let redundancy = status.redundancy.map(|r| Redundancy {
            tolerated_node_failures: r.tolerated_node_failures,
            tolerated_member_failures: r.tolerated_member_failures,
            replicas_catching_up: r.replicas_catching_up,
            members_not_voting: r.members_not_voting.into_iter().map(NodeId).collect(),
        });
        let zones = status.zones.map(zones_of);
        let member_zones =
            status.member_zones.into_iter().map(|m| (NodeId(m.id), m.zone)).collect();
        let waits = waits_of(status.waits);
        let warnings = status.warnings;
        let leaders = Some(status.leaders).filter(|text| !text.is_empty());
        let clocks_ms = status.clocks.iter().map(|c| (NodeId(c.id), c.unix_ms)).collect();
        let status = ClusterStatus {
            cluster_id: ClusterId(status.cluster_id),
            bootstrapped: status.bootstrapped,
            problems: status.problems,
            meta_leader: NodeId(status.leader),
            meta_members: status.members.into_iter().map(member).collect(),
            nodes: status.nodes.into_iter().map(NodeStatus::from).collect(),
            ranges_total: status.ranges_total,
            ranges_unavailable: status.ranges_unavailable,
            ranges_under_replicated: status.ranges_under_replicated,
        };
        Ok(ClusterHealth {
            status,
            redundancy,
            replicas,
            zones,
            member_zones,
            leaders,
            waits,
            warnings,
            clocks_ms,
        })
    }
}
