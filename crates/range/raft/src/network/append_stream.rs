//! The leader's side of a replication stream.
//!
//! The stream has no task of its own: it works while it is polled for responses. It takes, encodes and sends
//! requests as long as the link accepts them, and returns responses as they arrive:
//!
//! ```text
//! first request ──► open ──► requests and responses ──(requests ended)──► our direction closed
//!                                │                                          │ all responses received
//!                                └── lost frame, timeout, closed: error     └──► end
//! ```
//!
//! A request without entries only reports a commit. It is held back, because the next request with entries, or the
//! next heartbeat, reports the same: an entry then costs one request and one response per follower. openraft matches
//! responses by log id and not by number, so a request that was never sent needs no response. The commit of an urgent
//! entry, which others wait for the follower to apply, is sent at once.
//!
//! A request with provisional entries carries their claims. Its acknowledgement confirms them, and if they are confirmed earlier, a
//! notice follows it (`provisional.rs`).
//!
//! The size of requests without a response is limited: the leader waits for a slow follower, or one that
//! catches up, instead of filling its own memory and the link, which all groups share.

use super::ack_tracker::{AckTracker, SentRequest};
use super::error::{malformed, rpc_error};
use super::pacing::{Late, Pacing};
use crate::condition::{Condition, all_hold};
use crate::entry_codec::{decode_message, encode_claimed, encode_notice};
use crate::sender::{FrameHeader, FrameSink, FrameSource, PeerSender, SendError};
use crate::types::{
    AppendEntriesRequest, Command, Entry, EntryPayload, LogId, RpcError, StreamAppendResult,
    open_conditions,
};
use bytes::Bytes;
use futures::future::OptionFuture;
use futures::{Stream, StreamExt, stream};
use isotherm_types::NodeId;
use openraft::network::RPCOption;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, Sleep};

/// Minimum time without progress after which a stream counts as stuck. Longer than a slow disk takes.
const STUCK_AFTER_MIN: Duration = Duration::from_secs(3);
/// The time in which a slow link and a slow disk take one MiB. Without it, a large entry would be sent again and again
/// to a follower that is busy.
const TIME_PER_MIB: Duration = Duration::from_secs(1);

/// No request is taken while this many bytes have no response. With one more request, this is less than a
/// receiver of the transport may lag behind.
pub(super) const UNANSWERED_BYTES_MAX: usize = 4 << 20;
/// The same limit as a number of requests.
pub(super) const UNANSWERED_MAX: usize = 256;

/// Receiver of a stream.
pub(super) struct Peer {
    pub sender: Arc<dyn PeerSender>,
    pub node: NodeId,
    /// `to_replica` is the follower.
    pub header: FrameHeader,
    pub acks: Arc<AckTracker>,
    pub is_urgent: fn(&Command) -> bool,
    pub pacing: Arc<Pacing>,
}

/// A request without a response yet.
struct Unanswered {
    request: SentRequest,
    /// Size of the encoded request.
    bytes: usize,
    sent_at: Instant,
    /// Whether the follower needs a sync for it.
    has_entries: bool,
}

/// A request with provisional entries, which has neither a response nor a notice yet.
struct Claimed {
    last_index: u64,
    conditions: Vec<Condition>,
}

/// A replication stream. It is opened only when there is a first request, so that an idle leader does not
/// try again and again to reach a follower that is down.
pub(super) struct AppendStream<I> {
    peer: Peer,
    /// `None` after the last request.
    requests: Option<I>,
    /// A request without entries that is held back.
    buffered: Option<AppendEntriesRequest>,
    /// The last entry that the follower has if it accepts all requests of this stream.
    sent: Option<LogId>,
    /// The last entry that may be urgent, until its commit is sent.
    urgent: Option<LogId>,
    /// An encoded request that is not sent yet.
    waiting: Option<Bytes>,
    /// `None` before the stream is open and after our direction is closed.
    sink: Option<FrameSink>,
    /// `None` before the stream is open.
    source: Option<FrameSource>,
    /// In the order of sending, which is also the order of the responses.
    unanswered: VecDeque<Unanswered>,
    unanswered_bytes: usize,
    /// In the order of sending.
    claimed: VecDeque<Claimed>,
    /// Time of the last progress.
    progressed_at: Instant,
    stuck_after: Duration,
    /// Ends no later than the stream can be stuck. It is set again only then, which saves a timer per request.
    alarm: Pin<Box<Sleep>>,
    /// Set while commits wait too long for this follower.
    late: Option<Late>,
}

/// An event of a stream.
enum Step {
    Response(Result<Bytes, SendError>),
    PeerClosed,
    Request(Option<AppendEntriesRequest>),
    /// The entries up to this index are confirmed.
    Confirmed(u64),
    Sent,
    SinkClosed,
    Alarm,
    Late,
}

