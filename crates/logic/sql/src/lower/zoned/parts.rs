//! `extract` and `date_trunc`.

use super::periods::{DAY, flat};
use super::places::ZoneRef;
use crate::error::{Result, excerpt, refuse_as};
use crate::graph::{Node, NodeId};
use crate::kinds::fixed;
use crate::lower::state::Lowering;
use crate::lower::types::time_unit;
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::{Op, TimeOp};
use isotherm_plan::value::{Conversion, Interval, Rounding, SECOND, TimeUnit, Value};
use sqlparser::ast::Expr;

/// The Julian day of 1970-01-01.
const JULIAN: i64 = 2_440_588;

fn usual_name(written: &str) -> String {
    let lower = written.trim_matches(['\'', '"']).to_ascii_lowercase();
    match lower.strip_suffix('s').filter(|rest| rest.len() > 1).unwrap_or(&lower) {
        "millennia" | "mil" => "millennium",
        "centurie" | "cent" | "c" => "century",
        "dec" => "decade",
        "y" | "yr" => "year",
        "qtr" => "quarter",
        "mon" => "month",
        "w" => "week",
        "d" => "day",
        "h" | "hr" => "hour",
        "m" | "min" => "minute",
        "s" | "sec" => "second",
        "ms" | "msec" => "millisecond",
        "us" | "usec" => "microsecond",
        other => other,
    }
    .to_owned()
}

fn unknown<T>(unit: &str) -> Result<T> {
    refuse_as(
        SqlState::INVALID_PARAMETER_VALUE,
        format!(
            "the unit '{}' does not exist for this function and type: use one such as year, month, week, day, hour or second",
            excerpt(unit)
        ),
    )
}

impl Lowering {
    pub(super) fn unit_name(&mut self, unit: &Expr) -> Result<String> {
        let name = self.constant_as(unit, "the unit, such as 'month',", Scalar::Text, "day")?;
        Ok(usual_name(&String::from_utf8_lossy(&name.to_text().unwrap_or_default())))
    }

    /// `extract` in this dialect.
    pub fn part(&mut self, unit: &str, expr: &Expr) -> Result<NodeId> {
        let unit = usual_name(unit);
        if unit == "epoch" {
            return self.epoch(expr);
        }
        if let Ok(unit) = time_unit(&unit)
            && let Some(part) = self.part_of_age(unit, expr)?
        {
            return Ok(part);
        }
        let id = self.expr(expr)?;
        if let Some(part) = self.part_of_difference(&unit, id) {
            return Ok(part);
        }
        let time = self.any_time(id)?;
        let local = self.local(time);
        let has_zone = self.graph.scalar(time) == Some(Scalar::TimestampTz);
        let start = match &*unit {
            "second" | "millisecond" | "microsecond" => {
                let minute = self.graph.call(Op::Truncate(TimeUnit::Minute), &[local]);
                self.seconds_between(local, minute)
            }
            "decade" | "century" | "millennium" => {
                self.graph.call(Op::Extract(TimeUnit::Year), &[local])
            }
            // A week belongs to the year of its Thursday.
            "isoyear" => [
                Op::Truncate(TimeUnit::Week),
                Op::Shift(Interval::of_micros(3 * DAY)),
                Op::Extract(TimeUnit::Year),
            ]
            .into_iter()
            .fold(local, |id, op| self.graph.call(op, &[id])),
            "julian" => self.graph.call(Op::Extract(TimeUnit::Epoch), &[local]),
            "timezone" | "timezone_hour" | "timezone_minute" if has_zone => {
                self.seconds_between(local, time)
            }
            other => self
                .graph
                .call(Op::Extract(time_unit(other).or_else(|_| unknown(other))?), &[local]),
        };
        let (down, up) = ((Op::Round(Rounding::Floor), 0), (Op::Round(Rounding::Ceiling), 0));
        let (start, steps, places): (_, &[(Op, i64)], _) = match &*unit {
            "second" => (start, &[], 6),
            "millisecond" => (start, &[(Op::Multiply, 1000)], 3),
            "microsecond" => (start, &[(Op::Multiply, SECOND)], 0),
            "decade" => (start, &[(Op::Divide, 10), down], 0),
            "century" => (start, &[(Op::Divide, 100), up], 0),
            "millennium" => (start, &[(Op::Divide, 1000), up], 0),
            "julian" => (start, &[(Op::Divide, DAY / SECOND), (Op::Add, JULIAN)], 0),
            "timezone_hour" => (self.whole_units(start, 3600), &[], 0),
            "timezone_minute" => (self.whole_units(start, 60), &[(Op::Remainder, 60)], 0),
            _ => (start, &[], 0),
        };
        let id = steps.iter().fold(start, |id, (op, by)| self.with_number(*op, id, *by));
        Ok(self.graph.with_type(id, fixed((unit != "julian").then_some(places))))
    }

