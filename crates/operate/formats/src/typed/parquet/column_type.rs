//! Chooses the type of a column: the one that SQL has fixed, or else one that holds all its values exactly.

use crate::message::quoted;
use crate::typed::value::SECOND_NS;
use chrono::{NaiveDate, NaiveTime, Timelike};

/// The most digits of a decimal that common readers keep exact.
pub const DIGITS_MAX: i32 = 38;
/// The scale of a `numeric` that names none, which is also the scale of a quotient.
const NUMERIC_SCALE: i32 = 18;

/// A value to be written.
#[derive(Debug, Clone, Copy)]
pub enum ParquetValue<'a> {
    /// No value.
    Null,
    /// True or false.
    Bool(bool),
    /// A JSON number.
    Number(&'a str),
    /// Text, or a date or time if its whole column spells such, as in ISO 8601.
    Text(&'a str),
    /// Text if its whole column is UTF-8, or else binary data.
    Bytes(&'a [u8]),
}

impl<'a> ParquetValue<'a> {
    pub(super) fn bytes(self) -> Option<&'a [u8]> {
        match self {
            Self::Null => None,
            Self::Bool(truth) => Some(if truth { b"true" } else { b"false" }),
            Self::Number(text) | Self::Text(text) => Some(text.as_bytes()),
            Self::Bytes(bytes) => Some(bytes),
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ParquetType {
    Bool,
    Integer,
    Decimal {
        precision: i32,
        scale: i32,
    },
    Double,
    Date,
    Time {
        is_utc: bool,
        has_nanos: bool,
    },
    #[default]
    Text,
    Binary,
}

impl ParquetType {
    /// The Parquet type for the SQL type of this name.
    pub fn of_sql(name: &str) -> Option<Self> {
        Some(match name {
            "boolean" => Self::Bool,
            "bigint" => Self::Integer,
            "numeric" => Self::Decimal { precision: DIGITS_MAX, scale: NUMERIC_SCALE },
            "text" | "json" => Self::Text,
            "date" => Self::Date,
            "timestamp with time zone" => Self::Time { is_utc: true, has_nanos: false },
            "timestamp without time zone" => Self::Time { is_utc: false, has_nanos: false },
            _ => {
                let digits = name.strip_prefix("numeric(")?.strip_suffix(')')?;
                let (precision, scale) = digits.split_once(',')?;
                let (precision, scale): (i32, i32) = (precision.parse().ok()?, scale.parse().ok()?);
                Self::Decimal { precision: precision.min(DIGITS_MAX), scale: scale.min(DIGITS_MAX) }
            }
        })
    }

    /// Whether the type holds the value exactly.
    pub fn holds(self, cell: ParquetValue<'_>) -> bool {
        let in_units = |text, scale| unscaled(parse_number(text)?, scale);
        match (self, cell) {
            (_, ParquetValue::Null)
            | (Self::Text | Self::Binary, _)
            | (Self::Bool, ParquetValue::Bool(_)) => true,
            (Self::Integer, ParquetValue::Number(text)) => {
                in_units(text, 0).is_some_and(|whole| i64::try_from(whole).is_ok())
            }
            (Self::Decimal { precision, scale }, ParquetValue::Number(text)) => {
                in_units(text, scale).is_some_and(|units| {
                    units.unsigned_abs() < 10_u128.pow(precision.unsigned_abs())
                })
            }
            (Self::Date | Self::Time { .. }, ParquetValue::Text(text)) => parse_time(text)
                .is_some_and(|(ns, own)| {
                    (self != Self::Date || own == Self::Date) && ns % 1000 == 0
                }),
            _ => false,
        }
    }
}

/// A number as digits without zeros at the end, and a power of ten.
pub fn parse_number(text: &str) -> Option<(i128, i32)> {
    let (plain, power) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = plain.split_once('.').unwrap_or((plain, ""));
    let digits = [whole, fraction].concat();
    let digits = digits.trim_end_matches('0');
    if matches!(digits, "" | "-") {
        return Some((0, 0));
    }
    let power = i32::from(power.parse::<i16>().ok()?) + whole.len() as i32 - digits.len() as i32;
    Some((digits.parse().ok()?, power))
}

/// The number in units of its last place.
pub fn unscaled((digits, power): (i128, i32), scale: i32) -> Option<i128> {
    digits.checked_mul(10_i128.checked_pow((power + scale).try_into().ok()?)?)
}

/// Nanoseconds since 1970, and the kind of time. `None` for a time with an offset, which Parquet cannot store.
pub fn parse_time(text: &str) -> Option<(i128, ParquetType)> {
    const SHAPE: &[u8] = b"0000-00-00T00:00:00.000000000";
    let (plain, is_utc) = text.strip_suffix('Z').map_or((text, false), |plain| (plain, true));
    let fits =
        |pair: (u8, &u8)| pair.0 == *pair.1 || matches!(pair, (b'0'..=b'9', b'0') | (b' ', b'T'));
    if plain.len() > SHAPE.len() || !plain.bytes().zip(SHAPE).all(fits) {
        return None;
    }
    let (time, kind) = match text.len() {
        10 => (NaiveTime::MIN, ParquetType::Date),
        19.. => (plain[11..].parse().ok()?, ParquetType::Time { is_utc, has_nanos: false }),
        _ => return None,
    };
    let seconds = text[..10].parse::<NaiveDate>().ok()?.and_time(time).and_utc().timestamp();
    // A leap second has more nanoseconds than that.
    let ns = i128::from(time.nanosecond());
    (ns < SECOND_NS).then_some((i128::from(seconds) * SECOND_NS + ns, kind))
}

/// What is known about the values of a column.
#[derive(Default)]
pub struct Seen {
    pub if_empty: ParquetType,
    /// The type, if SQL has fixed it whatever the values are.
    pub fixed: Option<ParquetType>,
    /// The kind of the first value, and that value in quotes. All numbers count as integers here.
    first: Option<(ParquetType, String)>,
    /// A value of another kind.
    other: Option<String>,
    is_binary: bool,
    whole_digits: i32,
    scale: i32,
    exceeds_64_bits: bool,
    /// A number that a double would round, or a time that microseconds would.
    fine: Option<String>,
}

impl Seen {
    pub fn add(&mut self, cell: ParquetValue<'_>) {
        let shown = || quoted(cell.bytes().unwrap_or_default());
        let (kind, is_fine) = match cell {
            ParquetValue::Null => return,
            ParquetValue::Bool(_) => (ParquetType::Bool, false),
            ParquetValue::Number(text) => (ParquetType::Integer, !self.add_number(text)),
            ParquetValue::Text(text) => {
                let (ns, kind) = parse_time(text).unwrap_or_default();
                self.exceeds_64_bits |= i64::try_from(ns).is_err();
                (kind, ns % 1000 != 0)
            }
            ParquetValue::Bytes(bytes) => {
                self.is_binary |= std::str::from_utf8(bytes).is_err();
                (ParquetType::Text, false)
            }
        };
        if is_fine {
            self.fine.get_or_insert_with(shown);
        }
        if self.first.get_or_insert_with(|| (kind, shown())).0 != kind {
            self.other.get_or_insert_with(shown);
        }
    }

    /// Adds a number. Returns whether a double gives the same digits back.
    fn add_number(&mut self, text: &str) -> bool {
        let Some(number @ (digits, power)) = parse_number(text) else {
            (self.whole_digits, self.exceeds_64_bits) = (DIGITS_MAX + 1, true);
            return false;
        };
        let count = digits.unsigned_abs().checked_ilog10().map_or(0, |log| log as i32 + 1);
        self.whole_digits = self.whole_digits.max(count + power);
        self.scale = self.scale.max(-power);
        self.exceeds_64_bits |= unscaled(number, 0).is_none_or(|it| i64::try_from(it).is_err());
        text.parse::<f64>().is_ok_and(|double| parse_number(&format!("{double:e}")) == Some(number))
    }

    /// The type, and a warning if it is not that of the values.
    pub fn choose(&self) -> (ParquetType, Option<String>) {
        let text = if self.is_binary { ParquetType::Binary } else { ParquetType::Text };
        if let Some(fixed) = self.fixed {
            return (if fixed == ParquetType::Text { text } else { fixed }, None);
        }
        let Some((kind, first)) = &self.first else { return (self.if_empty, None) };
        if let Some(other) = &self.other {
            let why = format!(
                "is written as text, because {first} and {other} have different types: TRY_CAST chooses one"
            );
            return (text, Some(why));
        }
        let kind = match (*kind, &self.fine) {
            (ParquetType::Text, _) => text,
            (ParquetType::Integer, _) if !self.exceeds_64_bits => ParquetType::Integer,
            (ParquetType::Integer, _) if self.whole_digits + self.scale <= DIGITS_MAX => {
                ParquetType::Decimal { precision: DIGITS_MAX, scale: self.scale }
            }
            (ParquetType::Integer, None) => {
                let why = "is written as doubles, because a decimal has only 38 digits: round() shortens fractions";
                return (ParquetType::Double, Some(why.to_owned()));
            }
            (ParquetType::Time { is_utc, .. }, Some(_)) if !self.exceeds_64_bits => {
                ParquetType::Time { is_utc, has_nanos: true }
            }
            (_, Some(fine)) => {
                let why = format!(
                    "is written as text, because no type holds {fine} and its other values exactly: use round() or date_trunc()"
                );
                return (text, Some(why));
            }
            (kind, None) => kind,
        };
        (kind, None)
    }
}
