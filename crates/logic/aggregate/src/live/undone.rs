//! An aggregate as it was before its last changes.

use super::marks::RowCounts;
use super::tally::Tally;
use std::collections::HashMap;

/// The groups of a [`LiveAggregate`](crate::LiveAggregate) that changes concern, without these changes.
#[derive(Debug, Default)]
pub struct Undone {
    groups: HashMap<Option<Box<[u8]>>, Tally>,
    /// `None` until a change is taken back.
    pub(super) rows: Option<RowCounts>,
}

impl Undone {
    /// A group without the changes that were taken back so far; at first it is the `current` one.
    pub(super) fn group(
        &mut self,
        group: &Option<Box<[u8]>>,
        current: impl FnOnce(&Option<Box<[u8]>>) -> Tally,
    ) -> &mut Tally {
        self.groups.entry(group.clone()).or_insert_with(|| current(group))
    }

    pub(super) fn get(&self, group: &Option<Box<[u8]>>) -> Option<&Tally> {
        self.groups.get(group)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Option<Box<[u8]>>, &Tally)> {
        self.groups.iter()
    }
}
