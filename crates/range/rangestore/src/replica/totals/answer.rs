//! Answers a query from a kept total and the changes since its timestamp.
//!
//! A read of changes waits for the writes and intents up to its end, as any read does. So the changes are final, and they need no
//! second check of the leadership when another query takes them from the journal.

use super::count_failure;
use crate::context::{RangeError, run_slice};
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_pacer::Class;
use isotherm_query::{Part, SliceBudget};
use isotherm_storage::{Change, ChangeWindow, Row};
use isotherm_totals::{
    FoundTotal, IDLE_MAX, KeptAnswer, MissReason, NextChanges, SpanChanges, Total,
};
use isotherm_types::Timestamp;
use std::sync::Arc;
use std::time::{Duration, Instant};

impl Replica {
    /// The result of a query at `at` over `part`. `timeout` limits each wait for the range, but not that for the pacer.
    pub(crate) async fn read_total(
        self: &Arc<Self>,
        part: &Part,
        (found, at): (FoundTotal, Timestamp),
        timeout: Duration,
    ) -> Result<Result<KeptAnswer, MissReason>, RangeError> {
        self.record_for(IDLE_MAX);
        let mut answer = match self.changes_since(&found.total, (part, at), timeout).await? {
            Ok(changes) => self.answer(&found, changes, Class::Queries).await?,
            Err(why) => Err(why),
        };
        if let (Ok(own), true) = (&answer, self.ctx.tuning.verify_indexes) {
            let compared =
                self.verify_answer(&part.span, (&found, at), &own.partial, Class::Queries);
            if Box::pin(compared).await? == Some(false) {
                answer = Err(MissReason::Wrong);
            }
        }
        let successor = answer.as_mut().map(|own| own.successor.take()).map_err(|why| *why);
        count_failure(self.totals.end_answer(&part.span, (&found, at), successor, Instant::now()));
        // The stored columns have to stay for the next build.
        let fields = &found.template.plan().fields;
        if self.ctx.tuning.column_memory_bytes > 0 && !fields.is_empty() {
            self.columns.want(&part.span, fields, 0, &self.ctx.columns);
        }
        Ok(answer)
    }

    /// `class` applies if the caller has no account.
    pub(super) async fn answer(
        &self,
        found: &FoundTotal,
        changes: Vec<Arc<SpanChanges>>,
        class: Class,
    ) -> Result<Result<KeptAnswer, MissReason>, RangeError> {
        let (total, template) = (found.total.clone(), found.template.clone());
        let limits = self.ctx.totals.limits;
        let answer = move |budget: &mut SliceBudget<'_>| {
            total.answer(&template, &changes, limits, &|| budget.is_abandoned())
        };
        run_slice(&self.ctx.pacer.current_or(class), answer).await
    }

    /// The changes that lead from `total` to `at`: from the journal, or else from the rows.
    async fn changes_since(
        self: &Arc<Self>,
        total: &Total,
        (part, at): (&Part, Timestamp),
        timeout: Duration,
    ) -> Result<Result<Vec<Arc<SpanChanges>>, MissReason>, RangeError> {
        let (mut all, mut after, mut allowed) = (Vec::new(), total.at(), total.changes_max());
        while after < at {
            let changes = match self.totals.next_changes(&part.span, after, at) {
                NextChanges::Known(changes) => changes,
                NextChanges::Unknown(until) => {
                    match self.read_difference(part, [after, until], &mut allowed, timeout).await {
                        Ok(Ok(changes)) => changes,
                        Ok(Err(why)) => return Ok(Err(why)),
                        // If the query itself is too old, its scan will say so.
                        Err(RangeError::SnapshotTooOld { .. }) => {
                            return Ok(Err(MissReason::UnknownChanges));
                        }
                        Err(error) => return Err(error),
                    }
                }
            };
            after = changes.until;
            all.push(changes);
        }
        Ok(Ok(all))
    }

    /// Reads the rows that differ between two timestamps into the journal, unless they are more than `allowed`.
    async fn read_difference(
        self: &Arc<Self>,
        part: &Part,
        [after, until]: [Timestamp; 2],
        allowed: &mut u64,
        timeout: Duration,
    ) -> Result<Result<Arc<SpanChanges>, MissReason>, RangeError> {
        let window =
            ChangeWindow { after, until, coalesce: true, with_previous: true, keys_only: false };
        let taken = self.take_changes(part.version, &part.span, window);
        let taken = tokio::time::timeout(timeout, taken).await;
        let mut taken = taken.map_err(|_| self.span_timed_out())??;
        if taken.as_ref().is_some_and(|taken| taken.needs_scan()) {
            return Ok(Err(MissReason::UnknownChanges));
        }
        let mut changes = match SpanChanges::new(after, until, &self.ctx.totals.memory) {
            Ok(changes) => changes,
            Err(why) => return Ok(Err(why)),
        };
        let mut rest = Some(part.span.clone());
        while let Some((source, span)) = taken.take().zip(rest) {
            let (page, source) = self.read_taken(source, span.clone(), Class::Queries).await?;
            metrics::counter!(names::KEPT_TOTAL_CHANGES).increment(page.changes.len() as u64);
            let Some(left) = allowed.checked_sub(page.changes.len() as u64) else {
                return Ok(Err(MissReason::ManyChanges));
            };
            for Change { key, row, previous, .. } in page.changes {
                let [old, new] =
                    [previous, row].map(|row| row.map(|Row { value, kind, .. }| (value, kind)));
                if let Err(why) = changes.push(&key, old, new) {
                    return Ok(Err(why));
                }
            }
            (*allowed, taken, rest) = (left, Some(source), span.beyond(&page.covered));
        }
        let changes = Arc::new(changes);
        self.totals.add_changes(&part.span, changes.clone(), Instant::now());
        Ok(Ok(changes))
    }
}
