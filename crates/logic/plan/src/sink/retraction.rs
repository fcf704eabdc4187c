//! Takes rows out of their groups again.

use super::accumulator::Accumulator;
use super::function::Aggregate;
use super::groups::Groups;
use crate::error::Result;
use isotherm_types::fault;

/// The positions of the aggregates that tell when nothing is left.
pub(crate) struct HiddenCounts {
    /// It counts all rows of a group.
    pub rows: usize,
    /// Each sum, and the count of its values.
    pub sums: Vec<(usize, usize)>,
}

impl Accumulator {
    /// Takes back the state of some of its values. Returns whether it could.
    fn retract(&mut self, gone: &Self) -> bool {
        match (&mut *self, gone) {
            (_, Self::Empty | Self::Count(0)) => {}
            (Self::Count(own), Self::Count(gone)) if *own >= *gone => *own -= gone,
            (Self::Sum(own), Self::Sum(gone)) => *own = own.plus(&gone.negated()),
            (Self::Moments(own), Self::Moments(gone)) if own.count == gone.count => {
                *self = Self::Empty
            }
            (Self::Moments(own), Self::Moments(gone)) if own.count > gone.count => {
                own.merge(gone, false)
            }
            _ => return fault!(TotalsRetractExtremes),
        }
        true
    }
}

impl Groups {
    fn has_counted(&self, count: usize, group: usize) -> bool {
        matches!(self.states[count][group], Accumulator::Count(1..))
    }

    /// Takes back the groups of some of its rows. Returns whether it could.
    pub(crate) fn retract(&mut self, gone: &Self, counts: &HiddenCounts) -> Result<bool> {
        let (mut is_done, mut has_empty) = (true, false);
        for (number, key) in gone.keys.iter().enumerate() {
            let Some(group) = self.keys.number_of(key) else { return Ok(false) };
            for (at, states) in gone.states.iter().enumerate() {
                self.change(at, group, |state| {
                    is_done &= state.retract(&states[number]);
                    Ok(())
                })?;
            }
            for &(sum, count) in &counts.sums {
                if !self.has_counted(count, group as usize) && !fault!(TotalsKeepZeroSums) {
                    self.change(sum, group, |state| {
                        *state = Accumulator::Empty;
                        Ok(())
                    })?;
                }
            }
            has_empty |= !self.has_counted(counts.rows, group as usize);
        }
        if has_empty && !fault!(TotalsKeepEmptyGroups) {
            *self =
                self.select(|group, key| self.has_counted(counts.rows, group).then_some(key))?;
        }
        Ok(is_done)
    }

    /// A copy of the groups to which `new_key` gives a key. No two may get the same.
    pub(crate) fn select<'g>(
        &'g self,
        new_key: impl Fn(usize, &'g [u8]) -> Option<&'g [u8]>,
    ) -> Result<Self> {
        let mut selected = Self::default();
        for (number, key) in self.keys.iter().enumerate() {
            let Some(key) = new_key(number, key) else { continue };
            let group = selected.find(key, self.states.len())?;
            for (at, states) in self.states.iter().enumerate() {
                selected.change(at, group, |state| {
                    *state = states[number].clone();
                    Ok(())
                })?;
            }
        }
        Ok(selected)
    }

    /// Drops the states of all but these first `aggregates`.
    pub(crate) fn keep_first(&mut self, aggregates: &[Aggregate]) -> Result<()> {
        if self.states.len() <= aggregates.len() {
            return Ok(());
        }
        self.states.truncate(aggregates.len());
        self.validate(aggregates)
    }
}
