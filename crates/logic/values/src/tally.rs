//! The operation that changes one group of a counter: its count and its sums, which are one row.
//!
//! The row is JSON, so that statements read it like any other: `{"count":3,"sum1":12.50,"count1":2}`. `count1` is the number
//! of values in `sum1`. A sum of no values is left out, which makes it null.

use crate::result::{ValueError, ValueResult};
use crate::stored::{Change, Outcome, Stored, updated, value_of};
use isotherm_types::ValueKind;
use serde::{Deserialize, Serialize};
use std::fmt::Write;

/// Most bytes of an encoded [`Addend`].
const ADDEND_BYTES: usize = 64;
/// Most bytes of a [`Total`] in the row, without the digits of its scale.
const TOTAL_BYTES: usize = 112;

/// A sum, and the number of values in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Total {
    /// The number of values. It stays 0 for the count of a group.
    pub values: i64,
    /// The sum, in units of its last digit.
    pub sum: i128,
}

impl Total {
    /// `None` after an overflow.
    pub fn plus(self, other: Self) -> Option<Self> {
        let values = self.values.checked_add(other.values)?;
        Some(Self { values, sum: self.sum.checked_add(other.sum)? })
    }

    /// `None` after an overflow.
    pub fn negated(self) -> Option<Self> {
        Some(Self { values: self.values.checked_neg()?, sum: self.sum.checked_neg()? })
    }
}

/// The change of the count or of one sum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addend {
    /// What is added.
    pub by: Total,
    /// The digits after the point. `None`: the sum is an integer of 64 bits.
    pub scale: Option<u8>,
    /// The sum may not fall below this.
    pub min: Option<i128>,
    /// The sum may not rise above this.
    pub max: Option<i128>,
}

impl Addend {
    pub(crate) fn fits(&self, total: &Total) -> bool {
        self.scale.is_some() || i64::try_from(total.sum).is_ok()
    }
}

/// Adds to the count of a group, which comes first, and to its sums. It deletes the row when all of them are 0, and is a guard of
/// its transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally(pub Vec<Addend>);

/// The text of a number with `scale` digits after the point.
pub fn decimal_text(units: i128, scale: u8) -> String {
    let scale = usize::from(scale);
    let digits = format!("{:0width$}", units.unsigned_abs(), width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    [if units < 0 { "-" } else { "" }, whole, if scale > 0 { "." } else { "" }, fraction].concat()
}

fn units_of(text: &str, scale: u8) -> Option<i128> {
    match text.split_once('.') {
        None if scale == 0 => text.parse().ok(),
        Some((whole, fraction)) if fraction.len() == usize::from(scale) => {
            [whole, fraction].concat().parse().ok()
        }
        _ => None,
    }
}

/// What follows `"PREFIXn":` in a member of the row.
fn member<'a>(text: &'a str, prefix: &str, n: usize) -> Option<&'a str> {
    let (number, value) = text.strip_prefix('"')?.strip_prefix(prefix)?.split_once("\":")?;
    (number.parse() == Ok(n)).then_some(value)
}

impl Tally {
    /// Most sums of a group.
    pub const SUMS_MAX: usize = 16;
    /// The field with the count.
    pub const COUNT_FIELD: &str = "count";

    /// The field of the sum at this position, from 1.
    pub fn sum_field(at: usize) -> String {
        format!("sum{at}")
    }

    pub(crate) fn argument_bytes(&self) -> usize {
        self.0.len() * ADDEND_BYTES
    }

    pub(crate) fn written_bytes_max(&self) -> usize {
        self.0.iter().map(|addend| TOTAL_BYTES + usize::from(addend.scale.unwrap_or(0))).sum()
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        match self.0.split_first() {
            Some((count, sums))
                if count.by.values == 0
                    && count.scale.is_none()
                    && sums.len() <= Self::SUMS_MAX =>
            {
                Ok(())
            }
            _ => Err(format!("a tally has a count and at most {} sums", Self::SUMS_MAX)),
        }
    }

    /// The totals in the `value` of a group, which are 0 without one. `None` if tallies of this form have not written it.
    pub fn totals(&self, value: Option<&[u8]>) -> Option<Vec<Total>> {
        let Some(value) = value else { return Some(vec![Total::default(); self.0.len()]) };
        if value.len() > self.written_bytes_max() {
            return None;
        }
        let text = str::from_utf8(value).ok()?.strip_prefix("{\"count\":")?.strip_suffix('}')?;
        let (mut members, mut totals) = (text.split(','), Vec::with_capacity(self.0.len()));
        totals.push(Total { values: 0, sum: members.next()?.parse().ok()? });
        for (at, addend) in self.0.iter().enumerate().skip(1) {
            let (mut next, mut sum) = (members.next()?, 0);
            if let Some(text) = member(next, "sum", at) {
                (sum, next) = (units_of(text, addend.scale.unwrap_or(0))?, members.next()?);
            }
            totals.push(Total { values: member(next, "count", at)?.parse().ok()?, sum });
        }
        members.next().is_none().then_some(totals)
    }

    /// The value of a group with these totals. `None` if they are all 0.
    pub fn value(&self, totals: &[Total]) -> Option<String> {
        if totals.iter().all(|total| *total == Total::default()) {
            return None;
        }
        let mut text = String::with_capacity(32 * totals.len());
        let _ = write!(text, "{{\"count\":{}", totals.first()?.sum);
        for (at, (addend, total)) in self.0.iter().zip(totals).enumerate().skip(1) {
            let _ = match addend.scale {
                _ if *total == Total::default() => Ok(()),
                Some(scale) => write!(text, ",\"sum{at}\":{}", decimal_text(total.sum, scale)),
                None => write!(text, ",\"sum{at}\":{}", total.sum),
            };
            let _ = write!(text, ",\"count{at}\":{}", total.values);
        }
        text.push('}');
        Some(text)
    }

    /// Adds to `totals`, whatever the bounds are. The error is the position of a sum that overflows.
    pub(crate) fn add_to(&self, totals: &mut [Total]) -> Result<(), usize> {
        for (at, (addend, total)) in self.0.iter().zip(totals).enumerate() {
            *total = total.plus(addend.by).filter(|new| addend.fits(new)).ok_or(at)?;
        }
        Ok(())
    }

    /// The guard was tested before, so the bounds play no part. Returns the count.
    pub(crate) fn evaluate(&self, row: Option<&Stored>) -> Outcome {
        let old = value_of(row, ValueKind::String)?.map(|value| &value[..]);
        let mut totals = self.totals(old).ok_or(ValueError::NotAnInteger)?;
        self.add_to(&mut totals).map_err(|_| ValueError::Overflow)?;
        let change = match self.value(&totals) {
            Some(value) => updated(row, ValueKind::String, value.into()),
            None => Change::delete_if(row.is_some()),
        };
        Ok((change, ValueResult::Integer(totals.first().map_or(0, |count| count.sum as i64))))
    }
}

#[cfg(test)]
#[path = "tally_tests.rs"]
mod tests;
