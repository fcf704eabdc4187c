//! Limits a query to the rows of a declared table, so that an index can answer for that.
//!
//! The pattern precedes the kind of value, as in `keys:"usage/{customer}/{id}" json:units`. A field of its own would break the
//! programs that construct a `QueryText` or an `Index`, and older software would ignore it.

use crate::{AggregateError, Result};
use isotherm_schema::KeyPattern;

const PREFIX: &str = "keys:";

/// The kind of `value` for only the rows whose keys fit a `pattern`. Not a stable API.
#[doc(hidden)]
pub fn value_for_keys(pattern: &str, value: &str) -> String {
    format!("{PREFIX}{} {value}", serde_json::Value::from(pattern))
}

/// Whether a kind of value is such. Not a stable API.
#[doc(hidden)]
pub fn is_value_for_keys(value: &str) -> bool {
    value.starts_with(PREFIX)
}

/// The shape of the keys, if a kind of value has one, and the rest of it.
pub(crate) fn split(value: &str) -> Result<(Option<Vec<u8>>, &str)> {
    let Some(rest) = value.strip_prefix(PREFIX) else { return Ok((None, value)) };
    let mut texts = serde_json::Deserializer::from_str(rest).into_iter::<String>();
    let Some(Ok(pattern)) = texts.next() else {
        return Err(AggregateError::query(
            r#"write a pattern of keys as in keys:"orders/{id}" json:price"#,
        ));
    };
    let pattern: KeyPattern = pattern.parse().map_err(AggregateError::query)?;
    Ok((Some(pattern.shape()), rest[texts.byte_offset()..].trim_start()))
}
