//! The node in whose process a client runs.

use futures::stream::BoxStream;
use isotherm_proto::internal::{RangeRequests, RangeResponses};
use isotherm_types::NodeId;
use tonic::Status;

/// A node that a client reaches without a socket. For the client inside of a node; not a stable API.
#[doc(hidden)]
pub trait LocalNode: Send + Sync {
    /// The id of the node.
    fn id(&self) -> NodeId;

    /// Opens a request stream, as `RangeService.Stream` does. After an error no request was read.
    fn stream(
        &self,
        requests: BoxStream<'static, RangeRequests>,
    ) -> Result<BoxStream<'static, Result<RangeResponses, Status>>, Status>;
}
