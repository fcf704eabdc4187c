//! Adds the values of a batch to the accumulators of their groups.

use super::accumulator::Accumulator;
use super::float_moments::FloatMoments;
use super::function::Function;
use super::groups::Groups;
use super::value_set::ValueSet;
use crate::batch::Meaning;
use crate::error::Result;
use crate::expr::{Integers, Vector, Wide};
use crate::value::{Exact, Value};
use std::collections::BTreeMap;
use std::ops::Range;

/// Most neighbouring groups that are summed in an array, so that their accumulators change only once per batch.
const FEW: usize = 64;

/// The units of each row, whether it is null, and their scale. The sum of the units has 128 bits.
type Numbers<'v, T> = (&'v [T], Option<&'v [bool]>, u32);

/// The groups of the rows of a batch.
pub struct Assignment {
    pub(super) of_rows: Vec<u32>,
    /// Contains them all. Rows in the order of time have only the latest groups.
    range: Range<u32>,
    /// The number of rows in each group by its remainder, if the range has [`FEW`].
    sizes: Option<[i64; FEW]>,
}

impl Assignment {
    /// The group of each row.
    pub fn groups(&self) -> &[u32] {
        &self.of_rows
    }

    /// The rows that can have the best rank of their group, ascending, each with the number of ranked rows that it stands for.
    pub(super) fn candidates(
        &self,
        is_min: bool,
        rank_of: impl Fn(usize) -> Option<i64>,
    ) -> Vec<(usize, u64)> {
        // The complement reverses the order.
        let (Self { of_rows: groups, range, .. }, flip) = (self, -i64::from(is_min));
        let ranks = || {
            groups.iter().enumerate().filter_map(|(row, group)| {
                Some((row, (group - range.start) as usize, rank_of(row)? ^ flip))
            })
        };
        if range.len() > 4 * groups.len() {
            return ranks().map(|(row, ..)| (row, 1)).collect();
        }
        let (mut best, mut found) = (vec![(i64::MIN, 0_u64); range.len()], Vec::new());
        ranks().for_each(|(_, group, rank)| best[group].0 = rank.max(best[group].0));
        ranks().for_each(|(row, group, rank)| {
            if rank == best[group].0 { found.push((row, group)) } else { best[group].1 += 1 }
        });
        found
            .into_iter()
            .map(|(row, group)| (row, 1 + std::mem::take(&mut best[group].1)))
            .collect()
    }
}

/// The sum of each of [`FEW`] groups, which must not overflow. Neighbours go to different partial sums, so that an addition need not
/// wait for the one before.
#[inline]
fn sums(groups: &[u32], values: impl Iterator<Item = i64>) -> [i64; FEW] {
    const PARTIALS: usize = 4;
    let mut partials = [[0_i64; PARTIALS]; FEW];
    for (row, (group, value)) in groups.iter().zip(values).enumerate() {
        let sum = &mut partials[*group as usize % FEW][row % PARTIALS];
        *sum = sum.wrapping_add(value);
    }
    partials.map(|partials| partials.iter().sum())
}

/// Adds numbers in place, from the row `start` on. Returns the first row whose state needs other memory for that.
#[inline(always)]
fn add_in_place<T: Copy + Into<i128>>(
    states: &mut [Accumulator],
    function: Function,
    groups: &[u32],
    (values, nulls, scale): Numbers<'_, T>,
    start: usize,
) -> Option<usize> {
    let (values, mut row) = (&values[..groups.len()], start);
    while row < groups.len() {
        if nulls.is_none_or(|nulls| !nulls[row])
            && !states[groups[row] as usize].try_add(function, values[row].into(), scale)
        {
            return Some(row);
        }
        row += 1;
    }
    None
}

/// The least or the greatest number of each of `count` groups, and whether the group has none.
#[inline(never)]
fn best_numbers<T: Copy + Default + Ord, const IS_MIN: bool>(
    count: usize,
    groups: &[u32],
    (values, nulls, _): Numbers<'_, T>,
) -> (Vec<T>, Vec<bool>) {
    if count == 1 && nulls.is_none() {
        let all = values.iter().copied();
        let only = if IS_MIN { all.min() } else { all.max() };
        return (vec![only.unwrap_or_default()], vec![only.is_none()]);
    }
    let mut best = vec![(T::default(), true); count];
    for (row, (group, value)) in groups.iter().zip(values).enumerate() {
        let (best, is_empty) = &mut best[*group as usize];
        let is_better = if IS_MIN { *value < *best } else { *value > *best };
        if (is_better || *is_empty) && nulls.is_none_or(|nulls| !nulls[row]) {
            (*best, *is_empty) = (*value, false);
        }
    }
    best.into_iter().unzip()
}

