//! Intervals as PostgreSQL has them. Their days are kept apart from their hours, because a local day need not have 24.

use crate::depth::{DEPTH_MAX, TOO_DEEP};
use crate::error::{Result, excerpt, refuse, refuse_as, unsupported};
use crate::graph::{Node, NodeId};
use crate::kinds::is_number;
use crate::lower::state::Lowering;
use isotherm_pgtypes::{Scalar, SqlState, interval_parts};
use isotherm_plan::expr::Op;
use isotherm_plan::value::{HOUR, Interval, TimeUnit, Value};
use sqlparser::ast::{self, BinaryOperator as B, DataType, DateTimeField, Expr, UnaryOperator};

pub(super) const DAY: i64 = 24 * HOUR;

/// Months, days and microseconds.
pub(super) type Period = [i64; 3];
/// A period and its factor, if that is not constant.
pub(super) type Periods = (Period, Option<NodeId>);

fn in_range<T>(value: Option<T>) -> Result<T> {
    let why = "the interval is out of range, or is divided by zero: change its numbers";
    value.map_or_else(|| refuse_as(SqlState::DATETIME_FIELD_OVERFLOW, why), Ok)
}

/// Converts a period to an interval whose days have 24 hours.
pub(super) fn flat([months, days, micros]: Period) -> Result<Interval> {
    let short = Interval::of_micros(micros).plus(days, TimeUnit::Day);
    in_range(short.and_then(|own| own.plus(months, TimeUnit::Month)))
}

/// Multiplies or divides a period. A fraction of a month becomes days, and a fraction of a day becomes hours. PostgreSQL
/// computes this with floats, and rounds to six places.
fn scaled(period: Period, op: Op, by: f64) -> Result<Period> {
    let [months, days, micros] =
        period.map(|own| if op == Op::Divide { own as f64 / by } else { own as f64 * by });
    let rounded = |number: f64| (number * 1e6).round_ties_even() / 1e6;
    let more = rounded(months.fract() * 30.0);
    let seconds = rounded((days.fract() + more.fract()) * 86_400.0);
    let days = days.trunc() + more.trunc() + (seconds / 86_400.0).trunc();
    let all = [months, days, (micros + seconds % 86_400.0 * 1e6).round_ties_even()];
    in_range(all.iter().all(|own| own.abs() < 1e18).then(|| all.map(|own| own as i64)))
}

fn parsed(text: &[u8]) -> Result<Period> {
    interval_parts(text).map_or_else(
        || {
            refuse_as(
                SqlState::INVALID_DATETIME_FORMAT,
                format!(
                    "'{}' is no valid interval: write it like '1 month 2 days 03:00' or '15m'",
                    excerpt(text.escape_ascii())
                ),
            )
        },
        Ok,
    )
}

impl Lowering {
    pub(super) fn periods(&mut self, expr: &Expr) -> Result<Periods> {
        if self.depth == DEPTH_MAX {
            return refuse(TOO_DEEP);
        }
        self.depth += 1;
        let periods = self.period_form(expr);
        self.depth -= 1;
        periods
    }

    pub(super) fn constant_period(&mut self, expr: &Expr) -> Result<Period> {
        match self.periods(expr)? {
            (period, count) if count.is_none_or(|id| self.awaits_values(id)) => Ok(period),
            _ => refuse(format!(
                "this interval must be a constant other than null, but is {}",
                excerpt(expr)
            )),
        }
    }

    /// [`Self::multiple`] in this dialect.
    pub fn flat_periods(&mut self, expr: &Expr) -> Result<(Interval, Option<NodeId>)> {
        self.periods(expr).and_then(|(period, count)| Ok((flat(period)?, count)))
    }

