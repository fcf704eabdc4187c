//! A tally as a guard of its transaction: whether it keeps its bounds.

use super::Row;
use super::attempt::GuardReason;
use crate::tally::{Addend, Tally, Total};
use isotherm_types::ValueKind;

impl Addend {
    /// The bound that it breaks by reaching `sum`. A change that leads away from a bound never breaks it.
    pub fn broken_bound(&self, sum: i128) -> Option<GuardReason> {
        match self.by.sum {
            1.. if self.max.is_some_and(|max| sum > max) => Some(GuardReason::AboveMax),
            ..=-1 if self.min.is_some_and(|min| sum < min) => Some(GuardReason::BelowMin),
            _ => None,
        }
    }
}

impl Tally {
    /// The totals after it, or else the position of the addend that fails, and why. A group that it leaves empty has no bounds.
    pub fn tried_on(&self, mut totals: Vec<Total>) -> Result<Vec<Total>, (usize, GuardReason)> {
        self.add_to(&mut totals).map_err(|at| (at, GuardReason::Overflow))?;
        if totals.iter().any(|total| *total != Total::default()) {
            for (at, (addend, total)) in self.0.iter().zip(&totals).enumerate() {
                if let Some(reason) = addend.broken_bound(total.sum) {
                    return Err((at, reason));
                }
            }
        }
        Ok(totals)
    }

    fn totals_of_row(&self, row: Option<&Row>) -> Option<Vec<Total>> {
        let is_string = row.is_none_or(|row| row.kind == ValueKind::String);
        self.totals(row.map(|row| &row.value[..])).filter(|_| is_string)
    }

    /// Why it fails on `row`; `None` if it succeeds.
    pub fn failure(&self, row: Option<&Row>) -> Option<GuardReason> {
        let Some(totals) = self.totals_of_row(row) else { return Some(GuardReason::NotANumber) };
        self.tried_on(totals).err().map(|(_, reason)| reason)
    }

    /// The escrow test: whether each of `all` succeeds on `row`, whichever others run before it.
    pub fn hold_in_any_order(all: &[&Self], row: Option<&Row>) -> bool {
        let Some(first) = all.first() else { return true };
        let scales = |tally: &Self| Vec::from_iter(tally.0.iter().map(|addend| addend.scale));
        let (form, Some(totals)) = (scales(first), first.totals_of_row(row)) else { return false };
        if !all.iter().all(|tally| tally.0.iter().map(|own| own.scale).eq(form.iter().copied())) {
            return false;
        }
        totals.into_iter().enumerate().all(|(at, total)| {
            let addends = || all.iter().map(|tally| &tally.0[at]);
            let extreme = |part: fn(Total) -> Total| {
                let reached = addends().try_fold(total, |total, own| total.plus(part(own.by)))?;
                first.0[at].fits(&reached).then_some(reached.sum)
            };
            let lowest = extreme(|by| Total { values: by.values.min(0), sum: by.sum.min(0) });
            let highest = extreme(|by| Total { values: by.values.max(0), sum: by.sum.max(0) });
            let (Some(lowest), Some(highest)) = (lowest, highest) else { return false };
            addends().all(|own| own.broken_bound(lowest).or(own.broken_bound(highest)).is_none())
        })
    }
}
