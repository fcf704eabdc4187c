//! Sessions on a link. A session is a call, or a stream in both directions.
//!
//! The frames of a stream are numbered from 1 in each direction; frame 0 opens it. A gap in the numbers, or a
//! receiver that lags too far behind, ends the stream with an error: its user restarts after the last frame
//! that is known to have arrived. While the receivers of a link together lag too far behind, the link is not
//! read, so that the sender waits.

use crate::TransportError;
use crate::frame::{check_size, frame, own_payloads, stream_frame};
use crate::metrics as names;
use crate::queue::QueueSender;
use bytes::Bytes;
use futures::{Sink, Stream};
use isotherm_memory::{ByteBudget, BytesHeld, Waiter};
use isotherm_proto::internal::{Frame, Frames, frame::Kind};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Maximum number of frames that wait for the receiver of a stream.
const STREAM_FRAMES_MAX: usize = 512;
/// Maximum size of these frames, in bytes. A sender of log entries has fewer bytes without a response.
const STREAM_BYTES_MAX: usize = 16 << 20;
/// Size of the waiting frames of all streams of a link above which the link is not read.
const INBOUND_BYTES_MAX: usize = 64 << 20;
/// Maximum time for which a link is not read. After it, streams end with an error instead.
const INBOUND_PAUSE_MAX: Duration = Duration::from_secs(2);

type Received = Result<Bytes, TransportError>;

/// An item that waits for the receiver of a stream, and the bytes that it takes from the budgets.
type Arrived = (Received, Option<[BytesHeld; 2]>);

/// The sending half of a stream. Limited by the queue of the link. Dropping it closes this direction.
pub struct StreamSender {
    frames: QueueSender<Frame>,
    waiter: Waiter,
    session: u64,
    next: u64,
}

impl StreamSender {
    pub(crate) fn new(frames: QueueSender<Frame>, session: u64) -> Self {
        Self { waiter: frames.waiter(), frames, session, next: 1 }
    }
}

fn closed<T>(_: T) -> TransportError {
    TransportError::Unreachable("the link is down".to_owned())
}

impl Sink<Bytes> for StreamSender {
    type Error = TransportError;

    fn poll_ready(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        if self.frames.is_closed() {
            return Poll::Ready(Err(closed(())));
        }
        self.waiter.poll_ready(cx).map(Ok)
    }

