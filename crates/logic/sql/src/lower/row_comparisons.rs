//! Comparisons of rows, such as `(day, id) > ($1, $2)`.

use super::comparisons::is_parameter;
use super::functions::plain_arguments;
use super::state::Lowering;
use crate::error::{Result, refuse_as};
use crate::graph::NodeId;
use isotherm_pgtypes::SqlState;
use isotherm_plan::expr::{Comparison, Op};
use sqlparser::ast::{BinaryOperator as B, Expr};

/// Each value of a row makes an order deeper.
const VALUES_MAX: usize = 32;

/// The values of `(a, b)` or `ROW(a, b)`. `None` for other expressions.
pub(super) fn row(expr: &Expr) -> Option<Vec<&Expr>> {
    match expr {
        Expr::Tuple(all) => Some(all.iter().collect()),
        Expr::Nested(inner) => row(inner),
        Expr::Function(_) => plain_arguments(expr, "row"),
        _ => None,
    }
}

impl Lowering {
    /// Lowers a comparison whose left side is a row. The first values that differ decide an order.
    pub(super) fn compare_rows(&mut self, left: &[&Expr], op: &B, right: &Expr) -> Result<NodeId> {
        let is_usable =
            |own: &Vec<&Expr>| own.len() == left.len() && (1..=VALUES_MAX).contains(&own.len());
        let Some(right) = row(right).filter(is_usable) else {
            return refuse_as(
                SqlState::SYNTAX_ERROR,
                format!("a row is compared with a row of as many values, from 1 to {VALUES_MAX}"),
            );
        };
        let mut pairs = Vec::new();
        for (a, b) in left.iter().zip(right) {
            if row(a).or(row(b)).is_some() {
                // Within a row, PostgreSQL takes two nulls for equal.
                return refuse_as(SqlState::FEATURE_NOT_SUPPORTED, "a row cannot contain a row");
            }
            pairs.push((*a, b));
        }
        let strict = match op {
            B::Lt | B::LtEq => Comparison::Less,
            B::Gt | B::GtEq => Comparison::Greater,
            _ => {
                let each = pairs.iter().map(|(a, b)| self.binary(a, op, b));
                let each: Vec<NodeId> = each.collect::<Result<_>>()?;
                return Ok(self.graph.call(if *op == B::Eq { Op::And } else { Op::Or }, &each));
            }
        };
        let (a, b) = pairs.pop().expect("a row has a value");
        let mut holds = self.binary(a, op, b)?;
        for (a, b) in pairs.into_iter().rev() {
            // Each value is lowered once, or nested comparisons would double the work on every level.
            let sides = [self.expr(a)?, self.expr(b)?];
            let tie = [self.equal(sides)?, holds];
            let decides =
                self.typed_comparison(strict, sides, is_parameter(a) || is_parameter(b))?;
            let any = [decides, self.graph.call(Op::And, &tie)];
            holds = self.graph.call(Op::Or, &any);
        }
        Ok(holds)
    }
}
