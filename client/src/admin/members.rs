//! The members of the meta service, and their changes.

use super::{Admin, META_TIMEOUT};
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::NodeId;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tonic::{Response, Status};

const POLL: Duration = Duration::from_millis(100);

/// A member of the meta service, as its leader sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MetaMember {
    /// Its `--id`.
    pub id: NodeId,
    /// Advertised gRPC address.
    pub address: String,
    /// Its label `zone`; `None` if it has none, or the leader does not know it.
    pub zone: Option<String>,
    /// Whether it leads.
    pub is_leader: bool,
    /// Whether it is being added.
    pub is_joining: bool,
    /// Whether it is being removed.
    pub is_leaving: bool,
    /// Whether a process responds at its address.
    pub is_reachable: bool,
    /// Why it does not count for a quorum now.
    pub problem: Option<String>,
}

/// A request to the membership service. Each can be repeated, also after an unknown outcome.
#[derive(Clone)]
pub(super) enum MembersCall {
    List,
    Health,
    Order(pb::OrderMembersRequest),
    Transfer(NodeId),
}

/// The response to a [`MembersCall`]. What was not asked for is empty.
#[derive(Default)]
pub(super) struct MembersAnswer {
    error: Option<pb::Error>,
    list: pb::ListMembersResponse,
    pub health: pb::GetHealthResponse,
}

impl Admin<'_> {
    /// The members of the meta service, by id.
    pub async fn meta_members(&self) -> Result<Vec<MetaMember>, ClientError> {
        let pb::ListMembersResponse { table, leader, faults, zones, .. } =
            self.ask_members(MembersCall::List).await?.list;
        let pb::MemberTable { members, joining, leaving, .. } = table.unwrap_or_default();
        let member = |member: pb::MemberAddress| {
            let fault = faults.iter().find(|fault| fault.id == member.id);
            MetaMember {
                id: NodeId(member.id),
                address: member.address,
                zone: zones
                    .iter()
                    .find(|known| known.id == member.id)
                    .map(|known| known.zone.clone()),
                is_leader: member.id == leader,
                is_joining: member.id == joining,
                is_leaving: member.id == leaving,
                is_reachable: fault.is_none_or(|fault| !fault.is_silent),
                problem: fault.map(|fault| fault.why.clone()),
            }
        };
        Ok(members.into_iter().map(member).collect())
    }

    /// Orders that a member is added. It votes as soon as it runs and has caught up: see [`Self::wait_for_meta_members`].
    /// A repetition changes nothing. Fails with `Condition` during another change, and for a sixth member.
    pub async fn add_meta_member(&self, id: NodeId, address: &str) -> Result<(), ClientError> {
        self.order_members(Some((id, address)), None).await
    }

    /// Orders that a member is removed, or cancels its addition. Fails with `Condition` if the remaining members that run
    /// would be no quorum.
    pub async fn remove_meta_member(&self, id: NodeId) -> Result<(), ClientError> {
        self.order_members(None, Some(id)).await
    }

    /// Orders that the member `new` takes the vote of `old`, in one step.
    pub async fn replace_meta_member(
        &self,
        old: NodeId,
        new: NodeId,
        address: &str,
    ) -> Result<(), ClientError> {
        self.order_members(Some((new, address)), Some(old)).await
    }

    /// Makes the member `to` the leader of the meta service, and returns once it leads. Writes pause for a moment. Fails
    /// with `Condition` if it is no voter, does not respond, is behind, or is less healthy than another member.
    pub async fn transfer_meta_leader(&self, to: NodeId) -> Result<(), ClientError> {
        // The old leader hands over and responds `NotLeader`, and the new one confirms the repetition.
        self.ask_members(MembersCall::Transfer(to)).await.map(drop)
    }

    /// Waits until no member is being added or removed, and returns the members. After `limit` it fails with
    /// `Indeterminate`, and the change goes on.
    pub async fn wait_for_meta_members(
        &self,
        limit: Duration,
    ) -> Result<Vec<MetaMember>, ClientError> {
        let started = Instant::now();
        loop {
            let members = self.meta_members().await?;
            if !members.iter().any(|member| member.is_joining || member.is_leaving) {
                return Ok(members);
            }
            if started.elapsed() >= limit {
                let mut why =
                    "the change of the members is not complete yet, and goes on".to_owned();
                why.extend(members.iter().filter_map(|m| {
                    m.problem.as_ref().map(|problem| format!("; member {} {problem}", m.id.get()))
                }));
                return Err(ClientError::new(ErrorKind::Indeterminate, why));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn order_members(
        &self,
        add: Option<(NodeId, &str)>,
        remove: Option<NodeId>,
    ) -> Result<(), ClientError> {
        let add = add
            .map(|(id, address)| pb::MemberAddress { id: id.get(), address: address.to_owned() });
        let order = pb::OrderMembersRequest { add, remove: remove.map(NodeId::get) };
        self.ask_members(MembersCall::Order(order)).await.map(drop)
    }

    /// Repeats `request` until a leader accepts or refuses it.
    pub(super) fn ask_members(
        &self,
        request: MembersCall,
    ) -> BoxFuture<'_, Result<MembersAnswer, ClientError>> {
        Box::pin(async move {
            let (link, mut attempts) = (&self.connection.meta, self.connection.attempts());
            let is_change = matches!(request, MembersCall::Order(_) | MembersCall::Transfer(_));
            let is_ordered = AtomicBool::new(false);
            loop {
                let call = |_: isotherm_transport::MetaClient| {
                    is_ordered.store(is_change, Ordering::Relaxed);
                    self.call_members(request.clone())
                };
                let asked = link.ask(META_TIMEOUT.min(attempts.left()), call).await;
                let error = match asked
                    .and_then(|mut answer| link.check(answer.error.take()).map(|()| answer))
                {
                    Ok(answer) => {
                        link.learn_members(answer.list.table.clone().unwrap_or_default());
                        return Ok(answer);
                    }
                    Err(error) => error,
                };
                if !matches!(
                    error.code(),
                    Code::NotLeader | Code::Unavailable | Code::Indeterminate
                ) {
                    return Err(error.into());
                }
                if !attempts.pause(Duration::ZERO).await {
                    let kind = if is_ordered.load(Ordering::Relaxed) {
                        ErrorKind::Indeterminate
                    } else {
                        ErrorKind::Unreachable
                    };
                    return Err(ClientError { kind, ..error.into() });
                }
            }
        })
    }

    async fn call_members(&self, request: MembersCall) -> Result<Response<MembersAnswer>, Status> {
        let Some(mut leader) = self.connection.meta.membership() else {
            return Err(Status::unavailable("the leader has changed"));
        };
        let only = |error: Option<pb::Error>| MembersAnswer { error, ..Default::default() };
        let response = match request {
            MembersCall::List => leader.list_members(pb::ListMembersRequest {}).await.map(|r| {
                let mut list = r.into_inner();
                MembersAnswer { error: list.error.take(), list, ..Default::default() }
            }),
            MembersCall::Health => leader.get_health(pb::GetHealthRequest {}).await.map(|r| {
                let mut health = r.into_inner();
                MembersAnswer { error: health.error.take(), health, ..Default::default() }
            }),
            MembersCall::Order(order) => {
                leader.order_members(order).await.map(|r| only(r.into_inner().error))
            }
            MembersCall::Transfer(to) => {
                let transfer = pb::TransferMetaLeaderRequest { to: to.get() };
                leader.transfer_meta_leader(transfer).await.map(|r| only(r.into_inner().error))
            }
        };
        response.map(Response::new)
    }
}
