//! Converts the values of a writer to the types of columns, as PostgreSQL's assignment casts do.

use crate::column::{Column, ColumnDefault};
use crate::column_type::{ColumnType, characters, text_of};
use crate::violation::excerpt;
use isotherm_pgtypes::{Datum, ErrorField, PgError, SqlState, WireFormat, Zone, decode};
use isotherm_plan::batch::Cell;
use isotherm_plan::value::{Exact, Rounding, Time, Value};
use serde_json::value::RawValue;

impl Column {
    /// The value that the column stores for `value`. Text is read as a literal without a type is, and a number is rounded.
    /// A time with a clock is taken as it is: only the caller knows whether it is local or an instant.
    pub fn assign(&self, value: &Value, zone: &Zone) -> Result<Value, PgError> {
        assigned(self.kind, value, zone).map_err(|error| self.named_in(error))
    }

    /// The same for a JSON value, with times in UTC. A fraction is not rounded to an integer.
    pub fn assign_json(&self, json: &[u8]) -> Result<Value, PgError> {
        let Ok(json) = serde_json::from_slice::<&RawValue>(json) else {
            let why = format!("{} is not JSON", excerpt(json));
            return Err(self.named_in(SqlState::INVALID_TEXT_REPRESENTATION.error(why)));
        };
        let cell = Cell::Json(json.get().as_bytes());
        let value = match cell.value() {
            Value::Number(number) if self.kind.is_number() && number.to_i64().is_some() => {
                Value::Number(number)
            }
            _ => text_of(cell).map_or(Value::Null, Value::text),
        };
        self.assign(&value, &Zone::default())
    }

    /// What a row gets that leaves the column out. `random` is called only for `gen_random_uuid()`.
    pub fn default_value(
        &self,
        now: Time,
        zone: &Zone,
        random: impl FnOnce() -> u128,
    ) -> Result<Value, PgError> {
        let value = match &self.default {
            None => return Ok(Value::Null),
            Some(ColumnDefault::Constant(value)) => return Ok(value.clone()),
            Some(ColumnDefault::Now) if self.kind == ColumnType::Timestamptz => Value::Time(now),
            Some(ColumnDefault::Now) => {
                let local = Time::of_micros(now.micros() + zone.offset_at(now.micros()));
                local.map_or(Value::Invalid, Value::Time)
            }
            Some(ColumnDefault::RandomUuid) => {
                let (version, variant) = (4_u128 << 76, 2_u128 << 62);
                let bits = (random() & !((15 << 76) | (3 << 62))) | version | variant;
                assigned(ColumnType::Uuid, &Value::text(format!("{bits:032x}")), zone)?
            }
        };
        self.assign(&value, zone)
    }

    fn named_in(&self, mut error: PgError) -> PgError {
        error.message = format!("column {:?}: {}", self.name, error.message);
        error.with(ErrorField::Column, &self.name)
    }
}

fn assigned(kind: ColumnType, value: &Value, zone: &Zone) -> Result<Value, PgError> {
    let mismatch = |found: &str| {
        let (shown, kind) = (excerpt(&value.to_text().unwrap_or_default()), kind.pg_type());
        let why = format!("the value {shown} is {found}, and not of type {kind}: cast it");
        Err(SqlState::DATATYPE_MISMATCH.error(why))
    };
    match value {
        Value::Null => Ok(Value::Null),
        Value::Invalid => Err(SqlState::DATA_EXCEPTION.error(
            "the value could not be computed: look for a failing cast, an overflow or a division by zero",
        )),
        Value::Text(text) => parsed(kind, text, zone),
        _ if kind.is_text() => parsed(kind, &value.to_text().unwrap_or_default(), zone),
        Value::Bool(_) if kind == ColumnType::Boolean => Ok(value.clone()),
        Value::Bool(_) => mismatch("a boolean"),
        Value::Number(number) if kind == ColumnType::Double => {
            parsed(kind, number.to_string().as_bytes(), zone)
        }
        Value::Number(number) if kind.is_number() => rounded(kind, number),
        Value::Number(_) => mismatch("a number"),
        Value::Time(time) => {
            let converted = match kind {
                ColumnType::Date => Time::of_days(time.days()),
                ColumnType::Timestamptz if time.is_date() => {
                    Time::of_micros(time.micros() - zone.offset_of(time.micros()))
                }
                ColumnType::Timestamp | ColumnType::Timestamptz => Time::of_micros(time.micros()),
                _ => return mismatch("a time"),
            };
            converted.map(Value::Time).ok_or_else(|| {
                SqlState::DATETIME_FIELD_OVERFLOW.error(format!("{time} is out of range"))
            })
        }
    }
}

fn rounded(kind: ColumnType, number: &Exact) -> Result<Value, PgError> {
    let places = kind.scale().map(i64::from);
    let near = places.map_or_else(|| number.clone(), |own| number.rounded(own, Rounding::Nearest));
    if kind.has_number(&near) {
        return Ok(Value::Number(near));
    }
    let (shown, kind) = (excerpt(number.to_string().as_bytes()), kind.pg_type());
    let why = format!("value {shown} is out of range for type {kind}");
    Err(SqlState::NUMERIC_VALUE_OUT_OF_RANGE.error(why))
}

fn parsed(kind: ColumnType, text: &[u8], zone: &Zone) -> Result<Value, PgError> {
    let Datum::Scalar(value) = decode(kind.pg_type(), WireFormat::Text, text, zone)? else {
        unreachable!("no column has a type of arrays")
    };
    match (kind, &value) {
        (ColumnType::Varchar(Some(length)), _) if characters(text) > length.into() => {
            // The standard cuts off spaces without an error.
            let end = text.len().saturating_sub(characters(text) - usize::from(length));
            if text[end..].iter().all(|byte| *byte == b' ') {
                return Ok(Value::text(&text[..end]));
            }
            let why = format!("value {} is too long for type {}", excerpt(text), kind.pg_type());
            Err(SqlState::STRING_DATA_RIGHT_TRUNCATION.error(why))
        }
        (ColumnType::Json | ColumnType::Jsonb, Value::Text(json)) => match json.trim_ascii() {
            nested @ [b'{' | b'[', ..] => Ok(Value::Text(json.slice_ref(nested))),
            _ => Err(SqlState::FEATURE_NOT_SUPPORTED.error(format!(
                "the type {kind} holds only objects and arrays: put {} into one, or use NULL",
                excerpt(text)
            ))),
        },
        _ => Ok(value),
    }
}
