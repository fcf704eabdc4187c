//! Reads values, as PostgreSQL's input and receive functions do.

use crate::bytes::{self, checked_json, checked_text};
use crate::datum::Datum;
use crate::error::{PgError, SqlState};
use crate::fault::{Fault, Result, excerpt};
use crate::float::Float;
use crate::format::{WireFormat, whole};
use crate::interval::Interval;
use crate::types::{Scalar, Type};
use crate::zone::Zone;
use crate::{array, jsonb, numeric, time};
use isotherm_plan::value::Value;
use std::num::{IntErrorKind, ParseIntError};

/// Most elements of an array. An element of two bytes takes 48 in memory, so the size of a message is no useful bound.
const ELEMENTS_MAX: usize = 100_000;

/// Reads a value that is not null. A `timestamptz` without an offset is a time in `zone`.
pub fn decode(kind: Type, format: WireFormat, bytes: &[u8], zone: &Zone) -> Result<Datum, PgError> {
    let element = Type { is_array: false, ..kind };
    let one = |bytes: &[u8]| {
        let value = match format {
            WireFormat::Text => checked_text(bytes).and_then(|text| parse(element, text, zone)),
            WireFormat::Binary => receive(element, bytes),
        };
        value.map_err(|fault| refusal(fault, element, format, bytes))
    };
    if !kind.is_array {
        return one(bytes).map(Datum::Scalar);
    }
    let (mut all, mut cause) = (Vec::new(), None);
    let mut read = |bytes: Option<&[u8]>| {
        let value = match all.len() {
            ELEMENTS_MAX => Err(SqlState::PROGRAM_LIMIT_EXCEEDED.error(format!(
                "an array can have at most {ELEMENTS_MAX} elements: divide it among several statements"
            ))),
            _ => bytes.map_or(Ok(Value::Null), one),
        };
        value.map(|value| all.push(value)).map_err(|error| {
            cause = Some(error);
            Fault::Syntax
        })
    };
    let outcome = match format {
        WireFormat::Text => array::parse(bytes, &mut read),
        WireFormat::Binary => array::receive(element.oid(), bytes, &mut read),
    };
    outcome.map_err(|fault| cause.unwrap_or_else(|| refusal(fault, kind, format, bytes)))?;
    all.shrink_to_fit();
    Ok(Datum::Array(all))
}

fn integer(number: impl Into<i64>) -> Value {
    Value::Number(number.into().into())
}

fn written(write: impl FnOnce(&mut Vec<u8>)) -> Value {
    let mut text = Vec::new();
    write(&mut text);
    Value::text(text)
}

fn parse(kind: Type, text: &str, zone: &Zone) -> Result<Value> {
    let (trimmed, bytes) = (text.trim_ascii(), text.as_bytes());
    let fault = |error: ParseIntError| match error.kind() {
        IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => Fault::Range,
        _ => Fault::Syntax,
    };
    Ok(match kind.scalar {
        Scalar::Bool => Value::Bool(parse_bool(trimmed)?),
        Scalar::Int2 => integer(trimmed.parse::<i16>().map_err(fault)?),
        Scalar::Int4 => integer(trimmed.parse::<i32>().map_err(fault)?),
        Scalar::Int8 => integer(trimmed.parse::<i64>().map_err(fault)?),
        Scalar::Oid if trimmed.starts_with('-') => {
            integer(trimmed.parse::<i32>().map_err(fault)? as u32)
        }
        Scalar::Oid => integer(trimmed.parse::<u32>().map_err(fault)?),
        Scalar::Float4 => Value::Number(Float::Single.rounded(&numeric::parse(trimmed)?)?),
        Scalar::Float8 => Value::Number(Float::Double.rounded(&numeric::parse(trimmed)?)?),
        Scalar::Numeric => Value::Number(numeric::fitted(numeric::parse(trimmed)?, kind)?),
        Scalar::Date | Scalar::Timestamp | Scalar::TimestampTz => {
            Value::Time(time::parse(kind.scalar, trimmed, zone)?)
        }
        Scalar::Interval => Interval::parse(trimmed.as_bytes())?.value(),
        Scalar::Bytea => Value::text(bytes::parse_bytea(bytes)?),
        Scalar::Char => receive(kind, &[bytes::parse_char(bytes)])?,
        Scalar::Uuid => receive(kind, &bytes::parse_uuid(bytes)?)?,
        Scalar::Jsonb => Value::text(jsonb::normalized(bytes)?),
        Scalar::Json | Scalar::Name | Scalar::Text | Scalar::Bpchar | Scalar::Varchar => {
            receive(kind, bytes)?
        }
    })
}

