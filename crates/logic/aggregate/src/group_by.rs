//! Grouping of rows.

use crate::error::excerpt;
use crate::value::json_text;
use crate::{AggregateError, JsonPath, Result};
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

/// Largest length of a separator, in bytes: it is searched at every position of a key.
const SEPARATOR_MAX: usize = 256;

/// The part of a row that names its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupBy {
    /// The first bytes of the key (the whole key if it is shorter).
    Prefix(usize),
    /// A field of the key.
    Split {
        /// Text between two fields.
        separator: String,
        /// Number of the field, counted from 1.
        field: usize,
    },
    /// The part of a JSON value at a path.
    Json(JsonPath, String),
}

impl GroupBy {
    /// Returns the name of a row's group; `None` is the group `null`. `part` is the key, or the text at the
    /// JSON path.
    ///
    /// A JSON value names its group by its text. A string names it by its content, unless that is also the
    /// text of another JSON value: "5" keeps its quotes, since 5 has none.
    pub(crate) fn group<'a>(&self, part: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Prefix(bytes) => Some(part[..part.len().min(*bytes)].into()),
            Self::Split { separator, field } => {
                let mut rest = part;
                for _ in 1..*field {
                    rest = &rest[find(rest, separator.as_bytes())? + separator.len()..];
                }
                let end = find(rest, separator.as_bytes()).unwrap_or(rest.len());
                Some(rest[..end].into())
            }
            Self::Json(..) if part == b"null" => None,
            Self::Json(..) => {
                let name = json_text(part);
                if part.starts_with(b"\"") && is_json(&name) {
                    let quoted = std::str::from_utf8(&name).ok().map(serde_json::to_string);
                    let quoted = quoted.and_then(|quoted| quoted.ok());
                    return Some(quoted.map_or(part.into(), |text| text.into_bytes().into()));
                }
                Some(name)
            }
        }
    }
}

/// Whether the text is valid JSON without space around it.
pub(crate) fn is_json(text: &[u8]) -> bool {
    let may_begin =
        |b: &u8| matches!(b, b'"' | b'[' | b'{' | b'-' | b't' | b'f' | b'n') || b.is_ascii_digit();
    text.first().is_some_and(may_begin)
        && text.last().is_some_and(|b| !b.is_ascii_whitespace())
        && serde_json::from_slice::<IgnoredAny>(text).is_ok()
}

fn find(text: &[u8], what: &[u8]) -> Option<usize> {
    text.windows(what.len()).position(|window| window == what)
}

impl FromStr for GroupBy {
    type Err = AggregateError;

    fn from_str(text: &str) -> Result<Self> {
        let bad = |why: &str| {
            let text = excerpt(text);
            AggregateError::query(format!(
                "cannot group by {text:?}: {why}; use prefix:BYTES, split:SEPARATOR:FIELD (the first \
                 field is 1), json:PATH or field:NAME"
            ))
        };
        if let Some(bytes) = text.strip_prefix("prefix:") {
            let bytes = bytes.parse().map_err(|_| bad("the length is not a number"))?;
            return Ok(Self::Prefix(bytes));
        }
        if let Some(path) = text.strip_prefix("json:") {
            return Ok(Self::Json(JsonPath::parse(path)?, path.to_owned()));
        }
        let Some(rest) = text.strip_prefix("split:") else {
            return Err(bad("its kind is unknown"));
        };
        // The separator may be a colon.
        let (separator, field) =
            rest.rsplit_once(':').ok_or_else(|| bad("the field is missing"))?;
        if separator.is_empty() {
            return Err(bad("the separator is empty"));
        }
        if separator.len() > SEPARATOR_MAX {
            return Err(bad("the separator is longer than 256 bytes"));
        }
        match field.parse() {
            Ok(0) => Err(bad("fields are counted from 1")),
            Ok(field) => Ok(Self::Split { separator: separator.to_owned(), field }),
            Err(_) => Err(bad("the field is not a number")),
        }
    }
}

impl fmt::Display for GroupBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prefix(bytes) => write!(f, "prefix:{bytes}"),
            Self::Split { separator, field } => write!(f, "split:{separator}:{field}"),
            Self::Json(_, path) => write!(f, "json:{path}"),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn rows_are_assigned_to_groups() {
        let group = |by: &str, key: &str, value: &str| {
            let by: GroupBy = by.parse().unwrap();
            assert_eq!(by.to_string().parse::<GroupBy>().unwrap(), by);
            let part = match &by {
                GroupBy::Json(path, _) => path.find(value.as_bytes())?,
                _ => key,
            };
            let group = by.group(part.as_bytes());
            group.map(|g| String::from_utf8(g.into_owned()).unwrap())
        };
        assert_eq!(group("prefix:3", "abcdef", "").as_deref(), Some("abc"));
        assert_eq!(group("prefix:9", "abc", "").as_deref(), Some("abc"));
        assert_eq!(group("prefix:0", "abc", "").as_deref(), Some(""));
        assert_eq!(group("split:/:1", "user/42/x", "").as_deref(), Some("user"));
        assert_eq!(group("split:/:3", "user/42/x", "").as_deref(), Some("x"));
        assert_eq!(group("split:/:4", "user/42/x", ""), None);
        assert_eq!(group("split::::2", "a::b", "").as_deref(), Some("b"));
        assert_eq!(group("json:a", "k", r#"{"a":"x\ny"}"#).as_deref(), Some("x\ny"));
        assert_eq!(group("json:a", "k", r#"{"a":1.0}"#).as_deref(), Some("1.0"));
        assert_eq!(group("json:a", "k", r#"{"a":null}"#), None);
        assert_eq!(group("json:a", "k", "7"), None);
        // Values of different types have different names.
        for (value, name) in [
            (r#"5"#, "5"),
            (r#""5""#, r#""5""#),
            (r#""\"5\"""#, r#""\"5\"""#),
            (r#""null""#, r#""null""#),
            (r#""true""#, r#""true""#),
            (r#""[1]""#, r#""[1]""#),
            (r#"[1]"#, "[1]"),
            (r#"" 5""#, " 5"),
            (r#""5 ""#, "5 "),
            (r#""5a""#, "5a"),
            (r#""""#, ""),
        ] {
            let row = format!(r#"{{"a":{value}}}"#);
            assert_eq!(group("json:a", "k", &row).as_deref(), Some(name), "{value}");
        }
    }

    #[test]
    fn malformed_groupings_are_rejected() {
        for bad in [
            "",
            "prefix:",
            "prefix:-1",
            "split:/",
            "split::1",
            "split:/:0",
            "split:/:x",
            "json:a..b",
            "key",
        ] {
            assert!(bad.parse::<GroupBy>().is_err(), "{bad}");
        }
    }
}
