//! `greatest` and `least`.

use crate::value::{TextKind, Time, Value};
use serde::{Deserialize, Serialize};

/// How arguments are compared if all of them are text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Texts {
    /// By their bytes.
    Bytes,
    /// The same, with a diagnostic where a reader may expect another result.
    Checked,
    /// As the numbers or the times that all of them spell, or else like `Checked`.
    Typed,
}

/// The greatest or the least of the arguments that are not null. Text takes the type of the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct Extreme {
    pub is_least: bool,
    pub texts: Texts,
}

/// The argument whose type the others take.
pub(super) fn model(arguments: &[Value]) -> Option<&Value> {
    let typed = arguments.iter().find(|value| matches!(value, Value::Number(_) | Value::Time(_)));
    typed.or_else(|| arguments.iter().find(|value| matches!(value, Value::Bool(_))))
}

impl Extreme {
    fn best<T: Ord>(self, all: impl Iterator<Item = Option<T>>) -> Option<T> {
        all.reduce(|a, b| Some(if self.is_least { a?.min(b?) } else { a?.max(b?) }))?
    }

    pub(super) fn apply(self, arguments: &[Value]) -> Value {
        // Otherwise `greatest(used - 100, 0)` would bill a damaged amount as 0, without an error.
        if arguments.contains(&Value::Invalid) {
            return Value::Invalid;
        }
        let present = || arguments.iter().filter(|value| !value.is_null());
        let as_numbers = || self.best(present().map(Value::to_number_or_bit)).map(Value::Number);
        let as_times = || {
            let best = self.best(present().map(Value::to_time))?;
            let is_date = best.is_date() && present().filter_map(Value::to_time).all(Time::is_date);
            Some(Value::Time(if is_date { best } else { best.instant() }))
        };
        let as_bytes = || Some(self.best(present().map(Some)).cloned().unwrap_or(Value::Null));
        let is_amount = |value: &Value| match value {
            Value::Text(text) => matches!(TextKind::of(text), TextKind::Number(_)),
            _ => false,
        };
        let best = match model(arguments) {
            Some(Value::Number(_)) => as_numbers(),
            Some(Value::Time(_)) => as_times(),
            Some(_) => self.best(present().map(Value::to_bool)).map(Value::Bool),
            None if self.texts != Texts::Typed => as_bytes(),
            None if present().all(is_amount) => as_numbers().or_else(as_bytes),
            None => as_times().or_else(as_bytes),
        };
        best.unwrap_or(Value::Invalid)
    }
}
