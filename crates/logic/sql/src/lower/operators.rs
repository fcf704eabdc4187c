//! Literals, operators, and the forms that are shorthand for them.

use super::numbers::written_type;
use super::row_comparisons::row;
use super::state::Lowering;
use super::types::time_unit;
use crate::depth::{DEPTH_MAX, TOO_DEEP};
use crate::error::{
    Result, SqlError, excerpt, refuse, refuse_as, refuse_feature, refuse_present, unsupported,
};
use crate::graph::NodeId;
use crate::kinds;
use crate::parse::parameter;
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::{Exact, Rounding, Value};
use sqlparser::ast::{
    self, BinaryOperator, CaseWhen, CastKind, CeilFloorKind, DateTimeField, Expr, InTarget,
    TypedString, UnaryOperator,
};
use std::fmt::Display;

/// The first and the last operand of a comparison, `LIKE` or `BETWEEN`.
fn ends(test: &Expr) -> Option<(&Expr, &Expr)> {
    use BinaryOperator as B;
    match test {
        Expr::BinaryOp {
            left,
            op: B::Eq | B::NotEq | B::Lt | B::LtEq | B::Gt | B::GtEq,
            right,
        }
        | Expr::Like { expr: left, pattern: right, .. }
        | Expr::ILike { expr: left, pattern: right, .. }
        | Expr::Between { expr: left, high: right, .. } => Some((&**left, &**right)),
        _ => None,
    }
}

/// Refuses chained comparisons. The parser reads `1 < a < 5` and `a = 1 || a = 5` as comparisons of a truth value with 5.
fn check_chain(expr: &Expr) -> Result<()> {
    let is_concat =
        |side: &Expr| matches!(side, Expr::BinaryOp { op: BinaryOperator::StringConcat, .. });
    let is_operator = |test: &Expr| matches!(test, Expr::BinaryOp { .. });
    let is_chain = match (expr, ends(expr)) {
        (Expr::BinaryOp { left, op: BinaryOperator::StringConcat, .. }, _) => {
            matches!(**left, Expr::In { .. } | Expr::IsNull(_) | Expr::IsNotNull(_))
        }
        (_, Some((first, last))) => {
            // `a < b = TRUE` means what it says, and so does `a LIKE b = c`, whose operators differ in rank.
            let is_truth =
                matches!(last, Expr::Value(value) if matches!(value.value, ast::Value::Boolean(_)));
            let has_one_rank = is_operator(expr) == is_operator(first);
            ends(first).is_some_and(|(_, middle)| match is_truth {
                true => has_one_rank && is_concat(middle),
                false => has_one_rank || is_concat(middle),
            }) || ends(last).is_some_and(|(middle, _)| is_concat(middle))
        }
        _ => false,
    };
    if is_chain {
        return refuse_as(
            SqlState::SYNTAX_ERROR,
            "comparisons cannot be chained: join them with AND or OR (|| joins texts), or add parentheses",
        );
    }
    Ok(())
}

impl Lowering {
    pub fn label(&mut self, id: NodeId, text: impl Display) -> NodeId {
        self.graph.labels.entry(id).or_insert_with(|| excerpt(text));
        id
    }

    /// Lowers an expression, and labels it so that its invalid values can be reported.
    pub fn labelled(&mut self, expr: &Expr) -> Result<NodeId> {
        self.expr(expr).map(|id| self.label(id, expr))
    }

    pub(super) fn expr(&mut self, expr: &Expr) -> Result<NodeId> {
        if self.depth == DEPTH_MAX {
            return refuse(TOO_DEEP);
        }
        self.graph.steps.take(1);
        self.graph.steps.check()?;
        check_chain(expr)?;
        self.names.expanded += 1;
        self.depth += 1;
        let id = match self.with_interval(expr)? {
            Some(id) => id,
            None => self.any_form(expr)?,
        };
        self.depth -= 1;
        self.check_column(&self.graph.choices(id));
        if self.graph.constant(id) == Some(&Value::Invalid) {
            return refuse_as(
                SqlState::DATA_EXCEPTION,
                format!(
                    "{} cannot be computed: check its types, its range, and for a division by zero",
                    excerpt(expr)
                ),
            );
        }
        Ok(id)
    }

    pub(super) fn text(&mut self, expr: &Expr) -> Result<NodeId> {
        self.expr(expr).and_then(|id| self.spelled(id))
    }

    pub(super) fn constant(&mut self, expr: &Expr, what: &str) -> Result<Value> {
        let id = self.expr(expr)?;
        self.graph.constant(id).cloned().ok_or_else(|| {
            SqlError::new(format!("{what} must be a constant, but is {}", excerpt(expr)))
        })
    }

