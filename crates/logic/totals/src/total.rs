//! One kept total: how rows enter and leave it, and how it answers.

use crate::journal::{SpanChanges, in_batches, settled_until};
use crate::limits::{ANSWER_WORK_MAX, Limits};
use crate::miss_reason::MissReason;
use crate::residual::ResidualRows;
use crate::template::Template;
use crate::valid_values::ValidValues;
use isotherm_plan::batch::{Batch, BatchBuilder, Field, Outline};
use isotherm_plan::{Margins, Partial, RunningPartial, RunningPlan};
use isotherm_types::{Timestamp, fault};
use std::borrow::Cow;
use std::cell::Cell;
use std::sync::Arc;

/// A scan is quicker once there is more than one change per this number of rows. A change costs as much as about a hundred
/// rows of a plain sum by columns, or ten of one that computes its key. The totals of a span share that cost.
const ROWS_PER_CHANGE: u64 = 32;
/// Changes that are always worth reading, because they take a few milliseconds.
const CHANGES_MIN: u64 = 1 << 10;
/// Most changes for one query. They take less than a second, during which the query shows no progress.
const CHANGES_MAX: u64 = 1 << 17;

/// The rows of a span at one timestamp, as far as a template needs them.
#[derive(Clone, Default)]
pub struct Total {
    pub(crate) at: Timestamp,
    /// The valid values of each variable.
    pub(crate) valid_values: Vec<ValidValues>,
    /// The partial of the rows whose contribution is the same for all admitted bounds.
    pub(crate) settled: Arc<RunningPartial>,
    pub(crate) residual: ResidualRows,
    /// Number of rows that the build has skipped by the bounds of their columns, as a scan would.
    pub(crate) skipped_rows: u64,
    /// Number of old and new rows by which this replica has advanced it.
    pub(crate) changed_rows: u64,
}

/// The result of a query over the span of a total.
pub struct KeptAnswer {
    /// The partial that a scan would give.
    pub partial: Partial,
    /// Number of residual and changed rows that were folded for this answer.
    pub folded_rows: u64,
    /// The total at a later timestamp, for the next query.
    pub successor: Option<Total>,
}

/// A total that is being built or advanced. After an error it must be dropped.
pub struct Draft {
    total: Total,
    /// A query that the total admits, and whose bounds therefore stand for all admitted ones.
    template: Arc<Template>,
    limits: Limits,
    /// Replaces the plan of the template if a parameter is grouped.
    grouped: Option<RunningPlan>,
    margins: Option<Margins>,
    fields: Vec<Field>,
    work_left: Cell<usize>,
}

