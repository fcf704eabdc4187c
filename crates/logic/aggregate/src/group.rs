//! Reads the accumulators of one group.

use crate::layout::{Layout, ROWS};
use isotherm_plan::sink::{Accumulator, Distinct, FloatMoments, Groups, Moments, Quantiles};
use isotherm_plan::value::Exact;

/// One group of a partial.
#[derive(Clone, Copy)]
pub(crate) struct Group<'p> {
    pub groups: &'p Groups,
    pub layout: &'p Layout,
    pub number: u32,
}

/// The key of a group in the table. Keys sort as results do: `null` first, and then by name.
#[inline]
pub(crate) fn write_key(name: Option<&[u8]>, key: &mut Vec<u8>) {
    key.clear();
    if let Some(name) = name {
        key.push(0);
        key.extend_from_slice(name);
    }
}

/// The reverse of [`write_key`].
#[inline]
pub(crate) fn name_of(key: &[u8]) -> Option<&[u8]> {
    key.get(1..)
}

#[inline]
pub(crate) fn count_of(state: &Accumulator) -> u64 {
    if let Accumulator::Count(count) = state { *count } else { 0 }
}

impl<'p> Group<'p> {
    #[inline(always)]
    fn state(self, at: Option<usize>) -> Option<&'p Accumulator> {
        Some(self.groups.state(at?, self.number))
    }

    /// `None` is the group `null`.
    #[inline]
    pub fn name(self) -> Option<&'p [u8]> {
        name_of(self.groups.key(self.number))
    }

    #[inline(always)]
    pub fn rows(self) -> u64 {
        count_of(self.groups.state(ROWS, self.number))
    }

    /// The count of rows without a number although a function needs one.
    #[inline(always)]
    pub fn skipped(self) -> u64 {
        self.state(self.layout.skipped).map_or(0, count_of)
    }

    /// The count of its numbers.
    #[inline(always)]
    pub fn numbers(self) -> u64 {
        self.rows() - self.skipped()
    }

    /// The sum of its decimals.
    #[inline(always)]
    pub fn sum(self) -> Exact {
        match self.state(self.layout.sums) {
            Some(Accumulator::Sum(sum)) => sum.clone(),
            _ => self.moments().map_or(Exact::ZERO, Moments::sum),
        }
    }

    #[inline]
    pub fn moments(self) -> Option<&'p Moments> {
        if let Accumulator::Moments(sums) = self.state(self.layout.sums)? {
            Some(sums)
        } else {
            None
        }
    }

    pub fn floats(self) -> Option<&'p FloatMoments> {
        if let Accumulator::Floats(sums) = self.state(self.layout.sums)? {
            Some(sums)
        } else {
            None
        }
    }

    /// The minimum and the maximum, if the query has them, and the group has numbers.
    #[inline]
    pub fn bounds(self) -> [Option<Exact>; 2] {
        [self.bound(0), self.bound(1)]
    }

    /// The first or the second of the [bounds](Self::bounds).
    #[inline(always)]
    pub fn bound(self, side: usize) -> Option<Exact> {
        let Accumulator::Extreme(extreme) = self.state(self.layout.bounds[side])? else {
            return None;
        };
        extreme.number()
    }

    pub fn quantiles(self) -> Option<&'p Quantiles> {
        let Accumulator::Quantiles(sketch) = self.state(self.layout.quantiles)? else {
            return None;
        };
        Some(sketch)
    }

    pub fn distinct(self) -> Option<&'p Distinct> {
        let Accumulator::Distinct(sketch) = self.state(self.layout.distinct)? else { return None };
        Some(sketch)
    }

    pub fn digest(self) -> u128 {
        if let Some(Accumulator::Digest(sum)) = self.state(self.layout.digest) { *sum } else { 0 }
    }
}
