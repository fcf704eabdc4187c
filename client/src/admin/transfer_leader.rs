//! Transfers of the leadership of a range.

use super::open_attempt::OpenAttempt;
use super::{Admin, in_turn};
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::{NodeId, RangeId};
use std::time::Duration;

impl Admin<'_> {
    /// Transfers the leadership of a range to its replica on `to`. After an attempt without a response, every error is
    /// [`ErrorKind::Indeterminate`].
    pub async fn transfer_leader(&self, range: RangeId, to: NodeId) -> Result<(), ClientError> {
        self.transfer_with_retries(range, to).await
    }

    fn transfer_with_retries(
        &self,
        range: RangeId,
        to: NodeId,
    ) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let location = self.range(range).await?;
            if location.descriptor.replica_on(to).is_none() {
                let message = format!("{range} has no replica on {to}");
                return Err(ClientError::new(ErrorKind::Condition, message));
            }
            let mut attempts = self.connection.attempts();
            let mut leader = location.leader;
            let mut turn = 0;
            let mut open = OpenAttempt::default();
            loop {
                let node = leader.unwrap_or_else(|| {
                    turn += 1;
                    in_turn(&location.descriptor, turn)
                });
                let mut rpc = self.connection.rpc(node).await.map_err(|error| open.error(error))?;
                let request = pb::TransferLeaderRequest {
                    range_id: range.get(),
                    to_node: to.get(),
                    can_wait: false,
                };
                let call = rpc.transfer_leader(request);
                let Err(error) = self.response_to_change(node, attempts.left(), call).await else {
                    return Ok(());
                };
                let code = error.code();
                let error = ClientError::from(error);
                match code {
                    Code::NotLeader if error.leader == Some(to) => return Ok(()),
                    Code::NotLeader => leader = error.leader,
                    Code::Unavailable | Code::RangeNotFound => leader = None,
                    Code::Indeterminate => {
                        open.record(&error.message);
                        leader = None;
                    }
                    _ => return Err(open.error(error)),
                }
                if !attempts.pause(Duration::from_millis(20)).await {
                    return Err(open.error(error));
                }
            }
        })
    }
}
