//! Pings between members, and the view of health for operators.

use crate::health::HealthView;
use crate::member::MemberPings;
use crate::parts::Parts;
use crate::state::NodeIntent;
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::membership_service_client::MembershipServiceClient;
use isotherm_transport::{Channel, Recipient, channel};
use isotherm_types::NodeId;
use isotherm_types::health::{HealthReport, Impairment};
use isotherm_types::limits::MEMBERS_MAX;
use std::collections::BTreeMap;

/// The channel to each address.
#[derive(Default)]
pub(crate) struct GrpcPings(BTreeMap<String, Result<Channel, String>>);

impl MemberPings for GrpcPings {
    fn ping(
        &mut self,
        member: Recipient,
        address: &str,
    ) -> BoxFuture<'static, Result<Option<HealthReport>, String>> {
        if self.0.len() > 2 * MEMBERS_MAX {
            // Most of them are of former members.
            self.0.clear();
        }
        let open = || channel(address).map_err(|error| error.to_string());
        let channel = self.0.entry(address.to_owned()).or_insert_with(open).clone();
        async move {
            match MembershipServiceClient::new(channel?.to(member))
                .ping_member(pb::PingMemberRequest {})
                .await
            {
                Ok(response) => Ok(response.into_inner().health.map(Into::into)),
                Err(status) => Err(status.message().to_owned()),
            }
        }
        .boxed()
    }
}

fn processes(view: &HealthView, ids: impl Iterator<Item = NodeId>) -> Vec<pb::ProcessHealth> {
    let process = |id: NodeId| pb::ProcessHealth {
        id: id.get(),
        report: view.report(id).map(Into::into),
        impairment: view.impairment(id).map_or("", Impairment::word).to_owned(),
    };
    ids.map(process).collect()
}

pub(super) fn get_health(parts: &Parts) -> Result<pb::GetHealthResponse, WireError> {
    parts.meta.leading()?;
    let members = parts.meta.member_table().addresses.into_keys();
    let members = processes(&parts.links.view(), members);
    let view = parts.registry.view();
    let nodes = view.state.nodes().keys().copied();
    let nodes = nodes.filter(|id| view.state.intent(*id) != NodeIntent::Decommissioned);
    Ok(pb::GetHealthResponse {
        error: None,
        members,
        nodes: processes(&view.reports.health, nodes),
    })
}