    /// Extracts a unit from a plain difference of timestamps. Only such an interval is known to have no months, and less
    /// than 24 hours beside its days.
    fn part_of_difference(&mut self, unit: &str, id: NodeId) -> Option<NodeId> {
        let Node::Call(Op::Subtract, sides) = self.graph.node(id) else { return None };
        self.graph.is_timestamp(sides[1]).then_some(())?;
        let seconds = self.in_seconds(id, false)?;
        let [of_day, of_hour, of_minute] =
            [DAY / SECOND, 3600, 60].map(|length| self.with_number(Op::Remainder, seconds, length));
        let (part, places) = match unit {
            "day" => (self.whole_units(seconds, DAY / SECOND), 0),
            "hour" => (self.whole_units(of_day, 3600), 0),
            "minute" => (self.whole_units(of_hour, 60), 0),
            "second" => (of_minute, 6),
            _ => return None,
        };
        Some(self.graph.with_type(part, fixed(Some(places))))
    }

    fn epoch(&mut self, expr: &Expr) -> Result<NodeId> {
        if self.is_interval(expr) {
            return self.seconds(expr).map(|id| self.graph.with_type(id, fixed(Some(6))));
        }
        let id = self.measured(expr)?;
        let seconds = match self.in_seconds(id, false) {
            Some(seconds) if matches!(self.graph.node(id), Node::Call(Op::Subtract, _)) => seconds,
            // An average of intervals has whole microseconds.
            Some(seconds) => self.with_number(Op::Round(Rounding::Nearest), seconds, 6_i64),
            None => self
                .any_time(id)
                .map(|time| self.graph.call(Op::Extract(TimeUnit::Epoch), &[time]))?,
        };
        let places = (self.graph.scalar(id) != Some(Scalar::Date)).then_some(6);
        Ok(self.graph.with_type(seconds, fixed(places.or(Some(0)))))
    }

    pub(super) fn truncated(
        &mut self,
        unit: &Expr,
        time: &Expr,
        zone: Option<&Expr>,
    ) -> Result<NodeId> {
        let (unit, mut time) = (self.unit_name(unit)?, self.time(time)?);
        if zone.is_none() && self.graph.scalar(time) == Some(Scalar::Timestamp) {
            return self.start_of(&unit, time);
        }
        if self.session_zone().is_some() {
            time = self.convert(time, Scalar::TimestampTz)?;
        }
        let here = self.here();
        let place = zone.map_or(Ok(here), |zone| self.place(zone))?;
        if place == ZoneRef::Fixed(0) || (zone.is_none() && unit.ends_with("second")) {
            return self
                .start_of(&unit, time)
                .map(|id| self.graph.with_type(id, Scalar::TimestampTz));
        }
        let local = self.moved(time, Conversion::ToLocal, place);
        let start = self.start_of(&unit, local)?;
        if !(unit.ends_with("second") || unit == "minute" || unit == "hour") {
            return Ok(self.moved(start, Conversion::ToInstant, place));
        }
        Ok(self.with_same_offset(time, local, start))
    }

    fn start_of(&mut self, unit: &str, time: NodeId) -> Result<NodeId> {
        let (width, origin) = match unit {
            "microsecond" => ([0, 0, 1], "2000-01-01"),
            "millisecond" => ([0, 0, 1000], "2000-01-01"),
            "decade" => ([120, 0, 0], "2000-01-01"),
            "century" => ([1200, 0, 0], "2001-01-01"),
            "millennium" => ([12_000, 0, 0], "2001-01-01"),
            _ => {
                let own =
                    time_unit(unit).ok().filter(|own| Interval::default().plus(1, *own).is_some());
                return own.map_or_else(
                    || unknown(unit),
                    |own| Ok(self.graph.call(Op::Truncate(own), &[time])),
                );
            }
        };
        let origin = self.graph.literal(Value::text(origin).ordinal());
        Ok(self.graph.call(Op::Time(TimeOp::Bucket(flat(width)?)), &[time, origin]))
    }
}