    fn period_form(&mut self, expr: &Expr) -> Result<Periods> {
        match expr {
            Expr::Interval(ast::Interval {
                value,
                leading_field,
                leading_precision: None,
                last_field: None,
                fractional_seconds_precision: None,
            }) => match leading_field {
                None => self.periods(value),
                Some(unit) => self.in_unit(value, unit),
            },
            Expr::Nested(inner)
            | Expr::Cast {
                kind: _,
                expr: inner,
                data_type: DataType::Interval { fields: None, precision: None },
                format: None,
            } => self.periods(inner),
            Expr::Interval(_) | Expr::Cast { data_type: DataType::Interval { .. }, .. } => {
                unsupported(expr)
            }
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } => {
                self.periods(expr).map(|(period, count)| (period.map(|own| -own), count))
            }
            Expr::BinaryOp { left, op: B::Multiply, right } if self.is_interval(right) => {
                self.product(right, Op::Multiply, left)
            }
            Expr::BinaryOp { left, op: B::Multiply, right } => {
                self.product(left, Op::Multiply, right)
            }
            Expr::BinaryOp { left, op: B::Divide, right } => self.product(left, Op::Divide, right),
            Expr::BinaryOp { left, op: op @ (B::Plus | B::Minus), right } => {
                let (mut sum, other) = (self.constant_period(left)?, self.constant_period(right)?);
                for (own, other) in sum.iter_mut().zip(other) {
                    let new = own.checked_add(if *op == B::Plus { other } else { -other });
                    *own = in_range(new.filter(|new| *new > i64::MIN))?;
                }
                Ok((sum, None))
            }
            Expr::Value(value) => self.literal(&value.value).and_then(|id| self.periods_of(id)),
            _ => self.expr(expr).and_then(|id| self.periods_of(id)),
        }
    }

    /// `INTERVAL '90' DAY`. After anything but a whole number, the unit would cut the interval off.
    fn in_unit(&mut self, count: &Expr, unit: &DateTimeField) -> Result<Periods> {
        use DateTimeField as F;
        let count = self.constant(count, "the number before a unit")?.to_number();
        match (count.filter(|own| own.to_i64().is_some() || *unit == F::Second), unit) {
            (Some(count), F::Year | F::Month | F::Day | F::Hour | F::Minute | F::Second) => {
                Ok((parsed(format!("{count} {unit}").as_bytes())?, None))
            }
            _ => {
                refuse("put the unit of the interval within its quotes, as in INTERVAL '1.5 hours'")
            }
        }
    }

    fn product(&mut self, interval: &Expr, op: Op, number: &Expr) -> Result<Periods> {
        let (period, count) = self.periods(interval)?;
        let number = self.expr_as(number, Scalar::Float8)?;
        let count = match (count, self.graph.constant(number).and_then(Value::to_number)) {
            (None, Some(number)) => return Ok((scaled(period, op, number.to_f64())?, None)),
            (None, None) if op == Op::Multiply => return Ok((period, Some(number))),
            (None, None) => self.graph.literal(1),
            // Twice half a day is 24 hours, and not a day.
            (Some(count), _) if period[..2] != [0, 0] && !self.awaits_values(count) => {
                return refuse(
                    "days and months take one factor from rows: write (a * b) * INTERVAL '1 day'",
                );
            }
            (Some(count), _) => count,
        };
        Ok((period, Some(self.graph.call(op, &[count, number]))))
    }

    /// The interval that a text, a null or a parameter stands for.
    pub(super) fn periods_of(&mut self, id: NodeId) -> Result<Periods> {
        match self.graph.node(id).clone() {
            Node::Constant(Value::Text(text)) => Ok((parsed(&text)?, None)),
            Node::Constant(Value::Null) => {
                Ok(([0, 0, 1], Some(self.graph.with_type(id, Scalar::Int4))))
            }
            _ if self.awaits_values(id) => {
                self.coerce(id, Scalar::Interval).map(|_| ([0, 0, HOUR], None))
            }
            // This is the idiom `(n || ' days')::interval`.
            Node::Call(Op::Concat, parts)
                if let Some(Value::Text(unit)) = self.graph.constant(parts[1])
                    && unit.trim_ascii().iter().all(u8::is_ascii_alphabetic) =>
            {
                let period = parsed(&[b"1", &unit[..]].concat())?;
                let count = match *self.graph.node(parts[0]) {
                    Node::Spelling(field) if self.graph.scalar(field).is_some_and(is_number) => {
                        field
                    }
                    _ => self.graph.call(Op::ToNumber, &parts[..1]),
                };
                Ok((period, Some(count)))
            }
            _ => refuse_as(
                SqlState::FEATURE_NOT_SUPPORTED,
                "an interval is a constant, or a multiple of one: write n * INTERVAL '1 second'",
            ),
        }
    }
}
