//! What backups need to know of recoveries of ranges.

use super::Admin;
use crate::ClientError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{RecoveryName, RecoveryState};
use isotherm_transport::{MetaClient, MetaLink};
use tonic::{Response, Status};

impl Admin<'_> {
    /// Whether the possible loss of a recovery is still unacknowledged; `None` if no range was ever recovered. For backups; not
    /// a stable API.
    #[doc(hidden)]
    pub async fn has_open_loss(&self) -> Result<Option<bool>, ClientError> {
        let state = ask_meta!(self, get_recovery, &*self.connection.meta)?;
        Ok((state.plan != 0).then_some(state.has_loss))
    }
}

/// Lets `ask_meta!` call a method of the leader's service for recoveries.
trait GetRecovery {
    async fn get_recovery(&mut self, link: &MetaLink) -> Result<Response<RecoveryState>, Status>;
}

impl GetRecovery for MetaClient {
    async fn get_recovery(&mut self, link: &MetaLink) -> Result<Response<RecoveryState>, Status> {
        let mut leader =
            link.recovery().ok_or_else(|| Status::unavailable("the leader has changed"))?;
        let response =
            leader.get_recovery(RecoveryName { cluster_id: link.cluster(), plan: 0 }).await;
        // Older software and older cluster versions have no recoveries.
        let is_older = match &response {
            Ok(state) => {
                state.get_ref().error.as_ref().is_some_and(|error| error.code() == Code::Condition)
            }
            Err(status) => crate::request::is_unknown_method(status),
        };
        if is_older { Ok(Response::new(RecoveryState::default())) } else { response }
    }
}
