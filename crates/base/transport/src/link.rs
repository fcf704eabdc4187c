//! A link carries the frames of all sessions between two processes on one connection.
//!
//! It has two gRPC streams, so that urgent messages do not queue behind large ones: one is
//! for calls (votes, heartbeats, pings, leadership transfers), the other for streaming sessions (log entries) and large
//! calls. The send queue of each is limited in bytes. Frames of a session keep their order; calls have none.

use crate::channel::{Channel, channel};
use crate::frame::opening;
use crate::gather::gather;
use crate::incarnations::AcceptedPeer;
use crate::metrics as names;
use crate::queue::{QueueReceiver, QueueSender, queue};
use crate::request_body::StreamingCall;
use crate::session::Sessions;
use crate::{PeersOptions, TransportError};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use isotherm_memory::ByteBudget;
use isotherm_proto::internal::frame::Kind;
use isotherm_proto::internal::raft_service_client::RaftServiceClient;
use isotherm_proto::internal::{Frame, Frames, Header};
use isotherm_types::{Backoff, NodeId, limits};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;

/// Maximum size of the send queue of a gRPC stream. When it is full, streaming sessions wait and calls are refused.
pub(crate) const QUEUE_BYTES_MAX: usize = 16 << 20;
/// The largest payload of a call that has priority.
pub(crate) const URGENT_BYTES_MAX: usize = 64 << 10;

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// A connected link.
pub(crate) struct Link {
    pub calls: GrpcStream,
    pub streams: GrpcStream,
}

/// One gRPC stream of a link.
pub(crate) struct GrpcStream {
    pub frames: QueueSender<Frame>,
    pub sessions: Arc<Sessions>,
}

impl Link {
    /// The gRPC stream for a call with this payload, and whether it has priority there.
    pub fn stream_for(&self, payload: &Bytes) -> (&GrpcStream, bool) {
        if payload.len() <= URGENT_BYTES_MAX { (&self.calls, true) } else { (&self.streams, false) }
    }
}

/// The send queue of a gRPC stream.
pub(crate) fn frame_queue() -> (QueueSender<Frame>, QueueReceiver<Frame>) {
    let gauge = metrics::gauge!(names::LINK_QUEUED_BYTES);
    queue(ByteBudget::with_gauges(QUEUE_BYTES_MAX, [gauge]))
}

/// The state of the connection to one process; its task runs until `stop`.
pub(crate) struct Connection {
    pub started: Instant,
    pub link: watch::Receiver<Option<Arc<Link>>>,
    pub down_since: Arc<Mutex<Option<Instant>>>,
    pub stop: CancellationToken,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Connection {
    /// Starts a task that connects to `address`, and reconnects after every failure.
    pub fn start(options: PeersOptions, to: NodeId, address: String) -> Self {
        let (up, link) = watch::channel(None);
        let down_since = Arc::new(Mutex::new(Some(Instant::now())));
        let stop = CancellationToken::new();
        let (since, logged_refusal) = (down_since.clone(), Mutex::default());
        let keeper = Keeper { options, to, address, up, down_since: since, logged_refusal };
        let until = stop.clone();
        let run = async move { until.run_until_cancelled(keeper.run()).await };
        isotherm_task::spawn(isotherm_task::until("link to a peer", stop.clone(), run));
        Self { started: Instant::now(), link, down_since, stop }
    }
}

/// Opens a gRPC stream once and closes it again, so that a refusal of this process is noted.
pub(crate) async fn probe(options: PeersOptions, to: NodeId, address: String) {
    let Ok(channel) = channel(&address) else { return };
    let (up, down_since) = (watch::Sender::new(None), Arc::default());
    let keeper = Keeper { options, to, address, up, down_since, logged_refusal: Mutex::default() };
    let _ = keeper.open_grpc_stream(&channel).await;
}

/// Keeps one link connected.
struct Keeper {
    options: PeersOptions,
    to: NodeId,
    address: String,
    up: watch::Sender<Option<Arc<Link>>>,
    down_since: Arc<Mutex<Option<Instant>>>,
    /// Reason of the last refusal that was logged.
    logged_refusal: Mutex<String>,
}

impl Keeper {
    async fn run(self) {
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        loop {
            let started = Instant::now();
            let error = self.connect_and_read().await;
            self.up.send_replace(None);
            self.down_since.lock().get_or_insert_with(Instant::now);
            tracing::debug!(to_node = %self.to, address = self.address, error, "link is down");
            if started.elapsed() > BACKOFF_MAX {
                backoff.reset();
            }
            tokio::time::sleep(Backoff::jitter(backoff.next_pause(), 0.25, fastrand::f64())).await;
        }
    }

