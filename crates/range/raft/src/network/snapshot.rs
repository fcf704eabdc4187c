//! Interface for sending snapshots, implemented by the owner of a state machine.

use super::error::{network_error, rpc_error};
use crate::sender::{FrameHeader, SendError};
use crate::types::{BoxedSnapshot, Snapshot, SnapshotMeta, StreamingError, Vote};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_types::NodeId;
use std::io;
use std::time::Duration;

/// Splits a snapshot into chunks.
///
/// No chunk is produced before both sides have a snapshot slot ([`SnapshotSender::admit`]).
///
/// The receiver gets the chunks unchanged and must find the vote and the metadata in them. After it has
/// installed the snapshot, it responds with openraft's encoded response
/// ([`SnapshotResponse`](crate::types::SnapshotResponse)).
pub trait SnapshotSender: Send + Sync + 'static {
    /// What openraft passes from the state machine to the network.
    type SnapshotData: Send + 'static;
    /// A slot for sending a snapshot from this node. Released when dropped.
    type SnapshotSlot: Send + 'static;

    /// Reserves a slot on this node and at the replica on `to` that `header` names. An error is temporary:
    /// openraft retries after a pause, with a newer snapshot.
    fn admit(
        &self,
        to: NodeId,
        header: FrameHeader,
    ) -> BoxFuture<'static, Result<Self::SnapshotSlot, SendError>>;

    /// What the transfer of `data` may take beyond the time limit of every snapshot.
    fn extra_time(&self, _data: &Self::SnapshotData) -> Duration {
        Duration::ZERO
    }

    /// The chunks, produced on demand while `slot` is held. If the snapshot cannot be completed, the stream
    /// ends early, and the receiver must detect that.
    fn chunks(
        &self,
        slot: Self::SnapshotSlot,
        vote: Vote,
        meta: SnapshotMeta,
        data: Self::SnapshotData,
    ) -> io::Result<BoxStream<'static, Bytes>>;
}

/// The chunks of a snapshot, and its [`SnapshotSender::extra_time`].
type AcceptedSnapshot = (BoxStream<'static, Bytes>, Duration);

/// [`SnapshotSender`] as a trait object.
pub(super) trait DynSnapshotSender: Send + Sync {
    /// Reserves the slots, and begins to produce chunks.
    fn begin(
        &self,
        to: NodeId,
        header: FrameHeader,
        vote: Vote,
        snapshot: Snapshot<BoxedSnapshot>,
    ) -> BoxFuture<'_, Result<AcceptedSnapshot, StreamingError>>;
}

impl<S: SnapshotSender> DynSnapshotSender for S {
    fn begin(
        &self,
        to: NodeId,
        header: FrameHeader,
        vote: Vote,
        snapshot: Snapshot<BoxedSnapshot>,
    ) -> BoxFuture<'_, Result<AcceptedSnapshot, StreamingError>> {
        Box::pin(async move {
            let Snapshot { meta, snapshot } = snapshot;
            let data = snapshot.downcast::<S::SnapshotData>().map_err(|e| network_error(&e))?;
            let extra_time = self.extra_time(&data);
            let slot = self.admit(to, header).await.map_err(rpc_error)?;
            let chunks = self.chunks(slot, vote, meta, data).map_err(|e| network_error(&e))?;
            Ok((chunks, extra_time))
        })
    }
}
