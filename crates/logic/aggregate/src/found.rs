//! Which fields of a query the rows have. A field that no row of the whole span has is probably misspelled, and so an error.

use crate::error::excerpt;
use crate::input::{Input, Place};
use crate::numbers::Needs;
use crate::similar_names::{SimilarNames, spell_field, spell_path};
use crate::{AggregateError, Partial, Query, Result};

/// A set of bits: the first for any row, and then one for each of `Lowered::required`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Found(pub Vec<u8>);

impl Found {
    fn has(&self, bit: usize) -> bool {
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

impl Partial {
    fn missing<'q>(&self, query: &'q Query) -> Option<&'q Input> {
        let mut required = (1..).zip(&query.lowered.required);
        let (_, (input, _)) = required.find(|(bit, _)| !self.found.has(*bit))?;
        self.found.has(0).then_some(input)
    }

    /// Whether it has rows, and none of them has some field of the query.
    #[doc(hidden)]
    pub fn lacks_a_field(&self, query: &Query) -> bool {
        self.missing(query).is_some()
    }

    /// Fails if it [lacks a field](Self::lacks_a_field). The message suggests the closest of the `names`.
    #[doc(hidden)]
    pub fn check_fields(&self, query: &Query, names: &SimilarNames) -> Result<()> {
        let Some(input) = self.missing(query) else { return Ok(()) };
        let spelled = match &input.place {
            Place::Json(path) => spell_path(path.steps()),
            Place::Hash(name) => spell_field(name),
            Place::Key | Place::Value => input.name.clone(),
        };
        let (name, advice) = (excerpt(&input.name), names.advice(&spelled));
        Err(AggregateError::Rows(format!(
            "no row has {name} (write try:{name} if all rows may lack it){advice}"
        )))
    }

    /// Takes the fields that a node has sent beside this partial.
    ///
    /// A node of release 5 sends none, and passes over what it cannot use. So its partial counts only if it proves that every row
    /// had every field, and was used.
    pub(crate) fn set_found(&mut self, sent: Option<&[u8]>, query: &Query) -> Result<()> {
        if let Some(sent) = sent {
            self.found = Found(sent.to_vec());
            return Ok(());
        }
        let (needs, has_field_groups) = (Needs::of(query), query.group.place.is_field());
        let is_proven = query.filter.is_none()
            && (needs.numbers || !needs.distinct)
            && (self.groups.iter())
                .all(|group| group.skipped == 0 && (group.name.is_some() || !has_field_groups));
        if !is_proven {
            return Err(AggregateError::OlderRules);
        }
        if self.groups() > 0 {
            self.found.note_rows(query, |_, _| true);
        }
        Ok(())
    }
}
