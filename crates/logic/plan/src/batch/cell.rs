//! Fields as they are stored, and the values that SQL reads in them.

use super::json;
use super::layout::{Input, all_hold, put_all};
use crate::value::{Exact, Value, is_hexadecimal};
use bytes::Bytes;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::OnceLock;

/// One field of one row, as it is spelled there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cell<'a> {
    /// The row lacks the field.
    Missing,
    /// Valid JSON.
    Json(&'a [u8]),
    /// A key, a whole value, or a field of a hash.
    Plain(&'a [u8]),
}

/// The cells that are null. The last are empty text, because that is how an empty cell of a table is imported.
pub(super) const NULLS: [Cell<'static>; 4] =
    [Cell::Missing, Cell::Json(b"null"), Cell::Json(b"\"\""), Cell::Plain(b"")];

#[inline]
fn is_plain_number(text: &[u8]) -> bool {
    json::number(text, 0) == Some(text.len()) && !is_hexadecimal(text)
}

impl<'a> Cell<'a> {
    /// Whether it is text without a character.
    #[inline]
    pub fn is_empty_text(self) -> bool {
        matches!(self, Self::Json(b"\"\"") | Self::Plain(b""))
    }

    /// Whether it is read as a number, although that loses what tells it from other ids: `1.10` in a hash, or `1234e8` in JSON.
    pub fn may_be_id(self) -> bool {
        match self {
            Self::Plain(text @ [start @ .., _, b'0']) => {
                is_plain_number(text)
                    && start.iter().rfind(|byte| !byte.is_ascii_digit()) == Some(&b'.')
            }
            Self::Json(text) => is_hexadecimal(text),
            _ => false,
        }
    }

    /// The text of a cell among [simple](Traits::are_simple) ones, unless it is a number or null.
    #[inline]
    pub(crate) fn simple_text(self) -> Option<&'a [u8]> {
        match self {
            Self::Json([b'"', text @ .., b'"']) if !text.is_empty() => Some(text),
            Self::Plain(text @ [_, ..]) if !is_plain_number(text) => Some(text),
            _ => None,
        }
    }

    /// The stored bytes.
    #[inline]
    pub fn bytes(self) -> Option<&'a [u8]> {
        match self {
            Self::Missing => None,
            Self::Json(bytes) | Self::Plain(bytes) => Some(bytes),
        }
    }

    /// The value, with the type that its spelling shows. Objects and arrays are text.
    pub fn value(self) -> Value {
        match self {
            Self::Json(b"true") => Value::Bool(true),
            Self::Json(b"false") => Value::Bool(false),
            Self::Json(text) if json::number(text, 0).is_some() => {
                Exact::parse(text).map_or(Value::Invalid, Value::Number)
            }
            Self::Plain(text) if is_plain_number(text) => {
                Exact::parse(text).map_or_else(|| self.spelling(), Value::Number)
            }
            _ => self.spelling(),
        }
    }

    /// The value in a column of type `json`. A string is invalid even if it spells an object, because no path leads into it.
    pub fn json(self) -> Value {
        let is_nested = |text: &[u8]| matches!(text, [b'{' | b'[', ..]);
        match self {
            _ if NULLS.contains(&self) => Value::Null,
            Self::Json(text) if is_nested(text) => Value::text(text),
            Self::Plain(whole)
                if let text = whole.trim_ascii()
                    && is_nested(text)
                    && json::value(text, 0) == Some(text.len()) =>
            {
                Value::text(whole)
            }
            _ => Value::Invalid,
        }
    }

    /// The value as text, in which a number keeps its zeros.
    pub fn spelling(self) -> Value {
        let text = match self {
            _ if NULLS.contains(&self) => return Value::Null,
            Self::Json(json) => json::unquoted(json),
            _ => Cow::Borrowed(self.bytes().unwrap_or_default()),
        };
        Value::Text(Bytes::from(text.into_owned()))
    }
}

/// A list of cells in one buffer.
#[derive(Debug, Clone, Default)]
pub struct Cells {
    bytes: Vec<u8>,
    /// The end of each cell in `bytes`, above two bits for its variant.
    ends: Vec<u32>,
    traits: OnceLock<Traits>,
}

/// What holds for the cells of a column, so that a query need not look at each.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Traits {
    /// No cell has more bytes.
    pub longest: u32,
    pub has_empty_text: bool,
    /// Unless this is set, none [may be an id](Cell::may_be_id).
    pub may_have_ids: bool,
    /// Each is null, plain, or a JSON string without an escape.
    pub are_simple: bool,
    /// They are simple, and none is a number.
    pub are_texts: bool,
}

