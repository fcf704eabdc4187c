//! A partial from which rows can be retracted.
//!
//! Only counts, sums and moments can take a value back. Hidden counts tell when a group has lost its last row, when a sum is null
//! again, and when no row has a field any more.

use crate::batch::{Batch, Outline};
use crate::error::{PlanError, Result, require};
use crate::expr::Expr;
use crate::fold::Fold;
use crate::partial::{Partial, ScanReport};
use crate::plan::{Plan, Sink};
use crate::progress::Progress;
use crate::pruner::Pruner;
use crate::sink::{Aggregate, Function, HiddenCounts, MEMORY_MAX};
use crate::value::{Value, tuple};
use isotherm_codec::{append, decode_prefix};
use isotherm_types::fault;

/// A plan with the further aggregates that a [`RunningPartial`] needs.
pub struct RunningPlan {
    plan: Plan,
    /// The number of aggregates that were asked for. The others are hidden counts.
    shown: usize,
    /// `None` if an accepted row cannot be retracted.
    counts: Option<HiddenCounts>,
    pruner: Option<Pruner>,
}

/// The result of a [`RunningPlan`] over rows that come and go. After an error it is of no use.
#[derive(Clone, Default)]
pub struct RunningPartial {
    partial: Partial,
    /// For each field, the number of rows that have it.
    having: Vec<u64>,
}

impl RunningPlan {
    /// For any sink but [`Sink::Page`].
    pub fn new(mut plan: Plan) -> Self {
        let (shown, program) = (plan.aggregates().len(), &mut plan.program);
        let retracts = |one: &Aggregate| {
            matches!(one.function, Function::Count | Function::Sum | Function::Stddev)
                || fault!(TotalsRetractExtremes)
        };
        let mut counts = None;
        if let Sink::Groups { aggregates, .. } = &mut plan.sink
            && aggregates.iter().all(retracts)
        {
            let is_certain = |one: &&Aggregate| matches!(&program.0[one.argument], Expr::Constant(value) if !value.is_null());
            let certain = aggregates.iter().find(is_certain).map(|one| one.argument);
            let certain = certain.unwrap_or_else(|| program.push(Expr::Constant(1.into())));
            let sums = (0..shown).filter(|at| aggregates[*at].function == Function::Sum);
            let sums = Vec::from_iter(sums.map(|at| (at, aggregates[at].argument)));
            let mut count_of = |argument| {
                let count = Aggregate { function: Function::Count, argument };
                aggregates.iter().position(|one| *one == count).unwrap_or_else(|| {
                    aggregates.push(count);
                    aggregates.len() - 1
                })
            };
            let rows = count_of(certain);
            let sums = sums.into_iter().map(|(at, argument)| (at, count_of(argument))).collect();
            counts = Some(HiddenCounts { rows, sums });
        }
        Self { pruner: Pruner::of(&plan), plan, shown, counts }
    }

    /// Whether a partial can [skip](RunningPartial::skip) any rows.
    pub fn may_skip(&self) -> bool {
        self.pruner.is_some()
    }

    fn fold(&self, batch: &Batch, progress: &Progress<'_>) -> Result<RunningPartial> {
        let mut fold = Fold::default();
        fold.add_within(&self.plan, batch, progress)?;
        let columns = &batch.columns[..self.plan.fields.len()];
        let having = columns.iter().map(|column| column.rows_with_field(&batch.hidden)).collect();
        Ok(RunningPartial { partial: fold.finish(), having })
    }
}

impl RunningPartial {
    /// The number of its rows, whether the condition has accepted them or not.
    pub fn rows(&self) -> u64 {
        self.partial.report.rows
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.partial.size_bytes() + size_of_val(&self.having[..])
    }

    /// Whether its rows have shown nothing that could become an error or a warning.
    pub fn is_regular(&self) -> bool {
        let ScanReport { diagnostics, invalid, unlisted, .. } = &self.partial.report;
        diagnostics.is_empty() && invalid.is_empty() && unlisted.is_none()
    }