    fn start_send(mut self: Pin<&mut Self>, payload: Bytes) -> Result<(), Self::Error> {
        check_size(&payload)?;
        let bytes = payload.len();
        let frame = stream_frame(self.session, self.next, payload);
        self.next += 1;
        if crate::faults::drops(frame.number) {
            return Ok(());
        }
        self.frames.push(frame, bytes).map_err(closed)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for StreamSender {
    fn drop(&mut self) {
        // Sent even if the queue is full: without it the other side would wait forever.
        let _ = self.frames.push(frame(Kind::Close, self.session, Bytes::new()), 0);
    }
}

/// The receiving half of a stream. `None` is its regular end; an error means that frames may be missing.
pub struct StreamReceiver(mpsc::Receiver<Arrived>);

impl Stream for StreamReceiver {
    type Item = Received;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Received>> {
        self.0.poll_recv(cx).map(|arrived| arrived.map(|(received, _held)| received))
    }
}

enum Session {
    Call(oneshot::Sender<Received>),
    Stream { inbound: mpsc::Sender<Arrived>, expected: u64, budget: ByteBudget },
}

/// The sessions of one link, by their number.
pub(crate) struct Sessions {
    open: Mutex<HashMap<u64, Session>>,
    next: AtomicU64,
    /// Bytes that the receivers of streams have not taken yet.
    inbound: ByteBudget,
    waiter: Waiter,
}

impl Default for Sessions {
    fn default() -> Self {
        let gauge = metrics::gauge!(names::LINK_INBOUND_BYTES);
        let inbound = ByteBudget::with_gauges(INBOUND_BYTES_MAX, [gauge]);
        let (open, next) = (Mutex::default(), AtomicU64::new(0));
        Self { open, next, waiter: inbound.waiter(), inbound }
    }
}

impl Sessions {
    /// Returns a number for a new session that this side opens.
    pub(crate) fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn open_call(
        self: &Arc<Self>,
        session: u64,
    ) -> (oneshot::Receiver<Received>, Forget) {
        let (response, answered) = oneshot::channel();
        self.open.lock().insert(session, Session::Call(response));
        (answered, Forget { sessions: self.clone(), session })
    }

    pub(crate) fn open_stream(&self, session: u64) -> StreamReceiver {
        let (inbound, receiver) = mpsc::channel(STREAM_FRAMES_MAX);
        let budget = ByteBudget::new(STREAM_BYTES_MAX);
        self.open.lock().insert(session, Session::Stream { inbound, expected: 1, budget });
        StreamReceiver(receiver)
    }

    /// Waits until the receivers have taken enough of the earlier frames. Returns whether they did in time.
    pub(crate) async fn ready(&self) -> bool {
        tokio::time::timeout(INBOUND_PAUSE_MAX, self.waiter.ready()).await.is_ok()
    }

    /// Passes the frames of a message to their sessions, after the receivers had time to take the earlier
    /// ones. Stops at the first frame that `check` refuses.
    pub(crate) async fn take_in(
        &self,
        message: Frames,
        mut check: impl FnMut(&Frame) -> Result<(), String>,
    ) -> Result<(), String> {
        let is_ready = self.ready().await;
        own_payloads(message).try_for_each(|frame| {
            check(&frame)?;
            self.deliver(frame, is_ready);
            Ok(())
        })
    }

    /// Passes a frame to its session. A frame without a session is late, and is dropped. A stream ends with
    /// an error if it gets a frame while `is_ready` is `false`.
    pub(crate) fn deliver(&self, frame: Frame, is_ready: bool) {
        let mut open = self.open.lock();
        match frame.kind() {
            Kind::Reply | Kind::Refused => {
                let refused = frame.kind() == Kind::Refused;
                let why = || String::from_utf8_lossy(&frame.payload).into_owned();
                match open.remove(&frame.session) {
                    Some(Session::Call(response)) => {
                        let received = if refused {
                            Err(TransportError::Refused(why()))
                        } else {
                            Ok(frame.payload)
                        };
                        // The receiver is dropped if the caller has given up.
                        let _ = response.send(received);
                    }
                    Some(Session::Stream { inbound, .. }) => {
                        let _ = inbound.try_send((Err(TransportError::Refused(why())), None));
                    }
                    None => {}
                }
            }
            Kind::Stream => {
                let Some(Session::Stream { inbound, expected, budget }) =
                    open.get_mut(&frame.session)
                else {
                    return;
                };
                let is_next = frame.number == *expected || crate::faults::ignores_gaps();
                let broken = if is_next {
                    *expected = frame.number + 1;
                    let bytes = frame.payload.len();
                    let held = budget.try_take(bytes).filter(|_| is_ready);
                    let too_slow = || Some("its receiver is too slow".to_owned());
                    match held {
                        None => too_slow(),
                        Some(held) => {
                            let held = Some([held, self.inbound.take(bytes)]);
                            match inbound.try_send((Ok(frame.payload), held)) {
                                Ok(()) => return,
                                // The user has dropped the receiver, and the close frame is being sent.
                                Err(mpsc::error::TrySendError::Closed(_)) => None,
                                Err(mpsc::error::TrySendError::Full(_)) => too_slow(),
                            }
                        }
                    }
                } else {
                    Some(format!("frame {} came where {expected} was due", frame.number))
                };
                if let Some(Session::Stream { inbound, .. }) = open.remove(&frame.session)
                    && let Some(why) = broken
                {
                    metrics::counter!(names::LINK_STREAMS_BROKEN).increment(1);
                    tracing::debug!(session = frame.session, why, "stream ended with an error");
                    isotherm_task::spawn(async move {
                        let _ = inbound.send((Err(TransportError::Broken(why)), None)).await;
                    });
                }
            }
            Kind::Close => {
                // Dropping the sender ends the stream after the frames that still wait in it.
                open.remove(&frame.session);
            }
            Kind::Unspecified | Kind::Hello | Kind::Call => {}
        }
    }

    /// Ends every session with an error. Called when the link is closed.
    pub(crate) fn fail_all(&self, why: &str) {
        for (_, session) in self.open.lock().drain() {
            let error = TransportError::Unreachable(why.to_owned());
            match session {
                Session::Call(response) => {
                    let _ = response.send(Err(error));
                }
                Session::Stream { inbound, .. } => {
                    if let Err(mpsc::error::TrySendError::Full(error)) =
                        inbound.try_send((Err(error), None))
                    {
                        isotherm_task::spawn(async move {
                            let _ = inbound.send(error).await;
                        });
                    }
                }
            }
        }
    }
}

/// Removes a call when its caller gives up.
pub(crate) struct Forget {
    sessions: Arc<Sessions>,
    session: u64,
}

impl Drop for Forget {
    fn drop(&mut self) {
        self.sessions.open.lock().remove(&self.session);
    }
}
