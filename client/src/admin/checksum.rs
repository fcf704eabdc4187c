//! Checksums by which the replicas of a range are compared.

use super::ranges::present;
use super::{Admin, META_TIMEOUT, in_turn};
use crate::ClientError;
use crate::call_error::CallError;
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_types::limits::ADMIN_RESPONSE_TIMEOUT;
use isotherm_types::{NodeId, RangeDescriptor, RangeId, ReplicaId};
use std::time::{Duration, Instant};

/// Interval at which a replica is asked for its checksum until it has applied the index.
const POLL: Duration = Duration::from_millis(50);

/// Checksum over the rows of one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaChecksum {
    /// Node of the replica.
    pub node: NodeId,
    /// Id of the replica.
    pub replica: ReplicaId,
    /// Applied index at which the checksum was computed.
    pub applied_index: u64,
    /// The checksum, or the reason why it is missing.
    pub checksum: Result<u64, String>,
    /// Number of rows in the checksum.
    pub rows: u64,
}

impl Admin<'_> {
    /// The checksums of all replicas of a range at the same applied index.
    pub async fn checksum(&self, range: RangeId) -> Result<Vec<ReplicaChecksum>, ClientError> {
        self.collect_checksums(range).await
    }

    fn collect_checksums(
        &self,
        range: RangeId,
    ) -> BoxFuture<'_, Result<Vec<ReplicaChecksum>, ClientError>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.connection.timeout();
            let (applied_index, descriptor) = self.order_checksum(range).await?;
            let sums = descriptor.replicas.iter().map(|replica| async move {
                let mut sum = ReplicaChecksum {
                    node: replica.node,
                    replica: replica.id,
                    applied_index,
                    checksum: Err("the replica has not applied the index yet".to_owned()),
                    rows: 0,
                };
                while Instant::now() < deadline {
                    let left = deadline.saturating_duration_since(Instant::now());
                    match self.read_checksum(replica.node, range, applied_index, left).await {
                        Ok(pb::ReadChecksumResponse { checksum: Some(hash), rows }) => {
                            (sum.checksum, sum.rows) = (Ok(hash), rows);
                            break;
                        }
                        Ok(_) => {}
                        Err(error) => sum.checksum = Err(error.message),
                    }
                    tokio::time::sleep(POLL).await;
                }
                sum
            });
            Ok(futures::future::join_all(sums).await)
        })
    }

    async fn order_checksum(&self, range: RangeId) -> Result<(u64, RangeDescriptor), ClientError> {
        let location = self.range(range).await?;
        let mut attempts = self.connection.attempts();
        let mut leader = location.leader;
        let mut turn = 0;
        loop {
            let node = leader.unwrap_or_else(|| {
                turn += 1;
                in_turn(&location.descriptor, turn)
            });
            let mut rpc = self.connection.rpc(node).await?;
            let request = pb::OrderChecksumRequest { range_id: range.get() };
            let limit = ADMIN_RESPONSE_TIMEOUT.min(attempts.left());
            let error = match tokio::time::timeout(limit, rpc.order_checksum(request)).await {
                Ok(Ok(response)) => {
                    let response = response.into_inner();
                    return Ok((response.applied_index, present(response.descriptor)?));
                }
                Ok(Err(status)) => {
                    let error = ClientError::from(self.node_error(node, status));
                    leader = error.leader;
                    error
                }
                Err(_) => self.timed_out(node).into(),
            };
            if !attempts.pause(Duration::from_millis(20)).await {
                return Err(error);
            }
        }
    }

    async fn read_checksum(
        &self,
        node: NodeId,
        range: RangeId,
        applied_index: u64,
        limit: Duration,
    ) -> Result<pb::ReadChecksumResponse, ClientError> {
        let mut rpc = self.connection.rpc(node).await?;
        let request = pb::ReadChecksumRequest { range_id: range.get(), applied_index };
        match tokio::time::timeout(META_TIMEOUT.min(limit), rpc.read_checksum(request)).await {
            Ok(response) => Ok(response.map_err(CallError::from)?.into_inner()),
            Err(_) => Err(self.timed_out(node).into()),
        }
    }
}
