//! The range service: requests of routing clients and of operators to the leader of a range.

use super::aggregate::{self, AggregateSink};
use super::convert::{check_key, invalid, status};
use super::range_stream::{self, Served};
use super::ready::Ready;
use crate::message_budget::MessageBudget;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use isotherm_gateway::grpc::ResponseStream;
use isotherm_gateway::{Authorized, response_channel};
use isotherm_index::IndexStatus;
use isotherm_pacer::Class;
use isotherm_proto::internal::range_service_server::RangeService;
use isotherm_proto::internal::{self as pb};
use isotherm_query::{QueryError, ResultSink, UserShare};
use isotherm_rangestore::{EarlyTimestamp, RangeError};
use isotherm_transport::Principal;
use isotherm_types::limits::{ADMIN_TIMEOUT, LISTED_BYTES_MAX, SPLIT_KEYS_MAX};
use isotherm_types::{Key, NodeId, RangeId, SessionId};
use prost::Message;
use std::sync::{Arc, OnceLock};
use tonic::{Request, Response, Status, Streaming};

/// Most response messages that wait to be sent, and their bytes.
const RESPONSES_WAITING_MAX: usize = 64;
const RESPONSES_WAITING_BYTES: usize = 8 << 20;
/// Most partial aggregates that wait to be sent; reading stops at this limit.
const PARTIALS_WAITING_MAX: usize = 2;

/// Most reports of a copy that wait to be sent, and their bytes.
const REPORTS_WAITING_MAX: usize = 2;
const REPORTS_WAITING_BYTES: usize = 1 << 10;

/// The range service. Refuses every request until the store is open.
#[derive(Clone, Default)]
pub struct RangeRpc(pub Arc<OnceLock<Ready>>);

impl RangeRpc {
    pub(super) fn ready(&self) -> Result<&Ready, Status> {
        self.0.get().ok_or_else(|| Status::unavailable("this node is starting"))
    }

    /// Starts to serve the request stream of a client, which may be the one inside of this node.
    pub fn open_stream(
        &self,
        sender: Principal,
        is_local: bool,
        requests: BoxStream<'static, Result<pb::RangeRequests, Status>>,
    ) -> Result<ResponseStream<pb::RangeResponses>, Status> {
        let ready = self.ready()?;
        let limits = ready.stream_limits(RESPONSES_WAITING_MAX, RESPONSES_WAITING_BYTES);
        let (outbound, responses) = response_channel(limits);
        isotherm_task::spawn(range_stream::serve(
            Served::new(ready, sender, is_local),
            requests,
            outbound,
        ));
        Ok(responses)
    }
}

fn index_info(index: IndexStatus) -> pb::IndexInfo {
    pb::IndexInfo {
        definition: index.definition.to_string(),
        state: index.state.as_str().to_owned(),
        percent: index.percent.into(),
        rows: index.rows,
        bytes: index.bytes as u64,
    }
}

/// The first page of `replicas`, bounded in bytes.
fn first_replicas(replicas: impl Iterator<Item = pb::ReplicaInfo>) -> pb::ListReplicasResponse {
    let mut response = pb::ListReplicasResponse::default();
    let mut budget = MessageBudget::new(LISTED_BYTES_MAX);
    for replica in replicas {
        if !budget.take(replica.encoded_len()) {
            response.has_more = true;
            break;
        }
        response.replicas.push(replica);
    }
    response
}

#[tonic::async_trait]
impl RangeService for RangeRpc {
    type StreamStream = ResponseStream<pb::RangeResponses>;
    type AggregateStream = ResponseStream<pb::AggregateResponse>;
    type CopyPieceStream = ResponseStream<pb::CopyPieceResponse>;
    type EarlyTimestampStream = BoxStream<'static, Result<pb::RangeTimestampResponse, Status>>;

    async fn stream(
        &self,
        request: Request<Streaming<pb::RangeRequests>>,
    ) -> Result<Response<Self::StreamStream>, Status> {
        let sender = Principal::of(&request);
        self.open_stream(sender, false, Box::pin(request.into_inner())).map(Response::new)
    }

