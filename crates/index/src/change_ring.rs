//! The last changes of an index, with which it answers earlier timestamps.

use crate::limits::{CHANGES_BYTES_MAX, CHANGES_KEPT_MS};
use isotherm_aggregate::Item;
use isotherm_types::Timestamp;
use std::collections::VecDeque;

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
        size_of::<Self>() + item(&self.old) + item(&self.new)
    }
}

/// All changes after a timestamp, in the order of their timestamps. Limited in age and in bytes.
#[derive(Debug, Default)]
pub struct ChangeRing {
    changes: VecDeque<Change>,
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

    /// Adds the newest change, and forgets the oldest ones.
    pub fn push(&mut self, change: Change) {
        let kept_from = change.ts.minus_ms(CHANGES_KEPT_MS);
        self.has_changed = true;
        self.bytes += change.size_bytes();
        self.changes.push_back(change);
        while let Some(oldest) = self.changes.front()
            && (self.bytes > CHANGES_BYTES_MAX || oldest.ts < kept_from)
        {
            // The other changes of its timestamp may follow.
            self.since = self.since.max(oldest.ts);
            self.bytes -= oldest.size_bytes();
            self.changes.pop_front();
        }
    }

    /// The changes after `at`, the oldest first.
    pub fn after(
        &self,
        at: Timestamp,
    ) -> impl DoubleEndedIterator<Item = &Change> + ExactSizeIterator {
        self.changes.range(self.changes.partition_point(|change| change.ts <= at)..)
    }

    /// Forgets the changes if there were none since the last call: later ones would remove them otherwise.
    pub fn forget_if_idle(&mut self) {
        if !std::mem::take(&mut self.has_changed)
            && let Some(last) = self.changes.back()
        {
            *self = Self::new(self.since.max(last.ts));
        }
    }

    /// Returns the changes of the leaves from `first` on, which are numbered from 0 afterwards. If `is_cut`, those of the
    /// leaf `first` are forgotten: they do not say on which side their row is.
    pub fn split_off(&mut self, first: usize, is_cut: bool) -> Self {
        let mut right = Self::new(self.since);
        for change in std::mem::replace(self, Self::new(self.since)).changes {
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
            right.changes.into_iter().map(|change| Change { leaf: first + change.leaf, ..change });
        let mut all: Vec<_> = own.changes.into_iter().chain(moved).collect();
        // Stable: a row can change twice at one timestamp.
        all.sort_by_key(|change| change.ts);
        all.into_iter().for_each(|change| self.push(change));
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }
}
