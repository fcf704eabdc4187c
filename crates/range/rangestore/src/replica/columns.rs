//! The stored rows as cached columns read them, and the comparison of both.

use super::Replica;
use crate::context::RangeError;
use crate::load::ScannedRows;
use crate::metrics as names;
use isotherm_columns::{StoredRow, StoredRows, Version};
use isotherm_storage::{DataSnapshot, StorageError, Visited};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::cell::{OnceCell, RefCell};
use std::ops::ControlFlow;
use std::sync::Arc;

/// A span with more bytes on disk is read without filling the block cache.
const LARGE_BYTES: u64 = 64 << 20;

/// A snapshot that notes what is read of it, for the load of the range.
pub(super) struct Stored<'a> {
    snapshot: &'a DataSnapshot,
    /// All that is still to be read.
    span: &'a KeyRange,
    is_large: OnceCell<bool>,
    /// The number of examined rows, and a sample of the visible ones.
    pub examined: RefCell<(u64, ScannedRows)>,
}

impl<'a> Stored<'a> {
    pub fn new(snapshot: &'a DataSnapshot, span: &'a KeyRange) -> Self {
        Self { snapshot, span, is_large: OnceCell::new(), examined: RefCell::default() }
    }
}

impl StoredRows for Stored<'_> {
    type Error = StorageError;

    fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        mut see: impl FnMut(StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, StorageError> {
        let is_large =
            *self.is_large.get_or_init(|| self.snapshot.approximate_size(self.span) > LARGE_BYTES);
        let (examined, seen) = &mut *self.examined.borrow_mut();
        self.snapshot.visit(
            span,
            at,
            is_large,
            |Visited { key, value, kind, expires_at, changed_at, newest, cost }| {
                *examined += 1;
                let visible = value.inspect(|_| seen.see(key)).map(|value| Version {
                    value,
                    kind,
                    expires_at,
                });
                let newest =
                    newest.map(|(value, kind, expires_at)| Version { value, kind, expires_at });
                see(StoredRow { key, visible, newest, changed_at, cost })
            },
        )
    }
}

impl Replica {
    /// Compares a random chunk with the rows. Returns whether they are equal; `None` without a chunk.
    pub(crate) async fn verify_chunk(self: &Arc<Self>) -> Result<Option<bool>, RangeError> {
        let (replica, random) = (self.clone(), fastrand::usize(..));
        let take = move || {
            let state = replica.state.lock();
            let (chunk, rows) = (replica.columns.any_chunk(random)?, replica.rows.snapshot().ok()?);
            // Otherwise its rows may be deleted already, or belong to another range.
            let has_rows = !replica.stop.is_cancelled() && !replica.is_retired();
            has_rows.then(|| (chunk.newest().max(state.applied.last_ts), chunk, rows))
        };
        let taken =
            isotherm_task::blocking(take).await.map_err(|e| RangeError::Internal(e.to_string()))?;
        let Some((at, chunk, rows)) = taken else { return Ok(None) };
        let compared =
            self.ctx.scans.run(move |_| chunk.equals(&Stored::new(&rows, &KeyRange::all()), at));
        let is_equal = compared.await?.map_err(|error| self.read_failed(error))?;
        metrics::counter!(names::COLUMN_SAMPLES).increment(1);
        if !is_equal {
            self.report_wrong_columns();
        }
        Ok(Some(is_equal))
    }

    pub(super) fn report_wrong_columns(&self) {
        metrics::counter!(names::INDEX_MISMATCHES).increment(1);
        tracing::error!(
            range_id = %self.range,
            replica_id = %self.id,
            "cached columns differ from the rows: they are dropped, and earlier totals may have been wrong; report this"
        );
        self.columns.clear();
    }
}
