//! The indexes of a replica: when they learn of changes, are built, and answer reads.
//!
//! Every replica has them, so that a new leader has them at once. They are not a part of the replicated state: each
//! replica computes them from its own rows.

use super::Replica;
use super::read::WhenAsleep;
use crate::context::RangeError;
use crate::metrics as names;
use isotherm_aggregate::{Partial, Query};
use isotherm_index::{IndexBuilder, IndexDefinition, IndexStatus, NoAnswer, Repair, Sample};
use isotherm_query::{Indexed, Part, ScanReason};
use isotherm_storage::{DataSnapshot, RowCount};
use isotherm_types::{KeyRange, Timestamp};
use std::sync::Arc;

/// Rows that an index needs.
pub struct IndexWork {
    pub span: KeyRange,
    /// Has all rows up to `at`, and no later changes.
    pub snapshot: DataSnapshot,
    pub at: Timestamp,
    pub rows: WorkRows,
}

/// What becomes of the rows.
pub enum WorkRows {
    Build(u64, IndexBuilder),
    Repair(Repair, isotherm_index::LiveAggregate),
    /// So many rows were counted.
    Count(u64),
}

impl WorkRows {
    /// Adds the next row. `false`: the index cannot take it.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        match self {
            Self::Build(_, builder) => builder.add(key, value),
            Self::Repair(repair, aggregate) => {
                repair.add(aggregate, key, value);
                true
            }
            Self::Count(rows) => {
                *rows += 1;
                true
            }
        }
    }
}

/// How a piece of work has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkEnd {
    /// More can follow at once.
    Done,
    /// The rows have too many groups: they are scanned from now on.
    Refused,
    /// It was large, or in vain because too much was written meanwhile. More should follow later.
    Costly,
}

impl Replica {
    /// Whether [`Self::next_index_work`] has something to do.
    pub(crate) fn is_index_work_due(&self, definitions: &[Arc<IndexDefinition>]) -> bool {
        self.indexes.lock().is_work_due(definitions)
    }

    /// Whether the number of rows is unknown, and they can be counted.
    pub(crate) fn is_count_due(&self) -> bool {
        !self.rows.is_counted() && !self.is_damaged() && !self.stop.is_cancelled()
    }

    /// Begins to count the rows, unless their number was stored. Blocking: it waits for a running apply.
    pub(crate) fn next_count(&self) -> Option<IndexWork> {
        let state = self.state.lock();
        if self.descriptor().epoch != state.descriptor.epoch {
            // A merge could not be published: the state is about to be loaded again.
            return None;
        }
        // After an error the state is loaded again, and the rows are counted then.
        let snapshot = self.rows.begin_count(&state).ok()??;
        let (span, at) = (state.descriptor.span.clone(), state.applied.last_ts);
        Some(IndexWork { span, snapshot, at, rows: WorkRows::Count(0) })
    }

    /// Takes over the `definitions`. Then, if `may_build`, begins the next build or repair. Blocking: it waits for a
    /// running apply.
    pub(crate) fn next_index_work(
        &self,
        definitions: &[Arc<IndexDefinition>],
        may_build: bool,
    ) -> Option<IndexWork> {
        let mut state = self.state.lock();
        if may_build {
            // On an error the state is loaded again, and the work begins anew.
            self.rows.write().ok()?;
        }
        let mut indexes = self.indexes.lock();
        indexes.set_definitions(definitions);
        state.indexes = (!indexes.is_empty()).then(|| self.indexes.clone());
        if !may_build {
            return None;
        }
        let at = state.applied.last_ts;
        let (span, rows) = match (indexes.next_build(), indexes.next_repair()) {
            (Some(build), _) => {
                let (number, span) = (build.number, build.span.clone());
                (span, WorkRows::Build(number, IndexBuilder::new(build, at)))
            }
            (None, Some(repair)) => {
                let aggregate = repair.begin();
                (repair.span.clone(), WorkRows::Repair(repair, aggregate))
            }
            (None, None) => return None,
        };
        Some(IndexWork { span, snapshot: self.ctx.data.snapshot(), at, rows })
    }

    /// Whether the rows are still needed.
    pub(crate) fn is_index_work_needed(&self, rows: &WorkRows) -> bool {
        match rows {
            WorkRows::Build(number, _) => self.indexes.lock().is_building(*number),
            WorkRows::Repair(..) => true,
            WorkRows::Count(_) => !self.stop.is_cancelled() && self.rows.is_counting(),
        }
    }

