//! Timestamps from the timestamp oracle of the meta leader.
//!
//! One task batches the waiting callers into one request; several requests are in flight. A caller
//! joins only a request that is not yet sent, and no timestamp is prefetched: the oracle issues it
//! between the start and the end of the caller's operation. A broken stream fails the requests in
//! flight, which is safe: no write was proposed under a timestamp that never arrived.
//!
//! A caller can ask for its timestamp ahead of the quorum round. Its request then gets two responses, and stays in flight until
//! the second one.
//!
//! The oracle is marked as down when it cannot be reached or does not respond in time. Callers are then
//! refused at once instead of queueing, until a probe request of this task succeeds. During the first seconds the
//! store holds writes before they become callers (`Store::hold`).

use crate::expiry_notice::ExpiryNotice;
use crate::high_water::HighWaterRecord;
use crate::metrics as names;
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{TimestampsRequest, TimestampsResponse};
use isotherm_rangestore::{EarlyTimestamp, OracleError, TimestampSource};
use isotherm_storage::Identity;
use isotherm_transport::{DOUBTFUL_CLOCK, MetaLink};
use isotherm_types::Timestamp;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;

/// Most requests in flight.
const IN_FLIGHT_MAX: usize = 4;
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
/// An outage that lasts longer is not taken for an election of the meta service.
const ELECTION_MAX: Duration = Duration::from_secs(2);

struct Caller {
    accepts_lease: bool,
    /// Gets the timestamp ahead of `response`, if the oracle sends it early.
    early: Option<oneshot::Sender<Timestamp>>,
    response: oneshot::Sender<Result<Timestamp, OracleError>>,
}

/// The source of timestamps for the replicas of the node.
#[derive(Clone)]
pub struct OracleStream {
    meta: Arc<MetaLink>,
    waiting: mpsc::Sender<Caller>,
    notice: Arc<ExpiryNotice>,
    is_down: Arc<AtomicBool>,
    /// When the last outage began.
    down_since: Arc<Mutex<Instant>>,
}

impl OracleStream {
    /// Starts the task, which requests timestamps until `stop`. `is_up`: whether the meta
    /// service has just responded to another request.
    pub fn start(
        meta: Arc<MetaLink>,
        identity: Identity,
        high_water: HighWaterRecord,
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
            notice: notice.clone(),
            is_down: is_down.clone(),
            down_since: down_since.clone(),
        };
        let until = stop.clone();
        let run = async move { until.run_until_cancelled(task.run()).await };
        isotherm_task::spawn(isotherm_task::until("timestamps", stop, run));
        Self { meta, waiting, notice, is_down, down_since }
    }

    fn request(
        &self,
        accepts_lease: bool,
        early: Option<oneshot::Sender<Timestamp>>,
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
                Ok(ts) => {
                    let confirmation = confirmed.map(|confirmed| confirmed.map(drop)).boxed();
                    Ok(EarlyTimestamp { ts, confirmation })
                }
                // The request has ended without an early response.
                Err(_) => confirmed.await.map(EarlyTimestamp::confirmed),
            }
        })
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
    notice: Arc<ExpiryNotice>,
    is_down: Arc<AtomicBool>,
    down_since: Arc<Mutex<Instant>>,
}

struct Stream {
    requests: mpsc::Sender<TimestampsRequest>,
    responses: Streaming<TimestampsResponse>,
    /// The member has at least this generation.
    generation: u64,
}

struct Request {
    id: u64,
    sent: Instant,
    callers: Vec<Caller>,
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
                    let error = self.serve(stream).await;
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
        while let Ok(caller) = self.callers.try_recv() {
            let _ = caller.response.send(Err(OracleError(why.to_owned())));
        }
    }

    /// Requests timestamps over one stream until it breaks; returns the reason.
    async fn serve(&mut self, stream: Stream) -> String {
        let Stream { requests, mut responses, generation } = stream;
        let newest = self.meta.generation();
        let mut in_flight: VecDeque<Request> = VecDeque::new();
        let mut next = 1;
        let mut request = TimestampsRequest {
            cluster_id: self.identity.cluster.get(),
            node_id: self.identity.node.get(),
            high_water: Some(self.high_water.get().into()),
            ..TimestampsRequest::default()
        };
        if self.is_down.load(Ordering::Acquire) {
            // A probe without callers: they are refused until it succeeds.
            in_flight.push_back(Request { id: next, sent: Instant::now(), callers: Vec::new() });
            let probe = TimestampsRequest { id: next, count: 1, ..request };
            if requests.send(probe).await.is_err() {
                return "closed by the meta service".to_owned();
            }
            next += 1;
        }
        let error = loop {
            let deadline = in_flight.front().map(|r| r.sent + RESPONSE_TIMEOUT);
            let late = async {
                match deadline {
                    Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
                    None => std::future::pending().await,
                }
            };
            let mut callers = Vec::new();
            tokio::select! {
                biased;
                response = responses.message() => match response {
                    Ok(Some(response)) => {
                        // In this order: a recovery either learns of these timestamps, or they are not used.
                        let end = response.first.saturating_add(u64::from(response.count));
                        self.high_water.note_received(Timestamp(end));
                        if let Err(error) = newest.admit(generation) {
                            break error;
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
                n = self.callers.recv_many(&mut callers, SHARE_MAX), if in_flight.len() < IN_FLIGHT_MAX => {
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
                    in_flight.push_back(Request { id: next, sent: Instant::now(), callers });
                    if requests.send(TimestampsRequest { id: next, count, ..request }).await.is_err() {
                        break "closed by the meta service".to_owned();
                    }
                    next += 1;
                }
                () = late => {
                    self.mark_down("no response in time");
                    break "no response in time".to_owned();
                }
            }
        };
        for caller in in_flight.into_iter().flat_map(|r| r.callers) {
            let _ = caller.response.send(Err(OracleError(error.clone())));
        }
        error
    }

    fn deliver(
        &mut self,
        response: TimestampsResponse,
        in_flight: &mut VecDeque<Request>,
    ) -> Result<(), String> {
        let Some(request) = in_flight.pop_front().filter(|r| r.id == response.id) else {
            return Err("responses are out of order".to_owned());
        };
        let seconds = request.sent.elapsed().as_secs_f64();
        metrics::histogram!(names::TIMESTAMP_WAIT_SECONDS).record(seconds);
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
    let callers = request.callers.iter_mut().take(response.count as usize);
    for (ts, caller) in (response.first..).zip(callers) {
        if let Some(early) = caller.early.take() {
            let _ = early.send(Timestamp(ts));
        }
    }
}

/// Opens a stream of timestamps to the meta leader.
async fn connect(meta: Arc<MetaLink>) -> Result<Stream, String> {
    let mut leader = meta.leader().await.map_err(|e| e.to_string())?;
    let generation = meta.generation().number();
    let (requests, sent) = mpsc::channel(IN_FLIGHT_MAX);
    let opened = leader.timestamps(ReceiverStream::new(sent));
    let opened = tokio::time::timeout(CONNECT_TIMEOUT, opened).await;
    let opened = opened.map_err(|_| "no response in time".to_owned())?;
    let responses = opened.map_err(|s| s.message().to_owned())?.into_inner();
    Ok(Stream { requests, responses, generation })
}
