//! Functions of text. They count characters of UTF-8, and pass other bytes through.

use memchr::memmem;
use std::collections::BTreeSet;
use std::ops::Range;

/// The position of the first byte of each character.
pub(super) fn starts(text: &[u8]) -> impl DoubleEndedIterator<Item = usize> {
    (0..text.len()).filter(|at| *at == 0 || text[*at] & 0xc0 != 0x80)
}

/// Counts from 1, or from the end if `position` is negative. A negative `length` takes what is before the position.
pub(super) fn substring(text: &[u8], position: i64, length: Option<i64>) -> Range<usize> {
    let first = if position < 0 { position + starts(text).count() as i64 } else { position - 1 };
    let other = length.map_or(i64::MAX, |length| first.saturating_add(length));
    let byte = |character: i64| starts(text).nth(character.max(0) as usize).unwrap_or(text.len());
    byte(first.min(other))..byte(first.max(other))
}

/// Counts from 1, or from the end if `number` is negative. A part that does not exist is empty.
pub(super) fn part(text: &[u8], separator: &[u8], number: i64) -> Range<usize> {
    if separator.is_empty() {
        return substring(text, number, Some(1));
    }
    let ends = || memmem::find_iter(text, separator).chain([text.len()]);
    let index = if number < 0 { number + ends().count() as i64 } else { number - 1 };
    let mut parts =
        ends().scan(0, |start, end| Some(std::mem::replace(start, end + separator.len())..end));
    usize::try_from(index).ok().and_then(|index| parts.nth(index)).unwrap_or(0..0)
}

/// Where `part` occurs in a text. An empty part occurs nowhere.
fn occurrences<'t>(text: &'t [u8], part: &'t [u8]) -> impl Iterator<Item = usize> {
    memmem::find_iter(text, part).take_while(|_| !part.is_empty())
}

/// The size of the result of [`replaced`].
pub(super) fn replaced_bytes(text: &[u8], part: &[u8], new_bytes: usize) -> usize {
    let count = occurrences(text, part).count();
    (text.len() - count * part.len()).saturating_add(count.saturating_mul(new_bytes))
}

/// With `new` in place of each occurrence of `part`.
pub(super) fn replaced(text: &[u8], part: &[u8], new: &[u8]) -> Vec<u8> {
    let (mut out, mut start) = (Vec::with_capacity(text.len()), 0);
    for at in occurrences(text, part) {
        out.extend_from_slice(&text[start..at]);
        out.extend_from_slice(new);
        start = at + part.len();
    }
    out.extend_from_slice(&text[start..]);
    out
}

/// Maps each character to one character, whatever its neighbours are.
pub(super) fn with_case(text: &[u8], is_upper: bool) -> Vec<u8> {
    let mapped = |c: char| match is_upper {
        true => c.to_uppercase().next().filter(|_| c.to_uppercase().len() == 1),
        false => c.to_lowercase().next(),
    };
    let mut out = Vec::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            out.extend(mapped(c).unwrap_or(c).encode_utf8(&mut [0; 4]).as_bytes());
        }
        out.extend(chunk.invalid());
    }
    out
}

fn characters(text: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    text.chunk_by(|_, next| next & 0xc0 == 0x80)
}

/// The space separators of Unicode. A tab and a line break are none.
fn is_space(character: &[u8]) -> bool {
    let is_space =
        |c: char| c.is_whitespace() && !c.is_control() && !matches!(c, '\u{2028}' | '\u{2029}');
    std::str::from_utf8(character).is_ok_and(|character| character.starts_with(is_space))
}

/// Without any of the `unwanted` characters, or else without spaces, at the chosen ends.
pub(super) fn trimmed<'t>(
    text: &'t [u8],
    unwanted: Option<&[u8]>,
    [start, end]: [bool; 2],
) -> &'t [u8] {
    let unwanted = unwanted.map(|all| BTreeSet::from_iter(characters(all)));
    let goes =
        |own: &[u8]| unwanted.as_ref().map_or_else(|| is_space(own), |all| all.contains(own));
    let leading = characters(text).take_while(|own| start && goes(own));
    let rest = &text[leading.map(<[u8]>::len).sum::<usize>()..];
    let trailing = characters(rest).rev().take_while(|own| end && goes(own));
    &rest[..rest.len() - trailing.map(<[u8]>::len).sum::<usize>()]
}
