//! Response streams that are bounded in bytes and in time.
//!
//! A client that does not read its stream would keep resources of the node in use: messages, a snapshot, a
//! permit for an aggregate. So a stream queues few bytes, the sender waits while the queue is full, and the
//! stream ends with an error when the client reads nothing for some time. That time is short if another request waits for
//! memory that the stream holds. A stream that is read slowly is ended only before such a request would fail.

use crate::error::GatewayError;
use crate::metrics as names;
use crate::pools::{self, wait_for};
use futures::{FutureExt, Stream};
use isotherm_memory::{ByteBudget, BytesHeld, Charge, Pool};
use isotherm_task::AbortOnDropHandle;
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// A stream whose next message was not read for this time gives its memory to a request that lacks it.
const UNREAD_MAX: Duration = Duration::from_secs(1);
/// A stream that its client has lagged behind for as long does so too, once a request has waited for this time.
const STARVED_AFTER: Duration = Duration::from_secs(3);

/// Upper bound of the size of a progress message.
const SMALL_BYTES: usize = 1 << 10;

/// Limits of the queue of a stream.
#[derive(Clone)]
pub struct StreamLimits {
    /// Most queued messages.
    pub messages: usize,
    /// Most queued bytes; a larger message is queued alone.
    pub bytes: usize,
    /// The stream is ended when the client reads nothing for this long.
    pub idle: Duration,
    /// Memory budget shared with other streams. Small messages take none of it, so that they never wait for other clients.
    pub memory: Option<ByteBudget>,
}

impl StreamLimits {
    /// Says when a front end must drop rows that it has `taken` from a stream, and that its client does not read from now on.
    pub fn unread(
        &self,
        rows: &BytesHeld,
        taken: Instant,
    ) -> impl Future<Output = GatewayError> + use<> {
        let (idle, memory) =
            (self.idle, (rows.bytes() > pools::SMALL_BYTES).then(|| rows.budget().clone()));
        let wanted = async move {
            let Some(memory) = memory else { return std::future::pending().await };
            tokio::select! {
                biased;
                () = sleep(UNREAD_MAX).then(|()| memory.wanted()) => in_the_way(),
                () = sleep_until(taken + UNREAD_MAX).then(|()| memory.wanted_for(STARVED_AFTER)) => too_slow(),
            }
        };
        async move {
            let error = timeout(idle, wanted).await.unwrap_or_else(|_| idle_for(idle));
            metrics::counter!(names::STREAMS_GIVEN_UP).increment(1);
            error
        }
    }
}

fn in_the_way() -> GatewayError {
    let why = "nothing was read from this stream while the node needed its memory, so it was ended: request the rest again";
    GatewayError::NotRead(why.to_owned())
}

fn too_slow() -> GatewayError {
    let why = "this stream was read slowly while other requests waited for its memory, so it was ended: request the rest again and read it faster, or give the node more memory";
    GatewayError::NotRead(why.to_owned())
}

fn idle_for(idle: Duration) -> GatewayError {
    GatewayError::NotRead(format!(
        "nothing was read from this stream for {} s, so it was ended: request the rest again, and read it without such pauses",
        idle.as_secs_f64()
    ))
}

struct Item<T, E> {
    message: Result<T, E>,
    _bytes: OwnedSemaphorePermit,
    _memory: Option<BytesHeld>,
    /// Released when the message is sent.
    _held: Option<BytesHeld>,
}

struct Queue<T, E> {
    items: Mutex<mpsc::Receiver<Item<T, E>>>,
    /// When the client read a message last, or had none to read.
    last_read: Mutex<Instant>,
    /// Since when the client has found a message whenever it asked for one.
    lagging_since: Mutex<Option<Instant>>,
    /// The error with which the stream ends early.
    end: Mutex<Option<E>>,
    is_ended: AtomicBool,
    /// Ends the stream if its messages are in the way, also after the sender has gone.
    guard: OnceLock<AbortOnDropHandle<()>>,
}

impl<T, E> Queue<T, E> {
    /// Refuses further messages and drops the queued ones.
    fn close(&self) {
        let mut items = self.items.lock();
        items.close();
        while items.try_recv().is_ok() {}
    }
}

impl<T, E: From<GatewayError>> Queue<T, E> {
    fn end(&self, error: GatewayError) {
        metrics::counter!(names::STREAMS_GIVEN_UP).increment(1);
        self.abort(error);
    }

