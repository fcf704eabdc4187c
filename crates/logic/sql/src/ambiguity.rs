//! The errors for statements that have a result, but probably not the one that their author means. Each names both ways to write it.

use crate::error::{SqlError, excerpt};
use isotherm_pgtypes::SqlState;

fn of_name(why: String) -> SqlError {
    SqlState::AMBIGUOUS_COLUMN.error(why).into()
}

fn of_type(why: impl Into<String>) -> SqlError {
    SqlState::DATATYPE_MISMATCH.error(why).into()
}

pub(crate) fn alias_or_field(name: &str) -> SqlError {
    of_name(format!(
        "{name} is ambiguous, because it is an alias, and rows also have such a field: rename the alias, or write _value.{name} for the field"
    ))
}

pub(crate) fn alias_or_column(name: &str) -> SqlError {
    of_name(format!(
        "{name} is ambiguous, because it is an alias, and a subquery or a declared table also has such a column: rename the alias, or write the name of that table before the column"
    ))
}

pub(crate) fn of_empty_table(name: &str, table: &str) -> SqlError {
    of_name(format!(
        "{name} is ambiguous, because it can be a column of {table}, which has no rows, and rows of another table have such a field: write the name of its table before it"
    ))
}

pub(crate) fn of_later_rows(name: &str, table: &str) -> SqlError {
    of_name(format!(
        "{name} is ambiguous, because it is a column of {table}, and later rows of another table have such a field too: write the name of its table before it"
    ))
}

pub(crate) fn table_or_field(path: &str) -> SqlError {
    of_name(format!(
        "the first name in {path} is ambiguous, because rows fit both the table and a field of that name: leave it out if it is the table, or else write _value.{path}"
    ))
}

pub(crate) fn local_and_instant() -> SqlError {
    of_type(
        "a local time from AT TIME ZONE would be counted as UTC beside an instant or a field: convert one of them with AT TIME ZONE, or cast the other to DATE or TIMESTAMP if it is local too",
    )
}

pub(crate) fn local_or_instant(time: &str) -> SqlError {
    of_type(format!(
        "{time} would be taken for a local time, of which AT TIME ZONE makes an instant: for the local time of a stored instant write just field AT TIME ZONE zone, and read stored local times with strptime"
    ))
}

pub(crate) fn days_in_utc() -> SqlError {
    of_type(
        "days or months would be counted in UTC from a time of another zone, so they can miss its midnights and the ends of its months: add the interval to the local time, and write AT TIME ZONE after that",
    )
}

pub(crate) fn dates_as_instants(time: &str) -> SqlError {
    of_type(format!(
        "the dates of {time} would be taken for midnights in UTC, of which AT TIME ZONE gives the local times: cast the field to DATE if its days begin in that zone, or else to TIMESTAMPTZ"
    ))
}

pub(crate) fn key_without_prefix(example: &str, prefix: &str) -> SqlError {
    of_type(format!(
        "_key is the whole key, so a value such as '{example}' never equals it: write _key = '{}' || …, or cast the value to TEXT if others are whole keys",
        excerpt(prefix)
    ))
}

pub(crate) fn backslash(pattern: &str) -> SqlError {
    SqlError::new(format!(
        r"the backslash in the pattern '{pattern}' is ambiguous: add ESCAPE '\' if it should escape the wildcard, or ESCAPE '' if it should match a backslash"
    ))
}
