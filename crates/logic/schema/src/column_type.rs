//! The types of columns: which stored cells fit them, and how their values are spelled.

use bytes::Bytes;
use isotherm_pgtypes::{DecimalPlaces, Scalar, Type};
use isotherm_plan::batch::Cell;
use isotherm_plan::expr::Op;
use isotherm_plan::value::{Exact, Rounding, Time, Value};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

/// Largest precision of a `numeric`, as in a cast.
const PRECISION_MAX: u16 = 300;

/// What the values of a column are, under PostgreSQL's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum ColumnType {
    Text,
    /// Text with at most this number of characters.
    Varchar(Option<u16>),
    Smallint,
    Integer,
    Bigint,
    Numeric,
    /// `numeric(precision, scale)`.
    Decimal {
        precision: u16,
        scale: u16,
    },
    /// A float stands for the shortest decimal that identifies it.
    Double,
    Boolean,
    Date,
    /// A local time, in a zone that the rows do not name.
    Timestamp,
    Timestamptz,
    /// Only the usual spelling in lower case fits, so the stored texts compare as the values do.
    Uuid,
    /// Objects and arrays.
    Json,
    /// The same, but a write by table normalizes the text.
    Jsonb,
}

/// The text of a cell, without a copy unless it has escapes. `None` for null.
pub(crate) fn text_of(cell: Cell<'_>) -> Option<Cow<'_, [u8]>> {
    match cell {
        Cell::Missing | Cell::Json(b"null") => None,
        Cell::Json([b'"', text @ .., b'"']) if !text.contains(&b'\\') => Some(text.into()),
        Cell::Json([b'"', ..]) => cell.spelling().to_text().map(|text| text.to_vec().into()),
        Cell::Json(text) | Cell::Plain(text) => Some(text.into()),
    }
}

fn is_uuid(text: &[u8]) -> bool {
    let fits = |(at, byte): (usize, &u8)| match at {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
    };
    text.len() == 36 && text.iter().enumerate().all(fits)
}

/// The number of characters in UTF-8.
pub(crate) fn characters(text: &[u8]) -> usize {
    text.iter().filter(|byte| !matches!(byte, 0x80..=0xbf)).count()
}

impl ColumnType {
    /// All types, for a message.
    pub const NAMES: &str = "text, varchar(n), smallint, integer, bigint, numeric, numeric(p,s), double precision, boolean, \
        date, timestamp, timestamptz, uuid, json or jsonb";

    /// The name of the type, without its length or precision.
    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Varchar(_) => "varchar",
            Self::Smallint => "smallint",
            Self::Integer => "integer",
            Self::Bigint => "bigint",
            Self::Numeric | Self::Decimal { .. } => "numeric",
            Self::Double => "double precision",
            Self::Boolean => "boolean",
            Self::Date => "date",
            Self::Timestamp => "timestamp",
            Self::Timestamptz => "timestamptz",
            Self::Uuid => "uuid",
            Self::Json => "json",
            Self::Jsonb => "jsonb",
        }
    }

    /// The type for one of PostgreSQL's, with the numbers in its parentheses. `None` if no column can have it.
    pub fn of_scalar(scalar: Scalar, numbers: &[u16]) -> Option<Self> {
        Some(match (scalar, numbers) {
            (Scalar::Text, []) => Self::Text,
            (Scalar::Varchar, [] | [1..=u16::MAX]) => Self::Varchar(numbers.first().copied()),
            (Scalar::Int2, []) => Self::Smallint,
            (Scalar::Int4, []) => Self::Integer,
            (Scalar::Int8, []) => Self::Bigint,
            (Scalar::Numeric, []) => Self::Numeric,
            (Scalar::Numeric, &[precision]) => return Self::of_scalar(scalar, &[precision, 0]),
            (Scalar::Numeric, &[precision @ 1..=PRECISION_MAX, scale]) if scale <= precision => {
                Self::Decimal { precision, scale }
            }
            (Scalar::Float8, []) => Self::Double,
            (Scalar::Bool, []) => Self::Boolean,
            (Scalar::Date, []) => Self::Date,
            (Scalar::Timestamp, [] | [6]) => Self::Timestamp,
            (Scalar::TimestampTz, [] | [6]) => Self::Timestamptz,
            (Scalar::Uuid, []) => Self::Uuid,
            (Scalar::Json, []) => Self::Json,
            (Scalar::Jsonb, []) => Self::Jsonb,
            _ => return None,
        })
    }

    /// The type on the PostgreSQL port.
    pub fn pg_type(self) -> Type {
        Type::from(match self {
            Self::Text => Scalar::Text,
            Self::Varchar(precision) => return Type { precision, ..Scalar::Varchar.into() },
            Self::Smallint => Scalar::Int2,
            Self::Integer => Scalar::Int4,
            Self::Bigint => Scalar::Int8,
            Self::Numeric => Scalar::Numeric,
            Self::Decimal { precision, scale } => {
                let (precision, scale) = (Some(precision), Some(scale));
                return Type { precision, scale, ..Scalar::Numeric.into() };
            }
            Self::Double => Scalar::Float8,
            Self::Boolean => Scalar::Bool,
            Self::Date => Scalar::Date,
            Self::Timestamp => Scalar::Timestamp,
            Self::Timestamptz => Scalar::TimestampTz,
            Self::Uuid => Scalar::Uuid,
            Self::Json => Scalar::Json,
            Self::Jsonb => Scalar::Jsonb,
        })
    }

    /// The same, with what the planner tracks about decimal places.
    pub fn planned_type(self) -> Type {
        match self {
            Self::Decimal { .. } => Type { places: DecimalPlaces::Fixed, ..self.pg_type() },
            _ => self.pg_type(),
        }
    }

    /// The decimal places of all its values, if it is a type of numbers that fixes them.
    pub fn scale(self) -> Option<u16> {
        match self {
            Self::Smallint | Self::Integer | Self::Bigint => Some(0),
            Self::Decimal { scale, .. } => Some(scale),
            _ => None,
        }
    }

    /// Whether it is `text` or `varchar`.
    pub fn is_text(self) -> bool {
        matches!(self, Self::Text | Self::Varchar(_))
    }

    /// Whether its values are numbers.
    pub fn is_number(self) -> bool {
        self.scale().is_some() || matches!(self, Self::Numeric | Self::Double)
    }

    /// Whether it is `json` or `jsonb`.
    pub fn is_json(self) -> bool {
        matches!(self, Self::Json | Self::Jsonb)
    }

    /// Whether nodes of cluster version 12 know it.
    pub(crate) fn is_of_version_12(self) -> bool {
        use ColumnType::{Bigint, Boolean, Date, Json, Numeric, Text, Timestamptz};
        matches!(self, Text | Bigint | Numeric | Boolean | Date | Timestamptz | Json)
    }

    /// The operation with which a query converts stored values to this type. `None` for the types that it reads as text.
    /// Only writes are checked against a length, a precision or the range of a short integer.
    pub fn conversion(self) -> Option<Op> {
        Some(match self {
            Self::Text | Self::Varchar(_) | Self::Uuid => return None,
            Self::Smallint | Self::Integer | Self::Bigint => Op::OnlyInteger,
            Self::Numeric | Self::Decimal { .. } | Self::Double => Op::ToNumber,
            // Unlike a cast, this does not take 5 for true.
            Self::Boolean => Op::And,
            Self::Date => Op::OnlyDate,
            Self::Timestamp => Op::OnlyLocalTime,
            Self::Timestamptz => Op::CastTimestamp,
            Self::Json | Self::Jsonb => Op::OnlyJson,
        })
    }

    /// Whether a type of numbers has this one, without rounding.
    pub(crate) fn has_number(self, number: &Exact) -> bool {
        match self {
            Self::Smallint => number.to_i64().is_some_and(|own| i16::try_from(own).is_ok()),
            Self::Integer => number.to_i64().is_some_and(|own| i32::try_from(own).is_ok()),
            Self::Bigint => number.to_i64().is_some(),
            Self::Decimal { precision, scale } => {
                let digits = u32::from(precision - scale);
                let end = match 10_i128.checked_pow(digits) {
                    Some(end) => Exact::new(end, 0),
                    None => Exact::of_big(1.into(), digits.into()),
                };
                number.rounded(scale.into(), Rounding::Floor) == *number
                    && *number < end
                    && end.negated() < *number
            }
            Self::Double => number.to_f64().is_normal() || is_tiny_float(number),
            _ => true,
        }
    }

    /// The value of a stored cell. It is invalid if the cell does not fit. Empty text is null, except in a column of text.
    pub fn read(self, cell: Cell<'_>) -> Value {
        let Some(text) = text_of(cell).filter(|text| self.is_text() || !text.is_empty()) else {
            return Value::Null;
        };
        let instant = || Time::of_micros(Time::parse(&text)?.micros()).map(Value::Time);
        let value = match self {
            Self::Text | Self::Varchar(_) | Self::Uuid => {
                self.fits(cell).then(|| Value::text(&text))
            }
            Self::Boolean => cell.value().to_bool().map(Value::Bool),
            Self::Date => Time::parse_date(&text).map(Value::Time),
            Self::Timestamp if Time::has_offset(&text) => None,
            Self::Timestamp | Self::Timestamptz => instant(),
            Self::Json | Self::Jsonb => Some(cell.json()),
            _ => Exact::parse(&text).filter(|number| self.has_number(number)).map(Value::Number),
        };
        value.unwrap_or(Value::Invalid)
    }

    /// Whether a cell is null, or has a value of this type. For the usual cells it allocates nothing.
    pub fn fits(self, cell: Cell<'_>) -> bool {
        match (self, cell) {
            (Self::Text | Self::Varchar(None), _) => true,
            (Self::Varchar(Some(length)), _) => {
                text_of(cell).is_none_or(|text| characters(&text) <= length.into())
            }
            (Self::Uuid, _) => text_of(cell).is_none_or(|text| is_uuid(&text)),
            (Self::Json | Self::Jsonb, Cell::Json([b'{' | b'[', ..])) => true,
            _ => self.read(cell) != Value::Invalid,
        }
    }

    /// The one text that stands for a value of this type in a key or a field. `None` for null.
    pub fn spell(self, value: &Value) -> Option<Bytes> {
        let text = value.to_text()?;
        Some(match (self, value) {
            (Self::Timestamp, Value::Time(time)) if !time.is_date() => text.slice(..text.len() - 1),
            (Self::Decimal { scale, .. }, Value::Number(_)) if !text.contains(&b'e') => {
                let point = text.iter().position(|byte| *byte == b'.');
                let places = point.map_or(0, |at| text.len() - at - 1);
                let mut padded = text.to_vec();
                padded.extend((point.is_none() && scale > 0).then_some(b'.'));
                padded.resize(padded.len() + usize::from(scale).saturating_sub(places), b'0');
                padded.into()
            }
            _ => text,
        })
    }

    /// The value of this type that is equal to `value`, without rounding or parsing. `None` if there is none.
    pub fn equivalent(self, value: &Value) -> Option<Value> {
        match (self, value) {
            (Self::Text | Self::Varchar(_) | Self::Uuid, Value::Text(_))
            | (Self::Boolean, Value::Bool(_)) => Some(value.clone()),
            (Self::Date, Value::Time(time)) => Time::of_days(time.days())
                .filter(|date| date.micros() == time.micros())
                .map(Value::Time),
            (Self::Timestamp | Self::Timestamptz, Value::Time(time)) => {
                Time::of_micros(time.micros()).map(Value::Time)
            }
            (_, Value::Number(number)) if self.is_number() && self.has_number(number) => {
                Some(value.clone())
            }
            _ => None,
        }
    }
}

/// Whether a number is zero, or so near to it that its float has fewer bits.
fn is_tiny_float(number: &Exact) -> bool {
    number.sign().is_eq() || number.to_f64().is_subnormal()
}

impl FromStr for ColumnType {
    type Err = String;

    /// Takes PostgreSQL's names in any letter case.
    fn from_str(text: &str) -> Result<Self, String> {
        let lower = text.to_lowercase();
        let parts = lower.strip_suffix(')').and_then(|start| start.split_once('('));
        let (name, numbers) = parts.unwrap_or((&lower, ""));
        let numbers: Option<Vec<u16>> =
            numbers.split_terminator(',').map(|own| own.trim().parse().ok()).collect();
        let kind = Scalar::of_name(name).zip(numbers);
        kind.and_then(|(scalar, numbers)| Self::of_scalar(scalar, &numbers))
            .ok_or_else(|| format!("one of the types {}", Self::NAMES))
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            Self::Varchar(Some(length)) => write!(f, "({length})"),
            Self::Decimal { precision, scale } => write!(f, "({precision},{scale})"),
            _ => Ok(()),
        }
    }
}