impl Groups {
    /// Prepares the loops over a batch whose rows are in these groups.
    pub fn assign(&self, of_rows: Vec<u32>) -> Assignment {
        self.prefetch(&of_rows);
        let mut range = 0..self.count() as u32;
        let are_ends_near = of_rows
            .first()
            .zip(of_rows.last())
            .is_some_and(|(first, last)| first.abs_diff(*last) < FEW as u32);
        if range.len() > FEW && are_ends_near {
            let (min, max) = of_rows
                .iter()
                .fold((u32::MAX, 0), |(min, max), group| (min.min(*group), max.max(*group)));
            range = min..max + 1;
        }
        let has_few = (2..=FEW).contains(&range.len()) && of_rows.len() >= FEW;
        Assignment { sizes: has_few.then(|| sums(&of_rows, std::iter::repeat(1))), range, of_rows }
    }

    /// Adds each of the `values` to an aggregate of the group of its row.
    pub fn add(
        &mut self,
        aggregate: usize,
        function: Function,
        rows: &Assignment,
        values: &Vector,
    ) -> Result<()> {
        let groups = &rows.of_rows[..];
        match (function, values) {
            _ if function.keeper().is_some() => Ok(()),
            (Function::Count, _) => match values.nulls(groups.len()) {
                None => self.count_rows(aggregate, rows),
                Some(nulls) => {
                    let present = groups.iter().zip(&*nulls).filter(|(_, is_null)| !**is_null);
                    self.count_rows(
                        aggregate,
                        &self.assign(present.map(|(group, _)| *group).collect()),
                    )
                }
            },
            (Function::CountSet, _) => self.collect(aggregate, groups, values),
            (Function::Sum, Vector::Wide(wide)) => self.sum_wide(aggregate, rows, wide),
            (Function::MinTyped | Function::MaxTyped, Vector::Stored(stored))
                if let Some(ordinals) = stored.converted() =>
            {
                self.rank(aggregate, function, rows, [&ordinals, values])
            }
            (
                Function::Sum,
                Vector::Integers(integers @ Integers { meaning: Meaning::Scaled(scale), .. }),
            ) => self.sum(aggregate, rows, integers, *scale),
            (Function::Min | Function::Max | Function::Stddev, Vector::Wide(wide)) => {
                let numbers = (&wide.units[..], wide.nulls.as_deref(), wide.scale);
                self.add_reduced(aggregate, function, groups, numbers)
            }
            (
                Function::Min | Function::Max | Function::Stddev,
                Vector::Integers(Integers {
                    meaning: Meaning::Scaled(scale), values, nulls, ..
                }),
            ) => self.add_reduced(
                aggregate,
                function,
                groups,
                (&values[..], nulls.as_deref(), *scale),
            ),
            (_, Vector::Integers(integers))
                if function.is_extreme() && self.count() < groups.len() =>
            {
                self.extremes(aggregate, function, groups, integers)
            }
            _ => {
                let mut buffer = Vec::new();
                for (row, group) in groups.iter().enumerate() {
                    let value = values.get(row);
                    if !value.is_null() {
                        self.change(aggregate, *group, |state| {
                            state.add(function, &value, &mut buffer);
                            Ok(())
                        })?;
                    }
                }
                Ok(())
            }
        }
    }

    /// Merges a state into each of few groups that has rows.
    fn merge_few(
        &mut self,
        aggregate: usize,
        function: Function,
        (range, sizes): (&Range<u32>, &[i64]),
        state: impl Fn(usize) -> Accumulator,
    ) -> Result<()> {
        range.clone().filter(|group| sizes[*group as usize % FEW] > 0).try_for_each(|group| {
            self.merge_state(aggregate, group, function, state(group as usize % FEW))
        })
    }

    fn count_rows(
        &mut self,
        aggregate: usize,
        Assignment { of_rows: groups, range, sizes }: &Assignment,
    ) -> Result<()> {
        if let Some(sizes) = sizes {
            return self.merge_few(aggregate, Function::Count, (range, sizes), |group| {
                Accumulator::Count(sizes[group] as u64)
            });
        }
        let states = &mut self.states[aggregate][..];
        if range.len() == 1 {
            states[range.start as usize].add_count(groups.len() as u64);
        } else {
            groups.iter().for_each(|group| states[*group as usize].add_count(1));
        }
        Ok(())
    }

