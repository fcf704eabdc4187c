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
/// The same if its rows become chunks. Those of a smaller span may be too few for that.
const LARGE_CACHED_BYTES: u64 = 1 << 20;

/// A snapshot that notes what is read of it, for the load of the range.
pub(super) struct Stored<'a> {
    snapshot: &'a DataSnapshot,
    /// All that is still to be read.
    span: &'a KeyRange,
    /// Its size on disk.
    bytes: OnceCell<u64>,
    /// The number of examined rows, and a sample of the visible ones.
    pub examined: RefCell<(u64, ScannedRows)>,
}

impl<'a> Stored<'a> {
    pub fn new(snapshot: &'a DataSnapshot, span: &'a KeyRange) -> Self {
        Self { snapshot, span, bytes: OnceCell::new(), examined: RefCell::default() }
    }

    fn read(
        &self,
        span: &KeyRange,
        at: Timestamp,
        large_bytes: u64,
        mut see: impl FnMut(StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, StorageError> {
        let is_large =
            *self.bytes.get_or_init(|| self.snapshot.approximate_size(self.span)) > large_bytes;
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

impl StoredRows for Stored<'_> {
    type Error = StorageError;

    fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        see: impl FnMut(StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, StorageError> {
        self.read(span, at, LARGE_BYTES, see)
    }

    fn visit_once(
        &self,
        span: &KeyRange,
        at: Timestamp,
        see: impl FnMut(StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, StorageError> {
        self.read(span, at, LARGE_CACHED_BYTES, see)
    }
}

impl Replica {
    /// Compares a random chunk with the rows. Returns whether they are equal; `None` without a chunk.
    pub(crate) async fn verify_chunk(self: &Arc<Self>) -> Result<Option<bool>, RangeError> {
        let (replica, random) = (self.clone(), fastrand::usize(..));
        let take = move || {
            let state = replica.state.blocking_lock();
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use isotherm_columns::{Consumer, Outcome, Read};
    use isotherm_plan::batch::{Batch, Field};
    use isotherm_types::{RowChange, ValueKind};

    struct Ignore;

    impl Consumer for Ignore {
        fn row(&mut self, _: &[u8], _: Version<'_>) {}
        fn batch(&mut self, _: &Batch) {}
        fn spend(&mut self, _: u64) -> ControlFlow<()> {
            ControlFlow::Continue(())
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn chunk_that_differs_from_the_rows_is_found_and_dropped() {
        let cluster =
            Cluster::start(1, StoreTuning { column_chunk_rows: 100, ..StoreTuning::default() })
                .await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        cluster.write((0..100).map(|n| put(&format!("{n:05}"), "1")).collect()).await;
        let replica = cluster.store(1).replica(range.id).unwrap();
        let (all, at) = (KeyRange::all(), replica.lock_state().applied.last_ts);
        let ticket = &replica.columns.ticket(&all, &replica.ctx.columns);
        let snapshot = replica.rows.snapshot().unwrap();
        let (stored, fields, outcome) =
            (&Stored::new(&snapshot, &all), &[Field::Value], Outcome::default());
        Read {
            ticket,
            stored,
            at,
            fields,
            weight: 1,
            verifies: false,
            consumer: &mut Ignore,
            outcome,
        }
        .run(all.clone())
        .unwrap();
        assert_eq!(replica.verify_chunk().await.unwrap(), Some(true));

        let (key, old_kind, new_kind) = ("00007".into(), ValueKind::String, ValueKind::String);
        replica.columns.apply(&[RowChange {
            key,
            ts: at,
            old: None,
            new: None,
            old_kind,
            new_kind,
            expires_at: None,
        }]);
        cluster.wait_for("the sampler to drop the chunk", || replica.columns.is_empty()).await;
        drop(snapshot);
        cluster.stop().await;
    }
}
