//! How many rows a replica has. Nothing here is a request: no quorum is asked, and a sleeping replica stays asleep.

use super::Replica;
use isotherm_storage::RowTally;
use isotherm_types::{KeyRange, Timestamp};

impl Replica {
    /// The span of the range and the number of its rows, if they are counted and all in `span`. Blocking: it waits for a
    /// running apply.
    pub(crate) fn rows_within(&self, span: &KeyRange) -> Option<(KeyRange, u64)> {
        let state = self.state.blocking_lock();
        let rows = self.rows.count_at(Timestamp::MAX)?;
        span.covers(&state.descriptor.span).then(|| (state.descriptor.span.clone(), rows))
    }

    /// Estimates the rows that the range has in `span`. `None`: it has no such keys, or cannot be read. Blocking.
    pub(crate) fn estimate_rows(&self, span: &KeyRange) -> Option<RowTally> {
        // The lock makes the number that of the snapshot.
        let state = self.state.blocking_lock();
        let range = state.descriptor.span.clone();
        let part = range.intersect(span)?;
        // After an error the next apply or flush has the state loaded again.
        let snapshot = self.rows.snapshot().ok()?;
        let counted = self.rows.count_at(Timestamp::MAX);
        drop(state);
        self.ctx.data.estimate_rows(&snapshot, &part, &range, counted).ok()
    }
}
