//! Loops over packed columns for a front end whose rules go by the spelling of cells. They spell as few cells as they can.

use crate::batch::spellings::{FIRST_NULL, QUOTED};
use crate::batch::{Cell, Column, Meaning, decimals::SCIENTIFIC};
use crate::byte_set::ByteSet;
use crate::error::Result;
use crate::expr::{Comparison, Integers, Vector, Wide, vector::truth};
use crate::sink::key_finder::{KeyFinder, Tokens, UNKNOWN, offsets, resolve};
use std::cmp::Ordering;

/// The longest cell whose group is cached, in bytes.
const CELL_BYTES_MAX: usize = 256;
/// Most cells whose groups are cached.
const CELLS_MAX: usize = 1 << 16;

fn row_at(rows: Option<&[u16]>, at: usize) -> usize {
    rows.map_or(at, |rows| rows[at].into())
}

/// Remembers the groups of the cells of one field, which are either all JSON or all plain.
#[derive(Default)]
pub struct CellGroups {
    finder: KeyFinder,
    /// The spelling of the integers that the finder knows by their value alone.
    spelling: Option<u8>,
    cells: ByteSet,
    of_cells: Vec<u32>,
}

impl CellGroups {
    /// Its memory that grows with the groups, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.finder.size_bytes() + self.cells.size_bytes()
    }

    /// The groups of ascending `rows`, or of all. `group_of` gets new cells in order, and must treat a missing one like `null`.
    pub fn find(
        &mut self,
        column: &Column,
        rows: Option<&[u16]>,
        mut group_of: impl FnMut(Cell<'_>) -> u32,
    ) -> Result<Vec<u32>> {
        let (all, mut buffer) = (0..rows.map_or(column.count(), <[u16]>::len), Vec::new());
        let selected = all.clone().map(|at| row_at(rows, at));
        let look_up = |at| Ok(group_of(column.cell(row_at(rows, at), &mut buffer)));
        match column {
            Column::Integers(own) | Column::Quoted(own) => {
                let (integers, spelling) = (Integers::of(own, rows), own.spellings.get(0));
                if own.spellings.are_equal()
                    && *self.spelling.get_or_insert(spelling) == spelling
                    && let Some(first) = self.finder.cover(&integers)
                {
                    return resolve(
                        offsets(&integers, first, 0),
                        &mut self.finder.by_integer,
                        look_up,
                    );
                }
                let tokens = integers
                    .values
                    .iter()
                    .zip(selected)
                    .map(|(value, row)| (*value as u64, own.spellings.get(row).into()));
                self.finder.find_tokens((Tokens::Quoted(own.meaning()), None), tokens, look_up)
            }
            Column::Uuids(own) if !own.spellings.has_empty_text => {
                let tokens = selected
                    .map(|row| own.uuids[row])
                    .map(|uuid| (uuid as u64, (uuid >> 64) as u64));
                self.finder.find_tokens(
                    (Tokens::Uuids, own.spellings.nulls(rows).as_deref()),
                    tokens,
                    look_up,
                )
            }
            Column::Cells(cells) => {
                Ok(selected.map(|row| self.of_cell(cells.get(row), &mut group_of)).collect())
            }
            _ => {
                let look_up = |at| {
                    Ok(self.of_cell(column.cell(row_at(rows, at), &mut buffer), &mut group_of))
                };
                let Column::Dictionary { codes, entries } = column else {
                    return all.map(look_up).collect();
                };
                resolve(
                    codes.map(rows, |code| code as u32),
                    &mut vec![UNKNOWN; entries.count()],
                    look_up,
                )
            }
        }
    }

    #[inline]
    fn of_cell(&mut self, cell: Cell<'_>, group_of: impl FnOnce(Cell<'_>) -> u32) -> u32 {
        let has_capacity =
            |bytes: &&[u8]| bytes.len() <= CELL_BYTES_MAX && self.cells.count() < CELLS_MAX;
        let Some(bytes) = cell.bytes().filter(has_capacity) else { return group_of(cell) };
        let (number, is_new) = self.cells.insert(bytes);
        if is_new {
            self.of_cells.push(group_of(cell));
        }
        self.of_cells[number as usize]
    }
}

