//! Comparisons. A constant text that is meant as something else gets its type here.

use super::state::Lowering;
use crate::ambiguity;
use crate::error::{Result, excerpt, refuse};
use crate::graph::{Node, NodeId};
use crate::warning::Warning;
use isotherm_plan::batch::Cell;
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::{Exact, Time, Value};
use sqlparser::ast::{self, DataType, Expr};

/// Whether it is a text such as `2026-2-1`, `2026/02/01` or `2026-02-01 9:30`, which would not sort among ISO times.
fn resembles_date(text: &[u8]) -> bool {
    let digits = |part: &[u8]| if part.iter().all(u8::is_ascii_digit) { part.len() } else { 0 };
    let date = text.split(|byte| matches!(byte, b' ' | b'T' | b't')).next().unwrap_or_default();
    matches!(
        Vec::from_iter(date.splitn(3, |byte| matches!(byte, b'-' | b'/')).map(digits))[..],
        [4, 1 | 2, 1 | 2]
    )
}

/// Whether a row could have this text as a number, even as one that is out of range, such as `66e47927`.
fn is_code(text: &[u8]) -> bool {
    let mut parts = text.splitn(2, |byte| matches!(byte, b'e' | b'E'));
    parts.all(|part| Exact::parse(part).is_some())
}

pub(super) fn is_parameter(expr: &Expr) -> bool {
    matches!(expr, Expr::Value(literal) if matches!(literal.value, ast::Value::Placeholder(_)))
}

impl Lowering {
    pub fn equal(&mut self, sides: [NodeId; 2]) -> Result<NodeId> {
        self.check_prefix(sides);
        self.check_prefix([sides[1], sides[0]]);
        self.typed_comparison(Comparison::Equal, sides, false)
    }

    /// Reports a join of `_key` with an id that lacks the prefix of the table, which would silently have no rows.
    fn check_prefix(&mut self, sides: [NodeId; 2]) {
        if let [Node::Key(table), Node::Field(other, field)] =
            sides.map(|id| self.graph.node(id).clone())
            && table != other
            && let Some(prefix) = self.scan(table).keys.table.clone()
            && let Some(example) =
                self.sample(other).seen(&field).and_then(|seen| seen.example.clone())
            && prefix.ends_with(['/', ':'])
            && !example.contains(['/', ':'])
        {
            self.note_ambiguity(ambiguity::key_without_prefix(&example, &prefix));
        }
    }

    /// Lowers a comparison whose left side is lowered already.
    pub(super) fn compare(
        &mut self,
        comparison: Comparison,
        (id, left): (NodeId, &Expr),
        right: &Expr,
    ) -> Result<NodeId> {
        let sides = [id, self.expr(right)?];
        self.typed_comparison(comparison, sides, is_parameter(left) || is_parameter(right))
    }

    pub(super) fn typed_comparison(
        &mut self,
        comparison: Comparison,
        mut sides: [NodeId; 2],
        has_parameter: bool,
    ) -> Result<NodeId> {
        self.check_clocks(sides);
        sides = self.comparable_lengths(sides)?;
        let at = usize::from(self.graph.constant(sides[1]).is_some());
        let (other, mut op) = (sides[1 - at], self.graph.comparison_of(sides));
        if comparison.is_equality() && sides.iter().any(|id| self.quotients.get(id) == Some(&true))
        {
            self.warn(Warning::rounded_quotient());
        }
        if matches!(self.graph.node(other), Node::Key(_))
            && matches!(self.graph.constant(sides[at]), Some(Value::Number(_)))
        {
            return refuse(
                "_key is the whole key as text, not a number: include the prefix of the table, as in _key = 'orders/1'",
            );
        }
        if self.is_postgres() {
            sides = self.comparable(sides)?;
        } else if let Some(Value::Text(text)) = self.graph.constant(sides[at]).cloned() {
            let (is_field, is_time) = (self.graph.is_field(other), self.graph.is_time(other));
            let orders_field = is_field && !comparison.is_equality();
            let typed = match (Time::parse(&text), Cell::Plain(&text).value()) {
                (Some(time), _) if is_field || is_time => Value::Time(time),
                (None, _) if is_time || (orders_field && resembles_date(&text)) => {
                    return refuse(format!(
                        "'{}' is no date or time: write '2026-03-01' or '2026-03-01 12:30', or compare bytes, as in day::TEXT > '2026/03/01'",
                        excerpt(text.escape_ascii())
                    ));
                }
                // The command and the Redis port can only send text.
                (_, number @ Value::Number(_)) if orders_field && has_parameter => number,
                // In a row, `007` is text, and so another value than the number 7.
                (_, code @ Value::Text(_)) if is_field && !orders_field && is_code(&text) => {
                    sides[1 - at] = self.cast(other, &DataType::Text)?;
                    op = Op::CompareChecked;
                    code
                }
                // A parameter is exempt, because a program must not fail when its user has typed nothing.
                (_, Value::Null)
                    if matches!(self.graph.node(other), Node::Field(..))
                        && comparison == Comparison::Equal
                        && self.empty_is_null
                        && !self.context.parameters.contains(&Value::text("")) =>
                {
                    return refuse(
                        "a field never equals '', because SETTINGS empty_text = 'null' makes empty text null: write IS NULL, or leave out the setting",
                    );
                }
                _ => Value::Text(text),
            };
            sides[at] = self.graph.literal(typed);
        }
        Ok(self.graph.compare(op, comparison, sides))
    }
}