    /// The number of rows in `LIMIT` or `OFFSET`. For PostgreSQL, null is the same as no such clause.
    pub fn row_count(&mut self, expr: Option<&Expr>, what: &str) -> Result<Option<u64>> {
        let Some(expr) = expr else { return Ok(None) };
        if self.is_postgres() && self.constant_as(expr, what, Scalar::Int8, "1")?.is_null() {
            return Ok(None);
        }
        self.count(expr, what).map(Some)
    }

    pub fn count(&mut self, expr: &Expr, what: &str) -> Result<u64> {
        self.count_as(expr, what, Scalar::Int8)
    }

    pub(super) fn count_as(&mut self, expr: &Expr, what: &str, kind: Scalar) -> Result<u64> {
        let count = self
            .constant_as(expr, what, kind, "1")?
            .to_number()
            .and_then(|number| u64::try_from(number.to_i64()?).ok());
        count.ok_or_else(|| {
            SqlError::new(format!(
                "{what} must be a whole number from 0 on, but is {}",
                excerpt(expr)
            ))
        })
    }

    pub(super) fn apply(&mut self, op: Op, arguments: &[&Expr]) -> Result<NodeId> {
        let mut arguments: Vec<NodeId> =
            arguments.iter().map(|argument| self.expr(argument)).collect::<Result<_>>()?;
        if op == Op::Coalesce {
            self.unify(&mut arguments)?;
            return Ok(self.first_present(&arguments));
        }
        for at in 0..arguments.len() {
            if let Some(target) = kinds::of_argument(op, at, arguments.len()) {
                arguments[at] = self.coerce(arguments[at], target)?;
            }
        }
        Ok(self.graph.call(op, &arguments))
    }

    fn any_form(&mut self, expr: &Expr) -> Result<NodeId> {
        const WHOLE: CeilFloorKind = CeilFloorKind::DateTimeField(DateTimeField::NoDateTime);
        match expr {
            Expr::Identifier(_)
            | Expr::CompoundIdentifier(_)
            | Expr::CompoundFieldAccess { .. } => self.column(expr),
            Expr::Nested(inner) => self.expr(inner),
            Expr::Value(value) => self.literal(&value.value),
            Expr::TypedString(TypedString { data_type, value, uses_odbc_syntax: _ }) => {
                self.literal(&value.value).and_then(|id| self.written_cast(id, data_type))
            }
            Expr::Cast { kind, expr, data_type, format: None } => {
                let id = self.expr(expr)?;
                match kind {
                    CastKind::Cast | CastKind::DoubleColon => self.written_cast(id, data_type),
                    _ => self.tried_cast(id, data_type),
                }
            }
            Expr::UnaryOp { op: UnaryOperator::Not, expr } => self.apply(Op::Not, &[expr]),
            Expr::UnaryOp { op: UnaryOperator::Plus, expr } => self.apply(Op::ToNumber, &[expr]),
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } => self.negative(expr),
            Expr::BinaryOp { left, op, right } => self.binary(left, op, right),
            Expr::Case { case_token: _, end_token: _, operand, conditions, else_result } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Expr::Subquery(query) => self.subquery(query),
            Expr::Function(function) => self.function(function),
            Expr::Extract { field, syntax: _, expr } if self.is_postgres() => {
                self.part(&field.to_string(), expr)
            }
            Expr::Extract { field, syntax: _, expr } => {
                self.extract(time_unit(&field.to_string())?, expr)
            }
            Expr::Floor { expr, field } if *field == WHOLE => self.whole(expr, Rounding::Floor),
            Expr::Ceil { expr, field } if *field == WHOLE => self.whole(expr, Rounding::Ceiling),
            Expr::Trim { expr, trim_where, trim_what, trim_characters } => self.trim(
                trim_where.as_ref(),
                expr,
                trim_what.as_deref(),
                trim_characters.as_deref(),
            ),
            // Only the collations that order by bytes get this far.
            Expr::Collate { expr, collation: _ } if self.is_postgres() => self.expr(expr),
            Expr::Position { expr, r#in } => self.position(r#in, expr),
            Expr::Substring { expr, substring_from, substring_for, special: _, shorthand }
                if self.is_postgres() =>
            {
                self.substring(
                    expr,
                    [substring_from, substring_for].map(Option::as_deref),
                    *shorthand,
                )
            }
            Expr::Substring { expr, substring_from, substring_for, special: _, shorthand: _ } => {
                let first = self.graph.literal(1);
                let mut arguments = vec![
                    self.text(expr)?,
                    substring_from.as_ref().map_or(Ok(first), |from| self.expr(from))?,
                ];
                arguments
                    .extend(substring_for.as_ref().map(|length| self.expr(length)).transpose()?);
                Ok(self.graph.call(Op::Substring, &arguments))
            }
            Expr::AtTimeZone { timestamp, time_zone } => self.at_time_zone(timestamp, time_zone),
            _ => self.predicate(expr).map(|(id, is_negated)| {
                if is_negated { self.graph.call(Op::Not, &[id]) } else { id }
            }),
        }
    }

