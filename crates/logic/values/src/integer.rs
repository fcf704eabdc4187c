//! Integers as text.

use crate::limits::INTEGER_BYTES_MAX;
use crate::result::ValueError;

/// Parses the shortest decimal text of an integer, as Redis does: `+5`, `007`, `-0` and spaces are refused.
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let is_shortest = matches!(text, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    if !is_shortest || text.len() > INTEGER_BYTES_MAX {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// Adds `by` to the integer `old`, or to 0. Fails with `invalid` if `old` is not an integer.
pub(crate) fn add(old: Option<&[u8]>, by: i64, invalid: ValueError) -> Result<i64, ValueError> {
    let old = old.map_or(Some(0), parse_integer).ok_or(invalid)?;
    old.checked_add(by).ok_or(ValueError::Overflow)
}
