//! An aggregate as it was before its last changes.

use super::tally::Tally;
use std::collections::HashMap;

/// The groups of a [`LiveAggregate`](crate::LiveAggregate) that changes concern, without these changes.
#[derive(Debug, Default)]
pub struct Undone(HashMap<Option<Box<[u8]>>, Tally>);

impl Undone {
    /// A group without the changes that were taken back so far; at first it is the `current` one.
    pub(super) fn group(
        &mut self,
        group: &Option<Box<[u8]>>,
        current: impl FnOnce(&Option<Box<[u8]>>) -> Tally,
    ) -> &mut Tally {
        self.0.entry(group.clone()).or_insert_with(|| current(group))
    }

    pub(super) fn get(&self, group: &Option<Box<[u8]>>) -> Option<&Tally> {
        self.0.get(group)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Option<Box<[u8]>>, &Tally)> {
        self.0.iter()
    }
}
