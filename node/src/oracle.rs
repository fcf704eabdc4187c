//! Timestamps from the timestamp oracle of the meta leader.
//!
//! One task batches the waiting callers into one request; several requests are in flight. A caller
//! joins only a request that is not yet sent, and no timestamp is prefetched: the oracle issues it
//! between the start and the end of the caller's operation. A broken stream fails the requests in
//! flight, which is safe: no write was proposed under a timestamp that never arrived. If the meta service
//! changes its leader, their callers join a request to the new one instead (ADR 0048).
//!
//! A caller can ask for its timestamp ahead of the quorum round. Its request then gets two responses, and stays in flight until
//! the second one.
//!
//! The oracle is marked as down when it cannot be reached or does not respond in time. Callers are then
//! refused at once instead of queueing, until a probe request of this task succeeds. During the first seconds the
//! store holds writes before they become callers (`Store::hold`).

use crate::expiry_notice::ExpiryNotice;
use crate::high_water::HighWaterRecord;
use crate::meta_votes::MetaVotes;
use crate::metrics as names;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_gateway::Declarations;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{TimestampsRequest, TimestampsResponse};
use isotherm_rangestore::{EarlyTimestamp, OracleError, TimestampSource};
use isotherm_schema::Tables;
use isotherm_storage::Identity;
use isotherm_transport::{DOUBTFUL_CLOCK, MetaLink};
use isotherm_types::{NodeId, Timestamp, fault};
use parking_lot::Mutex;
use prost::Message;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;

/// Requests that are sent without a pause. While these are in flight, callers gather to share the next one.
const PROMPT_REQUESTS: usize = 4;
/// Least time before each further request. On a slow link a caller thus waits this long at most, and not for an earlier response.
const REQUEST_INTERVAL: Duration = Duration::from_millis(1);
/// Most requests in flight.
const IN_FLIGHT_MAX: usize = 128;
/// Most callers that share a request.
const SHARE_MAX: usize = 4096;
/// Most callers that wait for a request; more are refused.
const WAITING_MAX: usize = 16 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The oracle is marked as down when connecting takes longer.
const DOWN_AFTER: Duration = Duration::from_millis(500);
/// The stream is closed when a response takes longer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The members are asked for a new leader when a response takes twice as long as the last one, and at least this long.
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// An outage that lasts longer is not taken for an election of the meta service.
const ELECTION_MAX: Duration = Duration::from_secs(2);

/// An early timestamp, and its encoded issuer.
type Early = (Timestamp, Option<Bytes>);

struct Caller {
    accepts_lease: bool,
    /// Gets the timestamp ahead of `response`, if the oracle sends it early.
    early: Option<oneshot::Sender<Early>>,
    response: oneshot::Sender<Result<Timestamp, OracleError>>,
}

/// The source of timestamps for the replicas of the node.
#[derive(Clone)]
pub struct OracleStream {
    meta: Arc<MetaLink>,
    waiting: mpsc::Sender<Caller>,
    votes: Arc<MetaVotes>,
    notice: Arc<ExpiryNotice>,
    is_down: Arc<AtomicBool>,
    /// When the last outage began.
    down_since: Arc<Mutex<Instant>>,
    declarations: Declarations,
}

impl OracleStream {
    /// Starts the task, which requests timestamps until `stop`. `is_up`: whether the meta
    /// service has just responded to another request.
    pub fn start(
        meta: Arc<MetaLink>,
        identity: Identity,
        high_water: HighWaterRecord,
        declarations: Declarations,
        is_up: bool,
        stop: CancellationToken,
    ) -> Self {
        let (waiting, callers) = mpsc::channel(WAITING_MAX);
        let is_down = Arc::new(AtomicBool::new(!is_up));
        let down_since = Arc::new(Mutex::new(Instant::now()));
        let notice = ExpiryNotice::new(meta.clone());
        let task = Task {
            meta: meta.clone(),
            identity,
            high_water,
            callers,
            unanswered: Vec::new(),
            patience: PATIENCE_MIN,
            refused_since: None,
            notice: notice.clone(),
            is_down: is_down.clone(),
            down_since: down_since.clone(),
            declarations: declarations.clone(),
        };
        let until = stop.clone();
        let run = async move { until.run_until_cancelled(task.run()).await };
        isotherm_task::spawn(isotherm_task::until("timestamps", stop, run));
        let votes = Arc::new(MetaVotes::new(meta.clone()));
        Self { meta, waiting, votes, notice, is_down, down_since, declarations }
    }

