//! Ends a watch whose changes a recovery may have dropped.
//!
//! A recovery gives new ids to the ranges that it replaces, and moves the beginning of the history before it creates them. So
//! the changes of a range that the watch has not met yet are returned only after a look at that beginning.

use crate::connection::Connection;
use crate::retry::Next;
use crate::{ClientError, ErrorKind};
use isotherm_proto::internal::GetHistoryRequest;
use isotherm_proto::internal::error::Code;
use isotherm_transport::MetaClient;
use isotherm_types::Timestamp;
use std::time::Duration;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails unless the cluster serves watches, and knows every change above `after`.
pub(super) async fn check_history(
    connection: &Connection,
    after: Timestamp,
) -> Result<(), ClientError> {
    let begins = beginning(connection).await?;
    if after >= begins {
        return Ok(());
    }
    let message = format!(
        "the history of the cluster begins only at timestamp {}, when it was founded or recovered: watch after that, or \
         begin again with a snapshot",
        begins.get()
    );
    Err(ClientError {
        safe_point: Some(begins),
        ..ClientError::new(ErrorKind::SnapshotTooOld, message)
    })
}

async fn beginning(connection: &Connection) -> Result<Timestamp, ClientError> {
    let mut attempts = connection.attempts();
    loop {
        let call =
            |mut leader: MetaClient| async move { leader.get_history(GetHistoryRequest {}).await };
        let response = connection.meta.ask(attempts.left().min(ATTEMPT_TIMEOUT), call).await;
        let error = match response
            .and_then(|found| connection.meta.check(found.error).map(|()| found.begins))
        {
            Ok(begins) => return Ok(Timestamp(begins)),
            Err(error)
                if matches!(error.code(), Code::Condition | Code::Invalid | Code::Incompatible) =>
            {
                return Err(error.into());
            }
            Err(error) => error,
        };
        if !attempts.again(Next::PAUSE).await {
            return Err(connection.meta_error(ErrorKind::Unavailable, error));
        }
    }
}
