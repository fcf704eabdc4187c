//! Tells instants from local times. Their values are alike, so only the statement knows which is which.

use isotherm_plan::value::Value;

/// What the values of a time stand for. Where several kinds meet in one column, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum TimeKind {
    /// A `DATE` or a `TIMESTAMP`. It is a local time for `AT TIME ZONE`, and in UTC beside an instant.
    Plain,
    /// The same, but cast from text that may have an offset, so its author may mean an instant.
    Cast,
    /// What the clocks of a named zone show.
    Local,
    Instant,
}

impl TimeKind {
    /// That of a constant which is a time or spells one.
    pub fn of(value: &Value) -> Self {
        let is_instant = match value {
            Value::Text(text) => {
                text.trim_ascii().iter().skip(11).any(|byte| !matches!(byte, b'0'..=b':' | b'.'))
            }
            other => other.to_time().is_some_and(|time| !time.is_date()),
        };
        if is_instant { Self::Instant } else { Self::Plain }
    }
}
