//! One long-lived stream to a node; the operations of all callers share its messages.
//!
//! A request is sent only after the node has accepted the stream, and only if its caller still waits for
//! it. A request that was not put into a message before the link broke, or before its caller gave up, was
//! certainly not applied. The table of waiting requests records which requests were sent, so that the caller
//! and the stream always agree.

use crate::call_error::NoResponse;
use crate::caller_deadline;
use crate::local_node::LocalNode;
use crate::throttle::{Lag, NodeThrottle};
use foldhash::HashMap;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use isotherm_memory::ByteBudget;
use isotherm_net::Credentials;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{
    PartOutcomes, RangeRequest, RangeRequests, RangeResponse, RangeResponses, RequestTimes,
    range_request, range_response,
};
use isotherm_transport::{
    QueueError, QueueReceiver, QueueSender, Recipient, StreamingCall, connect_as,
    gather_with_pauses, queue,
};
use isotherm_types::limits;
use isotherm_types::{NodeId, Origin, Timestamp};
use parking_lot::Mutex;
use prost::Message;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// Most bytes of queued requests; callers beyond this limit wait before their request is queued.
const QUEUE_BYTES_MAX: usize = 32 << 20;
const SHARDS: usize = 8;
/// Most pauses before a message of a gateway. Its calls begin over several turns of the runtime: the task of each
/// connection reads them, and starts a task for each.
const GATEWAY_PAUSES_MAX: u32 = 4;

type Responses = BoxStream<'static, Result<RangeResponses, Status>>;

/// How a link reaches its node.
pub(crate) enum Via {
    /// A connection of a program.
    Socket(Credentials),
    /// A connection of a gateway to another node.
    GatewaySocket(Credentials),
    /// The node is in this process.
    Local(Arc<dyn LocalNode>),
}

/// The response to one request.
#[derive(Debug)]
pub(crate) struct Reply {
    pub body: range_response::Body,
    /// Where the time went on the node, if the request asked and the node measures it.
    pub times: Option<Box<RequestTimes>>,
    /// The timestamp of the entry of a step, if the node reports it.
    pub step_ts: Option<Timestamp>,
}

/// Takes the responses to a part that precede its last one. Each has an outcome, so the size of the part bounds them.
pub(crate) type EarlyOutcomes = mpsc::UnboundedSender<PartOutcomes>;

/// What the caller of a request wants beside its response.
#[derive(Default)]
pub(crate) struct Wanted {
    /// Whether the node is to say where the time went.
    pub times: bool,
    pub early: Option<EarlyOutcomes>,
}

struct Entry {
    response: oneshot::Sender<Result<Reply, NoResponse>>,
    early: Option<EarlyOutcomes>,
    is_sent: bool,
}

/// Requests that wait for their response, by id.
///
/// Invariant: a request is put into a message only while its entry is in the table, and `is_sent` is set at
/// the same time.
#[derive(Default)]
struct Waiting([Mutex<HashMap<u64, Entry>>; SHARDS]);

impl Waiting {
    fn shard(&self, id: u64) -> &Mutex<HashMap<u64, Entry>> {
        &self.0[(id % SHARDS as u64) as usize]
    }

    /// Marks request `id` as sent. Returns `false` if its caller no longer waits.
    fn mark_sent(&self, id: u64) -> bool {
        self.shard(id).lock().get_mut(&id).map(|entry| entry.is_sent = true).is_some()
    }

    /// Stops waiting for `id`. Returns whether the request was sent, or `None` if the response has just
    /// arrived.
    fn give_up(&self, id: u64) -> Option<bool> {
        self.shard(id).lock().remove(&id).map(|entry| entry.is_sent)
    }

    /// Passes `response` to its caller, if that still waits.
    fn deliver(&self, response: RangeResponse) {
        let RangeResponse { id, body, times, step_ts, .. } = response;
        match body {
            Some(range_response::Body::Outcomes(part)) if part.has_more => {
                let early = self.shard(id).lock().get(&id).and_then(|entry| entry.early.clone());
                if let Some(early) = early {
                    let _ = early.send(part);
                }
            }
            body => {
                let entry = self.shard(id).lock().remove(&id);
                if let (Some(entry), Some(body)) = (entry, body) {
                    let step_ts = (step_ts != 0).then_some(Timestamp(step_ts));
                    let _ = entry.response.send(Ok(Reply { body, times, step_ts }));
                }
            }
        }
    }