impl Cells {
    pub(super) fn with_capacity(cells: usize, bytes: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(bytes),
            ends: Vec::with_capacity(cells),
            ..Self::default()
        }
    }

    /// Only for the cells of a column, to which none is added.
    pub(super) fn traits(&self) -> Traits {
        *self.traits.get_or_init(|| {
            let are_simple = memchr::memchr(b'\\', &self.bytes).is_none();
            let mut traits = Traits { are_simple, are_texts: are_simple, ..Traits::default() };
            for cell in self.iter() {
                traits.longest = traits.longest.max(cell.bytes().map_or(0, <[u8]>::len) as u32);
                if cell.simple_text().is_none() {
                    traits.has_empty_text |= cell.is_empty_text();
                    traits.may_have_ids |= cell.may_be_id();
                    traits.are_texts &= NULLS.contains(&cell);
                    traits.are_simple &= NULLS.contains(&cell) || matches!(cell, Cell::Plain(_));
                }
            }
            traits
        })
    }

    pub(super) fn are_missing(&self) -> bool {
        self.bytes.is_empty() && self.ends.iter().fold(0, |all, end| all | end) == 0
    }

    /// Where the bytes of `rows` are.
    pub(super) fn byte_range(&self, rows: &Range<usize>) -> Range<usize> {
        let start_of = |row: usize| self.ends[..row].last().map_or(0, |end| *end as usize >> 2);
        start_of(rows.start)..start_of(rows.end)
    }

    /// Appends some `rows` of `other`.
    pub(super) fn extend_from(&mut self, other: &Self, rows: Range<usize>) {
        let bytes = other.byte_range(&rows);
        let shift = (self.bytes.len().wrapping_sub(bytes.start) << 2) as u32;
        self.bytes.extend_from_slice(&other.bytes[bytes]);
        assert!(self.bytes.len() < 1 << 30, "a batch is limited in bytes");
        self.ends.extend(other.ends[rows].iter().map(|end| end.wrapping_add(shift)));
    }

    /// Appends a cell. All of them together must stay below 1 GiB.
    #[inline]
    pub fn push(&mut self, cell: Cell<'_>) {
        self.bytes.extend_from_slice(cell.bytes().unwrap_or_default());
        self.end(cell);
    }

    /// The same for a cell that is a part of `value`. Copying a fixed number of bytes takes two instructions instead of a call.
    #[inline]
    pub(super) fn push_part(&mut self, cell: Cell<'_>, value: &[u8]) {
        let bytes = cell.bytes().unwrap_or_default();
        let rest = value.get(bytes.as_ptr().addr().wrapping_sub(value.as_ptr().addr())..);
        match rest.and_then(<[u8]>::first_chunk::<16>) {
            Some(more) if bytes.len() <= more.len() => {
                let end = self.bytes.len() + bytes.len();
                self.bytes.extend_from_slice(more);
                self.bytes.truncate(end);
                self.end(cell);
            }
            _ => self.push(cell),
        }
    }

    #[inline]
    fn end(&mut self, cell: Cell<'_>) {
        let variant = match cell {
            Cell::Missing => 0,
            Cell::Json(_) => 1,
            Cell::Plain(_) => 2,
        };
        self.ends.push(
            u32::try_from(self.bytes.len() << 2).expect("a batch is limited in bytes") | variant,
        );
    }

    /// The cell at a position.
    #[inline]
    pub fn get(&self, at: usize) -> Cell<'_> {
        let (start, end) = (at.checked_sub(1).map_or(0, |before| self.ends[before]), self.ends[at]);
        let bytes = &self.bytes[start as usize >> 2..end as usize >> 2];
        match end & 3 {
            0 => Cell::Missing,
            1 => Cell::Json(bytes),
            _ => Cell::Plain(bytes),
        }
    }

    /// A number that only equal cells share, for most cells of less than eight bytes. It is never `u64::MAX`.
    #[inline]
    pub(super) fn word(&self, at: usize) -> Option<u64> {
        let (start, end) =
            (at.checked_sub(1).map_or(0, |before| self.ends[before]) & !3, self.ends[at]);
        let length_and_variant = Some(end - start).filter(|both| both >> 2 < 8)?;
        let bytes = u64::from_le_bytes(*self.bytes[start as usize >> 2..].first_chunk()?);
        Some(
            (bytes & !(u64::MAX << (8 * (length_and_variant >> 2)))) << 8
                | u64::from(length_and_variant),
        )
    }

    /// All cells, in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Cell<'_>> {
        (0..self.count()).map(|at| self.get(at))
    }

    /// Number of cells.
    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// Removes all cells, and keeps the memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
        self.traits.take();
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_all(out, &self.ends, u32::to_le_bytes);
        out.extend_from_slice(&self.bytes);
    }

    pub(super) fn decode(input: &mut Input<'_>, rows: usize) -> Option<Self> {
        let ends = input.items(rows, u32::from_le_bytes)?.into_vec();
        let bytes = input.bytes(ends.last().map_or(0, |end| *end as usize >> 2))?;
        let follows = |(before, end): (&u32, &u32)| {
            let (start, variant) = (before & !3, end & 3);
            (start == *end) | ((start < *end) & matches!(variant, 1 | 2))
        };
        let is_valid = ends.split_first().is_none_or(|(first, rest)| {
            follows((&0, first)) && all_hold(ends.iter().zip(rest).map(follows))
        });
        is_valid.then(|| Self { bytes: bytes.to_vec(), ends, traits: OnceLock::new() })
    }

    /// Memory on the heap, in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.bytes.capacity() + self.ends.capacity() * size_of::<u32>()
    }
}

impl<'a> FromIterator<Cell<'a>> for Cells {
    fn from_iter<I: IntoIterator<Item = Cell<'a>>>(cells: I) -> Self {
        let mut all = Self::default();
        cells.into_iter().for_each(|cell| all.push(cell));
        all.bytes.shrink_to_fit();
        all.ends.shrink_to_fit();
        all
    }
}
