//! The RPCs that record a recovery of ranges. `isotherm_recovery` plans and drives it.

use super::error::invalid;
use super::response::{ErrorResponse, respond};
use crate::history::{begin_history, note_acknowledgement};
use crate::member::unexpected;
use crate::operations::now_ms;
use crate::parts::Parts;
use crate::registry::NodeState;
use crate::state::{Command, NodeIntent, PossibleLoss, RecoveryCommand, Reply};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::range_recovery_service_server::RangeRecoveryService;
use isotherm_types::limits::{KEY_BYTES_MAX, NODES_MAX, RANGES_MAX, RECOVERY_RANGES_MAX};
use isotherm_types::{
    ClusterId, ClusterVersion, KeyRange, NodeId, RangeDescriptor, Timestamp, fault,
};
use tonic::{Request, Response, Status};

impl ErrorResponse for pb::RecoveryState {
    const TIMEOUT_CODE: Code = Code::Indeterminate;

    fn from_error(error: pb::Error) -> Self {
        Self { error: Some(error), ..Self::default() }
    }
}

pub(super) struct RangeRecoveryRpc(pub Parts);

type Outcome = Result<pb::RecoveryState, WireError>;
type RpcResult = Result<Response<pb::RecoveryState>, Status>;

impl RangeRecoveryRpc {
    /// The state, confirmed by a quorum.
    async fn get(&self, name: pb::RecoveryName) -> Outcome {
        self.0.meta.ensure_leading().await?;
        self.0.meta.check_cluster(Some(ClusterId(name.cluster_id)))?;
        if self.0.meta.state().version() < ClusterVersion::RANGE_RECOVERY {
            let why = "a recovery needs a newer cluster version: run `isotherm upgrade finalize`, or restore a backup into a \
                       new cluster";
            return Err(WireError::new(Code::Condition, why));
        }
        Ok(self.state())
    }

    fn state(&self) -> pb::RecoveryState {
        let view = self.0.registry.view();
        let recoveries = view.state.recoveries();
        let nodes = view
            .state
            .nodes()
            .iter()
            .filter(|(id, _)| view.state.intent(**id) != NodeIntent::Decommissioned);
        let nodes = nodes.map(|(id, record)| pb::RecoveryNode {
            id: id.get(),
            address: record.details.address.clone(),
            is_down: view.reports.nodes.state(*id, view.now) == NodeState::Down,
        });
        pb::RecoveryState {
            error: None,
            plan: recoveries.plan,
            is_running: recoveries.is_running,
            has_loss: recoveries.loss.is_some(),
            excluded: recoveries.excluded.iter().map(|node| node.get()).collect(),
            nodes: nodes.collect(),
            first_range_id: 0,
        }
    }

    async fn change(&self, name: pb::RecoveryName, command: RecoveryCommand) -> Outcome {
        self.get(name).await?;
        match self.0.meta.propose(Command::Recovery(command), None).await? {
            Reply::Done => Ok(self.state()),
            other => Err(unexpected(other).into()),
        }
    }

    async fn begin(&self, request: pb::BeginRecoveryRequest) -> Outcome {
        let pb::BeginRecoveryRequest {
            name,
            follows,
            lost,
            continued,
            emptied,
            complete_until,
            span,
        } = request;
        let (name, count) = (name.unwrap_or_default(), continued.saturating_add(emptied));
        let before = self.get(name).await?;
        let span = KeyRange::try_from(span.unwrap_or_default())
            .map_err(|error| invalid(error.to_string()))?;
        let is_long = span.start().len().max(span.end().len()) > KEY_BYTES_MAX;
        if name.plan == 0 || lost.len() > NODES_MAX || count as usize > RANGES_MAX || is_long {
            return Err(invalid(
                "a plan needs an id, and must keep the limits on nodes, ranges and keys",
            ));
        }
        if let Some(node) =
            before.nodes.iter().find(|node| !node.is_down && lost.contains(&node.id))
        {
            return Err(WireError::new(
                Code::Unavailable,
                format!("node n{} is not known to be down", node.id),
            ));
        }
        if lost.is_empty() && before.plan == 0 {
            return Err(WireError::new(
                Code::Condition,
                "no node is lost: there is nothing to recover",
            ));
        }
        let complete_until = Timestamp(complete_until);
        let loss = (count > 0).then_some(PossibleLoss { continued, emptied, complete_until, span });
        let nodes = lost.iter().copied().map(NodeId).collect();
        let begin = RecoveryCommand::Begin {
            plan: name.plan,
            follows,
            lost: nodes,
            loss,
            now_ms: now_ms(),
        };
        let state = self.change(name, begin).await?;
        if count > 0 && !fault!(WatchAfterRecovery) {
            // After the exclusions, so that the lost replicas have served no watch beyond it.
            begin_history(&self.0.meta, &self.0.oracle).await?;
            self.0.safe_point.pass_recovery().await?;
        }
        tracing::warn!(
            plan = name.plan,
            ?lost,
            continued,
            emptied,
            "a recovery of ranges is running"
        );
        match self.0.meta.propose(Command::AllocateIds { count }, None).await? {
            Reply::Ids { first } => Ok(pb::RecoveryState { first_range_id: first.get(), ..state }),
            other => Err(unexpected(other).into()),
        }
    }

    async fn acknowledge(&self, name: pb::RecoveryName) -> Outcome {
        let state = self.get(name).await?;
        if state.has_loss && !state.is_running && state.plan == name.plan {
            // First, so that a backup always finds either the loss or this time.
            note_acknowledgement(&self.0.meta, &self.0.oracle).await?;
        }
        self.change(name, RecoveryCommand::Acknowledge { plan: name.plan }).await
    }

    async fn replace(&self, request: pb::ReplaceRangesRequest) -> Outcome {
        let name = request.name.unwrap_or_default();
        let state = self.get(name).await?;
        if state.plan != name.plan || !state.is_running {
            return Err(WireError::new(Code::Condition, "this recovery is not running"));
        }
        if request.ranges.len() > RECOVERY_RANGES_MAX {
            return Err(invalid(format!(
                "at most {RECOVERY_RANGES_MAX} ranges can be replaced at once"
            )));
        }
        let ranges: Result<Vec<_>, _> =
            request.ranges.into_iter().map(RangeDescriptor::try_from).collect();
        let changes = vec![ranges.map_err(|error| invalid(error.to_string()))?];
        match self.0.meta.propose(Command::TakeDescriptors { changes }, None).await? {
            Reply::Taken { taken: 1 } => Ok(state),
            _ => Err(WireError::new(Code::Unavailable, "the map of ranges has changed meanwhile")),
        }
    }
}

#[tonic::async_trait]
impl RangeRecoveryService for RangeRecoveryRpc {
    async fn get_recovery(&self, request: Request<pb::RecoveryName>) -> RpcResult {
        respond(self.get(request.into_inner())).await
    }

    async fn begin_recovery(&self, request: Request<pb::BeginRecoveryRequest>) -> RpcResult {
        respond(self.begin(request.into_inner())).await
    }

    async fn replace_ranges(&self, request: Request<pb::ReplaceRangesRequest>) -> RpcResult {
        respond(self.replace(request.into_inner())).await
    }

    async fn finish_recovery(&self, request: Request<pb::RecoveryName>) -> RpcResult {
        let name = request.into_inner();
        respond(self.change(name, RecoveryCommand::Finish { plan: name.plan, now_ms: now_ms() }))
            .await
    }

    async fn acknowledge_loss(&self, request: Request<pb::RecoveryName>) -> RpcResult {
        respond(self.acknowledge(request.into_inner())).await
    }
}
