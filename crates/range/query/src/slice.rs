//! A slice reads the first unread rows of a part of a range, as many as its time budget allows.

use crate::results::Work;
use crate::stride::{Stride, StrideMeter};
use crate::{Part, SliceBudget};
use isotherm_aggregate::{AggregateError, Job, JobFold, PausedFold};
use isotherm_columns::{
    Consumer, Miss, Read, ReadOutcome, ReadTicket, RowSnapshot, RowVersion, Search,
};
use isotherm_memory::ByteBudget;
use isotherm_plan::PlanError;
use isotherm_plan::batch::{Batch, Field, Outline};
use isotherm_types::{KeyRange, Timestamp};
use parking_lot::Mutex;
use std::cell::RefCell;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The number of single rows between two checks of the size of a fold.
const MEASURED_ROWS: u64 = 64;

/// A read of the first rows of a part.
pub struct Slice {
    /// What is still to be read.
    pub part: Part,
    /// Timestamp to read at.
    pub at: Timestamp,
    pub(crate) aggregate: Arc<Job>,
    pub(crate) no_index: bool,
    /// The fold to continue. It stays here if the slice is refused before a row is read.
    pub(crate) fold: Arc<Mutex<Option<PausedFold>>>,
    /// The growth of the fold, in bytes, at which the slice ends.
    pub(crate) growth_max: usize,
    pub(crate) stride: Stride,
    pub(crate) memory: ByteBudget,
}

impl Slice {
    /// Whether it can use cached columns or their filters, or else why not.
    pub fn takes_columns(&self) -> Result<(), Miss> {
        if self.no_index {
            Err(Miss::Bypassed)
        } else if self.stride != Stride::Full {
            Err(Miss::TooHeavy)
        } else if self.aggregate.selection().is_some_and(|own| own.is_search()) {
            Ok(())
        } else {
            self.aggregate.columns().map(drop).ok_or(Miss::NeedsRows)
        }
    }

    /// The fields that it would take from columns, and its work per row.
    pub fn columns(&self) -> Option<(&[Field], usize)> {
        self.aggregate.columns().filter(|_| !self.no_index && self.stride == Stride::Full)
    }

    /// Folds the first rows until the budget is spent. With a `ticket` it uses cached columns and adds to them; if it
    /// `verifies`, it compares them with the stored rows.
    pub fn read<S: RowSnapshot>(
        &self,
        stored: &S,
        ticket: Result<&ReadTicket, Miss>,
        verifies: bool,
        budget: &mut SliceBudget<'_>,
    ) -> Result<(SliceResult, ReadOutcome), S::Error> {
        let (span, at, started) = (&self.part.span, self.at, Instant::now());
        // The paused fold is missing only if the caller has stopped waiting.
        let paused = self.fold.lock().take().unwrap_or_default();
        let bytes_max = paused.size_bytes() + self.growth_max;
        let meter = RefCell::new(StrideMeter::new(
            self.stride,
            self.aggregate.is_paged(),
            paused.size_bytes(),
            &self.memory,
        ));
        let budget = RefCell::new(budget);
        let progress =
            |usage| match meter.borrow_mut().admits(usage) && !budget.borrow().is_abandoned() {
                true => Ok(()),
                false => Err(PlanError::CANCELLED),
            };
        let mut fold = SliceFold {
            fold: self.aggregate.fold_within(paused, self.stride.rows(), &progress),
            budget: &budget,
            meter: &meter,
            rows: 0,
            bytes_max,
            is_full: false,
            wants_more: Ok(true),
        };
        let selection = self.aggregate.selection();
        let columns = match (ticket, self.aggregate.columns(), &selection) {
            (Err(miss), ..) => Err(miss),
            (_, None, _) => Err(Miss::NeedsRows),
            (Ok(ticket), _, Some(table)) if ticket.is_sparse(stored, span, table)? => {
                Err(Miss::Sparse)
            }
            (Ok(ticket), Some(columns), _) => Ok((ticket, columns)),
        };
        let (rest, outcome) = match (columns, &selection) {
            (Ok((ticket, (fields, weight))), _) => {
                let mut read = Read {
                    ticket,
                    stored,
                    at,
                    fields,
                    weight,
                    verifies,
                    consumer: &mut fold,
                    outcome: ReadOutcome::default(),
                };
                (read.run(span.clone())?, read.outcome)
            }
            (Err(miss), Some(selection)) => {
                let outcome = ReadOutcome { why: Some(miss), ..ReadOutcome::default() };
                let (ticket, consumer) = (ticket.ok(), &mut fold);
                let mut search =
                    Search { ticket, stored, at, selection, verifies, consumer, outcome };
                (search.run(span.clone())?, search.outcome)
            }
            (Err(miss), None) => {
                let mut outcome = ReadOutcome { why: Some(miss), ..ReadOutcome::default() };
                (
                    outcome.scan(stored, span, at, &mut fold)?.and_then(|last| span.after(&last)),
                    outcome,
                )
            }
        };
        let result = fold.wants_more.and_then(|_| fold.fold.pause()).map(|paused| {
            let found = paused.page_rows();
            let rest = rest.filter(|_| found == 0);
            if let (Ok(ticket), Some(selection)) = (ticket, &selection) {
                ticket.want_filters((span, rest.as_ref()), selection, (&outcome, found));
            }
            let ReadOutcome { bytes, filtered_rows, why, .. } = &outcome;
            let [rows, cached_rows, disk_rows] =
                [fold.rows, outcome.cached_rows, outcome.disk_rows].map(|own| own + filtered_rows);
            let miss = why.filter(|_| rows > cached_rows);
            let work = Work {
                rows,
                bytes: *bytes,
                cached_rows,
                disk_rows,
                skipped_rows: outcome.skipped_rows,
                miss,
                took: started.elapsed().saturating_sub(isotherm_pacer::paused_time()),
                ..Work::default()
            };
            Sliced::Read(paused.into(), Advance { work, rest, is_light: meter.borrow().is_light() })
        });
        let result = if meter.borrow().has_overrun() {
            Ok(Sliced::Overrun(started.elapsed().saturating_sub(isotherm_pacer::paused_time())))
        } else {
            result
        };
        Ok((SliceResult(result), outcome))
    }
}

