//! One field of many rows.

use super::cell::{Cell, Cells, Traits};
use super::decimals::DecimalColumn;
use super::integers::{IntegerColumn, Meaning};
use super::keys::KeyColumn;
use super::packed::Packed;
use super::spellings::{FIRST_NULL, PLAIN, QUOTED, Spellings};
use super::times::TimeColumn;
use super::uuids::UuidColumn;
use indexmap::IndexSet;
use std::mem::discriminant;

/// No cell of a packed column is longer.
const PACKED_BYTES_MAX: u32 = 44;
/// With so few different UUIDs a dictionary is smaller, and no slower.
const FEW_UUIDS: usize = 128;

/// The cells of one field, in the form that is quickest to compute with. No form loses a spelling.
#[derive(Debug, Clone)]
pub enum Column {
    /// Numbers or dates, whose integers determine their values.
    Integers(IntegerColumn),
    /// Numbers of which some are JSON strings, and so text until they are converted.
    Quoted(IntegerColumn),
    /// Texts of times.
    Times(Box<TimeColumn>),
    /// Numbers with many digits, in quotes or not.
    Decimals(DecimalColumn),
    /// Texts of UUIDs.
    Uuids(UuidColumn),
    /// Few different cells.
    Dictionary {
        /// The position of each row's cell in `entries`.
        codes: Packed,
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
        if cells.are_missing() {
            let codes = Packed::of(std::iter::repeat_n(0, cells.count()), 0);
            return Self::Dictionary { codes, entries: Cells::from_iter([Cell::Missing]) };
        }
        IntegerColumn::of(cells)
            .map(Self::of_integers)
            .or_else(|| Some(Self::Times(TimeColumn::of(cells)?.into())))
            .or_else(|| DecimalColumn::of(cells).map(Self::Decimals))
            .or_else(|| dictionary(cells, FEW_UUIDS))
            .or_else(|| UuidColumn::of(cells).map(Self::Uuids))
            .or_else(|| dictionary(cells, usize::MAX))
            .unwrap_or_else(|| Self::Cells(cells.clone()))
    }

    pub(super) fn of_integers(integers: IntegerColumn) -> Self {
        let is_quoted = integers.meaning() != Meaning::DateText && integers.spellings.have(QUOTED);
        if is_quoted { Self::Quoted(integers) } else { Self::Integers(integers) }
    }

    pub(super) fn of_codes(codes: &[u16], entries: Cells) -> Self {
        let max = entries.count().saturating_sub(1) as u64;
        Self::Dictionary {
            codes: Packed::of(codes.iter().map(|code| u64::from(*code)), max),
            entries,
        }
    }

    /// The cell of a row. It may be written into `buffer`.
    #[inline]
    pub fn cell<'a>(&'a self, row: usize, buffer: &'a mut Vec<u8>) -> Cell<'a> {
        match self {
            Self::Integers(integers) | Self::Quoted(integers) => integers.cell(row, buffer),
            Self::Times(times) => times.cell(row, buffer),
            Self::Decimals(decimals) => decimals.cell(row, buffer),
            Self::Uuids(uuids) => uuids.cell(row, buffer),
            Self::Dictionary { codes, entries } => entries.get(codes.get(row) as usize),
            Self::Keys(keys) => Cell::Plain(keys.key(row, buffer)),
            Self::Cells(cells) => cells.get(row),
        }
    }

    pub(crate) fn count(&self) -> usize {
        match self {
            Self::Integers(integers) | Self::Quoted(integers) => integers.count(),
            Self::Times(times) => times.instants.count(),
            Self::Decimals(decimals) => decimals.count(),
            Self::Uuids(uuids) => uuids.uuids.len(),
            Self::Dictionary { codes, .. } => codes.count(),
            Self::Keys(keys) => keys.count(),
            Self::Cells(cells) => cells.count(),
        }
    }

    /// The numbers or times that its cells spell, if it has them as integers.
    pub(crate) fn integers(&self) -> Option<&IntegerColumn> {
        match self {
            Self::Integers(integers) | Self::Quoted(integers) => Some(integers),
            Self::Times(times) => Some(&times.instants),
            _ => None,
        }
    }

