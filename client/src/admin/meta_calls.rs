//! Administrative calls of the meta leader, and their retries.
//!
//! Each call is an ordinary function that returns a boxed future. The body of an `async fn` would be compiled again, with all of
//! its gRPC code, in every crate that awaits it.

use super::open_attempt::OpenAttempt;
use super::{Admin, META_TIMEOUT};
use crate::connection::Connection;
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{self as pb, RecoveryName, RecoveryState};
use isotherm_transport::{MetaClient, MetaLink};
use parking_lot::Mutex;
use std::time::Duration;
use tonic::{Response, Status};

/// What a request to the meta service changes, which decides about repetitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The request changes nothing.
    None,
    /// A repetition of the request changes nothing more.
    Repeatable,
    /// A repetition could change more than the caller wants. The request is repeated only if it was certainly
    /// not executed.
    Once,
}

/// One call of the meta leader.
pub(super) struct MetaCall<'a> {
    connection: &'a Connection,
    effect: Effect,
}

/// One attempt, which returns the error in its response.
type Attempt<'a> = BoxFuture<'a, Result<Response<Option<pb::Error>>, Status>>;

impl Admin<'_> {
    pub(super) fn read_meta(&self) -> MetaCall<'_> {
        self.change_meta(Effect::None)
    }

    pub(super) fn change_meta(&self, effect: Effect) -> MetaCall<'_> {
        MetaCall { connection: self.connection, effect }
    }
}

impl MetaCall<'_> {
    /// Retries when the leader changes or is unavailable, as far as the [`Effect`] of the request permits it.
    async fn ask<'a>(
        self,
        attempt: &(dyn Fn(MetaClient) -> Attempt<'a> + Sync),
    ) -> Result<(), ClientError> {
        let Self { connection, effect } = self;
        let (mut attempts, mut open) = (connection.attempts(), OpenAttempt::default());
        loop {
            let mut is_sent = false;
            let call = |leader| {
                is_sent = true;
                attempt(leader)
            };
            let asked = connection.meta.ask(META_TIMEOUT.min(attempts.left()), call).await;
            let error = match asked {
                Ok(error) => match connection.meta.check(error) {
                    Ok(()) => return Ok(()),
                    Err(error) if matches!(error.code(), Code::NotLeader | Code::Unavailable) => {
                        error
                    }
                    Err(error) => return Err(open.error(error.into())),
                },
                // The certificate of this client does not suffice, or the client belongs to another cluster.
                Err(error) if matches!(error.code(), Code::Condition | Code::Incompatible) => {
                    return Err(open.error(error.into()));
                }
                Err(error) => {
                    if is_sent && effect != Effect::None {
                        open.record(&error.0.message);
                    }
                    error
                }
            };
            let is_unknown = open.exists();
            if (is_unknown && effect == Effect::Once) || !attempts.pause(Duration::ZERO).await {
                let kind =
                    if is_unknown { ErrorKind::Indeterminate } else { ErrorKind::Unreachable };
                return Err(connection.meta_error(kind, error));
            }
        }
    }
}

/// Gives [`MetaCall`] these methods of [`MetaClient`].
macro_rules! meta_calls {
    ($($method:ident($request:ty) -> $response:ty;)*) => {
        impl<'a> MetaCall<'a> {$(
            pub fn $method(self, request: $request) -> BoxFuture<'a, Result<$response, ClientError>> {
                Box::pin(async move {
                    // The response bypasses `ask`, so that all calls share its code.
                    let last = Mutex::new(<$response>::default());
                    let (request, slot) = (&request, &last);
                    self.ask(&move |mut leader| {
                        Box::pin(async move {
                            let mut response = leader.$method(Clone::clone(request)).await?.into_inner();
                            let error = response.error.take();
                            *slot.lock() = response;
                            Ok(Response::new(error))
                        })
                    })
                    .await?;
                    Ok(last.into_inner())
                })
            }
        )*}
    };
}

meta_calls! {
    activity_history(pb::ActivityHistoryRequest) -> pb::ActivityHistoryResponse;
    can_stop(pb::CanStopRequest) -> pb::CanStopResponse;
    cancel_operation(pb::CancelOperationRequest) -> pb::CancelOperationResponse;
    change_tables(pb::ChangeTablesRequest) -> pb::ChangeTablesResponse;
    change_user(pb::ChangeUserRequest) -> pb::ChangeUserResponse;
    diagnose(pb::DiagnoseRequest) -> pb::DiagnoseResponse;
    explain_range(pb::ExplainRangeRequest) -> pb::ExplainRangeResponse;
    finalize_upgrade(pb::FinalizeUpgradeRequest) -> pb::FinalizeUpgradeResponse;
    get_ranges(pb::GetRangesRequest) -> pb::GetRangesResponse;
    get_recovery(&'a MetaLink) -> pb::RecoveryState;
    get_settings(pb::GetSettingsRequest) -> pb::GetSettingsResponse;
    get_writable_tables(pb::GetWritableTablesRequest) -> pb::GetWritableTablesResponse;
    hot(pb::HotRequest) -> pb::HotResponse;
    list_nodes(pb::ListNodesRequest) -> pb::ListNodesResponse;
    list_operations(pb::ListOperationsRequest) -> pb::ListOperationsResponse;
    load_history(pb::LoadHistoryRequest) -> pb::LoadHistoryResponse;
    merge_ranges(pb::MergeRangesRequest) -> pb::MergeRangesResponse;
    move_range(pb::MoveRangeRequest) -> pb::MoveRangeResponse;
    set_intent(pb::SetIntentRequest) -> pb::SetIntentResponse;
    set_setting(pb::SetSettingRequest) -> pb::SetSettingResponse;
    status(pb::StatusRequest) -> pb::StatusResponse;
    upgrade_status(pb::UpgradeStatusRequest) -> pb::UpgradeStatusResponse;
}

/// Lets `meta_calls!` call a method of the leader's service for recoveries.
trait GetRecovery {
    async fn get_recovery(&mut self, link: &MetaLink) -> Result<Response<RecoveryState>, Status>;
}

impl GetRecovery for MetaClient {
    async fn get_recovery(&mut self, link: &MetaLink) -> Result<Response<RecoveryState>, Status> {
        let mut leader =
            link.recovery().ok_or_else(|| Status::unavailable("the leader has changed"))?;
        let response =
            leader.get_recovery(RecoveryName { cluster_id: link.cluster(), plan: 0 }).await;
        // A cluster of release 5 whose version is older than recoveries refuses the call.
        let is_older = response.as_ref().is_ok_and(|state| {
            state.get_ref().error.as_ref().is_some_and(|error| error.code() == Code::Condition)
        });
        if is_older { Ok(Response::new(RecoveryState::default())) } else { response }
    }
}
