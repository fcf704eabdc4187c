//! Turns results into responses that contain errors.

use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use std::future::Future;
use std::time::Duration;
use tonic::{Response, Status};

/// Longer than the group itself waits for a quorum.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A response message that can contain an error.
pub(super) trait ErrorResponse: Default {
    /// Error code of a timeout: `Indeterminate` if the request may have changed something.
    const TIMEOUT_CODE: Code;
    fn from_error(error: pb::Error) -> Self;
}

macro_rules! responses {
    ($($response:ident: $timeout_code:ident),* $(,)?) => {$(
        impl ErrorResponse for pb::$response {
            const TIMEOUT_CODE: Code = Code::$timeout_code;
            fn from_error(error: pb::Error) -> Self {
                let mut response = Self::default();
                response.error = Some(error);
                response
            }
        }
    )*};
}

responses! {
    RegisterNodeResponse: Indeterminate,
    HeartbeatResponse: Unavailable,
    ReportDamageResponse: Unavailable,
    GetRangesResponse: Unavailable,
    ListMembersResponse: Unavailable,
    OrderMembersResponse: Indeterminate,
    TransferMetaLeaderResponse: Indeterminate,
    GetHealthResponse: Unavailable,
    ListNodesResponse: Unavailable,
    AllocateIdsResponse: Indeterminate,
    GetSettingsResponse: Unavailable,
    GetWritableTablesResponse: Unavailable,
    ChangeTablesResponse: Indeterminate,
    ChangeUserResponse: Indeterminate,
    SetSettingResponse: Indeterminate,
    StatusResponse: Unavailable,
    ActivityHistoryResponse: Unavailable,
    DiagnoseResponse: Unavailable,
    MoveRangeResponse: Indeterminate,
    MergeRangesResponse: Indeterminate,
    ListOperationsResponse: Unavailable,
    CancelOperationResponse: Indeterminate,
    HoldSnapshotResponse: Unavailable,
    GetHistoryResponse: Unavailable,
    ReleaseSnapshotResponse: Unavailable,
    ExplainRangeResponse: Unavailable,
    CanStopResponse: Unavailable,
    HotResponse: Unavailable,
    LoadHistoryResponse: Unavailable,
    SetIntentResponse: Indeterminate,
    UpgradeStatusResponse: Unavailable,
    FinalizeUpgradeResponse: Indeterminate,
}

/// Waits for `result`, at most for [`TIMEOUT`], and turns it into a response.
pub(super) async fn respond<R: ErrorResponse>(
    result: impl Future<Output = Result<R, WireError>>,
) -> Result<Response<R>, Status> {
    let late = || WireError::new(R::TIMEOUT_CODE, "the meta service did not answer in time");
    let result = tokio::time::timeout(TIMEOUT, result).await;
    let result = result.unwrap_or_else(|_| Err(late()));
    Ok(Response::new(result.unwrap_or_else(|error| R::from_error(error.into()))))
}
