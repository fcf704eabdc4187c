//! Conversions between Rust's values and those of rows.

use isotherm_pgtypes::Datum;
use isotherm_plan::value::{Exact, Value};
use std::cmp::Ordering;

/// A Rust value that can become a cell of a row.
pub(crate) trait IntoDatum {
    fn cell(self) -> Datum;
}

macro_rules! cells {
    ($($($from:ty),+ => $convert:expr;)+) => {
        $($(impl IntoDatum for $from {
            fn cell(self) -> Datum {
                let convert: fn(Self) -> Value = $convert;
                Datum::Scalar(convert(self))
            }
        })+)+
    };
}

cells! {
    bool => Value::Bool;
    i16, i32, u16, u32 => |number| Value::Number(i64::from(number).into());
    i64 => |number| Value::Number(number.into());
    usize => |number| Value::from(number as u64);
    Exact => Value::Number;
    &str, &String, String => Value::text;
    &Value => Value::clone;
}

impl<T: IntoDatum> IntoDatum for Option<T> {
    fn cell(self) -> Datum {
        self.map_or(Datum::NULL, T::cell)
    }
}

/// Reads a value whose type the binder has checked.
pub(crate) trait ReadDatum {
    /// The scalar value; null for an array.
    fn value(&self) -> &Value;
    /// The items of an array; none for a null.
    fn items(&self) -> &[Value];
    fn is_null(&self) -> bool;

    fn text(&self) -> &str {
        match self.value() {
            Value::Text(text) => str::from_utf8(text).unwrap_or_default(),
            _ => "",
        }
    }

    fn integer(&self) -> Option<i64> {
        match self.value() {
            Value::Number(number) => number.to_i64(),
            _ => None,
        }
    }

    /// The OID, or 0 if the value is none. No object has the OID 0.
    fn oid(&self) -> u32 {
        self.integer().and_then(|oid| oid.try_into().ok()).unwrap_or(0)
    }

    fn truth(&self) -> Option<bool> {
        match self.value() {
            Value::Bool(truth) => Some(*truth),
            _ => None,
        }
    }
}

impl ReadDatum for Datum {
    fn value(&self) -> &Value {
        if let Self::Scalar(value) = self { value } else { &Value::Null }
    }

    fn items(&self) -> &[Value] {
        if let Self::Array(items) = self { items } else { &[] }
    }

    fn is_null(&self) -> bool {
        matches!(self, Self::Scalar(Value::Null))
    }
}

/// Orders two values of one type that are not null.
pub(crate) fn compare(a: &Datum, b: &Datum) -> Ordering {
    a.value().cmp(b.value()).then_with(|| a.items().cmp(b.items()))
}
