//! A node that replies as the test scripts it.

use super::reply::{Received, Reply, other_cluster};
use super::state::State;
use isotherm_proto::internal::range_service_server::RangeService;
use isotherm_proto::internal::{self as pb, range_response};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

pub(super) struct Node {
    pub(super) id: u64,
    pub(super) state: Arc<State>,
}

/// Serves one stream until the script ends it.
async fn serve_stream(
    node: u64,
    state: Arc<State>,
    mut inbound: Streaming<pb::RangeRequests>,
    outbound: mpsc::Sender<Result<pb::RangeResponses, Status>>,
) {
    while let Ok(Some(message)) = inbound.message().await {
        let mut responses = Vec::new();
        let own = state.node_clusters[node as usize - 1].load(Ordering::SeqCst);
        for request in message.requests {
            if let Some(error) = other_cluster(own, message.cluster_id) {
                let body = Some(range_response::Body::Error(error));
                responses.push(pb::RangeResponse { id: request.id, body, ..Default::default() });
                continue;
            }
            let (range, version) = (request.range_id, request.version);
            let received = Received { node, range, version, body: request.body.unwrap() };
            let reply = {
                let mut all = state.received.lock().unwrap();
                all.push(received.clone());
                (state.script.lock().unwrap())(all.len() - 1, &received)
            };
            let body = match reply {
                Reply::Body(body) => body,
                Reply::Error(error) => range_response::Body::Error(error),
                Reply::Later(body) => {
                    tokio::spawn(respond_later(request.id, body, outbound.clone()));
                    continue;
                }
                Reply::Several(bodies) => {
                    responses.extend(bodies.into_iter().map(|body| pb::RangeResponse {
                        id: request.id,
                        body: Some(body),
                        ..Default::default()
                    }));
                    continue;
                }
                Reply::Silence => continue,
                Reply::HangUp => return,
            };
            responses.push(pb::RangeResponse {
                id: request.id,
                body: Some(body),
                ..Default::default()
            });
        }
        let _ = outbound.send(Ok(pb::RangeResponses { responses })).await;
    }
}

async fn respond_later(
    id: u64,
    body: oneshot::Receiver<range_response::Body>,
    outbound: mpsc::Sender<Result<pb::RangeResponses, Status>>,
) {
    let Ok(body) = body.await else { return };
    let responses = vec![pb::RangeResponse { id, body: Some(body), ..Default::default() }];
    let _ = outbound.send(Ok(pb::RangeResponses { responses })).await;
}

#[tonic::async_trait]
impl RangeService for Node {
    type StreamStream = ReceiverStream<Result<pb::RangeResponses, Status>>;
    type AggregateStream = ReceiverStream<Result<pb::AggregateResponse, Status>>;
    type CopyPieceStream = ReceiverStream<Result<pb::CopyPieceResponse, Status>>;
    type EarlyTimestampStream = ReceiverStream<Result<pb::RangeTimestampResponse, Status>>;

    async fn aggregate(
        &self,
        request: Request<pb::AggregateRequest>,
    ) -> Result<Response<Self::AggregateStream>, Status> {
        let request = request.into_inner();
        let number = {
            let mut all = self.state.aggregates.lock().unwrap();
            all.push((self.id, request.clone()));
            all.len() - 1
        };
        let mut script = self.state.aggregate_script.lock().unwrap();
        let script = script.as_mut().ok_or_else(|| Status::unimplemented("not scripted"))?;
        let messages = script(number, self.id, &request);
        let (outbound, responses) = mpsc::channel(messages.len().max(1));
        messages.into_iter().for_each(|m| outbound.try_send(Ok(m)).unwrap());
        if self.state.keep_aggregates_open.load(Ordering::SeqCst) {
            tokio::spawn(async move { outbound.closed().await });
        }
        Ok(Response::new(ReceiverStream::new(responses)))
    }

    async fn stream(
        &self,
        request: Request<Streaming<pb::RangeRequests>>,
    ) -> Result<Response<Self::StreamStream>, Status> {
        if self.state.is_starting.load(Ordering::SeqCst) {
            return Err(Status::unavailable("this node is starting"));
        }
        let (outbound, responses) = mpsc::channel(64);
        tokio::spawn(serve_stream(self.id, self.state.clone(), request.into_inner(), outbound));
        Ok(Response::new(ReceiverStream::new(responses)))
    }

    async fn open_session(
        &self,
        _: Request<pb::OpenSessionRequest>,
    ) -> Result<Response<pb::OpenSessionResponse>, Status> {
        let ts = self.state.tick();
        Ok(Response::new(pb::OpenSessionResponse { session_issuer: 7, session_number: 1, ts }))
    }

    async fn timestamp(
        &self,
        _: Request<pb::RangeTimestampRequest>,
    ) -> Result<Response<pb::RangeTimestampResponse>, Status> {
        if self.state.node_without_timestamps.load(Ordering::SeqCst) == self.id {
            self.state.unanswered_timestamps.fetch_add(1, Ordering::SeqCst);
            std::future::pending::<()>().await;
        }
        Ok(Response::new(pb::RangeTimestampResponse { ts: self.state.tick() }))
    }

    async fn early_timestamp(
        &self,
        _: Request<pb::RangeTimestampRequest>,
    ) -> Result<Response<Self::EarlyTimestampStream>, Status> {
        let is_confirmed = *self.state.confirms_early_timestamps.lock().unwrap();
        let is_confirmed = is_confirmed.ok_or_else(|| Status::unimplemented("an older node"))?;
        let (outbound, responses) = mpsc::channel(2);
        let response = pb::RangeTimestampResponse { ts: self.state.tick() };
        self.state.early_timestamp.store(response.ts, Ordering::SeqCst);
        (0..=u8::from(is_confirmed)).for_each(|_| outbound.try_send(Ok(response)).unwrap());
        Ok(Response::new(ReceiverStream::new(responses)))
    }

    async fn split_range(
        &self,
        _: Request<pb::SplitRangeRequest>,
    ) -> Result<Response<pb::SplitRangeResponse>, Status> {
        let next = self.state.splits.lock().unwrap().pop_front();
        next.unwrap_or_else(|| Err(self.state.next_failure())).map(Response::new)
    }

    async fn transfer_leader(
        &self,
        _: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        Err(self.state.next_failure())
    }

    async fn order_checksum(
        &self,
        _: Request<pb::OrderChecksumRequest>,
    ) -> Result<Response<pb::OrderChecksumResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn read_checksum(
        &self,
        _: Request<pb::ReadChecksumRequest>,
    ) -> Result<Response<pb::ReadChecksumResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn list_replicas(
        &self,
        _: Request<pb::ListReplicasRequest>,
    ) -> Result<Response<pb::ListReplicasResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn list_routes(
        &self,
        _: Request<pb::ListRoutesRequest>,
    ) -> Result<Response<pb::ListRoutesResponse>, Status> {
        let node = self.id as usize - 1;
        let ranges = self.state.routes.lock().unwrap()[node].clone();
        let cluster_id = self.state.node_clusters[node].load(Ordering::SeqCst);
        Ok(Response::new(pb::ListRoutesResponse { cluster_id, ranges, nodes: Vec::new() }))
    }

    async fn erase(
        &self,
        _: Request<pb::EraseRequest>,
    ) -> Result<Response<pb::EraseResponse>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn copy_piece(
        &self,
        _: Request<pb::CopyPieceRequest>,
    ) -> Result<Response<Self::CopyPieceStream>, Status> {
        Err(Status::unimplemented("not scripted"))
    }
}
