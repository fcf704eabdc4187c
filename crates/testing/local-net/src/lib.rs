//! A network inside one process that can be cut, for the unit tests of the range store and the meta service.

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{SinkExt, StreamExt};
use isotherm_raft::{FrameHeader, FrameReceiver, FrameSink, FrameSource, PeerSender, SendError};
use isotherm_types::{NodeId, RangeId};
use parking_lot::{Mutex, RwLock};
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, PollSender};

/// A reachable node, and the token that ends the streams to it.
#[derive(Clone)]
struct Attached {
    /// Weak, because the node owns its sender and so the network.
    receiver: Weak<dyn FrameReceiver>,
    gone: CancellationToken,
}

type Observer = Box<dyn Fn(FrameHeader, &Bytes) + Send + Sync>;

/// The network.
#[derive(Default)]
pub struct Net {
    nodes: RwLock<HashMap<NodeId, Attached>>,
    isolated: RwLock<HashSet<NodeId>>,
    /// Nodes that get single requests, but no streams: their replicas respond and fall behind.
    without_streams: RwLock<HashSet<NodeId>>,
    /// Notified when a node is detached: idle streams must end, too, because they keep its store alive.
    detached: tokio::sync::Notify,
    /// Number of messages of each range, including those in streams.
    frames: Mutex<HashMap<RangeId, u64>>,
    observer: RwLock<Option<Observer>>,
    /// Added to every call. Streams are not delayed.
    pub round_trip: Mutex<Duration>,
    /// Number of snapshots that were sent.
    pub snapshots: AtomicU64,
    /// While this lock is held for writing, no chunk of a snapshot arrives.
    pub snapshot_gate: Arc<tokio::sync::RwLock<()>>,
}

impl Net {
    /// The sender of node `from`.
    pub fn sender(self: &Arc<Self>, from: NodeId) -> Arc<dyn PeerSender> {
        Arc::new(LocalSender { net: self.clone(), from })
    }

    /// Makes `node` reachable, for as long as `receiver` has another owner.
    pub fn attach(&self, node: NodeId, receiver: Arc<dyn FrameReceiver>) {
        let (receiver, gone) = (Arc::downgrade(&receiver), CancellationToken::new());
        self.nodes.write().insert(node, Attached { receiver, gone });
    }

    /// Makes `node` unreachable for good, and ends the streams to it: an idle stream would otherwise keep its
    /// store alive.
    pub fn detach(&self, node: NodeId) {
        if let Some(node) = self.nodes.write().remove(&node) {
            node.gone.cancel();
        }
        self.detached.notify_waiters();
    }

    /// Isolates `node` from all others, or connects it again.
    pub fn isolate(&self, node: NodeId, cut: bool) {
        if cut {
            self.isolated.write().insert(node);
        } else {
            self.isolated.write().remove(&node);
        }
    }

    /// Ends the streams of `node` and prevents new ones, or allows them again.
    pub fn cut_streams(&self, node: NodeId, cut: bool) {
        if cut {
            self.without_streams.write().insert(node);
        } else {
            self.without_streams.write().remove(&node);
        }
    }

    /// Shows every call from now on to `observer`, with its payload.
    pub fn observe_calls(&self, observer: impl Fn(FrameHeader, &Bytes) + Send + Sync + 'static) {
        *self.observer.write() = Some(Box::new(observer));
    }

    /// Number of messages of `range` so far.
    pub fn frames_of(&self, range: RangeId) -> u64 {
        self.frames.lock().get(&range).copied().unwrap_or(0)
    }

    fn count(&self, range: RangeId) {
        *self.frames.lock().entry(range).or_default() += 1;
    }

    fn is_cut(&self, a: NodeId, b: NodeId) -> bool {
        let isolated = self.isolated.read();
        isolated.contains(&a) || isolated.contains(&b)
    }

    fn has_no_stream(&self, a: NodeId, b: NodeId) -> bool {
        let without = self.without_streams.read();
        without.contains(&a) || without.contains(&b) || self.is_cut(a, b)
    }