    fn abort(&self, error: GatewayError) {
        *self.end.lock() = Some(error.into());
        self.is_ended.store(true, Ordering::SeqCst);
        self.close();
    }

    /// Ends the stream once it is unread while a request waits for `memory`, or slow while one starves.
    async fn give_way(queue: Weak<Self>, memory: ByteBudget) {
        loop {
            memory.wanted().await;
            let is_unread = |queue: &Arc<Self>| {
                !queue.items.lock().is_empty() && queue.last_read.lock().elapsed() >= UNREAD_MAX
            };
            if let Some(queue) = queue.upgrade().filter(is_unread) {
                return queue.end(in_the_way());
            }
            let is_too_slow = |queue: &Arc<Self>| {
                !queue.items.lock().is_empty()
                    && queue.lagging_since.lock().is_some_and(|since| since.elapsed() >= UNREAD_MAX)
                    && memory.wanted_for(STARVED_AFTER).now_or_never().is_some()
            };
            if let Some(queue) = queue.upgrade().filter(is_too_slow) {
                return queue.end(too_slow());
            }
            sleep(UNREAD_MAX / 10).await;
        }
    }
}

/// The sending half of a response stream.
pub struct ResponseSender<T, E> {
    items: mpsc::Sender<Item<T, E>>,
    queue: Arc<Queue<T, E>>,
    bytes: Arc<Semaphore>,
    limits: StreamLimits,
}

/// The receiving half of a response stream, which the front end sends to the client.
pub struct ResponseStream<T, E>(Arc<Queue<T, E>>);

/// Creates a stream of responses `T`, which can end with an error `E`.
pub fn response_channel<T, E>(
    limits: StreamLimits,
) -> (ResponseSender<T, E>, ResponseStream<T, E>) {
    let (items, received) = mpsc::channel(limits.messages);
    let (received, last_read) = (Mutex::new(received), Mutex::new(Instant::now()));
    let (lagging_since, end, is_ended, guard) = Default::default();
    let queue = Arc::new(Queue { items: received, last_read, lagging_since, end, is_ended, guard });
    let bytes = Arc::new(Semaphore::new(limits.bytes));
    (ResponseSender { items, queue: queue.clone(), bytes, limits }, ResponseStream(queue))
}

impl<T: Send + 'static, E: From<GatewayError> + Send + 'static> ResponseSender<T, E> {
    /// Sends a message of `bytes` bytes as soon as it fits into the queue. Returns whether the client still
    /// reads.
    pub async fn send(&self, message: T, bytes: usize) -> bool {
        self.send_held(message, bytes, None).await
    }

    /// The same for a message whose memory `held` is released when the message is sent.
    pub async fn send_held(&self, message: T, bytes: usize, held: Option<BytesHeld>) -> bool {
        self.send_counted(message, bytes, held, None).await
    }

    /// The same for a message that keeps its `charge` in another pool for as long as it waits for the memory of streams.
    pub(crate) async fn send_charged(
        &self,
        message: T,
        bytes: usize,
        charge: Option<Charge>,
    ) -> bool {
        self.send_counted(message, bytes, None, charge).await
    }

    async fn send_counted(
        &self,
        message: T,
        bytes: usize,
        held: Option<BytesHeld>,
        charge: Option<Charge>,
    ) -> bool {
        tokio::select! {
            is_sent = self.queue_up(message, bytes, held, charge) => is_sent,
            () = self.items.closed() => false,
        }
    }

    /// Awaits `sending` for a caller that holds bytes of `memory`, which an unread stream must not keep from others.
    pub(crate) async fn giving_way(
        &self,
        memory: Option<&ByteBudget>,
        sending: impl Future<Output = bool>,
    ) -> bool {
        let Some(memory) = memory else { return sending.await };
        tokio::select! {
            biased;
            is_sent = sending => is_sent,
            () = Queue::give_way(Arc::downgrade(&self.queue), memory.clone()) => false,
        }
    }

    /// To be called before a message is queued: a client that has read everything is not slow.
    fn note_if_read(&self) {
        if self.limits.memory.is_some() && self.queue.items.lock().is_empty() {
            *self.queue.last_read.lock() = Instant::now();
        }
    }