    fn request(
        &self,
        accepts_lease: bool,
        early: Option<oneshot::Sender<Early>>,
    ) -> BoxFuture<'static, Result<Timestamp, OracleError>> {
        if self.is_down() {
            let why =
                if self.meta.waits_for_clock() { DOUBTFUL_CLOCK } else { "it does not respond" };
            return Box::pin(async move { Err(OracleError(why.to_owned())) });
        }
        let (caller, response) = oneshot::channel();
        let sent = self.waiting.try_send(Caller { accepts_lease, early, response: caller });
        Box::pin(async move {
            sent.map_err(|_| OracleError("too many operations wait for timestamps".to_owned()))?;
            response.await.unwrap_or_else(|_| Err(OracleError("stopping".to_owned())))
        })
    }
}

impl TimestampSource for OracleStream {
    fn timestamp(&self) -> BoxFuture<'static, Result<Timestamp, OracleError>> {
        self.request(false, None)
    }

    fn leased_timestamp(&self) -> BoxFuture<'static, Result<Timestamp, OracleError>> {
        self.request(true, None)
    }

    fn early_timestamp(&self) -> BoxFuture<'static, Result<EarlyTimestamp, OracleError>> {
        let (early, issued) = oneshot::channel();
        let confirmed = self.request(false, Some(early));
        Box::pin(async move {
            match issued.await {
                Ok((ts, issuer)) => {
                    let confirmation = confirmed.map(|confirmed| confirmed.map(drop)).boxed();
                    Ok(EarlyTimestamp { ts, issuer, confirmation })
                }
                // The request has ended without an early response.
                Err(_) => confirmed.await.map(EarlyTimestamp::confirmed),
            }
        })
    }

    fn enforced_tables(&self) -> Option<Arc<Tables>> {
        self.declarations.enforced()
    }

    fn confirm_issuer(&self, issuer: &[u8]) -> BoxFuture<'static, ()> {
        self.votes.confirm(issuer)
    }

    fn announce_expiry(&self) -> Option<BoxFuture<'static, Result<(), String>>> {
        self.notice.pending()
    }

    fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Acquire)
    }

    fn may_be_electing(&self) -> bool {
        self.is_down() && self.down_since.lock().elapsed() < ELECTION_MAX
    }
}

struct Task {
    meta: Arc<MetaLink>,
    identity: Identity,
    high_water: HighWaterRecord,
    callers: mpsc::Receiver<Caller>,
    /// The callers that a former leader has not served. They came before all that are in `callers`.
    unanswered: Vec<Caller>,
    /// See [`PATIENCE_MIN`].
    patience: Duration,
    /// The first of the refusals that a handover has caused since the last other response.
    refused_since: Option<Instant>,
    notice: Arc<ExpiryNotice>,
    is_down: Arc<AtomicBool>,
    down_since: Arc<Mutex<Instant>>,
    declarations: Declarations,
}

struct Stream {
    requests: mpsc::Sender<TimestampsRequest>,
    responses: Streaming<TimestampsResponse>,
    /// The member has at least this generation.
    generation: u64,
    member: Option<NodeId>,
}

/// Why a stream has ended.
enum End {
    /// The link has learned who leads, and the callers are kept for a stream to that member.
    Replaced,
    Broken(String),
}

