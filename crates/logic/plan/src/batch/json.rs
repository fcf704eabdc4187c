//! Finds the ends of JSON values, and validates them on the way. It accepts exactly what `serde_json` can skip.
//!
//! Each function takes the position of a value's first byte, and returns that after its last; `None` if it is not JSON.

use serde::de::IgnoredAny;
use std::borrow::Cow;

#[inline(always)]
pub(super) fn skip_space(text: &[u8], mut at: usize) -> usize {
    while text
        .get(at)
        .is_some_and(|byte| *byte <= b' ' && matches!(byte, b' ' | b'\t' | b'\n' | b'\r'))
    {
        at += 1;
    }
    at
}

/// The position of the next quote, backslash or control character. Looks at eight bytes at once.
#[inline(always)]
fn next_special(text: &[u8], mut at: usize) -> Option<usize> {
    const ONES: u64 = u64::MAX / 255;
    while let Some(word) = text.get(at..)?.first_chunk() {
        let word = u64::from_le_bytes(*word);
        // A byte below the subtrahend borrows, which sets its highest bit. Flipping bit 1 makes a quote the byte 0x20.
        let low = (word ^ (ONES * 2)).wrapping_sub(ONES * 0x21);
        let backslash = (word ^ (ONES * 0x5c)).wrapping_sub(ONES);
        let found = (low | backslash) & !word & (ONES << 7);
        if found != 0 {
            return Some(at + found.trailing_zeros() as usize / 8);
        }
        at += 8;
    }
    Some(at + text[at..].iter().position(|byte| matches!(byte, b'"' | b'\\' | ..0x20))?)
}

/// Also returns whether the string has escapes.
#[inline(always)]
fn string(text: &[u8], at: usize) -> Option<(usize, bool)> {
    let end = next_special(text, at + 1)?;
    if text[end] == b'"' { Some((end + 1, false)) } else { Some((unusual(text, at)?, true)) }
}

#[inline(always)]
fn digits(text: &[u8], start: usize) -> Option<usize> {
    let mut at = start;
    while text.get(at).is_some_and(u8::is_ascii_digit) {
        at += 1;
    }
    (at > start).then_some(at)
}

#[inline(always)]
pub(super) fn number(text: &[u8], mut at: usize) -> Option<usize> {
    at += usize::from(*text.get(at)? == b'-');
    at = if *text.get(at)? == b'0' { at + 1 } else { digits(text, at)? };
    if text.get(at) == Some(&b'.') {
        at = digits(text, at + 1)?;
    }
    if let Some(b'e' | b'E') = text.get(at) {
        at = digits(text, at + 1 + usize::from(matches!(text.get(at + 1), Some(b'+' | b'-'))))?;
    }
    Some(at)
}

/// Objects, arrays and strings with escapes are left to the library.
#[inline(never)]
fn unusual(text: &[u8], at: usize) -> Option<usize> {
    let mut values = serde_json::Deserializer::from_slice(&text[at..]).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    Some(at + values.byte_offset())
}

#[inline(always)]
pub(super) fn value(text: &[u8], at: usize) -> Option<usize> {
    let word = |word: &[u8]| text[at..].starts_with(word).then_some(at + word.len());
    match text.get(at)? {
        b'"' => Some(string(text, at)?.0),
        ..=b'9' => number(text, at),
        b'{' | b'[' => unusual(text, at),
        _ => word(b"null").or_else(|| word(b"true")).or_else(|| word(b"false")),
    }
}

/// Walks over the comma-separated items between the bracket at `at` and `close`.
#[inline(always)]
pub(super) fn items(
    text: &[u8],
    at: usize,
    close: u8,
    mut item: impl FnMut(usize) -> Option<usize>,
) -> Option<usize> {
    let mut at = skip_space(text, at + 1);
    if *text.get(at)? == close {
        return Some(at + 1);
    }
    loop {
        at = skip_space(text, item(at)?);
        match *text.get(at)? {
            b',' => at = skip_space(text, at + 1),
            other => return (other == close).then_some(at + 1),
        }
    }
}

/// Walks over an object. `member` gets each name and the position of its value, and returns the end of that.
#[inline(always)]
pub(super) fn object(
    text: &[u8],
    at: usize,
    mut member: impl FnMut(&[u8], usize) -> Option<usize>,
) -> Option<usize> {
    let mut unescaped = String::new();
    items(text, at, b'}', |at| {
        let (end, has_escapes) = string(text, (*text.get(at)? == b'"').then_some(at)?)?;
        let colon = skip_space(text, end);
        let start = (*text.get(colon)? == b':').then(|| skip_space(text, colon + 1))?;
        let mut name = &text[at + 1..end - 1];
        if has_escapes {
            // No query can name half of a surrogate pair.
            let Ok(decoded) = serde_json::from_slice(&text[at..end]) else {
                return value(text, start);
            };
            unescaped = decoded;
            name = unescaped.as_bytes();
        }
        member(name, start)
    })
}

/// The content of a string. Other values, and strings that are not Unicode, stay as they are.
pub(super) fn unquoted(json: &[u8]) -> Cow<'_, [u8]> {
    match json {
        [b'"', content @ .., b'"'] if !content.contains(&b'\\') => content.into(),
        [b'"', ..] => serde_json::from_slice::<String>(json)
            .map_or(json.into(), |text| text.into_bytes().into()),
        _ => json.into(),
    }
}

/// A hash as an object of strings. Bytes that are not UTF-8 stay as they are.
pub(super) fn of_hash(hash: &[u8], out: &mut Vec<u8>) {
    out.push(b'{');
    for (name, value) in isotherm_values::hash::fields(hash) {
        for (text, separator) in [(name, b':'), (value, b',')] {
            out.push(b'"');
            for byte in text {
                match byte {
                    b'"' | b'\\' => out.extend([b'\\', *byte]),
                    ..0x20 => out.extend(format!("\\u{byte:04x}").bytes()),
                    _ => out.push(*byte),
                }
            }
            out.extend([b'"', separator]);
        }
    }
    out.pop_if(|last| *last == b',');
    out.push(b'}');
}

/// The number of elements, if `text` is an array.
pub(crate) fn array_length(text: &[u8]) -> Option<u64> {
    let (text, mut count) = (text.trim_ascii(), 0);
    let counted = |at| value(text, at).inspect(|_| count += 1);
    (text.first() == Some(&b'[') && items(text, 0, b']', counted)? == text.len()).then_some(count)
}
