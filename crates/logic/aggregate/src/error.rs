//! Errors of aggregates.

use isotherm_plan::PlanError;
use isotherm_plan::sink::MEMORY_MAX;
use std::borrow::Cow;

/// Why an aggregate cannot be computed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AggregateError {
    /// The query is invalid. The text says which part, and what is valid.
    #[error("{0}")]
    Query(String),
    /// There are more groups than allowed.
    #[error(
        "there are more than {max} groups: narrow the span or the condition, group by less, or \
         raise the limit of groups"
    )]
    TooManyGroups {
        /// The limit.
        max: usize,
    },
    /// The groups take more memory than one result may.
    #[error(
        "the groups take more than {max} bytes: narrow the span or the condition, group by less, \
         or ask for fewer functions"
    )]
    TooLarge {
        /// The limit.
        max: usize,
    },
    /// A row has a value that cannot be used, or no row has a field. The text names the key or the field, and the way out.
    #[error("{0}")]
    Rows(String),
    /// A partial is from a node that does not check the rows, and may have left out some.
    #[error(
        "a node still runs release 5, which may leave rows out of this total: repeat it when all \
         nodes are upgraded"
    )]
    OlderRules,
    /// A partial cannot be decoded, or does not belong to the query.
    #[error("a partial aggregate is malformed: {0}")]
    Partial(String),
}

impl AggregateError {
    /// Programs match this type exhaustively, so the errors of plans take the nearest variant.
    pub(crate) fn of_plan(error: PlanError) -> Self {
        match error {
            PlanError::Malformed(why) => Self::Partial(why),
            other => Self::Query(other.to_string()),
        }
    }

    /// The error of a table of groups, whose only limit is its memory.
    pub(crate) fn of_groups(error: PlanError) -> Self {
        match error {
            PlanError::Limit(_) => Self::TooLarge { max: MEMORY_MAX },
            other => Self::of_plan(other),
        }
    }

    pub(crate) fn query(why: impl Into<String>) -> Self {
        Self::Query(why.into())
    }
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, AggregateError>;

/// The beginning of a user's text, for an error message. Keeps messages about long texts short.
pub(crate) fn excerpt(text: &str) -> Cow<'_, str> {
    beginning(text, 80)
}

/// A key in quotes, for an error message.
pub(crate) fn quoted_key(key: &[u8]) -> String {
    const CHARS_MAX: usize = 256;
    match std::str::from_utf8(key) {
        Ok(text) => format!("{:?}", beginning(text, CHARS_MAX)),
        Err(_) => format!("b\"{}\"", beginning(&key.escape_ascii().to_string(), CHARS_MAX)),
    }
}

fn beginning(text: &str, chars_max: usize) -> Cow<'_, str> {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}

/// Adds to the `message` of an aggregate where its `try:` goes if the query is that of an `index`. Not a stable API.
#[doc(hidden)]
pub fn advise_for_index(message: &mut String, index: &str) {
    if message.contains("try:") {
        message.push_str(&format!(
            "; try: belongs in the definition of the index {index}, so drop that and create it again"
        ));
    }
}
