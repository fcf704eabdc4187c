//! What a packed column keeps beside its values, so that it can write each cell as it was: one byte for each row.

use super::cell::{Cell, NULLS};
use super::layout::{Input, all_hold};
use crate::simd;
use std::mem::discriminant;
use std::ops::Range;

/// Spellings from this one on stand for the [`NULLS`].
pub(crate) const FIRST_NULL: u8 = 0x80;
/// Set for a [`Cell::Plain`].
pub(super) const PLAIN: u8 = 0x40;
/// Set for a JSON string. Each kind of column has its own use for the bits below.
pub(crate) const QUOTED: u8 = 0x20;
/// Stored in place of the spelling of all rows, if one for each follows.
const MIXED: u8 = u8::MAX;

/// The text of a cell without its quotes, and the bits that tell how it was wrapped.
#[inline]
pub(super) fn unwrapped(cell: Cell<'_>) -> (&[u8], u8) {
    match cell {
        Cell::Json([b'"', text @ .., b'"']) => (text, QUOTED),
        Cell::Json(text) => (text, 0),
        Cell::Plain(text) => (text, PLAIN),
        Cell::Missing => (&[], 0),
    }
}

/// The spelling of a cell that is null.
pub(super) fn of_null(cell: Cell<'_>) -> Option<u8> {
    Some(FIRST_NULL + NULLS.iter().position(|null| *null == cell)? as u8)
}

/// The cell with this spelling. Unless it is null, `write` appends its text.
#[inline]
pub(super) fn wrapped(
    spelling: u8,
    buffer: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>),
) -> Cell<'_> {
    if let Some(null) = spelling.checked_sub(FIRST_NULL) {
        return NULLS[usize::from(null)];
    }
    let quote = (spelling & QUOTED != 0).then_some(b'"');
    buffer.clear();
    // Enough for any, so that a new buffer grows only once.
    buffer.reserve(48);
    buffer.extend(quote);
    write(buffer);
    buffer.extend(quote);
    if spelling & PLAIN != 0 { Cell::Plain(buffer) } else { Cell::Json(buffer) }
}

#[derive(Debug, Clone)]
pub(crate) struct Spellings {
    /// Empty if all are `bits`.
    each: Box<[u8]>,
    /// The union of all that are not null.
    bits: u8,
    pub has_nulls: bool,
    pub has_empty_text: bool,
}

impl Spellings {
    /// `None` if all are null.
    pub(crate) fn of(each: &[u8]) -> Option<Self> {
        if *each.first()? < FIRST_NULL && each[1..] == each[..each.len() - 1] {
            return Some(Self {
                each: Box::default(),
                bits: each[0],
                has_nulls: false,
                has_empty_text: false,
            });
        }
        // Three passes that are vectorized are quicker than one that is not.
        if all_hold(each.iter().map(|own| *own >= FIRST_NULL)) {
            return None;
        }
        let bits = each.iter().fold(0, |bits, own| bits | simd::choose(*own < FIRST_NULL, *own, 0));
        let last_null = each
            .iter()
            .copied()
            .fold(0, u8::max)
            .checked_sub(FIRST_NULL)
            .map(|null| NULLS[usize::from(null)]);
        Some(Self {
            each: each.into(),
            bits,
            has_nulls: last_null.is_some(),
            has_empty_text: last_null.is_some_and(Cell::is_empty_text),
        })
    }

    #[inline]
    pub fn get(&self, row: usize) -> u8 {
        self.each.get(row).copied().unwrap_or(self.bits)
    }

    /// Whether each is a JSON string or null.
    pub fn are_quoted(&self) -> bool {
        self.have(QUOTED) && all_hold(self.each.iter().map(|own| own & (QUOTED | FIRST_NULL) != 0))
    }

    pub fn are_equal(&self) -> bool {
        self.each.is_empty()
    }

    /// Whether any has one of these bits.
    pub(super) fn have(&self, bits: u8) -> bool {
        self.bits & bits != 0
    }

    /// Whether any null is of the same variant as `like`.
    pub(super) fn have_null_like(&self, like: Cell<'_>) -> bool {
        let is_there = |(own, null): (u8, Cell<'_>)| {
            discriminant(&null) == discriminant(&like) && self.each.contains(&own)
        };
        self.has_nulls && (FIRST_NULL..).zip(NULLS).any(is_there)
    }

    /// The same for all cells. Not for times, whose spellings are positions.
    pub(super) fn have_variant(&self, like: Cell<'_>) -> bool {
        self.have_null_like(like)
            || match like {
                Cell::Missing => false,
                Cell::Json(_) => !self.all(|own| own & PLAIN != 0),
                Cell::Plain(_) => self.have(PLAIN),
            }
    }

    /// Whether a condition `holds` for all that are not null.
    pub(super) fn all(&self, holds: impl Fn(u8) -> bool) -> bool {
        let each = if self.are_equal() { &[self.bits] } else { &*self.each };
        all_hold(each.iter().map(|own| (*own >= FIRST_NULL) | holds(*own)))
    }

    /// Whether each of `rows`, or of all, is null. `None` if the column has no nulls.
    pub fn nulls(&self, rows: Option<&[u16]>) -> Option<Vec<bool>> {
        self.has_nulls.then(|| simd::select(&self.each, rows, |spelling| spelling >= FIRST_NULL))
    }

    pub(super) fn append(&self, rows: Range<usize>, out: &mut Vec<u8>) {
        match self.are_equal() {
            true => out.resize(out.len() + rows.len(), self.bits),
            false => out.extend_from_slice(&self.each[rows]),
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.push(if self.are_equal() { self.bits } else { MIXED });
        out.extend_from_slice(&self.each);
    }

    pub(super) fn decode(input: &mut Input<'_>, rows: usize) -> Option<Self> {
        let first = [input.byte().filter(|_| rows > 0)?];
        let each = if first == [MIXED] { input.bytes(rows)? } else { &first };
        let are_known = all_hold(each.iter().map(|own| *own < FIRST_NULL + NULLS.len() as u8));
        Self::of(are_known.then_some(each)?)
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.each.len()
    }
}
