//! Traits between Raft and the transport, which the process implements.
//!
//! This crate encodes openraft's messages and does not depend on the transport; the transport carries opaque
//! payloads. A frame names its group, both replicas and a method. The receiver refuses a frame for a replica
//! that it does not host.

use bytes::Bytes;
use futures::Sink;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// Addresses and method of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FrameHeader {
    /// The Raft group: a range, or the group of the meta service.
    pub range: RangeId,
    /// The sending replica.
    pub from_replica: ReplicaId,
    /// The receiving replica.
    pub to_replica: ReplicaId,
    /// Number of a [`Method`](crate::network::Method), or of a method of the process that hosts the group.
    pub method: u32,
}

/// Why a request got no response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SendError {
    /// The node cannot be reached. An immediate retry would fail as well.
    #[error("the node cannot be reached: {0}")]
    Unreachable(String),
    /// The receiver refused the request.
    #[error("refused: {0}")]
    Refused(String),
    /// No response before the timeout. The receiver may have executed the request.
    #[error("no answer in time")]
    TimedOut,
}

/// Sending half of a stream. Bounded. Dropping it closes this direction.
pub type FrameSink = Pin<Box<dyn Sink<Bytes, Error = SendError> + Send>>;

/// Receiving half of a stream. `None` means that the peer closed it; an error, that frames may be missing.
pub type FrameSource = BoxStream<'static, Result<Bytes, SendError>>;

/// Sends messages to other nodes.
pub trait PeerSender: Send + Sync + 'static {
    /// Sends a request and returns the response.
    fn call(
        &self,
        to: NodeId,
        header: FrameHeader,
        payload: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>>;

    /// Opens a stream in both directions. Frames arrive in order and without gaps; otherwise the source ends
    /// with an error.
    fn open_stream(
        &self,
        to: NodeId,
        header: FrameHeader,
    ) -> BoxFuture<'static, Result<(FrameSink, FrameSource), SendError>>;

    /// Sends a snapshot in chunks. `Ok` is the response of the receiver after it has installed the snapshot.
    fn send_snapshot(
        &self,
        to: NodeId,
        header: FrameHeader,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>>;
}

/// Receives messages from other nodes.
pub trait FrameReceiver: Send + Sync + 'static {
    /// Handles one request. An error is the reason of a refusal.
    fn call(
        self: Arc<Self>,
        from: NodeId,
        header: FrameHeader,
        payload: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>>;

    /// Serves a stream until it ends.
    fn stream(
        self: Arc<Self>,
        from: NodeId,
        header: FrameHeader,
        source: FrameSource,
        sink: FrameSink,
    ) -> BoxFuture<'static, ()>;

    /// Receives and installs a snapshot. `Ok` means that it is installed.
    fn snapshot(
        self: Arc<Self>,
        from: NodeId,
        header: FrameHeader,
        chunks: BoxStream<'static, Result<Bytes, SendError>>,
    ) -> BoxFuture<'static, Result<Bytes, String>>;
}
