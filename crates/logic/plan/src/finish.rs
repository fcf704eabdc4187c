//! From the merged groups to the rows of the result.

use crate::error::{PlanError, Result};
use crate::expr::{Evaluation, ExprId, Input, Program};
use crate::partial::{Findings, Page, Partial};
use crate::plan::{Plan, Sink};
use crate::sink::{Best, Ranking};
use crate::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Groups are evaluated together until their bytes times the number of expressions reach this.
const BATCH_WORK: usize = 4 << 20;
const BATCH_GROUPS: usize = 1024;

/// The part of a query that runs on its coordinator. Its columns are the keys of a group, and then the aggregates.
#[derive(Debug, Clone)]
pub struct Finish {
    /// All expressions.
    pub program: Program,
    /// `HAVING`.
    pub condition: Option<ExprId>,
    /// Which groups become rows.
    pub ranking: Ranking,
}

impl Finish {
    /// The result, and the invalid values of this program. It ends early once `is_wanted` returns false.
    pub fn run(
        &self,
        plan: &Plan,
        partial: Partial,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(Page, Findings)> {
        let Sink::Groups { keys, aggregates } = &plan.sink else {
            return Err(PlanError::malformed("a plan without groups"));
        };
        let Partial { mut findings, mut groups, .. } = partial;
        if keys.is_empty() {
            groups.find([], aggregates.len())?;
        }
        // `min` and `max` of one expression leave out the same values.
        let left_out =
            aggregates.iter().enumerate().map(|(at, one)| (one.argument, groups.left_out(at)));
        for (id, count) in BTreeMap::from_iter(left_out.filter(|(_, count)| *count > 0)) {
            findings.add_invalid(id, count);
        }
        let (mut best, mut own) = (Best::default(), Findings::default());
        best.allowed_bytes = groups.allowed_bytes.saturating_sub(groups.size_bytes());
        let (mut batch, mut work, weight) = (Vec::new(), 0, self.program.weight());
        for group in 0..groups.count() {
            let row = groups.row(group, keys.len(), aggregates)?;
            work +=
                weight * (size_of::<Value>() + row.iter().map(Value::heap_bytes).sum::<usize>());
            batch.push(row);
            if work >= BATCH_WORK || batch.len() == BATCH_GROUPS || group + 1 == groups.count() {
                if !is_wanted() {
                    return Err(PlanError::Limit("the query was cancelled"));
                }
                self.add(&std::mem::take(&mut batch), &mut best, &mut own)?;
                work = 0;
            }
        }
        Ok((Page { rows: best.into_rows(), last_key: None, findings }, own))
    }

    fn add(&self, groups: &[Vec<Value>], best: &mut Best, findings: &mut Findings) -> Result<()> {
        let (mut rows, invalid) =
            Evaluation::filtered(&self.program, Input::Rows(groups), self.condition)?;
        if let Some(condition) = self.condition {
            findings.add_invalid(condition, invalid.len() as u64);
        }
        for id in BTreeSet::from_iter(self.ranking.order.iter().map(|(id, _)| *id)) {
            findings.add_invalid(id, rows.invalid(id)?);
        }
        best.add(&self.ranking, &mut rows)
    }
}
