//! Groups and their accumulators. Nodes never drop a group, because the overall winner may lead on none of them.

use super::accumulator::{Accumulator, Aggregate, Function, Summary};
use super::limits::MEMORY_MAX;
use crate::batch::Meaning;
use crate::error::{PlanError, Result, require};
use crate::expr::{Integers, Vector};
use crate::value::{Exact, Value, tuple};
use indexmap::IndexSet;
use serde::{Deserialize, Serialize};

/// Memory of a group in the table, beside its key and accumulators.
const GROUP_BYTES: usize = 48;

/// Up to so many groups are summed in an array, and their accumulators are changed once per batch.
const FEW: usize = 64;

/// The groups of the rows of a batch.
pub(crate) struct Assignment {
    of_rows: Vec<u32>,
    /// The number of rows in each group, if there are [`FEW`].
    sizes: Option<[i64; FEW]>,
}

/// The sum of each of [`FEW`] groups, which must not overflow. Neighbours go to different lanes, so that an addition need not
/// wait for the one before.
#[inline]
fn sums(groups: &[u32], values: impl Iterator<Item = i64>) -> [i64; FEW] {
    const LANES: usize = 4;
    let mut lanes = [[0_i64; LANES]; FEW];
    for (row, (group, value)) in groups.iter().zip(values).enumerate() {
        let sum = &mut lanes[*group as usize % FEW][row % LANES];
        *sum = sum.wrapping_add(value);
    }
    lanes.map(|lanes| lanes.iter().sum())
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Groups {
    /// The position of an encoded key is the number of its group.
    keys: IndexSet<Box<[u8]>, foldhash::fast::RandomState>,
    /// For each aggregate, the state of each group.
    states: Vec<Vec<Accumulator>>,
    #[serde(skip)]
    bytes: usize,
    /// Replaces [`MEMORY_MAX`] if it is larger.
    #[serde(skip)]
    pub allowed_bytes: usize,
}

fn group_bytes(key: &[u8], aggregates: usize) -> usize {
    GROUP_BYTES + key.len() + aggregates * size_of::<Accumulator>()
}

impl Groups {
    fn check_memory(&self) -> Result<()> {
        if self.bytes > MEMORY_MAX && self.bytes > self.allowed_bytes {
            return Err(PlanError::Limit(
                "the groups take more memory than a query may on this node: narrow the condition, group by less, use \
                 approx_count_distinct and approx_quantile in place of count(DISTINCT …) and median if groups have many values, or \
                 give the nodes more memory",
            ));
        }
        Ok(())
    }

    pub fn count(&self) -> usize {
        self.keys.len()
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// The number of the group with this key, which is created with so many accumulators if it is new.
    pub fn find(
        &mut self,
        key: impl AsRef<[u8]> + Into<Box<[u8]>>,
        aggregates: usize,
    ) -> Result<u32> {
        if let Some(known) = self.keys.get_index_of(key.as_ref()) {
            return Ok(known as u32);
        }
        self.bytes += group_bytes(key.as_ref(), aggregates);
        self.check_memory()?;
        self.states.resize_with(aggregates, Vec::new);
        self.states.iter_mut().for_each(|states| states.push(Accumulator::Empty));
        Ok(self.keys.insert_full(key.into()).0 as u32)
    }

    /// Changes one accumulator, and accounts for its memory.
    fn change(
        &mut self,
        aggregate: usize,
        group: u32,
        change: impl FnOnce(&mut Accumulator) -> Result<()>,
    ) -> Result<()> {
        let state = &mut self.states[aggregate][group as usize];
        self.bytes -= state.heap_bytes();
        change(state)?;
        self.bytes += state.heap_bytes();
        self.check_memory()
    }

    fn merge_state(
        &mut self,
        aggregate: usize,
        group: u32,
        function: Function,
        other: Accumulator,
    ) -> Result<()> {
        self.change(aggregate, group, |state| state.merge(function, other))
    }

    pub fn assign(&self, of_rows: Vec<u32>) -> Assignment {
        let has_few = (2..=FEW).contains(&self.count()) && of_rows.len() >= FEW;
        Assignment { sizes: has_few.then(|| sums(&of_rows, std::iter::repeat(1))), of_rows }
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
            (
                Function::Count,
                Vector::Constant(Value::Bool(_)) | Vector::Integers(Integers { nulls: None, .. }),
            ) => self.count_rows(aggregate, rows),
            (
                Function::Sum,
                Vector::Integers(integers @ Integers { meaning: Meaning::Scaled(scale), .. }),
            ) => self.sum(aggregate, rows, integers, *scale),
            (Function::Min | Function::Max, Vector::Integers(integers))
                if self.count() < groups.len() =>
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
        sizes: &[i64],
        state: impl Fn(usize) -> Accumulator,
    ) -> Result<()> {
        (0..self.count())
            .filter(|group| sizes[*group] > 0)
            .try_for_each(|group| self.merge_state(aggregate, group as u32, function, state(group)))
    }

    fn count_rows(
        &mut self,
        aggregate: usize,
        Assignment { of_rows: groups, sizes }: &Assignment,
    ) -> Result<()> {
        if let Some(sizes) = sizes {
            return self.merge_few(aggregate, Function::Count, sizes, |group| {
                Accumulator::Count(sizes[group] as u64)
            });
        }
        if self.count() == 1 {
            return self.merge_state(
                aggregate,
                0,
                Function::Count,
                Accumulator::Count(groups.len() as u64),
            );
        }
        let states = &mut self.states[aggregate][..];
        for group in groups {
            match &mut states[*group as usize] {
                Accumulator::Count(count) => *count += 1,
                empty => *empty = Accumulator::Count(1),
            }
        }
        Ok(())
    }

    fn sum(
        &mut self,
        aggregate: usize,
        Assignment { of_rows: groups, sizes }: &Assignment,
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
            return self.merge_few(aggregate, Function::Sum, sizes, |group| of(sums[group].into()));
        }
        if self.count() == 1 && integers.nulls.is_none() {
            let sum =
                integers.values.iter().fold(0_i128, |sum, value| sum.wrapping_add((*value).into()));
            return self.merge_state(aggregate, 0, Function::Sum, of(sum));
        }
        let mut rows = groups
            .iter()
            .enumerate()
            .filter_map(|(row, group)| Some((*group, i128::from(integers.get(row)?))));
        loop {
            let states = &mut self.states[aggregate][..];
            let needs_more = |(group, units): &(u32, i128)| match &mut states[*group as usize] {
                Accumulator::Sum(sum) => !sum.try_add(*units, scale),
                _ => true,
            };
            let Some((group, units)) = rows.find(needs_more) else { return Ok(()) };
            self.merge_state(aggregate, group, Function::Sum, of(units))?;
        }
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
            let best = integers.meaning.value(if function == Function::Min { min } else { max });
            let texts = if integers.meaning == Meaning::DateText { count } else { 0 };
            self.merge_state(
                aggregate,
                group,
                function,
                Accumulator::Extreme(Box::new((best, texts))),
            )?;
        }
        Ok(())
    }

    pub fn add_summary(
        &mut self,
        key: &[Value],
        summary: &Summary,
        aggregates: &[Aggregate],
    ) -> Result<()> {
        let mut encoded = Vec::new();
        key.iter()
            .for_each(|value| tuple::push_key(value, tuple::Direction::default(), &mut encoded));
        let group = self.find(encoded, aggregates.len())?;
        aggregates.iter().enumerate().try_for_each(|(at, Aggregate { function, .. })| {
            let state = Accumulator::of_summary(*function, summary)
                .ok_or_else(|| PlanError::malformed("an index lacks a function"))?;
            self.merge_state(at, group, *function, state)
        })
    }

    pub fn merge(&mut self, mut other: Self, aggregates: &[Aggregate]) -> Result<()> {
        if self.bytes < other.bytes {
            std::mem::swap(self, &mut other);
        }
        let groups: Vec<u32> = other
            .keys
            .into_iter()
            .map(|key| self.find(key, aggregates.len()))
            .collect::<Result<_>>()?;
        for (at, states) in other.states.into_iter().enumerate() {
            for (group, state) in groups.iter().zip(states) {
                self.merge_state(at, *group, aggregates[at].function, state)?;
            }
        }
        Ok(())
    }

    /// Parts of about `bytes_max` bytes that merge into these groups. A large group is in several of them.
    pub fn split(mut self, bytes_max: usize, aggregates: &[Aggregate]) -> Result<Vec<Self>> {
        let mut parts: Vec<Self> = Vec::new();
        for (group, key) in self.keys.iter().enumerate() {
            let mut put = |state: Option<(usize, Accumulator)>| {
                let bytes = key.len() + state.as_ref().map_or(0, |(_, state)| state.heap_bytes());
                let mut part =
                    parts.pop_if(|last| last.bytes + bytes <= bytes_max).unwrap_or_default();
                let group = part.find(&key[..], aggregates.len())?;
                if let Some((at, state)) = state {
                    part.merge_state(at, group, aggregates[at].function, state)?;
                }
                parts.push(part);
                Ok(())
            };
            put(None)?;
            for (at, states) in self.states.iter_mut().enumerate() {
                let state = std::mem::replace(&mut states[group], Accumulator::Empty);
                state
                    .split(bytes_max / 4)
                    .into_iter()
                    .try_for_each(|piece| put(Some((at, piece))))?;
            }
        }
        Ok(parts)
    }

    /// Checks decoded groups, and computes their memory.
    pub fn validate(&mut self, aggregates: &[Aggregate]) -> Result<()> {
        let fits = |(states, aggregate): (&Vec<Accumulator>, &Aggregate)| {
            states.len() == self.count()
                && states.iter().all(|state| state.fits(aggregate.function))
        };
        let expected = if self.keys.is_empty() { 0 } else { aggregates.len() };
        require(
            self.states.len() == expected && self.states.iter().zip(aggregates).all(fits),
            "groups of another plan",
        )?;
        let keys = self.keys.iter().map(|key| group_bytes(key, expected));
        self.bytes = keys.chain(self.states.iter().flatten().map(Accumulator::heap_bytes)).sum();
        self.check_memory()
    }

    /// How many values an aggregate has left out because of their type.
    pub fn left_out(&self, aggregate: usize) -> u64 {
        self.states
            .get(aggregate)
            .into_iter()
            .flatten()
            .map(Accumulator::left_out)
            .fold(0, u64::saturating_add)
    }

    /// The values of a group's key, and then its results.
    pub fn row(&self, group: usize, keys: usize, aggregates: &[Aggregate]) -> Result<Vec<Value>> {
        let mut row = tuple::decode(&self.keys[group], keys)?;
        row.extend(
            self.states
                .iter()
                .zip(aggregates)
                .map(|(states, aggregate)| states[group].result(aggregate.function)),
        );
        Ok(row)
    }
}