impl Total {
    /// The total includes every change up to this timestamp, and no later one.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.settled.size_bytes() + self.residual.size_bytes()
    }

    /// Most changed rows that are worth reading for one query.
    pub fn changes_max(&self) -> u64 {
        let rows = self.settled.rows().saturating_sub(self.skipped_rows);
        (rows / ROWS_PER_CHANGE).clamp(CHANGES_MIN, CHANGES_MAX)
    }

    pub(crate) fn is_grouped(&self) -> bool {
        self.valid_values.contains(&ValidValues::Grouped)
    }

    /// Whether the total can answer `template`, which must differ from its own only in its values.
    pub(crate) fn admits(&self, template: &Template) -> bool {
        self.valid_values.iter().zip(template.values()).all(|(valid, value)| valid.admits(value))
    }

    /// Whether the total can answer the queries that follow an `earlier` one as its bounds slide. `earlier` must differ from
    /// its own template only in its values.
    pub(crate) fn succeeds(&self, earlier: &Template) -> bool {
        self.valid_values.iter().zip(earlier.values()).all(|(valid, value)| valid.succeeds(value))
    }

    /// Answers a query that the total admits. The `changes` lead from the total's timestamp to the query's.
    pub fn answer(
        &self,
        template: &Arc<Template>,
        changes: &[Arc<SpanChanges>],
        limits: Limits,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<KeptAnswer, MissReason> {
        let settled = settled_until(changes.last().map_or(self.at, |last| last.until));
        let (early, late) = changes.split_at(changes.partition_point(|own| own.until <= settled));
        let mut successor = None;
        if !early.is_empty() {
            let mut draft = Draft::of(self.clone(), template, limits);
            draft.work_left.set(ANSWER_WORK_MAX);
            early.iter().try_for_each(|changes| draft.apply(changes, is_abandoned))?;
            successor = Some(draft.total);
        }
        let total = successor.as_ref().unwrap_or(self);
        let mut exact = total.fixed(template, limits, is_abandoned)?;
        late.iter().try_for_each(|changes| exact.apply(changes, is_abandoned))?;
        let changed: u64 = changes.iter().map(|changes| changes.rows()).sum();
        let folded_rows = total.residual.rows() as u64 + changed;
        Ok(KeptAnswer { partial: exact.into_partial()?, folded_rows, successor })
    }

    /// A draft with the same rows that is valid only for the values of `template`.
    fn fixed(
        &self,
        template: &Arc<Template>,
        limits: Limits,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<Draft, MissReason> {
        let mut draft = Draft::exact(template, limits);
        let grouped = template.values().zip(&self.valid_values);
        let grouped = grouped.filter(|(_, valid)| **valid == ValidValues::Grouped);
        draft.total.at = self.at;
        draft.work_left.set(ANSWER_WORK_MAX);
        draft.total.settled = match &Vec::from_iter(grouped.map(|(value, _)| value))[..] {
            [] => self.settled.clone(),
            values => self.settled.within(values).map_err(|_| MissReason::TooLarge)?.into(),
        };
        self.residual.batches().try_for_each(|batch| draft.add(&batch, is_abandoned))?;
        Ok(draft)
    }
}

/// What replaces the plan of a `template` if one of its parameters is grouped.
pub(crate) fn grouped_plan(template: &Template, valid: &[ValidValues]) -> Option<RunningPlan> {
    let variables = template.variables.iter().zip(valid);
    let parameters = variables.filter(|(_, own)| **own == ValidValues::Grouped).map(|(own, _)| own);
    let is_grouped = valid.contains(&ValidValues::Grouped);
    is_grouped.then(|| RunningPlan::new(template.plan.grouped_by(parameters)))
}

/// The batch without some further `rows`.
fn without<'b>(batch: &'b Batch, rows: &[u16]) -> Cow<'b, Batch> {
    let mut batch = Cow::Borrowed(batch);
    if !rows.is_empty() {
        let hidden = &mut batch.to_mut().hidden;
        hidden.extend(rows);
        hidden.sort_unstable();
    }
    batch
}

impl Draft {
    /// An empty draft that is valid only for the values of `template`.
    pub fn exact(template: &Arc<Template>, limits: Limits) -> Self {
        Self::new(template, template.values().cloned().map(ValidValues::Fixed).collect(), limits)
    }

    pub(crate) fn new(
        template: &Arc<Template>,
        valid_values: Vec<ValidValues>,
        limits: Limits,
    ) -> Self {
        Self::of(Total { valid_values, ..Total::default() }, template, limits)
    }

    fn of(total: Total, template: &Arc<Template>, limits: Limits) -> Self {
        let grouped = grouped_plan(template, &total.valid_values);
        let (template, fields) = (template.clone(), template.plan.fields.clone());
        let work_left = Cell::new(usize::MAX);
        let mut draft = Self { total, template, limits, grouped, margins: None, fields, work_left };
        draft.set_margins();
        draft.fields.extend(draft.margins.as_ref().map(|_| Field::Key));
        draft
    }

    fn set_margins(&mut self) {
        let variables = self.template.variables.iter().zip(&self.total.valid_values);
        let bounds = Vec::from_iter(variables.filter_map(|(variable, valid)| {
            let ValidValues::Sliding(margin) = valid else { return None };
            Some((variable, margin.ends(variable.kind).expect("a margin only shrinks")))
        }));
        self.margins = (!bounds.is_empty()).then(|| self.template.plan.margins(bounds));
    }

    /// The columns that its batches must have.
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// The work per row.
    pub fn weight(&self) -> usize {
        self.template.plan.weight()
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.total.size_bytes()
    }

