//! Response streams that are bounded in bytes and in time.
//!
//! A client that does not read its stream would keep resources of the node in use: messages, a snapshot, a
//! permit for an aggregate. So a stream queues few bytes, the sender waits while the queue is full, and the
//! stream ends with an error when the client reads nothing for some time.

use crate::error::GatewayError;
use crate::metrics as names;
use futures::Stream;
use isotherm_transport::BytesHeld;
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

/// Time limit for getting memory for a message from the budget of all streams; then the stream is refused.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(5);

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
    /// Memory budget shared with other streams, one permit per byte.
    pub memory: Option<Arc<Semaphore>>,
}

struct Item<T, E> {
    message: Result<T, E>,
    _bytes: OwnedSemaphorePermit,
    _memory: Option<OwnedSemaphorePermit>,
    /// Released when the message is sent.
    _held: Option<BytesHeld>,
}

struct Queue<T, E> {
    items: Mutex<mpsc::Receiver<Item<T, E>>>,
    /// When the client read a message last.
    last_read: Mutex<Instant>,
    /// The error with which the stream ends early.
    end: Mutex<Option<E>>,
}

impl<T, E> Queue<T, E> {
    /// Refuses further messages and drops the queued ones.
    fn close(&self) {
        let mut items = self.items.lock();
        items.close();
        while items.try_recv().is_ok() {}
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
    let queue = Arc::new(Queue { items: received, last_read, end: Mutex::new(None) });
    let bytes = Arc::new(Semaphore::new(limits.bytes));
    (ResponseSender { items, queue: queue.clone(), bytes, limits }, ResponseStream(queue))
}

impl<T, E: From<GatewayError>> ResponseSender<T, E> {
    /// Sends a message of `bytes` bytes as soon as it fits into the queue. Returns whether the client still
    /// reads.
    pub async fn send(&self, message: T, bytes: usize) -> bool {
        self.send_held(message, bytes, None).await
    }

    /// The same for a message whose memory `held` is released when the message is sent.
    pub async fn send_held(&self, message: T, bytes: usize, held: Option<BytesHeld>) -> bool {
        tokio::select! {
            is_sent = self.queue_up(message, bytes, held) => is_sent,
            () = self.items.closed() => false,
        }
    }

    async fn queue_up(&self, message: T, bytes: usize, held: Option<BytesHeld>) -> bool {
        let permits = |max: usize| u32::try_from(bytes.min(max)).unwrap_or(u32::MAX);
        let memory = match &self.limits.memory {
            None => None,
            Some(memory) => {
                let waited = memory.clone().acquire_many_owned(permits(self.limits.bytes));
                match timeout(MEMORY_TIMEOUT, waited).await {
                    Ok(permit) => permit.ok(),
                    Err(_) => {
                        let why = "too many unread responses on this node: try again later";
                        self.end(GatewayError::busy(why));
                        return false;
                    }
                }
            }
        };
        let reserved = async {
            let bytes = self.bytes.clone().acquire_many_owned(permits(self.limits.bytes)).await;
            let slot = self.items.reserve().await;
            Some((bytes.ok()?, slot.ok()?))
        };
        match self.while_read(reserved).await {
            Some(Some((bytes, slot))) => {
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
                let idle = self.limits.idle.as_secs_f64();
                self.end(GatewayError::NotRead(format!(
                    "nothing was read from this stream for {idle} s, so it was ended: request the rest \
                     again, and read it without such pauses"
                )));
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
            let _ = self.items.try_send(item);
        }
    }

    /// Ends the stream with an error after the queued messages. If the client does not read, the queued
    /// messages are dropped.
    pub async fn fail(&self, error: E) {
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
            self.end(GatewayError::NotRead("this stream was not read".to_owned()));
        }
    }

    fn end(&self, error: GatewayError) {
        metrics::counter!(names::STREAMS_GIVEN_UP).increment(1);
        *self.queue.end.lock() = Some(error.into());
        self.queue.close();
    }

    /// Whether a small message fits into the queue without waiting.
    pub fn has_room(&self) -> bool {
        self.items.capacity() > 0 && self.bytes.available_permits() >= SMALL_BYTES
    }

    /// Waits until the client disconnected, or the stream was ended because the client did not read.
    pub async fn closed(&self) {
        self.items.closed().await;
    }
}

impl<T, E> Stream for ResponseStream<T, E> {
    type Item = Result<T, E>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let polled = self.0.items.lock().poll_recv(cx);
        polled.map(|item| match item {
            Some(item) => {
                *self.0.last_read.lock() = Instant::now();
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
        let memory = Arc::new(Semaphore::new(1_000));
        let (sender, mut responses) = response_channel::<_, GatewayError>(StreamLimits {
            memory: Some(memory.clone()),
            ..limits()
        });
        assert!(sender.send("a", 80).await);
        let begun = Instant::now();
        assert!(!sender.send("b", 80).await);
        assert!(begun.elapsed() >= IDLE && begun.elapsed() < IDLE * 10);
        assert_eq!(memory.available_permits(), 1_000, "the queue must be empty");
        drop(sender);
        // An error, since a plain end of the stream would look like a complete response.
        let error = responses.next().await.unwrap().unwrap_err();
        assert!(matches!(error, GatewayError::NotRead(_)), "{error}");
        assert!(responses.next().await.is_none());
    }

    #[tokio::test]
    async fn stream_of_a_slow_reader_is_not_ended() {
        let (sender, mut responses) = response_channel::<_, GatewayError>(limits());
        for _ in 0..4 {
            assert!(sender.send("small", 25).await);
        }
        // It fits only after all four were read, which takes longer than `IDLE`.
        let sending = tokio::spawn(async move { sender.send("large", 100).await });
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
        let sending = tokio::spawn(async move { sender.send("b", 100).await });
        drop(responses);
        assert!(!timeout(IDLE / 2, sending).await.unwrap().unwrap());
    }
}