    /// Ends a build or a repair whose rows were read. `is_complete`: it took all of them. Blocking: it applies the
    /// changes that waited.
    pub(crate) fn finish_index_work(
        &self,
        rows: WorkRows,
        at: Timestamp,
        is_complete: bool,
    ) -> WorkEnd {
        match rows {
            WorkRows::Build(number, builder) => {
                let mut built = is_complete.then(|| builder.finish());
                while let Some(built) = &mut built
                    && let Some(waiting) = { self.indexes.lock().take_waiting(number) }
                {
                    waiting.apply_to(built);
                }
                match self.indexes.lock().finish_build(number, built) {
                    false => WorkEnd::Costly,
                    true if is_complete => WorkEnd::Done,
                    true => WorkEnd::Refused,
                }
            }
            WorkRows::Repair(repair, aggregate) => {
                let is_repaired = self.indexes.lock().finish_repair(&repair, aggregate, at);
                if is_repaired && !repair.is_large() { WorkEnd::Done } else { WorkEnd::Costly }
            }
            WorkRows::Count(rows) => {
                let state = self.state.lock();
                // On an error the state is loaded again, and the rows are counted then.
                let _ = self.rows.update_count(&state, |count| count.finish(rows));
                // Without a number, the range was split or merged meanwhile.
                if self.rows.is_counted() { WorkEnd::Done } else { WorkEnd::Costly }
            }
        }
    }

    /// Ends work whose rows could not be read.
    pub(crate) fn abandon_index_work(&self) {
        self.indexes.lock().abandon_builds();
    }

    /// Frees the memory of changes that are too old to be needed.
    pub(crate) fn forget_idle_changes(&self) {
        self.indexes.lock().forget_idle_changes();
    }

    /// Frees the memory of all indexes.
    pub(crate) fn discard_indexes(&self) {
        self.indexes.lock().discard();
    }

    /// Whether the replica has definitions of indexes.
    pub(crate) fn has_indexes(&self) -> bool {
        !self.indexes.lock().is_empty()
    }

    /// A part of an index, chosen by `random`, with the rows of the same state. Blocking: it waits for a running apply.
    pub(crate) fn sample_index(&self, random: u64) -> Option<(Sample, DataSnapshot, Timestamp)> {
        let state = self.state.lock();
        let sample = self.indexes.lock().sample(random)?;
        self.rows.write().ok()?;
        Some((sample, self.ctx.data.snapshot(), state.applied.last_ts))
    }

    /// Discards an index that differs from the rows.
    pub(crate) fn discard_index(&self, sample: &Sample) {
        self.indexes.lock().discard_sampled(sample);
    }

    /// What the indexes of the replica have and need.
    pub fn index_status(&self) -> Vec<IndexStatus> {
        self.indexes.lock().status()
    }

    /// Reads the number of all rows of the range.
    async fn read_count(
        self: &Arc<Self>,
        part: &Part,
        at: Timestamp,
        query: &Query,
    ) -> Result<Result<Indexed, ScanReason>, RangeError> {
        self.wait_for_writes_until(at).await?;
        let read = self.read_checked(
            part.version,
            WhenAsleep::SleepOn,
            |owned| *owned == part.span,
            || vec![part.span.clone()],
            || self.rows.count_at(at),
        );
        let total = read.await?.and_then(|rows| Partial::of_rows(rows, query).ok());
        let indexed = |total| Indexed { known: vec![(part.span.clone(), total)], rest: Vec::new() };
        Ok(total.map(indexed).ok_or("the rows are being counted"))
    }

    /// Reports that the number of rows was wrong, and has them counted again.
    pub(super) fn report_wrong_count(&self, known: Option<u64>, counted: u64) {
        metrics::counter!(names::INDEX_MISMATCHES).increment(1);
        tracing::error!(
            range_id = %self.range,
            replica_id = %self.id,
            known,
            counted,
            "the number of rows of a range was wrong, and so may be earlier totals; report this"
        );
        // Flushed, because a restart would believe the stored number. On an error the state is loaded again.
        let forgotten = self.rows.update_count(&self.state.lock(), RowCount::forget);
        let _ = forgotten.and_then(|()| self.ctx.data_flushes.flush());
    }

    /// Reads a part of the range from an index, as far as it has one for this query.
    pub async fn read_index(
        self: &Arc<Self>,
        part: &Part,
        at: Timestamp,
        query: &Query,
    ) -> Result<Result<Indexed, ScanReason>, RangeError> {
        let why_not = self.indexes.lock().why_not(&part.span, query);
        if let Some(why) = why_not {
            let is_count = query.counts_all_rows() && self.descriptor().span == part.span;
            return if is_count {
                self.read_count(part, at, query).await
            } else {
                Ok(Err(why.as_str()))
            };
        }
        self.wait_for_writes_until(at).await?;
        let read = self.read_checked(
            part.version,
            WhenAsleep::SleepOn,
            |owned| owned.covers(&part.span),
            || vec![part.span.clone()],
            || self.indexes.lock().read(&part.span, at, query),
        );
        // After an error, such as too many groups, the rows are read, and give the same error.
        let answer = read.await?.unwrap_or(Err(NoAnswer::TooManyGroups));
        let indexed = answer.map(|answer| Indexed { known: answer.known, rest: answer.unknown });
        Ok(indexed.map_err(NoAnswer::as_str))
    }
}
