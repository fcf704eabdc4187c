//! The last changes of an index, with which it answers earlier timestamps.

use crate::limits::{CHANGES_BYTES_MAX, CHANGES_KEPT_MS};
use isotherm_aggregate::Item;
use isotherm_types::Timestamp;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

/// Memory of a late change beside its own: the nodes of a B-tree can be half empty.
const LATE_OVERHEAD_BYTES: usize = size_of::<Change>();

/// A change of a row, as far as the aggregate is concerned.
#[derive(Debug)]
pub struct Change {
    /// Timestamp of the row.
    pub ts: Timestamp,
    /// Number of the leaf.
    pub leaf: usize,
    pub old: Option<Item>,
    pub new: Option<Item>,
}

impl Change {
    fn size_bytes(&self) -> usize {
        let item = |item: &Option<Item>| item.as_ref().map_or(0, Item::size_bytes);
        size_of::<(u64, Self)>() + item(&self.old) + item(&self.new)
    }
}

/// The timestamp of a change and its arrival number, from 1. Timestamps never fall for one row, so this order keeps
/// that of the changes of each row.
type Position = (Timestamp, u64);

/// All changes after a timestamp, which can arrive in any order of their timestamps. Limited in age and in bytes.
#[derive(Debug, Default)]
pub struct ChangeRing {
    /// Changes with ascending timestamps, each with its arrival number.
    changes: VecDeque<(u64, Change)>,
    /// Changes that arrived after one with a higher timestamp. Inserting each of them into `changes` could move
    /// megabytes.
    late: BTreeMap<Position, Change>,
    /// Arrival number of the last change.
    arrived: u64,
    /// The highest arrival number of a change that is not kept.
    dropped: u64,
    bytes: usize,
    since: Timestamp,
    /// There was a change since the last call of [`Self::forget_if_idle`].
    has_changed: bool,
}

impl ChangeRing {
    /// A ring for the changes after `since`.
    pub fn new(since: Timestamp) -> Self {
        Self { since, ..Self::default() }
    }

    /// The lowest timestamp that can be answered.
    pub fn since(&self) -> Timestamp {
        self.since
    }

    /// Arrival number of the last change. A split or merge numbers the changes anew.
    pub fn arrived(&self) -> u64 {
        self.arrived
    }

    /// Adds a change, and forgets the oldest ones.
    pub fn push(&mut self, change: Change) {
        self.arrived += 1;
        if change.ts <= self.since {
            // Every timestamp that can be answered includes it.
            self.dropped = self.arrived;
            return;
        }
        let kept_from = change.ts.minus_ms(CHANGES_KEPT_MS);
        self.has_changed = true;
        self.bytes += change.size_bytes();
        if self.changes.back().is_some_and(|(_, newest)| newest.ts > change.ts) {
            self.bytes += LATE_OVERHEAD_BYTES;
            self.late.insert((change.ts, self.arrived), change);
        } else {
            self.changes.push_back((self.arrived, change));
        }
        while let Some((ts, _)) = self.oldest()
            && (self.bytes > CHANGES_BYTES_MAX || ts < kept_from)
        {
            self.pop_oldest();
        }
    }

    fn oldest(&self) -> Option<Position> {
        let first = self.changes.front().map(|(number, change)| (change.ts, *number));
        first.into_iter().chain(self.late.keys().next().copied()).min()
    }

    fn pop_oldest(&mut self) -> Option<Change> {
        let (ts, number) = self.oldest()?;
        let (change, overhead) = match self.late.remove(&(ts, number)) {
            Some(change) => (change, LATE_OVERHEAD_BYTES),
            None => (self.changes.pop_front()?.1, 0),
        };
        self.bytes -= change.size_bytes() + overhead;
        // The other changes of its timestamp may follow.
        self.since = self.since.max(ts);
        self.dropped = self.dropped.max(number);
        Some(change)
    }

    /// All changes, the oldest first.
    fn into_changes(mut self) -> impl Iterator<Item = Change> {
        std::iter::from_fn(move || self.pop_oldest())
    }

    /// The changes with a timestamp above `at`, the newest first.
    pub fn back_to(&self, at: Timestamp) -> impl Iterator<Item = &Change> {
        let is_later = move |entry: &&(u64, Change)| entry.1.ts > at;
        let mut ascending = self.changes.iter().rev().take_while(is_later).peekable();
        let later: (Bound<Position>, Bound<Position>) =
            (Bound::Excluded((at, u64::MAX)), Bound::Unbounded);
        let mut late = self.late.range(later).rev().peekable();
        std::iter::from_fn(move || {
            let next = ascending.peek().map(|entry| (entry.1.ts, entry.0));
            match late.next_if(|entry| Some(*entry.0) > next) {
                Some((_, change)) => Some(change),
                None => ascending.next().map(|(_, change)| change),
            }
        })
    }

    /// The changes of `leaf` with an arrival number above `arrived`, in that order. `None`: some may be forgotten.
    pub fn arrived_after(&self, arrived: u64, leaf: usize) -> Option<Vec<&Change>> {
        if self.dropped > arrived {
            return None;
        }
        let first = self.changes.partition_point(|(number, _)| *number <= arrived);
        let ascending = self.changes.range(first..).map(|(number, change)| (*number, change));
        let all = ascending.chain(self.late.iter().map(|(position, change)| (position.1, change)));
        let mut found: Vec<_> =
            all.filter(|(number, change)| *number > arrived && change.leaf == leaf).collect();
        found.sort_by_key(|(number, _)| *number);
        Some(found.into_iter().map(|(_, change)| change).collect())
    }

    /// Forgets the changes if there were none since the last call: later ones would remove them otherwise.
    pub fn forget_if_idle(&mut self) {
        if !std::mem::take(&mut self.has_changed)
            && let Some((_, newest)) = self.changes.back()
        {
            let (since, arrived) = (self.since.max(newest.ts), self.arrived);
            *self = Self { arrived, dropped: arrived, ..Self::new(since) };
        }
    }

    /// Returns the changes of the leaves from `first` on, which are numbered from 0 afterwards. If `is_cut`, those of the
    /// leaf `first` are forgotten: they do not say on which side their row is.
    pub fn split_off(&mut self, first: usize, is_cut: bool) -> Self {
        let mut right = Self::new(self.since);
        for change in std::mem::replace(self, Self::new(self.since)).into_changes() {
            match change.leaf.checked_sub(first) {
                None => self.push(change),
                Some(0) if is_cut => {}
                Some(leaf) => right.push(Change { leaf, ..change }),
            }
        }
        right
    }

    /// Adds the changes of `right`, whose leaves are numbered from `first` afterwards.
    pub fn append(&mut self, right: Self, first: usize) {
        let own = std::mem::replace(self, Self::new(self.since.max(right.since)));
        let moved =
            right.into_changes().map(|change| Change { leaf: first + change.leaf, ..change });
        let mut all: Vec<_> = own.into_changes().chain(moved).collect();
        // Stable: a row can change twice at one timestamp.
        all.sort_by_key(|change| change.ts);
        all.into_iter().for_each(|change| self.push(change));
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }
}
