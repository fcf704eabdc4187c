//! Attempts of a change whose outcome is unknown. No later error shows that they changed nothing.

use super::Admin;
use crate::call_error::{CallError, NoResponse};
use crate::{ClientError, ErrorKind};
use isotherm_types::NodeId;
use isotherm_types::limits::ADMIN_RESPONSE_TIMEOUT;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Response, Status};

/// Why the outcome of an attempt is unknown, if a call has made such an attempt.
#[derive(Debug, Default)]
pub(super) struct OpenAttempt(Option<String>);

impl OpenAttempt {
    pub fn record(&mut self, why: &str) {
        self.0 = Some(why.to_owned());
    }

    pub fn exists(&self) -> bool {
        self.0.is_some()
    }

    /// The error of the whole call, which has ended with `last`.
    pub fn error(&self, last: ClientError) -> ClientError {
        match &self.0 {
            Some(why) if last.is_definite() => ClientError {
                kind: ErrorKind::Indeterminate,
                message: format!("{last}; an earlier attempt may have succeeded: {why}"),
                source: Some(Arc::new(last.clone())),
                ..last
            },
            _ => last,
        }
    }
}

impl Admin<'_> {
    /// Waits for the response of `node` to a change. The error is indeterminate if the request may have arrived and
    /// there is no response.
    pub(super) async fn response_to_change<T>(
        &self,
        node: NodeId,
        limit: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, CallError> {
        let lost = |error: NoResponse| NoResponse { is_indeterminate: true, ..error };
        match tokio::time::timeout(ADMIN_RESPONSE_TIMEOUT.min(limit), call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => {
                let may_be_sent = !is_connect_error(&status);
                Err(match self.node_error(node, status) {
                    CallError::NoResponse(error) if may_be_sent => lost(error).into(),
                    error => error,
                })
            }
            Err(_) => Err(lost(self.timed_out(node)).into()),
        }
    }
}

fn is_connect_error(error: &(dyn Error + 'static)) -> bool {
    error.is::<tonic::ConnectError>() || error.source().is_some_and(is_connect_error)
}
