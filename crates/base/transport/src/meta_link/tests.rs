//! Members on loopback that report the leader that the test sets.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::{bind, serve};
use futures::stream::BoxStream;
use isotherm_proto::internal::meta_service_server::{MetaService, MetaServiceServer};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Request;
use tonic::service::Routes;

/// The leader that a member reports: its id, 0 for none, and the term.
type Reported = (u64, u64);

struct Member {
    id: u64,
    reported: Arc<Mutex<Reported>>,
    addresses: Arc<Mutex<Vec<String>>>,
}

/// Implements the one call that is used here. All others return an error.
macro_rules! member {
    ($($rpc:ident: $request:ident -> $response:ident),* $(,)?) => {
        #[tonic::async_trait]
        impl MetaService for Member {
            type TimestampsStream = BoxStream<'static, Result<pb::TimestampsResponse, Status>>;

            async fn members(
                &self,
                _: Request<MembersRequest>,
            ) -> Result<Response<pb::MembersResponse>, Status> {
                let (leader, term) = *self.reported.lock();
                let addresses = self.addresses.lock().clone();
                let members = (1..).zip(addresses);
                let members = members.map(|(id, address)| pb::Member { id, address }).collect();
                Ok(Response::new(pb::MembersResponse {
                    leader,
                    term,
                    members,
                    answered_by: self.id,
                    cluster_id: 1,
                    ..Default::default()
                }))
            }

            async fn timestamps(
                &self,
                _: Request<tonic::Streaming<pb::TimestampsRequest>>,
            ) -> Result<Response<Self::TimestampsStream>, Status> {
                Err(Status::unimplemented("not scripted"))
            }

            $(
                async fn $rpc(
                    &self,
                    _: Request<pb::$request>,
                ) -> Result<Response<pb::$response>, Status> {
                    Err(Status::unimplemented("not scripted"))
                }
            )*
        }
    };
}

member! {
    register_node: RegisterNodeRequest -> RegisterNodeResponse,
    heartbeat: HeartbeatRequest -> HeartbeatResponse,
    report_damage: ReportDamageRequest -> ReportDamageResponse,
    get_ranges: GetRangesRequest -> GetRangesResponse,
    list_nodes: ListNodesRequest -> ListNodesResponse,
    allocate_ids: AllocateIdsRequest -> AllocateIdsResponse,
    get_settings: GetSettingsRequest -> GetSettingsResponse,
    get_writable_tables: GetWritableTablesRequest -> GetWritableTablesResponse,
    change_tables: ChangeTablesRequest -> ChangeTablesResponse,
    change_user: ChangeUserRequest -> ChangeUserResponse,
    set_setting: SetSettingRequest -> SetSettingResponse,
    status: StatusRequest -> StatusResponse,
    move_range: MoveRangeRequest -> MoveRangeResponse,
    merge_ranges: MergeRangesRequest -> MergeRangesResponse,
    list_operations: ListOperationsRequest -> ListOperationsResponse,
    cancel_operation: CancelOperationRequest -> CancelOperationResponse,
    hold_snapshot: HoldSnapshotRequest -> HoldSnapshotResponse,
    release_snapshot: ReleaseSnapshotRequest -> ReleaseSnapshotResponse,
    get_history: GetHistoryRequest -> GetHistoryResponse,
    explain_range: ExplainRangeRequest -> ExplainRangeResponse,
    can_stop: CanStopRequest -> CanStopResponse,
    hot: HotRequest -> HotResponse,
    load_history: LoadHistoryRequest -> LoadHistoryResponse,
    activity_history: ActivityHistoryRequest -> ActivityHistoryResponse,
    diagnose: DiagnoseRequest -> DiagnoseResponse,
    set_intent: SetIntentRequest -> SetIntentResponse,
    upgrade_status: UpgradeStatusRequest -> UpgradeStatusResponse,
    finalize_upgrade: FinalizeUpgradeRequest -> FinalizeUpgradeResponse,
}

/// A service whose first members accept connections but never respond. Each of the others reports an element
/// of `reported`.
struct Service {
    link: MetaLink,
    reported: Vec<Arc<Mutex<Reported>>>,
    _hung: Vec<TcpListener>,
    _stop: DropGuard,
}

impl Service {
    fn start(hung: usize, reported: &[Reported]) -> Self {
        let stop = CancellationToken::new();
        let addresses = Arc::new(Mutex::new(Vec::new()));
        let hung: Vec<_> =
            (0..hung).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap()).collect();
        let mut all: Vec<_> = hung.iter().map(|l| l.local_addr().unwrap().to_string()).collect();
        let reported: Vec<_> =
            reported.iter().map(|reported| Arc::new(Mutex::new(*reported))).collect();
        for (id, reported) in (all.len() as u64 + 1..).zip(&reported) {
            let listener = bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap();
            all.push(listener.local_addr().unwrap().to_string());
            let member = Member { id, reported: reported.clone(), addresses: addresses.clone() };
            let routes = Routes::new(MetaServiceServer::new(member));
            isotherm_task::spawn(serve(listener, routes, 100, stop.clone()));
        }
        *addresses.lock() = all.clone();
        Self { link: MetaLink::new(all), reported, _hung: hung, _stop: stop.drop_guard() }
    }

    /// Id of the member that the link uses as the leader.
    async fn leader(&self) -> Result<u64, WireError> {
        let mut leader = self.link.leader().await?;
        Ok(leader.members(MembersRequest {}).await.unwrap().into_inner().answered_by)
    }
}

