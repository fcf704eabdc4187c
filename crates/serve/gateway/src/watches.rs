//! What watches and live totals take of a node.
//!
//! They last long, so they have their own memory, and leave that of other requests alone. Their rights are checked when they
//! begin, and the transport ends a connection whose rights change.

use crate::error::GatewayError;
use crate::responses::{ResponseSender, ResponseStream, StreamLimits, response_channel};
use crate::streams::StreamMessage;
use isotherm_client::WatchMemory;
use isotherm_transport::ByteBudget;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Most watches and live totals of a node.
const STREAMS_MAX: usize = 1024;
/// Memory for the changes that watches have read, for unread messages, and for the results of live totals.
const ROUNDS_BYTES: usize = 128 << 20;
const MESSAGES_BYTES: usize = 64 << 20;
const RESULTS_BYTES: usize = 64 << 20;
/// Smaller messages are bounded by the number of streams.
const SMALL_MESSAGE_BYTES: usize = 16 << 10;

/// The limits of all watches and live totals of a node.
pub(crate) struct Watches {
    streams: Arc<Semaphore>,
    pub rounds: WatchMemory,
    messages: ByteBudget,
    pub results: Arc<Semaphore>,
}

impl Default for Watches {
    fn default() -> Self {
        let messages = ByteBudget::new(MESSAGES_BYTES);
        let [streams, results] =
            [STREAMS_MAX, RESULTS_BYTES].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { streams, rounds: WatchMemory::new(ROUNDS_BYTES), messages, results }
    }
}

/// The sending half of a watch or a live total.
pub(crate) struct WatchSender<M: StreamMessage> {
    pub responses: ResponseSender<M, M::Error>,
    memory: ByteBudget,
    _place: OwnedSemaphorePermit,
}

impl<M: StreamMessage> WatchSender<M> {
    pub fn open(
        watches: &Watches,
        limits: StreamLimits,
    ) -> Result<(Self, ResponseStream<M, M::Error>), GatewayError> {
        let place = watches.streams.clone().try_acquire_owned();
        let _place = place
            .map_err(|_| GatewayError::busy("this node has too many watches: use another node"))?;
        let (responses, stream) = response_channel(StreamLimits { memory: None, ..limits });
        Ok((Self { responses, memory: watches.messages.clone(), _place }, stream))
    }

    /// Returns whether the client still reads. A large message waits for memory, which other clients free at the latest when their
    /// streams are ended as unread. A small one does not, so that those cannot hold up a client that keeps pace.
    pub async fn send(&self, message: M) -> bool {
        let bytes = message.bytes();
        let mut held = None;
        if bytes > SMALL_MESSAGE_BYTES {
            self.memory.waiter().ready().await;
            held = Some(self.memory.take(bytes));
        }
        self.responses.send_held(message, bytes, held).await
    }
}