    fn sum(
        &mut self,
        aggregate: usize,
        Assignment { of_rows: groups, range, sizes }: &Assignment,
        integers: &Integers,
        scale: u32,
    ) -> Result<()> {
        let of = |units: i128| Accumulator::Sum(Exact::new(units, scale));
        let fits = |bound: i64| bound.checked_mul(groups.len() as i64).is_some();
        if let (Some(sizes), None) = (sizes, &integers.nulls)
            && fits(integers.bounds.0)
            && fits(integers.bounds.1)
        {
            let sums = sums(groups, integers.values.iter().copied());
            return self.merge_few(aggregate, Function::Sum, (range, sizes), |group| {
                of(sums[group].into())
            });
        }
        if range.len() == 1 && integers.nulls.is_none() {
            let sum = match fits(integers.bounds.0) && fits(integers.bounds.1) {
                true => {
                    integers.values.iter().fold(0_i64, |sum, value| sum.wrapping_add(*value)).into()
                }
                false => integers
                    .values
                    .iter()
                    .fold(0_i128, |sum, value| sum.wrapping_add((*value).into())),
            };
            return self.merge_state(aggregate, range.start, Function::Sum, of(sum));
        }
        let numbers = (&integers.values[..], integers.nulls.as_deref(), scale);
        self.add_each(aggregate, Function::Sum, groups, numbers)
    }

    fn sum_wide(
        &mut self,
        aggregate: usize,
        Assignment { of_rows: groups, range, .. }: &Assignment,
        wide: &Wide,
    ) -> Result<()> {
        if range.len() == 1 && wide.nulls.is_none() {
            let sum = wide.units.iter().fold(0_i128, |sum, units| sum.wrapping_add(*units));
            return self.merge_state(
                aggregate,
                range.start,
                Function::Sum,
                Accumulator::Sum(Exact::new(sum, wide.scale)),
            );
        }
        let numbers = (&wide.units[..], wide.nulls.as_deref(), wide.scale);
        self.add_each(aggregate, Function::Sum, groups, numbers)
    }

    /// Gives a minimum or maximum only the best number of each group, if the groups repeat. Other functions get all numbers.
    fn add_reduced<T: Copy + Default + Ord + Into<i128>>(
        &mut self,
        aggregate: usize,
        function: Function,
        groups: &[u32],
        numbers @ (.., scale): Numbers<'_, T>,
    ) -> Result<()> {
        if !function.is_extreme() || 2 * self.count() > groups.len() {
            return self.add_each(aggregate, function, groups, numbers);
        }
        let (best, is_empty) = match function.is_min() {
            true => best_numbers::<T, true>(self.count(), groups, numbers),
            false => best_numbers::<T, false>(self.count(), groups, numbers),
        };
        let all = Vec::from_iter(0..self.count() as u32);
        self.add_each(aggregate, function, &all, (&best[..], Some(&is_empty[..]), scale))
    }

    /// Adds each number to the state of its group, in place unless the memory of that state changes.
    fn add_each<T: Copy + Into<i128>>(
        &mut self,
        aggregate: usize,
        function: Function,
        groups: &[u32],
        numbers @ (values, _, scale): Numbers<'_, T>,
    ) -> Result<()> {
        // Each addition to a sum beyond 128 bits allocates, so such a sum gets one per batch.
        let mut deferred = BTreeMap::<u32, i128>::new();
        let mut start = 0;
        loop {
            let states = &mut self.states[aggregate][..];
            // Each constant gets a loop of its own.
            let stopped = match function {
                Function::Sum => add_in_place(states, Function::Sum, groups, numbers, start),
                Function::Min => add_in_place(states, Function::Min, groups, numbers, start),
                Function::Max => add_in_place(states, Function::Max, groups, numbers, start),
                other => add_in_place(states, other, groups, numbers, start),
            };
            let Some(row) = stopped else { break };
            let (group, units) = (groups[row], values[row].into());
            if matches!(&states[group as usize], Accumulator::Sum(sum) if sum.small().is_none()) {
                *deferred.entry(group).or_default() += units;
            } else {
                self.add_on_heap(aggregate, function, group, Exact::new(units, scale))?;
            }
            start = row + 1;
        }
        deferred.into_iter().try_for_each(|(group, units)| {
            self.add_on_heap(aggregate, function, group, Exact::new(units, scale))
        })
    }

