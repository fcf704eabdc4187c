//! What a user may want to know about a result that is right. Whatever can make a result wrong is an error.

use crate::error::excerpt;
use crate::span::Keys;
use isotherm_types::limits::cut_text;

/// A warning about a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The kind, for programs. `kv.proto` lists the codes.
    pub code: &'static str,
    /// A sentence, which can contain any text of a row.
    pub message: String,
    /// The number of rows that it is about, or 0.
    pub count: u64,
}

pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

impl Warning {
    pub(crate) fn new(code: &'static str, count: u64, mut message: String) -> Self {
        cut_text(&mut message);
        Self { code, message, count }
    }

    /// Adds the warning to `all`, unless that has it already or is full.
    pub(crate) fn add_to(self, all: &mut Vec<Self>, count_max: usize) {
        if all.len() < count_max && !all.contains(&self) {
            all.push(self);
        }
    }

    /// The warning for a statement that has found no rows. There is none within a part of a table, where that is usual.
    pub(crate) fn empty(keys: &Keys) -> Option<Self> {
        let table = excerpt(keys.table.as_ref().filter(|_| keys.declared.is_none())?);
        let message = match (&keys.span, keys.is_narrowed) {
            (None, _) => format!(
                "no key can meet the condition; _key is the whole key, which begins with \"{table}\""
            ),
            (Some(_), false) => format!("the table is empty: no key begins with \"{table}\""),
            (Some(_), true) => return None,
        };
        Some(Self::new("empty_table", 0, message))
    }

    pub(crate) fn rounded_quotient() -> Self {
        let message = "a quotient is rounded to 18 places, so 1 / 3 * 3 does not equal 1: multiply before you divide, or round both sides of the comparison";
        Self::new("rounded_quotient", 0, message.to_owned())
    }

    pub(crate) fn sampled(rows: u64) -> Self {
        Self::new(
            "sampled",
            rows,
            format!(
                "this describes the first {}; there may be further fields and types",
                counted(rows, "row")
            ),
        )
    }
}
