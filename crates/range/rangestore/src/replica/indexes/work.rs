//! Work that reads the rows of a replica in the background: builds and repairs of indexes, and counts.

use crate::metrics as names;
use crate::replica::Replica;
use isotherm_index::{Build, IndexBuilder, IndexDefinition, Repair};
use isotherm_storage::DataSnapshot;
use isotherm_types::{Fault, KeyRange, Timestamp, ValueKind};
use std::sync::Arc;

/// Rows that an index needs.
pub struct IndexWork {
    pub span: KeyRange,
    /// Has all rows up to `at`, and no later changes. Expired rows are included, because their sweep subtracts them.
    pub snapshot: DataSnapshot,
    pub at: Timestamp,
    pub rows: WorkRows,
}

/// What becomes of the rows.
pub enum WorkRows {
    Builds(Vec<SharedBuild>),
    Repair(Repair, isotherm_index::LiveAggregate),
    /// The number of rows that were counted.
    Count(u64),
}

/// One of the builds of a pass over the rows.
pub struct SharedBuild {
    number: u64,
    span: KeyRange,
    /// `None`: the rows have too many groups.
    builder: Option<IndexBuilder>,
}

impl WorkRows {
    /// Adds the next row. `false`: no index can take more.
    pub fn add(&mut self, key: &[u8], value: &[u8], kind: ValueKind) -> bool {
        match self {
            Self::Builds(builds) => {
                for build in builds.iter_mut().filter(|build| build.span.contains(key)) {
                    build.builder.take_if(|builder| !builder.add_typed(key, value, kind));
                }
                builds.iter().any(|build| build.builder.is_some())
            }
            Self::Repair(repair, aggregate) => {
                repair.add_typed(aggregate, key, value, kind);
                true
            }
            Self::Count(rows) => {
                *rows += 1;
                true
            }
        }
    }
}

/// How a piece of work has ended, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkEnd {
    /// More can follow at once.
    Done,
    /// The rows have too many groups: they are scanned from now on.
    Refused,
    /// It was large, or in vain because too much was written meanwhile. More should follow later.
    Costly,
}

impl Replica {
    /// Whether the number of rows is unknown, and they can be counted.
    pub(crate) fn is_count_due(&self) -> bool {
        !self.rows.is_counted() && !self.is_damaged() && !self.has_lost_rows()
    }

    /// Whether nothing will read the rows through this replica. An absorbed one ends only when the merge is on disk.
    fn has_lost_rows(&self) -> bool {
        self.is_ending() || self.is_retired()
    }

    /// Begins to count the rows, unless their number was stored. Blocking: it waits for a running apply.
    pub(crate) fn next_count(&self) -> Option<IndexWork> {
        let state = self.state.blocking_lock();
        if self.descriptor().epoch != state.descriptor.epoch {
            // A merge could not be published: the state is about to be loaded again.
            return None;
        }
        // After an error the state is loaded again, and the rows are counted then.
        let snapshot = self.rows.begin_count(&state).ok()??.with_expired();
        let (span, at) = (state.descriptor.span.clone(), state.applied.last_ts);
        Some(IndexWork { span, snapshot, at, rows: WorkRows::Count(0) })
    }

    /// Takes over the `definitions`. Blocking: it waits for a running apply, which records changes only if there were
    /// indexes at its beginning.
    pub(crate) fn set_index_definitions(&self, definitions: &[Arc<IndexDefinition>]) {
        self.state.blocking_lock().indexes.lock().set_definitions(definitions);
    }

    /// Begins the next builds, or a repair. Blocking: it waits for a running apply.
    pub(crate) fn next_index_work(&self) -> Option<IndexWork> {
        let state = self.state.blocking_lock();
        if self.has_lost_rows() {
            return None;
        }
        // On an error the state is loaded again, and the work begins anew.
        self.rows.write().ok()?;
        let at = state.applied.last_ts;
        let range_rows = self.rows.count_at(at);
        let mut indexes = self.indexes();
        let builds = indexes.next_builds(range_rows);
        let span =
            builds.iter().map(|build| build.span.clone()).reduce(|all, span| all.hull(&span));
        let (span, rows) = match (span, indexes.next_repair()) {
            (Some(span), _) => {
                let begin = |build: Build| SharedBuild {
                    number: build.number,
                    span: build.span.clone(),
                    builder: Some(IndexBuilder::new(build, at)),
                };
                (span, WorkRows::Builds(builds.into_iter().map(begin).collect()))
            }
            (None, Some(repair)) => {
                let aggregate = repair.begin();
                (repair.span.clone(), WorkRows::Repair(repair, aggregate))
            }
            (None, None) => return None,
        };
        let mut snapshot = self.ctx.data.snapshot();
        if !self.ctx.faults.is_on(Fault::BuildSkipsExpired) {
            snapshot = snapshot.with_expired();
        }
        Some(IndexWork { span, snapshot, at, rows })
    }

    /// Notes how far the work is. Returns whether its rows are still needed.
    pub(crate) fn note_index_progress(&self, rows: &mut WorkRows) -> bool {
        match rows {
            _ if self.has_lost_rows() => false,
            WorkRows::Builds(builds) => {
                let rows =
                    |build: &SharedBuild| build.builder.as_ref().map_or(0, IndexBuilder::rows);
                builds.retain(|build| self.indexes().note_progress(build.number, rows(build)));
                !builds.is_empty()
            }
            WorkRows::Repair(..) => true,
            WorkRows::Count(rows) => {
                self.rows.note_counted(*rows);
                self.rows.is_counting()
            }
        }
    }

    fn finish_build(&self, SharedBuild { number, builder, .. }: SharedBuild) -> WorkEnd {
        metrics::counter!(names::INDEX_BUILDS).increment(1);
        let mut built = builder.map(IndexBuilder::finish);
        while let Some(built) = &mut built
            && let Some(waiting) = { self.indexes().take_waiting(number) }
        {
            waiting.apply_to(built);
        }
        let end = if built.is_some() { WorkEnd::Done } else { WorkEnd::Refused };
        if self.indexes().finish_build(number, built) { end } else { WorkEnd::Costly }
    }

    /// Ends work whose rows were read. Blocking: it applies the changes that waited.
    pub(crate) fn finish_index_work(&self, rows: WorkRows, at: Timestamp) -> WorkEnd {
        match rows {
            WorkRows::Builds(builds) => builds
                .into_iter()
                .map(|build| self.finish_build(build))
                .fold(WorkEnd::Done, Ord::max),
            WorkRows::Repair(repair, aggregate) => {
                metrics::counter!(names::INDEX_REPAIRS).increment(1);
                let is_repaired = self.indexes().finish_repair(&repair, aggregate, at);
                if is_repaired && !repair.is_large() { WorkEnd::Done } else { WorkEnd::Costly }
            }
            WorkRows::Count(rows) => {
                let state = self.state.blocking_lock();
                // On an error the state is loaded again, and the rows are counted then.
                let _ = self.rows.update_count(&state, |count| count.finish(rows));
                // Without a number, the range was split or merged meanwhile.
                if self.rows.is_counted() { WorkEnd::Done } else { WorkEnd::Costly }
            }
        }
    }
}
