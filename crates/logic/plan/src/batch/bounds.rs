//! What is known of a column without its cells.

use super::cell::{Cell, NULLS};
use super::column::Column;
use super::integers::Meaning;
use serde::{Deserialize, Serialize};

/// The bounds of one column. They are stored with chunks: `FORMAT` in `isotherm-columns` has to change with them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// The number of rows that have the field, even if it is null there.
    pub(crate) having: u32,
    pub(crate) has_nulls: bool,
    pub(crate) extent: Extent,
}

/// What all cells are that are not null. With empty text it is [`Extent::Any`], because a plan can read that as a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Extent {
    /// There are none.
    Nothing,
    Bools,
    /// Numbers without quotes: the least and the greatest as integers, and the decimal places of both.
    Numbers([i64; 2], u8),
    /// Texts of times, in microseconds, and whether they are dates.
    Times([i64; 2], bool),
    /// Other texts, whose value is their spelling, by their bytes.
    Texts([Box<[u8]>; 2]),
    Any,
}

/// Rows that are known only by the bounds of their columns.
pub struct Outline<'b> {
    /// The number of rows that the bounds are of.
    pub rows: usize,
    /// The number of rows that do not count.
    pub hidden: usize,
    /// The bounds of each field of the query, by its position.
    pub bounds: &'b dyn Fn(usize) -> &'b Bounds,
}

impl Outline<'_> {
    /// The number of the rows of all `parts` that count.
    pub fn visible_rows(parts: &[Self]) -> usize {
        parts.iter().map(|part| part.rows - part.hidden).sum()
    }
}

impl Bounds {
    /// The bounds of a field that no row has.
    pub const MISSING: &'static Self =
        &Self { having: 0, has_nulls: true, extent: Extent::Nothing };
    /// No text of its bounds is longer. It is enough for a UUID with a prefix.
    const TEXT_BYTES_MAX: usize = 48;
    /// Most memory of one, in bytes.
    pub const BYTES_MAX: usize = size_of::<Self>() + 2 * Self::TEXT_BYTES_MAX;

    /// Passes over the column, unless it has numbers or times.
    pub fn of(column: &Column) -> Self {
        let having = column.rows_with_field(&[]) as u32;
        let (has_nulls, extent) = match column {
            _ if column.traits().has_empty_text => (true, Extent::Any),
            Column::Integers(_) | Column::Times(_) if let Some(own) = column.integers() => {
                let (min, max) = own.bounds();
                let extent = match (own.meaning(), own.meaning().time()) {
                    (_, Some((step, are_dates))) => {
                        Extent::Times([min * step, max * step], are_dates)
                    }
                    (Meaning::Scaled(scale), _) => Extent::Numbers([min, max], scale as u8),
                    _ => Extent::Any,
                };
                (own.has_nulls(), extent)
            }
            Column::Dictionary { entries: cells, .. } | Column::Cells(cells) => {
                let has_nulls = cells.iter().any(|cell| NULLS.contains(&cell));
                let mut values = cells.iter().filter(|cell| !NULLS.contains(cell));
                let extent = match cells.traits().are_texts {
                    true => of_texts(values.filter_map(Cell::simple_text)),
                    false if values.all(|cell| matches!(cell, Cell::Json(b"true" | b"false"))) => {
                        Extent::Bools
                    }
                    false => Extent::Any,
                };
                (has_nulls, extent)
            }
            // Many different UUIDs are random, so their bounds would reject nothing.
            _ => (true, Extent::Any),
        };
        Self { having, has_nulls, extent }
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let texts = if let Extent::Texts(ends) = &self.extent { &ends[..] } else { &[] };
        size_of::<Self>() + texts.iter().map(|text| text.len()).sum::<usize>()
    }
}

fn of_texts<'c>(texts: impl Iterator<Item = &'c [u8]>) -> Extent {
    let each = texts.map(|text| [text, text]);
    match each.reduce(|[min, max], [text, _]| [min.min(text), max.max(text)]) {
        None => Extent::Nothing,
        Some(ends) if ends.iter().any(|end| end.len() > Bounds::TEXT_BYTES_MAX) => Extent::Any,
        Some(ends) => Extent::Texts(ends.map(Box::from)),
    }
}