/// The numbers that ascending `rows` of a packed column spell, or all its rows, in quotes or not. `None` for other columns.
pub fn numbers(column: &Column, rows: Option<&[u16]>) -> Option<Vector> {
    match column {
        Column::Integers(own) | Column::Quoted(own)
            if matches!(own.meaning(), Meaning::Scaled(_)) =>
        {
            Some(Vector::Integers(Integers::of(own, rows)))
        }
        Column::Decimals(own) => {
            let (units, scale) = own.units(rows);
            Some(Vector::Wide(Wide { units, scale, nulls: own.spellings.nulls(rows) }))
        }
        _ => None,
    }
}

/// The units of a packed number without quotes or an exponent, and their decimal places.
#[inline]
pub fn bare_number(column: &Column, row: usize) -> Option<(i64, u32)> {
    match column {
        Column::Integers(own) | Column::Quoted(own)
            if let Meaning::Scaled(scale) = own.meaning() =>
        {
            (own.spellings.get(row) & (FIRST_NULL | QUOTED) == 0).then(|| (own.integer(row), scale))
        }
        Column::Decimals(own) => (own.spellings.get(row) & (FIRST_NULL | QUOTED | SCIENTIFIC) == 0)
            .then(|| (own.digits[row], own.places[row].into())),
        _ => None,
    }
}

/// Compares ascending `rows` of a packed column, or all, with a constant. It is false for a cell that has no order.
///
/// Among cells that differ only in their digits and sign, `order_of` must ascend with their values, or always be `None`. So
/// each answer also decides for all lower or all higher ones.
pub fn compare(
    column: &Column,
    rows: Option<&[u16]>,
    comparison: Comparison,
    order_of: impl Fn(Cell<'_>) -> Option<Ordering>,
) -> Option<Vector> {
    let (spellings, mut buffer) = (column.spellings()?, Vec::new());
    let selected = (0..rows.map_or(column.count(), <[u16]>::len)).map(|at| row_at(rows, at));
    let ranks: Vec<i128> = match column {
        Column::Uuids(own) => selected.map(|row| own.uuids[row] as i128 ^ i128::MIN).collect(),
        Column::Decimals(own) => own.units(rows).0,
        Column::Times(own) => {
            let parts = own
                .instants
                .integers(rows)
                .into_iter()
                .zip(own.nanos.map(rows, |nanos| nanos as u16));
            parts.map(|(units, nanos)| i128::from(units) << 64 | i128::from(nanos)).collect()
        }
        _ => column.integers()?.integers(rows).into_iter().map(i128::from).collect(),
    };
    let outcomes =
        [Ordering::Less, Ordering::Greater].map(|order| truth::of(comparison.holds(order)));
    // For each spelling: the ranks that may be equal, whether it has no order, and a rank that is equal.
    let mut known = [(i128::MIN, i128::MAX, false, None); 256];
    let mut truths = vec![truth::FALSE; ranks.len()];
    // Times mostly ascend, so the last one and a sample decide for most.
    for (start, step) in [(ranks.len().saturating_sub(1), 1), (0, 64), (0, 1)] {
        for at in (start..ranks.len()).step_by(step) {
            let (rank, row) = (ranks[at], row_at(rows, at));
            let (low, high, is_unordered, equal) = &mut known[usize::from(spellings.get(row))];
            if (rank < *low) | (rank > *high) {
                truths[at] = outcomes[usize::from(rank > *high)];
            } else if !*is_unordered {
                let order = if *equal == Some(rank) {
                    Some(Ordering::Equal)
                } else {
                    order_of(column.cell(row, &mut buffer))
                };
                match order {
                    Some(Ordering::Less) => *low = rank.saturating_add(1),
                    Some(Ordering::Greater) => *high = rank.saturating_sub(1),
                    Some(Ordering::Equal) => *equal = Some(rank),
                    None => *is_unordered = true,
                }
                truths[at] = truth::of(order.is_some_and(|order| comparison.holds(order)));
            }
        }
    }
    Some(Vector::Truths(truths))
}
