//! Tells the rows of a sheet from its title, its header and its total.

use super::sheet::{Row, Sheet};
use crate::cell::Origin;
use crate::columns::position_of;
use crate::header::AMBIGUOUS_HEADER;
use crate::message::problem;
use crate::options::Options;
use crate::repeated_header::is_repeated_header;
use crate::sink::Sink;
use crate::total_names::total_in;
use crate::trailer::{Role, Trailer};
use crate::typed::rows::{Rows, columns_of};
use crate::typed::value::{ROW_BYTES_MAX, TypedValue};
use std::collections::BTreeSet;
use std::io;

/// How far the header is searched for.
const SAMPLE_ROWS_MAX: usize = 50;

fn filled(row: &Row) -> impl Iterator<Item = &TypedValue> {
    row.cells.iter().filter(|cell| **cell != TypedValue::Null)
}

fn first(row: &Row) -> &[u8] {
    filled(row).next().map_or(b"", TypedValue::bytes)
}

fn names(row: &Row) -> Vec<String> {
    row.cells.iter().map(|cell| cell.text().into_owned()).collect()
}

fn is_text(row: &Row) -> bool {
    filled(row).all(|cell| matches!(cell, TypedValue::Text(_)))
}

/// `continued` has the lines into which a merged cell reaches from the line above.
pub fn read(sheet: Sheet<'_>, continued: &BTreeSet<u64>, sink: &mut Sink<'_>) -> io::Result<()> {
    let options = sink.options;
    let mut rest =
        sheet.filter(|row| !row.as_ref().is_ok_and(|row| Some(row.number) <= options.skip_lines));
    let mut sample = Vec::<Row>::new();
    while sample.len() < SAMPLE_ROWS_MAX
        && sample.iter().map(|row| row.bytes).sum::<usize>() < ROW_BYTES_MAX
        && let Some(row) = rest.next()
    {
        sample.push(row?);
    }
    if sample.is_empty() {
        return Ok(());
    }
    let (mut line, mut header) = (sample[0].number, Vec::new());
    if options.header != Some(false) {
        let at = if options.skip_lines.is_some() { 0 } else { find_header(&sample, options) };
        explain_header(&sample, at, sink);
        (line, header) = (sample[at].number, names(&sample[at]));
        sample.drain(..=at);
    }
    let mut rows = Rows::new(&header, Origin::Text, sink)
        .map_err(|why| problem(format!("line {line}: {why}")))?;
    let mut timed = BTreeSet::new();
    sample.iter_mut().for_each(|row| add_midnights(row, &mut timed));
    let (mut trailer, mut has_rows, mut has_more_than_text) = (Trailer::new(), false, false);
    let mut send = |number: u64, cells: Vec<TypedValue>, sink: &mut Sink<'_>| {
        sink.row += 1;
        let parsed = rows.row(number, cells, sink);
        sink.send(number, parsed);
    };
    for row in sample.into_iter().map(Ok).chain(rest) {
        let mut row = row?;
        add_midnights(&mut row, &mut timed);
        let (is_apart, number) = (has_rows && row.number > line + 1, row.number);
        line = number;
        let names = header.iter().map(String::as_bytes);
        if is_repeated_header(number, row.cells.iter().map(TypedValue::bytes), names, sink) {
            trailer.end(sink);
            continue;
        }
        let role = match total_in(first(&row)).filter(|_| !is_text(&row)) {
            _ if row.is_sum => Role::Sum,
            Some(name) => Role::named(name, options.is_list()),
            None if header.len() > 1 && filled(&row).count() == 1 && is_text(&row) => {
                Role::Note { is_apart }
            }
            None => Role::Row,
        };
        if !trailer.takes(number, role, first(&row), || row.cells.clone(), sink) {
            if is_apart && has_more_than_text && is_text(&row) && options.skip_total != Some(false)
            {
                let why = "begins a row of text below a gap: move a second table to another sheet, or import it as a \
                           row with `--total-row keep`";
                sink.refuse(number, first(&row), why);
            }
            if continued.contains(&number) {
                let why = "begins a row into which a merged cell reaches from above: unmerge and fill the cell, or \
                           leave it empty here with --fill-rows";
                sink.refuse(number, first(&row), why);
            }
            (has_rows, has_more_than_text) = (true, has_more_than_text || !is_text(&row));
            trailer.release().for_each(|(number, cells)| send(number, cells, sink));
            send(number, row.cells, sink);
        }
        if !sink.is_open {
            return Ok(());
        }
    }
    trailer.end(sink);
    trailer.release().for_each(|(number, cells)| send(number, cells, sink));
    rows.finish(sink);
    Ok(())
}

/// Turns dates into midnights in the columns that have had a time. A workbook stores both as the same number.
fn add_midnights(row: &mut Row, timed: &mut BTreeSet<usize>) {
    for (at, cell) in row.cells.iter_mut().enumerate() {
        match cell {
            TypedValue::Time(_) => timed.extend([at]),
            TypedValue::Date(date) if timed.contains(&at) => {
                *cell = TypedValue::Time(format!("{date}T00:00:00"))
            }
            _ => {}
        }
    }
}

/// Finds the header among the first rows. Only rows that are narrower than the header can be a title, so that no row of the
/// table is taken for one.
fn find_header(sample: &[Row], options: &Options) -> usize {
    let has_names = options.selected().any(|column| position_of(column).is_none());
    let (mut header, mut widest) = (0, 0);
    for (at, row) in sample.iter().enumerate() {
        let width = filled(row).count();
        if width > widest {
            if has_names && columns_of(&names(row), options).is_ok() {
                return at;
            }
            let is_apart = at > 0 && sample[at - 1].number + 1 < row.number;
            // pandas gives its first column no name.
            let is_below_title = widest == 1 && sample[0].cells.len() < row.cells.len();
            if (is_apart && (widest == 1 || is_text(row))) || (is_below_title && is_text(row)) {
                header = at;
            }
            widest = width;
        } else if width > 2 {
            break;
        }
    }
    header
}

fn explain_header(sample: &[Row], at: usize, sink: &mut Sink<'_>) {
    let (header, options) = (&sample[at], sink.options);
    if at > 0 {
        sink.recognized(&format!(
            "a title above the header in line {} (--skip-lines)",
            header.number
        ));
    }
    // A line that has a column by its name is the header.
    if options.selected().any(|column| position_of(column).is_none()) {
        return;
    }
    let (next, width) = (sample.get(at + 1), filled(header).count());
    let is_above_data = width > 1 && next.is_some_and(|next| !is_text(next));
    let is_narrow = next.is_some_and(|next| filled(next).count() > width);
    let is_below_rows = sample[..at].iter().any(|row| filled(row).count() > 1);
    if options.skip_lines.is_none() && !is_above_data && (is_narrow || is_below_rows) {
        sink.refuse(header.number, first(header), AMBIGUOUS_HEADER);
    }
    if options.header.is_none() && !is_text(header) {
        let why =
            "begins a header that has more than text: use --header, or --no-header if it is data";
        sink.refuse(header.number, first(header), why);
    }
}
