//! Writes values, as PostgreSQL's output and send functions do.

use crate::bytes::{self, checked_json, checked_text};
use crate::datum::Datum;
use crate::error::{PgError, SqlState};
use crate::fault::{Fault, Result, excerpt};
use crate::float::Float;
use crate::format::WireFormat::{self, Binary, Text};
use crate::interval::Interval;
use crate::numeric::with_digits;
use crate::types::{Scalar, Type};
use crate::zone::Zone;
use crate::{array, jsonb, time};
use isotherm_plan::value::Value;

/// A borrowed [`Datum`].
#[derive(Clone, Copy)]
pub(crate) enum DatumRef<'a> {
    Scalar(&'a Value),
    Array(&'a [Value]),
}

impl<'a> From<&'a Datum> for DatumRef<'a> {
    fn from(datum: &'a Datum) -> Self {
        match datum {
            Datum::Scalar(value) => Self::Scalar(value),
            Datum::Array(all) => Self::Array(all),
        }
    }
}

/// Appends a value that is not null, or nothing if it does not fit the type. Text is converted as in a comparison.
pub fn encode(
    kind: Type,
    format: WireFormat,
    datum: &Datum,
    zone: &Zone,
    out: &mut Vec<u8>,
) -> Result<(), PgError> {
    let (start, cell) = (out.len(), DatumRef::from(datum));
    cell.write(kind, format, zone, out).map_err(|fault| {
        out.truncate(start);
        cell.refusal(fault, kind, None)
    })
}

impl DatumRef<'_> {
    pub fn write(
        self,
        kind: Type,
        format: WireFormat,
        zone: &Zone,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let one = |value: &Value, out: &mut Vec<u8>| write_value(kind, format, value, zone, out);
        match (self, kind.is_array, format) {
            (Self::Scalar(value), false, _) => one(value, out),
            (Self::Array(all), true, Text) => array::write(all, &one, out),
            (Self::Array(all), true, Binary) => {
                array::send(Type::from(kind.scalar).oid(), all, &one, out)
            }
            _ => Err(Fault::Syntax),
        }
    }

    #[cold]
    pub fn refusal(self, fault: Fault, kind: Type, column: Option<&str>) -> PgError {
        let name = column.map(|name| format!("\"{}\"", name.replace('"', "\"\"")));
        let place = name.as_ref().map(|name| format!(" in column {name}")).unwrap_or_default();
        let name = name.as_deref().unwrap_or("...");
        let Self::Scalar(value) = self else {
            return SqlState::DATATYPE_MISMATCH
                .error(format!("an array{place} does not fit the type {kind}"));
        };
        let Some(text) = value.to_text() else {
            return SqlState::DATA_EXCEPTION.error(format!(
                "a value{place} could not be computed: use TRY_CAST for a cast that can fail, and NULLIF for a divisor that can be 0"
            ));
        };
        let (state, wider) = match fault {
            Fault::Encoding => {
                return SqlState::CHARACTER_NOT_IN_REPERTOIRE.error(format!(
                    "a text{place} is not UTF-8 or has a zero byte: write CAST({name} AS bytea)"
                ));
            }
            Fault::Range if kind.scalar == Scalar::Date => {
                (SqlState::DATETIME_FIELD_OVERFLOW, "timestamptz")
            }
            Fault::Range => (SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "numeric"),
            _ => (SqlState::INVALID_TEXT_REPRESENTATION, "text"),
        };
        let mut advice = format!("write CAST({name} AS {wider})");
        if fault == Fault::Syntax {
            advice += &format!(", or TRY_CAST({name} AS {kind}) for a null in its place");
        }
        state.error(format!(
            "the value {}{place} does not fit the type {kind}: {advice}",
            excerpt(&text)
        ))
    }
}

fn write_value(
    kind: Type,
    format: WireFormat,
    value: &Value,
    zone: &Zone,
    out: &mut Vec<u8>,
) -> Result<()> {
    let (number, scale) = (|| value.to_number().ok_or(Fault::Syntax), kind.scale.unwrap_or(0));
    let truth = || value.to_bool().ok_or(Fault::Syntax);
    match (kind.scalar, format) {
        (Scalar::Bool, Text) => out.push(if truth()? { b't' } else { b'f' }),
        (Scalar::Bool, Binary) => out.push(truth()?.into()),
        (Scalar::Int2 | Scalar::Int4 | Scalar::Int8 | Scalar::Oid, _) => {
            write_integer(kind.scalar, format, number()?.to_i64().ok_or(Fault::Range)?, out)?;
        }
        (Scalar::Float4, Text) => Float::Single.write(&number()?, out)?,
        (Scalar::Float4, Binary) => Float::Single.send(&number()?, out)?,
        (Scalar::Float8, Text) => Float::Double.write(&number()?, out)?,
        (Scalar::Float8, Binary) => Float::Double.send(&number()?, out)?,
        (Scalar::Numeric, Text) => with_digits(&number()?, |digits| digits.write(scale, out)),
        (Scalar::Numeric, Binary) => with_digits(&number()?, |digits| digits.send(scale, out)),
        (scalar @ (Scalar::Date | Scalar::Timestamp | Scalar::TimestampTz), _) => {
            let time = value.to_time().ok_or(Fault::Syntax)?;
            match format {
                _ if scalar == Scalar::Date && time.micros() % time::DAY != 0 => {
                    return Err(Fault::Range);
                }
                Text => time::write(scalar, time, zone, out),
                Binary => time::send(scalar, time, out),
            }
        }
        (scalar, _) => match value {
            Value::Text(text) => write_text(scalar, format, text, out)?,
            _ => write_text(scalar, format, &value.to_text().ok_or(Fault::Syntax)?, out)?,
        },
    }
    Ok(())
}

fn write_integer(scalar: Scalar, format: WireFormat, number: i64, out: &mut Vec<u8>) -> Result<()> {
    let (fits, size) = match scalar {
        Scalar::Int2 => (i16::try_from(number).is_ok(), 2),
        Scalar::Int4 => (i32::try_from(number).is_ok(), 4),
        Scalar::Int8 => (true, 8),
        _ => (u32::try_from(number).is_ok(), 4),
    };
    match format {
        _ if !fits => return Err(Fault::Range),
        Text => out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes()),
        Binary => out.extend_from_slice(&number.to_be_bytes()[8 - size..]),
    }
    Ok(())
}

fn write_text(scalar: Scalar, format: WireFormat, text: &[u8], out: &mut Vec<u8>) -> Result<()> {
    match (scalar, format) {
        (Scalar::Bytea, Text) => bytes::write_bytea(text, out),
        (Scalar::Bytea, Binary) => out.extend_from_slice(text),
        (Scalar::Char, Text) => bytes::write_char(bytes::parse_char(text), out),
        (Scalar::Char, Binary) => out.push(bytes::parse_char(text)),
        (Scalar::Uuid, Text) => bytes::write_uuid(bytes::parse_uuid(text)?, out),
        (Scalar::Uuid, Binary) => out.extend_from_slice(&bytes::parse_uuid(text)?),
        (Scalar::Interval, Text) => Interval::parse(text)?.write(out),
        (Scalar::Interval, Binary) => Interval::parse(text)?.send(out),
        (Scalar::Jsonb, Binary) => out.extend([jsonb::VERSION].iter().chain(checked_json(text)?)),
        (Scalar::Json | Scalar::Jsonb, _) => out.extend_from_slice(checked_json(text)?),
        _ => out.extend_from_slice(checked_text(text)?.as_bytes()),
    }
    Ok(())
}
