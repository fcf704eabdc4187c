//! RPCs for upgrades.

use super::grpc::Service;
use crate::upgrade::{Process, ProcessKind};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_types::ClusterVersion;

impl From<Process> for pb::ProcessVersion {
    fn from(process: Process) -> Self {
        let kind = match process.kind {
            ProcessKind::Meta => "meta",
            ProcessKind::Node => "node",
        };
        Self {
            kind: kind.to_owned(),
            id: process.id,
            address: process.address,
            software: process.software,
            supports: process.supports.map_or(0, ClusterVersion::to_wire),
        }
    }
}

impl Service {
    pub(crate) async fn upgrade_status(&self) -> Result<pb::UpgradeStatusResponse, WireError> {
        self.parts.meta.ensure_leading().await?;
        let inventory = self.parts.upgrader.inventory().await;
        Ok(pb::UpgradeStatusResponse {
            error: None,
            cluster_version: inventory.version.to_wire(),
            supported_by_all: inventory.supported_by_all().to_wire(),
            blockers: inventory.blockers(),
            replicas_behind: inventory.replicas_behind,
            processes: inventory.processes.into_iter().map(Into::into).collect(),
        })
    }

    pub(crate) async fn finalize_upgrade(&self) -> Result<pb::FinalizeUpgradeResponse, WireError> {
        let version = self.parts.upgrader.finalize().await?;
        Ok(pb::FinalizeUpgradeResponse { error: None, cluster_version: version.to_wire() })
    }
}
