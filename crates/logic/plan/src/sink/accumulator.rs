//! Aggregate functions, and their state for one group.

use super::limits::COUNT_MAX;
use super::sketches::{Distinct, Quantiles, Reach};
use crate::error::{PlanError, Result};
use crate::expr::ExprId;
use crate::value::{Exact, Value, tuple};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Memory of an entry of a map beside its bytes.
const ENTRY_BYTES: usize = 48;

/// An aggregate function. All leave out nulls. Plans contain the position of a variant, so new ones go to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Function {
    Count,
    Sum,
    /// Of the group's numbers if it has any; its other values are then invalid.
    Min,
    Max,
    /// Of a sample.
    Stddev,
    CountDistinct,
    Median,
    ApproxCountDistinct,
    /// In millionths.
    ApproxQuantile(u32),
}

/// A function of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct Aggregate {
    pub function: Function,
    pub argument: ExprId,
}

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

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Accumulator {
    /// No value so far.
    Empty,
    Count(u64),
    Sum(Exact),
    /// The best value, and how many were not numbers.
    Extreme(Box<(Value, u64)>),
    /// Count, sum, and sum of squares.
    Moments(Box<(u64, Exact, Exact)>),
    /// How often each encoded value occurs.
    Values(Box<Occurrences>),
    Distinct(Box<Distinct>),
    Quantiles(Box<Quantiles>),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Occurrences {
    counts: BTreeMap<Box<[u8]>, u64>,
    bytes: usize,
}

impl Occurrences {
    fn add(&mut self, value: &[u8], count: u64) {
        match self.counts.get_mut(value) {
            Some(known) => *known = known.saturating_add(count),
            None => {
                self.bytes += value.len() + ENTRY_BYTES;
                self.counts.insert(value.into(), count);
            }
        }
    }

    fn median(&self) -> Option<Exact> {
        let total: u128 = self.counts.values().map(|count| u128::from(*count)).sum();
        let at_rank = |rank: u128| {
            let mut passed = 0;
            let (value, _) = self.counts.iter().find(|(_, count)| {
                passed += u128::from(**count);
                passed > rank
            })?;
            tuple::decode(value, 1).ok()?[0].to_number()
        };
        Some(
            at_rank(total.checked_sub(1)? / 2)?.plus(&at_rank(total / 2)?).times(&Exact::new(5, 1)),
        )
    }
}

fn is_better(function: Function, value: &Value, best: &Value) -> bool {
    match [value, best].map(|value| matches!(value, Value::Number(_))) {
        [is_number, other] if is_number != other => is_number,
        _ if function == Function::Min => value < best,
        _ => value > best,
    }
}

impl Accumulator {
    pub fn of_summary(function: Function, summary: &Summary) -> Option<Self> {
        let extreme = |bound: &Option<Exact>| {
            Some(Self::Extreme(Box::new((Value::Number(bound.clone()?), 0))))
        };
        match function {
            Function::Count => Some(Self::Count(summary.rows)),
            Function::Sum => summary.sum.clone().map(Self::Sum),
            Function::Min => extreme(&summary.min),
            Function::Max => extreme(&summary.max),
            Function::Stddev => Some(Self::Moments(Box::new((
                summary.rows,
                summary.sum.clone()?,
                summary.squares.clone()?,
            )))),
            _ => None,
        }
    }

    /// Adds a value that is not null. Functions of numbers get nothing else, because the planner converts their argument.
    pub fn add(&mut self, function: Function, value: &Value, buffer: &mut Vec<u8>) {
        if let Self::Empty = self {
            *self = match function {
                Function::Count => Self::Count(0),
                Function::Sum => Self::Sum(Exact::ZERO),
                Function::Min | Function::Max => Self::Extreme(Box::new((value.clone(), 0))),
                Function::Stddev => Self::Moments(Box::new((0, Exact::ZERO, Exact::ZERO))),
                Function::CountDistinct | Function::Median => Self::Values(Box::default()),
                Function::ApproxCountDistinct => Self::Distinct(Box::default()),
                Function::ApproxQuantile(_) => {
                    Self::Quantiles(Box::new(Quantiles::new(Reach::AllDoubles)))
                }
            };
        }
        if let Self::Values(_) | Self::Distinct(_) = self {
            buffer.clear();
            tuple::push(value, buffer);
        }
        match (self, value) {
            (Self::Count(count), _) => *count += 1,
            (Self::Sum(sum), Value::Number(number)) => *sum = sum.plus(number),
            (Self::Extreme(extreme), _) => {
                extreme.1 += u64::from(!matches!(value, Value::Number(_)));
                if is_better(function, value, &extreme.0) {
                    extreme.0 = value.clone();
                }
            }
            (Self::Moments(sums), Value::Number(number)) => {
                **sums = (sums.0 + 1, sums.1.plus(number), sums.2.plus(&number.times(number)))
            }
            (Self::Values(values), _) => values.add(buffer, 1),
            (Self::Distinct(sketch), _) => sketch.add(&buffer[..]),
            (Self::Quantiles(sketch), Value::Number(number)) => drop(sketch.add(number.to_f64())),
            _ => {}
        }
    }

    pub fn merge(&mut self, function: Function, other: Self) -> Result<()> {
        match (self, other) {
            (_, Self::Empty) => {}
            (own @ Self::Empty, other) => *own = other,
            (Self::Count(own), Self::Count(other)) => *own += other,
            (Self::Sum(own), Self::Sum(other)) => *own = own.plus(&other),
            (Self::Extreme(own), Self::Extreme(other)) => {
                own.1 += other.1;
                if is_better(function, &other.0, &own.0) {
                    own.0 = other.0;
                }
            }
            (Self::Moments(own), Self::Moments(other)) => {
                **own = (own.0 + other.0, own.1.plus(&other.1), own.2.plus(&other.2))
            }
            (Self::Values(own), Self::Values(other)) => {
                other.counts.iter().for_each(|(value, count)| own.add(value, *count))
            }
            (Self::Distinct(own), Self::Distinct(other)) => own.merge(&other),
            (Self::Quantiles(own), Self::Quantiles(other)) => {
                own.merge(&other).map_err(PlanError::Malformed)?
            }
            _ => return Err(PlanError::malformed("states of different functions")),
        }
        Ok(())
    }

    /// Whether a decoded state is one of `function`.
    pub fn fits(&self, function: Function) -> bool {
        match (self, function) {
            (Self::Empty, _)
            | (Self::Sum(_), Function::Sum)
            | (Self::Distinct(_), Function::ApproxCountDistinct) => true,
            (Self::Count(count), Function::Count) => *count <= COUNT_MAX,
            (Self::Extreme(extreme), Function::Min | Function::Max) => extreme.1 <= COUNT_MAX,
            (Self::Moments(sums), Function::Stddev) => sums.0 <= COUNT_MAX,
            (Self::Values(values), Function::CountDistinct | Function::Median) => {
                values.bytes
                    == values.counts.keys().map(|value| value.len() + ENTRY_BYTES).sum::<usize>()
            }
            (Self::Quantiles(sketch), Function::ApproxQuantile(_)) => {
                sketch.is_valid(Reach::AllDoubles)
            }
            _ => false,
        }
    }

    /// States of about `bytes_max` bytes that merge into this one.
    pub fn split(self, bytes_max: usize) -> Vec<Self> {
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

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Empty | Self::Count(_) => 0,
            Self::Sum(sum) => sum.heap_bytes(),
            Self::Extreme(extreme) => size_of_val(&**extreme) + extreme.0.heap_bytes(),
            Self::Moments(sums) => size_of_val(&**sums) + sums.1.heap_bytes() + sums.2.heap_bytes(),
            // The first node of the tree is allocated as a whole.
            Self::Values(values) => 6 * ENTRY_BYTES + values.bytes,
            Self::Distinct(sketch) => sketch.size_bytes(),
            Self::Quantiles(sketch) => sketch.size_bytes(),
        }
    }

    /// How many values the result leaves out because of their type.
    pub fn left_out(&self) -> u64 {
        match self {
            Self::Extreme(extreme) if matches!(extreme.0, Value::Number(_)) => extreme.1,
            _ => 0,
        }
    }

    pub fn result(&self, function: Function) -> Value {
        match (self, function) {
            (
                Self::Empty,
                Function::Count | Function::CountDistinct | Function::ApproxCountDistinct,
            ) => 0.into(),
            (Self::Count(count), _) => (*count).into(),
            (Self::Sum(sum), _) => Value::Number(sum.clone()),
            (Self::Extreme(extreme), _) => extreme.0.clone(),
            (Self::Moments(sums), _) => {
                Exact::stddev(sums.0, &sums.1, &sums.2).map_or(Value::Null, Value::Number)
            }
            (Self::Values(values), Function::Median) => {
                values.median().map_or(Value::Invalid, Value::Number)
            }
            (Self::Values(values), _) => (values.counts.len() as u64).into(),
            (Self::Distinct(sketch), _) => sketch.estimate().into(),
            (Self::Quantiles(sketch), Function::ApproxQuantile(millionths)) => {
                // Further digits would only pretend precision.
                let text = sketch.quantile(millionths).map(|near| format!("{near:.5e}"));
                text.and_then(|text| Exact::parse(text.as_bytes()))
                    .map_or(Value::Invalid, Value::Number)
            }
            (Self::Empty | Self::Quantiles(_), _) => Value::Null,
        }
    }
}
