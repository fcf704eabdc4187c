//! Intervals. They are no values, so they are read from the syntax wherever an operation takes one.

use super::state::Lowering;
use crate::depth::{DEPTH_MAX, TOO_DEEP};
use crate::error::{Result, SqlError, excerpt, refuse, refuse_present};
use crate::graph::NodeId;
use crate::parse::parameter;
use isotherm_pgtypes::Scalar;
use isotherm_plan::expr::{Op, TimeOp};
use isotherm_plan::value::{Exact, Interval, TimeUnit, Value};
use sqlparser::ast::{self, BinaryOperator as B, DataType, DateTimeField, Expr, UnaryOperator};

/// An interval and its factor, if that is not constant.
pub(super) type Multiple = (Interval, Option<NodeId>);

/// The length of a unit such as `min` or `hours`.
pub(super) fn unit_length(name: &str) -> Option<Interval> {
    let lower = name.to_ascii_lowercase();
    let unit = match lower.strip_suffix('s').filter(|rest| rest.len() > 1).unwrap_or(&lower) {
        // `M` is a month in dashboards, and a minute in databases.
        _ if name == "M" => return None,
        "y" | "yr" | "year" => TimeUnit::Year,
        "quarter" => TimeUnit::Quarter,
        "mon" | "month" => TimeUnit::Month,
        "w" | "week" => TimeUnit::Week,
        "d" | "day" => TimeUnit::Day,
        "h" | "hr" | "hour" => TimeUnit::Hour,
        "m" | "min" | "minute" => TimeUnit::Minute,
        "s" | "sec" | "second" => TimeUnit::Second,
        "ms" | "msec" | "millisecond" => return Some(Interval::of_micros(1000)),
        "us" | "usec" | "microsecond" => return Some(Interval::of_micros(1)),
        _ => return None,
    };
    Interval::default().plus(1, unit)
}

/// Parses numbers with units, such as `1 month -2 days` or `1h30m`.
pub(super) fn parse_interval(text: &[u8]) -> Option<Interval> {
    let (mut rest, mut sum) = (str::from_utf8(text).ok()?.trim(), None::<Interval>);
    while !rest.is_empty() {
        let (count, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, tail) =
            tail.split_at(tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len()));
        let part = unit_length(unit)?.times(&Exact::parse(count.trim().as_bytes())?)?;
        (rest, sum) = (tail, Some(sum.unwrap_or_default().and(part)?));
    }
    sum
}

fn malformed(expr: &Expr) -> SqlError {
    SqlError::new(format!(
        "{} is not understood: write whole numbers with units, as in INTERVAL '1 month 2 days', '15 min' or n * INTERVAL '1 day'",
        excerpt(expr)
    ))
}

impl Lowering {
    /// Whether the syntax of `expr`, or the type of a parameter, makes it an interval.
    pub(super) fn is_interval(&self, expr: &Expr) -> bool {
        let mut open = vec![expr];
        while let Some(expr) = open.pop() {
            self.graph.steps.take(1);
            match expr {
                _ if self.is_plain_interval(expr) => return true,
                Expr::Nested(inner) | Expr::UnaryOp { op: UnaryOperator::Minus, expr: inner } => {
                    open.push(inner);
                }
                Expr::BinaryOp { left, op: B::Multiply, right } => open.extend([&**left, right]),
                Expr::BinaryOp { left, op: B::Divide, .. } => open.push(left),
                Expr::BinaryOp { left, op: B::Plus | B::Minus, right }
                    if self.is_postgres() && self.is_plain_interval(right) =>
                {
                    open.push(left)
                }
                _ => {}
            }
        }
        false
    }

