//! Which values of a variable a total admits.

use isotherm_plan::VariableKind;
use isotherm_plan::value::{Rounding, Time, Value};
use isotherm_types::fault;
use serde::{Deserialize, Serialize};

/// A step is the distance that a bound moves in this time, or between two queries if they are further apart.
const STEP_MS: u64 = 2000;
/// Steps that a new margin reaches ahead, which lasts for an hour or more.
const STEPS_AHEAD: u64 = 2048;
/// Steps that a margin reaches back, because the queries of several viewers arrive out of order.
const STEPS_BEHIND: u64 = 4;
/// A bound that is at most this number of steps behind a margin is taken for an earlier query of the same panel.
const STEPS_SUCCEEDED: u64 = 64;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum ValidValues {
    /// Only this value.
    Fixed(Value),
    /// Any bound within the margin. The rows that lie there are residual.
    Sliding(Margin),
    /// Any value of a parameter, because it is a key of the groups.
    Grouped,
}

/// An interval of positions of a bound, in microseconds or whole numbers.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Margin {
    low: i64,
    high: i64,
    step: u64,
}

/// The floor and the ceiling of a bound, which are equal unless it has decimal places.
fn positions(bound: &Value) -> Option<(i64, i64)> {
    match bound {
        Value::Time(time) => Some((time.micros(), time.micros())),
        Value::Number(number) => Some((
            number.rounded(0, Rounding::Floor).to_i64()?,
            number.rounded(0, Rounding::Ceiling).to_i64()?,
        )),
        _ => None,
    }
}

/// How far two bounds are apart. It is 0 only for equal ones.
pub(crate) fn distance(a: &Value, b: &Value) -> u64 {
    match positions(a).zip(positions(b)) {
        _ if a == b => 0,
        Some((a, b)) => a.0.abs_diff(b.0).max(1),
        None => u64::MAX,
    }
}

impl Margin {
    /// The lowest and the highest bound. `None` beyond the calendar.
    pub fn ends(self, kind: VariableKind) -> Option<[Value; 2]> {
        let value = |position: i64| match kind {
            VariableKind::TimeBound => Time::of_micros(position).map(Value::Time),
            _ => Some(Value::Number(position.into())),
        };
        Some([value(self.low)?, value(self.high)?])
    }
}

fn behind(position: i64, step: u64) -> i64 {
    position.saturating_sub_unsigned(step.saturating_mul(STEPS_BEHIND))
}

impl ValidValues {
    /// The valid values of a bound that has moved by `distance` within `elapsed_ms`.
    pub fn of_bound(kind: VariableKind, bound: &Value, distance: u64, elapsed_ms: u64) -> Self {
        let step = distance.saturating_mul((STEP_MS / elapsed_ms.max(1)).max(1));
        let margin = positions(bound).filter(|_| step > 0).map(|(floor, ceiling)| Margin {
            low: behind(floor, step),
            high: ceiling.saturating_add_unsigned(step.saturating_mul(STEPS_AHEAD)),
            step,
        });
        let margin = margin.filter(|margin| margin.ends(kind).is_some());
        margin.map_or_else(|| Self::Fixed(bound.clone()), Self::Sliding)
    }

    pub fn is_sliding(&self) -> bool {
        matches!(self, Self::Sliding(_))
    }

    /// Whether a variable of this `kind` can have these values.
    pub fn suits(&self, kind: VariableKind) -> bool {
        match self {
            Self::Fixed(_) => true,
            Self::Sliding(margin) => {
                kind != VariableKind::Parameter && margin.step > 0 && margin.ends(kind).is_some()
            }
            Self::Grouped => kind == VariableKind::Parameter,
        }
    }

    pub fn admits(&self, value: &Value) -> bool {
        match self {
            Self::Fixed(own) => own == value,
            Self::Sliding(Margin { low, high, .. }) => {
                let low = low.saturating_sub(fault!(TotalsWidenMargins).into());
                positions(value).is_some_and(|(floor, ceiling)| low <= floor && ceiling <= *high)
            }
            Self::Grouped => true,
        }
    }

    /// Whether `earlier` is valid, or is a bound that has since slid into the margin.
    pub fn succeeds(&self, earlier: &Value) -> bool {
        let Self::Sliding(margin) = self else { return self.admits(earlier) };
        let low = margin.low.saturating_sub_unsigned(margin.step.saturating_mul(STEPS_SUCCEEDED));
        Self::Sliding(Margin { low, ..*margin }).admits(earlier)
    }

    /// Shrinks the margin around the `current` value. It first drops the positions that the bound has passed, then halves
    /// the rest, and at last admits only that value.
    pub fn narrow(&mut self, current: &Value) {
        let (Self::Sliding(margin), Some((floor, ceiling))) = (&mut *self, positions(current))
        else {
            return;
        };
        if margin.low < behind(floor, margin.step) {
            margin.low = behind(floor, margin.step);
        } else if margin.high.abs_diff(ceiling) / 2 >= margin.step {
            (margin.low, margin.high) = (margin.low.midpoint(floor), margin.high.midpoint(ceiling));
        } else {
            *self = Self::Fixed(current.clone());
        }
    }
}
