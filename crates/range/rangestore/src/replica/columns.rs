//! What a replica knows of its columns, and their comparison with the rows.

use super::Replica;
use super::column_source::Stored;
use crate::context::{RangeError, run_slice};
use crate::metrics as names;
use isotherm_columns::Want;
use isotherm_pacer::Class;
use isotherm_plan::batch::Field;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// Hints about the columns of a replica on disk. No result depends on them.
#[derive(Default)]
pub(super) struct DiskColumns {
    is_complete: AtomicBool,
    /// The [bits](query_bit) of the queries whose last slice had to read mostly rows.
    missed: AtomicU64,
}

pub(super) fn query_bit(fields: &[Field]) -> u64 {
    1 << (foldhash::quality::FixedState::default().hash_one(fields) % 64)
}

impl DiskColumns {
    pub fn note_slice(&self, query_bit: u64, has_missed: bool) {
        if has_missed {
            self.missed.fetch_or(query_bit, Relaxed);
        } else {
            self.missed.fetch_and(!query_bit, Relaxed);
        }
    }
}

impl Replica {
    /// What queries have read of the range, here or on its leader.
    pub(crate) fn wanted_columns(&self) -> Vec<Want> {
        self.columns.wants(&self.descriptor().span, &self.ctx.columns)
    }

    /// Whether there are [wanted columns](Self::wanted_columns), and all of them were on disk at the last check.
    pub(crate) fn has_stored_columns(&self) -> bool {
        self.disk_columns.is_complete.load(Relaxed)
    }

    pub(crate) fn set_has_stored_columns(&self, is_complete: bool) {
        if !self.disk_columns.is_complete.swap(is_complete, Relaxed) && is_complete {
            self.disk_columns.missed.store(0, Relaxed);
        }
    }

    /// Whether the engine has rows of this replica, and will keep them.
    pub(crate) fn has_lasting_rows(&self) -> bool {
        self.applied_index() > 0
            && !self.is_ending()
            && !self.is_retired()
            && !self.is_damaged()
            && !self.is_installing_snapshot()
    }

    /// Whether a read from `key` on is likely to begin with columns, in memory or on disk.
    pub(crate) fn begins_in_columns(
        &self,
        key: &Key,
        wanted: (&[Field], usize),
        at: Timestamp,
    ) -> bool {
        self.columns.serves(key, wanted, at)
            || (self.disk_columns.missed.load(Relaxed) & query_bit(wanted.0) == 0
                && self.ctx.data.chunks().first_in(&KeyRange::point(key)).is_some())
    }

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
        let account = self.ctx.pacer.account(Class::Columns);
        let compared =
            run_slice(&account, move |_| chunk.equals(&Stored::new(&rows, &KeyRange::all()), at));
        let is_equal = compared.await?.map_err(|error| self.read_failed(error))?;
        metrics::counter!(names::COLUMN_SAMPLES).increment(1);
        if !is_equal {
            self.report_wrong_columns();
        }
        Ok(Some(is_equal))
    }

    pub(crate) fn report_wrong_columns(&self) {
        metrics::counter!(names::INDEX_MISMATCHES).increment(1);
        tracing::error!(
            range_id = %self.range,
            replica_id = %self.id,
            "cached columns differ from the rows: they are dropped, and earlier totals may have been wrong; report this"
        );
        // The chunks in memory may be copies of these.
        self.ctx
            .data
            .chunks()
            .list(&self.descriptor().span)
            .iter()
            .for_each(|chunk| chunk.discard());
        self.columns.clear();
        self.discard_totals();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use isotherm_columns::{Consumer, Read, ReadOutcome, RowVersion};
    use isotherm_plan::batch::Batch;
    use isotherm_types::{RowChange, ValueKind};
    use std::ops::ControlFlow;

    struct Ignore;

    impl Consumer for Ignore {
        fn row(&mut self, _: &[u8], _: RowVersion<'_>) {}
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
            (&Stored::new(&snapshot, &all), &[Field::Value], ReadOutcome::default());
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