    /// Connects once and reads until the link breaks. Returns the reason.
    async fn connect_and_read(&self) -> String {
        let channel = match channel(&self.address) {
            Ok(channel) => channel,
            Err(error) => return error.to_string(),
        };
        let opened =
            tokio::try_join!(self.open_grpc_stream(&channel), self.open_grpc_stream(&channel));
        let ((calls, calls_in), (streams, streams_in)) = match opened {
            Ok(opened) => opened,
            Err(why) => return why,
        };
        let (of_calls, of_streams) = (calls.sessions.clone(), streams.sessions.clone());
        let _fail = (FailAtEnd(of_calls.clone()), FailAtEnd(of_streams.clone()));
        *self.down_since.lock() = None;
        self.up.send_replace(Some(Arc::new(Link { calls, streams })));
        tracing::debug!(to_node = %self.to, address = self.address, "link is up");
        tokio::select! {
            why = self.read_grpc_stream(&of_calls, calls_in) => why,
            why = self.read_grpc_stream(&of_streams, streams_in) => why,
        }
    }

    async fn open_grpc_stream(
        &self,
        channel: &Channel,
    ) -> Result<(GrpcStream, Streaming<Frames>), String> {
        let (frames, waiting) = frame_queue();
        let hello = Header {
            cluster_id: self.options.cluster.load(Ordering::Acquire),
            from_node: self.options.from.get(),
            from_incarnation: self.options.incarnations.own().get(),
            to_node: self.to.get(),
            ..Header::default()
        };
        if frames.push(opening(Kind::Hello, 0, hello, Bytes::new()), 0).is_err() {
            return Err("a new queue is closed".to_owned());
        }
        let (incarnations, mut sent) = (self.options.incarnations.clone(), hello.from_incarnation);
        let messages = outbound(waiting).map(move |mut message| {
            // If the incarnation changes, both gRPC streams must send it: calls on one would otherwise make the
            // other count as superseded.
            let own = incarnations.own().get();
            if own != sent {
                sent = own;
                let hello = Header { from_incarnation: own, ..hello };
                message.frames.insert(0, opening(Kind::Hello, 0, hello, Bytes::new()));
            }
            message
        });
        let mut client = RaftServiceClient::new(StreamingCall::of_link(channel.clone(), messages))
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX);
        match client.link(stream::empty::<Frames>()).await {
            Ok(opened) => {
                let grpc_stream = GrpcStream { frames, sessions: Arc::default() };
                Ok((grpc_stream, opened.into_inner()))
            }
            Err(status) => Err(self.log_refusal(&status)),
        }
    }

    /// Reads a gRPC stream until it breaks. Returns the reason.
    async fn read_grpc_stream(
        &self,
        sessions: &Sessions,
        mut inbound: Streaming<Frames>,
    ) -> String {
        let mut peer: Option<AcceptedPeer> = None;
        loop {
            let message = match inbound.message().await {
                Ok(Some(message)) => message,
                Ok(None) => return "closed by the other side".to_owned(),
                Err(status) => return status.message().to_owned(),
            };
            let check = |frame: &Frame| {
                if frame.kind() == Kind::Hello
                    && let Some(hello) = &frame.header
                {
                    let admitted = self.options.incarnations.admit(self.to, hello.from_incarnation);
                    peer = Some(admitted?);
                }
                peer.as_ref().map_or(Ok(()), AcceptedPeer::check)
            };
            if let Err(why) = sessions.take_in(message, check).await {
                return why;
            }
        }
    }

    /// Logs the reason if the other process refuses this one. Returns the message of the status.
    fn log_refusal(&self, status: &tonic::Status) -> String {
        let why = status.message();
        if status.code() == tonic::Code::FailedPrecondition {
            self.options.incarnations.note_refusal(self.options.from, why);
            let last = std::mem::replace(&mut *self.logged_refusal.lock(), why.to_owned());
            // Logged once, although every attempt fails with the same reason.
            if last != why {
                tracing::warn!(to_node = %self.to, address = self.address, why, "link refused");
            }
        }
        why.to_owned()
    }
}

struct FailAtEnd(Arc<Sessions>);

impl Drop for FailAtEnd {
    fn drop(&mut self) {
        self.0.fail_all("the link broke");
    }
}

/// Batches the waiting frames into messages.
pub(crate) fn outbound(queue: QueueReceiver<Frame>) -> impl Stream<Item = Frames> {
    gather(queue).map(|frames| {
        metrics::counter!(names::LINK_FRAMES).increment(frames.len() as u64);
        metrics::counter!(names::LINK_MESSAGES).increment(1);
        Frames { frames }
    })
}

pub(crate) fn unreachable(why: &str) -> TransportError {
    TransportError::Unreachable(why.to_owned())
}