    async fn aggregate(
        &self,
        request: Request<pb::AggregateRequest>,
    ) -> Result<Response<Self::AggregateStream>, Status> {
        let (ready, sender) = (self.ready()?, Principal::of(&request));
        let mut request = request.into_inner();
        ready.check_cluster(request.cluster_id)?;
        let (tag, is_logged) = aggregate::take_tag(&mut request);
        let request =
            Authorized::new(request, &sender).map_err(|e| RangeError::Condition(e.to_string()));
        let (mut query, plan_memory) =
            aggregate::admit(request.map_err(status)?, &ready.queries).await.map_err(status)?;
        let running = ready.running.register(tag.into(), &sender, is_logged);
        let account = ready.store.pacer().account_of(Class::Queries, running.user());
        query.share = running.share().map(|(user, share)| UserShare { user, share });
        let limits = ready.stream_limits(PARTIALS_WAITING_MAX, ready.queries.unread_bytes_max());
        let (outbound, responses) = response_channel(limits);
        let (queries, sink) = (
            ready.queries.clone(),
            AggregateSink::new(outbound, &query, sender, ready.requests.clone()),
        );
        isotherm_task::spawn(async move {
            let stopped = tokio::select! {
                biased;
                error = running.stopped() => Some(RangeError::Condition(error.to_string())),
                () = account.scope(queries.run(query, &sink)) => None,
            };
            drop(running);
            match stopped {
                Some(error) => sink.fail(QueryError::Read(error)).await,
                None => sink.note_end(),
            }
            drop(plan_memory);
        });
        Ok(Response::new(responses))
    }

    async fn open_session(
        &self,
        request: Request<pb::OpenSessionRequest>,
    ) -> Result<Response<pb::OpenSessionResponse>, Status> {
        let ready = self.ready()?;
        ready.check_cluster(request.into_inner().cluster_id)?;
        // With the incarnation of an earlier start the session ids would not be unique.
        let unregistered =
            || Status::unavailable("this node is not registered at the meta service yet");
        let incarnation = *ready.registered.get().ok_or_else(unregistered)?;
        let ts = ready.timestamp().await?;
        let session = SessionId::new(ready.cluster, incarnation, rand::random());
        Ok(Response::new(pb::OpenSessionResponse {
            session_issuer: session.issuer,
            session_number: session.number,
            ts: ts.get(),
        }))
    }

    async fn timestamp(
        &self,
        request: Request<pb::RangeTimestampRequest>,
    ) -> Result<Response<pb::RangeTimestampResponse>, Status> {
        let ready = self.ready()?;
        ready.check_cluster(request.into_inner().cluster_id)?;
        let ts = ready.timestamp().await?;
        Ok(Response::new(pb::RangeTimestampResponse { ts: ts.get() }))
    }

    async fn early_timestamp(
        &self,
        request: Request<pb::RangeTimestampRequest>,
    ) -> Result<Response<Self::EarlyTimestampStream>, Status> {
        let ready = self.ready()?;
        ready.check_cluster(request.into_inner().cluster_id)?;
        let EarlyTimestamp { ts, confirmation, .. } = ready.early_timestamp().await?;
        let response = pb::RangeTimestampResponse { ts: ts.get() };
        // After a failed round the stream just ends, because an error could overtake the first message.
        let confirmed = stream::once(confirmation)
            .filter_map(move |confirmed| std::future::ready(confirmed.ok().map(|()| response)));
        Ok(Response::new(stream::iter([response]).chain(confirmed).map(Ok).boxed()))
    }

