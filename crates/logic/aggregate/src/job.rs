//! What the executor of a node and the coordinator run: a query of this crate, or a plan of SQL. Not a part of the public API.
//!
//! Both use one evaluator and one set of accumulators. They differ in how they are sent, and in the rows that they refuse.

use crate::{AggregateError, Fold, Partial, Query, Result, index_match};
use isotherm_plan::batch::{Batch, BatchBuilder, Field, Outline};
use isotherm_plan::spelled::CellGroups;
use isotherm_plan::{self as plan, Plan, Progress, Selection, Sink};
use isotherm_types::{Timestamp, ValueKind};

/// Partials of plans up to this size take less time to handle than to hand to another thread.
const SMALL_BYTES: usize = 8 << 10;
/// Larger partials of plans are not merged on async threads.
const INLINE_BYTES_MAX: usize = 128 << 10;

/// What is computed of the rows of a span.
pub enum Job {
    /// A query of this crate.
    Totals(Box<Query>),
    /// A plan, and the queries by which indexes can answer it.
    Select(Box<Plan>, Vec<Query>),
}

/// The result of a job over some rows.
#[derive(Default)]
pub enum JobPartial {
    /// No rows, under any job.
    #[default]
    Empty,
    /// The job is a query of this crate.
    Totals(Partial),
    /// The job is a plan.
    Select(Box<plan::Partial>),
}

/// Folds rows under a job.
pub enum JobFold<'j> {
    /// The job is a query of this crate.
    Totals(Box<Fold<'j>>),
    /// The job is a plan.
    Select(&'j Plan, Box<BatchBuilder>, Box<plan::Fold>, &'j Progress<'j>),
}

/// A fold between two slices of rows. Continuing it saves creating its groups again, and merging them.
#[derive(Default)]
pub enum PausedFold {
    /// Without rows, under any job.
    #[default]
    Empty,
    /// The job is a query of this crate.
    Totals(Partial, Option<Box<CellGroups>>),
    /// The job is a plan.
    Select(Box<plan::Fold>),
}

fn lift<T>(result: plan::Result<T>) -> Result<T> {
    result.map_err(AggregateError::of_plan)
}

fn fold_bytes(partial: &Partial, known: Option<&CellGroups>) -> usize {
    partial.size_bytes() + known.map_or(0, CellGroups::size_bytes)
}

fn of_another_job<T>() -> Result<T> {
    Err(AggregateError::Partial("it belongs to another query".to_owned()))
}

impl Job {
    /// The job of an encoded plan.
    pub fn decode(plan: &[u8]) -> Result<Self> {
        let plan = lift(Plan::decode(plan))?;
        let queries = index_match::queries(&plan);
        Ok(Self::Select(plan.into(), queries))
    }

    /// An index that has the result of one of these queries may answer.
    pub fn index_queries(&self) -> &[Query] {
        match self {
            Self::Totals(query) => std::slice::from_ref(query),
            Self::Select(_, queries) => queries,
        }
    }

    /// Converts the answer of an index to one of the [`Self::index_queries`]. `None`: the rows may give another result.
    pub fn of_index(&self, query: usize, indexed: Partial) -> Option<JobPartial> {
        match self {
            Self::Totals(_) => Some(JobPartial::Totals(indexed)),
            Self::Select(plan, queries) => index_match::convert(&indexed, &queries[query], plan)
                .map(|partial| JobPartial::Select(partial.into())),
        }
    }

    /// Whether it wants only the first rows of a span, so that reading later ones in parallel is wasted.
    pub fn is_paged(&self) -> bool {
        matches!(self, Self::Select(plan, _) if matches!(plan.sink, Sink::Page { .. }))
    }

    /// The fields of its batches, and its work per row. `None` if it needs the stored rows, or their order.
    pub fn columns(&self) -> Option<(&[Field], usize)> {
        let (fields, weight) = match self {
            Self::Totals(query) if query.layout.digest.is_some() => return None,
            Self::Totals(query) => (&query.lowered.fields, query.lowered.program.weight()),
            Self::Select(plan, _) if plan.needs_stored_rows() => return None,
            Self::Select(plan, _) => (&plan.fields, plan.weight()),
        };
        (weight <= Batch::EXPRESSIONS_MAX).then_some((fields, weight))
    }

    /// What tells a scan which rows it need not read.
    pub fn selection(&self) -> Option<Selection> {
        if let Self::Select(plan, _) = self { Selection::of(plan) } else { None }
    }

    /// Continues a fold of this job.
    pub fn fold(&self, paused: PausedFold) -> JobFold<'_> {
        self.fold_within(paused, usize::MAX, &|_| Ok(()))
    }

    /// Continues a fold in which a plan evaluates at most `rows_max` pushed rows at once, and reports its `progress`.
    pub fn fold_within<'j>(
        &'j self,
        paused: PausedFold,
        rows_max: usize,
        progress: &'j Progress<'j>,
    ) -> JobFold<'j> {
        match self {
            Self::Totals(query) => {
                let mut fold = Box::new(Fold::new(query));
                if let PausedFold::Totals(partial, known) = paused {
                    (fold.partial, fold.known) = (partial, known);
                }
                JobFold::Totals(fold)
            }
            Self::Select(plan, _) => {
                let fold =
                    if let PausedFold::Select(fold) = paused { fold } else { Box::default() };
                JobFold::Select(plan, plan.builder().with_rows_max(rows_max).into(), fold, progress)
            }
        }
    }
}

