//! From the merged groups to the rows of the result.

use crate::error::{PlanError, Result};
use crate::expr::{Checks, Evaluation, ExprId, Input, Program, Review, Role};
use crate::fold::{BATCH_ROWS, BATCH_WORK};
use crate::partial::{Findings, Page, Partial};
use crate::plan::{Plan, Sink};
use crate::sink::{Aggregate, Best, Groups, Ranking};
use crate::value::Value;
use std::collections::{BTreeMap, BTreeSet};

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
    /// The result, and the findings of this program. It ends early once `is_wanted` returns false.
    pub fn run(
        &mut self,
        plan: &Plan,
        partial: Partial,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(Page, Findings)> {
        let Sink::Groups { keys, aggregates } = &plan.sink else {
            return Err(PlanError::malformed("a plan without groups"));
        };
        let Partial { mut findings, mut groups, .. } = partial;
        if keys.is_empty() {
            groups.find(&[], aggregates.len())?;
        }
        // `min` and `max` of one expression leave out the same values, and `arg_max` some of them, so the largest count stays.
        let left_out = aggregates
            .iter()
            .enumerate()
            .map(|(at, one)| (one.operands(&plan.program)[0], groups.left_out(at)));
        for (id, count) in
            BTreeMap::from_iter(BTreeSet::from_iter(left_out.filter(|(_, count)| *count > 0)))
        {
            findings.add_invalid(id, count);
        }
        let counted =
            aggregates.iter().enumerate().map(|(at, one)| (one.argument, groups.counted_twin(at)));
        for (subject, twin) in
            keys.iter().copied().zip(groups.key_twins(keys.len(), is_wanted)?).chain(counted)
        {
            plan.twin_remark(subject, twin).iter().for_each(|remark| findings.remarks.add(remark));
        }
        loop {
            let (best, own) = self.sort(&groups, (keys, aggregates), is_wanted)?;
            if !self.checks.revise(&own.remarks, &mut self.program) {
                return Ok((Page { rows: best.into_rows(), last_key: None, findings }, own));
            }
            self.ranking.follow(&self.checks, &self.program);
        }
    }

    fn sort(
        &self,
        groups: &Groups,
        (keys, aggregates): (&[ExprId], &[Aggregate]),
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(Best, Findings)> {
        let (mut best, mut own) = (Best::default(), Findings::default());
        best.allowed_bytes = groups.allowed_bytes.saturating_sub(groups.size_bytes());
        let (mut batch, mut work, weight) = (Vec::new(), 0, self.program.weight());
        for group in 0..groups.count() {
            let row = groups.row(group, keys.len(), aggregates)?;
            work +=
                weight * (size_of::<Value>() + row.iter().map(Value::heap_bytes).sum::<usize>());
            batch.push(row);
            if work >= BATCH_WORK || batch.len() == BATCH_ROWS || group + 1 == groups.count() {
                if !is_wanted() {
                    return Err(PlanError::Limit("the query was cancelled"));
                }
                self.add(&std::mem::take(&mut batch), &mut best, &mut own)?;
                work = 0;
            }
        }
        Ok((best, own))
    }

    fn add(&self, groups: &[Vec<Value>], best: &mut Best, findings: &mut Findings) -> Result<()> {
        let mut rows = Evaluation::new(&self.program, Input::Rows(groups), 0..groups.len());
        let mut review = Review::new(Some(&self.checks), &mut rows, &findings.remarks);
        review.survey_bounded(&rows, &mut findings.remarks)?;
        if let Some(id) = self.condition {
            review.check(&mut rows, id, Role::Condition, &mut |_, remark| {
                findings.remarks.add(remark)
            })?;
            findings.add_invalid(id, rows.filter(Some(id))?.len() as u64);
        }
        if rows.rows() == 0 {
            return Ok(());
        }
        for id in BTreeSet::from_iter(self.ranking.sorted(&self.program)) {
            findings.add_invalid(id, rows.invalid(id)?);
            review.check(&mut rows, id, Role::Operand, &mut |_, remark| {
                findings.remarks.add(remark)
            })?;
        }
        review.survey(&mut rows, &mut findings.remarks)?;
        best.add(&self.ranking, &mut rows, &mut review)
    }
}
