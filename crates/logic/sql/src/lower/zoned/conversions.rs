//! Conversions among `date`, `timestamp` and `timestamptz`.

use super::periods::DAY;
use crate::error::{Result, refuse_as};
use crate::graph::{Node, NodeId};
use crate::kinds::{is_text, is_time};
use crate::lower::state::{Lowering, NOW};
use crate::lower::times::TO_LOCAL;
use isotherm_pgtypes::{Datum, Scalar, SqlState, Type};
use isotherm_plan::expr::Op;
use isotherm_plan::value::{Rounding, Time, TimeUnit, Value};
use sqlparser::ast::Expr;

/// The start of 2000 in seconds since 1970. PostgreSQL rounds a tie away from this origin.
const ORIGIN: i64 = 946_684_800;

impl Lowering {
    pub fn has_time_type(&self, id: NodeId) -> bool {
        self.graph.scalar(id).is_some_and(is_time)
    }

    /// The node as a time of any type. Text becomes a `timestamptz`.
    pub fn any_time(&mut self, id: NodeId) -> Result<NodeId> {
        if self.has_time_type(id) { Ok(id) } else { self.convert(id, Scalar::TimestampTz) }
    }

    pub(super) fn time(&mut self, expr: &Expr) -> Result<NodeId> {
        self.expr(expr).and_then(|id| self.any_time(id))
    }

    /// [`Self::convert`] to a type of times other than the node's own.
    pub fn convert_time(&mut self, id: NodeId, to: Scalar) -> Result<NodeId> {
        let new = match (self.graph.constant(id).cloned(), self.type_of(id)) {
            (Some(Value::Text(text)), _) => self.time_literal(&text, to)?,
            (_, None) => self.graph.with_type(id, to),
            (_, Some(own)) if is_text(own.scalar) => self.read_time(id, to)?,
            (_, Some(own)) if !is_time(own.scalar) => {
                return refuse_as(
                    SqlState::UNDEFINED_FUNCTION,
                    format!(
                        "the type {own} cannot stand for {}: write to_timestamp(…) for seconds since 1970, or extract(epoch FROM b - a) for a difference",
                        Type::from(to)
                    ),
                );
            }
            _ if to == Scalar::TimestampTz => self.instant(id),
            _ => match (self.local(id), to) {
                (local, Scalar::Date) => self.graph.call(Op::CastDate, &[local]),
                (local, _) => self.retyped(local, to),
            },
        };
        let new = self.graph.with_type(new, to);
        Ok(self.graph.label_like(new, id))
    }

    fn time_literal(&mut self, text: &[u8], to: Scalar) -> Result<NodeId> {
        let days: i64 = match &text.trim_ascii().to_ascii_lowercase()[..] {
            b"now" => return self.began(to),
            b"yesterday" => -1,
            b"today" => 0,
            b"tomorrow" => 1,
            _ => {
                let value = match self.decoded(text, to.into())? {
                    Datum::Scalar(value) => value,
                    Datum::Array(_) => Value::Invalid,
                };
                return Ok(self.graph.literal(value));
            }
        };
        let today = self.began(Scalar::Date)?;
        let date = self.with_number(Op::Add, today, days);
        self.convert(date, to)
    }

    /// When the transaction began.
    pub(super) fn began(&mut self, kind: Scalar) -> Result<NodeId> {
        let began = self.context.postgres.as_ref().and_then(|own| own.began);
        let now = match self.awaits_now {
            true => self.graph.intern(Node::Parameter(NOW), Some(Scalar::TimestampTz.into())),
            false => self.time_of(began.unwrap_or(self.context.at)),
        };
        self.convert(now, kind)
    }

    /// Casts a timestamp so that none of its values is a date, because a date would not be grouped with its midnight. Other
    /// nodes stay as they are.
    pub fn without_dates(&mut self, id: NodeId) -> NodeId {
        match (self.graph.scalar(id), self.graph.node(id)) {
            (_, Node::Field(..) | Node::Call(Op::CastTimestamp | Op::OnlyLocalTime, _)) => id,
            (Some(kind @ (Scalar::Timestamp | Scalar::TimestampTz)), _) => {
                let new = self.graph.call(Op::CastTimestamp, &[id]);
                let new = self.graph.with_type(new, kind);
                self.graph.label_like(new, id)
            }
            _ => id,
        }
    }

    /// Rounds the seconds of a time to `places` decimal places.
    pub fn with_places(&mut self, time: NodeId, places: i64) -> NodeId {
        if places >= 6 {
            return time;
        }
        let seconds = self.graph.call(Op::Extract(TimeUnit::Epoch), &[time]);
        let steps =
            [(Op::Subtract, ORIGIN), (Op::Round(Rounding::Nearest), places), (Op::Add, ORIGIN)];
        let seconds = steps.into_iter().fold(seconds, |id, (op, by)| self.with_number(op, id, by));
        let rounded = self.graph.call(Op::FromEpoch, &[seconds]);
        self.graph.typed_like(rounded, time)
    }

    /// Makes both sides of a comparison instants, or both local times. A constant is converted rather than a column, whose
    /// chunks can then be skipped.
    pub fn on_one_clock(&mut self, mut sides: [NodeId; 2]) -> [NodeId; 2] {
        let at = usize::from(self.is_zoned(sides[1]));
        let (instant, other) = (sides[at], sides[1 - at]);
        if self.is_zoned(instant) && !self.is_zoned(other) {
            match self.is_far_from_changes(instant) {
                Some(true) => sides[at] = self.local(instant),
                _ => sides[1 - at] = self.instant(other),
            }
        }
        sides
    }

    /// Whether the offset of the zone is stable around a constant, so that local times there have the order of their
    /// instants.
    fn is_far_from_changes(&self, instant: NodeId) -> Option<bool> {
        let middle = self.graph.constant(instant)?.to_time()?.micros();
        let offset = |at: i64| {
            let local = TO_LOCAL.apply(&[Value::Time(Time::of_micros(at)?), self.session_zone()?]);
            Some(local.to_time()?.micros() - at)
        };
        Some(offset(middle - DAY)? == offset(middle + DAY)?)
    }

    /// Gives one type of timestamps to the arguments of a function. PostgreSQL prefers `timestamptz` for dates.
    pub fn common_timestamps(&mut self, both: [NodeId; 2]) -> Result<[NodeId; 2]> {
        let kind = self.common_type(&both)?.filter(|own| *own == Scalar::Timestamp);
        let kind = kind.unwrap_or(Scalar::TimestampTz);
        Ok([self.convert(both[0], kind)?, self.convert(both[1], kind)?])
    }
}
