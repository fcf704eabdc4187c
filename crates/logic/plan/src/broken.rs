//! Which rows without valid JSON can change a result.

use crate::batch::{Batch, Field};
use crate::error::Result;
use crate::expr::{Evaluation, Expr, Input, Op};
use crate::plan::Plan;

/// Filters the ascending `rows` to those that the condition could accept if their fields were readable.
pub(crate) fn that_may_count(plan: &Plan, batch: &Batch, rows: Vec<u16>) -> Result<Vec<usize>> {
    let (all, mut reads_fields) = (&plan.program.0, Vec::new());
    for expr in all {
        let is_field = expr.field().is_some_and(|at| matches!(plan.fields[at], Field::Path(..)));
        reads_fields.push(is_field || expr.arguments().iter().any(|id| reads_fields[*id]));
    }
    let mut left = Evaluation::new(&plan.program, Input::Batch(batch), 0..batch.rows);
    left.retain(rows);
    // Each expression is visited once, because several can share it.
    let mut open = std::collections::BTreeSet::from_iter(plan.condition);
    while let Some(id) = open.pop_last().filter(|_| left.rows() > 0) {
        match &all[id] {
            _ if !reads_fields[id] => drop(left.filter(Some(id))?),
            Expr::Call(Op::And, parts) => open.extend(parts),
            _ => {}
        }
    }
    Ok((0..left.rows()).map(|at| left.row(at)).collect())
}
