//! Reads for the executor of queries: rows are folded in place, on a scan thread.

use super::Replica;
use super::read::WhenAsleep;
use crate::context::RangeError;
use crate::load::ScannedRows;
use isotherm_query::{Slice, SliceBudget, SliceResult};
use isotherm_storage::DataSnapshot;
use std::sync::Arc;

/// A span with more bytes on disk is read without filling the block cache.
const LARGE_BYTES: u64 = 64 << 20;

impl Replica {
    /// Reads the first rows of a part of this range.
    pub async fn read_slice(self: &Arc<Self>, slice: Slice) -> Result<SliceResult, RangeError> {
        let (part, at) = (slice.part.clone(), slice.at);
        let read = self.read_span(
            part.version,
            &part.span,
            Some(at),
            WhenAsleep::SleepOn,
            move |snapshot, owned, _, budget| {
                let is_whole = owned == slice.part.span;
                is_whole.then(|| fold(snapshot, &slice, budget)).transpose()
            },
        );
        let Some((read, examined, seen)) = read.await? else {
            // The range has only a part of the span: the client must refresh its route.
            return Err(RangeError::EpochMismatch { current: Vec::new() });
        };
        if let Some(work) = read.work() {
            self.load.note_scan(examined, work.bytes, &seen);
        }
        Ok(read)
    }
}

/// Folds the rows of a slice until it ends. Also returns the number of examined rows, and a sample of those
/// that are visible.
fn fold(
    snapshot: &DataSnapshot,
    slice: &Slice,
    budget: &mut SliceBudget<'_>,
) -> isotherm_storage::Result<(SliceResult, u64, ScannedRows)> {
    let mut fold = slice.fold(budget);
    let (mut examined, mut seen) = (0, ScannedRows::default());
    let span = &slice.part.span;
    let is_large = snapshot.approximate_size(span) > LARGE_BYTES;
    let last = snapshot.visit(span, slice.at, is_large, |row| {
        examined += 1;
        if row.value.is_some() {
            seen.see(row.key);
        }
        fold.see_typed(row.key, row.value, row.kind, row.expires_at, row.cost)
    })?;
    Ok((fold.finish(last), examined, seen))
}
