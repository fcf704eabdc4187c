//! Patterns of `LIKE`, in which `%` matches any text, and `_` one character.

use super::text::starts;
use memchr::memmem;
use std::borrow::Cow;
use std::ops::Range;

/// A pattern whose escape characters are removed.
#[derive(Debug)]
pub struct Pattern<'a> {
    bytes: Cow<'a, [u8]>,
    /// The ascending positions of each `%` and `_` that matches only itself.
    escaped: Vec<usize>,
}

impl<'a> Pattern<'a> {
    /// A pattern without an escape character.
    pub fn plain(pattern: &'a [u8]) -> Self {
        Self { bytes: pattern.into(), escaped: Vec::new() }
    }

    /// The character after `escape` matches only itself. `None` if the pattern ends before that character.
    pub fn with_escape(pattern: &[u8], escape: u8) -> Option<Self> {
        let (mut bytes, mut escaped) = (Vec::with_capacity(pattern.len()), Vec::new());
        let mut rest = pattern.iter().copied();
        while let Some(mut byte) = rest.next() {
            if byte == escape {
                byte = rest.next()?;
                if matches!(byte, b'%' | b'_') {
                    escaped.push(bytes.len());
                }
            }
            bytes.push(byte);
        }
        Some(Self { bytes: bytes.into(), escaped })
    }

    /// The pattern of all texts that begin with `prefix`.
    pub fn of_prefix(prefix: &[u8]) -> Self {
        let escaped = memchr::memchr2_iter(b'%', b'_', prefix).collect();
        Self { bytes: [prefix, b"%"].concat().into(), escaped }
    }

    /// Its text, without the escape characters.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether [`Self::bytes`] alone has the same meaning.
    pub fn is_plain(&self) -> bool {
        self.escaped.is_empty()
    }

    /// The positions of its wildcards in [`Self::bytes`].
    pub fn wildcards(&self) -> impl Iterator<Item = usize> {
        (0..self.bytes.len()).filter(|at| self.has(b'%', *at) || self.has(b'_', *at))
    }

    fn has(&self, wildcard: u8, at: usize) -> bool {
        self.bytes[at] == wildcard && self.escaped.binary_search(&at).is_err()
    }

    /// Takes linear time unless the pattern has both wildcards.
    pub(super) fn matches(&self, text: &[u8]) -> bool {
        let length = self.bytes.len();
        let mut gaps = (0..length).filter(|at| self.has(b'%', *at));
        let Some(mut gap) = gaps.next() else { return self.after(text, 0..length) == Some(&[]) };
        let Some(mut rest) = self.after(text, 0..gap) else { return false };
        // The earliest match of each piece leaves the most for the others.
        for next in gaps {
            let Some(later) = self.after_earliest(rest, gap + 1..next) else { return false };
            (rest, gap) = (later, next);
        }
        self.ends(rest, gap + 1..length)
    }

    /// The text of a piece between two `%`, unless it has a wildcard.
    fn literal(&self, piece: Range<usize>) -> Option<&[u8]> {
        piece.clone().all(|at| !self.has(b'_', at)).then(|| &self.bytes[piece])
    }

    /// The rest of `text` after a beginning that matches `piece`.
    fn after<'t>(&self, text: &'t [u8], mut piece: Range<usize>) -> Option<&'t [u8]> {
        piece.try_fold(text, |text, at| match self.has(b'_', at) {
            true => text.get(starts(text).nth(1).unwrap_or(text.len().max(1))..),
            false => text.strip_prefix(&[self.bytes[at]]),
        })
    }

    fn after_earliest<'t>(&self, text: &'t [u8], piece: Range<usize>) -> Option<&'t [u8]> {
        match self.literal(piece.clone()) {
            Some(literal) => memmem::find(text, literal).map(|at| &text[at + literal.len()..]),
            None => starts(text).find_map(|at| self.after(&text[at..], piece.clone())),
        }
    }

    fn ends(&self, text: &[u8], piece: Range<usize>) -> bool {
        if let Some(literal) = self.literal(piece.clone()) {
            return text.ends_with(literal);
        }
        let start = starts(text).nth_back(starts(&self.bytes[piece.clone()]).count() - 1);
        start.and_then(|at| self.after(&text[at..], piece)) == Some(&[])
    }
}
