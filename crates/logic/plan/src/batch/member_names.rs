//! The names that some rows have, so that `*` need not look at each row for one that it leaves out.

use super::field::{Field, Step};
use serde::{Deserialize, Serialize};

/// Most names that are listed, and the bytes of the longest.
const COUNT_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 64;

/// The top-level names of some rows, and perhaps of others that are gone. They are stored with chunks: `FORMAT` in
/// `isotherm-columns` has to change with them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberNames {
    /// Ascending.
    names: Vec<Box<[u8]>>,
    /// Whether some did not fit.
    has_others: bool,
    /// Whether a row is no record.
    pub(super) has_plain_values: bool,
}

impl MemberNames {
    pub(super) fn add(&mut self, name: &[u8]) {
        if !self.has_others
            && let Err(at) = self.names.binary_search_by(|own| own[..].cmp(name))
        {
            self.has_others = self.names.len() == COUNT_MAX || name.len() > NAME_BYTES_MAX;
            if self.has_others {
                self.names = Vec::new()
            } else {
                self.names.insert(at, name.into())
            }
        }
    }

    /// The names in both sets of rows together.
    pub fn union(&self, other: &Self) -> Self {
        let (mut all, rest) =
            if other.has_others { (other.clone(), self) } else { (self.clone(), other) };
        rest.names.iter().for_each(|name| all.add(name));
        Self { has_plain_values: self.has_plain_values || other.has_plain_values, ..all }
    }

    /// Whether no row has a [`Field::Unlisted`] after these `fields`.
    pub fn are_listed(&self, fields: &[Field]) -> bool {
        let is_listed = |name: &[u8]| {
            fields.iter().any(|field| {
                matches!(field, Field::Path(steps, _) if steps.first().and_then(Step::name) == Some(name))
            })
        };
        !self.has_others
            && (!self.has_plain_values || fields.contains(&Field::Value))
            && self.names.iter().all(|name| is_listed(name))
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + self.names.iter().map(|name| size_of_val(name) + name.len()).sum::<usize>()
    }
}
