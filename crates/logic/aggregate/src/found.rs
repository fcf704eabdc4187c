//! Which fields of a query the rows have.

use crate::Query;
use crate::input::Input;

/// A set of bits: the first for any row, and then one for each of `Lowered::required`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Found(pub Vec<u8>);

impl Found {
    pub fn has(&self, bit: usize) -> bool {
        self.0.get(bit / 8).is_some_and(|byte| byte & (1 << (bit % 8)) != 0)
    }

    fn insert(&mut self, bit: usize) {
        self.0.resize(self.0.len().max(bit / 8 + 1), 0);
        self.0[bit / 8] |= 1 << (bit % 8);
    }

    /// Notes at least one row, whether the condition accepts it or not. `have` gets the fields that no earlier row had, each with
    /// its column.
    pub fn note_rows(&mut self, query: &Query, mut have: impl FnMut(&Input, usize) -> bool) {
        self.insert(0);
        for (bit, (input, column)) in (1..).zip(&query.lowered.required) {
            if !self.has(bit) && have(input, *column) {
                self.insert(bit);
            }
        }
    }

    pub fn merge(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, more)| *own |= more);
    }
}
