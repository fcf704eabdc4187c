//! Tells instants from local times. Both are stored alike, so only the statement shows which kind a value is.

use isotherm_plan::value::Value;

/// What a time value stands for. Where several kinds meet in one column, the greatest variant counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum TimeKind {
    /// A `DATE` or a `TIMESTAMP`. It is a local time for `AT TIME ZONE`, and in UTC beside an instant.
    Plain,
    /// Like `Plain`, but cast from text that may have an offset, so the author may mean an instant.
    Cast,
    /// A wall-clock time in a named zone.
    Local,
    Instant,
}

impl TimeKind {
    /// The kind of a constant that is a time, or a text that spells one.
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
