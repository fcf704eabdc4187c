//! All values of a group, and the aggregates that need them.

use crate::value::{Exact, Value, tuple};
use isotherm_types::limits::VALUE_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Memory of an entry of a map beside its bytes.
pub(super) const ENTRY_BYTES: usize = 48;

/// A place among sorted values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fraction {
    parts: u64,
    /// It counts from the greatest value.
    descending: bool,
}

impl Fraction {
    /// As many as a quotient has.
    const PLACES: u32 = 18;
    const WHOLE: u64 = 10_u64.pow(Self::PLACES);
    /// The fraction of the median.
    pub const HALF: Self = Self { parts: Self::WHOLE / 2, descending: false };

    /// `None` unless the number is between 0 and 1, and has at most 18 places.
    pub fn new(number: &Exact, descending: bool) -> Option<Self> {
        let parts = u64::try_from(number.times(&Self::WHOLE.into()).to_i64()?).ok()?;
        (parts <= Self::WHOLE).then_some(Self { parts, descending })
    }

    /// The whole number and the remaining parts of its product with `count`.
    fn of(self, count: u128) -> Option<(u128, u128)> {
        let (product, whole) = (count.checked_mul(self.parts.into())?, u128::from(Self::WHOLE));
        Some((product / whole, product % whole))
    }
}

/// What a [`Statistic`] computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Measure {
    Sum,
    Mean,
    Stddev,
    /// Interpolates between two numbers.
    Continuous(Fraction),
    /// The first value, of any type, with which the fraction is reached.
    Discrete(Fraction),
    /// The same in the order of [ordinals](Value::ordinal).
    DiscreteTyped(Fraction),
    /// Joins texts. Each value is a pair of a sort key and of a second pair: the separator before the text, and the text.
    List,
}

/// An aggregate that needs all values of its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Statistic {
    /// What it computes.
    pub measure: Measure,
    /// Equal values count once.
    pub is_distinct: bool,
    /// The position of another aggregate of its plan that keeps the same values, so that this one keeps none.
    pub keeper: Option<u16>,
}

/// How often each encoded value occurs.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Occurrences {
    pub counts: BTreeMap<Box<[u8]>, u64>,
    pub bytes: usize,
}

fn decoded(value: &[u8]) -> Option<Value> {
    tuple::decode(value, 1).ok()?.pop()
}

/// Ascending encoded values, each with how often it counts.
trait Sorted<'a>: DoubleEndedIterator<Item = (&'a [u8], u128)> + Clone {
    fn total(&self) -> u128 {
        self.clone().map(|(_, count)| count).sum()
    }

    fn at_rank(&self, rank: u128, descending: bool) -> Option<Value> {
        let (mut all, mut passed) = (self.clone(), 0);
        let reaches = |(_, count): &(&[u8], u128)| {
            passed += count;
            passed > rank
        };
        decoded(if descending { all.rfind(reaches) } else { all.find(reaches) }?.0)
    }

    fn discrete(&self, fraction: Fraction) -> Option<Value> {
        let (whole, rest) = fraction.of(self.total())?;
        self.at_rank(whole.saturating_sub((rest == 0).into()), fraction.descending)
    }

    fn continuous(&self, fraction: Fraction) -> Option<Exact> {
        let (rank, mut rest) = fraction.of(self.total().checked_sub(1)?)?;
        let number = |rank| self.at_rank(rank, fraction.descending)?.to_number();
        let (near, mut places) = (number(rank)?, Fraction::PLACES);
        if rest == 0 {
            return Some(near);
        }
        while rest.is_multiple_of(10) {
            (rest, places) = (rest / 10, places - 1);
        }
        let distance = number(rank + 1)?.plus(&near.negated());
        Some(near.plus(&distance.times(&Exact::new(rest as i128, places))))
    }

    fn list(&self) -> Option<Value> {
        let pair = |value: &Value| tuple::decode(&value.to_text()?, 2).ok();
        let (mut list, mut is_first) = (Vec::new(), true);
        for (value, count) in self.clone() {
            let item = pair(&pair(&decoded(value)?)?[1])?;
            let (separator, text) = (item[0].to_text()?, item[1].to_text()?);
            // Items without a byte add nothing, however many they are.
            for _ in 0..if separator.is_empty() && text.is_empty() { 1 } else { count } {
                if !std::mem::take(&mut is_first) {
                    list.extend_from_slice(&separator);
                }
                list.extend_from_slice(&text);
                (list.len() <= VALUE_BYTES_MAX).then_some(())?;
            }
        }
        Some(Value::Text(list.into()))
    }

    fn sum_of(&self, term: fn(Exact) -> Exact) -> Option<Exact> {
        self.clone().try_fold(Exact::ZERO, |sum, (value, count)| {
            Some(sum.plus(&term(decoded(value)?.to_number()?).times(&Exact::new(count as i128, 0))))
        })
    }
}

impl<'a, T: DoubleEndedIterator<Item = (&'a [u8], u128)> + Clone> Sorted<'a> for T {}

impl Occurrences {
    pub fn add(&mut self, value: &[u8], count: u64) {
        match self.counts.get_mut(value) {
            Some(known) => *known = known.saturating_add(count),
            None => {
                self.bytes += value.len() + ENTRY_BYTES;
                self.counts.insert(value.into(), count);
            }
        }
    }

    fn sorted(&self, is_distinct: bool) -> impl Sorted<'_> {
        let counted = move |count: u64| if is_distinct { 1 } else { u128::from(count) };
        self.counts.iter().map(move |(value, count)| (&value[..], counted(*count)))
    }

    pub fn median(&self) -> Option<Exact> {
        self.sorted(false).continuous(Fraction::HALF)
    }

    /// `None`: it is invalid.
    pub fn result(&self, Statistic { measure, is_distinct, .. }: Statistic) -> Option<Value> {
        let all = self.sorted(is_distinct);
        let (sum, count) = (|| all.sum_of(|number| number), || u64::try_from(all.total()).ok());
        match measure {
            Measure::List => all.list(),
            Measure::Sum => sum().map(Value::Number),
            Measure::Mean => sum()?.divided_by(&count()?.into())?.in_range().map(Value::Number),
            Measure::Stddev => {
                let squares = all.sum_of(|number| number.times(&number))?;
                Some(Exact::stddev(count()?, &sum()?, &squares).map_or(Value::Null, Value::Number))
            }
            Measure::Continuous(fraction) => {
                all.continuous(fraction)?.in_range().map(Value::Number)
            }
            Measure::DiscreteTyped(fraction)
                if self.counts.keys().any(|value| tuple::may_convert(value)) =>
            {
                let mut all = Vec::from_iter(all);
                let ordinal =
                    |value| decoded(value).map(|own| (own.ordinal(), own.dropped_nanos()));
                all.sort_by_cached_key(|entry| ordinal(entry.0));
                all.dedup_by(|a, b| is_distinct && ordinal(a.0) == ordinal(b.0));
                all.iter().copied().discrete(fraction)
            }
            Measure::Discrete(fraction) | Measure::DiscreteTyped(fraction) => {
                all.discrete(fraction)
            }
        }
    }
}
