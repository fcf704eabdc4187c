//! Differences of times. `b - a` counts the days between dates, and a field can have dates beside timestamps. So a difference is only
//! in seconds where the statement says so, by `epoch` or by a comparison with an interval.

use super::intervals::{Multiple, parse_interval, unit_length};
use super::state::Lowering;
use crate::error::{Result, excerpt, refuse};
use crate::graph::{Node, NodeId, Origin};
use isotherm_pgtypes::Scalar;
use isotherm_plan::expr::{Op, TimeOp};
use isotherm_plan::sink::Function;
use isotherm_plan::value::{Exact, Interval, Rounding, TimeUnit, Value};
use sqlparser::ast::Expr;

/// Bounds the walk through an expression whose parts are shared.
const SIZE_MAX: usize = 512;
const EPOCH: Op = Op::Extract(TimeUnit::Epoch);

impl Lowering {
    /// Lowers a subtraction. Two constant times are not folded if seconds may be wanted later, or if one is not a date.
    pub(super) fn subtract(&mut self, sides: [NodeId; 2]) -> NodeId {
        match sides.map(|id| self.graph.constant(id).and_then(Value::to_time)) {
            [Some(a), Some(b)]
                if (self.wants_seconds && !self.is_postgres()) || !(a.is_date() && b.is_date()) =>
            {
                self.graph.add(Node::Call(Op::Subtract, sides.into()))
            }
            _ => self.graph.call(Op::Subtract, &sides),
        }
    }

    pub(super) fn measured(&mut self, expr: &Expr) -> Result<NodeId> {
        let outer = std::mem::replace(&mut self.wants_seconds, true);
        let id = self.expr(expr);
        self.wants_seconds = outer;
        id
    }

    pub(super) fn extract(&mut self, unit: TimeUnit, expr: &Expr) -> Result<NodeId> {
        if let Some(part) = self.part_of_age(unit, expr)? {
            return Ok(part);
        }
        if unit != TimeUnit::Epoch {
            return self.apply(Op::Extract(unit), &[expr]);
        }
        if self.is_interval(expr) {
            return self.seconds(expr);
        }
        let id = self.measured(expr)?;
        let seconds = self.in_seconds(id, true);
        Ok(seconds.unwrap_or_else(|| self.graph.call(Op::Extract(unit), &[id])))
    }

    /// Lowers an interval, or a difference that is compared with one, to its length in seconds.
    pub(super) fn seconds(&mut self, expr: &Expr) -> Result<NodeId> {
        if self.spells_interval(expr) || (self.is_postgres() && matches!(expr, Expr::Value(_))) {
            return self.multiple(expr).and_then(|multiple| self.length(multiple));
        }
        let id = self.measured(expr)?;
        self.in_seconds(id, false).map_or_else(
            || {
                refuse(format!(
                    "{} cannot be compared with an interval: write the difference of two times in its place, or select epoch(b - a) and compare that with seconds",
                    excerpt(expr)
                ))
            },
            Ok,
        )
    }

    /// Converts both sides of a comparison such as `b - a > '5 minutes'` to seconds. Other sides stay as they are.
    pub(super) fn comparable_lengths(&mut self, mut sides: [NodeId; 2]) -> Result<[NodeId; 2]> {
        if self.is_postgres() {
            return Ok(match sides.map(|id| self.typed_length(id)) {
                [None, None] => sides,
                [Some(a), None] => [a, self.spelled_length(sides[1])?],
                [None, Some(b)] => [self.spelled_length(sides[0])?, b],
                [Some(a), Some(b)] => [a, b],
            });
        }
        for at in 0..2 {
            if let Some(Value::Text(text)) = self.graph.constant(sides[at])
                && let Some(interval) = parse_interval(text)
                && let Some(seconds) = self.in_seconds(sides[1 - at], false)
            {
                (sides[at], sides[1 - at]) = (self.length((interval, None))?, seconds);
            }
        }
        Ok(sides)
    }

