//! The state of an aggregate function for one group.

use super::extremum::{Extremum, is_better};
use super::float_moments::FloatMoments;
use super::function::Function;
use super::limits::COUNT_MAX;
use super::moments::Moments;
use super::occurrences::{ENTRY_BYTES, Occurrences};
use super::sketches::{Distinct, Quantiles};
use super::value_set::ValueSet;
use super::winners::{Choice, Chosen, FirstRow, Rank};
use crate::error::{PlanError, Result};
use crate::value::{Exact, Value, tuple};
use serde::{Deserialize, Serialize};

/// What an index knows about a group in which every row has a number.
#[derive(Debug, Default)]
#[allow(missing_docs)]
pub struct Summary {
    pub rows: u64,
    pub sum: Option<Exact>,
    pub squares: Option<Exact>,
    pub min: Option<Exact>,
    pub max: Option<Exact>,
}

/// The state of one function for one group. Encoded partials identify a variant by its position, so add new variants at the end.
#[derive(Clone, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Accumulator {
    /// No value so far.
    Empty,
    Count(u64),
    Sum(Exact),
    Extreme(Extremum),
    Moments(Box<Moments>),
    /// How often each encoded value occurs.
    Values(Box<Occurrences>),
    Distinct(Box<Distinct>),
    Quantiles(Box<Quantiles>),
    Ranked(Box<Ranked>),
    Set(Box<ValueSet>),
    Chosen(Box<Chosen>),
    First(Box<FirstRow>),
    /// A sum of doubles. SQL has none, so no partial of a plan contains this variant or the next.
    #[serde(skip)]
    Floats(Box<FloatMoments>),
    /// A sum of hashes, modulo 2¹²⁸.
    #[serde(skip)]
    Digest(u128),
}

/// The minimum or maximum so far, compared by [`Value::ordinal`].
#[derive(Clone, Serialize, Deserialize)]
pub struct Ranked {
    ordinal: Value,
    /// Null if the value equals its ordinal, so that a long text is not sent twice.
    value: Value,
    /// How many ordinals were not numbers.
    others: u64,
}

impl Ranked {
    #[inline]
    fn offer(
        &mut self,
        function: Function,
        ordinal: Value,
        others: u64,
        value: impl FnOnce() -> Value,
    ) {
        self.others += others;
        if !is_better(function, &self.ordinal, &ordinal) {
            let value = Some(value()).filter(|value| *value != ordinal).unwrap_or(Value::Null);
            // Of equal ones, a number or a time itself wins.
            if ordinal != self.ordinal
                || value.is_null()
                || (!self.value.is_null() && is_better(function, &value, &self.value))
            {
                (self.ordinal, self.value) = (ordinal, value);
            }
        }
    }
}

impl Accumulator {
    /// The state after `count` values of one type, of which `value` is the best.
    pub fn of_extreme(function: Function, value: Value, count: u64) -> Self {
        let others = |value: &Value| if let Value::Number(_) = value { 0 } else { count };
        if let Function::Min | Function::Max = function {
            let others = others(&value);
            return Self::Extreme((value, others).into());
        }
        let ordinal = value.ordinal();
        let value = if value == ordinal { Value::Null } else { value };
        Self::Ranked(Box::new(Ranked { others: others(&ordinal), ordinal, value }))
    }

    /// Adds the best of `count` values of one type by its ordinal. The value itself is then rarely needed.
    #[inline]
    pub(crate) fn rank(
        &mut self,
        function: Function,
        ordinal: Value,
        count: u64,
        value: impl FnOnce() -> Value,
    ) {
        let others = count * u64::from(!matches!(ordinal, Value::Number(_)));
        match self {
            Self::Ranked(ranked) => ranked.offer(function, ordinal, others, value),
            _ => *self = Self::of_extreme(function, value(), count),
        }
    }

    /// Adds the best of `count` rows whose ranks have one type. Its value is only read if it can win.
    #[inline]
    pub(super) fn choose(
        &mut self,
        choice: Choice,
        rank: Rank,
        count: u64,
        value: impl FnOnce() -> Value,
    ) {
        let others = count * u64::from(!matches!(rank.0, Value::Number(_)));
        match self {
            Self::Chosen(chosen) => chosen.offer(choice, rank, others, value),
            _ => *self = Self::Chosen(Box::new(Chosen { rank, value: value(), others })),
        }
    }

