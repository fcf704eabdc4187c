//! Upgrades: the cluster version in use, and the versions that the processes support.

use super::Admin;
use super::meta_calls::Effect;
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::{ClusterVersion, NodeId};

words! {
    /// The kind of a process.
    pub enum ProcessKind {
        /// A member of the meta service.
        Meta = "meta",
        /// A node.
        Node = "node",
    }
}

/// One process of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcessVersion {
    /// What the process is.
    pub kind: ProcessKind,
    /// Id of the node or of the meta member.
    pub id: NodeId,
    /// Advertised gRPC address.
    pub address: String,
    /// Software version; empty if unknown.
    pub software: String,
    /// The newest supported cluster version; `None`: the process did not respond.
    pub supports: Option<ClusterVersion>,
}

/// The progress of an upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpgradeStatus {
    /// The version that the cluster uses.
    pub cluster_version: ClusterVersion,
    /// The newest version that every responding process supports.
    pub supported_by_all: ClusterVersion,
    /// All processes.
    pub processes: Vec<ProcessVersion>,
    /// Number of replicas that still use an earlier version.
    pub replicas_behind: u64,
    /// Reasons why the cluster version cannot be raised now.
    pub blockers: Vec<String>,
}

impl Admin<'_> {
    /// The progress of an upgrade.
    pub async fn upgrade_status(&self) -> Result<UpgradeStatus, ClientError> {
        let response = self.read_meta().upgrade_status(pb::UpgradeStatusRequest {}).await?;
        let process = |p: pb::ProcessVersion| ProcessVersion {
            kind: p.kind.into(),
            id: NodeId(p.id),
            address: p.address,
            software: p.software,
            supports: (p.supports != 0).then(|| ClusterVersion::from_wire(p.supports)),
        };
        Ok(UpgradeStatus {
            cluster_version: ClusterVersion::from_wire(response.cluster_version),
            supported_by_all: ClusterVersion::from_wire(response.supported_by_all),
            processes: response.processes.into_iter().map(process).collect(),
            replicas_behind: response.replicas_behind,
            blockers: response.blockers,
        })
    }

    /// Raises the cluster version to the newest version that every process supports. This cannot be undone.
    /// Returns the new version. Fails with `Condition` if the supported version of a process is unknown.
    pub async fn finalize_upgrade(&self) -> Result<ClusterVersion, ClientError> {
        let request = pb::FinalizeUpgradeRequest {};
        let response = self.change_meta(Effect::Repeatable).finalize_upgrade(request).await?;
        Ok(ClusterVersion::from_wire(response.cluster_version))
    }
}
