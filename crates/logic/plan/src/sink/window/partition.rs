//! The sorted rows of one partition, and their frames.

use super::call::{Edge, Window};
use crate::value::Value;
use crate::value::tuple::Direction;
use std::cmp::Ordering;
use std::ops::Range;

pub(super) struct Partition<'a> {
    pub input: &'a [Vec<Value>],
    /// The positions of its rows in the input.
    pub rows: &'a [usize],
    /// Where each group of peers begins, and then the number of rows.
    pub groups: &'a [usize],
}

/// A row within its partition.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub at: usize,
    pub group: usize,
}

impl Partition<'_> {
    pub fn value(&self, at: usize, column: usize) -> &Value {
        &self.input[self.rows[at]][column]
    }

    pub fn places(&self) -> impl Iterator<Item = Place> {
        let groups = self.groups.windows(2).enumerate();
        groups.flat_map(|(group, ends)| (ends[0]..ends[1]).map(move |at| Place { at, group }))
    }

    /// `order` has the columns of the sort keys.
    pub fn frame(&self, window: &Window, order: &[usize], place: Place) -> Range<usize> {
        let [start, end] = [0, 1].map(|side| self.edge(window, order, place, side));
        start.min(end)..end
    }

    /// The first row of a frame for `side` 0, and the one after its last for 1.
    fn edge(&self, window: &Window, order: &[usize], place: Place, side: usize) -> usize {
        let (Place { at, group }, count) = (place, self.rows.len());
        let moved = |from: usize, by: i64, last: usize| {
            ((from + side) as u64).saturating_add_signed(by).min(last as u64) as usize
        };
        let search = |order_of: &dyn Fn(&Value) -> Ordering| {
            let Direction { descending, nulls_first } = window.directions[0];
            self.rows.partition_point(|row| match &self.input[*row][order[0]] {
                key if key.is_null() => nulls_first,
                key => match order_of(key) {
                    Ordering::Equal => side == 1,
                    other => other.is_gt() == descending,
                },
            })
        };
        match &window.frame[side] {
            Edge::Unbounded => side * count,
            Edge::Rows(by) => moved(at, *by, count),
            Edge::Groups(by) => self.groups[moved(group, *by, self.groups.len() - 1)],
            Edge::Number(by) if let Value::Number(own) = self.value(at, order[0]) => {
                let bound = Value::Number(own.plus(by));
                search(&|key| key.cmp(&bound))
            }
            Edge::Time { by, precedes } if let Value::Time(own) = self.value(at, order[0]) => {
                match own.shifted(*by).map(Value::Time) {
                    Some(bound) => search(&|key| key.cmp(&bound)),
                    None if *precedes == window.directions[0].descending => {
                        search(&|_| Ordering::Less)
                    }
                    None => search(&|_| Ordering::Greater),
                }
            }
            // Only other nulls are within any distance of a null.
            Edge::Number(_) | Edge::Time { .. } => self.groups[group + side],
        }
    }
}
