//! Requests to nodes: steps that leaders of ranges execute.

use super::error::{node_error, status_error};
use crate::member::Meta;
use crate::steps::{NodeCallError, NodeClient, NodeErrorReason, RangeStep, StepResult};
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::merge_service_client::MergeServiceClient;
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::replica_service_client::ReplicaServiceClient;
use isotherm_transport::{NameGeneration, Recipient, channel};
use isotherm_types::{ClusterId, NodeId, RangeDescriptor, RangeId};
use std::future::Future;
use std::sync::Arc;
use tonic::service::interceptor::InterceptedService;
use tonic::{Response, Status};

/// Sends requests over gRPC, each over a connection of its own.
pub(crate) struct GrpcNodes(pub Arc<Meta>);

/// Names the generation of this member, so that nodes can refuse its orders after a recovery.
type Channel = InterceptedService<isotherm_transport::Channel, NameGeneration>;

impl GrpcNodes {
    fn connect(&self, node: NodeId, address: &str) -> Result<Channel, NodeCallError> {
        let channel = channel(address)
            .map_err(|e| NodeCallError::new(NodeErrorReason::Unavailable, e.to_string()))?;
        let node = Recipient::node(self.0.cluster().map_or(0, ClusterId::get), node);
        Ok(InterceptedService::new(channel.to(node), NameGeneration(self.0.generation())))
    }
}

fn received(descriptors: impl IntoIterator<Item = pb::Descriptor>) -> StepResult {
    let descriptors = descriptors.into_iter().filter_map(|d| d.try_into().ok()).collect();
    StepResult { descriptors, ..StepResult::default() }
}

async fn change(
    response: impl Future<Output = Result<Response<pb::ChangeMembersResponse>, Status>>,
) -> Result<StepResult, NodeCallError> {
    let response = response.await.map_err(|status| status_error(&status))?.into_inner();
    match response.error {
        Some(error) => Err(node_error(error)),
        None => Ok(received(response.descriptor)),
    }
}

async fn merge(
    response: impl Future<Output = Result<Response<pb::MergeStepResponse>, Status>>,
) -> Result<StepResult, NodeCallError> {
    let response = response.await.map_err(|status| status_error(&status))?.into_inner();
    match response.error {
        Some(error) => Err(node_error(error)),
        None => Ok(StepResult { has_absorbed: response.absorbed, ..received(response.descriptor) }),
    }
}

async fn request(
    channel: Channel,
    range: &RangeDescriptor,
    step: &RangeStep,
) -> Result<StepResult, NodeCallError> {
    let (range_id, current) = (range.id.get(), Some(range.epoch.into()));
    let mut members = ReplicaServiceClient::new(channel.clone());
    let mut ranges = RangeServiceClient::new(channel.clone());
    let mut merges = MergeServiceClient::new(channel);
    match step {
        RangeStep::AddLearner { node, replica } => {
            let (epoch, node, replica_id) = (current, node.get(), replica.get());
            let request = pb::AddLearnerRequest { range_id, epoch, node, replica_id };
            change(members.add_learner(request)).await
        }
        RangeStep::ReplaceVoter { promote, drop } => {
            let (epoch, promote, drop) = (current, promote.get(), drop.get());
            let request = pb::ReplaceVoterRequest { range_id, epoch, promote, drop };
            change(members.replace_voter(request)).await
        }
        RangeStep::RemoveLearner { replica } => {
            let (epoch, replica_id) = (current, replica.get());
            let request = pb::RemoveLearnerRequest { range_id, epoch, replica_id };
            change(members.remove_learner(request)).await
        }
        RangeStep::TransferLeader { to, can_wait } => {
            let request =
                pb::TransferLeaderRequest { range_id, to_node: to.get(), can_wait: *can_wait };
            let done = ranges.transfer_leader(request).await;
            let is_postponed =
                done.map_err(|status| status_error(&status))?.into_inner().is_postponed;
            Ok(StepResult { is_postponed, ..StepResult::default() })
        }
        RangeStep::Split { keys } => {
            let (epoch, keys) = (current, keys.clone());
            let done = ranges.split_range(pb::SplitRangeRequest { range_id, epoch, keys }).await;
            let done = done.map_err(|status| status_error(&status))?;
            Ok(received(done.into_inner().descriptors))
        }
        RangeStep::Freeze { epoch, into, into_epoch } => {
            let (epoch, into_epoch) = (Some((*epoch).into()), Some((*into_epoch).into()));
            let request = pb::FreezeRequest { range_id, epoch, into: into.get(), into_epoch };
            merge(merges.freeze(request)).await
        }
        RangeStep::Absorb { epoch, right } => {
            let (epoch, right) = (Some((*epoch).into()), right.get());
            merge(merges.absorb(pb::AbsorbRequest { range_id, epoch, right })).await
        }
        RangeStep::Fence { epoch, right } => {
            let (epoch, right) = (Some((*epoch).into()), right.get());
            merge(merges.fence(pb::FenceRequest { range_id, epoch, right })).await
        }
        RangeStep::Thaw { epoch, into, into_epoch } => {
            let (epoch, into_epoch) = (Some((*epoch).into()), Some((*into_epoch).into()));
            let request = pb::ThawRequest { range_id, epoch, into: into.get(), into_epoch };
            merge(merges.thaw(request)).await
        }
    }
}

impl NodeClient for GrpcNodes {
    fn execute<'a>(
        &'a self,
        node: NodeId,
        address: &'a str,
        range: &'a RangeDescriptor,
        step: &'a RangeStep,
    ) -> BoxFuture<'a, Result<StepResult, NodeCallError>> {
        async move { request(self.connect(node, address)?, range, step).await }.boxed()
    }

    fn await_frozen<'a>(
        &'a self,
        node: NodeId,
        address: &'a str,
        range: RangeId,
        version: u64,
    ) -> BoxFuture<'a, Result<(), NodeCallError>> {
        let request = pb::AwaitFrozenRequest { range_id: range.get(), version };
        async move {
            let mut merges = MergeServiceClient::new(self.connect(node, address)?);
            merge(merges.await_frozen(request)).await.map(drop)
        }
        .boxed()
    }
}
