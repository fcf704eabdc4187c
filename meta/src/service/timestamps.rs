//! The RPC for timestamps, over a stream.

use super::addresses::cluster_named;
use super::error::invalid;
use super::grpc::Service;
use super::tables::SentTables;
use crate::member::Meta;
use crate::oracle::{COUNT_MAX, Oracle, OracleRefusal};
use crate::parts::Parts;
use crate::request_error::RequestError;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::{HighWater, NodeId, Timestamp};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

/// Maximum requests of one stream in flight.
const IN_FLIGHT_MAX: usize = 256;
/// Longer than the oracle waits for a quorum or a window.
const TIMEOUT: Duration = Duration::from_secs(4);

impl Service {
    /// Responds in the order of the requests. Each request is passed to the oracle as soon as it is read, so
    /// that several share a quorum round. Early responses wait for none of the others.
    pub(super) fn serve_timestamps(
        &self,
        requests: Streaming<pb::TimestampsRequest>,
    ) -> BoxStream<'static, Result<pb::TimestampsResponse, Status>> {
        let Parts { meta, oracle, high_water_check, .. } = self.parts.clone();
        let stop = self.stop.clone();
        let mut is_compared = false;
        let wants_tables = Arc::new(AtomicBool::new(false));
        let add_tables = with_tables(meta.clone(), wants_tables.clone());
        let (early, mut early_responses) = mpsc::channel(IN_FLIGHT_MAX);
        let serve = move |request: Result<pb::TimestampsRequest, Status>| match request {
            Err(status) => futures::future::ready(Err(status)).boxed(),
            Ok(request) => {
                wants_tables.store(request.wants_tables, Ordering::Relaxed);
                let cluster = cluster_named(request.cluster_id);
                let mut checked = meta.leading().and_then(|_| meta.check_cluster(cluster));
                // Once per stream: the state of a running member does not go back.
                if checked.is_ok() && !is_compared {
                    let marks = request.high_water.map(HighWater::from).unwrap_or_default();
                    checked = high_water_check.check_timestamps(NodeId(request.node_id), marks);
                    is_compared = checked.is_ok();
                }
                match checked {
                    Ok(()) => begin(&oracle, meta.clone(), request, &early),
                    Err(error) => refuse(request.id, error.into()),
                }
            }
        };
        let mut ordered = requests.map(serve).buffered(IN_FLIGHT_MAX).boxed();
        let responses = futures::stream::poll_fn(move |cx| match early_responses.poll_recv(cx) {
            Poll::Ready(Some(response)) => Poll::Ready(Some(Ok(response))),
            Poll::Ready(None) | Poll::Pending => ordered.poll_next_unpin(cx),
        });
        responses.map(add_tables).take_until(stop.cancelled_owned()).boxed()
    }
}

/// Adds the declared tables to the responses of one stream, as they leave.
fn with_tables(
    meta: Arc<Meta>,
    is_wanted: Arc<AtomicBool>,
) -> impl FnMut(Result<pb::TimestampsResponse, Status>) -> Result<pb::TimestampsResponse, Status> {
    let mut sent = SentTables::default();
    move |response| {
        let mut response = response?;
        // A member that refuses may lag behind.
        if response.error.is_none() && is_wanted.load(Ordering::Relaxed) {
            response.tables = sent.update(&meta.state());
        }
        Ok(response)
    }
}

type PendingResponse = BoxFuture<'static, Result<pb::TimestampsResponse, Status>>;

fn refuse(id: u64, error: WireError) -> PendingResponse {
    let error = Some(error.into());
    futures::future::ready(Ok(pb::TimestampsResponse { id, error, ..Default::default() })).boxed()
}

/// What others need to confirm, without this member, the timestamps that it has just issued in `term`.
fn issuer(meta: &Meta, term: u64) -> Option<pb::Issuer> {
    let other_voters = meta.group().other_voters(term)?.into_iter().map(NodeId::get).collect();
    let leadership = pb::MetaVote { generation: meta.generation(), term, member: meta.me().get() };
    Some(pb::Issuer { leadership: Some(leadership), other_voters })
}

/// Passes the request to the oracle at once; the future waits for the response.
fn begin(
    oracle: &Oracle,
    meta: Arc<Meta>,
    request: pb::TimestampsRequest,
    early: &mpsc::Sender<pb::TimestampsResponse>,
) -> PendingResponse {
    let pb::TimestampsRequest { id, count, node_id, accepts_lease, wants_early, .. } = request;
    if !(1..=COUNT_MAX).contains(&count) {
        let why = format!("{count} timestamps cannot be given at once, only 1 to {COUNT_MAX}");
        return refuse(id, invalid(why));
    }
    let response_with = move |first: Timestamp, is_early: bool| pb::TimestampsResponse {
        id,
        error: None,
        first: first.get(),
        count,
        is_early,
        tables: None,
        issuer: None,
    };
    let response = match accepts_lease.then(|| oracle.issue_by_lease(count)).flatten() {
        Some(first) => futures::future::ready(Ok(Ok(first))).left_future(),
        None if wants_early => {
            let (first, confirmed) = oracle.request_early(count);
            if let Some((term, first)) = first
                && meta.state().recoveries().refusal_of(NodeId(node_id)).is_none()
            {
                let issuer = issuer(&meta, term);
                // If the node reads too slowly, it gets only the regular response.
                let _ =
                    early.try_send(pb::TimestampsResponse { issuer, ..response_with(first, true) });
            }
            confirmed.right_future()
        }
        None => oracle.request(count).right_future(),
    };
    async move {
        let late = OracleRefusal::Unavailable("the oracle did not answer in time");
        let stopping = OracleRefusal::Unavailable("this meta member is stopping");
        let issued = match tokio::time::timeout(TIMEOUT, response).await {
            Ok(issued) => issued.unwrap_or(Err(stopping)),
            Err(_) => Err(late),
        };
        // Excluded nodes that wake from a pause have their old quorum, and would acknowledge writes with a timestamp. This is
        // checked last: before its window, a new leader may not have applied the exclusion.
        let exclusion = meta.state().recoveries().refusal_of(NodeId(node_id));
        if let Some(why) = exclusion {
            return refuse(id, WireError::new(Code::Unavailable, why)).await;
        }
        Ok(match issued {
            Ok(first) => response_with(first, false),
            Err(refusal) => {
                let error = WireError::from(RequestError::from(refusal));
                let error = Some(error.into());
                pb::TimestampsResponse { id, error, ..Default::default() }
            }
        })
    }
    .boxed()
}
