//! The functions of times.

use crate::error::{Result, refuse_as};
use crate::graph::NodeId;
use crate::lower::state::Lowering;
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::{Op, TimeOp};
use isotherm_plan::value::Conversion;
use sqlparser::ast::Expr;

/// What to write for a function that PostgreSQL lacks. The databases that have one disagree about its zone.
fn replacement(name: &str) -> Option<&'static str> {
    Some(match name {
        "time_bucket" => "date_trunc or date_bin",
        "date_diff" | "datediff" => "b::date - a::date or extract(epoch FROM b - a)",
        "strftime" => "to_char",
        "strptime" | "try_strptime" => "to_timestamp",
        _ => return None,
    })
}

impl Lowering {
    /// Lowers a function of times as PostgreSQL defines it. `None` leaves the call to the native dialect.
    pub fn zoned_function(&mut self, name: &str, arguments: &[&Expr]) -> Result<Option<NodeId>> {
        if let (Some(other), Some(_)) = (replacement(name), self.session_zone()) {
            return refuse_as(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("{name} needs the time zone UTC: use {other}, or SET TIME ZONE 'UTC'"),
            );
        }
        Ok(Some(match (name, arguments) {
            ("now" | "transaction_timestamp", []) => self.began(Scalar::TimestampTz)?,
            ("current_timestamp" | "localtimestamp", [] | [_]) => {
                let now = self.began(if name == "localtimestamp" {
                    Scalar::Timestamp
                } else {
                    Scalar::TimestampTz
                })?;
                let places =
                    arguments.first().map_or(Ok(6), |own| self.count(own, "the precision"))?;
                self.with_places(now, places as i64)
            }
            ("current_date", []) => self.began(Scalar::Date)?,
            ("statement_timestamp", []) => self.time_of(self.context.at),
            ("date", [time]) => self.expr(time).and_then(|id| self.convert(id, Scalar::Date))?,
            ("date_trunc", [unit, time]) => self.truncated(unit, time, None)?,
            ("date_trunc", [unit, time, zone]) => self.truncated(unit, time, Some(zone))?,
            ("date_part", [unit, time]) => {
                let id = self.unit_name(unit).and_then(|unit| self.part(&unit, time))?;
                self.convert(id, Scalar::Float8)?
            }
            ("epoch", [time]) => self.part(name, time)?,
            ("date_bin", [width, time, origin]) => self.bin(width, time, origin)?,
            ("to_char", [time, pattern]) => self.written_by(time, pattern)?,
            ("to_date", [text, pattern]) => self.read_by(text, pattern, Scalar::Date)?,
            ("to_timestamp", [text, pattern]) => {
                self.read_by(text, pattern, Scalar::TimestampTz)?
            }
            _ => return Ok(None),
        }))
    }

    /// `AT TIME ZONE` in this dialect, where a date is the instant of its midnight in the session.
    pub fn in_zone(&mut self, time: &Expr, zone: &Expr) -> Result<NodeId> {
        let (time, place) = (self.time(time)?, self.place(zone)?);
        if self.graph.scalar(time) == Some(Scalar::Timestamp) {
            return Ok(self.moved(time, Conversion::ToInstant, place));
        }
        let time = self.convert(time, Scalar::TimestampTz)?;
        Ok(self.moved(time, Conversion::ToLocal, place))
    }

    /// Lowers `date_bin`, whose days have 24 hours in every zone.
    fn bin(&mut self, width: &Expr, time: &Expr, origin: &Expr) -> Result<NodeId> {
        let width = self.interval(width)?;
        if width.micros().is_none_or(|own| own <= 0) {
            return refuse_as(
                SqlState::FEATURE_NOT_SUPPORTED,
                "the width of date_bin is positive, and has no months or years: use date_trunc for those",
            );
        }
        let both = [self.expr(time)?, self.expr(origin)?];
        let both = self.common_timestamps(both)?;
        Ok(self.graph.call(Op::Time(TimeOp::Bucket(width)), &both))
    }
}
