//! Groups and their accumulators. Nodes never drop a group, because the overall winner may lead on none of them.

use super::accumulator::{Accumulator, Summary};
use super::function::{Aggregate, Function};
use super::limits::MEMORY_MAX;
use crate::byte_set::ByteSet;
use crate::error::{PlanError, Result, require};
use crate::value::{Value, tuple};
use foldhash::quality::FixedState;
use serde::{Deserialize, Serialize};
use std::hash::BuildHasher;

/// Memory of a group in the table, beside its key and accumulators.
const GROUP_BYTES: usize = 48;
/// The number of keys after which a pass asks whether it is still wanted.
const ASKED_GROUPS: usize = 256;
/// The number of groups that a merge looks up together.
const MERGED_GROUPS: usize = 256;
/// Most groups whose states stay in the cache of the processor.
const CACHED_GROUPS: usize = 1 << 15;
/// Most aggregates whose states are prefetched. More states would push each other out of the cache.
const PREFETCHED_MAX: usize = 3;

/// A table of groups, with one accumulator for each aggregate. SQL and `aggregate` both collect their results in it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Groups {
    /// The position of an encoded key is the number of its group.
    pub(super) keys: ByteSet,
    /// For each aggregate, the state of each group.
    pub(super) states: Vec<Vec<Accumulator>>,
    #[serde(skip)]
    bytes: usize,
    /// Replaces [`MEMORY_MAX`] if it is larger.
    #[serde(skip)]
    pub(crate) allowed_bytes: usize,
}

fn group_bytes(key: &[u8], aggregates: usize) -> usize {
    GROUP_BYTES + key.len() + aggregates * size_of::<Accumulator>()
}

impl Groups {
    /// An empty table with capacity for this number of `groups`, whose keys have `key_bytes` together.
    pub fn with_capacity(groups: usize, key_bytes: usize, aggregates: usize) -> Self {
        let states = (0..aggregates).map(|_| Vec::with_capacity(groups)).collect();
        Self { keys: ByteSet::with_capacity(groups, key_bytes), states, ..Self::default() }
    }

    #[inline]
    fn check_memory(&self) -> Result<()> {
        if self.bytes > MEMORY_MAX && self.bytes > self.allowed_bytes {
            return Err(PlanError::Limit(
                "the groups take more memory than a query may on this node: narrow the condition, group by less, use \
                 approx_count_distinct and approx_quantile in place of count(DISTINCT …) and percentiles if groups have many values, or \
                 give the nodes more memory",
            ));
        }
        Ok(())
    }