    /// The seconds of an interval that is made of differences. `None` for a bare null, which could have any type.
    fn typed_length(&mut self, id: NodeId) -> Option<NodeId> {
        let seconds = self.in_seconds(id, false)?;
        let intervals =
            self.graph.find(&[id], |own| self.graph.scalar(own) == Some(Scalar::Interval));
        (!intervals.is_empty()).then_some(seconds)
    }

    pub(super) fn length(&mut self, (unit, count): Multiple) -> Result<NodeId> {
        let Some(micros) = unit.micros() else {
            return refuse(
                "a month has no fixed length: use days, or write b > a + INTERVAL '1 month'",
            );
        };
        let seconds = self.graph.literal(Value::Number(Exact::new(micros.into(), 6)));
        Ok(count.map_or(seconds, |count| self.graph.call(Op::Multiply, &[count, seconds])))
    }

    pub(super) fn seconds_between(&mut self, end: NodeId, start: NodeId) -> NodeId {
        let sides = [end, start].map(|id| self.graph.call(EPOCH, &[id]));
        self.graph.call(Op::Subtract, &sides)
    }

    /// Prepares `id` for a test for null. A difference of timestamps is invalid without a unit, so it gets one.
    pub(super) fn with_any_unit(&mut self, id: NodeId) -> NodeId {
        let &Node::Call(Op::Subtract, ref sides) = self.graph.node(id) else { return id };
        let (end, start) = (sides[0], sides[1]);
        if self.is_postgres() || !self.can_be_time(start) {
            return id;
        }
        let seconds = self.seconds_between(end, start);
        let any = [self.quietly(seconds), id];
        let any = self.graph.call(Op::Coalesce, &any);
        self.graph.label_like(any, id)
    }

    fn can_be_time(&self, id: NodeId) -> bool {
        if self.is_postgres() {
            return self.graph.is_timestamp(id);
        }
        self.graph.origin(id) != Origin::Other
            || self.graph.constant(id).and_then(Value::to_time).is_some()
    }

    /// Rewrites an expression that is made of differences so that they are in seconds. With `may_be_date`, a difference can
    /// also turn out to be a date minus a field that counts days.
    pub(super) fn in_seconds(&mut self, id: NodeId, may_be_date: bool) -> Option<NodeId> {
        use Function::{ApproxQuantile, Count, Max, Median, Min, Statistic, Stddev, Sum};
        self.graph.steps.take(1);
        let node = (self.graph.size(id) <= SIZE_MAX).then(|| self.graph.node(id).clone())?;
        let mut all = node.arguments().to_vec();
        match node {
            Node::Constant(Value::Null) => {}
            Node::Constant(_) if self.graph.scalar(id) == Some(Scalar::Interval) => {
                return self.spelled_length(id).ok();
            }
            Node::Call(Op::Subtract, _) if self.can_be_time(all[1]) => {
                self.check_clocks([all[0], all[1]]);
                let seconds = match may_be_date && !self.graph.is_time(all[1]) {
                    true => self.graph.call(Op::Time(TimeOp::EpochOfDifference), &all),
                    false => self.seconds_between(all[0], all[1]),
                };
                return Some(self.graph.label_like(seconds, id));
            }
            Node::Call(Op::Add | Op::Subtract | Op::Abs | Op::ToNumber, _)
            | Node::Aggregate(Sum | Median | Stddev | ApproxQuantile(_) | Statistic(_), _) => {
                all = all.iter().map(|id| self.in_seconds(*id, false)).collect::<Option<_>>()?;
            }
            Node::Call(Op::Coalesce, _) | Node::Aggregate(Min | Max, _) | Node::Branch(..) => {
                all = all
                    .iter()
                    .map(|id| self.in_seconds(*id, may_be_date))
                    .collect::<Option<_>>()?;
            }
            Node::Call(Op::Case, _) => {
                for at in (1..all.len()).step_by(2).chain([all.len() - 1]) {
                    all[at] = self.in_seconds(all[at], may_be_date)?;
                    // PostgreSQL's dialect lowers `coalesce` to this form.
                    if at % 2 == 1
                        && self.is_postgres()
                        && self.graph.node(all[at - 1]).arguments() == [node.arguments()[at]; 2]
                    {
                        all[at - 1] = self.graph.with_arguments(all[at - 1], &[all[at]; 2]);
                    }
                }
            }
            Node::Call(Op::Multiply, _) => match self.in_seconds(all[0], false) {
                Some(seconds) => all[0] = seconds,
                None => all[1] = self.in_seconds(all[1], false)?,
            },
            Node::Call(Op::Divide, _) => {
                all[0] = self.in_seconds(all[0], false)?;
                // `avg` is lowered to this form.
                if let Node::Aggregate(Count, counted) = *self.graph.node(all[1])
                    && let Some(seconds) = self.in_seconds(counted, false)
                {
                    all[1] = self.graph.with_arguments(all[1], &[seconds]);
                }
            }
            _ => return None,
        }
        let seconds = self.graph.with_arguments(id, &all);
        Some(self.graph.with_type(seconds, Scalar::Numeric))
    }

