//! Connects the client inside of this node to its ranges, without a socket.
//!
//! The stream is served like that of any other client, so it has the same limits and errors.

use crate::service::{RangeRpc, Ready};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_client::{EarlyTimestamp, LocalNode};
use isotherm_proto::internal::{RangeRequests, RangeResponses};
use isotherm_transport::Principal;
use isotherm_types::{NodeId, RangeId, Timestamp};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// Pause between two questions to a node that starts or stops.
const NOT_READY_PAUSE: Duration = Duration::from_secs(1);

/// This node as its own client sees it.
pub struct Loopback {
    id: NodeId,
    /// Weak, because it contains the client: a cycle would keep the store open.
    ready: Weak<OnceLock<Ready>>,
    stop: CancellationToken,
}

impl Loopback {
    /// Passes requests to `range_rpc` until `stop`. Those in progress then still get their responses.
    pub fn new(id: NodeId, range_rpc: &RangeRpc, stop: CancellationToken) -> Self {
        Self { id, ready: Arc::downgrade(&range_rpc.0), stop }
    }
}

impl LocalNode for Loopback {
    fn id(&self) -> NodeId {
        self.id
    }

    fn timestamp(&self) -> BoxFuture<'static, Option<Timestamp>> {
        let asked = self.ready.upgrade().and_then(|ready| Some(ready.get()?.oracle.timestamp()));
        Box::pin(async move { asked?.await.ok() })
    }

    fn early_timestamp(&self) -> BoxFuture<'static, Option<EarlyTimestamp>> {
        let ready = self.ready.upgrade();
        let asked = ready.and_then(|ready| Some(ready.get()?.oracle.early_timestamp()));
        Box::pin(async move {
            let early = asked?.await.ok()?;
            let confirmation = early.confirmation;
            let is_confirmed = Box::pin(async move { confirmation.await.is_ok() });
            Some(EarlyTimestamp { at: early.ts, is_confirmed })
        })
    }

    fn successor(&self, range: RangeId, node: NodeId) -> Result<NodeId, Duration> {
        let ready = self.ready.upgrade().ok_or(NOT_READY_PAUSE)?;
        ready.get().ok_or(NOT_READY_PAUSE)?.store.successor(range, node)
    }

    fn note_unserved(&self) {
        if let Some(ready) = self.ready.upgrade()
            && let Some(ready) = ready.get()
        {
            ready.requests.note_unserved();
        }
    }

    fn stream(
        &self,
        requests: BoxStream<'static, RangeRequests>,
    ) -> Result<BoxStream<'static, Result<RangeResponses, Status>>, Status> {
        let ready = self.ready.upgrade().filter(|_| !self.stop.is_cancelled());
        let ready = ready.ok_or_else(|| Status::unavailable("this node is stopping"))?;
        let requests = requests.take_until(self.stop.clone().cancelled_owned()).map(Ok).boxed();
        // Unrestricted, like the certificate of a node: the gateway has checked and audited its callers.
        Ok(RangeRpc(ready).open_stream(Principal::default(), true, requests)?.boxed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_are_refused_while_the_node_starts_or_stops() {
        let (range_rpc, stop) = (RangeRpc::default(), CancellationToken::new());
        let node = Loopback::new(NodeId(1), &range_rpc, stop.clone());
        let refusal = || {
            let opened = node.stream(futures::stream::empty().boxed());
            opened.err().map(|status| status.message().to_owned())
        };
        assert_eq!(refusal().as_deref(), Some("this node is starting"));
        stop.cancel();
        assert_eq!(refusal().as_deref(), Some("this node is stopping"));
    }
}