    fn fail_all(&self, why: &NoResponse) {
        let mut entries = Vec::new();
        for shard in &self.0 {
            entries.extend(shard.lock().drain());
        }
        // The callers retry in this order. The order of the hash tables differs between processes, also in a simulation.
        entries.sort_unstable_by_key(|(id, _)| *id);
        for (_, entry) in entries {
            let error = NoResponse { is_indeterminate: entry.is_sent, ..why.clone() };
            let _ = entry.response.send(Err(error));
        }
    }
}

/// A stream to one node.
pub(crate) struct NodeLink {
    pub address: String,
    pub throttle: Arc<NodeThrottle>,
    /// See [`crate::Client::dedicate_to_bulk_work`].
    pub for_bulk_work: bool,
    requests: QueueSender<RangeRequest>,
    waiting: Arc<Waiting>,
    next: Arc<AtomicU64>,
    is_down: Arc<AtomicBool>,
}

/// Removes the entry of a request when its caller is dropped.
struct RemoveOnDrop<'a>(&'a Waiting, u64);

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        self.0.shard(self.1).lock().remove(&self.1);
    }
}

impl NodeLink {
    /// Starts to connect to `node` of `cluster` at `address` (0: of any cluster).
    pub fn start(node: NodeId, address: String, cluster: u64, via: Via) -> Self {
        let (requests, queue) = queue(ByteBudget::new(QUEUE_BYTES_MAX));
        let (waiting, is_down) = (Arc::<Waiting>::default(), Arc::<AtomicBool>::default());
        let (to, table, down) = (address.clone(), waiting.clone(), is_down.clone());
        let (throttle, next) = (Arc::new(NodeThrottle::new()), Arc::new(AtomicU64::new(1)));
        let (of_node, ids, mut lag) = (throttle.clone(), next.clone(), Lag::default());
        let on_answer = move |id| {
            let now = std::time::Instant::now();
            of_node.note_lag(lag.note(id, ids.load(Ordering::Relaxed) - 1, now), now);
        };
        isotherm_task::spawn(async move {
            let why = run(node, &to, cluster, via, queue, &table, on_answer).await;
            // In this order: a request that is entered after `fail_all` sees `is_down`.
            down.store(true, Ordering::SeqCst);
            table.fail_all(&why);
        });
        Self { address, throttle, for_bulk_work: false, requests, waiting, next, is_down }
    }

    /// Whether the link is broken; it does not reconnect.
    pub fn is_down(&self) -> bool {
        self.is_down.load(Ordering::SeqCst)
    }

    /// Sends one request and waits for its response. `age` is the time since
    /// the first attempt. The error is indeterminate if the node may have received the request.
    pub async fn send(
        &self,
        range_id: u64,
        version: u64,
        timeout: Duration,
        age: Duration,
        Wanted { times: timed, early }: Wanted,
        body: range_request::Body,
    ) -> Result<Reply, NoResponse> {
        let deadline = Instant::now() + timeout;
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (response, mut received) = oneshot::channel();
        self.waiting.shard(id).lock().insert(id, Entry { response, early, is_sent: false });
        let _remove = RemoveOnDrop(&self.waiting, id);
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1);
        let request = {
            let Origin { user, connection } = caller_deadline::origin();
            let (user, body) = (user.as_deref().unwrap_or_default().to_owned(), Some(body));
            let age_ms = u32::try_from(age.as_millis()).unwrap_or(u32::MAX);
            RangeRequest {
                id,
                range_id,
                version,
                timeout_ms,
                body,
                timed,
                user,
                connection,
                age_ms,
                holds_keys: caller_deadline::holds_keys(),
                for_bulk_work: self.for_bulk_work,
            }
        };
        let down = || NoResponse::new("the connection is down").of(&self.address);
        let bytes = request.encoded_len();
        match self.requests.try_send(request, bytes) {
            Ok(()) => {}
            Err(QueueError::Full(request)) => {
                // Boxed: this is rare, and would enlarge the future of every request.
                match Box::pin(timeout_at(deadline, self.requests.send(request, bytes))).await {
                    Ok(queued) => queued.map_err(|_| down())?,
                    Err(_) => {
                        let why = NoResponse::new("too many operations wait for this node");
                        return Err(why.of(&self.address));
                    }
                }
            }
            Err(QueueError::Closed) => return Err(down()),
        }
        let why = if self.is_down() {
            // The entry may have been added after `fail_all`, which then did not see it.
            NoResponse::new("the connection broke").of(&self.address)
        } else {
            match timeout_at(deadline, &mut received).await {
                Ok(Ok(response)) => return response,
                Ok(Err(_)) => return Err(lost(NoResponse::new("the response is empty"))),
                Err(_) => NoResponse::timed_out(&self.address),
            }
        };
        match self.waiting.give_up(id) {
            Some(is_sent) => Err(NoResponse { is_indeterminate: is_sent, ..why }),
            // The response has arrived and is about to be sent to the channel.
            None => received.await.unwrap_or(Err(lost(why))),
        }
    }
}

