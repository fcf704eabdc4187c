//! The oracle's time, estimated without a request. It decides only when work begins, never what has expired.

use crate::context::StoreContext;
use isotherm_types::Timestamp;
use std::time::Instant;

/// The newest timestamp of the node, and when it was first seen here.
#[derive(Default)]
pub struct TimeEstimate(Option<(Timestamp, Instant)>);

impl TimeEstimate {
    /// About the current timestamp. Requests one only if the node has never got any.
    pub async fn now(&mut self, ctx: &StoreContext) -> Timestamp {
        if ctx.oracle.newest() == Timestamp::ZERO && !ctx.oracle.is_down() {
            // After an error the next call asks again.
            let _ = ctx.oracle.timestamp().await;
        }
        let newest = ctx.oracle.newest();
        self.0.take_if(|(known, _)| *known != newest);
        let (_, seen) = self.0.get_or_insert_with(|| (newest, Instant::now()));
        let ms = newest.physical_ms() + seen.elapsed().as_millis() as u64;
        // The safe point follows the oracle even on an idle node, and so limits the error.
        Timestamp::from_physical_ms(ms).max(ctx.safe_point.get())
    }
}
