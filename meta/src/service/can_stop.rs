//! The RPC that asks whether a process may stop, and with which the leader copies a yes to the other members.

use super::grpc::Service;
use crate::parts::Parts;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_transport::{Recipient, connect};
use isotherm_types::limits::cut_text;
use isotherm_types::{Incarnation, NodeId};
use std::time::Duration;

/// With the wait for heartbeats, this stays below the time limit of the process that asks.
const COPY_TIMEOUT: Duration = Duration::from_millis(750);

/// Failures are ignored: a member that is down, or has older software, must not hold up every restart.
async fn send_copy(member: Recipient, address: String, copy: pb::CanStopRequest) {
    let send = async {
        if let Ok(channel) = connect(&address).await {
            let _ = MetaServiceClient::new(channel.to(member)).can_stop(copy).await;
        }
    };
    let _ = tokio::time::timeout(COPY_TIMEOUT, send).await;
}

impl Service {
    pub(crate) async fn can_stop(
        &self,
        request: pb::CanStopRequest,
    ) -> Result<pb::CanStopResponse, WireError> {
        let (Parts { meta, stops, .. }, id) = (&self.parts, NodeId(request.id));
        if let Some(start) = request.granted_to_start {
            match request.is_member {
                true => stops.copy_member(id),
                false => stops.copy_node(id, Incarnation(start)),
            }
            return Ok(pb::CanStopResponse::default());
        }
        let (term, reserves) = (meta.leading()?, !request.reserves_nothing);
        let mut obstacle = match request.is_member {
            true => stops.member_obstacle(id, reserves).await?,
            false => stops.node_obstacle(id, reserves).await?,
        };
        if reserves && obstacle.is_none() {
            let start = meta.state().nodes().get(&id).map_or(0, |node| node.incarnation.get());
            let copy = pb::CanStopRequest { granted_to_start: Some(start), ..request };
            let mut copies = Vec::new();
            for (other, address) in meta.others() {
                copies.push(send_copy(meta.recipient(other), address, copy));
            }
            futures::future::join_all(copies).await;
        }
        // After the copies: a successor that was elected before it got one may have let another process stop.
        meta.check_term(term).await?;
        obstacle.iter_mut().for_each(cut_text);
        Ok(pb::CanStopResponse { error: None, obstacle })
    }
}