    /// The state of [`Function::CountSet`].
    #[inline]
    pub(crate) fn set(&mut self) -> &mut ValueSet {
        if !matches!(self, Self::Set(_)) {
            *self = Self::Set(Box::default());
        }
        let Self::Set(set) = self else { unreachable!("it was just made a set") };
        set
    }

    pub(crate) fn of_summary(function: Function, summary: &Summary) -> Option<Self> {
        let extreme = |bound: &Option<Exact>| {
            Some(Self::of_extreme(function, Value::Number(bound.clone()?), 1))
        };
        match function {
            Function::Count => Some(Self::Count(summary.rows)),
            Function::Sum => summary.sum.clone().map(Self::Sum),
            Function::Min | Function::MinTyped => extreme(&summary.min),
            Function::Max | Function::MaxTyped => extreme(&summary.max),
            Function::Stddev => {
                let sums = (summary.rows, summary.sum.clone()?, summary.squares.clone()?);
                Some(Self::Moments(Box::new(sums.into())))
            }
            _ => None,
        }
    }

    /// Adds a value that is not null. Numeric functions get only numbers, because the planner converts their argument.
    pub fn add(&mut self, function: Function, value: &Value, buffer: &mut Vec<u8>) {
        if let (Function::Choice(choice), Value::Text(pair)) = (function, value)
            && let Ok([by, value]) = tuple::decode(pair, 2).as_deref()
        {
            return self.choose(choice, choice.rank(by), 1, || value.clone());
        }
        if let Self::Empty = self {
            *self = match function {
                Function::Count => Self::Count(0),
                Function::Sum => Self::Sum(Exact::ZERO),
                Function::Min | Function::Max | Function::MinTyped | Function::MaxTyped => {
                    Self::of_extreme(function, value.clone(), 0)
                }
                Function::Choice(_) | Function::FirstRow => return,
                Function::CountSet => Self::Set(Box::default()),
                Function::Stddev => Self::Moments(Box::default()),
                Function::CountDistinct | Function::Median | Function::Statistic(_) => {
                    Self::Values(Box::default())
                }
                Function::ApproxCountDistinct => Self::Distinct(Box::default()),
                Function::ApproxQuantile(_) => Self::Quantiles(Box::default()),
            };
        }
        if let Self::Values(_) | Self::Distinct(_) = self {
            buffer.clear();
            tuple::push(value, buffer);
        }
        match (self, value) {
            (Self::Count(count), _) => *count += 1,
            (Self::Sum(sum), Value::Number(number)) => sum.change(number, true),
            (Self::Extreme(extreme), _) => {
                extreme.add(function, value, u64::from(!matches!(value, Value::Number(_))))
            }
            (Self::Moments(sums), Value::Number(number)) => sums.change(number, true),
            (own @ Self::Ranked(_), _) => own.rank(function, value.ordinal(), 1, || value.clone()),
            (Self::Set(set), _) => set.add(value, buffer),
            (Self::Values(values), _) => values.add(buffer, 1),
            (Self::Distinct(sketch), _) => sketch.add(&buffer[..]),
            (Self::Quantiles(sketch), Value::Number(number)) => sketch.add(number.to_f64()),
            _ => {}
        }
    }

    /// Replaces [`Self::Empty`]. An assignment would call the destructor, which costs more than the addition of a row.
    #[inline(always)]
    fn fill(&mut self, state: Self) {
        debug_assert!(matches!(self, Self::Empty));
        std::mem::forget(std::mem::replace(self, state));
    }

    /// Adds `units / 10^scale` to a state of numbers if its memory stays the same; returns whether it did.
    #[inline(always)]
    pub(super) fn try_add(&mut self, function: Function, units: i128, scale: u32) -> bool {
        match (function, self) {
            (Function::Sum, Self::Sum(sum)) => sum.try_add(units, scale),
            (Function::Stddev, Self::Moments(sums)) => sums.try_change(units, scale, true),
            (Function::Min | Function::Max, Self::Extreme(extreme)) => {
                extreme.try_add(matches!(function, Function::Min), units, scale)
            }
            (Function::Sum, own @ Self::Empty) => {
                own.fill(Self::Sum(Exact::new(units, scale)));
                true
            }
            (Function::Min | Function::Max, own @ Self::Empty) => {
                own.fill(Self::Extreme(Extremum::of_units(units, scale)));
                true
            }
            _ => false,
        }
    }