    async fn queue_up(
        &self,
        message: T,
        bytes: usize,
        held: Option<BytesHeld>,
        charge: Option<Charge>,
    ) -> bool {
        let permits = |max: usize| u32::try_from(bytes.min(max)).unwrap_or(u32::MAX);
        let memory = match self.limits.memory.as_ref().filter(|_| bytes > pools::SMALL_BYTES) {
            None => None,
            Some(memory) => {
                let guard = || Queue::give_way(Arc::downgrade(&self.queue), memory.clone());
                self.queue
                    .guard
                    .get_or_init(|| AbortOnDropHandle::new(isotherm_task::spawn(guard())));
                match wait_for(Pool::Streams, memory.acquire(bytes)).await {
                    Ok(held) => Some(held),
                    Err(error) => {
                        self.queue.end(error);
                        return false;
                    }
                }
            }
        };
        drop(charge);
        let reserved = async {
            let bytes = self.bytes.clone().acquire_many_owned(permits(self.limits.bytes)).await;
            let slot = self.items.reserve().await;
            Some((bytes.ok()?, slot.ok()?))
        };
        match self.while_read(reserved).await {
            Some(Some((bytes, slot))) => {
                self.note_if_read();
                slot.send(Item {
                    message: Ok(message),
                    _bytes: bytes,
                    _memory: memory,
                    _held: held,
                });
                true
            }
            Some(None) => false,
            None => {
                self.queue.end(idle_for(self.limits.idle));
                false
            }
        }
    }

    /// Waits for `work` while the client reads at least one message per `idle`; `None`: it did not.
    async fn while_read<R>(&self, work: impl Future<Output = R>) -> Option<R> {
        let begun = Instant::now();
        let mut work = std::pin::pin!(work);
        loop {
            let until = begun.max(*self.queue.last_read.lock()) + self.limits.idle;
            if let Ok(done) = timeout_at(until, &mut work).await {
                return Some(done);
            }
            if begun.max(*self.queue.last_read.lock()) + self.limits.idle <= until {
                return None;
            }
        }
    }

    /// Sends a small message unless the queue is full.
    pub fn try_send(&self, message: T) {
        if let Ok(bytes) = self.bytes.clone().try_acquire_many_owned(0) {
            let item = Item { message: Ok(message), _bytes: bytes, _memory: None, _held: None };
            self.note_if_read();
            let _ = self.items.try_send(item);
        }
    }

    /// Ends the stream with an error in place of the queued messages.
    pub(crate) fn abort(&self, error: GatewayError) {
        self.queue.abort(error);
    }

    /// Ends the stream with an error after the queued messages. If the client does not read, the queued
    /// messages are dropped.
    pub async fn fail(&self, error: E) {
        self.note_if_read();
        let bytes = self.bytes.clone().try_acquire_many_owned(0).ok();
        let item = bytes.map(|bytes| Item {
            message: Err(error),
            _bytes: bytes,
            _memory: None,
            _held: None,
        });
        if let Some(item) = item
            && self.while_read(self.items.send(item)).await.is_none()
        {
            self.queue.end(GatewayError::NotRead("this stream was not read".to_owned()));
        }
    }

    /// Whether a small message fits into the queue without waiting.
    pub fn has_capacity(&self) -> bool {
        self.items.capacity() > 0 && self.bytes.available_permits() >= SMALL_BYTES
    }

    /// Waits until the client disconnected, or the stream was ended because the client did not read.
    pub async fn closed(&self) {
        self.items.closed().await;
    }
}

impl<T, E> ResponseStream<T, E> {
    /// Notes that the client still reads the message that was taken last.
    pub fn note_progress(&self) {
        *self.0.last_read.lock() = Instant::now();
    }
}

impl<T, E> Stream for ResponseStream<T, E> {
    type Item = Result<T, E>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let polled = self.0.items.lock().poll_recv(cx);
        if polled.is_pending() {
            *self.0.lagging_since.lock() = None;
        }
        // A message that was queued while the stream was ended would follow a gap.
        polled.map(|item| match item.filter(|_| !self.0.is_ended.load(Ordering::SeqCst)) {
            Some(item) => {
                let now = Instant::now();
                *self.0.last_read.lock() = now;
                self.0.lagging_since.lock().get_or_insert(now);
                Some(item.message)
            }
            None => self.0.end.lock().take().map(Err),
        })
    }
}