impl JobFold<'_> {
    /// Adds the next row. Returns whether further rows are of use.
    #[inline]
    pub fn push(
        &mut self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        expires_at: Option<Timestamp>,
        written_at: Timestamp,
    ) -> Result<bool> {
        match self {
            Self::Totals(fold) => fold.push(key, value, kind, expires_at).map(|()| true),
            Self::Select(plan, pending, fold, progress) => {
                if lift(pending.push_version(key, value, kind, Some(written_at)))? {
                    lift(fold.add_within(plan, &pending.take(), *progress))?;
                }
                Ok(!fold.is_complete())
            }
        }
    }

    /// See [`Partial::size_bytes`].
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Totals(fold) => fold_bytes(&fold.partial, fold.known.as_deref()),
            Self::Select(_, _, fold, _) => fold.size_bytes(),
        }
    }

    /// Adds a batch with the [`Job::columns`].
    pub fn add_batch(&mut self, batch: &Batch) -> Result<()> {
        match self {
            Self::Totals(fold) => fold.add_batch(batch),
            Self::Select(plan, _, fold, progress) => lift(fold.add_within(plan, batch, *progress)),
        }
    }

    /// Whether it can [skip](Self::skip) any rows.
    pub fn may_skip(&mut self) -> bool {
        let Self::Select(plan, _, fold, _) = self else { return false };
        fold.may_skip(plan)
    }

    /// Adds rows by the bounds of the [`Job::columns`], if none of them can be accepted. Returns whether it has.
    pub fn skip(&mut self, parts: &[Outline<'_>]) -> bool {
        let Self::Select(plan, _, fold, _) = self else { return false };
        fold.skip(plan, parts)
    }

    /// Evaluates the rows that wait for a batch.
    pub fn pause(self) -> Result<PausedFold> {
        match self {
            Self::Totals(mut fold) => {
                fold.flush().map(|()| PausedFold::Totals(fold.partial, fold.known))
            }
            Self::Select(plan, mut pending, mut fold, progress) => {
                lift(fold.add_within(plan, &pending.take(), progress))
                    .map(|()| PausedFold::Select(fold))
            }
        }
    }
}

impl PausedFold {
    /// The number of rows in its page. With one or more, it also stands for all rows with higher keys.
    pub fn page_rows(&self) -> usize {
        if let Self::Select(fold) = self { fold.page_rows() } else { 0 }
    }

    /// See [`Partial::size_bytes`].
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::Totals(partial, known) => fold_bytes(partial, known.as_deref()),
            Self::Select(fold) => fold.size_bytes(),
        }
    }

    /// The partial of all added rows.
    pub fn finish(self) -> JobPartial {
        match self {
            Self::Empty => JobPartial::Empty,
            Self::Totals(partial, _) => JobPartial::Totals(partial),
            Self::Select(fold) => JobPartial::Select(fold.finish().into()),
        }
    }
}

