//! A network in memory from which members can be isolated.

use crate::state::MetaState;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, SinkExt, StreamExt};
use isotherm_raft::{
    FrameHeader, FrameReceiver, FrameSink, FrameSource, Group, PeerSender, SendError,
};
use isotherm_types::NodeId;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::PollSender;

/// The network in memory.
#[derive(Default)]
pub(super) struct Net {
    groups: Mutex<HashMap<NodeId, Weak<Group<MetaState>>>>,
    isolated: Mutex<HashSet<NodeId>>,
    /// Added to every call. Streams are not delayed.
    pub round_trip: Mutex<Duration>,
}

impl Net {
    /// Isolates `member` from all others, or reconnects it.
    pub(super) fn set_isolated(&self, member: NodeId, is_isolated: bool) {
        let mut isolated = self.isolated.lock();
        if is_isolated {
            isolated.insert(member)
        } else {
            isolated.remove(&member)
        };
    }

    /// Whether one of the pair is isolated.
    fn is_cut(&self, pair: [NodeId; 2]) -> bool {
        let isolated = self.isolated.lock();
        pair.iter().any(|member| isolated.contains(member))
    }

    /// Connects a member.
    pub(super) fn connect(&self, member: NodeId, group: &Arc<Group<MetaState>>) {
        self.groups.lock().insert(member, Arc::downgrade(group));
    }

    fn reach(&self, from: NodeId, to: NodeId) -> Result<Arc<Group<MetaState>>, SendError> {
        let group = self.groups.lock().get(&to).and_then(Weak::upgrade);
        let group = group.filter(|_| !self.is_cut([from, to]));
        group.ok_or_else(|| SendError::Unreachable("isolated".into()))
    }
}

/// Sends the messages of one member.
pub(super) struct NetSender {
    pub net: Arc<Net>,
    pub from: NodeId,
}

/// Forwards frames until either end is dropped or one of the pair is isolated.
async fn pump(
    net: Arc<Net>,
    pair: [NodeId; 2],
    mut inbound: mpsc::Receiver<Bytes>,
    outbound: mpsc::Sender<Result<Bytes, SendError>>,
) {
    while let Some(frame) = inbound.recv().await {
        if net.is_cut(pair) {
            let isolated = SendError::Unreachable("isolated".into());
            let _ = outbound.send(Err(isolated)).await;
            return;
        }
        if outbound.send(Ok(frame)).await.is_err() {
            return;
        }
    }
}

/// One direction of a stream.
fn direction(net: &Arc<Net>, pair: [NodeId; 2]) -> (FrameSink, FrameSource) {
    let (sink, sent) = mpsc::channel(16);
    let (received, source) = mpsc::channel(16);
    tokio::spawn(pump(net.clone(), pair, sent, received));
    let closed = |_| SendError::Unreachable("the other end is closed".into());
    let sink = PollSender::new(sink).sink_map_err(closed);
    (Box::pin(sink), Box::pin(ReceiverStream::new(source)))
}

impl PeerSender for NetSender {
    fn call(
        &self,
        to: NodeId,
        header: FrameHeader,
        payload: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        let (net, from) = (self.net.clone(), self.from);
        async move {
            let called = net.reach(from, to)?.call(from, header, payload);
            let round_trip = *net.round_trip.lock();
            let called = async {
                let response = called.await;
                if !round_trip.is_zero() {
                    tokio::time::sleep(round_trip).await;
                }
                response
            };
            let response = tokio::time::timeout(timeout, called).await;
            let response = response.map_err(|_| SendError::TimedOut)?.map_err(SendError::Refused);
            net.reach(from, to).and(response)
        }
        .boxed()
    }

    fn open_stream(
        &self,
        to: NodeId,
        header: FrameHeader,
    ) -> BoxFuture<'static, Result<(FrameSink, FrameSource), SendError>> {
        let (net, from) = (self.net.clone(), self.from);
        async move {
            let group = net.reach(from, to)?;
            let (sink, server_source) = direction(&net, [from, to]);
            let (server_sink, source) = direction(&net, [from, to]);
            tokio::spawn(group.stream(from, header, server_source, server_sink));
            Ok((sink, source))
        }
        .boxed()
    }

    fn send_snapshot(
        &self,
        to: NodeId,
        header: FrameHeader,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        let (net, from) = (self.net.clone(), self.from);
        async move {
            let sent = net.reach(from, to)?.snapshot(from, header, chunks.map(Ok).boxed());
            let response = tokio::time::timeout(timeout, sent).await;
            response.map_err(|_| SendError::TimedOut)?.map_err(SendError::Refused)
        }
        .boxed()
    }
}
