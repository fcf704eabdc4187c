//! One field of many rows.

use super::cell::{Cell, Cells};
use super::integers::IntegerColumn;
use super::keys::KeyColumn;
use indexmap::IndexSet;

/// The cells of one field, in the form that is quickest to compute with. No form loses a spelling.
#[derive(Debug, Clone)]
pub enum Column {
    /// Numbers or dates.
    Integers(IntegerColumn),
    /// Few different cells.
    Dictionary {
        /// The position of each row's cell in `entries`.
        codes: Vec<u16>,
        /// The different cells.
        entries: Cells,
    },
    /// The keys of cached rows.
    Keys(KeyColumn),
    /// Anything else.
    Cells(Cells),
}

impl Column {
    /// Chooses the form for at most 65,536 cells.
    pub fn of(cells: &Cells) -> Self {
        let compact = IntegerColumn::of(cells).map(Self::Integers).or_else(|| dictionary(cells));
        compact.unwrap_or_else(|| Self::Cells(cells.clone()))
    }

    /// The cell of a row. It may be written into `buffer`.
    #[inline]
    pub fn cell<'a>(&'a self, row: usize, buffer: &'a mut Vec<u8>) -> Cell<'a> {
        match self {
            Self::Integers(integers) => integers.cell(row, buffer),
            Self::Dictionary { codes, entries } => entries.get(codes[row].into()),
            Self::Keys(keys) => Cell::Plain(keys.key(row, buffer)),
            Self::Cells(cells) => cells.get(row),
        }
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Integers(integers) => integers.heap_bytes(),
                Self::Dictionary { codes, entries } => {
                    size_of_val(&codes[..]) + entries.heap_bytes()
                }
                Self::Keys(keys) => keys.heap_bytes(),
                Self::Cells(cells) => cells.heap_bytes(),
            }
    }
}

/// `None` if more than half of the cells are new, or none of the first ones is repeated.
fn dictionary(cells: &Cells) -> Option<Column> {
    const PROBED: usize = 256;
    let mut entries: IndexSet<Cell<'_>, foldhash::fast::RandomState> = IndexSet::default();
    let mut codes = Vec::with_capacity(cells.count());
    // A short cell is a number, so that it needs no comparison of bytes.
    let mut recent = [(u64::MAX, 0); 256];
    for at in 0..cells.count() {
        let word = cells.word(at);
        let known =
            &mut recent[(word.unwrap_or(0).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as usize];
        if word != Some(known.0) {
            *known = (word.unwrap_or(u64::MAX), entries.insert_full(cells.get(at)).0 as u16);
        }
        codes.push(known.1);
        if entries.len() > cells.count() / 2 || (entries.len(), codes.len()) == (PROBED, PROBED) {
            return None;
        }
    }
    Some(Column::Dictionary { codes, entries: entries.into_iter().collect() })
}
