//! What watches and live totals take of a node.
//!
//! Their rights are checked when they begin, and the transport ends a connection whose rights change.

use crate::error::GatewayError;
use crate::responses::{ResponseSender, ResponseStream, StreamLimits, response_channel};
use crate::streams::StreamMessage;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Most watches and live totals of a node.
pub(crate) const STREAMS_MAX: usize = 1024;

/// The sending half of a watch or a live total.
pub(crate) struct WatchSender<M: StreamMessage> {
    pub responses: ResponseSender<M, M::Error>,
    _permit: OwnedSemaphorePermit,
}

impl<M: StreamMessage> WatchSender<M> {
    pub fn open(
        watches: &Arc<Semaphore>,
        limits: StreamLimits,
    ) -> Result<(Self, ResponseStream<M, M::Error>), GatewayError> {
        let permit = watches.clone().try_acquire_owned();
        let _permit = permit
            .map_err(|_| GatewayError::busy("this node has too many watches: use another node"))?;
        let (responses, stream) = response_channel(limits);
        Ok((Self { responses, _permit }, stream))
    }

    /// Returns whether the client still reads.
    pub async fn send(&self, message: M) -> bool {
        let bytes = message.bytes();
        self.responses.send(message, bytes).await
    }
}
