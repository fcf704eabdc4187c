//! RPCs about the history: they protect the timestamps of long reads, and say where it begins.

use super::grpc::Service;
use crate::history::history_beginning;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_types::Timestamp;

impl Service {
    pub(crate) async fn hold_snapshot(
        &self,
        request: pb::HoldSnapshotRequest,
    ) -> Result<pb::HoldSnapshotResponse, WireError> {
        let protected = self.parts.safe_point.protect(request.id, Timestamp(request.at)).await?;
        let lifetime_ms = u64::try_from(protected.lifetime.as_millis()).unwrap_or(u64::MAX);
        Ok(pb::HoldSnapshotResponse { error: None, id: protected.id, lifetime_ms })
    }

    pub(crate) async fn get_history(&self) -> Result<pb::GetHistoryResponse, WireError> {
        let begins = history_beginning(&self.parts.meta, &self.parts.oracle).await?.get();
        Ok(pb::GetHistoryResponse { error: None, begins })
    }

    pub(crate) fn release_snapshot(
        &self,
        request: pb::ReleaseSnapshotRequest,
    ) -> Result<pb::ReleaseSnapshotResponse, WireError> {
        self.parts.meta.leading()?;
        self.parts.safe_point.release(request.id);
        Ok(pb::ReleaseSnapshotResponse::default())
    }
}
