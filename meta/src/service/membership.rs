//! RPCs that list and change the members.

use super::health::get_health;
use super::response::respond;
use super::zones::member_zones;
use crate::membership::{MemberFault, MemberOrder, find_faults, order_members, transfer_leader};
use crate::parts::Parts;
use crate::state::MemberTable;
use isotherm_net::AuditKind;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::membership_service_server::{
    MembershipService, MembershipServiceServer,
};
use isotherm_transport::Principal;
use isotherm_types::NodeId;
use std::time::Duration;
use tonic::{Request, Response, Status};

impl From<MemberTable> for pb::MemberTable {
    fn from(table: MemberTable) -> Self {
        let members = table.addresses.into_iter();
        Self {
            generation: table.generation,
            revision: table.revision,
            members: members
                .map(|(id, address)| pb::MemberAddress { id: id.get(), address })
                .collect(),
            joining: table.joining.map_or(0, NodeId::get),
            leaving: table.leaving.map_or(0, NodeId::get),
            removed: table.removed.into_iter().map(NodeId::get).collect(),
        }
    }
}

impl From<pb::MemberTable> for MemberTable {
    fn from(table: pb::MemberTable) -> Self {
        Self {
            generation: table.generation,
            revision: table.revision,
            addresses: table.members.into_iter().map(|m| (NodeId(m.id), m.address)).collect(),
            joining: (table.joining != 0).then_some(NodeId(table.joining)),
            leaving: (table.leaving != 0).then_some(NodeId(table.leaving)),
            removed: table.removed.into_iter().map(NodeId).collect(),
        }
    }
}

pub(super) struct MembershipRpc(Parts);

pub(super) fn membership_service(parts: Parts) -> MembershipServiceServer<MembershipRpc> {
    MembershipServiceServer::new(MembershipRpc(parts))
}

impl MembershipRpc {
    async fn list(&self) -> Result<pb::ListMembersResponse, WireError> {
        let meta = &self.0.meta;
        let term = meta.leading()?;
        let table = meta.member_table();
        let (faults, ()) = tokio::join!(
            find_faults(meta, &*self.0.members, &table),
            self.0.roster.refresh(Duration::from_secs(1))
        );
        meta.check_term(term).await?;
        let faults = faults.into_iter().map(|(id, fault)| pb::MemberFault {
            id: id.get(),
            why: fault.to_string(),
            is_silent: fault == MemberFault::Silent,
        });
        Ok(pb::ListMembersResponse {
            error: None,
            table: Some(table.into()),
            leader: meta.me().get(),
            faults: faults.collect(),
            zones: member_zones(self.0.roster.zones()),
        })
    }

    async fn order(
        &self,
        request: pb::OrderMembersRequest,
        sender: &Principal,
    ) -> Result<pb::OrderMembersResponse, WireError> {
        self.0.meta.leading()?;
        let add = request.add.as_ref().map(|m| format!("add {}={}", m.id, m.address));
        let remove = request.remove.map(|id| format!("remove {id}"));
        let change = add.into_iter().chain(remove).collect::<Vec<_>>().join(", ");
        // Before the change: a client that disconnects ends this future, but not the proposal.
        sender.audit(AuditKind::Setting, &[("name", "meta members"), ("change", &change)]);
        let order = MemberOrder {
            add: request.add.map(|m| (NodeId(m.id), m.address)),
            remove: request.remove.map(NodeId),
        };
        if let Err(error) = order_members(&self.0.meta, &*self.0.members, &order).await {
            sender
                .audit(AuditKind::Setting, &[("name", "meta members"), ("error", &error.message)]);
            return Err(error.into());
        }
        tracing::info!(change, "a change of the members was ordered");
        Ok(pb::OrderMembersResponse { error: None })
    }

    async fn transfer(&self, to: NodeId) -> Result<pb::TransferMetaLeaderResponse, WireError> {
        transfer_leader(&self.0.meta, &*self.0.members, &self.0.links, to).await?;
        Ok(pb::TransferMetaLeaderResponse { error: None })
    }
}

#[tonic::async_trait]
impl MembershipService for MembershipRpc {
    async fn list_members(
        &self,
        _: Request<pb::ListMembersRequest>,
    ) -> Result<Response<pb::ListMembersResponse>, Status> {
        respond(self.list()).await
    }

    async fn order_members(
        &self,
        request: Request<pb::OrderMembersRequest>,
    ) -> Result<Response<pb::OrderMembersResponse>, Status> {
        let sender = Principal::of(&request);
        respond(self.order(request.into_inner(), &sender)).await
    }

    async fn transfer_meta_leader(
        &self,
        request: Request<pb::TransferMetaLeaderRequest>,
    ) -> Result<Response<pb::TransferMetaLeaderResponse>, Status> {
        respond(self.transfer(NodeId(request.into_inner().to))).await
    }

    async fn get_health(
        &self,
        _: Request<pb::GetHealthRequest>,
    ) -> Result<Response<pb::GetHealthResponse>, Status> {
        respond(async { get_health(&self.0) }).await
    }

    async fn ping_member(
        &self,
        _: Request<pb::PingMemberRequest>,
    ) -> Result<Response<pb::PingMemberResponse>, Status> {
        let health = Some((&self.0.meta.group().detector().report()).into());
        Ok(Response::new(pb::PingMemberResponse { health }))
    }

    async fn get_vote(
        &self,
        _: Request<pb::GetVoteRequest>,
    ) -> Result<Response<pb::GetVoteResponse>, Status> {
        let meta = &self.0.meta;
        let newest = meta.group().newest_vote().map(|(term, member)| pb::MetaVote {
            generation: meta.generation(),
            term,
            member: member.get(),
        });
        Ok(Response::new(pb::GetVoteResponse { newest }))
    }
}
