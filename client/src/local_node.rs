//! The node in whose process a client runs.

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_proto::internal::{RangeRequests, RangeResponses};
use isotherm_types::{NodeId, RangeId, Timestamp};
use std::time::Duration;
use tonic::Status;

/// A timestamp for a read that computes while a quorum confirms it. Not a stable API.
#[doc(hidden)]
pub struct EarlyTimestamp {
    /// A read at it is exact, but may lack acknowledged writes unless it is confirmed.
    pub at: Timestamp,
    /// Whether `at` lies above all timestamps that were issued before its request. The round runs without being polled.
    pub is_confirmed: BoxFuture<'static, bool>,
}

impl EarlyTimestamp {
    pub(crate) fn confirmed(at: Timestamp) -> Self {
        Self { at, is_confirmed: Box::pin(std::future::ready(true)) }
    }
}

/// A node that a client reaches without a socket. For the client inside of a node; not a stable API.
#[doc(hidden)]
pub trait LocalNode: Send + Sync {
    /// The id of the node.
    fn id(&self) -> NodeId;

    /// A timestamp that was requested after this call began; `None` if the node cannot get one.
    fn timestamp(&self) -> BoxFuture<'static, Option<Timestamp>> {
        Box::pin(std::future::ready(None))
    }

    /// Like [`Self::timestamp`], ahead of its quorum round.
    fn early_timestamp(&self) -> BoxFuture<'static, Option<EarlyTimestamp>> {
        Box::pin(std::future::ready(None))
    }

    /// The node that has taken `range` over from the silent `node`, or else the time after which to ask again.
    fn successor(&self, _range: RangeId, _node: NodeId) -> Result<NodeId, Duration> {
        Err(Duration::from_secs(1))
    }

    /// Counts a request that no leader has served within its time limit.
    fn note_unserved(&self) {}

    /// Opens a request stream, as `RangeService.Stream` does. After an error no request was read.
    fn stream(
        &self,
        requests: BoxStream<'static, RangeRequests>,
    ) -> Result<BoxStream<'static, Result<RangeResponses, Status>>, Status>;
}
