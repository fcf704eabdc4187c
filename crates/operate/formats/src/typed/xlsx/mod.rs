//! Reads one sheet of a workbook. `archive` checks the file, `sheet` reads cells, and `table` decides which are rows.

mod archive;
mod number_formats;
mod sheet;
mod sums;
mod table;

use crate::columns::position_of;
use crate::message::{listed, problem, quoted};
use crate::sink::Sink;
use crate::typed::damage::{damaged, guarded};
use crate::typed::value::TypedValue;
use archive::Ambiguities;
use calamine::{Reader, SheetType};
use sheet::{Sheet, Workbook};
use std::fs::File;
use std::io::{self, BufReader};

/// Most rows of a sheet that counts as a mere note.
const NOTE_ROWS_MAX: usize = 20;

/// Sends every row, until the sink closes. The line of a row is its number in the sheet.
pub fn read(file: File, sink: &mut Sink<'_>) -> io::Result<()> {
    let contents = guarded(|| archive::check(&file))?;
    let mut book = guarded(|| Workbook::new(BufReader::new(file)).map_err(damaged))?;
    let Some(name) = choose(&mut book, sink.options.sheet.as_deref())? else { return Ok(()) };
    sink.recognized(&format!("the sheet {} (--sheet)", quoted(&name)));
    let merged = match contents.has_merged_cells && !sink.options.fill_rows {
        true => guarded(|| book.merge_cells_by_sheet_name(&name).map_err(damaged))?,
        false => Vec::new(),
    };
    let spanning = merged.iter().filter(|area| area.end.0 > area.start.0);
    let continued = spanning.map(|area| u64::from(area.start.0) + 2).collect();
    table::read(Sheet::open(&mut book, &name, contents.ambiguities)?, &continued, sink)
}

/// The sheet with this name or number, or else the only one that has more than a note.
fn choose(book: &mut Workbook, wanted: Option<&str>) -> io::Result<Option<String>> {
    let sheets = book.sheets_metadata().iter().filter(|sheet| sheet.typ == SheetType::WorkSheet);
    let names: Vec<_> = sheets.map(|sheet| sheet.name.clone()).collect();
    if names.is_empty() {
        return Err(damaged("the workbook has no sheet"));
    }
    if let Some(wanted) = wanted {
        let named = names.iter().find(|name| name.to_lowercase() == wanted.to_lowercase());
        return match named.or_else(|| names.get(position_of(wanted)?)) {
            Some(name) => Ok(Some(name.clone())),
            None => Err(problem(format!(
                "there is no sheet {}; the sheets are {}",
                quoted(wanted),
                listed(&names)
            ))),
        };
    }
    let (mut filled, mut tables, mut has_wide_rows) = (Vec::new(), Vec::new(), false);
    for name in names {
        let (mut count, mut is_note) = (0, true);
        for row in Sheet::open(book, &name, Ambiguities::default())?.take(NOTE_ROWS_MAX + 1) {
            let cells =
                Vec::from_iter(row?.cells.into_iter().filter(|cell| *cell != TypedValue::Null));
            count += 1;
            is_note &= count <= NOTE_ROWS_MAX && matches!(cells[..], [TypedValue::Text(_)]);
            has_wide_rows |= cells.len() > 1;
        }
        tables.extend((!is_note).then(|| name.clone()));
        filled.extend((count > 0).then_some(name));
    }
    if tables.len() == 1 && has_wide_rows {
        return Ok(tables.pop());
    }
    if filled.len() > 1 {
        return Err(problem(format!(
            "the workbook has the sheets {}: select one with --sheet NAME",
            listed(&filled)
        )));
    }
    Ok(filled.pop())
}
