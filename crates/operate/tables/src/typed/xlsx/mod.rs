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
use archive::Doubts;
use calamine::{Reader, SheetType};
use sheet::{Sheet, Workbook};
use std::fs::File;
use std::io::{self, BufReader};

/// Sends every row, until the sink closes. The line of a row is its number in the sheet.
pub fn read(file: File, sink: &mut Sink<'_>) -> io::Result<()> {
    let contents = guarded(|| archive::check(&file))?;
    let mut book = guarded(|| Workbook::new(BufReader::new(file)).map_err(damaged))?;
    let Some(name) = choose(&mut book, sink.options.sheet.as_deref())? else { return Ok(()) };
    sink.recognized(&format!("the sheet {} (--sheet)", quoted(&name)));
    if contents.has_merged_cells {
        let merged = guarded(|| book.merge_cells_by_sheet_name(&name).map_err(damaged))?;
        if let Some(area) = merged.iter().find(|area| area.end.0 > area.start.0) {
            let why = "has a cell that spans several rows, and only the first gets its value: unmerge and fill it";
            sink.warn(("merged", 0), u64::from(area.start.0) + 1, name.as_bytes(), why);
        }
    }
    table::read(Sheet::open(&mut book, &name, contents.doubts)?, sink)
}

/// The sheet with this name or number, or else the only one that has cells.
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
    let mut filled = Vec::new();
    for name in names {
        if Sheet::open(book, &name, Doubts::default())?.next().transpose()?.is_some() {
            filled.push(name);
        }
    }
    if filled.len() > 1 {
        return Err(problem(format!(
            "the workbook has the sheets {}: select one with --sheet NAME",
            listed(&filled)
        )));
    }
    Ok(filled.pop())
}
