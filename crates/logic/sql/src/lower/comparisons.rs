//! Comparisons. Two texts compare by their bytes, so a constant that is meant as something else gets its type here.

use super::state::Lowering;
use crate::error::{Result, excerpt, refuse};
use crate::graph::{Node, NodeId};
use isotherm_plan::batch::Cell;
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::{Time, Value};
use sqlparser::ast::{self, Expr};

/// Such as `2026-2-1`, which as text would sort after December.
fn resembles_date(text: &[u8]) -> bool {
    let digits = |part: &[u8]| if part.iter().all(u8::is_ascii_digit) { part.len() } else { 0 };
    matches!(
        Vec::from_iter(text.splitn(3, |byte| *byte == b'-').map(digits))[..],
        [4, 1 | 2, 1 | 2]
    )
}

fn is_parameter(expr: &Expr) -> bool {
    matches!(expr, Expr::Value(literal) if matches!(literal.value, ast::Value::Placeholder(_)))
}

impl Lowering {
    pub(super) fn equal(&mut self, sides: [NodeId; 2]) -> Result<NodeId> {
        self.typed_comparison(Comparison::Equal, sides, false)
    }

    /// The left side is lowered already.
    pub(super) fn compare(
        &mut self,
        comparison: Comparison,
        (id, left): (NodeId, &Expr),
        right: &Expr,
    ) -> Result<NodeId> {
        let sides = [id, self.expr(right)?];
        self.typed_comparison(comparison, sides, is_parameter(left) || is_parameter(right))
    }

    fn typed_comparison(
        &mut self,
        comparison: Comparison,
        mut sides: [NodeId; 2],
        has_parameter: bool,
    ) -> Result<NodeId> {
        let at = usize::from(self.graph.constant(sides[1]).is_some());
        if let Some(Value::Text(text)) = self.graph.constant(sides[at]) {
            let other = self.graph.node(sides[1 - at]);
            let is_field = matches!(other, Node::Field(_));
            let is_time = self.graph.is_time(sides[1 - at]);
            let orders_field =
                is_field && !matches!(comparison, Comparison::Equal | Comparison::NotEqual);
            let typed = match (Time::parse(text), Cell::Plain(text).value()) {
                (Some(time), _) if is_field || is_time => Value::Time(time),
                (None, _) if is_time || (orders_field && resembles_date(text)) => {
                    return refuse(format!(
                        "'{}' is no date or time: write '2026-03-01' or '2026-03-01 12:30'",
                        excerpt(text.escape_ascii())
                    ));
                }
                // The command and the Redis port can only send text.
                (_, number @ Value::Number(_)) if orders_field && has_parameter => number,
                // A program must not fail because its user has typed nothing.
                (_, Value::Null)
                    if is_field
                        && comparison == Comparison::Equal
                        && !self.context.parameters.contains(&Value::text("")) =>
                {
                    return refuse(
                        "a field never equals '', because empty text in a row is null: write IS NULL",
                    );
                }
                _ => Value::Text(text.clone()),
            };
            sides[at] = self.graph.literal(typed);
        }
        Ok(self.graph.call(Op::Compare(comparison), &sides))
    }
}
