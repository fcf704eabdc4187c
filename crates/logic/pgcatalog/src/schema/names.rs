//! Identifiers in text.

use crate::error::{Result, fail};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// PostgreSQL's keywords and their categories, of which `U` is unreserved.
pub(crate) static KEYWORDS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    let lists =
        include_str!("keywords.txt").split(';').filter_map(|list| list.trim().split_once(' '));
    lists
        .flat_map(|(category, words)| words.split_whitespace().map(move |word| (word, category)))
        .collect()
});

/// Puts a name in double quotes, if it needs them.
pub(crate) fn quote(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && KEYWORDS.get(name).is_none_or(|category| *category == "U");
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// The identifiers of a qualified name or a list.
pub(crate) fn split(text: &str, separator: char) -> Result<Vec<String>> {
    const PARTS_MAX: usize = 256;
    let (mut parts, mut part, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut chars = text.chars().chain([separator]).peekable();
    let mut has_ended = false;
    while let Some(c) = chars.next() {
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => part.push(c),
            '"' if is_quoted || part.is_empty() => (has_ended, is_quoted) = (is_quoted, !is_quoted),
            _ if is_quoted && chars.peek().is_some() => part.push(c),
            _ if c.is_ascii_whitespace() => has_ended = !part.is_empty(),
            _ if c == separator && !is_quoted && !part.is_empty() && parts.len() < PARTS_MAX => {
                parts.push(std::mem::take(&mut part));
                has_ended = false;
            }
            _ if c == separator || has_ended => {
                fail!(INVALID_PARAMETER_VALUE, "string is not a valid identifier: \"{text}\"")
            }
            _ => part.push(c.to_ascii_lowercase()),
        }
    }
    Ok(parts)
}