    fn has_both(&self, a: NodeId, b: NodeId) -> bool {
        let nodes = self.nodes.read();
        nodes.contains_key(&a) && nodes.contains_key(&b)
    }

    fn find(
        &self,
        from: NodeId,
        to: NodeId,
    ) -> Result<(Arc<dyn FrameReceiver>, CancellationToken), SendError> {
        if self.is_cut(from, to) {
            return Err(SendError::Unreachable("isolated by the test".into()));
        }
        let found = self.nodes.read().get(&to).cloned();
        let found = found.and_then(|node| Some((node.receiver.upgrade()?, node.gone)));
        found.ok_or_else(|| SendError::Unreachable("not running".into()))
    }
}

struct LocalSender {
    net: Arc<Net>,
    from: NodeId,
}

impl PeerSender for LocalSender {
    fn call(
        &self,
        to: NodeId,
        header: FrameHeader,
        payload: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        let (net, from) = (self.net.clone(), self.from);
        Box::pin(async move {
            net.count(header.range);
            if let Some(observe) = &*net.observer.read() {
                observe(header, &payload);
            }
            let (receiver, _) = net.find(from, to)?;
            let round_trip = *net.round_trip.lock();
            let called = async {
                let response = receiver.call(from, header, payload).await;
                if !round_trip.is_zero() {
                    tokio::time::sleep(round_trip).await;
                }
                response
            };
            let response = tokio::time::timeout(timeout, called).await;
            if net.is_cut(from, to) {
                return Err(SendError::TimedOut);
            }
            response.map_err(|_| SendError::TimedOut)?.map_err(SendError::Refused)
        })
    }

    fn open_stream(
        &self,
        to: NodeId,
        header: FrameHeader,
    ) -> BoxFuture<'static, Result<(FrameSink, FrameSource), SendError>> {
        let (net, from) = (self.net.clone(), self.from);
        Box::pin(async move {
            if net.has_no_stream(from, to) {
                return Err(SendError::Unreachable("cut by the test".into()));
            }
            let (receiver, gone) = net.find(from, to)?;
            let (sink, there) = pipe(net.clone(), (from, to), header.range, gone.clone());
            let (responses, source) = pipe(net, (to, from), header.range, gone);
            isotherm_task::spawn(receiver.stream(from, header, there, responses));
            Ok((sink, source))
        })
    }

    fn send_snapshot(
        &self,
        to: NodeId,
        header: FrameHeader,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        let (net, from) = (self.net.clone(), self.from);
        Box::pin(async move {
            let (receiver, _) = net.find(from, to)?;
            net.snapshots.fetch_add(1, Ordering::Relaxed);
            let gate = net.snapshot_gate.clone();
            let chunks = chunks.then(move |chunk| {
                let gate = gate.clone();
                async move {
                    let _open = gate.read().await;
                    Ok(chunk)
                }
            });
            let sent = receiver.snapshot(from, header, chunks.boxed());
            let response = tokio::time::timeout(timeout, sent).await;
            response.map_err(|_| SendError::TimedOut)?.map_err(SendError::Refused)
        })
    }
}

fn pipe(
    net: Arc<Net>,
    (from, to): (NodeId, NodeId),
    range: RangeId,
    gone: CancellationToken,
) -> (FrameSink, FrameSource) {
    let (sink, mut taken) = mpsc::channel::<Bytes>(64);
    let (given, source) = mpsc::channel(64);
    isotherm_task::spawn(async move {
        loop {
            tokio::select! {
                frame = taken.recv() => {
                    let Some(frame) = frame else { return };
                    net.count(range);
                    let cut = net.has_no_stream(from, to);
                    let frame = if cut { Err(SendError::Unreachable("cut by the test".into())) } else { Ok(frame) };
                    if given.send(frame).await.is_err() || cut {
                        return;
                    }
                }
                () = given.closed() => return,
                () = gone.cancelled() => return,
                () = net.detached.notified() => {
                    if !net.has_both(from, to) {
                        return;
                    }
                }
            }
        }
    });
    let gone = |_| SendError::Unreachable("closed".into());
    (Box::pin(PollSender::new(sink).sink_map_err(gone)), ReceiverStream::new(source).boxed())
}
