//! Decides which lines of a CSV or TSV file are rows.

use crate::cells::Cells;
use crate::evidence::{Source, Survey, TOTALS};
use crate::fields::{Fields, SEPARATORS};
use crate::file_lines::FileLines;
use crate::header::{self, Layout};
use crate::message::{problem, quoted};
use crate::options::Format;
use crate::sample;
use crate::sink::{Parsed, Sink};
use std::io;

/// Limits for the footnotes below a total, which may be held back with it.
pub const FOOTNOTES_MAX: usize = 10;
const FOOTNOTE_BYTES_MAX: usize = 1 << 10;

/// Sends every row of a file, until the sink closes.
pub fn read(mut file: FileLines<'_>, format: Format, sink: &mut Sink<'_>) -> io::Result<()> {
    let Some(layout) = header::layout(&mut file, format, sink)? else { return Ok(()) };
    let header_line = file.position().lines;
    let mut cells = Cells::new(&layout, header_line, sink)
        .map_err(|why| problem(format!("line {header_line}: {why}")))?;
    let options = sink.options;
    if options.record {
        let evidence = sample::gather(&mut file, &layout, options, |at| cells.has_named_type(at))?;
        if options.survey.0 == Source::ThisReading {
            sink.summary.survey = Survey(Source::Known(evidence));
            return Ok(());
        }
        evidence.iter().for_each(|column| cells.add_column(column));
    }
    let mut shape = Shape { layout: &layout, rows: 0, first_count: 0, title: None };
    let mut fields = Fields::default();
    // Line and name of the previous row if it is named like a total, not counting footnotes.
    let mut total: Option<(u64, &str)> = None;
    let mut footnotes = 0;
    // That row and its footnotes, if it may have to be left out.
    let mut held: Vec<(u64, Parsed)> = Vec::new();
    while sink.is_open {
        file.release();
        let number = file.position().lines + 1;
        let Some(parsed) = fields.read(&mut file, layout.dialect)? else { break };
        if parsed.is_ok() && (fields.is_blank() || (options.record && fields.filled() == 0)) {
            shape.skip_blank(&fields, sink);
            continue;
        }
        let name = total_name(&fields, &layout);
        if total.is_some()
            && name.is_none()
            && footnotes < FOOTNOTES_MAX
            && is_footnote(&fields, &layout)
        {
            footnotes += 1;
        } else {
            for (number, row) in held.drain(..) {
                sink.send(number, row);
            }
            total = name.map(|name| (number, name));
            footnotes = 0;
        }
        if options.fill_rows {
            fields.fill_to(layout.header.count().min(layout.columns.least));
        }
        sink.row += 1;
        let row = parsed.and_then(|()| {
            shape.check(number, &fields, sink)?;
            cells.row(number, &fields, sink)
        });
        if total.is_some() && options.skip_total == Some(true) {
            held.push((number, row));
        } else {
            sink.send(number, row);
        }
    }
    for (number, row) in held.into_iter().skip(1) {
        sink.send(number, row);
    }
    cells.finish(sink);
    note_total(total, sink);
    Ok(())
}

/// Says what has become of a last row with this line and name.
pub fn note_total(total: Option<(u64, &str)>, sink: &mut Sink<'_>) {
    match (total.filter(|_| sink.is_open), sink.options.skip_total) {
        (Some((number, name)), None) => {
            let why = "names the last row, so sums may count twice: `--total-row skip` leaves it \
                       out, `--total-row keep` imports it";
            sink.warn(("total", 0), number, name.as_bytes(), why);
        }
        (Some((number, _)), Some(true)) => {
            sink.recognized(&format!("a total in line {number}, which is left out"));
        }
        _ => {}
    }
}

/// Whether the row is a single short cell in a wider table, such as the source of its figures.
fn is_footnote(fields: &Fields, layout: &Layout) -> bool {
    layout.columns.least > 1
        && fields.filled() == 1
        && fields.iter().map(<[u8]>::len).sum::<usize>() <= FOOTNOTE_BYTES_MAX
}

fn total_name(fields: &Fields, layout: &Layout) -> Option<&'static str> {
    let first = fields.iter().find(|field| !field.is_empty())?;
    let key = layout.columns.key.first().map(|at| fields.get(*at));
    [first].into_iter().chain(key).find_map(total_in)
}

pub fn total_in(cell: &[u8]) -> Option<&'static str> {
    let cell = match cell.trim_ascii() {
        [name @ .., b':'] => name,
        name @ [.., b'a'..=b'z' | b'A'..=b'Z'] => name,
        _ => return None,
    };
    TOTALS.into_iter().find(|name| cell.eq_ignore_ascii_case(name.as_bytes()))
}