    /// Adds one number to an aggregate of a group.
    #[inline(always)]
    pub fn add_number(
        &mut self,
        aggregate: usize,
        function: Function,
        group: u32,
        number: Exact,
    ) -> Result<()> {
        let state = &mut self.states[aggregate][group as usize];
        if let Some((units, scale)) = number.small()
            && state.try_add(function, units, scale)
        {
            return Ok(());
        }
        self.add_on_heap(aggregate, function, group, number)
    }

    /// Adds a number to a state whose memory can change.
    fn add_on_heap(
        &mut self,
        aggregate: usize,
        function: Function,
        group: u32,
        number: Exact,
    ) -> Result<()> {
        self.change(aggregate, group, |state| {
            state.add(function, &Value::Number(number), &mut Vec::new());
            Ok(())
        })
    }

    /// Adds each double but NaN to the [`Accumulator::Floats`] of the group of its row.
    pub fn add_floats(
        &mut self,
        aggregate: usize,
        has_squares: bool,
        rows: &Assignment,
        values: &[f64],
    ) -> Result<()> {
        for (group, value) in rows.of_rows.iter().zip(values).filter(|(_, value)| !value.is_nan()) {
            if let Accumulator::Floats(sums) = &mut self.states[aggregate][*group as usize] {
                sums.change(*value, true);
            } else {
                let mut first = Box::new(FloatMoments::new(has_squares));
                first.change(*value, true);
                self.merge_state(aggregate, *group, Function::Sum, Accumulator::Floats(first))?;
            }
        }
        Ok(())
    }

    fn collect(&mut self, aggregate: usize, groups: &[u32], values: &Vector) -> Result<()> {
        let (nulls, mut buffer) = (values.nulls(groups.len()), Vec::new());
        let rows = (groups, nulls.as_deref());
        match values {
            Vector::Integers(Integers { meaning: Meaning::Scaled(0), values, .. }) => {
                self.add_to_sets(aggregate, rows, |set, row| set.integers.insert(values[row]))
            }
            Vector::Stored(stored) if let Some(uuids) = stored.uuids() => {
                self.add_to_sets(aggregate, rows, |set, row| set.uuids.insert(uuids[row]))
            }
            _ => self.add_to_sets(aggregate, rows, |set, row| match values {
                Vector::Stored(stored) if let Some(text) = stored.text(row) => {
                    set.add_text(text, &mut buffer)
                }
                _ => set.add(&values.get(row), &mut buffer),
            }),
        }
    }

    fn add_to_sets<T>(
        &mut self,
        aggregate: usize,
        (groups, nulls): (&[u32], Option<&[bool]>),
        mut add: impl FnMut(&mut ValueSet, usize) -> T,
    ) -> Result<()> {
        let mut rows = 0..0;
        groups.chunk_by(u32::eq).try_for_each(|run| {
            rows = rows.end..rows.end + run.len();
            self.change(aggregate, run[0], |state| {
                let set = state.set();
                for row in rows.clone().filter(|row| nulls.is_none_or(|nulls| !nulls[*row])) {
                    add(set, row);
                }
                Ok(())
            })
        })
    }

    fn rank(
        &mut self,
        aggregate: usize,
        function: Function,
        rows: &Assignment,
        [ordinals, values]: [&Vector; 2],
    ) -> Result<()> {
        let groups = &rows.of_rows;
        let candidates = match ordinals {
            Vector::Integers(all) => rows.candidates(function.is_min(), |row| all.get(row)),
            _ => (0..groups.len()).map(|row| (row, 1)).collect(),
        };
        for (row, count) in candidates {
            let ordinal = ordinals.get(row).into_owned();
            if ordinal != Value::Null {
                self.change(aggregate, groups[row], |state| {
                    state.rank(function, ordinal, count, || values.get(row).into_owned());
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    fn extremes(
        &mut self,
        aggregate: usize,
        function: Function,
        groups: &[u32],
        integers: &Integers,
    ) -> Result<()> {
        let mut found = vec![(i64::MAX, i64::MIN, 0_u64); self.count()];
        for (row, group) in groups.iter().enumerate() {
            if let Some(value) = integers.get(row) {
                let (min, max, count) = &mut found[*group as usize];
                (*min, *max, *count) = (value.min(*min), value.max(*max), *count + 1);
            }
        }
        for (group, (min, max, count)) in (0..).zip(found).filter(|(_, found)| found.2 > 0) {
            let best = integers.meaning.value(if function.is_min() { min } else { max });
            self.merge_state(
                aggregate,
                group,
                function,
                Accumulator::of_extreme(function, best, count),
            )?;
        }
        Ok(())
    }
}
