//! Makes one column of pieces of several. It copies integers and codes, which is far quicker than spelling and parsing each cell.

use super::cell::{Cell, Cells};
use super::column::Column;
use super::integers::IntegerColumn;
use indexmap::IndexSet;
use std::ops::Range;

/// Consecutive rows of a column.
pub type Run<'a> = (&'a Column, Range<usize>);

impl Column {
    /// The rows of `runs`, at most 65,536. `None` if they have to be spelled, and take more than `bytes_max` then.
    pub fn splice(runs: &[Run<'_>], bytes_max: usize) -> Option<Self> {
        integers(runs)
            .or_else(|| dictionary(runs))
            .or_else(|| Some(Self::of(&Cells::splice(runs, bytes_max)?)))
    }
}

impl Cells {
    /// The cells of `runs`; `None` if they take more than `bytes_max`.
    pub fn splice(runs: &[Run<'_>], bytes_max: usize) -> Option<Self> {
        let known_bytes = runs.iter().map(|(column, rows)| match column {
            Column::Cells(cells) => cells.byte_range(rows).len(),
            _ => 0,
        });
        let (mut all, mut buffer) =
            (Self::with_capacity(count(runs), known_bytes.sum()), Vec::new());
        for (column, rows) in runs {
            if let Column::Cells(cells) = column {
                all.extend_from(cells, rows.clone());
                continue;
            }
            for row in rows.clone() {
                all.push(column.cell(row, &mut buffer));
                if all.heap_bytes() > bytes_max {
                    return None;
                }
            }
        }
        (all.heap_bytes() <= bytes_max).then_some(all)
    }
}

fn count(runs: &[Run<'_>]) -> usize {
    runs.iter().map(|(_, rows)| rows.len()).sum()
}

fn integers(runs: &[Run<'_>]) -> Option<Column> {
    let runs = runs.iter().map(|(column, rows)| match column {
        Column::Integers(integers) => Some((integers, rows.clone())),
        _ => None,
    });
    IntegerColumn::splice(&runs.collect::<Option<Vec<_>>>()?).map(Column::Integers)
}

/// Recodes the runs, if the longest is of a dictionary and the cells still repeat. Entries without a row are left out.
fn dictionary<'a>(runs: &[Run<'a>]) -> Option<Column> {
    let (main, _) = runs.iter().max_by_key(|(_, rows)| rows.len())?;
    let Column::Dictionary { entries: main_entries, .. } = main else { return None };
    let mut entries: IndexSet<Cell<'a>, foldhash::fast::RandomState> = IndexSet::default();
    let mut code_of = |cell: Cell<'a>| entries.insert_full(cell).0 as u16;
    let (mut all, mut recoded) =
        (Vec::with_capacity(count(runs)), vec![None; main_entries.count()]);
    for (column, rows) in runs.iter().cloned() {
        match column {
            Column::Dictionary { codes, entries } if std::ptr::eq(column, *main) => {
                all.extend(
                    codes[rows].iter().map(|code| usize::from(*code)).map(|code| {
                        *recoded[code].get_or_insert_with(|| code_of(entries.get(code)))
                    }),
                );
            }
            Column::Dictionary { codes, entries } => {
                all.extend(codes[rows].iter().map(|code| code_of(entries.get((*code).into()))));
            }
            Column::Cells(cells) => all.extend(rows.map(|row| code_of(cells.get(row)))),
            Column::Integers(_) | Column::Keys(_) => return None,
        }
    }
    (entries.len() <= all.len() / 2)
        .then(|| Column::Dictionary { codes: all, entries: entries.into_iter().collect() })
}
