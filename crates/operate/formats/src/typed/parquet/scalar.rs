//! What the stored integers and bytes of a column mean.

use crate::json_object::compact;
use crate::typed::value::{DAY_NS, TypedValue, clock};
use isotherm_types::limits::VALUE_BYTES_MAX;
use num_bigint::BigInt;
use parquet::basic::{ConvertedType as Old, LogicalType, TimeUnit};
use parquet::data_type::Int96;
use parquet::schema::types::ColumnDescriptor;
use serde::de::IgnoredAny;

const JULIAN_DAY_OF_1970: i128 = 2_440_588;
const DECIMAL_BYTES_MAX: usize = 128;
const SCALE_MAX: usize = 300;
const LONG_DECIMAL: TypedValue =
    TypedValue::Bad("has a decimal of more than 300 digits: save it as text");

fn unit_ns(unit: &TimeUnit) -> i128 {
    match unit {
        TimeUnit::MILLIS => 1_000_000,
        TimeUnit::MICROS => 1_000,
        TimeUnit::NANOS => 1,
    }
}

/// An integer that is stored in this many bits.
pub fn integer(column: &ColumnDescriptor, number: i128, bits: u32) -> TypedValue {
    match (column.logical_type_ref(), column.converted_type()) {
        // DuckDB and PostgreSQL have such times.
        (Some(LogicalType::Timestamp(_)), _) | (_, Old::DATE)
            if number.abs() >= (1 << (bits - 1)) - 1 =>
        {
            let text = if number < 0 { "-infinity" } else { "infinity" };
            TypedValue::Text(text.to_owned())
        }
        (Some(LogicalType::Timestamp(of)), _) => {
            TypedValue::time(number * unit_ns(&of.unit), of.is_adjusted_to_u_t_c)
        }
        (Some(LogicalType::Time(of)), _) => TypedValue::Text(clock(number * unit_ns(&of.unit))),
        (_, Old::TIMESTAMP_MILLIS) => TypedValue::time(number * 1_000_000, true),
        (_, Old::TIMESTAMP_MICROS) => TypedValue::time(number * 1_000, true),
        (_, Old::TIME_MILLIS) => TypedValue::Text(clock(number * 1_000_000)),
        (_, Old::TIME_MICROS) => TypedValue::Text(clock(number * 1_000)),
        (_, Old::DATE) => TypedValue::date(number),
        (_, Old::DECIMAL) => decimal(column, &number.to_string()),
        (_, Old::UINT_32 | Old::UINT_64) => {
            TypedValue::Number(number.rem_euclid(1 << bits).to_string())
        }
        _ => TypedValue::Number(number.to_string()),
    }
}

pub fn int96(time: &Int96) -> TypedValue {
    let part = |at: usize| i128::from(time.data()[at]);
    // Some writers give a time before 1970 a negative part of the day.
    let of_day = i128::from(((part(1) << 32) | part(0)) as i64);
    TypedValue::time((part(2) - JULIAN_DAY_OF_1970) * DAY_NS + of_day, false)
}

pub fn bytes(column: &ColumnDescriptor, bytes: &[u8]) -> TypedValue {
    match (column.logical_type_ref(), column.converted_type(), bytes.len()) {
        // The JSON of a hash can be longer than any value.
        (.., length) if length > 2 * VALUE_BYTES_MAX => TypedValue::TOO_LARGE,
        (Some(LogicalType::Uuid), _, 16) => TypedValue::Text(
            [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&bytes[part])).join("-"),
        ),
        (Some(LogicalType::Float16), _, 2) => half(u16::from_le_bytes([bytes[0], bytes[1]])),
        (_, Old::DECIMAL, ..=DECIMAL_BYTES_MAX) => {
            decimal(column, &BigInt::from_signed_bytes_be(bytes).to_string())
        }
        (_, Old::DECIMAL, _) => LONG_DECIMAL,
        (_, Old::INTERVAL, 12) => {
            let [months, days, ms] =
                [0, 1, 2].map(|at| u32::from_le_bytes(bytes.as_chunks().0[at]));
            TypedValue::Json(format!(r#"{{"months":{months},"days":{days},"milliseconds":{ms}}}"#))
        }
        (_, kind @ (Old::UTF8 | Old::ENUM | Old::JSON), _) => match std::str::from_utf8(bytes) {
            Ok(text) if kind == Old::JSON && serde_json::from_str::<IgnoredAny>(text).is_ok() => {
                TypedValue::Json(String::from_utf8_lossy(&compact(text)).into_owned())
            }
            Ok(text) => TypedValue::Text(text.to_owned()),
            Err(_) => TypedValue::Bad("has text that is not UTF-8: save it as binary data"),
        },
        _ => TypedValue::Binary(bytes.to_vec()),
    }
}

fn decimal(column: &ColumnDescriptor, unscaled: &str) -> TypedValue {
    let scale @ ..=SCALE_MAX = column.type_scale().max(0) as usize else { return LONG_DECIMAL };
    let (sign, digits) = unscaled.split_at(usize::from(unscaled.starts_with('-')));
    let mut text = format!("{sign}{digits:0>width$}", width = scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    TypedValue::Number(text)
}

fn half(bits: u16) -> TypedValue {
    let size = match ((bits >> 10) & 31, bits & 1023) {
        (31, 0) => f64::INFINITY,
        (31, _) => f64::NAN,
        (0, fraction) => f64::from(fraction) * 2_f64.powi(-24),
        (exponent, fraction) => f64::from(1024 + fraction) * 2_f64.powi(i32::from(exponent) - 25),
    };
    TypedValue::float(if bits >> 15 == 1 { -size } else { size })
}