/// The error of a request that the node may have received.
fn lost(why: NoResponse) -> NoResponse {
    NoResponse { is_indeterminate: true, ..why }
}

/// The queued requests as messages. The first message waits for `opened`.
fn messages(
    queue: QueueReceiver<RangeRequest>,
    waiting: Arc<Waiting>,
    cluster_id: u64,
    pauses_max: u32,
    opened: oneshot::Receiver<()>,
) -> impl Stream<Item = RangeRequests> {
    let gathered = gather_with_pauses(queue, pauses_max).filter_map(move |mut requests| {
        requests.retain(|request| waiting.mark_sent(request.id));
        std::future::ready((!requests.is_empty()).then_some(RangeRequests { requests, cluster_id }))
    });
    let gate = async move { opened.await.is_ok().then_some(gathered) };
    stream::once(gate).filter_map(std::future::ready).flatten()
}

/// Opens the stream of a link.
async fn open_stream(
    recipient: Recipient,
    address: &str,
    via: Via,
    requests: impl Stream<Item = RangeRequests> + Send + 'static,
) -> Result<Responses, NoResponse> {
    let refused = |status: Status| NoResponse::from(status).of(address);
    let credentials = match via {
        Via::Local(node) => return node.stream(requests.boxed()).map_err(refused),
        Via::Socket(credentials) | Via::GatewaySocket(credentials) => credentials,
    };
    let channel = connect_as(address, &credentials).await.map_err(NoResponse::from_source)?;
    let mut client = RangeServiceClient::new(StreamingCall::new(channel.to(recipient), requests))
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX);
    let responses = client.stream(stream::empty::<RangeRequests>()).await.map_err(refused)?;
    Ok(responses.into_inner().boxed())
}