impl JobPartial {
    /// The partial of a [`Job::Totals`].
    pub fn into_totals(self) -> Partial {
        if let Self::Totals(partial) = self { partial } else { Partial::new() }
    }

    /// The partial of a [`Job::Select`].
    pub fn into_select(self) -> plan::Partial {
        if let Self::Select(partial) = self { *partial } else { plan::Partial::default() }
    }

    /// Whether merging it changes nothing.
    pub fn is_empty(&self) -> bool {
        match self {
            Self::Empty => true,
            Self::Totals(partial) => partial.groups() == 0 && partial.found.0.is_empty(),
            Self::Select(partial) => partial.is_empty(),
        }
    }

    /// See [`Partial::size_bytes`].
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::Totals(partial) => partial.size_bytes(),
            Self::Select(partial) => partial.size_bytes(),
        }
    }

    /// See [`Partial::is_small`].
    pub fn is_small(&self) -> bool {
        if let Self::Totals(partial) = self {
            partial.is_small()
        } else {
            self.size_bytes() <= SMALL_BYTES
        }
    }

    /// See [`Partial::is_slow_to_merge`].
    pub fn is_slow_to_merge(&self) -> bool {
        if let Self::Totals(partial) = self {
            partial.is_slow_to_merge()
        } else {
            self.size_bytes() > INLINE_BYTES_MAX
        }
    }

    /// Adds the partial of other rows.
    pub fn merge(&mut self, other: Self, job: &Job) -> Result<()> {
        match (self, other, job) {
            (_, Self::Empty, _) => {}
            (own @ Self::Empty, other, _) => *own = other,
            (Self::Totals(own), Self::Totals(other), Job::Totals(query)) => {
                own.merge(other, query)?
            }
            (Self::Select(own), Self::Select(other), Job::Select(plan, _)) => {
                lift(own.merge(*other, plan))?
            }
            _ => return of_another_job(),
        }
        Ok(())
    }

    /// See [`Partial::split`].
    pub fn split(self, bytes_max: usize, job: &Job) -> Result<Vec<Self>> {
        Ok(match job {
            Job::Totals(query) => {
                let partial = self.into_totals();
                let parts = if partial.fits_into(bytes_max, query) {
                    vec![partial]
                } else {
                    partial.split(bytes_max)
                };
                parts.into_iter().map(Self::Totals).collect()
            }
            Job::Select(plan, _) => lift(self.into_select().split(bytes_max, plan))?
                .into_iter()
                .map(|part| Self::Select(part.into()))
                .collect(),
        })
    }

    /// The form in which it is sent.
    pub fn encode(self, job: &Job) -> Result<Vec<u8>> {
        match job {
            Job::Totals(query) => self.into_totals().encode(query),
            Job::Select(..) => lift(self.into_select().encode()),
        }
    }

    /// Which fields of a [`Job::Totals`] its rows have. That is sent beside its [encoded form](Self::encode).
    pub fn found_fields(&self) -> Vec<u8> {
        if let Self::Totals(partial) = self { partial.found.0.clone() } else { Vec::new() }
    }

    /// Completes a decoded partial with the [fields](Self::found_fields) that were sent beside it.
    pub fn set_found_fields(&mut self, sent: Option<&[u8]>, job: &Job) -> Result<()> {
        match (self, job) {
            (Self::Totals(partial), Job::Totals(query)) => partial.set_found(sent, query),
            _ => Ok(()),
        }
    }

    /// Decodes a partial, and checks that it belongs to `job`.
    pub fn decode(bytes: &[u8], job: &Job) -> Result<Self> {
        match job {
            Job::Totals(query) => Partial::decode(bytes, query).map(Self::Totals),
            Job::Select(plan, _) => {
                lift(plan::Partial::decode(bytes, plan)).map(|partial| Self::Select(partial.into()))
            }
        }
    }
}
