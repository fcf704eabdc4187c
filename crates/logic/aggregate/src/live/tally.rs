//! The aggregate of one group of rows, from which rows can be removed.

use super::extremes::{Extremes, Least};
use super::kept::Kept;
use crate::number::{Number, PLACES, fixed, is_bigint, ordinal};
use crate::{Partial, Query, Result};
use isotherm_plan::sink::{Accumulator, FloatMoments};
use isotherm_plan::value::Exact;

/// The aggregate of one group.
#[derive(Clone)]
pub struct Tally {
    pub rows: u64,
    /// Rows whose value is not a number.
    skipped: u64,
    /// Rows whose decimal would not fit a declared `bigint`.
    non_integers: u64,
    /// Rows whose decimal has no [`fixed`] form. They are left to a scan, so that the memory of a group is constant.
    wide: u64,
    /// `Empty` if no function needs numbers.
    sums: Accumulator,
    extremes: Option<Box<[Extremes; 2]>>,
}

impl Tally {
    pub fn new(kept: Kept) -> Self {
        let sums = match kept {
            Kept { numbers: false, .. } => Accumulator::Empty,
            Kept { float: true, .. } => Accumulator::Floats(FloatMoments::new(kept.squares).into()),
            Kept { squares: true, .. } => Accumulator::Moments(Box::default()),
            _ => Accumulator::Sum(Exact::ZERO),
        };
        let extremes = kept.extremes.then(Box::default);
        Self { rows: 0, skipped: 0, non_integers: 0, wide: 0, sums, extremes }
    }

    /// Adds a row.
    pub fn add(&mut self, number: Option<&Number>) {
        self.rows += 1;
        self.change(number, true);
    }

    /// Removes a row that was added.
    pub fn remove(&mut self, number: Option<&Number>) {
        self.rows -= 1;
        self.change(number, false);
        if self.rows == self.skipped + self.wide
            && let Some(extremes) = &mut self.extremes
        {
            // No value is left, which the extremes cannot know, because they count only those that they keep.
            **extremes = Default::default();
        }
    }

    fn change(&mut self, number: Option<&Number>, adds: bool) {
        let count = |of: &mut u64| if adds { *of += 1 } else { *of -= 1 };
        let ordered = match (&mut self.sums, number) {
            (Accumulator::Empty, _) => return,
            (Accumulator::Floats(sums), Some(Number::Float(value))) => {
                sums.change(*value, adds);
                ordinal(*value).into()
            }
            (sums, Some(Number::Decimal(value))) => {
                let Some(units) = fixed(value) else { return count(&mut self.wide) };
                match sums {
                    Accumulator::Moments(sums) => sums.change(value, adds),
                    Accumulator::Sum(sum) => sum.change(value, adds),
                    _ => unreachable!("one source gives numbers of one kind"),
                }
                if !is_bigint(units) {
                    count(&mut self.non_integers);
                }
                units
            }
            _ => return count(&mut self.skipped),
        };
        if let Some(extremes) = &mut self.extremes {
            let [least, greatest] = &mut **extremes;
            // The complement reverses the order.
            if adds {
                least.add(ordered);
                greatest.add(!ordered);
            } else {
                least.remove(ordered);
                greatest.remove(!ordered);
            }
        }
    }

    /// The minimum for 0, and the complement of the maximum for 1.
    #[inline]
    fn least(&self, side: usize) -> Least {
        self.extremes.as_ref().map_or(Least::None, |both| both[side].least())
    }

    /// Whether it knows all that `query` needs. Otherwise only a scan does.
    pub fn answers(&self, query: &Query) -> bool {
        let lacks =
            |side: usize| query.layout.bounds[side].is_some() && self.least(side) == Least::Unknown;
        !query.layout.has_numbers() || !(self.has_wide() || lacks(0) || lacks(1))
    }

    /// Adds its states to a `group` of a partial whose query it [answers](Self::answers).
    pub fn merge_into(&self, partial: &mut Partial, group: u32, query: &Query) -> Result<()> {
        let layout = &query.layout;
        let unfit = if query.needs_integers { self.non_integers } else { 0 };
        partial.add_counts(group, [self.rows, self.skipped + unfit], query);
        if !layout.has_numbers() || self.rows == self.skipped {
            return Ok(());
        }
        match &self.sums {
            _ if layout.sums.is_none() => {}
            Accumulator::Sum(sum) => partial.add_number(group, layout.sums, sum.clone(), query)?,
            Accumulator::Moments(sums) if !layout.has_squares => {
                partial.add_number(group, layout.sums, sums.sum(), query)?
            }
            Accumulator::Floats(sums) if !layout.has_squares => {
                let sums =
                    FloatMoments { sum: sums.sum.clone(), squares: None, infinite: sums.infinite };
                partial.add_state(group, layout.sums, Accumulator::Floats(sums.into()), query)?
            }
            sums => partial.add_state(group, layout.sums, sums.clone(), query)?,
        }
        let scale = if layout.is_float { 0 } else { PLACES };
        if let [at @ Some(_), _] = layout.bounds
            && let Least::Value(min) = self.least(0)
        {
            partial.add_number(group, at, Exact::new(min, scale), query)?;
        }
        if let [_, at @ Some(_)] = layout.bounds
            && let Least::Value(max) = self.least(1)
        {
            partial.add_number(group, at, Exact::new(!max, scale), query)?;
        }
        Ok(())
    }

    /// Whether some decimals have no [`fixed`] form.
    pub fn has_wide(&self) -> bool {
        self.wide > 0
    }

    /// Memory in bytes. It never changes, so it leaves out the few bytes of a sum beyond 128 bits.
    pub fn size_bytes(&self) -> usize {
        let sums = match &self.sums {
            Accumulator::Moments(sums) => size_of_val(&**sums),
            Accumulator::Floats(_) => self.sums.heap_bytes(),
            _ => 0,
        };
        size_of::<Self>() + sums + self.extremes.as_ref().map_or(0, |e| size_of_val(&**e))
    }
}

impl std::fmt::Debug for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tally").field("rows", &self.rows).finish_non_exhaustive()
    }
}
