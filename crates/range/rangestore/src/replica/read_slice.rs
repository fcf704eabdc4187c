//! Reads for the executor of queries: rows and cached columns are folded on a scan thread.

use super::Replica;
use super::column_source::Stored;
use super::columns::query_bit;
use super::read::WhenAsleep;
use crate::context::RangeError;
use isotherm_columns::Miss;
use isotherm_pacer::Class;
use isotherm_query::{Slice, SliceBudget, SliceResult};
use std::sync::Arc;
use std::time::Duration;

/// Number of cached rows that count as one stored row in the load of a range.
const CACHED_ROWS_PER_ROW: u64 = 50;

impl Replica {
    /// Reads the first rows of a part of this range. `timeout` limits the wait for the range, but not that for the pacer.
    pub async fn read_slice(
        self: &Arc<Self>,
        slice: Slice,
        timeout: Duration,
    ) -> Result<SliceResult, RangeError> {
        let (part, at, tuning) = (slice.part.clone(), slice.at, &self.ctx.tuning);
        let takes_columns =
            if tuning.column_memory_bytes == 0 { Err(Miss::Off) } else { slice.takes_columns() };
        // Before the snapshot, which waits for a running apply: so the snapshot or the ticket has each change.
        let (ticket, verifies) = (
            takes_columns.map(|()| self.columns.ticket(&part.span, &self.ctx.columns)),
            tuning.verify_indexes,
        );
        let query = slice.columns().map_or(0, |(fields, _)| query_bit(fields));
        let taken = self.span_snapshot(part.version, &part.span, Some(at), WhenAsleep::SleepOn);
        let taken = tokio::time::timeout(timeout, taken).await;
        let (snapshot, owned, _) = taken.map_err(|_| self.span_timed_out())??;
        if owned != part.span {
            // The range has only a part of the span: the client must refresh its route.
            return Err(RangeError::EpochMismatch { current: Vec::new() });
        }
        let fold = move |budget: &mut SliceBudget<'_>| {
            let stored = Stored::new(&snapshot, &owned);
            let read =
                slice.read(&stored, ticket.as_ref().map_err(|miss| *miss), verifies, budget)?;
            Ok((read, stored.examined.into_inner()))
        };
        let ((read, outcome), (examined, mut seen)) =
            self.read_snapshot(Class::Queries, at, fold).await?;
        if outcome.has_mismatch {
            self.report_wrong_columns();
        }
        self.disk_columns.note_slice(query, outcome.scanned_rows > outcome.cached_rows);
        self.disk_reads.note_slice(at, outcome.disk_rows);
        outcome.chunk_starts.iter().for_each(|key| seen.see(key));
        self.load.note_scan(
            examined + outcome.cached_rows / CACHED_ROWS_PER_ROW,
            outcome.bytes,
            &seen,
        );
        Ok(read)
    }
}
