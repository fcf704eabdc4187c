//! Formats of values.

use crate::error::excerpt;
use crate::number::{Number, PLACES};
use crate::{AggregateError, JsonPath, Result};
use isotherm_plan::value::Exact;
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

/// How a value becomes a number.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ValueSource {
    /// Decimal text: a sign, digits with or without a decimal point, and an optional exponent.
    #[default]
    Text,
    /// A 64-bit integer as decimal text.
    I64,
    /// A 64-bit integer in 8 bytes, little-endian.
    I64Le,
    /// A 64-bit integer in 8 bytes, big-endian.
    I64Be,
    /// A double as text: `1.5`, `2e10`, `inf`. A number beyond the largest double is invalid.
    F64,
    /// A double in 8 bytes, little-endian.
    F64Le,
    /// A double in 8 bytes, big-endian.
    F64Be,
    /// A number inside a JSON value, as a decimal.
    Json(JsonPath, String),
    /// A number inside a JSON value, as a double.
    JsonF64(JsonPath, String),
}

impl ValueSource {
    /// Whether its numbers are doubles.
    pub fn is_float(&self) -> bool {
        matches!(self, Self::F64 | Self::F64Le | Self::F64Be | Self::JsonF64(..))
    }

    /// The JSON path of the number, if values are JSON.
    pub(crate) fn path(&self) -> Option<&JsonPath> {
        match self {
            Self::Json(path, _) | Self::JsonF64(path, _) => Some(path),
            _ => None,
        }
    }

    /// The number that a part of a value represents. A JSON string is converted, as in SQL. NaN is not a number
    /// here, because it has no place in any order or sum.
    #[inline]
    pub(crate) fn number(&self, part: &[u8]) -> Option<Number> {
        let integer = |bytes: [u8; 8], le: bool| {
            let value = if le { i64::from_le_bytes(bytes) } else { i64::from_be_bytes(bytes) };
            Number::Decimal(value.into())
        };
        let text = |part| std::str::from_utf8(part).ok();
        let float = |value: f64| (!value.is_nan()).then_some(Number::Float(value));
        match self {
            Self::Text => Number::decimal(part),
            Self::I64 => text(part)?.parse().ok().map(|v: i64| Number::Decimal(v.into())),
            Self::I64Le => part.try_into().ok().map(|bytes| integer(bytes, true)),
            Self::I64Be => part.try_into().ok().map(|bytes| integer(bytes, false)),
            Self::F64 => parse_double(part).and_then(float),
            Self::F64Le => part.try_into().ok().map(f64::from_le_bytes).and_then(float),
            Self::F64Be => part.try_into().ok().map(f64::from_be_bytes).and_then(float),
            Self::Json(..) => Number::decimal(&json_text(part)),
            Self::JsonF64(..) => {
                parse_double(&json_text(part)).filter(|value| value.is_finite()).and_then(float)
            }
        }
    }

    /// The same for the text of `units / 10^places`. `None`: that text must be read.
    #[inline]
    pub(crate) fn number_of_units(&self, (units, places): (i64, u32)) -> Option<Number> {
        let decimal = Exact::new(units.into(), places);
        match (self, places) {
            _ if places > PLACES => None,
            (Self::Text | Self::Json(..), _) | (Self::I64, 0) => Some(Number::Decimal(decimal)),
            (Self::F64 | Self::JsonF64(..), _) => Some(Number::Float(decimal.to_f64())),
            _ => None,
        }
    }

    /// What a value has to be, for an error message.
    pub(crate) fn wanted(&self, number: Option<&Number>) -> &'static str {
        match self {
            _ if number.is_some() => "within the range of numbers",
            Self::I64 => "a whole number of 64 bits",
            _ if self.is_binary() => "a number of 8 bytes",
            _ => "a number",
        }
    }

    /// Whether its numbers are 8 bytes, and not text.
    pub(crate) fn is_binary(&self) -> bool {
        matches!(self, Self::I64Le | Self::I64Be | Self::F64Le | Self::F64Be)
    }

    /// The number that a part of a value is compared as. This includes numbers that cannot be summed, so that
    /// a condition can leave out their rows.
    pub(crate) fn compared(&self, part: &[u8]) -> Option<Number> {
        let number = self.number(part);
        match self {
            Self::I64 | Self::F64 | Self::JsonF64(..) => number.or_else(|| Number::decimal(part)),
            _ => number,
        }
    }

    /// The part as text: the content of a JSON string, everything else unchanged.
    pub(crate) fn text<'a>(&self, part: &'a [u8]) -> Cow<'a, [u8]> {
        match self {
            Self::Json(..) | Self::JsonF64(..) => json_text(part),
            _ => Cow::Borrowed(part),
        }
    }
}

/// Parses a double. Digits beyond the largest double are rejected instead of becoming infinity, which has its
/// own name.
fn parse_double(text: &[u8]) -> Option<f64> {
    let value: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (value.is_finite() || !text.iter().any(u8::is_ascii_digit)).then_some(value)
}

/// The content of a JSON string; any other text is returned unchanged.
#[inline]
pub(crate) fn json_text(part: &[u8]) -> Cow<'_, [u8]> {
    let [b'"', content @ .., b'"'] = part else { return Cow::Borrowed(part) };
    match std::str::from_utf8(part).map(crate::json_path::unquoted) {
        Ok(Cow::Owned(text)) => Cow::Owned(text.into_bytes()),
        Ok(Cow::Borrowed(text)) => Cow::Borrowed(text.as_bytes()),
        Err(_) => Cow::Borrowed(content),
    }
}

impl FromStr for ValueSource {
    type Err = AggregateError;

    fn from_str(text: &str) -> Result<Self> {
        if let Some(path) = text.strip_prefix("json:") {
            return Ok(Self::Json(JsonPath::parse(path)?, path.to_owned()));
        }
        if let Some(path) = text.strip_prefix("json-f64:") {
            return Ok(Self::JsonF64(JsonPath::parse(path)?, path.to_owned()));
        }
        Ok(match text {
            "text" => Self::Text,
            "i64" => Self::I64,
            "i64le" => Self::I64Le,
            "i64be" => Self::I64Be,
            "f64" => Self::F64,
            "f64le" => Self::F64Le,
            "f64be" => Self::F64Be,
            _ => {
                let text = excerpt(text);
                return Err(AggregateError::query(format!(
                    "{text:?} is no kind of value: use text, i64, f64 (numbers as text), i64le, \
                     i64be, f64le, f64be (8 bytes), json:PATH, json-f64:PATH or field:NAME"
                )));
            }
        })
    }
}

impl fmt::Display for ValueSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Text => "text",
            Self::I64 => "i64",
            Self::I64Le => "i64le",
            Self::I64Be => "i64be",
            Self::F64 => "f64",
            Self::F64Le => "f64le",
            Self::F64Be => "f64be",
            Self::Json(_, path) => return write!(f, "json:{path}"),
            Self::JsonF64(_, path) => return write!(f, "json-f64:{path}"),
        })
    }
}
