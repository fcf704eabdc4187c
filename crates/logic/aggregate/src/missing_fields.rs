//! A field that no row of the whole span has is probably misspelled, and so an error.

use crate::error::excerpt;
use crate::found::Found;
use crate::input::{Input, Place};
use crate::similar_names::{SimilarNames, spell_field, spell_path};
use crate::{AggregateError, Partial, Query, Result};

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
        let (layout, has_field_groups) = (&query.layout, query.group.place.is_field());
        let is_proven = query.filter.is_none()
            && (layout.has_numbers() || layout.distinct.is_none())
            && self
                .iter(query)
                .all(|group| group.skipped() == 0 && (group.name().is_some() || !has_field_groups));
        if !is_proven {
            return Err(AggregateError::OlderRules);
        }
        if self.groups() > 0 {
            self.found.note_rows(query, |_, _| true);
        }
        Ok(())
    }
}