    /// The positive form of a predicate, and whether it is negated.
    fn predicate(&mut self, whole: &Expr) -> Result<(NodeId, bool)> {
        Ok(match whole {
            Expr::IsNull(expr) | Expr::IsNotNull(expr) => {
                let id = self.expr(expr)?;
                (self.null_test(id), matches!(whole, Expr::IsNotNull(_)))
            }
            Expr::IsTrue(expr) | Expr::IsNotTrue(expr) => {
                (self.is_true(Op::And, expr)?, matches!(whole, Expr::IsNotTrue(_)))
            }
            Expr::IsFalse(expr) | Expr::IsNotFalse(expr) => {
                (self.is_true(Op::Not, expr)?, matches!(whole, Expr::IsNotFalse(_)))
            }
            Expr::IsDistinctFrom(a, b) | Expr::IsNotDistinctFrom(a, b) => {
                let sides = [self.expr(a)?, self.expr(b)?];
                let nulls = sides.map(|side| self.graph.call(Op::IsNull, &[side]));
                let cases = [self.equal(sides)?, self.graph.call(Op::And, &nulls)];
                (self.first_present(&cases), matches!(whole, Expr::IsDistinctFrom(..)))
            }
            Expr::In { expr, target: InTarget::List(list), negated, global: false }
                if !list.is_empty()
                    && let Some(left) = row(expr) =>
            {
                let each =
                    list.iter().map(|own| self.compare_rows(&left, &BinaryOperator::Eq, own));
                let any: Vec<NodeId> = each.collect::<Result<_>>()?;
                (self.graph.call(Op::Or, &any), *negated)
            }
            Expr::In { expr, target: InTarget::List(list), negated, global: false }
                if !list.is_empty() =>
            {
                let left = self.expr(expr)?;
                let each = list
                    .iter()
                    .map(|item| self.expr(item).and_then(|right| self.equal([left, right])));
                let any: Vec<NodeId> = each.collect::<Result<_>>()?;
                (self.graph.call(Op::Or, &any), *negated)
            }
            Expr::In { expr, target: InTarget::Subquery(query), negated, global: false } => {
                (self.in_subquery(expr, query)?, *negated)
            }
            Expr::AnyOp { left, compare_op, right, is_some: _ } if self.is_postgres() => {
                self.quantified([left, right], compare_op, Op::Or)?
            }
            Expr::AllOp { left, compare_op, right } if self.is_postgres() => {
                self.quantified([left, right], compare_op, Op::And)?
            }
            Expr::Exists { subquery, negated } => {
                let any = self.subquery(subquery)?;
                (self.graph.call(Op::IsNull, &[any]), !*negated)
            }
            Expr::Between { expr, negated, low, high } => {
                let value = self.expr(expr)?;
                let both = [
                    self.compare(Comparison::GreaterOrEqual, (value, expr), low)?,
                    self.compare(Comparison::LessOrEqual, (value, expr), high)?,
                ];
                (self.graph.call(Op::And, &both), *negated)
            }
            Expr::Like { negated, any, expr, pattern, escape_char }
            | Expr::ILike { negated, any, expr, pattern, escape_char } => {
                refuse_present(&[(*any, "LIKE ANY")])?;
                let ignores_case = matches!(whole, Expr::ILike { .. });
                (self.like(expr, pattern, escape_char.as_deref(), ignores_case)?, *negated)
            }
            other => return unsupported(other),
        })
    }

    fn is_true(&mut self, op: Op, expr: &Expr) -> Result<NodeId> {
        let cases = [self.apply(op, &[expr])?, self.graph.literal(Value::Bool(false))];
        Ok(self.first_present(&cases))
    }

    pub(super) fn literal(&mut self, value: &ast::Value) -> Result<NodeId> {
        let value = match value {
            ast::Value::Number(digits, false) => {
                match Exact::parse(digits.replace('_', "").as_bytes()) {
                    Some(number) if digits.contains(['.', 'e', 'E']) => {
                        let id = self.graph.literal(Value::Number(number));
                        return Ok(self.graph.with_type(id, written_type(digits)));
                    }
                    Some(number) => Value::Number(number),
                    None => {
                        return refuse(format!(
                            "{} has too many digits: a number has at most 309 before the point and 342 after it",
                            excerpt(digits)
                        ));
                    }
                }
            }
            ast::Value::SingleQuotedString(text) => Value::text(text),
            ast::Value::Boolean(truth) => Value::Bool(*truth),
            ast::Value::Null => Value::Null,
            ast::Value::Placeholder(name) if self.is_postgres() => {
                return self.typed_parameter(parameter(name)?);
            }
            ast::Value::Placeholder(name) => self.context.parameters[parameter(name)?].clone(),
            other => return unsupported(format_args!("the literal {other}")),
        };
        Ok(self.graph.literal(value))
    }

