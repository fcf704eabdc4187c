//! Spans of requests, for logs and traces at level DEBUG.

use super::Replica;
use tracing::Span;

impl Replica {
    /// A span for a request of this kind. While DEBUG is off it is empty and costs a comparison: the fields
    /// are not evaluated.
    pub(crate) fn request_span(&self, kind: &'static str) -> Span {
        tracing::debug_span!(
            "request",
            kind,
            node_id = %self.ctx.node,
            range_id = %self.range,
            term = self.term(),
        )
    }

    fn term(&self) -> u64 {
        self.instance.load().as_ref().map_or(0, |instance| instance.term())
    }
}