    /// Lowers `date_diff`: the number of unit boundaries after one time and up to another. As in DuckDB, weeks are seven
    /// days from any date.
    pub(super) fn date_diff(&mut self, unit: &Expr, start: &Expr, end: &Expr) -> Result<NodeId> {
        let name = self
            .constant_as(unit, "the unit, such as 'day',", Scalar::Text, "day")?
            .to_text()
            .unwrap_or_default();
        let Some(length) = unit_length(&String::from_utf8_lossy(&name)) else {
            return refuse(format!(
                "date_diff has no unit {}: use year, quarter, month, week, day, hour, minute, second, millisecond or microsecond",
                excerpt(unit)
            ));
        };
        let (sides, is_week) =
            ([self.expr(end)?, self.expr(start)?], Some(length) == unit_length("w"));
        self.check_clocks(sides);
        let length = unit_length("day").filter(|_| is_week).unwrap_or(length);
        let sides = sides.map(|time| self.units_until(time, length));
        let count = self.graph.call(Op::Subtract, &sides);
        let count = if is_week { self.whole_units(count, 7) } else { count };
        Ok(self.graph.with_type(count, Scalar::Int8))
    }

    /// The quotient, rounded towards zero.
    pub(super) fn whole_units(&mut self, count: NodeId, length: i64) -> NodeId {
        let sides = [count, self.with_number(Op::Remainder, count, length)];
        let multiple = self.graph.call(Op::Subtract, &sides);
        self.with_number(Op::Divide, multiple, length)
    }

    fn units_until(&mut self, time: NodeId, unit: Interval) -> NodeId {
        let (count, length) = match unit.micros() {
            Some(micros) => (self.graph.call(EPOCH, &[time]), Exact::new(micros.into(), 6)),
            None => {
                let [year, month] = [TimeUnit::Year, TimeUnit::Month]
                    .map(|part| self.graph.call(Op::Extract(part), &[time]));
                let months = [
                    self.with_number(Op::Multiply, year, 12_i64),
                    self.with_number(Op::Subtract, month, 1_i64),
                ];
                (self.graph.call(Op::Add, &months), unit.months().into())
            }
        };
        let quotient = self.with_number(Op::Divide, count, length);
        self.with_number(Op::Round(Rounding::Floor), quotient, 0_i64)
    }

    pub(super) fn with_number(&mut self, op: Op, id: NodeId, number: impl Into<Exact>) -> NodeId {
        let sides = [id, self.graph.literal(Value::Number(number.into()))];
        self.graph.call(op, &sides)
    }
}
