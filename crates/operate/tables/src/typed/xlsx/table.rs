//! Tells the rows of a sheet from its title, its header and its total.

use super::sheet::{Row, Sheet};
use crate::columns::position_of;
use crate::message::problem;
use crate::options::Options;
use crate::separated::{FOOTNOTES_MAX, note_total, total_in};
use crate::sink::Sink;
use crate::typed::rows::{Rows, columns_of};
use crate::typed::value::{ROW_BYTES_MAX, Value};
use std::collections::BTreeSet;
use std::io;

/// How far the header is searched for.
const SAMPLE_ROWS_MAX: usize = 50;
/// Stands for the name of a row that only its formula shows to be a total.
const SUM: &str = "=SUM(…)";

fn filled(row: &Row) -> impl Iterator<Item = &Value> {
    row.cells.iter().filter(|cell| **cell != Value::Null)
}

fn first(row: &Row) -> &[u8] {
    filled(row).next().map_or(b"", Value::bytes)
}

fn names(row: &Row) -> Vec<String> {
    row.cells.iter().map(|cell| cell.text().into_owned()).collect()
}

fn is_text(row: &Row) -> bool {
    filled(row).all(|cell| matches!(cell, Value::Text(_)))
}

pub fn read(sheet: Sheet<'_>, sink: &mut Sink<'_>) -> io::Result<()> {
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
    let mut rows =
        Rows::new(&header, line, sink).map_err(|why| problem(format!("line {line}: {why}")))?;
    let mut timed = BTreeSet::new();
    sample.iter_mut().for_each(|row| add_midnights(row, &mut timed));
    // A row that is named like a total waits here with its footnotes, until a further row shows that it is none.
    let (mut total, mut is_sum, mut held) = (None, false, Vec::new());
    for row in sample.into_iter().map(Ok).chain(rest) {
        let mut row = row?;
        add_midnights(&mut row, &mut timed);
        let name = total_in(first(&row)).or(row.is_sum.then_some(SUM));
        let is_footnote = header.len() > 1 && filled(&row).count() == 1 && is_text(&row);
        if name.is_some() || !is_footnote || held.len() > FOOTNOTES_MAX {
            if let Some((number, _)) = total.filter(|_| is_sum && options.skip_total != Some(false))
            {
                let why = "adds up the rows above it, and is imported, so sums count them twice: remove the subtotals, or confirm them with `--total-row keep`";
                sink.warn(("subtotal", 0), number, SUM.as_bytes(), why);
            }
            held.drain(..).for_each(|(number, parsed)| sink.send(number, parsed));
            (total, is_sum) = (name.map(|name| (row.number, name)), row.is_sum);
        }
        if row.number > line + 1 && name.is_none() && is_text(&row) {
            let why = "begins a row of text below a gap, and is imported: move a note or a second table to another sheet";
            sink.warn(("gap", 0), row.number, first(&row), why);
        } else if row.cells.iter().map(Value::bytes).eq(header.iter().map(String::as_bytes)) {
            let why = "begins a row that repeats the header, and is imported: remove the line";
            sink.warn(("repeated header", 0), row.number, first(&row), why);
        }
        line = row.number;
        sink.row += 1;
        let parsed = rows.row(line, row.cells, sink);
        if total.is_some() {
            held.push((line, parsed))
        } else {
            sink.send(line, parsed)
        }
        if !sink.is_open {
            return Ok(());
        }
    }
    for (number, parsed) in held.into_iter().skip(usize::from(options.skip_total == Some(true))) {
        sink.send(number, parsed);
    }
    note_total(total, sink);
    rows.finish(sink);
    Ok(())
}

/// A date and its midnight are the same number, so a column that has had a time decides.
fn add_midnights(row: &mut Row, timed: &mut BTreeSet<usize>) {
    for (at, cell) in row.cells.iter_mut().enumerate() {
        match cell {
            Value::Time(_) => timed.extend([at]),
            Value::Date(date) if timed.contains(&at) => {
                *cell = Value::Time(format!("{date}T00:00:00"))
            }
            _ => {}
        }
    }
}

/// Only rows that are narrower than the header can be a title, so that no row of the table is taken for one.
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
    let is_title_plain = sample[..at]
        .iter()
        .all(|row| filled(row).count() == 1 && is_text(row) && row.number + 1 < header.number);
    let is_narrow =
        sample.get(at + 1).is_some_and(|next| filled(next).count() > filled(header).count());
    if options.skip_lines.is_none() && (!is_title_plain || is_narrow) {
        let why = "begins the line that is taken for the header: --skip-lines N says how many lines are above it";
        sink.warn(("title", 0), header.number, first(header), why);
    }
    if options.header.is_none() && !is_text(header) {
        let why =
            "begins a header that has more than text: use --header, or --no-header if it is data";
        sink.warn(("header", 0), header.number, first(header), why);
    }
}
