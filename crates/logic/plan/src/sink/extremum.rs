//! The state of a minimum or a maximum.

use super::function::Function;
use crate::value::{Exact, Value};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// The best value so far, and the count of the values that were not numbers.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "(Value, u64)", into = "(Value, u64)")]
pub struct Extremum(Form);

#[derive(Clone)]
enum Form {
    /// The units and the scale of the best number, if all values were numbers. So the usual state allocates nothing.
    /// The units are bytes, because the alignment of an `i128` would make every accumulator larger.
    Inline([u8; 16], u32),
    Boxed(Box<(Value, u64)>),
}

/// Whether `value` replaces `best`. A number wins against every other type.
pub(super) fn is_better(function: Function, value: &Value, best: &Value) -> bool {
    match [value, best].map(|value| matches!(value, Value::Number(_))) {
        [is_number, other] if is_number != other => is_number,
        _ if function.is_min() => value < best,
        _ => value > best,
    }
}

/// Orders two numbers of different scales. It is not inlined, so that the loops over rows stay short.
#[inline(never)]
fn compare(units: i128, scale: u32, other: i128, other_scale: u32) -> Ordering {
    Exact::new(units, scale).cmp(&Exact::new(other, other_scale))
}

fn small_number(value: &Value) -> Option<(i128, u32)> {
    if let Value::Number(number) = value { number.small() } else { None }
}

impl Extremum {
    /// The state after the number `units / 10^scale`.
    #[inline]
    pub(super) fn of_units(units: i128, scale: u32) -> Self {
        Self(Form::Inline(units.to_ne_bytes(), scale))
    }

    /// The units and the scale of the best number, if the state has nothing else.
    #[inline]
    pub(super) fn small(&self) -> Option<(i128, u32)> {
        match self.0 {
            Form::Inline(units, scale) => Some((i128::from_ne_bytes(units), scale)),
            Form::Boxed(_) => None,
        }
    }

    /// The best value.
    #[inline]
    pub(super) fn value(&self) -> Value {
        match &self.0 {
            Form::Inline(units, scale) => {
                Value::Number(Exact::new(i128::from_ne_bytes(*units), *scale))
            }
            Form::Boxed(own) => own.0.clone(),
        }
    }

    /// The best value, if it is a number.
    #[inline]
    pub fn number(&self) -> Option<Exact> {
        match &self.0 {
            Form::Inline(units, scale) => Some(Exact::new(i128::from_ne_bytes(*units), *scale)),
            Form::Boxed(own) if let Value::Number(number) = &own.0 => Some(number.clone()),
            Form::Boxed(_) => None,
        }
    }

    /// The count of the values that were not numbers.
    pub(super) fn others(&self) -> u64 {
        if let Form::Boxed(own) = &self.0 { own.1 } else { 0 }
    }

    /// Adds `units / 10^scale` if the state is inline; returns whether it did.
    #[inline(always)]
    pub(super) fn try_add(&mut self, is_min: bool, units: i128, scale: u32) -> bool {
        let Form::Inline(best, places) = &mut self.0 else { return false };
        let own = i128::from_ne_bytes(*best);
        let is_better = if *places == scale {
            if is_min { units < own } else { units > own }
        } else {
            let order = compare(units, scale, own, *places);
            if is_min { order.is_lt() } else { order.is_gt() }
        };
        if is_better {
            (*best, *places) = (units.to_ne_bytes(), scale);
        }
        true
    }

    /// Adds some values, of which `value` is the best, and `others` were not numbers.
    pub(super) fn add(&mut self, function: Function, value: &Value, others: u64) {
        let small = small_number(value).filter(|_| others == 0);
        if small.is_some_and(|(units, scale)| self.try_add(function.is_min(), units, scale)) {
            return;
        }
        let Form::Boxed(own) = &mut self.0 else {
            let own = self.value();
            let best = if is_better(function, value, &own) { value.clone() } else { own };
            *self = (best, others).into();
            return;
        };
        own.1 += others;
        if is_better(function, value, &own.0) {
            match small.filter(|_| own.1 == 0) {
                Some((units, scale)) => *self = Self::of_units(units, scale),
                None => own.0 = value.clone(),
            }
        }
    }

    /// Its memory on the heap, in bytes.
    #[inline]
    pub(super) fn heap_bytes(&self) -> usize {
        let Form::Boxed(own) = &self.0 else { return 0 };
        match &own.0 {
            Value::Number(best) => size_of_val(&**own) + best.kept_bytes(),
            best => size_of_val(&**own) + best.heap_bytes(),
        }
    }
}

impl From<(Value, u64)> for Extremum {
    fn from((value, others): (Value, u64)) -> Self {
        match small_number(&value).filter(|_| others == 0) {
            Some((units, scale)) => Self::of_units(units, scale),
            None => Self(Form::Boxed(Box::new((value, others)))),
        }
    }
}

impl From<Extremum> for (Value, u64) {
    fn from(extremum: Extremum) -> Self {
        match extremum.0 {
            Form::Boxed(own) => *own,
            Form::Inline(..) => (extremum.value(), 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn value() -> impl Strategy<Value = Value> {
        let number = |text: String| Value::Number(Exact::parse(text.as_bytes()).expect("a number"));
        prop_oneof![
            4 => "-?[0-9]{1,2}(\\.[0-9]{1,2})?".prop_map(number),
            1 => "-?[1-9]e-?[1-9][0-9]".prop_map(number),
            1 => "[a-c]".prop_map(Value::text),
        ]
    }

    proptest! {
        #[test]
        fn best_value_is_kept_and_only_a_usual_number_is_inline(
            values in prop::collection::vec(value(), 1..8),
            function in prop::sample::select(&[Function::Min, Function::Max][..]),
        ) {
            let is_number = |value: &Value| matches!(value, Value::Number(_));
            let others = |value: &Value| u64::from(!is_number(value));
            let mut state = Extremum::from((values[0].clone(), others(&values[0])));
            values[1..].iter().for_each(|value| state.add(function, value, others(value)));
            let has_numbers = values.iter().any(is_number);
            let candidates = values.iter().filter(|value| is_number(value) == has_numbers);
            let best = if function.is_min() { candidates.min() } else { candidates.max() };
            let expected = (best.expect("there are values").clone(), values.iter().map(others).sum());
            let is_usual = expected.1 == 0 && small_number(&state.value()).is_some();
            prop_assert_eq!(state.heap_bytes() == 0, is_usual);
            prop_assert_eq!(<(Value, u64)>::from(state), expected);
        }
    }
}