    pub(super) fn binary(
        &mut self,
        left: &Expr,
        operator: &BinaryOperator,
        right: &Expr,
    ) -> Result<NodeId> {
        use BinaryOperator as B;
        let op = match (left, operator, right) {
            (_, B::And | B::Or, _) => {
                // A long chain leans to the left, and would count as deep nesting.
                let (mut first, mut operands) = (left, vec![right]);
                while let Expr::BinaryOp { left, op, right } = first
                    && op == operator
                {
                    operands.push(right);
                    first = left;
                }
                operands.push(first);
                operands.reverse();
                return self.apply(if *operator == B::And { Op::And } else { Op::Or }, &operands);
            }
            (_, B::Eq | B::NotEq | B::Lt | B::LtEq | B::Gt | B::GtEq, _)
                if let Some(left) = row(left) =>
            {
                return self.compare_rows(&left, operator, right);
            }
            (_, B::StringConcat, _) => {
                let sides = [self.text(left)?, self.text(right)?];
                return Ok(self.graph.call(Op::Concat, &sides));
            }
            (_, B::Eq, _) => {
                let sides = [self.expr(left)?, self.expr(right)?];
                return self.equal(sides);
            }
            (_, B::Plus, _) => Op::Add,
            (_, B::Minus, _) => Op::Subtract,
            (_, B::Multiply, _) => Op::Multiply,
            (_, B::Divide, _) => Op::Divide,
            (_, B::Modulo, _) => Op::Remainder,
            (_, B::NotEq, _) => {
                return self
                    .expr(left)
                    .and_then(|id| self.compare(Comparison::NotEqual, (id, left), right));
            }
            (_, B::Lt, _) => {
                return self
                    .expr(left)
                    .and_then(|id| self.compare(Comparison::Less, (id, left), right));
            }
            (_, B::LtEq, _) => {
                return self
                    .expr(left)
                    .and_then(|id| self.compare(Comparison::LessOrEqual, (id, left), right));
            }
            (_, B::Gt, _) => {
                return self
                    .expr(left)
                    .and_then(|id| self.compare(Comparison::Greater, (id, left), right));
            }
            (_, B::GtEq, _) => {
                return self
                    .expr(left)
                    .and_then(|id| self.compare(Comparison::GreaterOrEqual, (id, left), right));
            }
            (_, B::LongArrow | B::HashLongArrow, _) => {
                return self.member_text(left, operator, right);
            }
            (_, B::Arrow | B::HashArrow, _) => {
                return refuse_feature(format!(
                    "the operator {operator} is not supported: write a nested field as a.b[0]"
                ));
            }
            _ => return unsupported(format_args!("the operator {operator}")),
        };
        let sides = [self.expr(left)?, self.expr(right)?];
        if let Some(id) = self.timestamp_arithmetic(op, sides)? {
            return Ok(id);
        }
        let sides = self.operands(op, sides)?;
        if op == Op::Divide
            && let Some(id) = self.whole_quotient(sides)
        {
            return Ok(id);
        }
        let id =
            if op == Op::Subtract { self.subtract(sides) } else { self.graph.call(op, &sides) };
        let ends = |divisor: &Value| {
            Op::Multiply.apply(&[Op::Divide.apply(&[1.into(), divisor.clone()]), divisor.clone()])
                == 1.into()
        };
        // A short constant is exact, and its node also stands for the equal literals.
        let is_short = self.graph.constant(id).is_some_and(|value| {
            Op::Round(Rounding::Floor).apply(&[value.clone(), 12.into()]) == *value
        });
        let is_rounded = match op {
            Op::Divide => !self.graph.constant(sides[1]).is_some_and(ends),
            _ => op == Op::Multiply && sides.iter().any(|side| self.quotients.contains_key(side)),
        };
        if is_rounded && !is_short {
            self.quotients.insert(id, op == Op::Multiply);
        }
        Ok(id)
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        branches: &[CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<NodeId> {
        let (operand, mut arguments) =
            (operand.map(|operand| self.expr(operand)).transpose()?, Vec::new());
        for CaseWhen { condition, result } in branches {
            let condition = self.expr(condition)?;
            arguments
                .push(operand.map_or(Ok(condition), |operand| self.equal([operand, condition]))?);
            arguments.push(self.expr(result)?);
        }
        let null = self.graph.literal(Value::Null);
        arguments.push(otherwise.map_or(Ok(null), |otherwise| self.expr(otherwise))?);
        let (branches, last) = arguments.as_chunks_mut();
        self.unify(last.iter_mut().chain(branches.iter_mut().map(|[_, result]| result)))?;
        Ok(self.graph.call(Op::Case, &arguments))
    }
}
