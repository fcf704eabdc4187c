//! The aggregate of a set of rows that changes.

use super::item::Item;
use super::kept::Kept;
use super::marks::{Mark, RowCounts};
use super::tally::Tally;
use super::undone::Undone;
use crate::{Partial, Query, Result};
use indexmap::IndexMap;

/// The aggregate of a set of rows, to which rows are added and from which they are removed.
#[derive(Debug, Clone)]
pub struct LiveAggregate {
    kept: Kept,
    /// The rows in all groups, and those that are left out.
    rows: RowCounts,
    groups: Groups,
}

#[derive(Debug, Clone)]
enum Groups {
    /// Rows are not grouped.
    One(Tally),
    Many {
        /// In the order of their creation, and so of their places in memory: a total reads all of them.
        groups: IndexMap<Option<Box<[u8]>>, Tally>,
        bytes: usize,
    },
}

impl LiveAggregate {
    /// The aggregate of no rows, for an index that is defined by `index`.
    pub fn new(index: &Query) -> Self {
        let kept = Kept::of(index);
        let groups = match index.is_grouped() {
            false => Groups::One(Tally::new(kept)),
            true => Groups::Many { groups: IndexMap::new(), bytes: 0 },
        };
        Self { kept, rows: RowCounts::default(), groups }
    }

    /// Adds a row.
    pub fn add(&mut self, item: &Item) {
        self.rows.change(item.marks, true);
        let number = item.number.as_ref();
        match &mut self.groups {
            _ if item.is_left_out() => {}
            Groups::One(tally) => tally.add(number),
            Groups::Many { groups, bytes } => {
                if let Some(tally) = groups.get_mut(&item.group) {
                    return tally.add(number);
                }
                let mut tally = Tally::new(self.kept);
                tally.add(number);
                *bytes += group_bytes(&item.group, &tally);
                groups.insert(item.group.clone(), tally);
            }
        }
    }

    /// Removes a row that was added.
    pub fn remove(&mut self, item: &Item) {
        self.rows.change(item.marks, false);
        let number = item.number.as_ref();
        match &mut self.groups {
            _ if item.is_left_out() => {}
            Groups::One(tally) => tally.remove(number),
            Groups::Many { groups, bytes } => {
                let Some(tally) = groups.get_mut(&item.group) else { return };
                tally.remove(number);
                if tally.rows == 0 {
                    *bytes -= group_bytes(&item.group, tally);
                    groups.swap_remove(&item.group);
                }
            }
        }
    }

    /// Number of rows.
    pub fn rows(&self) -> u64 {
        self.rows.all
    }

    /// Whether `query` fails for one of the rows, or cannot take their numbers from an index, as they were before the changes in
    /// `undone`.
    pub fn has_unusable_rows(&self, query: &Query, undone: Option<&Undone>) -> bool {
        self.rows_before(undone).need_scan(query)
    }

    fn rows_before<'a>(&'a self, undone: Option<&'a Undone>) -> &'a RowCounts {
        undone.and_then(|undone| undone.rows.as_ref()).unwrap_or(&self.rows)
    }

    fn note_fields(&self, partial: &mut Partial, query: &Query, undone: Option<&Undone>) {
        let rows = self.rows_before(undone);
        let inside = rows.all - rows.with(Mark::LeftOut);
        partial.found.note_rows(query, |input, _| {
            let is_group = input.place == query.group.place;
            rows.with(if is_group { Mark::NoGroup } else { Mark::NoValue }) < inside
        });
    }

    /// Whether reading the rows again would make an unknown result known. Not as long as there are numbers that do not
    /// fit into 128 bits.
    pub fn is_repairable(&self) -> bool {
        match &self.groups {
            Groups::One(tally) => !tally.has_wide(),
            Groups::Many { groups, .. } => !groups.values().any(Tally::has_wide),
        }
    }

    /// Number of groups.
    pub fn groups(&self) -> usize {
        match &self.groups {
            Groups::One(_) => 1,
            Groups::Many { groups, .. } => groups.len(),
        }
    }

    /// Takes back the change of a row from `old` to `new` in `undone`. The last change comes first.
    pub fn undo(&self, undone: &mut Undone, old: Option<&Item>, new: Option<&Item>) {
        let rows = undone.rows.get_or_insert_with(|| self.rows.clone());
        new.iter().for_each(|new| rows.change(new.marks, false));
        old.iter().for_each(|old| rows.change(old.marks, true));
        // A copy of the group, which has no rows if there is none.
        let current = |group: &Option<Box<[u8]>>| match &self.groups {
            Groups::One(tally) => tally.clone(),
            Groups::Many { groups, .. } => {
                groups.get(group).cloned().unwrap_or_else(|| Tally::new(self.kept))
            }
        };
        if let Some(new) = new.filter(|item| !item.is_left_out()) {
            undone.group(&new.group, current).remove(new.number.as_ref());
        }
        if let Some(old) = old.filter(|item| !item.is_left_out()) {
            undone.group(&old.group, current).add(old.number.as_ref());
        }
    }

    /// Adds the result of `query` to `partial`, as it was before the changes in `undone`. Returns whether it is known:
    /// otherwise the rows have to be read, and `partial` is unchanged. The index must have what the query needs
    /// ([`Query::is_answered_by`]).
    pub fn merge_into(
        &self,
        partial: &mut Partial,
        query: &Query,
        undone: Option<&Undone>,
    ) -> Result<bool> {
        if self.has_unusable_rows(query, undone) {
            return Ok(false);
        }
        let (one, many) = match &self.groups {
            Groups::One(tally) => (Some((&None, tally)), None),
            Groups::Many { groups, .. } => (None, Some(groups)),
        };
        let current = one.into_iter().chain(many.into_iter().flatten());
        let unchanged =
            current.filter(|(name, _)| undone.is_none_or(|own| own.get(name).is_none()));
        let all = unchanged.chain(undone.into_iter().flat_map(Undone::iter));
        let tallies = Vec::from_iter(all.filter(|(_, tally)| tally.rows > 0));
        if !tallies.iter().all(|(_, tally)| tally.answers(query)) {
            return Ok(false);
        }
        if !tallies.is_empty() {
            self.note_fields(partial, query, undone);
        }
        partial.reserve(tallies.len(), query);
        let mut key = Vec::new();
        for (name, tally) in tallies {
            let group = partial.find(name.as_deref(), query, &mut key)?;
            tally.merge_into(partial, group, query)?;
        }
        Ok(true)
    }

    /// Whether it keeps the smallest and the largest values.
    pub fn has_extremes(&self) -> bool {
        self.kept.extremes
    }

    /// Memory in bytes, without that of `Self`.
    pub fn heap_bytes(&self) -> usize {
        let groups = match &self.groups {
            Groups::One(tally) => tally.size_bytes() - size_of::<Tally>(),
            Groups::Many { bytes, .. } => *bytes,
        };
        groups + self.rows.heap_bytes()
    }
}

/// Memory of a group, with its place in the table.
fn group_bytes(name: &Option<Box<[u8]>>, tally: &Tally) -> usize {
    32 + name.as_ref().map_or(0, |name| name.len()) + tally.size_bytes()
}
