//! Implementation of the generated trait: one line per RPC.

use super::response::respond;
use crate::parts::Parts;
use futures::stream::BoxStream;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::meta_service_server::MetaService;
use isotherm_transport::Principal;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

/// The service of one member. Each RPC has a method of the same name, which takes the message: it converts
/// the request, lets a part of the member do the work, and converts the result.
pub struct Service {
    pub(super) parts: Parts,
    /// Ends the streams, which have no end of their own.
    pub(super) stop: CancellationToken,
}

impl Service {
    /// Streams end with `stop`.
    pub(crate) fn new(parts: Parts, stop: CancellationToken) -> Self {
        Self { parts, stop }
    }
}

type RpcResult<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl MetaService for Service {
    type TimestampsStream = BoxStream<'static, Result<pb::TimestampsResponse, Status>>;

    async fn members(&self, _: Request<pb::MembersRequest>) -> RpcResult<pb::MembersResponse> {
        Ok(Response::new(self.members_response()))
    }

    async fn register_node(
        &self,
        request: Request<pb::RegisterNodeRequest>,
    ) -> RpcResult<pb::RegisterNodeResponse> {
        respond(self.register_node(request.into_inner())).await
    }

    async fn heartbeat(
        &self,
        request: Request<pb::HeartbeatRequest>,
    ) -> RpcResult<pb::HeartbeatResponse> {
        respond(self.heartbeat_confirmed(request.into_inner())).await
    }

    async fn report_damage(
        &self,
        request: Request<pb::ReportDamageRequest>,
    ) -> RpcResult<pb::ReportDamageResponse> {
        respond(async { self.report_damage(request.into_inner()) }).await
    }

    async fn timestamps(
        &self,
        request: Request<Streaming<pb::TimestampsRequest>>,
    ) -> RpcResult<Self::TimestampsStream> {
        Ok(Response::new(self.serve_timestamps(request.into_inner())))
    }

    async fn get_ranges(
        &self,
        request: Request<pb::GetRangesRequest>,
    ) -> RpcResult<pb::GetRangesResponse> {
        let sender = Principal::of(&request);
        respond(async { self.get_ranges(request.into_inner(), &sender) }).await
    }

    async fn list_nodes(
        &self,
        request: Request<pb::ListNodesRequest>,
    ) -> RpcResult<pb::ListNodesResponse> {
        let sender = Principal::of(&request);
        respond(async { self.list_nodes().map(|list| sender.clip_nodes(list)) }).await
    }

    async fn allocate_ids(
        &self,
        request: Request<pb::AllocateIdsRequest>,
    ) -> RpcResult<pb::AllocateIdsResponse> {
        respond(self.allocate_ids(request.into_inner())).await
    }

    async fn get_settings(
        &self,
        request: Request<pb::GetSettingsRequest>,
    ) -> RpcResult<pb::GetSettingsResponse> {
        respond(async { self.get_settings(request.into_inner()) }).await
    }

    async fn get_writable_tables(
        &self,
        request: Request<pb::GetWritableTablesRequest>,
    ) -> RpcResult<pb::GetWritableTablesResponse> {
        respond(async { self.get_writable_tables(&Principal::of(&request)) }).await
    }

    async fn change_tables(
        &self,
        request: Request<pb::ChangeTablesRequest>,
    ) -> RpcResult<pb::ChangeTablesResponse> {
        let sender = Principal::of(&request);
        respond(self.change_tables(request.into_inner(), &sender)).await
    }

    async fn change_user(
        &self,
        request: Request<pb::ChangeUserRequest>,
    ) -> RpcResult<pb::ChangeUserResponse> {
        let sender = Principal::of(&request);
        respond(self.change_user(request.into_inner(), &sender)).await
    }

    async fn set_setting(
        &self,
        request: Request<pb::SetSettingRequest>,
    ) -> RpcResult<pb::SetSettingResponse> {
        let sender = Principal::of(&request);
        respond(self.set_setting_for(request.into_inner(), &sender)).await
    }

    async fn status(&self, _: Request<pb::StatusRequest>) -> RpcResult<pb::StatusResponse> {
        respond(self.status()).await
    }

    async fn can_stop(
        &self,
        request: Request<pb::CanStopRequest>,
    ) -> RpcResult<pb::CanStopResponse> {
        respond(self.can_stop(request.into_inner())).await
    }

    async fn move_range(
        &self,
        request: Request<pb::MoveRangeRequest>,
    ) -> RpcResult<pb::MoveRangeResponse> {
        respond(self.move_range(request.into_inner())).await
    }

    async fn merge_ranges(
        &self,
        request: Request<pb::MergeRangesRequest>,
    ) -> RpcResult<pb::MergeRangesResponse> {
        respond(self.merge_ranges(request.into_inner())).await
    }

    async fn list_operations(
        &self,
        request: Request<pb::ListOperationsRequest>,
    ) -> RpcResult<pb::ListOperationsResponse> {
        respond(async { self.list_operations(request.into_inner()) }).await
    }

    async fn cancel_operation(
        &self,
        request: Request<pb::CancelOperationRequest>,
    ) -> RpcResult<pb::CancelOperationResponse> {
        respond(self.cancel_operation(request.into_inner())).await
    }

    async fn hold_snapshot(
        &self,
        request: Request<pb::HoldSnapshotRequest>,
    ) -> RpcResult<pb::HoldSnapshotResponse> {
        respond(self.hold_snapshot(request.into_inner())).await
    }

    async fn get_history(
        &self,
        _: Request<pb::GetHistoryRequest>,
    ) -> RpcResult<pb::GetHistoryResponse> {
        respond(self.get_history()).await
    }

    async fn explain_range(
        &self,
        request: Request<pb::ExplainRangeRequest>,
    ) -> RpcResult<pb::ExplainRangeResponse> {
        respond(async { self.explain_range(request.into_inner()) }).await
    }

    async fn hot(&self, request: Request<pb::HotRequest>) -> RpcResult<pb::HotResponse> {
        respond(async { self.hot(request.into_inner()) }).await
    }

    async fn load_history(
        &self,
        request: Request<pb::LoadHistoryRequest>,
    ) -> RpcResult<pb::LoadHistoryResponse> {
        respond(async { self.load_history(request.into_inner()) }).await
    }

    async fn activity_history(
        &self,
        request: Request<pb::ActivityHistoryRequest>,
    ) -> RpcResult<pb::ActivityHistoryResponse> {
        respond(async { self.activity_history(request.into_inner()) }).await
    }

    async fn diagnose(&self, _: Request<pb::DiagnoseRequest>) -> RpcResult<pb::DiagnoseResponse> {
        respond(async { self.diagnose() }).await
    }

    async fn set_intent(
        &self,
        request: Request<pb::SetIntentRequest>,
    ) -> RpcResult<pb::SetIntentResponse> {
        respond(self.set_intent(request.into_inner())).await
    }

    async fn upgrade_status(
        &self,
        _: Request<pb::UpgradeStatusRequest>,
    ) -> RpcResult<pb::UpgradeStatusResponse> {
        respond(self.upgrade_status()).await
    }

    async fn finalize_upgrade(
        &self,
        _: Request<pb::FinalizeUpgradeRequest>,
    ) -> RpcResult<pb::FinalizeUpgradeResponse> {
        respond(self.finalize_upgrade()).await
    }

    async fn release_snapshot(
        &self,
        request: Request<pb::ReleaseSnapshotRequest>,
    ) -> RpcResult<pb::ReleaseSnapshotResponse> {
        respond(async { self.release_snapshot(request.into_inner()) }).await
    }
}