impl<T, E> Drop for ResponseStream<T, E> {
    fn drop(&mut self) {
        self.0.close();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use futures::StreamExt;
    use tokio::time::timeout;

    const IDLE: Duration = Duration::from_millis(200);

    fn limits() -> StreamLimits {
        StreamLimits { messages: 4, bytes: 100, idle: IDLE, memory: None }
    }

    #[tokio::test]
    async fn queue_is_bounded_in_bytes_and_holds_a_large_message_alone() {
        let (sender, mut responses) = response_channel::<_, GatewayError>(limits());
        assert!(sender.send("a", 60).await);
        let mut second = Box::pin(sender.send("b", 60));
        assert!(futures::poll!(&mut second).is_pending());
        assert_eq!(responses.next().await.unwrap().unwrap(), "a");
        assert!(second.await);
        assert_eq!(responses.next().await.unwrap().unwrap(), "b");
        assert!(sender.send("large", 1_000_000).await);
        assert!(futures::poll!(Box::pin(sender.send("c", 1))).is_pending());
    }

    #[tokio::test]
    async fn unread_stream_ends_with_an_error_and_frees_its_memory() {
        let memory = ByteBudget::new(1 << 20);
        let (sender, mut responses) = response_channel::<_, GatewayError>(StreamLimits {
            memory: Some(memory.clone()),
            ..limits()
        });
        assert!(sender.send("a", 80_000).await);
        let begun = Instant::now();
        assert!(!sender.send("b", 80_000).await);
        assert!(begun.elapsed() >= IDLE && begun.elapsed() < IDLE * 10);
        assert_eq!(memory.used(), 0, "the queue must be empty");
        drop(sender);
        // An error, since a plain end of the stream would look like a complete response.
        let error = responses.next().await.unwrap().unwrap_err();
        assert!(matches!(error, GatewayError::NotRead(_)), "{error}");
        assert!(responses.next().await.is_none());
    }

    #[tokio::test]
    async fn only_the_unread_stream_gives_its_memory_to_another() {
        let limits = StreamLimits { memory: Some(ByteBudget::new(100_000)), ..limits() };
        let [(idle, mut read), (done, mut unread), (late, _responses)] =
            [(); 3].map(|()| response_channel::<_, GatewayError>(limits.clone()));
        assert!(idle.send("a", 80_000).await && read.next().await.unwrap().is_ok());
        assert!(done.send("b", 80_000).await);
        drop(done);
        assert!(late.send("c", 80_000).await);
        assert!(matches!(unread.next().await, Some(Err(GatewayError::NotRead(_)))));
        assert!(idle.send("d", 1).await && read.next().await.unwrap().is_ok());
    }

    #[tokio::test]
    async fn message_keeps_its_charge_until_the_memory_of_streams_covers_it() {
        let (streams, queries) =
            (ByteBudget::new(100_000), isotherm_memory::Tiers::new(Pool::Queries, 1 << 20, 0));
        let limits = StreamLimits { memory: Some(streams.clone()), ..limits() };
        let (sender, _responses) = response_channel::<_, GatewayError>(limits);
        let (other, mut charge) = (streams.take(80_000), queries.charge());
        charge.set(80_000);
        let mut sending = Box::pin(sender.send_charged("a", 80_000, Some(charge)));
        assert!(futures::poll!(&mut sending).is_pending());
        assert_eq!(queries.large().used(), 80_000);
        drop(other);
        assert!(sending.await);
        assert_eq!((queries.large().used(), streams.used()), (0, 80_000));
    }

    #[tokio::test]
    async fn stream_of_a_slow_reader_is_not_ended() {
        let (sender, mut responses) = response_channel::<_, GatewayError>(limits());
        for _ in 0..4 {
            assert!(sender.send("small", 25).await);
        }
        // It fits only after all four were read, which takes longer than `IDLE`.
        let sending = isotherm_task::spawn(async move { sender.send("large", 100).await });
        for _ in 0..4 {
            tokio::time::sleep(IDLE * 2 / 3).await;
            assert_eq!(responses.next().await.unwrap().unwrap(), "small");
        }
        assert!(sending.await.unwrap());
        assert_eq!(responses.next().await.unwrap().unwrap(), "large");
        assert!(responses.next().await.is_none());
    }

    #[tokio::test]
    async fn disconnect_of_the_client_ends_the_stream_at_once() {
        let (sender, responses) = response_channel::<_, GatewayError>(limits());
        assert!(sender.send("a", 100).await);
        let sending = isotherm_task::spawn(async move { sender.send("b", 100).await });
        drop(responses);
        assert!(!timeout(IDLE / 2, sending).await.unwrap().unwrap());
    }
}
