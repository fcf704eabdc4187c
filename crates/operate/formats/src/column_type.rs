//! The types that an import has given to the columns of its records.

use crate::message::{NAMES_MAX, excerpt};
use serde::Serialize;

/// How a column was stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ImportedType {
    /// Its name in the records.
    pub name: String,
    /// `text`, `number`, `date`, `timestamp`, `boolean`, `json`, `binary`, or `empty` if it had no value.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// The format of the first date that was converted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date_format: Option<String>,
    /// Number of placeholders that `--no-null` has kept as text in a column of another type.
    pub other_cells: u64,
}

impl ImportedType {
    /// A line for a terminal, with the first columns. `None` if there are none.
    pub fn line(columns: &[Self]) -> Option<String> {
        let show = |column: &Self| match (excerpt(&column.name), column.other_cells) {
            (name, 0) => format!("{name} {}", column.kind),
            (name, count) => format!("{name} {} ({count} as text)", column.kind),
        };
        let mut shown: Vec<_> = columns.iter().take(NAMES_MAX).map(show).collect();
        shown.extend((columns.len() > NAMES_MAX).then(|| "…".to_owned()));
        (!shown.is_empty()).then(|| format!("types: {}", shown.join(", ")))
    }
}
