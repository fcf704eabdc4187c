//! The RPC to register a node when it starts, and the one for the operator's intent.

use super::addresses::cluster_named;
use super::error::invalid;
use super::grpc::Service;
use crate::nodes::NodeStart;
use crate::state::{LogPosition, NodeDetails, NodeIntent};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_transport::check_reachable;
use isotherm_types::limits::{ADDRESS_BYTES_MAX, LABEL_BYTES_MAX, LABELS_BYTES_MAX, LABELS_MAX};
use isotherm_types::{ClusterVersion, Incarnation, NodeId};

/// Validates the fields of a request.
pub(super) fn check(request: &pb::RegisterNodeRequest) -> Result<(), WireError> {
    let invalid = |why: &str| Err(invalid(why));
    let address = &request.address;
    if address.len() > ADDRESS_BYTES_MAX || check_reachable(address).is_err() {
        return invalid("a node needs an address such as host:port under which others reach it");
    }
    if request.labels.len() > LABELS_MAX {
        return invalid("a node has 64 labels at most");
    }
    let is_long = |text: &String| text.len() > LABEL_BYTES_MAX;
    if request.labels.iter().any(|(name, value)| is_long(name) || is_long(value)) {
        return invalid("a label has 256 bytes at most, in its name and in its value");
    }
    let together: usize = request.labels.iter().map(|(name, value)| name.len() + value.len()).sum();
    if together > LABELS_BYTES_MAX {
        return invalid("the labels of a node have 4096 bytes together at most");
    }
    if request.http_address.len() > ADDRESS_BYTES_MAX || is_long(&request.version) {
        return invalid("a node's HTTP address and version have 256 bytes at most");
    }
    if request.node_id != 0 && request.cluster_id == 0 {
        return invalid("a node with an id must name its cluster");
    }
    Ok(())
}

pub(super) fn details(request: &pb::RegisterNodeRequest) -> NodeDetails {
    NodeDetails {
        address: request.address.clone(),
        http_address: request.http_address.clone(),
        labels: request.labels.clone().into_iter().collect(),
        version: request.version.clone(),
    }
}

fn node_start(request: pb::RegisterNodeRequest) -> NodeStart {
    let supports = [request.supports_from, request.supports_version].map(ClusterVersion::from_wire);
    NodeStart {
        node: (request.node_id != 0).then_some(NodeId(request.node_id)),
        cluster: cluster_named(request.cluster_id),
        details: details(&request),
        supports: supports[0]..=supports[1],
        log: LogPosition { start: Incarnation(request.log_start), synced: request.log_synced },
    }
}

impl Service {
    pub(crate) async fn register_node(
        &self,
        request: pb::RegisterNodeRequest,
    ) -> Result<pb::RegisterNodeResponse, WireError> {
        self.parts.meta.leading()?;
        check(&request)?;
        self.learn_from_start(&request).await?;
        let Some(registered) = self.parts.nodes.register(node_start(request)).await? else {
            let log_check = pb::LogCheck::Pending.into();
            return Ok(pb::RegisterNodeResponse { log_check, ..Default::default() });
        };
        let log_check =
            if registered.is_log_behind { pb::LogCheck::Needed } else { pb::LogCheck::Complete };
        Ok(pb::RegisterNodeResponse {
            error: None,
            cluster_id: registered.cluster.get(),
            node_id: registered.node.get(),
            incarnation: registered.incarnation.get(),
            timing: Some(registered.timing.into()),
            ts: registered.ts.get(),
            cluster_version: registered.version.to_wire(),
            log_check: log_check.into(),
        })
    }

    pub(crate) async fn set_intent(
        &self,
        request: pb::SetIntentRequest,
    ) -> Result<pb::SetIntentResponse, WireError> {
        self.parts.meta.leading()?;
        let intent = match request.intent.as_str() {
            "active" => NodeIntent::Active,
            "draining" => NodeIntent::Draining,
            "decommissioning" => NodeIntent::Decommissioning,
            "check-decommissioning" => {
                let node = NodeId(request.node_id);
                self.parts.nodes.check_intent(
                    node,
                    NodeIntent::Decommissioning,
                    request.allows_zone_risk,
                )?;
                return Ok(pb::SetIntentResponse { error: None });
            }
            other => {
                let why = format!("{other:?} is none of active, draining, decommissioning");
                return Err(invalid(why));
            }
        };
        self.parts
            .nodes
            .set_intent(NodeId(request.node_id), intent, request.allows_zone_risk)
            .await?;
        Ok(pb::SetIntentResponse { error: None })
    }
}