/// Runs a link until it breaks; returns the reason. `on_answer` gets the highest id in each message that was not refused as busy.
async fn run(
    node: NodeId,
    address: &str,
    cluster: u64,
    via: Via,
    queue: QueueReceiver<RangeRequest>,
    waiting: &Arc<Waiting>,
    mut on_answer: impl FnMut(u64),
) -> NoResponse {
    let (open, opened) = oneshot::channel();
    let pauses_max = if matches!(via, Via::Socket(_)) { 1 } else { GATEWAY_PAUSES_MAX };
    let requests = messages(queue, waiting.clone(), cluster, pauses_max, opened);
    let mut responses =
        match open_stream(Recipient::node(cluster, node), address, via, requests).await {
            Ok(responses) => responses,
            Err(why) => return why,
        };
    let _ = open.send(());
    loop {
        match responses.next().await.transpose() {
            Ok(Some(message)) => {
                // A refusal by admission passes those that wait there.
                let served = message.responses.iter().filter(|response| {
                    !matches!(&response.body, Some(range_response::Body::Error(error)) if error.code() == Code::Busy)
                });
                on_answer(served.map(|response| response.id).max().unwrap_or(0));
                message.responses.into_iter().for_each(|response| waiting.deliver(response));
            }
            Ok(None) => return NoResponse::new("closed by the node").of(address),
            Err(status) => return NoResponse::from(status).of(address),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::future::join_all;
    use isotherm_proto::internal::{WriteBatch, WriteOp, write_op};
    use isotherm_transport::TransportError;
    use isotherm_types::limits::VALUE_BYTES_MAX;

    fn large_write() -> range_request::Body {
        let put = write_op::Kind::Put(vec![b'v'; VALUE_BYTES_MAX].into());
        let op = WriteOp { key: "k".into(), kind: Some(put) };
        range_request::Body::Write(WriteBatch { ops: vec![op], ..WriteBatch::default() })
    }

    #[tokio::test]
    async fn source_of_a_missing_response_is_the_error_of_the_connection() {
        // No server listens on this address: the port was just free.
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let free = listener.local_addr().unwrap();
        drop(listener);
        let link =
            NodeLink::start(NodeId(1), free.to_string(), 0, Via::Socket(Credentials::plain()));
        let error = link
            .send(1, 1, Duration::from_secs(10), Duration::ZERO, Wanted::default(), large_write())
            .await
            .unwrap_err();
        assert!(!error.is_indeterminate, "{error:?}");
        assert!(error.source.is_some_and(|source| source.is::<TransportError>()));
    }

    /// A node that fails when it has read a message, or before.
    struct Failing {
        reads: bool,
    }

    impl LocalNode for Failing {
        fn id(&self) -> NodeId {
            NodeId(1)
        }

        fn stream(&self, requests: BoxStream<'static, RangeRequests>) -> Result<Responses, Status> {
            if !self.reads {
                return Err(Status::unavailable("starting"));
            }
            Ok(requests.map(|_| Err(Status::unavailable("stopping"))).boxed())
        }
    }

    #[tokio::test]
    async fn local_write_is_indeterminate_only_if_the_node_has_read_it() {
        for reads in [false, true] {
            let link = NodeLink::start(
                NodeId(1),
                "own".to_owned(),
                0,
                Via::Local(Arc::new(Failing { reads })),
            );
            let sent = link
                .send(
                    1,
                    1,
                    Duration::from_secs(10),
                    Duration::ZERO,
                    Wanted::default(),
                    large_write(),
                )
                .await;
            assert_eq!(sent.unwrap_err().is_indeterminate, reads);
        }
    }

    #[tokio::test]
    async fn requests_of_a_broken_link_fail_in_the_order_of_their_ids() {
        let (waiting, mut callers) = (Waiting::default(), stream::FuturesUnordered::new());
        for id in 0..100 {
            let (response, failed) = oneshot::channel();
            waiting.shard(id).lock().insert(id, Entry { response, early: None, is_sent: false });
            callers.push(futures::FutureExt::map(failed, move |_| id));
        }
        assert_eq!(futures::FutureExt::now_or_never(callers.next()), None);
        waiting.fail_all(&NoResponse { why: String::new(), is_indeterminate: false, source: None });
        let woken: Vec<u64> = callers.collect().await;
        assert_eq!(woken, Vec::from_iter(0..100));
    }

    /// The node reads nothing: requests fill the queue, and further callers wait.
    #[tokio::test]
    async fn queue_of_a_node_is_bounded_in_bytes() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let link = NodeLink::start(
            NodeId(1),
            listener.local_addr().unwrap().to_string(),
            0,
            Via::Socket(Credentials::plain()),
        );
        // A request is queued as long as the queue is below its limit: the last one exceeds it.
        let fit = QUEUE_BYTES_MAX / (VALUE_BYTES_MAX + 256) + 1;
        let beyond = 5;
        let timeout = Duration::from_millis(500);
        let writes = (0..fit + beyond)
            .map(|_| link.send(1, 1, timeout, Duration::ZERO, Wanted::default(), large_write()));
        let errors: Vec<_> = join_all(writes).await.into_iter().map(Result::unwrap_err).collect();
        assert!(errors.iter().all(|e| !e.is_indeterminate), "nothing was sent: {errors:?}");
        let has = |error: &&NoResponse, text: &str| error.why.contains(text);
        let queued = errors.iter().filter(|e| has(e, "did not answer in time")).count();
        let refused = errors.iter().filter(|e| has(e, "too many operations wait")).count();
        assert_eq!((queued, refused), (fit, beyond), "{errors:?}");
    }
}
