//! Implements openraft's network: one replica's connection to another.

use super::ack_tracker::AckTracker;
use super::append_stream::{AppendStream, Peer};
use super::error::{malformed, network_error, rpc_error};
use super::lazy_requests::paced;
use super::method::Method;
use super::pacing::Pacing;
use super::snapshot::DynSnapshotSender;
use crate::entry_codec::{decode_message, encode_append, encode_message};
use crate::messages::{AppendEntriesResponse, VoteRequest};
use crate::metrics as names;
use crate::sender::{FrameHeader, PeerSender, SendError};
use crate::types::{
    AppendEntriesRequest, AppendResult, BoxedSnapshot, Command, RaftVoteRequest, RpcError,
    Snapshot, SnapshotResponse, StreamingError, TransferLeaderRequest, TransferLeaderResponse,
    TypeConfig, Vote, VoteResponse, open_conditions,
};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use isotherm_codec as codec;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::ReplicationClosed;
use openraft::network::{RPCOption, RaftNetworkV2};
use serde::de::DeserializeOwned;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Minimum timeout for sending and installing a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

/// How append requests are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Appends {
    /// Pipelined on a stream. Used for entries.
    Streamed,
    /// One call each. Used for heartbeats, which must not queue behind entries.
    Called,
}

/// One replica's connection to another of its group.
pub struct Network {
    pub(super) sender: Arc<dyn PeerSender>,
    pub(super) range: RangeId,
    pub(super) from: ReplicaId,
    pub(super) to: ReplicaId,
    pub(super) node: NodeId,
    pub(super) appends: Appends,
    pub(super) snapshots: Arc<dyn DynSnapshotSender>,
    pub(super) acks: Arc<AckTracker>,
    pub(super) is_urgent: fn(&Command) -> bool,
    pub(super) pacing: Arc<Pacing>,
    /// Cancelled when the instance has ended. openraft would wait for the last responses of a stream, and so keep the
    /// log and the store open for as long as a follower is silent.
    pub(super) ended: CancellationToken,
}

impl Network {
    fn header(&self, method: Method) -> FrameHeader {
        FrameHeader {
            range: self.range,
            from_replica: self.from,
            to_replica: self.to,
            method: method.number(),
        }
    }

    async fn call<R: DeserializeOwned + codec::Record<crate::entry_codec::RaftRecords>>(
        &self,
        method: Method,
        payload: Bytes,
        timeout: Duration,
    ) -> Result<R, RpcError> {
        let call = self.sender.call(self.node, self.header(method), payload, timeout);
        let response = call.await.map_err(rpc_error)?;
        decode_message(&response).map_err(|e| malformed(&e))
    }

    async fn append(
        &self,
        request: AppendEntriesRequest,
        option: &RPCOption,
    ) -> Result<AppendResult, RpcError> {
        // Only a stream can carry claims.
        if !open_conditions(&request.entries).is_empty() {
            return Err(rpc_error(SendError::Refused("an entry is provisional".into())));
        }
        let sent = self.acks.before_request(self.to, &request);
        let response: AppendEntriesResponse =
            self.call(Method::AppendEntries, encode_append(&request), option.hard_ttl()).await?;
        let result = response.outcome_of(&request).map_err(|e| malformed(&e))?;
        self.acks.after_response(self.to, &sent, &result);
        Ok(result.map_err(Into::into))
    }

    async fn request_vote(
        &self,
        method: Method,
        request: &VoteRequest,
        option: &RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        self.call(method, encode_message(request).into(), option.hard_ttl()).await
    }
}

impl RaftNetworkV2<TypeConfig> for Network {
    type SnapshotData = BoxedSnapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest,
        option: RPCOption,
    ) -> Result<AppendResult, RpcError> {
        self.append(request, &option).await
    }

    fn stream_append<'s, I>(
        &'s mut self,
        mut input: I,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult, RpcError>>, RpcError>>
    where
        I: Stream<Item = AppendEntriesRequest> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let responses: BoxStream<'s, _> = match self.appends {
                Appends::Streamed => {
                    let header = self.header(Method::AppendStream);
                    let peer = Peer {
                        sender: self.sender.clone(),
                        node: self.node,
                        header,
                        acks: self.acks.clone(),
                        is_urgent: self.is_urgent,
                        pacing: self.pacing.clone(),
                    };
                    let input = paced(input, self.pacing.clone(), self.node, self.is_urgent);
                    AppendStream::new(peer, input, &option)
                        .into_stream()
                        .map_ok(|result| result.map_err(Into::into))
                        .take_until(self.ended.cancelled())
                        .boxed()
                }
                Appends::Called => {
                    let network: &'s Self = self;
                    stream::once(async move {
                        let request = input.next().await?;
                        Some(network.append(request, &option).await)
                    })
                    .filter_map(|response| async move { response })
                    .boxed()
                }
            };
            Ok(responses)
        })
    }

    async fn vote(
        &mut self,
        request: RaftVoteRequest,
        option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        let request = VoteRequest::from(request);
        metrics::counter!(names::VOTE_REQUESTS).increment(u64::from(!request.leadership_transfer));
        self.request_vote(Method::Vote, &request, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: RaftVoteRequest,
        option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        self.request_vote(Method::PreVote, &request.into(), &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<BoxedSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse, StreamingError> {
        let header = self.header(Method::Snapshot);
        let send = async {
            let (chunks, extra_time) =
                self.snapshots.begin(self.node, header, vote, snapshot).await?;
            let timeout = option.hard_ttl().max(SNAPSHOT_TIMEOUT) + extra_time;
            let sent = self.sender.send_snapshot(self.node, header, chunks, timeout);
            sent.await.map_err(|e| StreamingError::from(rpc_error(e)))
        };
        let response = tokio::select! {
            response = send => response?,
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        codec::decode(&response).map_err(|e| network_error(&e))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse, RpcError> {
        self.call(Method::TransferLeader, encode_message(&request).into(), option.soft_ttl()).await
    }
}
