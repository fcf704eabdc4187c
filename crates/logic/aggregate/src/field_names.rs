//! All fields of hashes that a query reads, found in one pass over a value.
//!
//! `ValueSource` and `GroupBy` have no variant for a field, because programs match them exhaustively.

use crate::{AggregateError, Result};
use std::collections::BTreeMap;

/// Names of fields. Each has a slot.
#[derive(Debug, Clone, Default)]
pub(crate) struct FieldNames(BTreeMap<Vec<u8>, usize>);

impl FieldNames {
    /// Adds the field of `field:NAME` or `field:["NAME"]`, and returns its slot; `None` for any other text. Equal names
    /// share a slot.
    pub fn parse(&mut self, text: &str) -> Result<Option<usize>> {
        let Some(name) = text.strip_prefix("field:") else { return Ok(None) };
        let name = match name.strip_prefix("[\"") {
            Some(quoted) => quoted.strip_suffix("\"]"),
            None => (!name.is_empty()).then_some(name),
        };
        let why = "name the field of a hash as field:NAME or field:[\"NAME\"]";
        let name = name.ok_or_else(|| AggregateError::query(why))?;
        let new = self.0.len();
        Ok(Some(*self.0.entry(name.as_bytes().to_vec()).or_insert(new)))
    }

    /// Number of slots.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The name in a slot.
    pub fn name(&self, slot: Option<usize>) -> Option<&[u8]> {
        self.0.iter().find(|(_, own)| Some(**own) == slot).map(|(name, _)| name.as_slice())
    }

    /// Calls `found` with the slot and the value of each of these fields that `hash` has.
    pub fn find<'r>(&self, hash: &'r [u8], mut found: impl FnMut(usize, &'r [u8])) {
        for (name, value) in isotherm_values::hash::fields(hash) {
            if let Some(slot) = self.0.get(name) {
                found(*slot, value);
            }
        }
    }
}
