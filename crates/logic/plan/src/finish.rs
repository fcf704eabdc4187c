//! From the merged groups to the rows of the result.

use crate::computed::in_batches;
use crate::diagnostics::Diagnostics;
use crate::error::Result;
use crate::expr::{Checks, Evaluation, ExprId, Input, Program, Review, Role};
use crate::group_check::GroupCheck;
use crate::partial::{Page, Partial, ScanReport};
use crate::plan::Plan;
use crate::progress::{Progress, Usage};
use crate::sink::{Best, Ranking};
use std::collections::BTreeSet;

/// The part of a query that runs on its coordinator. Its columns are the keys of a group, and then the aggregates.
#[derive(Debug, Clone)]
pub struct Finish {
    /// All expressions.
    pub program: Program,
    /// `HAVING`.
    pub condition: Option<ExprId>,
    /// Which groups become rows.
    pub ranking: Ranking,
    /// Which of the expressions are sorted.
    pub checks: Checks,
}

impl Finish {
    /// The result, and the scan report of this program. `progress` is told the memory beside that of the groups.
    pub fn run(
        &mut self,
        plan: &Plan,
        mut partial: Partial,
        progress: &Progress<'_>,
    ) -> Result<(Page, ScanReport)> {
        let (keys, aggregates) = plan.grouping()?;
        if keys.is_empty() {
            partial.groups.find(&[], aggregates.len())?;
        }
        let (mut group_check, is_wanted) =
            (GroupCheck::new(plan)?, &|| progress(Usage::default()).is_ok());
        group_check.add(&partial, is_wanted)?;
        group_check.compare(&partial, is_wanted)?;
        group_check.finish(plan, &mut partial.report)?;
        loop {
            let sorted = self.sort(plan, &partial, progress)?;
            if !self.revise(sorted.diagnostics()) {
                let (rows, report) = (sorted.best.into_rows(), partial.report);
                return Ok((Page { rows, last_key: None, report }, sorted.report));
            }
        }
    }

    /// As [`Plan::revise`], by the `diagnostics` of all sorted groups.
    pub fn revise(&mut self, diagnostics: &Diagnostics) -> bool {
        let has_changed = self.checks.revise(diagnostics, &mut self.program);
        if has_changed {
            self.ranking.follow(&self.checks, &self.program);
        }
        has_changed
    }

    /// The sorted rows of some complete groups, with the scan report of this program.
    pub fn sort(&self, plan: &Plan, partial: &Partial, progress: &Progress<'_>) -> Result<Partial> {
        let (groups, (keys, aggregates)) = (&partial.groups, plan.grouping()?);
        // A median, for example, passes over all values of its group.
        let group_work = groups.size_bytes() / groups.count().max(1);
        in_batches(&self.program, progress, |mut batches, tally| {
            let (mut best, mut own, mut batch) =
                (Best::default(), ScanReport::default(), Vec::new());
            best.allowed_bytes = groups.allowed_bytes.saturating_sub(groups.size_bytes());
            for group in 0..groups.count() {
                let row = batch.push_mut(groups.row(group, keys.len(), aggregates)?);
                tally.spend(group_work, 0)?;
                if batches.is_filled_by(row) || group + 1 == groups.count() {
                    let rows = Evaluation::new(&self.program, Input::Rows(&batch), 0..batch.len());
                    self.add(rows.counted_by(tally), &mut best, &mut own)?;
                    tally.keep(best.size_bytes(), 0)?;
                    batch.clear();
                }
            }
            Ok(Partial { best, report: own, ..Partial::default() })
        })
    }

    fn add<'a>(
        &'a self,
        mut rows: Evaluation<'a>,
        best: &mut Best,
        report: &mut ScanReport,
    ) -> Result<()> {
        let review = Review::new(&self.checks, &mut rows);
        review.classify_bounded(&rows, &mut report.diagnostics)?;
        if let Some(id) = self.condition {
            review.check(&mut rows, id, Role::Condition, &mut |_, diagnostic| {
                report.diagnostics.add(diagnostic)
            })?;
            report.add_invalid(id, rows.filter(Some(id))?.len() as u64);
        }
        if rows.rows() == 0 {
            return Ok(());
        }
        for id in BTreeSet::from_iter(self.ranking.sorted(&self.program)) {
            report.add_invalid(id, rows.invalid(id)?);
            review.check(&mut rows, id, Role::Operand, &mut |_, diagnostic| {
                report.diagnostics.add(diagnostic)
            })?;
            rows.count_copies(id)?;
        }
        review.classify_sorted(&mut rows, &mut report.diagnostics)?;
        best.add(&self.ranking, &mut rows, &review)
    }
}
