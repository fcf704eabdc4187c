//! The values of SQL parameters and results.

use bytes::Bytes;
use isotherm_proto::v1::{self, sql_value::Kind};
use std::fmt;

/// A value in SQL. The values of one column can have different variants, because rows have no schema.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SqlValue {
    /// No value.
    Null,
    /// True or false.
    Bool(bool),
    /// Exact decimal digits, such as `-12.5`. Very large and very small numbers have an exponent.
    Number(String),
    /// Text. As a parameter it converts where a number, a boolean or a time is needed.
    Text(String),
    /// Text that is not UTF-8.
    Binary(Bytes),
    /// `2026-03-01`
    Date(String),
    /// ISO 8601. Results are in UTC: `2026-03-01T12:30:00.25Z`.
    Timestamp(String),
}

impl SqlValue {
    /// The text of anything but null.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Null => None,
            Self::Bool(truth) => Some(if *truth { b"true" } else { b"false" }),
            Self::Number(text) | Self::Text(text) | Self::Date(text) | Self::Timestamp(text) => {
                Some(text.as_bytes())
            }
            Self::Binary(bytes) => Some(bytes),
        }
    }

    pub(super) fn of_message(message: v1::SqlValue) -> Self {
        match message.kind {
            None => Self::Null,
            Some(Kind::Boolean(truth)) => Self::Bool(truth),
            Some(Kind::Number(text)) => Self::Number(text),
            Some(Kind::Text(text)) => Self::Text(text),
            Some(Kind::Binary(bytes)) => Self::Binary(bytes),
            Some(Kind::Date(text)) => Self::Date(text),
            Some(Kind::Timestamp(text)) => Self::Timestamp(text),
        }
    }

    pub(super) fn into_message(self) -> v1::SqlValue {
        let kind = match self {
            Self::Null => None,
            Self::Bool(truth) => Some(Kind::Boolean(truth)),
            Self::Number(text) => Some(Kind::Number(text)),
            Self::Text(text) => Some(Kind::Text(text)),
            Self::Binary(bytes) => Some(Kind::Binary(bytes)),
            Self::Date(text) => Some(Kind::Date(text)),
            Self::Timestamp(text) => Some(Kind::Timestamp(text)),
        };
        v1::SqlValue { kind }
    }
}

/// Null is shown as `NULL`, and bytes that are not UTF-8 as replacement characters.
impl fmt::Display for SqlValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&String::from_utf8_lossy(self.as_bytes().unwrap_or(b"NULL")))
    }
}

impl From<bool> for SqlValue {
    fn from(truth: bool) -> Self {
        Self::Bool(truth)
    }
}

impl From<i64> for SqlValue {
    fn from(number: i64) -> Self {
        Self::Number(number.to_string())
    }
}

impl From<&str> for SqlValue {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for SqlValue {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}
