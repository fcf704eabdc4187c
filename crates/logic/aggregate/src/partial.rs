//! Partial results: the groups and accumulators of plans, under the limits of a query.

use crate::found::Found;
use crate::group::{Group, count_of, name_of, write_key};
use crate::layout::ROWS;
use crate::{AggregateError, Query, Result};
use isotherm_plan::sink::{Accumulator, Groups};
use isotherm_plan::value::Exact;

/// Partials with more groups than this are not merged on async threads.
const GROUPS_INLINE_MAX: usize = 1_000;
/// Most groups of a small partial.
const GROUPS_SMALL: usize = 4;
/// The memory that a table of groups allocates beside its groups. It matters to indexes, which keep many small partials.
const TABLE_BYTES: usize = 256;
/// A group with a sum of hundreds of places takes up to four times its memory when it is encoded.
const ENCODED_FACTOR_MAX: usize = 4;

/// The result over some rows. Partials merge in any order.
#[derive(Clone, Default)]
pub struct Partial {
    pub(crate) groups: Groups,
    /// It is sent beside the encoded partial.
    pub(crate) found: Found,
}

impl Partial {
    /// Creates a partial without rows.
    pub fn new() -> Self {
        Self::default()
    }

    /// The result of `query`, which counts all rows, for this number of `rows`.
    pub fn of_rows(rows: u64, query: &Query) -> Result<Self> {
        let mut partial = Self::new();
        if rows > 0 {
            let total = partial.find(None, query, &mut Vec::new())?;
            partial.add_counts(total, [rows, 0], query);
        }
        Ok(partial)
    }

    /// Number of rows in all groups.
    pub fn rows(&self) -> u64 {
        self.numbers().map(|group| count_of(self.groups.state(ROWS, group))).sum()
    }

    /// Number of groups.
    pub fn groups(&self) -> usize {
        self.groups.count()
    }

    fn numbers(&self) -> std::ops::Range<u32> {
        0..self.groups.count() as u32
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = Option<&[u8]>> {
        self.numbers().map(|group| name_of(self.groups.key(group)))
    }

    pub(crate) fn iter<'p>(&'p self, query: &'p Query) -> impl Iterator<Item = Group<'p>> {
        self.numbers().map(|number| Group { groups: &self.groups, layout: &query.layout, number })
    }

    /// Whether merging it into another one takes too long for an async thread.
    pub fn is_slow_to_merge(&self) -> bool {
        self.groups() > GROUPS_INLINE_MAX
    }

    /// Whether encoding it, or computing its result, takes less time than handing it to another thread.
    pub fn is_small(&self) -> bool {
        self.groups() <= GROUPS_SMALL
    }

    /// Memory of the groups in bytes.
    pub fn size_bytes(&self) -> usize {
        self.groups.size_bytes() + if self.groups() > 0 { TABLE_BYTES } else { 0 }
    }

    fn check_count(&self, query: &Query) -> Result<()> {
        let max = query.groups_max;
        if self.groups() > max { Err(AggregateError::TooManyGroups { max }) } else { Ok(()) }
    }

    /// Allocates the table for this number of `groups` at once, if it has none yet.
    pub(crate) fn reserve(&mut self, groups: usize, query: &Query) {
        if self.groups() == 0 && groups > 0 {
            let groups = groups.min(query.groups_max);
            self.groups = Groups::with_capacity(groups, 0, query.layout.states.len());
        }
    }

    /// Returns the number of the group `name`, which is created if it is new. `buffer` is reused between calls.
    #[inline]
    pub(crate) fn find(
        &mut self,
        name: Option<&[u8]>,
        query: &Query,
        buffer: &mut Vec<u8>,
    ) -> Result<u32> {
        write_key(name, buffer);
        let found = self.groups.find(buffer, query.layout.states.len());
        self.check_count(query)?;
        found.map_err(AggregateError::of_groups)
    }

    /// Merges a state into the accumulator `at` of a group, if the query has one there.
    #[inline(always)]
    pub(crate) fn add_state(
        &mut self,
        group: u32,
        at: Option<usize>,
        state: Accumulator,
        query: &Query,
    ) -> Result<()> {
        let Some(at) = at else { return Ok(()) };
        let merged = self.groups.merge_state(at, group, query.layout.states[at], state);
        merged.map_err(AggregateError::of_groups)
    }

    /// Adds a number to the accumulator `at` of a group, if the query has one there.
    #[inline(always)]
    pub(crate) fn add_number(
        &mut self,
        group: u32,
        at: Option<usize>,
        number: Exact,
        query: &Query,
    ) -> Result<()> {
        let Some(at) = at else { return Ok(()) };
        let added = self.groups.add_number(at, query.layout.states[at], group, number);
        added.map_err(AggregateError::of_groups)
    }

    /// Counts rows of a group, and those of them that are skipped.
    #[inline]
    pub(crate) fn add_counts(&mut self, group: u32, [rows, skipped]: [u64; 2], query: &Query) {
        self.groups.add_count(ROWS, group, rows);
        if let Some(at) = query.layout.skipped.filter(|_| skipped > 0) {
            self.groups.add_count(at, group, skipped);
        }
    }

    /// Adds the minimum and the maximum of some numbers to a group, as far as the query has them.
    #[inline(always)]
    pub(crate) fn add_bounds(
        &mut self,
        group: u32,
        [min, max]: [Exact; 2],
        query: &Query,
    ) -> Result<()> {
        self.add_number(group, query.layout.bounds[0], min, query)?;
        self.add_number(group, query.layout.bounds[1], max, query)
    }

    /// Adds the partial of other rows under the same query.
    pub fn merge(&mut self, other: Self, query: &Query) -> Result<()> {
        self.found.merge(&other.found);
        let merged = self.groups.merge(other.groups, &query.layout.states);
        self.check_count(query)?;
        merged.map_err(AggregateError::of_groups)
    }

    /// Merges a copy of a partial with few groups, without copying its table.
    #[doc(hidden)]
    pub fn merge_copy(&mut self, other: &Self, query: &Query) -> Result<()> {
        self.found.merge(&other.found);
        for from in other.iter(query) {
            let group = self.find(from.name(), query, &mut Vec::new())?;
            for at in 0..query.layout.states.len() {
                self.add_state(
                    group,
                    Some(at),
                    other.groups.state(at, from.number).clone(),
                    query,
                )?;
            }
        }
        Ok(())
    }

    /// Whether it is encoded in at most about `bytes_max` bytes. [`Self::split`] assumes the longest encoding, and copies every group.
    pub(crate) fn fits_into(&self, bytes_max: usize, query: &Query) -> bool {
        let bytes = self.groups.size_bytes();
        bytes <= bytes_max / ENCODED_FACTOR_MAX
            || (bytes <= bytes_max && self.has_fixed_widths(query))
    }

    /// Splits this into at least one partial, each of which is encoded in at most about `bytes_max` bytes.
    pub fn split(self, bytes_max: usize) -> Vec<Self> {
        let bytes_max = bytes_max / ENCODED_FACTOR_MAX;
        if self.groups.size_bytes() <= bytes_max {
            return vec![self];
        }
        let (mut found, mut part, mut filled) = (self.found, 0, 0);
        let parts = self.groups.partition(|_, bytes| {
            if filled > 0 && filled + bytes > bytes_max {
                (part, filled) = (part + 1, 0);
            }
            filled += bytes;
            part
        });
        parts.into_iter().map(|groups| Self { groups, found: std::mem::take(&mut found) }).collect()
    }
}