struct SliceFold<'s, 'r, 'b> {
    fold: JobFold<'s>,
    budget: &'s RefCell<&'r mut SliceBudget<'b>>,
    meter: &'s RefCell<StrideMeter>,
    rows: u64,
    bytes_max: usize,
    is_full: bool,
    /// The first error stays, although the rest of a chunk may follow it.
    wants_more: Result<bool, AggregateError>,
}

impl SliceFold<'_, '_, '_> {
    fn measure(&mut self) {
        self.is_full = self.fold.size_bytes() >= self.bytes_max;
    }
}

impl Consumer for SliceFold<'_, '_, '_> {
    #[inline]
    fn row(&mut self, key: &[u8], version: RowVersion<'_>) {
        if self.wants_more.is_ok() {
            self.rows += 1;
            let RowVersion { value, kind, expires_at, written_at } = version;
            self.wants_more = self.fold.push(key, value, kind, expires_at, written_at);
            if self.rows.is_multiple_of(MEASURED_ROWS) {
                self.measure();
            }
        }
    }

    fn batch(&mut self, batch: &Batch) {
        if self.wants_more.is_ok() {
            self.rows += batch.visible_rows() as u64;
            self.wants_more = self.fold.add_batch(batch).map(|()| true);
            self.measure();
        }
    }

    fn may_skip(&mut self) -> bool {
        self.fold.may_skip()
    }

    fn skip(&mut self, parts: &[Outline<'_>]) -> bool {
        self.fold.skip(parts)
    }

    #[inline]
    fn spend(&mut self, cost: u64) -> ControlFlow<()> {
        let work = self.meter.borrow_mut().end_stride();
        if work > 0 {
            self.measure();
        }
        if matches!(self.wants_more, Ok(true)) && !self.is_full {
            self.budget.borrow_mut().spend(cost + work as u64)
        } else {
            ControlFlow::Break(())
        }
    }
}

/// How far a slice has come.
pub(crate) struct Advance {
    pub work: Work,
    /// The rest of its span.
    pub rest: Option<KeyRange>,
    /// Whether a longer stride would have stayed within the limits.
    pub is_light: bool,
}

pub(crate) enum Sliced {
    Read(Box<PausedFold>, Advance),
    /// Its stride was too long, and it has dropped the fold after this time.
    Overrun(Duration),
}

/// The outcome of a slice: its fold and progress, an overrun, or an error.
pub struct SliceResult(pub(crate) Result<Sliced, AggregateError>);
