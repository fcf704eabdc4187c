//! The only member of the meta service. What no test needs is unimplemented.

use super::reply::other_cluster;
use super::state::State;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::meta_service_server::MetaService;
use isotherm_types::KeyRange;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

pub(super) struct Meta(pub(super) Arc<State>);

impl Meta {
    /// Waits forever while the meta service is scripted to be silent.
    async fn unless_silent(&self) {
        if self.0.is_meta_silent.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
    }
}

#[tonic::async_trait]
impl MetaService for Meta {
    type TimestampsStream = ReceiverStream<Result<pb::TimestampsResponse, Status>>;

    async fn members(
        &self,
        _: Request<pb::MembersRequest>,
    ) -> Result<Response<pb::MembersResponse>, Status> {
        self.unless_silent().await;
        let address = self.0.meta_address.lock().unwrap().clone();
        let members = vec![pb::Member { id: 1, address }];
        Ok(Response::new(pb::MembersResponse {
            cluster_id: 1,
            leader: 1,
            term: 1,
            members,
            answered_by: 1,
            last_log_index: 1,
            ..Default::default()
        }))
    }

    async fn get_ranges(
        &self,
        request: Request<pb::GetRangesRequest>,
    ) -> Result<Response<pb::GetRangesResponse>, Status> {
        self.unless_silent().await;
        self.0.lookups.fetch_add(1, Ordering::SeqCst);
        let request = request.into_inner();
        let cluster_id = self.0.meta_cluster.load(Ordering::SeqCst);
        if let Some(error) = other_cluster(cluster_id, request.cluster_id) {
            let refusal = pb::GetRangesResponse { error: Some(error), ..Default::default() };
            return Ok(Response::new(refusal));
        }
        let span: KeyRange = request.span.map_or(KeyRange::all(), |span| span.try_into().unwrap());
        let overlaps = |location: &&pb::RangeLocation| {
            let descriptor = location.descriptor.clone().unwrap();
            KeyRange::try_from(descriptor.span.unwrap()).unwrap().overlaps(&span)
        };
        let all = self.0.ranges.lock().unwrap().clone();
        let ranges = all.iter().filter(overlaps).take(request.limit as usize).cloned().collect();
        let addresses = self.0.addresses.lock().unwrap().clone();
        let node = |(id, address): (u64, String)| pb::NodeAddress { id, address, incarnation: 1 };
        let nodes = (1..).zip(addresses).map(node).collect();
        Ok(Response::new(pb::GetRangesResponse { error: None, ranges, nodes, cluster_id }))
    }

    async fn explain_range(
        &self,
        _: Request<pb::ExplainRangeRequest>,
    ) -> Result<Response<pb::ExplainRangeResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn hot(&self, _: Request<pb::HotRequest>) -> Result<Response<pb::HotResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn load_history(
        &self,
        _: Request<pb::LoadHistoryRequest>,
    ) -> Result<Response<pb::LoadHistoryResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn activity_history(
        &self,
        _: Request<pb::ActivityHistoryRequest>,
    ) -> Result<Response<pb::ActivityHistoryResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn diagnose(
        &self,
        _: Request<pb::DiagnoseRequest>,
    ) -> Result<Response<pb::DiagnoseResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn set_intent(
        &self,
        _: Request<pb::SetIntentRequest>,
    ) -> Result<Response<pb::SetIntentResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn upgrade_status(
        &self,
        _: Request<pb::UpgradeStatusRequest>,
    ) -> Result<Response<pb::UpgradeStatusResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn finalize_upgrade(
        &self,
        _: Request<pb::FinalizeUpgradeRequest>,
    ) -> Result<Response<pb::FinalizeUpgradeResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn register_node(
        &self,
        _: Request<pb::RegisterNodeRequest>,
    ) -> Result<Response<pb::RegisterNodeResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn heartbeat(
        &self,
        _: Request<pb::HeartbeatRequest>,
    ) -> Result<Response<pb::HeartbeatResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn timestamps(
        &self,
        _: Request<Streaming<pb::TimestampsRequest>>,
    ) -> Result<Response<Self::TimestampsStream>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn report_damage(
        &self,
        _: Request<pb::ReportDamageRequest>,
    ) -> Result<Response<pb::ReportDamageResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn list_nodes(
        &self,
        _: Request<pb::ListNodesRequest>,
    ) -> Result<Response<pb::ListNodesResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn can_stop(
        &self,
        _: Request<pb::CanStopRequest>,
    ) -> Result<Response<pb::CanStopResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn allocate_ids(
        &self,
        _: Request<pb::AllocateIdsRequest>,
    ) -> Result<Response<pb::AllocateIdsResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn get_settings(
        &self,
        _: Request<pb::GetSettingsRequest>,
    ) -> Result<Response<pb::GetSettingsResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn get_writable_tables(
        &self,
        _: Request<pb::GetWritableTablesRequest>,
    ) -> Result<Response<pb::GetWritableTablesResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn change_tables(
        &self,
        _: Request<pb::ChangeTablesRequest>,
    ) -> Result<Response<pb::ChangeTablesResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn change_user(
        &self,
        _: Request<pb::ChangeUserRequest>,
    ) -> Result<Response<pb::ChangeUserResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn set_setting(
        &self,
        _: Request<pb::SetSettingRequest>,
    ) -> Result<Response<pb::SetSettingResponse>, Status> {
        Err(self.0.next_failure())
    }

    async fn status(
        &self,
        _: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn move_range(
        &self,
        _: Request<pb::MoveRangeRequest>,
    ) -> Result<Response<pb::MoveRangeResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn merge_ranges(
        &self,
        _: Request<pb::MergeRangesRequest>,
    ) -> Result<Response<pb::MergeRangesResponse>, Status> {
        self.0.merges.fetch_add(1, Ordering::SeqCst);
        Err(Status::unknown("the connection broke"))
    }

    async fn list_operations(
        &self,
        _: Request<pb::ListOperationsRequest>,
    ) -> Result<Response<pb::ListOperationsResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn cancel_operation(
        &self,
        _: Request<pb::CancelOperationRequest>,
    ) -> Result<Response<pb::CancelOperationResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn hold_snapshot(
        &self,
        request: Request<pb::HoldSnapshotRequest>,
    ) -> Result<Response<pb::HoldSnapshotResponse>, Status> {
        self.unless_silent().await;
        let request = request.into_inner();
        self.0.holds.lock().unwrap().push(request);
        let safe_point = self.0.safe_point.load(Ordering::SeqCst);
        if request.at < safe_point {
            let code = Code::SnapshotTooOld.into();
            let error = Some(pb::Error { code, safe_point, ..Default::default() });
            return Ok(Response::new(pb::HoldSnapshotResponse { error, ..Default::default() }));
        }
        let lifetime_ms = self.0.hold_lifetime_ms.load(Ordering::SeqCst);
        Ok(Response::new(pb::HoldSnapshotResponse { error: None, id: 5, lifetime_ms }))
    }

    async fn get_history(
        &self,
        _: Request<pb::GetHistoryRequest>,
    ) -> Result<Response<pb::GetHistoryResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn release_snapshot(
        &self,
        request: Request<pb::ReleaseSnapshotRequest>,
    ) -> Result<Response<pb::ReleaseSnapshotResponse>, Status> {
        self.0.released.lock().unwrap().push(request.into_inner().id);
        Ok(Response::new(pb::ReleaseSnapshotResponse::default()))
    }
}