    /// The number of groups.
    pub fn count(&self) -> usize {
        self.keys.count()
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// The key of a group.
    #[inline]
    pub fn key(&self, group: u32) -> &[u8] {
        self.keys.get(group as usize)
    }

    /// The accumulator of one aggregate for a group.
    #[inline]
    pub fn state(&self, aggregate: usize, group: u32) -> &Accumulator {
        &self.states[aggregate][group as usize]
    }

    /// The number of the group with this key, which is created if it is new. `aggregates` is their number.
    #[inline]
    pub fn find(&mut self, key: &[u8], aggregates: usize) -> Result<u32> {
        let (group, is_new) = self.keys.insert(key);
        if is_new {
            self.bytes += group_bytes(key, aggregates);
            if self.states.len() != aggregates {
                // Many tables have a single group.
                self.states.resize_with(aggregates, || Vec::with_capacity(1));
            }
            self.states.iter_mut().for_each(|states| states.push(Accumulator::Empty));
            self.check_memory()?;
        }
        Ok(group)
    }

    /// Changes one accumulator, and accounts for its memory.
    #[inline]
    pub fn change(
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

    /// Adds to a count of a group.
    #[inline(always)]
    pub fn add_count(&mut self, aggregate: usize, group: u32, count: u64) {
        self.states[aggregate][group as usize].add_count(count);
    }

    /// Adds the state of other values to one accumulator.
    #[inline(always)]
    pub fn merge_state(
        &mut self,
        aggregate: usize,
        group: u32,
        function: Function,
        other: Accumulator,
    ) -> Result<()> {
        if self.states[aggregate][group as usize].try_merge(function, &other) {
            // An inline state owns no memory, and its destructor would cost more than the merge.
            std::mem::forget(other);
            return Ok(());
        }
        self.merge_on_heap(aggregate, group, function, other)
    }

    /// Merges states whose memory can change.
    fn merge_on_heap(
        &mut self,
        aggregate: usize,
        group: u32,
        function: Function,
        other: Accumulator,
    ) -> Result<()> {
        self.change(aggregate, group, |state| state.merge(function, other))
    }

    pub(crate) fn add_summary(
        &mut self,
        key: &[Value],
        summary: &Summary,
        aggregates: &[Aggregate],
    ) -> Result<()> {
        let mut encoded = Vec::new();
        key.iter()
            .for_each(|value| tuple::push_key(value, tuple::Direction::default(), &mut encoded));
        let group = self.find(&encoded, aggregates.len())?;
        aggregates.iter().enumerate().try_for_each(|(at, Aggregate { function, .. })| {
            let state = Accumulator::of_summary(*function, summary)
                .ok_or_else(|| PlanError::malformed("an index lacks a function"))?;
            self.merge_state(at, group, *function, state)
        })
    }

    /// Adds the groups of other rows.
    pub fn merge(
        &mut self,
        mut other: Self,
        aggregates: &[impl Copy + Into<Function>],
    ) -> Result<()> {
        if self.bytes < other.bytes {
            std::mem::swap(self, &mut other);
        }
        if other.count() == 1 {
            // A total without groups needs none of the lists below.
            let group = self.find(other.key(0), aggregates.len())?;
            let mut states = other.states.iter_mut().filter_map(Vec::pop).enumerate();
            return states.try_for_each(|(at, state)| {
                self.merge_state(at, group, aggregates[at].into(), state)
            });
        }
        let mut states = Vec::from_iter(other.states.into_iter().map(Vec::into_iter));
        let mut keys = other.keys.iter();
        while keys.len() > 0 {
            let next = Vec::from_iter(keys.by_ref().take(MERGED_GROUPS));
            let known = self.keys.numbers_of_most(&next).into_iter().zip(next);
            let groups: Vec<u32> = known
                .map(|(group, key)| group.map_or_else(|| self.find(key, aggregates.len()), Ok))
                .collect::<Result<_>>()?;
            self.prefetch(&groups);
            for (at, states) in states.iter_mut().enumerate() {
                let function = aggregates[at].into();
                for (group, state) in groups.iter().zip(states) {
                    self.merge_state(at, *group, function, state)?;
                }
            }
        }
        Ok(())
    }

    /// Loads the states of these groups into the cache of the processor. A short loop waits for many of them at once.
    pub(super) fn prefetch(&self, groups: &[u32]) {
        for states in
            self.states.iter().take(PREFETCHED_MAX).filter(|all| all.len() > CACHED_GROUPS)
        {
            let is_empty = |group: &&u32| matches!(states[**group as usize], Accumulator::Empty);
            std::hint::black_box(groups.iter().filter(is_empty).count());
        }
    }

    /// Parts of about `bytes_max` bytes that merge into these groups. A large group is in several of them.
    pub(crate) fn split(mut self, bytes_max: usize, aggregates: &[Aggregate]) -> Result<Vec<Self>> {
        let mut parts: Vec<Self> = Vec::new();
        for (group, key) in self.keys.iter().enumerate() {
            if self.states.iter().all(|states| states[group].heap_bytes() == 0) {
                let bytes = group_bytes(key, aggregates.len());
                if parts.last().is_none_or(|last| last.bytes + bytes > bytes_max) {
                    let count = (bytes_max / bytes).min(self.keys.count() - group);
                    parts.push(Self::with_capacity(count, count * key.len(), aggregates.len()));
                }
                let part = parts.last_mut().expect("one was just added");
                part.keys.insert(key);
                part.bytes += bytes;
                for (to, from) in part.states.iter_mut().zip(&mut self.states) {
                    to.push(std::mem::replace(&mut from[group], Accumulator::Empty));
                }
                continue;
            }
            let mut put = |state: Option<(usize, Accumulator)>| {
                let bytes = key.len() + state.as_ref().map_or(0, |(_, state)| state.heap_bytes());
                let mut part =
                    parts.pop_if(|last| last.bytes + bytes <= bytes_max).unwrap_or_default();
                let group = part.find(key, aggregates.len())?;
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

    /// Divides the groups into `count` buckets by the hashes of their keys.
    pub(crate) fn into_buckets(self, count: usize) -> Vec<Self> {
        let hasher = FixedState::default();
        let mut buckets = self.partition(|key, _| hasher.hash_one(key) as usize % count);
        buckets.resize_with(count, Self::default);
        buckets
    }

    /// Moves each group, whole, to the part whose number `part_of` returns for its key and its memory.
    pub fn partition(mut self, mut part_of: impl FnMut(&[u8], usize) -> usize) -> Vec<Self> {
        let mut parts: Vec<Self> = Vec::new();
        for (group, key) in self.keys.iter().enumerate() {
            let heap: usize = self.states.iter().map(|states| states[group].heap_bytes()).sum();
            let bytes = group_bytes(key, self.states.len()) + heap;
            let at = part_of(key, bytes);
            if parts.len() <= at {
                parts.resize_with(at + 1, Self::default);
            }
            let part = &mut parts[at];
            part.keys.insert(key);
            part.bytes += bytes;
            part.states.resize_with(self.states.len(), Vec::new);
            for (to, from) in part.states.iter_mut().zip(&mut self.states) {
                to.push(std::mem::replace(&mut from[group], Accumulator::Empty));
            }
        }
        parts
    }

    /// Checks decoded groups, and computes their memory.
    pub(crate) fn validate(&mut self, aggregates: &[Aggregate]) -> Result<()> {
        let fits = |(states, aggregate): (&Vec<Accumulator>, &Aggregate)| {
            states.len() == self.count()
                && states.iter().all(|state| state.fits(aggregate.function))
        };
        let expected = if self.count() == 0 { 0 } else { aggregates.len() };
        require(
            self.states.len() == expected && self.states.iter().zip(aggregates).all(fits),
            "groups of another plan",
        )?;
        let keys = self.keys.iter().map(|key| group_bytes(key, expected));
        self.bytes = keys.chain(self.states.iter().flatten().map(Accumulator::heap_bytes)).sum();
        self.check_memory()
    }

    /// How many values an aggregate has left out because of their type.
    pub(crate) fn left_out(&self, aggregate: usize) -> u64 {
        self.states
            .get(aggregate)
            .into_iter()
            .flatten()
            .map(Accumulator::left_out)
            .fold(0, u64::saturating_add)
    }

    /// The least value that an aggregate has counted in several spellings.
    pub(crate) fn counted_twin(&self, aggregate: usize) -> Option<Value> {
        let twin =
            |state: &Accumulator| if let Accumulator::Set(set) = state { set.twin() } else { None };
        self.states.get(aggregate)?.iter().filter_map(twin).min()
    }

    /// The encoded keys, for as long as they are wanted.
    pub(crate) fn keys(&self, is_wanted: &dyn Fn() -> bool) -> impl Iterator<Item = &[u8]> + Clone {
        let goes_on = move |group: &usize| !group.is_multiple_of(ASKED_GROUPS) || is_wanted();
        (0..self.count()).take_while(goes_on).map(|group| self.keys.get(group))
    }

    /// The values of a group's key, and then its results.
    pub(crate) fn row(
        &self,
        group: usize,
        keys: usize,
        aggregates: &[Aggregate],
    ) -> Result<Vec<Value>> {
        let (mut key, mut row) =
            (self.keys.get(group), Vec::with_capacity(keys + aggregates.len()));
        tuple::take_into(&mut key, keys, &mut row)?;
        require(key.is_empty(), "a damaged row")?;
        row.extend(aggregates.iter().enumerate().map(|(at, Aggregate { function, .. })| {
            self.states[function.keeper().unwrap_or(at)][group].result(*function)
        }));
        Ok(row)
    }
}
