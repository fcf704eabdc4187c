//! What a user should know about a result.

use crate::error::excerpt;
use crate::span::Keys;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_types::limits::cut_text;

/// A remark on a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The kind, for programs. `kv.proto` lists the codes.
    pub code: &'static str,
    /// A sentence, which can contain any text of a row.
    pub message: String,
    /// The number of rows or values that it is about.
    pub count: u64,
    /// What it says as an [error](Self::error), if it knows more than its code tells.
    cause: Option<PgError>,
}

pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

impl Warning {
    pub(crate) fn new(code: &'static str, count: u64, mut message: String) -> Self {
        cut_text(&mut message);
        Self { code, message, count, cause: None }
    }

    pub(crate) fn or_error(self, error: PgError) -> Self {
        Self { cause: Some(error), ..self }
    }

    /// The error that takes its place in PostgreSQL's dialect, because a dashboard shows no notices. `None` if the answer is right.
    pub fn error(&self) -> Option<PgError> {
        let state = match self.code {
            "empty_table" | "omitted_columns" | "omitted_tables" | "sampled" => return None,
            // PostgreSQL gives the same answer.
            "rounded_quotient" | "unchanged_letter" | "array_length" => return None,
            "unknown_column" | "unseen_column" => SqlState::UNDEFINED_COLUMN,
            "ambiguous_name" => SqlState::AMBIGUOUS_COLUMN,
            "type_mismatch" | "text_order" | "several_spellings" => SqlState::DATATYPE_MISMATCH,
            "broken_records" => SqlState::INVALID_TEXT_REPRESENTATION,
            "older_node" => SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            _ => SqlState::DATA_EXCEPTION,
        };
        Some(self.cause.clone().unwrap_or_else(|| state.error(&self.message)))
    }

    /// Adds it once. In a full list, the first [error](Self::error) takes the place of the last notice.
    pub(crate) fn add_to(self, all: &mut Vec<Self>, count_max: usize) {
        if all.len() >= count_max
            && self.error().is_some()
            && all.iter().all(|own| own.error().is_none())
        {
            all.truncate(count_max - 1);
        }
        if all.len() < count_max && !all.contains(&self) {
            all.push(self);
        }
    }

    /// For a statement that has found no rows. That is usual within a part of a table.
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

    pub(crate) fn missing(name: &str, rows: u64, is_whole_table: bool, advice: &str) -> Self {
        match is_whole_table {
            true => {
                Self::new("unknown_column", rows, format!("no row has the column {name}; {advice}"))
            }
            false => Self::new(
                "unseen_column",
                rows,
                format!("the column {name} is not in the {} read; {advice}", counted(rows, "row")),
            ),
        }
    }

    pub(crate) fn older_node() -> Self {
        let message = "a node of an older release has rows of this query, so its text may be ordered, compared and converted by the older rules, without further warnings: finish the upgrade of the cluster";
        Self::new("older_node", 0, message.to_owned())
    }

    pub(crate) fn rounded_quotient() -> Self {
        let message = "a quotient is rounded to 18 places, so 1 / 3 * 3 does not equal 1: multiply before you divide, or round both sides of the comparison";
        Self::new("rounded_quotient", 0, message.to_owned())
    }

    pub(crate) fn local_and_instant() -> Self {
        let message = "a local time from AT TIME ZONE counted as UTC beside an instant or a field: convert one of them with AT TIME ZONE, or cast the other to DATE or TIMESTAMP if it is local too";
        Self::new("type_mismatch", 0, message.to_owned())
    }

    pub(crate) fn taken_for_local(time: &str) -> Self {
        let message = format!(
            "{time} was taken for a local time, and AT TIME ZONE made an instant of it: for the local time of a stored instant write just field AT TIME ZONE zone, and read stored local times with strptime"
        );
        Self::new("type_mismatch", 0, message)
    }

    pub(crate) fn unlisted(name: &str) -> Self {
        Self::new(
            "omitted_columns",
            0,
            format!(
                "* leaves out fields that the first rows lack, such as \"{}\": name them, or select _value",
                excerpt(name)
            ),
        )
    }

    pub(crate) fn backslash(pattern: &str) -> Self {
        Self::new(
            "literal_backslash",
            0,
            format!(
                r"the backslash in the pattern '{pattern}' matches a backslash: add ESCAPE '\' if it should escape the wildcard, or else ESCAPE ''"
            ),
        )
    }

    pub(crate) fn hidden_by_alias(name: &str) -> Self {
        Self::new(
            "ambiguous_name",
            0,
            format!(
                "{name} was taken for the alias, but rows also have such a field: rename the alias, or write _value.{name} for the field"
            ),
        )
    }

    pub(crate) fn column_hidden_by_alias(name: &str) -> Self {
        let message = format!(
            "{name} was taken for the alias, but a subquery or a declared table also has such a column: rename the alias, or write the name of that table before the column"
        );
        Self::new("ambiguous_name", 0, message)
    }

    pub(crate) fn taken_for_empty_table(name: &str, table: &str) -> Self {
        let message = format!(
            "{name} was taken for a column of {table}, which has no rows, but rows of another table have such a field: write the name of its table before it"
        );
        Self::new("ambiguous_name", 0, message)
    }

    pub(crate) fn taken_for_sampled(name: &str, table: &str) -> Self {
        let message = format!(
            "{name} was taken for the column of {table}, but later rows of another table have such a field too: write the name of its table before it"
        );
        Self::new("ambiguous_name", 0, message)
    }

    pub(crate) fn days_in_utc() -> Self {
        let message = "days or months were counted in UTC from a time of another zone, so they can miss its midnights and the ends of its months: add the interval to the local time, and write AT TIME ZONE after that";
        Self::new("type_mismatch", 0, message.to_owned())
    }

    pub(crate) fn dates_as_instants(time: &str) -> Self {
        let message = format!(
            "the dates of {time} were taken for midnights in UTC, and AT TIME ZONE gave their local times: cast the field to DATE if its days begin in that zone, or else to TIMESTAMPTZ"
        );
        Self::new("type_mismatch", 0, message)
    }

    pub(crate) fn key_without_prefix(example: &str, prefix: &str) -> Self {
        let message = format!(
            "_key is the whole key, so a value such as '{example}' never equals it: write _key = '{}' || …",
            excerpt(prefix)
        );
        Self::new("type_mismatch", 0, message)
    }

    pub(crate) fn table_or_field(path: &str, is_field: bool) -> Self {
        let taken = if is_field { "a field" } else { "the table" };
        Self::new(
            "ambiguous_name",
            0,
            format!(
                "the first name in {path} was taken for {taken}, but rows also fit the other meaning: leave it out if it is the table, or else write _value.{path}"
            ),
        )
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
