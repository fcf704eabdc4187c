//! Errors of aggregates.

use isotherm_plan::PlanError;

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
    /// A partial was computed by older rules than those of the query.
    #[error("a partial aggregate was computed by rules of an older version")]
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

    pub(crate) fn query(why: impl Into<String>) -> Self {
        Self::Query(why.into())
    }
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, AggregateError>;

/// The beginning of a user's text, for an error message. Keeps messages about long texts short.
pub(crate) fn excerpt(text: &str) -> std::borrow::Cow<'_, str> {
    const CHARS_MAX: usize = 80;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}