struct Request {
    id: u64,
    sent: Instant,
    callers: Vec<Caller>,
    /// Whether callers may be using timestamps of an early response.
    was_early: bool,
}

impl Request {
    fn new(id: u64, callers: Vec<Caller>) -> Self {
        Self { id, sent: Instant::now(), callers, was_early: false }
    }
}

impl Task {
    async fn run(mut self) {
        loop {
            let connecting = connect(self.meta.clone());
            tokio::pin!(connecting);
            let connected = match tokio::time::timeout(DOWN_AFTER, &mut connecting).await {
                Ok(connected) => connected,
                Err(_) => {
                    self.mark_down("no response in time");
                    connecting.await
                }
            };
            match connected {
                Ok(stream) => {
                    let End::Broken(error) = self.serve(stream).await else {
                        self.notice.forget();
                        continue;
                    };
                    tracing::debug!(error, "timestamp stream ended");
                    self.notice.forget();
                    self.meta.forget_leader();
                    if self.is_down.load(Ordering::Acquire) {
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
                Err(error) => {
                    self.mark_down(&error);
                    self.meta.forget_leader();
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Marks the oracle as down and refuses all waiting callers.
    fn mark_down(&mut self, why: &str) {
        if !self.is_down.load(Ordering::Acquire) {
            *self.down_since.lock() = Instant::now();
            self.is_down.store(true, Ordering::Release);
            tracing::warn!(why, "timestamp oracle unavailable: writes are refused");
        }
        let queued = std::iter::from_fn(|| self.callers.try_recv().ok());
        for caller in self.unanswered.drain(..).chain(queued) {
            let _ = caller.response.send(Err(OracleError(why.to_owned())));
        }
    }

    /// Requests timestamps over one stream until it ends.
    async fn serve(&mut self, stream: Stream) -> End {
        let Stream { requests, mut responses, generation, member } = stream;
        let (meta, newest) = (self.meta.clone(), self.meta.generation());
        let mut in_flight: VecDeque<Request> = VecDeque::new();
        let mut next = 1;
        let mut request = TimestampsRequest {
            cluster_id: self.identity.cluster.get(),
            node_id: self.identity.node.get(),
            high_water: Some(self.high_water.get().into()),
            wants_tables: true,
            ..TimestampsRequest::default()
        };
        if self.is_down.load(Ordering::Acquire) {
            // A probe without callers: they are refused until it succeeds.
            in_flight.push_back(Request::new(next, Vec::new()));
            let probe = TimestampsRequest { id: next, count: 1, ..request };
            if requests.send(probe).await.is_err() {
                return End::Broken("closed by the meta service".to_owned());
            }
            next += 1;
        }
        let error = loop {
            let late = until_late(&meta, member, in_flight.front().map(|r| r.sent), self.patience);
            // A leader that is late gets few requests: each would interrupt the search for its successor.
            let is_late = in_flight.front().is_some_and(|r| r.sent.elapsed() >= self.patience);
            let may_send = in_flight.len() < if is_late { PROMPT_REQUESTS } else { IN_FLIGHT_MAX };
            let pause_until = in_flight
                .back()
                .map(|last| last.sent + REQUEST_INTERVAL)
                .filter(|until| in_flight.len() >= PROMPT_REQUESTS && *until > Instant::now());
            let mut callers = Vec::new();
            let gathered = async {
                if let Some(until) = pause_until {
                    tokio::time::sleep_until(until.into()).await;
                }
                next_callers(&mut self.unanswered, &mut self.callers, &mut callers).await
            };
            tokio::select! {
                biased;
                response = responses.message() => match response {
                    Ok(Some(mut response)) => {
                        // In this order: a recovery either learns of these timestamps, or they are not used.
                        let end = response.first.saturating_add(u64::from(response.count));
                        self.high_water.note_received(Timestamp(end));
                        if let Err(error) = newest.admit(generation) {
                            break error;
                        }
                        let declared = response.tables.take().map(|own| (own.settings.into_iter().collect(), own.are_enforced));
                        self.declarations.learn_with_timestamps(declared, Timestamp(end.saturating_sub(1)));
                        if self.follow_handover(&response).await {
                            return self.carry_over(in_flight);
                        }
                        if response.is_early {
                            deliver_early(&response, &mut in_flight);
                        } else if let Err(error) = self.deliver(response, &mut in_flight) {
                            break error;
                        }
                        request.high_water = None;
                    }
                    Ok(None) => break "closed by the meta service".to_owned(),
                    Err(status) => break status.message().to_owned(),
                },
                n = gathered, if may_send => {
                    if n == 0 {
                        break "stopping".to_owned();
                    }
                    // One message of a client often contains writes to several ranges.
                    if n < SHARE_MAX {
                        isotherm_task::pause().await;
                        self.callers.recv_many(&mut callers, SHARE_MAX - n).now_or_never();
                    }
                    callers.retain(|caller| !caller.response.is_closed());
                    if callers.is_empty() {
                        continue;
                    }
                    let count = callers.len() as u32;
                    request.accepts_lease = callers.iter().all(|caller| caller.accepts_lease);
                    request.wants_early = callers.iter().any(|caller| caller.early.is_some());
                    metrics::counter!(names::TIMESTAMP_REQUESTS).increment(1);
                    metrics::counter!(names::TIMESTAMPS).increment(u64::from(count));
                    in_flight.push_back(Request::new(next, callers));
                    if requests.send(TimestampsRequest { id: next, count, ..request }).await.is_err() {
                        break "closed by the meta service".to_owned();
                    }
                    next += 1;
                }
                has_successor = late => {
                    if has_successor {
                        return self.carry_over(in_flight);
                    }
                    self.mark_down("no response in time");
                    break "no response in time".to_owned();
                }
            }
        };
        for caller in in_flight.into_iter().flat_map(|r| r.callers) {
            let _ = caller.response.send(Err(OracleError(error.clone())));
        }
        End::Broken(error)
    }

    /// Waits until most members name a leader, if `response` is the refusal of one that resigns or takes over. Returns whether
    /// the callers should try there. They do so for at most [`DOWN_AFTER`].
    async fn follow_handover(&mut self, response: &TimestampsResponse) -> bool {
        let refusal = response.error.as_ref().filter(|error| {
            error.code() == Code::NotLeader
                || (error.code() == Code::Unavailable && error.retry_after_ms > 0)
        });
        let Some(refusal) = refusal.filter(|_| !self.is_down.load(Ordering::Acquire)) else {
            self.refused_since = None;
            return false;
        };
        let deadline = *self.refused_since.get_or_insert_with(Instant::now) + DOWN_AFTER;
        let has_leader =
            tokio::time::timeout_at(deadline.into(), self.meta.successor(None)).await.is_ok();
        if !has_leader {
            self.mark_down(&refusal.message);
        }
        has_leader
    }

    /// Keeps the callers of the requests `in_flight` for the next stream.
    fn carry_over(&mut self, in_flight: VecDeque<Request>) -> End {
        let later = std::mem::take(&mut self.unanswered);
        for request in in_flight {
            if request.was_early {
                // The response of another leader would pass for the confirmation of the early timestamps.
                for caller in request.callers {
                    let _ =
                        caller.response.send(Err(OracleError("it has another leader".to_owned())));
                }
            } else {
                self.unanswered.extend(request.callers);
            }
        }
        self.unanswered.extend(later);
        End::Replaced
    }

    fn deliver(
        &mut self,
        response: TimestampsResponse,
        in_flight: &mut VecDeque<Request>,
    ) -> Result<(), String> {
        let Some(request) = in_flight.pop_front().filter(|r| r.id == response.id) else {
            return Err("responses are out of order".to_owned());
        };
        let waited = request.sent.elapsed();
        self.patience = (waited * 2).clamp(PATIENCE_MIN, DOWN_AFTER);
        metrics::histogram!(names::TIMESTAMP_WAIT_SECONDS).record(waited.as_secs_f64());
        if let Err(error) = self.meta.check(response.error) {
            let text = error.to_string();
            if error.code() != Code::NotLeader {
                self.mark_down(&text);
            }
            for caller in request.callers {
                let _ = caller.response.send(Err(OracleError(text.clone())));
            }
            return Err(text);
        }
        if (response.count as usize) < request.callers.len() {
            return Err("the response has fewer timestamps than requested".to_owned());
        }
        if self.is_down.swap(false, Ordering::AcqRel) {
            tracing::info!("timestamp oracle available again");
        }
        for (ts, caller) in (response.first..).zip(request.callers) {
            // The timestamp of a caller that gave up stays unused.
            let _ = caller.response.send(Ok(Timestamp(ts)));
        }
        Ok(())
    }
}

/// Passes on the timestamps of an early response. Its request has ended already if the regular response came first.
fn deliver_early(response: &TimestampsResponse, in_flight: &mut VecDeque<Request>) {
    let Some(request) = in_flight.iter_mut().find(|request| request.id == response.id) else {
        return;
    };
    request.was_early = true;
    let issuer = response.issuer.as_ref().map(|issuer| Bytes::from(issuer.encode_to_vec()));
    let callers = request.callers.iter_mut().take(response.count as usize);
    for (ts, caller) in (response.first..).zip(callers) {
        if let Some(early) = caller.early.take() {
            let _ = early.send((Timestamp(ts), issuer.clone()));
        }
    }
}

/// Moves up to [`SHARE_MAX`] callers into the empty `batch`, and returns their number. 0: the queue is closed.
async fn next_callers(
    unanswered: &mut Vec<Caller>,
    queue: &mut mpsc::Receiver<Caller>,
    batch: &mut Vec<Caller>,
) -> usize {
    if unanswered.is_empty() {
        return queue.recv_many(batch, SHARE_MAX).await;
    }
    let count = unanswered.len().min(SHARE_MAX);
    batch.extend(unanswered.drain(..count));
    count
}

/// Ends when a request that was `sent` to `member` is given up. Returns whether that is because the member has a successor.
async fn until_late(
    meta: &MetaLink,
    member: Option<NodeId>,
    sent: Option<Instant>,
    patience: Duration,
) -> bool {
    let Some(sent) = sent else { return std::future::pending().await };
    tokio::time::sleep_until((sent + patience).into()).await;
    let deadline = tokio::time::Instant::from_std(sent + RESPONSE_TIMEOUT);
    if member.is_none() || fault!(WaitForSilentOracle) {
        tokio::time::sleep_until(deadline).await;
        return false;
    }
    tokio::time::timeout_at(deadline, meta.successor(member)).await.is_ok()
}

/// Opens a stream of timestamps to the meta leader.
async fn connect(meta: Arc<MetaLink>) -> Result<Stream, String> {
    loop {
        let mut leader = meta.leader().await.map_err(|e| e.to_string())?;
        let (generation, member) = (meta.generation().number(), meta.leader_id());
        let (requests, sent) = mpsc::channel(IN_FLIGHT_MAX);
        let opened = leader.timestamps(ReceiverStream::new(sent));
        // The members name a silent leader until they have elected the next one.
        let opened = tokio::select! {
            biased;
            opened = tokio::time::timeout(CONNECT_TIMEOUT, opened) => opened,
            true = until_late(&meta, member, Some(Instant::now()), PATIENCE_MIN) => continue,
        };
        let opened = opened.map_err(|_| "no response in time".to_owned())?;
        let responses = opened.map_err(|s| s.message().to_owned())?.into_inner();
        return Ok(Stream { requests, responses, generation, member });
    }
}