    /// Whether its [integers](Self::integers) may stand for times that name an offset.
    pub(crate) fn has_offsets(&self) -> bool {
        matches!(self, Self::Times(times) if times.has_offsets())
    }

    /// `None` unless it is packed.
    pub(crate) fn spellings(&self) -> Option<&Spellings> {
        match self {
            Self::Decimals(decimals) => Some(&decimals.spellings),
            Self::Uuids(uuids) => Some(&uuids.spellings),
            _ => self.integers().map(|integers| &integers.spellings),
        }
    }

    /// Whether it is known without a search that no row has the field.
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Dictionary { entries, .. } if entries.are_missing())
    }

    /// Whether any cell is of the same variant as `like`. The entries of a dictionary count even if no row has them.
    pub fn has_variant(&self, like: Cell<'_>) -> bool {
        match self {
            Self::Dictionary { entries: cells, .. } | Self::Cells(cells) => {
                cells.iter().any(|cell| discriminant(&cell) == discriminant(&like))
            }
            Self::Keys(_) => matches!(like, Cell::Plain(_)),
            Self::Times(times) => times.has_variant(like),
            packed => packed.spellings().is_some_and(|all| all.have_variant(like)),
        }
    }

    /// How many of its rows have the field, beside the `hidden` ones.
    pub(crate) fn rows_with_field(&self, hidden: &[u16]) -> u64 {
        let count = |lacks: &dyn Fn(usize) -> bool| {
            let having = (0..self.count()).filter(|row| !lacks(*row)).count();
            having - hidden.iter().filter(|row| !lacks(usize::from(**row))).count()
        };
        let rows = match (self, self.spellings()) {
            _ if self.is_missing() => 0,
            // The first of the nulls is the missing cell.
            (_, Some(all)) if all.has_nulls => count(&|row| all.get(row) == FIRST_NULL),
            (Self::Dictionary { codes, entries }, _)
                if entries.iter().any(|cell| cell == Cell::Missing) =>
            {
                count(&|row| entries.get(codes.get(row) as usize) == Cell::Missing)
            }
            (Self::Cells(cells), _) => count(&|row| cells.get(row) == Cell::Missing),
            _ => self.count() - hidden.len(),
        };
        rows as u64
    }

    /// Whether it is known that the value of each cell is its spelling.
    pub(crate) fn has_only_texts(&self) -> bool {
        match self {
            Self::Uuids(_) => true,
            Self::Quoted(own) => own.spellings.are_quoted(),
            _ => self.traits().are_texts,
        }
    }

    pub(crate) fn traits(&self) -> Traits {
        let may_have_ids = match self {
            Self::Dictionary { entries: cells, .. } | Self::Cells(cells) => return cells.traits(),
            Self::Keys(keys) => {
                return Traits { longest: keys.longest() as u32, ..Traits::default() };
            }
            Self::Integers(own) | Self::Quoted(own) => {
                matches!(own.meaning(), Meaning::Scaled(2..)) && own.spellings.have(PLAIN)
            }
            Self::Decimals(own) => own.spellings.have(PLAIN),
            Self::Times(_) | Self::Uuids(_) => false,
        };
        let has_empty_text = self.spellings().is_some_and(|spellings| spellings.has_empty_text);
        Traits { longest: PACKED_BYTES_MAX, has_empty_text, may_have_ids, ..Traits::default() }
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Integers(integers) | Self::Quoted(integers) => integers.heap_bytes(),
                Self::Times(times) => times.heap_bytes(),
                Self::Decimals(decimals) => decimals.heap_bytes(),
                Self::Uuids(uuids) => uuids.heap_bytes(),
                Self::Dictionary { codes, entries } => codes.heap_bytes() + entries.heap_bytes(),
                Self::Keys(keys) => keys.heap_bytes(),
                Self::Cells(cells) => cells.heap_bytes(),
            }
    }
}

/// `None` if more than half of the cells or more than `entries_max` are new, or none of the first ones is repeated.
fn dictionary(cells: &Cells, entries_max: usize) -> Option<Column> {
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
        if entries.len() > entries_max.min(cells.count() / 2)
            || (entries.len(), codes.len()) == (PROBED, PROBED)
        {
            return None;
        }
    }
    Some(Column::of_codes(&codes, entries.into_iter().collect()))
}
