//! Questions to other members of the meta service.

use super::{activity, load_history};
use crate::member::{MemberClient, MemberReport};
use crate::recording::{ActivityPage, HistorySource, LoadPage};
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_transport::connect;
use isotherm_types::limits::MESSAGE_BYTES_MAX;
use isotherm_types::{ClusterId, ClusterVersion, NodeId};
use std::time::Duration;

/// Asks over gRPC, each time over a new connection.
pub(crate) struct GrpcMembers;

impl From<pb::MembersResponse> for MemberReport {
    fn from(response: pb::MembersResponse) -> Self {
        Self {
            member: NodeId(response.answered_by),
            cluster: (response.cluster_id != 0).then_some(ClusterId(response.cluster_id)),
            leader: (response.leader != 0).then_some(NodeId(response.leader)),
            members: response.members.iter().map(|member| NodeId(member.id)).collect(),
            term: response.term,
            last_log_index: response.last_log_index,
            supports: ClusterVersion::from_wire(response.supports_version),
            software: response.software,
            zone: response.zone,
            uptime: response.uptime_ms.map(Duration::from_millis),
            table: response.table.unwrap_or_default().into(),
            voters: response.voters.into_iter().map(NodeId).collect(),
            is_learning: response.is_learning,
            clock_ms: response.clock_ms,
            certificate_until: response.certificate_until,
        }
    }
}

impl MemberClient for GrpcMembers {
    fn report<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<MemberReport, String>> {
        async move {
            let channel = connect(address).await.map_err(|e| e.to_string())?;
            let response = MetaServiceClient::new(channel).members(pb::MembersRequest {}).await;
            let response = response.map_err(|status| status.message().to_owned())?;
            Ok(response.into_inner().into())
        }
        .boxed()
    }
}

async fn history_client(
    address: &str,
) -> Result<MetaServiceClient<isotherm_transport::Channel>, String> {
    let channel = connect(address).await.map_err(|e| e.to_string())?;
    Ok(MetaServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX))
}

impl HistorySource for GrpcMembers {
    fn load<'a>(
        &'a self,
        address: &'a str,
        after_ms: u64,
    ) -> BoxFuture<'a, Result<LoadPage, String>> {
        async move {
            let response = history_client(address)
                .await?
                .load_history(pb::LoadHistoryRequest { after_ms })
                .await;
            let response = response.map_err(|status| status.message().to_owned())?.into_inner();
            match response.error {
                Some(error) => Err(error.message),
                None => Ok(load_history::received(response)),
            }
        }
        .boxed()
    }

    fn activity<'a>(
        &'a self,
        address: &'a str,
        after_ms: u64,
    ) -> BoxFuture<'a, Result<ActivityPage, String>> {
        async move {
            let response = history_client(address)
                .await?
                .activity_history(pb::ActivityHistoryRequest { after_ms })
                .await;
            let response = response.map_err(|status| status.message().to_owned())?.into_inner();
            match response.error {
                Some(error) => Err(error.message),
                None => Ok(activity::received(response)),
            }
        }
        .boxed()
    }
}
