//! A tail as columns. Each read extends what the last one has parsed, so a dashboard pays only for the changes since its last query.

use crate::bounds::LazyBounds;
use crate::segment::ColumnSegment;
use crate::tail::{Tail, effect};
use isotherm_plan::batch::Field;
use isotherm_types::Timestamp;
use std::ops::Range;

/// The effect of the first `changes` of a tail, which holds for all timestamps in `times`.
pub(crate) struct Delta {
    changes: usize,
    times: Range<Timestamp>,
    /// The rows of the base that have changed, ascending.
    pub replaced: Vec<u16>,
    /// The new versions of those rows, and the new rows.
    pub segment: ColumnSegment,
    pub bounds: LazyBounds,
}

impl Delta {
    /// Parses `fields` and the `kept` fields of the whole `tail` of `base`. `None` if they are too large.
    pub fn parse(
        base: &ColumnSegment,
        tail: &Tail,
        at: Timestamp,
        fields: &[Field],
        kept: &[Field],
    ) -> Option<Self> {
        let (keys, rows) = effect(tail.until(at));
        let replaced = keys.iter().filter_map(|key| base.find(key)).collect();
        Some(Self::new(
            tail,
            at,
            replaced,
            ColumnSegment::parse_for(&rows, fields, kept, &[], false)?,
        ))
    }

    /// This delta plus the changes up to `at` that it lacks. `None` if it may have later changes, or if the result would be
    /// too large.
    pub fn extended(&self, base: &ColumnSegment, tail: &Tail, at: Timestamp) -> Option<Self> {
        let (seen, arrived) =
            tail.changes().split_at_checked(self.changes).filter(|_| self.times.start <= at)?;
        let lacking = seen.iter().filter(|change| change.ts >= self.times.end).chain(arrived);
        let (keys, rows) = effect(lacking.filter(|change| change.ts <= at));
        let mut replaced: Vec<u16> = keys.iter().filter_map(|key| base.find(key)).collect();
        replaced.extend(&self.replaced);
        replaced.sort();
        replaced.dedup();
        Some(Self::new(tail, at, replaced, self.segment.updated(&keys, &rows)?))
    }

    fn new(tail: &Tail, at: Timestamp, replaced: Vec<u16>, segment: ColumnSegment) -> Self {
        let times = || tail.changes().iter().map(|change| change.ts);
        let times = times().filter(|ts| *ts <= at).max().unwrap_or_default()
            ..times().filter(|ts| *ts > at).min().unwrap_or(Timestamp::MAX);
        Self {
            changes: tail.changes().len(),
            times,
            replaced,
            bounds: LazyBounds::new(&segment),
            segment,
        }
    }

    /// Whether this delta is the effect of `tail` at `at`.
    pub fn shows(&self, tail: &Tail, at: Timestamp) -> bool {
        self.changes == tail.changes().len() && self.times.contains(&at)
    }

    pub fn has(&self, fields: &[Field]) -> bool {
        self.segment.positions(fields).is_some()
    }

    pub fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + self.replaced.capacity() * size_of::<u16>()
            + self.segment.size_bytes()
            + LazyBounds::bytes_max(&self.segment)
    }
}
