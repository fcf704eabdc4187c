//! Folds all rows of a span, slice by slice: to build a total, or to compare one with the rows.

use super::count_failure;
use crate::context::{RangeError, run_slice};
use crate::metrics as names;
use crate::replica::Replica;
use crate::replica::column_source::Stored;
use crate::replica::read::WhenAsleep;
use isotherm_columns::{Consumer, Read, ReadOutcome, ReadTicket, RowSnapshot, RowVersion};
use isotherm_pacer::Class;
use isotherm_plan::Partial;
use isotherm_plan::batch::{Batch, BatchBuilder, Outline};
use isotherm_query::SliceBudget;
use isotherm_totals::{BuildRequest, Draft, FoundTotal, IDLE_MAX, MissReason, Total};
use isotherm_types::{KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time limit for the range of a slice. One without a quorum would otherwise hold up the builds of all others.
const RANGE_WAIT_MAX: Duration = Duration::from_secs(2);
/// Time after each slice of a build for which changes are recorded. A build that fails thus hardly slows the writers.
const SLICE_WAIT_MAX: Duration = Duration::from_secs(30);

/// How the rows of a span are read.
#[derive(Clone, Copy)]
struct Reading {
    at: Timestamp,
    takes_columns: bool,
    /// It applies if the caller has no account.
    class: Class,
}

/// Gives the rows of one slice to a draft.
struct Drafting<'d, 'b> {
    draft: &'d mut Draft,
    pending: BatchBuilder,
    budget: &'d mut SliceBudget<'b>,
    /// The first error stays, although the rest of a chunk may follow it.
    outcome: Result<(), MissReason>,
}

impl Drafting<'_, '_> {
    fn flush(&mut self) {
        if self.outcome.is_ok() {
            let batch = self.pending.take();
            self.batch(&batch);
        }
    }

    /// Reads the first rows of `span`. Returns the rest, and whether columns have differed from the rows.
    fn read<S: RowSnapshot>(
        &mut self,
        stored: &S,
        (span, at): (&KeyRange, Timestamp),
        ticket: Option<&ReadTicket>,
        verifies: bool,
    ) -> Result<(Option<KeyRange>, bool), S::Error> {
        let mut outcome = ReadOutcome::default();
        let Some(ticket) = ticket else {
            let last = outcome.scan(stored, span, at, self)?;
            return Ok((last.and_then(|last| span.after(&last)), false));
        };
        let (fields, weight) = (&self.draft.fields().to_vec(), self.draft.weight());
        let mut read =
            Read { ticket, stored, at, fields, weight, verifies, consumer: self, outcome };
        Ok((read.run(span.clone())?, read.outcome.has_mismatch))
    }
}

impl Consumer for Drafting<'_, '_> {
    fn row(&mut self, key: &[u8], version: RowVersion<'_>) {
        if self.outcome.is_ok() {
            match self.pending.push(key, version.value, version.kind) {
                Ok(true) => self.flush(),
                Ok(false) => {}
                Err(_) => self.outcome = Err(MissReason::TooHeavy),
            }
        }
    }

    fn batch(&mut self, batch: &Batch) {
        if self.outcome.is_ok() {
            self.outcome = self.draft.add(batch, &|| self.budget.is_abandoned());
        }
    }

    fn may_skip(&mut self) -> bool {
        self.draft.may_skip()
    }

    fn skip(&mut self, parts: &[Outline<'_>]) -> bool {
        self.outcome.is_ok() && self.draft.skip(parts)
    }

    fn spend(&mut self, cost: u64) -> ControlFlow<()> {
        if self.outcome.is_ok() { self.budget.spend(cost) } else { ControlFlow::Break(()) }
    }
}

impl Replica {
    /// Builds a total that queries have requested. Returns whether there was one.
    pub(crate) async fn build_total(self: &Arc<Self>) -> bool {
        // Only a leader can build, and followers also inherit build requests in a split.
        let request = self.leadership().and_then(|_| self.totals.take_request(Instant::now()));
        let Some(mut request) = request else { return false };
        metrics::counter!(names::KEPT_TOTAL_BUILDS).increment(1);
        let built = self.build(&mut request).await.unwrap_or_else(|error| {
            // Mostly a split or a new leader. Damage was reported where it was found.
            tracing::debug!(range_id = %self.range, %error, "a total was not built");
            Err(MissReason::Interrupted)
        });
        count_failure(self.totals.end_build(request, built, Instant::now()));
        true
    }

    async fn build(
        self: &Arc<Self>,
        request: &mut BuildRequest,
    ) -> Result<Result<Total, MissReason>, RangeError> {
        // Before the timestamp is issued, so that every change above it is recorded.
        self.record_for(SLICE_WAIT_MAX);
        let at = self.ctx.oracle.timestamp().await?;
        let takes_columns = self.ctx.tuning.column_memory_bytes > 0;
        let reading = Reading { at, takes_columns, class: Class::Indexes };
        let (span, draft) = (request.span.clone(), request.draft(self.ctx.totals.limits));
        let after_slice = |bytes| {
            self.record_for(SLICE_WAIT_MAX);
            request.grow_to(bytes)
        };
        let draft = self.fold_span(span, reading, draft, after_slice).await?;
        Ok(draft.map(|draft| draft.finish(at)).inspect(|_| self.record_for(IDLE_MAX)))
    }

    /// Adds all rows of `span` to `draft`. `grow_to` takes its memory after each slice.
    async fn fold_span(
        self: &Arc<Self>,
        span: KeyRange,
        Reading { at, takes_columns, class }: Reading,
        mut draft: Draft,
        mut grow_to: impl FnMut(usize) -> Result<(), MissReason>,
    ) -> Result<Result<Draft, MissReason>, RangeError> {
        let (mut rest, verifies) = (Some(span), self.ctx.tuning.verify_indexes);
        while let Some(span) = rest {
            // Before the snapshot, which waits for a running apply: so the snapshot or the ticket has each change.
            let ticket = takes_columns.then(|| self.columns.ticket(&span, &self.ctx.columns));
            let version = self.descriptor().epoch.version;
            let taken = self.span_snapshot(version, &span, Some(at), WhenAsleep::SleepOn);
            let taken = tokio::time::timeout(RANGE_WAIT_MAX, taken).await;
            let (snapshot, owned, _) = taken.map_err(|_| self.span_timed_out())??;
            if owned != span {
                return Err(self.epoch_mismatch());
            }
            let fold = move |budget: &mut SliceBudget<'_>| {
                let pending = BatchBuilder::new(draft.fields(), draft.weight());
                let mut drafting = Drafting { draft: &mut draft, pending, budget, outcome: Ok(()) };
                let stored = Stored::new(&snapshot, &span);
                let read = drafting.read(&stored, (&span, at), ticket.as_ref(), verifies)?;
                drafting.flush();
                let outcome = drafting.outcome;
                Ok((read, outcome, draft))
            };
            let (has_mismatch, outcome);
            ((rest, has_mismatch), outcome, draft) = self.read_snapshot(class, at, fold).await?;
            if has_mismatch {
                self.report_wrong_columns();
            }
            if let Err(why) = outcome.and_then(|()| grow_to(draft.size_bytes())) {
                return Ok(Err(why));
            }
        }
        Ok(Ok(draft))
    }

    /// Compares one total, chosen by a `random` number, with the rows. Returns whether they are equal; `None` if it cannot tell.
    pub(crate) async fn verify_total(
        self: &Arc<Self>,
        random: usize,
    ) -> Result<Option<bool>, RangeError> {
        let Some((span, found)) = self.totals.any(random) else { return Ok(None) };
        let Ok(answer) = self.answer(&found, Vec::new(), Class::Indexes).await? else {
            return Ok(None);
        };
        let at = found.total.at();
        let is_equal =
            self.verify_answer(&span, (&found, at), &answer.partial, Class::Indexes).await?;
        metrics::counter!(names::KEPT_TOTAL_SAMPLES).increment(is_equal.is_some().into());
        Ok(is_equal)
    }

    /// Compares an answer at `at` with the stored rows. A difference drops all totals. `None` if it cannot tell.
    pub(super) async fn verify_answer(
        self: &Arc<Self>,
        span: &KeyRange,
        (found, at): (&FoundTotal, Timestamp),
        answer: &Partial,
        class: Class,
    ) -> Result<Option<bool>, RangeError> {
        let draft = Draft::exact(&found.template, self.ctx.totals.limits);
        let reading = Reading { at, takes_columns: false, class };
        // It is no larger than the total, and there is one at a time outside of tests.
        let Ok(draft) = self.fold_span(span.clone(), reading, draft, |_| Ok(())).await? else {
            return Ok(None);
        };
        let (answer, template) = (answer.clone(), found.template.clone());
        let compare = move |_: &mut SliceBudget<'_>| {
            draft.into_partial().ok()?.has_result_of(&answer, template.plan()).ok()
        };
        let is_equal = run_slice(&self.ctx.pacer.current_or(class), compare).await?;
        if is_equal == Some(false) {
            metrics::counter!(names::INDEX_MISMATCHES).increment(1);
            tracing::error!(
                range_id = %self.range,
                replica_id = %self.id,
                "a kept total differs from the rows: it is dropped, and earlier totals may have been wrong; report this"
            );
            self.discard_totals();
        }
        Ok(is_equal)
    }
}