    /// Adds the visible rows of a batch, which must all be new to the draft.
    pub fn add(
        &mut self,
        batch: &Batch,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<(), MissReason> {
        self.divide(batch, is_abandoned)?;
        let Limits { residual_rows_max, bytes_max, .. } = self.limits;
        let exceeds = |residual: &ResidualRows, parts: usize| {
            residual.rows() > residual_rows_max / parts
                || residual.size_bytes() > bytes_max / 2 / parts
        };
        if exceeds(&self.total.residual, 1) {
            // Narrows down to half of the limit, so that the next rows do not cause this again.
            while exceeds(&self.total.residual, 2) {
                self.narrow(is_abandoned)?;
            }
        }
        if self.size_bytes() > bytes_max { Err(MissReason::TooLarge) } else { Ok(()) }
    }

    /// Whether [`Self::skip`] can ever succeed.
    pub fn may_skip(&self) -> bool {
        self.grouped.as_ref().unwrap_or(&self.template.running).may_skip()
    }

    /// Counts rows without folding them, if the bounds of their columns show that no admitted plan accepts any. Returns
    /// whether it has.
    pub fn skip(&mut self, parts: &[Outline<'_>]) -> bool {
        let plan = self.grouped.as_ref().unwrap_or(&self.template.running);
        let is_skipped =
            self.margins.as_ref().is_none_or(|own| parts.iter().all(|part| own.exclude(part)))
                && Arc::make_mut(&mut self.total.settled).skip(plan, parts);
        self.total.skipped_rows += if is_skipped { Outline::visible_rows(parts) as u64 } else { 0 };
        is_skipped
    }

    fn residual_rows(
        &self,
        batch: &Batch,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<Vec<u16>, MissReason> {
        let Some(margins) = &self.margins else { return Ok(Vec::new()) };
        self.limits
            .evaluate(&self.work_left, is_abandoned, |progress| margins.rows(batch, progress))
    }

    fn divide(&mut self, batch: &Batch, is_abandoned: &dyn Fn() -> bool) -> Result<(), MissReason> {
        let residual = self.residual_rows(batch, is_abandoned)?;
        self.total.residual.add(batch, &residual);
        self.settle(&without(batch, &residual), is_abandoned)
    }

    fn settle(&mut self, batch: &Batch, is_abandoned: &dyn Fn() -> bool) -> Result<(), MissReason> {
        if batch.visible_rows() == 0 {
            return Ok(());
        }
        let plan = self.grouped.as_ref().unwrap_or(&self.template.running);
        let settled = Arc::make_mut(&mut self.total.settled);
        self.limits.evaluate(&self.work_left, is_abandoned, |progress| {
            settled.add(plan, batch, progress)
        })?;
        // The bad row of one customer must not show in the answer of another.
        let is_irregular = self.grouped.is_some() && !settled.is_regular();
        if is_irregular && !fault!(TotalsShareDiagnostics) {
            Err(MissReason::Irregular)
        } else {
            Ok(())
        }
    }

    /// Shrinks the margins, and settles the residual rows that have left them.
    fn narrow(&mut self, is_abandoned: &dyn Fn() -> bool) -> Result<(), MissReason> {
        let valid_values = self.total.valid_values.iter_mut().zip(self.template.values());
        valid_values.for_each(|(valid, current)| valid.narrow(current));
        self.set_margins();
        let residual = std::mem::take(&mut self.total.residual);
        residual.batches().try_for_each(|batch| self.divide(&batch, is_abandoned))
    }

    fn retract(
        &mut self,
        batch: &Batch,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<(), MissReason> {
        let residual = self.residual_rows(batch, is_abandoned)?;
        let mut is_done = self.total.residual.remove(batch, &residual);
        if residual.len() < batch.visible_rows() {
            let plan = self.grouped.as_ref().unwrap_or(&self.template.running);
            let (settled, batch) =
                (Arc::make_mut(&mut self.total.settled), without(batch, &residual));
            is_done &= self.limits.evaluate(&self.work_left, is_abandoned, |progress| {
                settled.retract(plan, &batch, progress)
            })?;
        }
        if is_done { Ok(()) } else { Err(MissReason::NotRetractable) }
    }

    fn apply(
        &mut self,
        changes: &SpanChanges,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<(), MissReason> {
        if changes.after != self.total.at {
            return Err(MissReason::UnknownChanges);
        }
        self.total.at = changes.until;
        self.total.changed_rows += changes.rows();
        if changes.rows() == 0 {
            return Ok(());
        }
        let (fields, weight) = (self.fields.clone(), self.weight());
        let builder = || BatchBuilder::new(&fields, weight);
        // The old rows first, because a residual row is found by its key.
        in_batches(&changes.removed, builder, |batch| self.retract(batch, is_abandoned))?;
        in_batches(&changes.added, builder, |batch| match fault!(TotalsSettleLateRows) {
            false => self.add(batch, is_abandoned),
            true => self.settle(batch, is_abandoned),
        })
    }

    /// The finished total, once the draft has all rows of its span at `at`.
    pub fn finish(self, at: Timestamp) -> Total {
        Total { at, ..self.total }
    }

    /// The result of an [exact](Self::exact) draft.
    pub fn into_partial(self) -> Result<Partial, MissReason> {
        let settled = Arc::unwrap_or_clone(self.total.settled);
        settled.finish(&self.template.running).map_err(|_| MissReason::TooLarge)
    }
}