    /// Adds to the state of [`Function::Count`].
    #[inline(always)]
    pub(super) fn add_count(&mut self, more: u64) {
        match self {
            Self::Count(count) => *count += more,
            Self::Empty => self.fill(Self::Count(more)),
            _ => unreachable!("a count has no other state"),
        }
    }

    /// Merges another state if both are inline and stay so; returns whether it did.
    #[inline(always)]
    pub(super) fn try_merge(&mut self, function: Function, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Empty) => {}
            (own @ (Self::Empty | Self::Count(_)), Self::Count(more)) => own.add_count(*more),
            (Self::Digest(own), Self::Digest(other)) => *own = own.wrapping_add(*other),
            (own, Self::Sum(sum)) if let Some((units, scale)) = sum.small() => {
                return own.try_add(Function::Sum, units, scale);
            }
            (own, Self::Extreme(other))
                if let (Function::Min | Function::Max, Some((units, scale))) =
                    (function, other.small()) =>
            {
                return own.try_add(function, units, scale);
            }
            _ => return false,
        }
        true
    }

    pub(crate) fn merge(&mut self, function: Function, other: Self) -> Result<()> {
        match (self, other) {
            (_, Self::Empty) => {}
            (own @ Self::Empty, other) => *own = other,
            (Self::Count(own), Self::Count(other)) => *own += other,
            (Self::Sum(own), Self::Sum(other)) => *own = own.plus(&other),
            (Self::Extreme(own), Self::Extreme(other)) => {
                own.add(function, &other.value(), other.others())
            }
            (Self::Moments(own), Self::Moments(other)) => own.merge(&other, true),
            (Self::Floats(own), Self::Floats(other)) => own.merge(&other),
            (Self::Digest(own), Self::Digest(other)) => *own = own.wrapping_add(other),
            (Self::Values(own), Self::Values(other)) => {
                other.counts.iter().for_each(|(value, count)| own.add(value, *count))
            }
            (Self::Ranked(own), Self::Ranked(other)) => {
                let Ranked { ordinal, value, others } = *other;
                own.offer(function, ordinal, others, || value);
            }
            (Self::Chosen(own), Self::Chosen(other)) if let Function::Choice(choice) = function => {
                let Chosen { rank, value, others } = *other;
                own.offer(choice, rank, others, || value);
            }
            (Self::First(own), Self::First(other)) => {
                if other.key < own.key {
                    *own = other;
                }
            }
            (Self::Set(own), Self::Set(other)) => own.merge(*other),
            (Self::Distinct(own), Self::Distinct(other)) => own.merge(&other),
            (Self::Quantiles(own), Self::Quantiles(other)) => {
                own.merge(&other).map_err(PlanError::Malformed)?
            }
            _ => return Err(PlanError::malformed("states of different functions")),
        }
        Ok(())
    }

    /// Whether a decoded state is one of `function`.
    pub(crate) fn fits(&self, function: Function) -> bool {
        match (self, function) {
            (Self::Empty, _)
            | (Self::Sum(_), Function::Sum)
            | (Self::First(_), Function::FirstRow)
            | (Self::Set(_), Function::CountSet)
            | (Self::Distinct(_), Function::ApproxCountDistinct) => true,
            (Self::Count(count), Function::Count) => *count <= COUNT_MAX,
            (Self::Extreme(extreme), Function::Min | Function::Max) => {
                extreme.others() <= COUNT_MAX
            }
            (Self::Ranked(ranked), Function::MinTyped | Function::MaxTyped) => {
                ranked.others <= COUNT_MAX
            }
            (Self::Chosen(chosen), Function::Choice(_)) => chosen.others <= COUNT_MAX,
            (Self::Moments(sums), Function::Stddev) => sums.count <= COUNT_MAX,
            (
                Self::Values(values),
                Function::CountDistinct | Function::Median | Function::Statistic(_),
            ) => {
                values.bytes
                    == values.counts.keys().map(|value| value.len() + ENTRY_BYTES).sum::<usize>()
            }
            (Self::Quantiles(sketch), Function::ApproxQuantile(_)) => sketch.is_valid(),
            _ => false,
        }
    }

    /// States of about `bytes_max` bytes that merge into this one.
    pub(crate) fn split(self, bytes_max: usize) -> Vec<Self> {
        if let Self::Set(set) = self {
            return set.split(bytes_max).into_iter().map(|part| Self::Set(part.into())).collect();
        }
        let Self::Values(values) = self else { return vec![self] };
        let mut parts: Vec<Box<Occurrences>> = Vec::new();
        for (value, count) in values.counts {
            let mut part =
                parts.pop_if(|last| last.bytes + value.len() < bytes_max).unwrap_or_default();
            part.add(&value, count);
            parts.push(part);
        }
        parts.into_iter().map(Self::Values).collect()
    }

    /// Its memory on the heap, in bytes.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Empty | Self::Count(_) | Self::Digest(_) => 0,
            Self::Sum(sum) => sum.kept_bytes(),
            Self::Extreme(extreme) => extreme.heap_bytes(),
            Self::Moments(sums) => sums.size_bytes(),
            Self::Floats(sums) => sums.size_bytes(),
            Self::Ranked(ranked) => {
                size_of::<Ranked>() + ranked.ordinal.heap_bytes() + ranked.value.heap_bytes()
            }
            Self::Chosen(chosen) => chosen.size_bytes(),
            Self::First(first) => first.size_bytes(),
            Self::Set(set) => set.size_bytes(),
            // The first node of the tree is allocated as a whole.
            Self::Values(values) => 6 * ENTRY_BYTES + values.bytes,
            Self::Distinct(sketch) => sketch.size_bytes(),
            Self::Quantiles(sketch) => sketch.size_bytes(),
        }
    }

    /// How many values the result leaves out because of their type.
    pub(crate) fn left_out(&self) -> u64 {
        match self {
            Self::Extreme(extreme) if extreme.number().is_some() => extreme.others(),
            Self::Ranked(ranked) if matches!(ranked.ordinal, Value::Number(_)) => ranked.others,
            Self::Chosen(chosen) => chosen.left_out(),
            _ => 0,
        }
    }

    pub(crate) fn result(&self, function: Function) -> Value {
        match (self, function) {
            (
                Self::Empty,
                Function::Count
                | Function::CountSet
                | Function::CountDistinct
                | Function::ApproxCountDistinct,
            ) => 0.into(),
            (Self::Count(count), _) => (*count).into(),
            (Self::Sum(sum), _) => Value::Number(sum.clone()),
            (Self::Extreme(extreme), _) => extreme.value(),
            (Self::Ranked(ranked), _) if ranked.value.is_null() => ranked.ordinal.clone(),
            (Self::Ranked(ranked), _) => ranked.value.clone(),
            (Self::Set(set), _) => (set.count() as u64).into(),
            (Self::Moments(sums), _) => sums.stddev().map_or(Value::Null, Value::Number),
            (Self::Values(values), Function::Median) => {
                values.median().map_or(Value::Invalid, Value::Number)
            }
            (Self::Values(values), Function::Statistic(own)) => {
                values.result(own).unwrap_or(Value::Invalid)
            }
            (Self::Chosen(chosen), _) => chosen.value.clone(),
            (Self::Values(values), _) => (values.counts.len() as u64).into(),
            (Self::Distinct(sketch), _) => sketch.estimate().into(),
            (Self::Quantiles(sketch), Function::ApproxQuantile(millionths)) => {
                // Further digits would only pretend precision.
                let text = sketch.quantile(millionths).map(|near| format!("{near:.5e}"));
                text.and_then(|text| Exact::parse(text.as_bytes()))
                    .map_or(Value::Invalid, Value::Number)
            }
            (
                Self::Empty
                | Self::First(_)
                | Self::Quantiles(_)
                | Self::Floats(_)
                | Self::Digest(_),
                _,
            ) => Value::Null,
        }
    }
}