impl<I> AppendStream<I>
where
    I: Stream<Item = AppendEntriesRequest> + Send + Unpin + 'static,
{
    pub(super) fn new(peer: Peer, requests: I, option: &RPCOption) -> Self {
        let stuck_after = (option.hard_ttl() * 6).max(STUCK_AFTER_MIN);
        Self {
            peer,
            requests: Some(requests),
            buffered: None,
            sent: None,
            urgent: None,
            waiting: None,
            sink: None,
            source: None,
            unanswered: VecDeque::new(),
            unanswered_bytes: 0,
            claimed: VecDeque::new(),
            progressed_at: Instant::now(),
            stuck_after,
            alarm: Box::pin(tokio::time::sleep(stuck_after)),
            late: None,
        }
    }

    /// Waits for the first request, then opens the stream; `false` if none came.
    async fn open(&mut self) -> Result<bool, RpcError> {
        let Some(first) = next(&mut self.requests).await else { return Ok(false) };
        let Peer { pacing, node, .. } = &self.peer;
        self.late = pacing.relies_on(*node).then(|| pacing.note_late());
        let opened = self.peer.sender.open_stream(self.peer.node, self.peer.header);
        let opened = tokio::time::timeout(self.stuck_after, opened).await;
        let (sink, source) = opened.unwrap_or(Err(SendError::TimedOut)).map_err(rpc_error)?;
        (self.sink, self.source) = (Some(sink), Some(source));
        // This stream has not seen the entries up to there.
        self.urgent = first.prev_log_id;
        self.post(&first);
        Ok(true)
    }

    fn take(&mut self, request: AppendEntriesRequest) {
        let reports_only_commit = request.entries.is_empty() && request.prev_log_id == self.sent;
        if reports_only_commit && self.urgent.is_none() {
            self.buffered = Some(request);
        } else {
            self.buffered = None;
            self.post(&request);
        }
    }

    fn note_sent(&mut self, request: &AppendEntriesRequest) {
        let is_urgent = |entry: &&Entry| match &entry.payload {
            EntryPayload::Normal(command) => (self.peer.is_urgent)(command),
            EntryPayload::Blank | EntryPayload::Membership(_) => true,
        };
        let urgent = request.entries.iter().rfind(is_urgent).map(|entry| entry.log_id);
        self.urgent = urgent.or(self.urgent).filter(|id| Some(*id) > request.leader_commit);
        self.sent = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
    }

    fn post_buffered(&mut self) {
        if let Some(request) = self.buffered.take() {
            self.post(&request);
        }
    }

    fn post(&mut self, request: &AppendEntriesRequest) {
        self.note_sent(request);
        if self.unanswered.is_empty() {
            self.progressed_at = Instant::now();
        }
        let Peer { header, acks, .. } = &self.peer;
        let sent = acks.before_request(header.to_replica, request);
        let conditions = open_conditions(&request.entries);
        let mut claims: Vec<Bytes> = conditions.iter().map(Condition::claim).cloned().collect();
        claims.dedup();
        if let Some(last) = request.entries.last().filter(|_| !conditions.is_empty()) {
            self.claimed.push_back(Claimed { last_index: last.log_id.index, conditions });
        }
        let message = encode_claimed(&claims, request);
        let bytes = message.len();
        let (sent_at, has_entries) = (Instant::now(), !request.entries.is_empty());
        self.unanswered.push_back(Unanswered { request: sent, bytes, sent_at, has_entries });
        self.unanswered_bytes += bytes;
        self.waiting = Some(message);
    }

    fn take_response(&mut self, response: &Bytes) -> Result<StreamAppendResult, RpcError> {
        self.progressed_at = Instant::now();
        let response: StreamAppendResult = decode_message(response).map_err(|e| malformed(&e))?;
        if let Ok(Some(stored)) = &response {
            while let Some(claimed) = self.claimed.pop_front_if(|c| c.last_index <= stored.index) {
                claimed.conditions.iter().for_each(Condition::confirm);
            }
        }
        if let Some(Unanswered { request, bytes, sent_at, has_entries }) =
            self.unanswered.pop_front()
        {
            self.unanswered_bytes -= bytes;
            self.late = None;
            if has_entries {
                self.peer.pacing.times.note(self.peer.node, self.progressed_at - sent_at);
            }
            let Peer { header, acks, .. } = &self.peer;
            acks.after_response(header.to_replica, &request, &response);
        }
        Ok(response)
    }

    /// The responses. Dropping them ends the stream on both sides.
    pub(super) fn into_stream(
        self,
    ) -> impl Stream<Item = Result<StreamAppendResult, RpcError>> + Send {
        stream::unfold(Some(self), |open| async move {
            let mut open = open?;
            match open.next_response().await {
                // The peer sends nothing more after a conflict or a higher vote.
                Ok(Some(response)) if response.is_err() => Some((Ok(response), None)),
                Ok(Some(response)) => Some((Ok(response), Some(open))),
                Ok(None) => None,
                Err(error) => {
                    open.peer.pacing.hurry();
                    Some((Err(error), None))
                }
            }
        })
    }

    async fn next_response(&mut self) -> Result<Option<StreamAppendResult>, RpcError> {
        if self.source.is_none() && !self.open().await? {
            return Ok(None);
        }
        loop {
            // A follower drops the requests that still wait for a notice when this direction closes.
            if self.requests.is_none() && self.waiting.is_none() && self.claimed.is_empty() {
                self.sink = None;
            }
            match self.step().await {
                Step::Response(response) => {
                    return self.take_response(&response.map_err(rpc_error)?).map(Some);
                }
                Step::PeerClosed if self.sink.is_none() && self.unanswered.is_empty() => {
                    return Ok(None);
                }
                Step::PeerClosed | Step::SinkClosed => {
                    let why = "the peer ended the stream before it responded to all requests";
                    return Err(rpc_error(SendError::Unreachable(why.into())));
                }
                Step::Request(Some(request)) => self.take(request),
                Step::Request(None) => {
                    self.requests = None;
                    self.progressed_at = Instant::now();
                    self.post_buffered();
                }
                Step::Confirmed(index) => {
                    self.claimed.pop_front();
                    self.waiting = Some(encode_notice(index));
                }
                Step::Sent => {}
                Step::Late => self.late = Some(self.peer.pacing.note_late()),
                Step::Alarm => {
                    let (now, stuck_at) = (Instant::now(), self.progressed_at + self.patience());
                    if stuck_at <= now {
                        return Err(rpc_error(SendError::TimedOut));
                    }
                    self.alarm.as_mut().reset(stuck_at.min(now + self.stuck_after));
                }
            }
        }
    }

    /// How long the stream may be without progress: the longer, the more bytes have no response.
    fn patience(&self) -> Duration {
        self.stuck_after + TIME_PER_MIB * (self.unanswered_bytes >> 20) as u32
    }

    /// When lazy followers have to stand in for this one.
    fn late_at(&self) -> Option<Instant> {
        let (oldest, Peer { pacing, node, .. }) = (self.unanswered.front()?, &self.peer);
        let is_awaited = self.late.is_none() && pacing.relies_on(*node);
        is_awaited.then(|| oldest.sent_at + pacing.times.patience(*node))
    }

    /// Waits for the next event. Cancel-safe: nothing is taken without being returned.
    async fn step(&mut self) -> Step {
        let may_take =
            self.unanswered_bytes < UNANSWERED_BYTES_MAX && self.unanswered.len() < UNANSWERED_MAX;
        let late = OptionFuture::from(self.late_at().map(tokio::time::sleep_until));
        let Self { requests, waiting, sink, source, alarm, claimed, .. } = self;
        let Some(source) = source else { return Step::PeerClosed };
        let expects = !self.unanswered.is_empty() || sink.is_none();
        tokio::select! {
            biased;
            response = source.next() => match response {
                Some(response) => Step::Response(response),
                None => Step::PeerClosed,
            },
            sent = send(sink, waiting), if waiting.is_some() => {
                if sent { Step::Sent } else { Step::SinkClosed }
            }
            request = next(requests), if waiting.is_none() && requests.is_some() && may_take => {
                Step::Request(request)
            }
            Some(index) = confirmed(claimed.front()), if waiting.is_none() => Step::Confirmed(index),
            () = alarm, if expects => Step::Alarm,
            Some(()) = late => Step::Late,
        }
    }
}

/// Sends the waiting request. `false` if the peer accepts nothing any more.
async fn send(sink: &mut Option<FrameSink>, waiting: &mut Option<Bytes>) -> bool {
    let Some(sink) = sink else { return false };
    if poll_fn(|cx| sink.as_mut().poll_ready(cx)).await.is_err() {
        return false;
    }
    // Taken only when the sink is ready: this future may be dropped while it waits.
    waiting.take().is_none_or(|frame| sink.as_mut().start_send(frame).is_ok())
}

/// The last index of `claimed`, when all of its entries are confirmed. `None` if one is withdrawn.
async fn confirmed(claimed: Option<&Claimed>) -> Option<u64> {
    let claimed = claimed?;
    all_hold(&claimed.conditions).await.then_some(claimed.last_index)
}

/// The next request, unless they have ended.
async fn next<I: Stream + Unpin>(requests: &mut Option<I>) -> Option<I::Item> {
    requests.as_mut()?.next().await
}