/// Compares rows with the layout.
struct Shape<'a> {
    layout: &'a Layout,
    /// Number of rows that had the right columns.
    rows: u64,
    /// Number of fields of the first of them.
    first_count: usize,
    /// Line and text of the only row so far, if it has a single cell.
    title: Option<(u64, Vec<u8>)>,
}

impl Shape<'_> {
    fn skip_blank(&mut self, fields: &Fields, sink: &mut Sink<'_>) {
        if let Some((number, text)) = self.title.take() {
            let why = format!("is imported as a row: if it is a title, use --skip-lines {number}");
            sink.warn(("title", 0), number, &text, &why);
        }
        if fields.count() > 1 || !fields.get(0).is_empty() {
            sink.recognized("empty rows, which are left out");
        }
    }

    fn check(&mut self, number: u64, fields: &Fields, sink: &mut Sink<'_>) -> Result<(), String> {
        let (layout, count, first) = (self.layout, fields.count(), fields.get(0));
        let has_more = count > layout.columns.most && !fields.get(layout.columns.most).is_empty();
        if (count < layout.columns.least || has_more)
            && !layout.dialect.quotes
            && sink.options.quotes.is_none()
            && let Some(cell) = fields.iter().find(|f| f.starts_with(b"\"") && !f.ends_with(b"\""))
        {
            return Err(format!(
                "{} opens a quote: a cell with tabs or line breaks needs --quotes",
                quoted(cell)
            ));
        }
        if count < layout.columns.least {
            return Err(self.too_few(number, fields));
        }
        if count > layout.columns.most {
            self.check_surplus(number, fields, sink)?;
        }
        self.rows += 1;
        self.title = None;
        if *fields == layout.header {
            let why = "begins a row that repeats the header, and is imported: remove the line";
            sink.warn(("repeated header", 0), number, first, why);
        }
        if self.rows > 1 {
            return Ok(());
        }
        self.first_count = count;
        if layout.header.count() == 0 {
            let has = |name: &str| fields.iter().any(|f| f.eq_ignore_ascii_case(name.as_bytes()));
            if sink.options.header.is_none() && has("key") && has("value") {
                let why = "is imported as a row: use --header if it is a header, or --no-header";
                sink.warn(("header", 0), number, first, why);
            }
            if sink.options.skip_lines.is_none() && fields.filled() == 1 {
                self.title = Some((number, first.to_vec()));
            }
        }
        Ok(())
    }

    /// Accepts separators at the end of a row. In a wide CSV file they can also be an empty last cell, pushed aside by
    /// a value such as 1,300 without quotes. So there the first row must have them too.
    fn check_surplus(
        &self,
        number: u64,
        fields: &Fields,
        sink: &mut Sink<'_>,
    ) -> Result<(), String> {
        let (count, most) = (fields.count(), self.layout.columns.most);
        let is_empty = fields.iter().skip(most).all(|field| field.trim_ascii().is_empty());
        if is_empty && (most == 2 || self.layout.dialect.separator == b'\t') {
            sink.recognized("separators at the end of rows");
        } else if is_empty && (self.rows == 0 || self.first_count == count) {
            let why = "begins a row with more separators than the header: its empty end is ignored";
            sink.warn(("surplus", 0), number, fields.get(0), why);
        } else {
            let advice = if fields.iter().any(|field| field.contains(&b'\r')) {
                "if a CR ends lines, use --line-ends cr"
            } else if self.layout.header.count() == 0 {
                "select columns with --key N and --value N, or use --record"
            } else {
                "quote values that contain the separator (TSV needs --quotes for that)"
            };
            return Err(format!("it has {count} columns instead of {most}: {advice}"));
        }
        Ok(())
    }

    fn too_few(&self, number: u64, fields: &Fields) -> String {
        let (count, first) = (fields.count(), fields.get(0));
        if first.starts_with(b"```") {
            return "it is a code fence of Markdown: remove the line".to_owned();
        }
        let why = format!("it has {count} of {} columns", self.layout.columns.least);
        if self.layout.header.count() > 0
            && (count > 1 || (self.rows > 0 && self.layout.columns.least == 2))
        {
            let cell = if count > 1 { String::new() } else { format!(", {}", quoted(first)) };
            return format!("{why}{cell}: if its last cells are empty, use --fill-rows");
        }
        if count > 1 {
            return why;
        }
        let why = format!("{why}, {}", quoted(first));
        let own = self.layout.dialect.separator;
        match SEPARATORS.into_iter().find(|other| *other != own && first.contains(other)) {
            _ if self.rows > 0 => why,
            Some(other) => format!(
                "{why}: try --separator '{}', and --header if there is one",
                other.escape_ascii()
            ),
            None if self.layout.header.count() > 0 => why,
            None => format!("{why}: if it is a title, use --skip-lines {number}"),
        }
    }
}
