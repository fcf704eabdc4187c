//! Numbers in PostgreSQL's dialect. All are exact here, so their types only decide about division, rounding and their places.

use super::state::Lowering;
use crate::error::{Result, refuse_as};
use crate::graph::NodeId;
use crate::kinds::{self, is_float, is_integer, is_number, is_text};
use isotherm_pgtypes::{DecimalPlaces, Scalar, SqlState, Type};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::{Exact, Rounding, Value};
use sqlparser::ast::{self, Expr};

/// The `numeric` type that shows a literal with the decimal places that it is written with.
pub(super) fn written_type(digits: &str) -> Type {
    let (digits, exponent) = digits.split_once(['e', 'E']).unwrap_or((digits, "0"));
    let places = digits.split_once('.').map_or(0, |(_, places)| places.len() as i64);
    kinds::fixed(Some(places.saturating_sub(exponent.parse().unwrap_or(0))))
}

/// The digits of a literal.
fn digits(expr: &Expr) -> Option<&str> {
    let Expr::Value(literal) = expr else { return None };
    if let ast::Value::Number(digits, _) = &literal.value { Some(digits) } else { None }
}

impl Lowering {
    pub(super) fn negative(&mut self, expr: &Expr) -> Result<NodeId> {
        // The sign becomes part of the literal, because the least integer of a type has no positive counterpart in it.
        if let Some(digits) = digits(expr).filter(|_| self.is_postgres()) {
            return self.literal(&ast::Value::Number(format!("-{digits}"), false));
        }
        let sides = [self.graph.literal(0), self.expr_as(expr, Scalar::Float8)?];
        let id = self.graph.call(Op::Subtract, &sides);
        Ok(self.graph.with_type(id, kinds::as_number(self.type_of(sides[1]))))
    }

    /// Gives types to the sides of `+`, `-`, `*`, `/` and `%`.
    pub(super) fn operands(&mut self, op: Op, mut sides: [NodeId; 2]) -> Result<[NodeId; 2]> {
        for at in 0..2 {
            let target = match self.graph.scalar(sides[1 - at]) {
                Some(Scalar::Date) if op == Op::Add => Scalar::Int4,
                Some(
                    other @ (Scalar::Bool
                    | Scalar::Json
                    | Scalar::Jsonb
                    | Scalar::Uuid
                    | Scalar::Bytea),
                ) => {
                    return refuse_as(
                        SqlState::UNDEFINED_FUNCTION,
                        format!("the type {} has no arithmetic: cast it", Type::from(other)),
                    );
                }
                Some(other) if !is_text(other) => other,
                _ => Scalar::Numeric,
            };
            sides[at] = self.coerce(sides[at], target)?;
        }
        if let (Op::Divide | Op::Remainder, [Some(Value::Number(_)), Some(divisor)]) =
            (op, sides.map(|id| self.graph.constant(id)))
            && *divisor == 0.into()
            && self.is_postgres()
        {
            return refuse_as(
                SqlState::DIVISION_BY_ZERO,
                "division by zero: divide by nullif(…, 0)",
            );
        }
        Ok(sides)
    }

    /// The first side after the conversion that PostgreSQL's `=` applies. `nullif` returns this value.
    pub(super) fn first_operand(&mut self, sides: [NodeId; 2]) -> Result<NodeId> {
        match sides.map(|id| self.graph.scalar(id)) {
            [None, Some(other)] => self.convert(sides[0], other),
            [Some(own), Some(Scalar::Numeric)] if is_integer(own) => {
                self.convert(sides[0], Scalar::Numeric)
            }
            [Some(own), Some(other)] if is_number(own) && !is_float(own) && is_float(other) => {
                self.convert(sides[0], Scalar::Float8)
            }
            _ => Ok(sides[0]),
        }
    }

    /// The quotient without its fraction, if both sides are integers.
    pub(super) fn whole_quotient(&mut self, sides: [NodeId; 2]) -> Option<NodeId> {
        sides.iter().all(|id| self.graph.scalar(*id).is_some_and(is_integer)).then_some(())?;
        let rest = self.graph.call(Op::Remainder, &sides);
        let multiple = self.graph.call(Op::Subtract, &[sides[0], rest]);
        let quotient = self.graph.call(Op::Divide, &[multiple, sides[1]]);
        // It is whole already, but only a rounded quotient has a typed loop.
        let quotient = self.rounded(quotient, Rounding::Floor);
        Some(self.graph.typed_like(quotient, rest))
    }

    /// Rounds to a whole number. A tie goes away from zero, or for a float to the even neighbour.
    pub(super) fn rounded(&mut self, id: NodeId, rounding: Rounding) -> NodeId {
        let graph = &mut self.graph;
        let places = graph.literal(0);
        let rounded = graph.call(Op::Round(rounding), &[id, places]);
        let (rounded, scalar) = match graph.scalar(id) {
            Some(own) if is_float(own) && rounding == Rounding::Nearest => {
                let sides = [id, graph.literal(2)];
                let rest = graph.call(Op::Remainder, &sides);
                let any = [5, -5].map(|tenths| {
                    let half = graph.literal(Value::Number(Exact::new(tenths, 1)));
                    graph.call(Op::Compare(Comparison::Equal), &[rest, half])
                });
                let cases =
                    [graph.call(Op::Or, &any), graph.call(Op::Subtract, &[id, rest]), rounded];
                (graph.call(Op::Case, &cases), Scalar::Float8)
            }
            Some(own) if is_number(own) && own != Scalar::Numeric => (rounded, Scalar::Float8),
            _ => (rounded, Scalar::Numeric),
        };
        graph.with_type(rounded, Type { places: DecimalPlaces::Fixed, ..scalar.into() })
    }

    /// `round` with places. Only a literal decides the scale, which must not depend on the value of a parameter.
    pub(super) fn round(&mut self, number: &Expr, places: &Expr) -> Result<NodeId> {
        let id = self.apply(Op::Round(Rounding::Nearest), &[number, places])?;
        Ok(self.graph.with_type(id, kinds::fixed(places.to_string().parse().ok())))
    }
}
