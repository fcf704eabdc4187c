//! Makes one column of pieces of several. It copies integers and codes, which is far quicker than spelling and parsing each cell.

use super::cell::{Cell, Cells};
use super::column::Column;
use super::decimals::DecimalColumn;
use super::integers::IntegerColumn;
use super::times::TimeColumn;
use super::uuids::UuidColumn;
use indexmap::IndexSet;
use std::ops::Range;

/// Consecutive rows of a column.
pub type Run<'a> = (&'a Column, Range<usize>);

impl Column {
    /// The rows of `runs`, at most 65,536. `None` if they have to be spelled, and take more than `bytes_max` then.
    pub fn splice(runs: &[Run<'_>], bytes_max: usize) -> Option<Self> {
        in_same_form(runs, bytes_max).or_else(|| Some(Self::of(&Cells::splice(runs, bytes_max)?)))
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

/// The runs in the form of the longest one, if they fit it.
fn in_same_form(runs: &[Run<'_>], bytes_max: usize) -> Option<Column> {
    macro_rules! all {
        ($form:pat => $inner:expr) => {
            &runs
                .iter()
                .map(
                    |(column, rows)| {
                        if let $form = column { Some(($inner, rows.clone())) } else { None }
                    },
                )
                .collect::<Option<Vec<_>>>()?
        };
    }
    Some(match runs.iter().max_by_key(|(_, rows)| rows.len())?.0 {
        Column::Integers(_) | Column::Quoted(_) => Column::of_integers(IntegerColumn::splice(
            all!(Column::Integers(own) | Column::Quoted(own) => own),
        )?),
        Column::Times(_) => {
            Column::Times(TimeColumn::splice(all!(Column::Times(own) => &**own))?.into())
        }
        Column::Decimals(_) => {
            Column::Decimals(DecimalColumn::splice(all!(Column::Decimals(own) => own))?)
        }
        Column::Uuids(_) => Column::Uuids(UuidColumn::splice(all!(Column::Uuids(own) => own))?),
        main => dictionary(main, runs, bytes_max)?,
    })
}

/// Recodes the runs, if `main` is a dictionary and the cells still repeat. Entries without a row are left out.
fn dictionary(main: &Column, runs: &[Run<'_>], bytes_max: usize) -> Option<Column> {
    let Column::Dictionary { codes, entries: known } = main else { return None };
    let others = Vec::from_iter(runs.iter().filter(|run| !std::ptr::eq(run.0, main)).cloned());
    let others = Cells::splice(&others, bytes_max)?;
    let mut others = others.iter();
    let mut entries: IndexSet<Cell<'_>, foldhash::fast::RandomState> = IndexSet::default();
    let mut code_of = |cell| entries.insert_full(cell).0 as u16;
    let (mut all, mut recoded) = (Vec::with_capacity(count(runs)), vec![None; known.count()]);
    for (column, rows) in runs.iter().cloned() {
        if std::ptr::eq(column, main) {
            codes.append(rows, &mut all, |code| {
                *recoded[code as usize].get_or_insert_with(|| code_of(known.get(code as usize)))
            });
        } else {
            all.extend(others.by_ref().take(rows.len()).map(&mut code_of));
        }
    }
    (entries.len() <= all.len() / 2).then(|| Column::of_codes(&all, entries.into_iter().collect()))
}
