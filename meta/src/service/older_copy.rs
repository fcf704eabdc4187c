//! Brings a state that is an older copy up to date with a node, before the request of that node is served.

use super::addresses::cluster_named;
use super::grpc::Service;
use super::register::{check, details};
use crate::parts::Parts;
use crate::state::NodeRecord;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::{ClusterVersion, HighWater, Incarnation, NodeId, RangeId};

impl Service {
    pub(super) async fn learn_from_start(
        &self,
        request: &pb::RegisterNodeRequest,
    ) -> Result<(), WireError> {
        let Parts { meta, nodes, high_water_check, .. } = &self.parts;
        if request.node_id == 0 {
            return Ok(high_water_check.check_reports(meta.leading()?)?);
        }
        let marks = request.high_water.unwrap_or_default();
        meta.check_cluster(cluster_named(request.cluster_id))?;
        let (node, incarnation) = (NodeId(request.node_id), Incarnation(request.log_start));
        let marks = HighWater::of_start(node, incarnation).join(marks.into());
        high_water_check
            .compare(node, marks, ClusterVersion::from_wire(request.supports_version))
            .await?;
        high_water_check.wait_for_running_nodes().await?;
        if nodes.lacks(node, incarnation, &request.address) {
            nodes.adopt(node, NodeRecord { incarnation, details: details(request) }).await?;
        }
        Ok(())
    }

    pub(super) async fn learn_from_heartbeat(
        &self,
        request: &pb::HeartbeatRequest,
    ) -> Result<(), WireError> {
        let Parts { meta, nodes, high_water_check, .. } = &self.parts;
        meta.check_cluster(cluster_named(request.cluster_id))?;
        let (node, incarnation) = (NodeId(request.node_id), Incarnation(request.incarnation));
        let kept = request.high_water.map(HighWater::from).unwrap_or_default();
        let descriptors =
            request.reports.iter().flat_map(|r| r.descriptor.iter().chain(&r.split_children));
        let marks = descriptors
            .map(|d| HighWater::of_range(RangeId(d.id)))
            .fold(kept.join(HighWater::of_start(node, incarnation)), HighWater::join);
        high_water_check
            .compare(node, marks, ClusterVersion::from_wire(request.supports_version))
            .await?;
        if nodes.lacks(node, incarnation, &request.address) {
            let unknown =
                || WireError::new(Code::Unavailable, "the registration of this node is needed");
            let registration = request.registration.as_ref().ok_or_else(unknown)?;
            check(registration)?;
            nodes.adopt(node, NodeRecord { incarnation, details: details(registration) }).await?;
        }
        Ok(())
    }
}