/// The first seed was cut off from the others in term 5, and does not know of their election.
#[tokio::test]
async fn leader_of_the_highest_term_is_used() {
    for reported in [[(1, 5), (2, 6), (2, 6)], [(1, 5), (1, 5), (3, 6)], [(1, 5), (0, 7), (3, 6)]] {
        let service = Service::start(0, &reported);
        let leads = reported.iter().max_by_key(|(id, term)| (*id > 0, *term)).unwrap().0;
        assert_eq!(service.leader().await.unwrap(), leads, "{reported:?}");
    }
}

#[tokio::test]
async fn leader_is_found_without_waiting_for_hanging_seeds() {
    let service = Service::start(2, &[(3, 6)]);
    let started = Instant::now();
    assert_eq!(service.leader().await.unwrap(), 3);
    // Less than the time that a client has to refresh the addresses of nodes after one has failed.
    assert!(started.elapsed() < Duration::from_millis(450), "{:?}", started.elapsed());
}

#[tokio::test]
async fn no_leader_is_used_until_a_member_reports_one() {
    let service = Service::start(0, &[(0, 6), (0, 6)]);
    let error = service.leader().await.unwrap_err();
    assert_eq!(error.code(), Code::Unavailable);
    *service.reported[1].lock() = (1, 7);
    assert_eq!(service.leader().await.unwrap(), 1);
    *service.reported[1].lock() = (2, 8);
    assert_eq!(service.leader().await.unwrap(), 1, "the leader is remembered");
    let refused = pb::Error { code: Code::NotLeader.into(), ..Default::default() };
    service.link.check(Some(refused)).unwrap_err();
    assert_eq!(service.leader().await.unwrap(), 2);
}

/// The caller gives up before the timeout of the link. The hanging leader is forgotten nevertheless.
#[tokio::test]
async fn hanging_leader_is_forgotten_when_the_caller_gives_up() {
    let service = Service::start(1, &[(1, 6)]);
    let hours = Duration::from_secs(3600);
    let asking = service.link.ask(hours, |mut leader| async move {
        leader.get_settings(pb::GetSettingsRequest::default()).await
    });
    let given_up = tokio::time::timeout(Duration::from_millis(700), asking).await;
    assert!(given_up.is_err(), "member 1 never responds");
    *service.reported[0].lock() = (2, 7);
    assert_eq!(service.leader().await.unwrap(), 2);
}

#[tokio::test]
async fn short_last_attempt_does_not_hide_why_the_service_cannot_be_reached() {
    // A socket that is bound refuses connections until it listens.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let link = MetaLink::new(vec![socket.local_addr().unwrap().to_string()]);
    let cause_within = async |limit| {
        let call = |mut leader: MetaClient| async move { leader.members(MembersRequest {}).await };
        let error = link.ask(limit, call).await.unwrap_err();
        assert!(link.trouble().unwrap().ends_with(&error.0.message));
        error.0.message
    };
    let refused = cause_within(Duration::from_secs(10)).await;
    assert!(refused.contains("refused"), "{refused}");
    let _silent = socket.listen(8).unwrap();
    assert_eq!(cause_within(Duration::from_millis(5)).await, refused);
    assert!(cause_within(UNANSWERED_AFTER).await.contains("in time"));
}

#[tokio::test]
async fn link_in_use_learns_a_new_member_while_its_leader_stays() {
    let service = Service::start(0, &[(1, 6), (1, 6)]);
    let link = Arc::new(MetaLink::new(service.link.seeds[..1].to_vec()));
    link.leader().await.unwrap();
    link.members.send_modify(|table| table.members.truncate(1));
    let deadline = Instant::now() + Duration::from_secs(30);
    while link.members().members.len() < 2 {
        assert!(Instant::now() < deadline, "{:?}", link.members());
        link.refresh_members_soon();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn leader_is_found_beside_a_hung_member_although_every_search_is_dropped() {
    let service = Service::start(1, &[(2, 1), (2, 1)]);
    for _ in 0..100 {
        tokio::select! {
            biased;
            () = tokio::time::sleep(OTHERS_TIMEOUT / 2) => {}
            leader = service.leader() => return assert_eq!(leader.unwrap(), 2),
        }
    }
    panic!("every call has waited for the hung member");
}