    /// Adds the visible rows of a batch. It can have further columns after those of the plan.
    pub fn add(
        &mut self,
        plan: &RunningPlan,
        batch: &Batch,
        progress: &Progress<'_>,
    ) -> Result<()> {
        let added = plan.fold(batch, progress)?;
        self.having.resize(added.having.len(), 0);
        self.having.iter_mut().zip(added.having).for_each(|(own, more)| *own += more);
        self.partial.merge(added.partial, &plan.plan)
    }

    /// Adds rows without their cells, if their bounds tell all that they would add. Returns whether they do.
    pub fn skip(
        &mut self,
        RunningPlan { plan, pruner, .. }: &RunningPlan,
        parts: &[Outline<'_>],
    ) -> bool {
        // Nothing tells how many hidden rows have a field.
        let pruner = pruner.as_ref().filter(|_| parts.iter().all(|part| part.hidden == 0));
        let is_skipped = pruner.is_some_and(|own| own.skip(plan, parts, &mut self.partial.report));
        if is_skipped {
            self.having.resize(plan.fields.len(), 0);
            for (at, own) in self.having.iter_mut().enumerate() {
                *own += parts.iter().map(|part| u64::from((part.bounds)(at).having)).sum::<u64>();
            }
        }
        is_skipped
    }

    /// Takes back rows that were added. Returns whether that was possible; otherwise it is of no use any more.
    pub fn retract(
        &mut self,
        plan: &RunningPlan,
        batch: &Batch,
        progress: &Progress<'_>,
    ) -> Result<bool> {
        let gone = plan.fold(batch, progress)?;
        let has_them = gone.rows() <= self.rows()
            && gone.having.len() == self.having.len()
            && gone.having.iter().zip(&self.having).all(|(gone, own)| gone <= own);
        // A diagnostic keeps one example, and nothing tells which would follow it.
        if !has_them || !(gone.is_regular() || fault!(TotalsRetractDiagnostics)) {
            return Ok(false);
        }
        let Partial { report, groups, .. } = &mut self.partial;
        report.rows -= gone.rows();
        self.having.iter_mut().zip(&gone.having).for_each(|(own, gone)| *own -= gone);
        report.seen.retain(|field| self.having[*field] > 0 || fault!(TotalsKeepSeenFields));
        match &plan.counts {
            Some(counts) => groups.retract(&gone.partial.groups, counts),
            None => Ok(gone.partial.groups.count() + gone.partial.best.count() == 0),
        }
    }

    /// The groups whose first keys have these `values`, without those keys. If it is [regular](Self::is_regular), that is the
    /// result of the plan which its own was [grouped from](Plan::grouped_by).
    pub fn within(&self, values: &[&Value]) -> Result<Self> {
        let mut prefix = Vec::new();
        values.iter().for_each(|value| tuple::push(value, &mut prefix));
        let groups = self.partial.groups.select(|_, key| key.strip_prefix(&prefix[..]))?;
        let (report, having) = (self.partial.report.clone(), self.having.clone());
        Ok(Self { partial: Partial { report, groups, ..Partial::default() }, having })
    }

    /// The form in which it is sent.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        append(&self.having, &mut bytes);
        bytes.extend(self.partial.encode()?);
        Ok(bytes)
    }

    /// Decodes one, and checks that it belongs to `plan`.
    pub fn decode(bytes: &[u8], RunningPlan { plan, .. }: &RunningPlan) -> Result<Self> {
        let (having, read): (Vec<u64>, _) =
            decode_prefix(bytes, MEMORY_MAX).map_err(PlanError::malformed)?;
        let partial = Partial::decode(&bytes[read..], plan)?;
        let has_fields = [0, plan.fields.len()].contains(&having.len())
            && partial.report.seen.last().is_none_or(|field| *field < having.len());
        require(has_fields, "the fields of another plan").map(|()| Self { partial, having })
    }

    /// The partial of the plan that was asked for.
    pub fn finish(mut self, plan: &RunningPlan) -> Result<Partial> {
        self.partial.groups.keep_first(&plan.plan.aggregates()[..plan.shown])?;
        Ok(self.partial)
    }
}