    fn is_plain_interval(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Value(literal) if let ast::Value::Placeholder(name) = &literal.value => {
                parameter(name)
                    .is_ok_and(|at| self.parameter_type(at) == Some(Scalar::Interval.into()))
            }
            _ => matches!(
                expr,
                Expr::Interval(_) | Expr::Cast { data_type: DataType::Interval { .. }, .. }
            ),
        }
    }

    /// Whether `expr` is an interval, or a text or a parameter that spells one. In PostgreSQL's dialect, the context decides
    /// what a text is.
    pub fn spells_interval(&mut self, expr: &Expr) -> bool {
        self.is_interval(expr)
            || (!self.is_postgres()
                && matches!(expr, Expr::Value(_))
                && self.multiple(expr).is_ok())
    }

    /// Lowers an interval that has to be the same for all rows.
    pub fn interval(&mut self, expr: &Expr) -> Result<Interval> {
        match self.multiple(expr)? {
            (interval, count) if count.is_none_or(|id| self.awaits_values(id)) => Ok(interval),
            _ => refuse(format!("this interval must be a constant, but is {}", excerpt(expr))),
        }
    }

    /// Adds an interval to a time, or subtracts it if the `sign` is -1.
    pub(super) fn shift(&mut self, time: NodeId, by: &Expr, sign: i64) -> Result<NodeId> {
        if self.is_postgres() {
            return self.shift_in_zone(time, by, sign);
        }
        let multiple = self.multiple(by)?;
        self.shift_by(time, multiple, by, sign)
    }

    /// [`Self::shift`] with an interval that was lowered already, and whose days have 24 hours.
    pub(super) fn shift_by(
        &mut self,
        time: NodeId,
        (interval, count): Multiple,
        by: &Expr,
        sign: i64,
    ) -> Result<NodeId> {
        let time = if self.is_postgres() { self.any_time(time)? } else { time };
        let interval = interval.times(&sign.into()).ok_or_else(|| malformed(by))?;
        self.check_calendar(time, interval, by);
        Ok(self.shifted(time, interval, count))
    }

    pub(super) fn shifted(
        &mut self,
        time: NodeId,
        interval: Interval,
        count: Option<NodeId>,
    ) -> NodeId {
        match count {
            None => self.graph.call(Op::Shift(interval), &[time]),
            Some(count) => self.graph.call(Op::Time(TimeOp::ShiftBy(interval)), &[time, count]),
        }
    }

    pub(super) fn multiple(&mut self, expr: &Expr) -> Result<Multiple> {
        if self.is_postgres() {
            return self.flat_periods(expr);
        }
        if self.depth == DEPTH_MAX {
            return refuse(TOO_DEEP);
        }
        let level = usize::from(!matches!(expr, Expr::Interval(_)));
        self.depth += level;
        let multiple = self.interval_form(expr);
        self.depth -= level;
        let (unit, count) = multiple?;
        match count.and_then(|id| self.graph.constant(id)).filter(|own| **own != Value::Null) {
            None => Ok((unit, count)),
            Some(count) => {
                let product = count.to_number().and_then(|count| unit.times(&count));
                Ok((product.ok_or_else(|| malformed(expr))?, None))
            }
        }
    }

    fn interval_form(&mut self, expr: &Expr) -> Result<Multiple> {
        let (inner, op, number) = match expr {
            // The precision in `INTERVAL '90' DAY (3)` only limits the digits of the literal, so it changes no result.
            Expr::Interval(ast::Interval {
                value,
                leading_field,
                leading_precision: _,
                last_field,
                fractional_seconds_precision,
            }) => {
                refuse_present(&[
                    (last_field.is_some(), "an INTERVAL with TO"),
                    (fractional_seconds_precision.is_some(), "a precision of seconds"),
                ])?;
                return self.amounts(value, leading_field.as_ref())?.ok_or_else(|| malformed(expr));
            }
            Expr::Nested(inner)
            | Expr::Cast {
                kind: _,
                expr: inner,
                data_type: DataType::Interval { fields: None, precision: None },
                format: None,
            } => return self.multiple(inner),
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } => {
                (expr, Op::Multiply, self.graph.literal(Value::Number(Exact::new(-1, 0))))
            }
            Expr::BinaryOp { left, op: B::Multiply, right } => {
                let (inner, number) =
                    if self.is_interval(left) { (left, right) } else { (right, left) };
                (inner, Op::Multiply, self.expr(number)?)
            }
            Expr::BinaryOp { left, op: B::Divide, right } => (left, Op::Divide, self.expr(right)?),
            _ => return self.amounts(expr, None)?.ok_or_else(|| malformed(expr)),
        };
        let ((unit, count), one) = (self.multiple(inner)?, self.graph.literal(1));
        Ok((unit, Some(self.graph.call(op, &[count.unwrap_or(one), number]))))
    }

    fn amounts(&mut self, value: &Expr, unit: Option<&DateTimeField>) -> Result<Option<Multiple>> {
        let (id, name) = (self.expr(value)?, unit.map(ToString::to_string).unwrap_or_default());
        let Some(text) = self.graph.constant(id).and_then(Value::to_text) else {
            return Ok(unit_length(&name).map(|unit| (unit, Some(id))));
        };
        // Other databases drop the fraction of `INTERVAL '1.5' HOUR`.
        let is_clear = !text.contains(&b'.') || matches!(unit, None | Some(DateTimeField::Second));
        let interval = parse_interval(&[&text[..], b" ", name.as_bytes()].concat());
        Ok(interval.filter(|_| is_clear).map(|interval| (interval, None)))
    }
}
