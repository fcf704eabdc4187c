//! Receives messages of other processes.

use crate::convert::{from_wire, send_error, sink, source};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use isotherm_raft::FrameReceiver;
use isotherm_transport::{FrameHandler, Header, StreamReceiver, StreamSender, TransportError};
use std::sync::{Arc, OnceLock};

/// Passes received messages to the range store or the Raft group of the meta service. Refuses them until that
/// is open: the servers start first, so that other processes get a refusal instead of a timeout.
#[derive(Clone, Default)]
pub struct Inbox(Arc<OnceLock<Arc<dyn FrameReceiver>>>);

impl Inbox {
    /// Sets the receiver. Only the first call has an effect: a process has one receiver.
    pub fn open(&self, receiver: Arc<dyn FrameReceiver>) {
        let _ = self.0.set(receiver);
    }

    fn receiver(&self) -> Result<Arc<dyn FrameReceiver>, String> {
        self.0.get().cloned().ok_or_else(|| "this process is starting".to_owned())
    }
}

impl FrameHandler for Inbox {
    fn call(&self, header: Header, payload: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let (from, frame) = from_wire(&header);
        match self.receiver() {
            Ok(receiver) => receiver.call(from, frame, payload),
            Err(why) => Box::pin(async { Err(why) }),
        }
    }

    fn stream(
        &self,
        header: Header,
        inbound: StreamReceiver,
        outbound: StreamSender,
    ) -> BoxFuture<'static, ()> {
        let (from, frame) = from_wire(&header);
        match self.receiver() {
            Ok(receiver) => receiver.stream(from, frame, source(inbound), sink(outbound)),
            // Dropping both halves of the stream closes it on the other side.
            Err(_) => Box::pin(async {}),
        }
    }

    fn snapshot(
        &self,
        header: Header,
        chunks: BoxStream<'static, Result<Bytes, TransportError>>,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        let (from, frame) = from_wire(&header);
        match self.receiver() {
            Ok(receiver) => receiver.snapshot(from, frame, chunks.map_err(send_error).boxed()),
            Err(why) => Box::pin(async { Err(why) }),
        }
    }
}