    async fn split_range(
        &self,
        request: Request<pb::SplitRangeRequest>,
    ) -> Result<Response<pb::SplitRangeResponse>, Status> {
        let ready = self.ready()?;
        let request = request.into_inner();
        let count = request.keys.len();
        check_split_keys(&request.keys).map_err(status)?;
        let epoch = request.epoch.ok_or_else(|| Status::invalid_argument("no epoch"))?.into();
        let first = ready.allocate(count as u32).await?;
        let children = (first..).take(count).map(RangeId).collect();
        let range = RangeId(request.range_id);
        let split = ready.store.admin().split(range, epoch, request.keys, children);
        let descriptors = match tokio::time::timeout(ADMIN_TIMEOUT, split).await {
            Ok(done) => done.map_err(status)?,
            Err(_) => return Err(status(RangeError::Indeterminate)),
        };
        let descriptors = descriptors.iter().map(Into::into).collect();
        Ok(Response::new(pb::SplitRangeResponse { descriptors }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        let request = request.into_inner();
        let store = &self.ready()?.store;
        let (range, to) = (RangeId(request.range_id), NodeId(request.to_node));
        let is_postponed = request.can_wait && store.admin().is_cold(range, to).await;
        if !is_postponed {
            store.admin().transfer_leader(range, to).await.map_err(status)?;
        }
        Ok(Response::new(pb::TransferLeaderResponse { is_postponed }))
    }

    async fn order_checksum(
        &self,
        request: Request<pb::OrderChecksumRequest>,
    ) -> Result<Response<pb::OrderChecksumResponse>, Status> {
        let store = &self.ready()?.store;
        let range = RangeId(request.into_inner().range_id);
        let ordered =
            tokio::time::timeout(ADMIN_TIMEOUT, store.admin().order_checksum(range)).await;
        let ordered = ordered.unwrap_or(Err(RangeError::Indeterminate));
        let (applied_index, descriptor) = ordered.map_err(status)?;
        let descriptor = Some((&descriptor).into());
        Ok(Response::new(pb::OrderChecksumResponse { applied_index, descriptor }))
    }

    async fn read_checksum(
        &self,
        request: Request<pb::ReadChecksumRequest>,
    ) -> Result<Response<pb::ReadChecksumResponse>, Status> {
        let request = request.into_inner();
        let store = &self.ready()?.store;
        let sum = store.admin().checksum_at(RangeId(request.range_id), request.applied_index);
        Ok(Response::new(pb::ReadChecksumResponse {
            checksum: sum.map(|s| s.hash),
            rows: sum.map_or(0, |s| s.rows),
        }))
    }

    async fn list_replicas(
        &self,
        request: Request<pb::ListReplicasRequest>,
    ) -> Result<Response<pb::ListReplicasResponse>, Status> {
        let pb::ListReplicasRequest { range_id: wanted, after } = request.into_inner();
        let mut replicas = self.ready()?.store.replicas();
        replicas.retain(|r| {
            let id = r.descriptor.id.get();
            (wanted == 0 || id == wanted) && id > after
        });
        replicas.sort_by_key(|r| r.descriptor.id);
        let store = &self.ready()?.store;
        let replicas = replicas.into_iter().map(|r| pb::ReplicaInfo {
            indexes: store.index_status(r.descriptor.id).into_iter().map(index_info).collect(),
            rows_counted: store.count_progress(r.descriptor.id),
            descriptor: Some((&r.descriptor).into()),
            replica_id: r.replica.get(),
            is_leader: r.is_leader,
            leader_replica: r.leader_replica.map_or(0, |id| id.get()),
            term: r.term,
            applied_index: r.applied_index,
            durable_index: r.durable_index,
            last_log_index: r.last_log_index,
            first_log_index: r.first_log_index,
        });
        Ok(Response::new(first_replicas(replicas)))
    }

    async fn list_routes(
        &self,
        request: Request<pb::ListRoutesRequest>,
    ) -> Result<Response<pb::ListRoutesResponse>, Status> {
        let (ready, sender) = (self.ready()?, Principal::of(&request));
        let request = request.into_inner();
        ready.check_cluster(request.cluster_id)?;
        Ok(Response::new(ready.routes(request, &sender)?))
    }

    async fn copy_piece(
        &self,
        request: Request<pb::CopyPieceRequest>,
    ) -> Result<Response<Self::CopyPieceStream>, Status> {
        let ready = self.ready()?;
        let request = request.into_inner();
        ready.check_cluster(request.cluster_id)?;
        let limits = ready.stream_limits(REPORTS_WAITING_MAX, REPORTS_WAITING_BYTES);
        let (outbound, responses) = response_channel(limits);
        ready.copies.start(request, outbound)?;
        Ok(Response::new(responses))
    }

    async fn erase(
        &self,
        request: Request<pb::EraseRequest>,
    ) -> Result<Response<pb::EraseResponse>, Status> {
        super::erase::step(self.ready()?, request.into_inner()).await.map(Response::new)
    }
}

fn check_split_keys(keys: &[Key]) -> Result<(), RangeError> {
    let count = keys.len();
    if !(1..=SPLIT_KEYS_MAX).contains(&count) {
        return Err(invalid(format!(
            "a split has {count} keys: 1 to {SPLIT_KEYS_MAX} are allowed"
        )));
    }
    keys.iter().try_for_each(check_key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_keys_are_limited_in_number_and_length() {
        let keys = |count: usize, bytes: usize| {
            let keys = vec![Key::from(vec![b'k'; bytes]); count];
            check_split_keys(&keys).map_err(|refused| refused.to_string())
        };
        let longest = isotherm_types::limits::KEY_BYTES_MAX;
        assert_eq!(keys(SPLIT_KEYS_MAX, longest), Ok(()));
        assert!(keys(SPLIT_KEYS_MAX + 1, 1).is_err_and(|why| why.contains("257 keys: 1 to 256")));
        assert!(keys(SPLIT_KEYS_MAX, longest + 1).is_err_and(|why| why.contains("limit is 4096")));
        assert!(keys(0, 1).is_err());
    }

    #[test]
    fn replica_list_is_cut_at_its_byte_limit() {
        let key = bytes::Bytes::from(vec![b'k'; isotherm_types::limits::KEY_BYTES_MAX]);
        let span = Some(pb::KeyRange { start: key.clone(), end: key });
        let descriptor = Some(pb::Descriptor { span, ..pb::Descriptor::default() });
        let replica = pb::ReplicaInfo { descriptor, ..pb::ReplicaInfo::default() };
        let fit = LISTED_BYTES_MAX / replica.encoded_len();
        let list = |count| first_replicas(std::iter::repeat_n(replica.clone(), count));
        assert_eq!((list(fit).replicas.len(), list(fit).has_more), (fit, false));
        assert_eq!((list(fit + 1).replicas.len(), list(fit + 1).has_more), (fit, true));
    }
}
