//! `+` and `-` with times. Months and days are added in the session's local time, and shorter units to the instant.

use super::periods::{DAY, Periods, flat};
use crate::error::{Result, refuse, refuse_as};
use crate::graph::NodeId;
use crate::kinds::{is_integer, is_text};
use crate::lower::state::Lowering;
use crate::lower::times::{TO_INSTANT, TO_LOCAL};
use isotherm_pgtypes::SqlState;
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::{Interval, Rounding, Value};
use sqlparser::ast::Expr;

impl Lowering {
    /// [`Self::shift`] in this dialect.
    pub fn shift_in_zone(&mut self, time: NodeId, by: &Expr, sign: i64) -> Result<NodeId> {
        let (period, count) = self.periods(by)?;
        self.add_periods(time, (period.map(|own| sign * own), count))
    }

    fn add_periods(&mut self, time: NodeId, (period, count): Periods) -> Result<NodeId> {
        let (mut time, [months, days, micros]) = (self.any_time(time)?, period);
        if !self.is_zoned(time) || (months, days) == (0, 0) {
            return Ok(self.shifted(time, flat(period)?, count));
        }
        if months != 0 {
            time = self.shifted_locally(time, flat([months, 0, 0])?, count);
        }
        match count.filter(|id| !self.graph.scalar(*id).is_some_and(is_integer)) {
            _ if days == 0 => {}
            None => time = self.shifted_locally(time, flat([0, days, 0])?, count),
            Some(count) => {
                // A third of three days is a whole day.
                let all = self.with_number(Op::Multiply, count, days);
                let all = self.with_number(Op::Round(Rounding::Nearest), all, 14_i64);
                let fraction = self.with_number(Op::Remainder, all, 1_i64);
                let whole = self.graph.call(Op::Subtract, &[all, fraction]);
                time = self.shifted_locally(time, Interval::of_micros(DAY), Some(whole));
                time = self.shifted(time, Interval::of_micros(DAY), Some(fraction));
            }
        }
        Ok(if micros == 0 { time } else { self.shifted(time, Interval::of_micros(micros), count) })
    }

    fn shifted_locally(&mut self, time: NodeId, by: Interval, count: Option<NodeId>) -> NodeId {
        let local = self.local(time);
        let local = self.shifted(local, by, count);
        let later = self.instant(local);
        let Some(count) = count else { return later };
        // Converting to local time and back would move a time in the hour that repeats when clocks go back.
        let is_zero = self.with_number(Op::Compare(Comparison::Equal), count, 0_i64);
        self.graph.call(Op::Case, &[is_zero, time, later])
    }

    /// The operations that lead from one time of a series to the next. Conversions take the session's zone as their second
    /// argument.
    pub fn steps(&mut self, first: NodeId, step: &Expr) -> Result<Vec<Op>> {
        if !self.is_zoned(first) {
            return Ok(vec![Op::Shift(self.interval(step)?)]);
        }
        let ([months, days, micros], mut all) = (self.constant_period(step)?, Vec::new());
        for part in [[months, 0, 0], [0, days, 0]].into_iter().filter(|own| *own != [0; 3]) {
            all.extend([TO_LOCAL, Op::Shift(flat(part)?), TO_INSTANT]);
        }
        all.push(Op::Shift(Interval::of_micros(micros)));
        Ok(all)
    }

    /// The distance of a `RANGE` frame. Frames are evaluated without zones.
    pub fn range_interval(&mut self, key: NodeId, distance: &Expr) -> Result<Interval> {
        match self.steps(key, distance)?[..] {
            [Op::Shift(interval)] => Ok(interval),
            _ => refuse_as(
                SqlState::FEATURE_NOT_SUPPORTED,
                "a RANGE of days or months over timestamptz needs the time zone UTC: write hours, or order by the time cast to timestamp or date",
            ),
        }
    }

    /// Lowers arithmetic with a timestamp. `None` for numbers and dates, which need no zone, and in the native dialect.
    pub fn timestamp_arithmetic(&mut self, op: Op, sides: [NodeId; 2]) -> Result<Option<NodeId>> {
        let kinds = sides.map(|id| self.graph.scalar(id));
        // The fields of a table without rows are text.
        let are_texts = op == Op::Subtract
            && self.wants_seconds
            && kinds.iter().all(|own| own.is_some_and(is_text));
        if !are_texts && !sides.iter().any(|id| self.graph.is_timestamp(*id)) {
            return Ok(None);
        }
        if let (Op::Add, Some(at)) = (op, kinds.iter().position(Option::is_none)) {
            let periods = self.periods_of(sides[at])?;
            return self.add_periods(sides[1 - at], periods).map(Some);
        }
        if op != Op::Subtract || self.common_type(&sides).is_err() {
            return refuse_as(
                SqlState::UNDEFINED_FUNCTION,
                "this operator does not exist for a timestamp: add or subtract n * INTERVAL '1 day', or compute with extract(epoch FROM …)",
            );
        }
        if matches!(self.graph.constant(sides[1]), Some(Value::Text(_)))
            && self.periods_of(sides[1]).is_ok()
        {
            return refuse(
                "a text that is subtracted from a time is a time too: write INTERVAL before it",
            );
        }
        // The emitter refuses this node, unless it has been turned into seconds by then.
        let sides = self.common_timestamps(sides)?.map(|id| self.without_dates(id));
        Ok(Some(self.graph.call(op, &sides)))
    }

    /// The seconds of an interval in a text or a parameter that is compared with a difference.
    pub fn spelled_length(&mut self, id: NodeId) -> Result<NodeId> {
        let (period, count) = self.periods_of(id)?;
        self.length((flat(period)?, count))
    }
}
