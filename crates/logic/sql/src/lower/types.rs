//! Casts and units of time.

use super::state::Lowering;
use crate::clock::TimeKind;
use crate::error::{Result, excerpt, refuse};
use crate::graph::{NodeId, Origin};
use isotherm_plan::expr::Op;
use isotherm_plan::value::{Exact, Rounding, TimeUnit, Value};
use sqlparser::ast::{DataType, ExactNumberInfo, TimezoneInfo};

/// Largest precision of a `DECIMAL`.
const PRECISION_MAX: u64 = 300;

pub(super) fn time_unit(name: &str) -> Result<TimeUnit> {
    let lower = name.to_lowercase();
    Ok(match lower.strip_suffix('s').unwrap_or(&lower) {
        "year" => TimeUnit::Year,
        "quarter" => TimeUnit::Quarter,
        "month" => TimeUnit::Month,
        "week" => TimeUnit::Week,
        "day" => TimeUnit::Day,
        "hour" => TimeUnit::Hour,
        "minute" => TimeUnit::Minute,
        "second" => TimeUnit::Second,
        "dow" => TimeUnit::DayOfWeek,
        "isodow" => TimeUnit::IsoDayOfWeek,
        "doy" => TimeUnit::DayOfYear,
        "epoch" => TimeUnit::Epoch,
        _ => {
            return refuse(format!(
                "the unit {} is not supported: use year, quarter, month, week, day, hour, minute or second, and in extract also dow, \
             isodow, doy or epoch",
                excerpt(name)
            ));
        }
    })
}

impl Lowering {
    pub(super) fn cast(&mut self, id: NodeId, target: &DataType) -> Result<NodeId> {
        use DataType as T;
        let op = match target {
            // PostgreSQL cuts or pads to a length, and DuckDB ignores it.
            T::Varchar(Some(_))
            | T::Nvarchar(Some(_))
            | T::Char(Some(_))
            | T::Character(Some(_))
            | T::CharVarying(Some(_))
            | T::CharacterVarying(Some(_)) => {
                return refuse(format!(
                    "a cast to {} is ambiguous: write TEXT for the whole text, or left(…, length) to cut it",
                    excerpt(target)
                ));
            }
            T::Text
            | T::Varchar(None)
            | T::Nvarchar(None)
            | T::Char(None)
            | T::Character(None)
            | T::CharVarying(None)
            | T::CharacterVarying(None)
            | T::String(None) => {
                let text = self.spelled(id)?;
                return Ok(self.graph.call(Op::CastText, &[text]));
            }
            T::Uuid => {
                let text = self.graph.as_text(id);
                return Ok(self.graph.call(Op::CastUuid, &[text]));
            }
            T::Bool | T::Boolean => Op::CastBool,
            T::Date => Op::CastDate,
            T::Timestamp(None | Some(6), TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => {
                let time = self.graph.call(Op::CastTimestamp, &[id]);
                return Ok(self.graph.with_clock(time, TimeKind::Instant));
            }
            T::Timestamp(None | Some(6), _) | T::Datetime(None) => Op::CastTimestamp,
            T::SmallInt(None) | T::Int2(None) => return Ok(self.cast_integer(id, 16)),
            T::Int(None) | T::Integer(None) | T::Int4(None) => return Ok(self.cast_integer(id, 32)),
            T::BigInt(None) | T::Int8(None) => return Ok(self.cast_integer(id, 64)),
            T::TinyInt(None) => return Ok(self.cast_integer(id, 8)),
            T::HugeInt => return Ok(self.cast_integer(id, 128)),
            // Such a cast usually asks for a quotient with places, which every quotient has here.
            T::Real
            | T::Float4
            | T::Float8
            | T::Float(ExactNumberInfo::None | ExactNumberInfo::Precision(_))
            | T::Double(ExactNumberInfo::None)
            | T::DoublePrecision => Op::CastNumber,
            T::Timestamp(Some(places), zone) => {
                let time = self.cast(id, &T::Timestamp(None, *zone))?;
                return self.round_seconds(time, *places);
            }
            T::Decimal(digits) | T::Numeric(digits) | T::Dec(digits) => match *digits {
                ExactNumberInfo::None => Op::CastNumber,
                ExactNumberInfo::Precision(precision) => {
                    return self.cast_decimal(id, precision, 0);
                }
                ExactNumberInfo::PrecisionAndScale(precision, scale) => {
                    return self.cast_decimal(id, precision, scale);
                }
            },
            _ => {
                return refuse(format!(
                    "the type {} is not supported: use DECIMAL, which is exact, or INTEGER, BIGINT, TEXT, UUID, BOOLEAN, DATE or TIMESTAMP",
                    excerpt(target)
                ));
            }
        };
        Ok(self.graph.call(op, &[id]))
    }

    pub(super) fn cast_integer(&mut self, id: NodeId, bits: u32) -> NodeId {
        let (last, one) = (Exact::new(i128::MAX >> (128 - bits), 0), Exact::new(1, 0));
        let end = last.plus(&one);
        self.cast_number(id, 0, [end.plus(&one).negated(), end])
    }

    /// Rounds the seconds of a time to 0, 3 or 6 decimal places, the only precisions on which PostgreSQL and DuckDB agree.
    fn round_seconds(&mut self, time: NodeId, places: u64) -> Result<NodeId> {
        match places {
            6 => Ok(time),
            0 | 3 => {
                let seconds = self.graph.call(Op::Extract(TimeUnit::Epoch), &[time]);
                let arguments = [seconds, self.graph.literal(places)];
                let rounded = self.graph.call(Op::Round(Rounding::Nearest), &arguments);
                let rounded = self.graph.call(Op::FromEpoch, &[rounded]);
                let Origin::Time(clock) = self.graph.origin(time) else { return Ok(rounded) };
                Ok(self.graph.with_clock(rounded, clock))
            }
            _ => refuse("a TIMESTAMP has a precision of 0, 3 or 6"),
        }
    }

    pub(super) fn cast_decimal(
        &mut self,
        id: NodeId,
        precision: u64,
        scale: i64,
    ) -> Result<NodeId> {
        if !(1..=PRECISION_MAX).contains(&precision) || !(0..=precision as i64).contains(&scale) {
            return refuse(format!(
                "a DECIMAL has a precision from 1 to {PRECISION_MAX}, and a scale from 0 to its precision"
            ));
        }
        let end = Exact::of_big(1.into(), precision as i64 - scale);
        Ok(self.cast_number(id, scale as u64, [end.negated(), end]))
    }

    fn cast_number(&mut self, id: NodeId, places: u64, excluded_bounds: [Exact; 2]) -> NodeId {
        let arguments = [self.graph.call(Op::CastNumber, &[id]), self.graph.literal(places)];
        let rounded = self.graph.call(Op::Round(Rounding::Nearest), &arguments);
        let [low, high] = excluded_bounds.map(|bound| self.graph.literal(Value::Number(bound)));
        self.graph.call(Op::Within, &[rounded, low, high])
    }
}
