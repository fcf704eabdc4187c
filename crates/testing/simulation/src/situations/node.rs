//! Requests to one node, for the range that the caller names: as from a client whose routes are older, or newer, than
//! those of others.

use crate::network::{HostId, address};
use crate::world::PORT;
use bytes::Bytes;
use futures::stream;
use isotherm_client::Write;
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{
    ListReplicasRequest, OpenSessionRequest, OpenSessionResponse, RangeRequest, RangeRequests,
    ReadPoint, ReplicaInfo, TransferLeaderRequest, WriteBatch, WriteOp, range_request,
    range_response,
};
use isotherm_transport::{Channel, channel};
use isotherm_types::{Key, NodeId, RangeDescriptor, RangeId, ReplicaId, Timestamp};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Time limit of a request. A rule that is broken may delay a write by a second.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Interval at which a situation looks whether a step is done.
pub const POLL: Duration = Duration::from_millis(20);

/// A node, and the connection to it.
pub struct Node {
    pub id: NodeId,
    pub host: HostId,
    pub channel: Channel,
}

/// The response to `request`, if it succeeds in time.
pub async fn succeeded<T, E>(request: impl Future<Output = Result<T, E>>) -> Option<T> {
    timeout(TIMEOUT, request).await.ok()?.ok()
}

impl Node {
    /// The node `id` on `host`. Connects with the first request.
    pub fn new(id: NodeId, host: HostId) -> anyhow::Result<Self> {
        Ok(Self { id, host, channel: channel(&address(host, PORT).to_string())? })
    }

    fn ranges(&self) -> RangeServiceClient<Channel> {
        RangeServiceClient::new(self.channel.clone())
    }

    /// Sends a request to the node as the leader of `range`. `None`: there is no response in time.
    pub async fn send(
        &self,
        range: &RangeDescriptor,
        body: range_request::Body,
    ) -> Option<range_response::Body> {
        let request = RangeRequest {
            id: 1,
            range_id: range.id.get(),
            version: range.epoch.version,
            timeout_ms: TIMEOUT.as_millis() as u32,
            body: Some(body),
            ..RangeRequest::default()
        };
        let requests = RangeRequests { requests: vec![request], cluster_id: 0 };
        let mut ranges = self.ranges();
        let opened = succeeded(ranges.stream(stream::iter([requests]))).await?;
        let mut responses = opened.into_inner();
        let mut message = succeeded(responses.message()).await??;
        message.responses.pop()?.body
    }

    /// The value of `key`, now or at the time `at`, if the node serves the read as the leader of `range`.
    pub async fn read(
        &self,
        range: &RangeDescriptor,
        key: &Key,
        at: Option<Timestamp>,
    ) -> Option<Bytes> {
        let at = at.map(Timestamp::get);
        let read = ReadPoint { key: key.clone(), at, ..ReadPoint::default() };
        match self.send(range, range_request::Body::Read(read)).await? {
            range_response::Body::Read(row) => Some(row.value),
            _ => None,
        }
    }

    /// Opens a session, for which the node requests a confirmed timestamp.
    pub async fn open_session(&self) -> Option<OpenSessionResponse> {
        let mut ranges = self.ranges();
        let opened = succeeded(ranges.open_session(OpenSessionRequest { cluster_id: 0 })).await?;
        Some(opened.into_inner())
    }

    /// Sets `key` to `value`. Returns whether the node acknowledges that, as the leader of `range`.
    pub async fn put(&self, range: &RangeDescriptor, key: &Key, value: &'static str) -> bool {
        let Some(session) = self.open_session().await else { return false };
        let batch = WriteBatch {
            session_issuer: session.session_issuer,
            session_number: session.session_number,
            seq: 1,
            lowest_outstanding_seq: 1,
            issued_at: session.ts,
            ops: vec![WriteOp::from(&Write::put(key.clone(), value))],
            txn: 0,
            bulk: false,
            mark: None,
        };
        let response = self.send(range, range_request::Body::Write(batch)).await;
        matches!(response, Some(range_response::Body::Write(_)))
    }

    /// The replica of `range` on the node; of all ranges for id 0.
    async fn replicas(&self, range: RangeId) -> Vec<ReplicaInfo> {
        let request = ListReplicasRequest { range_id: range.get(), after: 0 };
        let listed = succeeded(self.ranges().list_replicas(request)).await;
        listed.map_or_else(Vec::new, |listed| listed.into_inner().replicas)
    }

    /// The replica of `range` that is in service on the node, and the range as it knows it.
    pub async fn replica(&self, range: RangeId) -> Option<(ReplicaId, RangeDescriptor)> {
        let replica = self.replicas(range).await.pop()?;
        Some((ReplicaId(replica.replica_id), replica.descriptor?.try_into().ok()?))
    }

    /// Waits until the descriptor that the node has of `range`, if it has any, `is_reached`.
    pub async fn wait_for(
        &self,
        range: RangeId,
        is_reached: impl Fn(Option<RangeDescriptor>) -> bool,
    ) {
        while !is_reached(self.replica(range).await.map(|(_, descriptor)| descriptor)) {
            sleep(POLL).await;
        }
    }

    /// Index of the last entry in the node's log of `range`.
    pub async fn last_entry(&self, range: RangeId) -> u64 {
        self.replicas(range).await.first().map_or(0, |replica| replica.last_log_index)
    }

    /// The range of `key`, and the term, if the node leads it or does not know of its successor.
    pub async fn leads(&self, key: &Key) -> Option<(u64, RangeDescriptor)> {
        let replicas = self.replicas(RangeId(0)).await.into_iter();
        let mut led = replicas.filter(|replica| replica.is_leader).filter_map(|replica| {
            Some((replica.term, RangeDescriptor::try_from(replica.descriptor?).ok()?))
        });
        led.find(|(_, range)| range.span.contains(key))
    }

    /// Has the node transfer the leadership of `range` to another one. Fails if that is not possible yet.
    pub async fn transfer(&self, range: RangeId, to: &Self) {
        let request =
            TransferLeaderRequest { range_id: range.get(), to_node: to.id.get(), can_wait: false };
        let _ = succeeded(self.ranges().transfer_leader(request)).await;
    }
}