/// Accepts any prefix of a word such as `true` or `off`, unless it is ambiguous.
fn parse_bool(text: &str) -> Result<bool> {
    let fits =
        |word: &str| word.get(..text.len()).is_some_and(|start| start.eq_ignore_ascii_case(text));
    let is_true = ["true", "yes", "on", "1"].into_iter().any(fits);
    let is_false = ["false", "no", "off", "0"].into_iter().any(fits);
    if is_true == is_false { Err(Fault::Syntax) } else { Ok(is_true) }
}

fn receive(kind: Type, bytes: &[u8]) -> Result<Value> {
    Ok(match kind.scalar {
        Scalar::Bool => Value::Bool(whole(bytes)? != [0]),
        Scalar::Int2 => integer(i16::from_be_bytes(whole(bytes)?)),
        Scalar::Int4 => integer(i32::from_be_bytes(whole(bytes)?)),
        Scalar::Int8 => integer(i64::from_be_bytes(whole(bytes)?)),
        Scalar::Oid => integer(u32::from_be_bytes(whole(bytes)?)),
        Scalar::Float4 => Value::Number(Float::Single.receive(bytes)?),
        Scalar::Float8 => Value::Number(Float::Double.receive(bytes)?),
        Scalar::Numeric => Value::Number(numeric::fitted(numeric::receive(bytes)?, kind)?),
        Scalar::Date | Scalar::Timestamp | Scalar::TimestampTz => {
            Value::Time(time::receive(kind.scalar, bytes)?)
        }
        Scalar::Interval => Interval::receive(bytes)?.value(),
        Scalar::Bytea => Value::text(bytes),
        Scalar::Char => whole(bytes).map(|[byte]| written(|out| bytes::write_char(byte, out)))?,
        Scalar::Uuid => whole(bytes).map(|uuid| written(|out| bytes::write_uuid(uuid, out)))?,
        Scalar::Json => Value::text(checked_json(bytes)?),
        Scalar::Jsonb => {
            let text = bytes.strip_prefix(&[jsonb::VERSION]).ok_or(Fault::Syntax)?;
            Value::text(jsonb::normalized(text)?)
        }
        // A name is not cut to 63 bytes, because prefixes and fields can be longer.
        Scalar::Name | Scalar::Text | Scalar::Bpchar | Scalar::Varchar => {
            Value::text(checked_text(bytes)?)
        }
    })
}

fn refusal(fault: Fault, kind: Type, format: WireFormat, bytes: &[u8]) -> PgError {
    let shown =
        if format == WireFormat::Text { excerpt(bytes) } else { "in binary format".to_owned() };
    let is_time = matches!(kind.scalar, Scalar::Date | Scalar::Timestamp | Scalar::TimestampTz);
    let syntax = |state: SqlState, advice: &str| {
        state.error(format!("invalid input syntax for type {kind}: {shown}{advice}"))
    };
    match fault {
        Fault::Syntax if format == WireFormat::Binary => SqlState::INVALID_BINARY_REPRESENTATION
            .error(format!("incorrect binary data format for type {kind}: declare the type that is sent, or send text")),
        Fault::Syntax if kind.is_array => syntax(SqlState::INVALID_TEXT_REPRESENTATION, ": write it like '{1,2}'"),
        Fault::Syntax if is_time => syntax(SqlState::INVALID_DATETIME_FORMAT, ": write it like '2026-01-31' or '2026-01-31 14:30:00+01', or use now()"),
        Fault::Syntax if kind.scalar == Scalar::Interval => syntax(SqlState::INVALID_DATETIME_FORMAT, ": write it like '1 month 2 days 03:00'"),
        Fault::Syntax => syntax(SqlState::INVALID_TEXT_REPRESENTATION, ""),
        Fault::Range if is_time => SqlState::DATETIME_FIELD_OVERFLOW
            .error(format!("date/time value {shown} is out of range: it must exist, and lie in the years 1 to 9999")),
        Fault::Range => SqlState::NUMERIC_VALUE_OUT_OF_RANGE.error(format!("value {shown} is out of range for type {kind}")),
        Fault::Encoding => SqlState::CHARACTER_NOT_IN_REPERTOIRE
            .error("text must be UTF-8 without zero bytes: send other bytes as bytea"),
        Fault::NotFinite => SqlState::FEATURE_NOT_SUPPORTED
            .error(format!("NaN and infinity are not supported for type {kind}: use NULL or a finite value")),
        Fault::Shape => SqlState::FEATURE_NOT_SUPPORTED
            .error("an array must have one dimension and no bounds of its own: write it like '{1,2}'"),
    }
}
