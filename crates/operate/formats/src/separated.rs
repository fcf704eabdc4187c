//! Decides which lines of a CSV or TSV file are rows.

use crate::cells::Cells;
use crate::fields::{Fields, SEPARATORS};
use crate::file_lines::FileLines;
use crate::header::{self, Layout};
use crate::message::{problem, quoted};
use crate::numbers::resembles_number;
use crate::options::{Format, Options};
use crate::repeated_header::is_repeated_header;
use crate::sink::Sink;
use crate::total_names::total_in;
use crate::trailer::{Role, Trailer};
use std::io;

const NOTE_BYTES_MAX: usize = 1 << 10;

/// Sends every row of a file, until the sink closes.
pub fn read(mut file: FileLines<'_>, format: Format, sink: &mut Sink<'_>) -> io::Result<()> {
    let Some(layout) = header::layout(&mut file, format, sink)? else { return Ok(()) };
    let (options, header_line) = (sink.options, file.position().lines);
    let is_like_export = layout.is_like_export(options);
    if sink.profile.is_some() && is_like_export {
        return Ok(());
    }
    let cells =
        Cells::new(&layout, sink).map_err(|why| problem(format!("line {header_line}: {why}")))?;
    let mut rows = RowLines {
        shape: ShapeCheck { layout: &layout, rows: 0, first: None, title: None },
        cells,
    };
    let (mut fields, mut trailer) = (Fields::default(), Trailer::new());
    let (mut is_apart, mut previous_key) = (false, Vec::new());
    while sink.is_open {
        file.release();
        let number = file.position().lines + 1;
        let Some(parsed) = fields.read(&mut file, layout.dialect)? else { break };
        if parsed.is_ok() && (fields.is_blank() || (options.record && fields.filled() == 0)) {
            rows.shape.skip_blank(&fields, sink);
            is_apart = rows.shape.rows > 0;
            continue;
        }
        let is_header =
            parsed.is_ok() && is_repeated_header(number, fields.iter(), layout.header.iter(), sink);
        if is_header {
            if is_like_export
                && may_be_exported(&previous_key, &fields, &mut file, &layout, options)?
            {
                let why = "repeats the header, but can also be a key of an export: --header leaves the line out, and \
                           `--no-header --skip-lines 1` imports it";
                sink.refuse(number, fields.get(0), why);
            }
            // Files that were joined can each end with a total.
            trailer.end(sink);
            continue;
        }
        if is_like_export && layout.header.count() > 0 {
            fields.get(0).clone_into(&mut previous_key);
        }
        let role = role(&fields, &layout, options, std::mem::take(&mut is_apart));
        let first = fields.iter().find(|field| !field.is_empty()).unwrap_or_default();
        if !trailer.takes(number, role, first, || (fields.clone(), parsed.clone()), sink) {
            rows.send_held(&mut trailer, sink);
            rows.send(number, &mut fields, parsed, sink);
        }
    }
    trailer.end(sink);
    rows.send_held(&mut trailer, sink);
    rows.cells.finish(sink);
    Ok(())
}

/// Whether a line that looks like the header stands where an export, which is sorted, would have a row with these cells.
fn may_be_exported(
    previous_key: &[u8],
    fields: &Fields,
    file: &mut FileLines<'_>,
    layout: &Layout,
    options: &Options,
) -> io::Result<bool> {
    let (key, names): (_, [&[u8]; 2]) = (fields.get(0), [b"key", b"value"]);
    if options.header.is_some() || !layout.header.iter().eq(names) || previous_key > key {
        return Ok(false);
    }
    let (start, mut next) = (file.position(), Fields::default());
    let is_last = next.read(file, layout.dialect)?.is_none();
    file.go_to(start);
    Ok(is_last || next.get(0) > key)
}

fn role(fields: &Fields, layout: &Layout, options: &Options, is_apart: bool) -> Role {
    let first = fields.iter().find(|field| !field.is_empty());
    let key = layout.columns.key.first().map(|at| fields.get(*at));
    if let Some(name) = first.into_iter().chain(key).find_map(total_in) {
        let is_number = |cell| str::from_utf8(cell).is_ok_and(resembles_number);
        if fields.iter().any(is_number) {
            return Role::named(name, options.is_list());
        }
    }
    let is_note = layout.columns.least > 1
        && fields.iter().filter(|field| !field.trim_ascii().is_empty()).nth(1).is_none()
        && fields.iter().map(<[u8]>::len).sum::<usize>() <= NOTE_BYTES_MAX;
    if is_note { Role::Note { is_apart } } else { Role::Row }
}

/// Takes the lines that are rows, good or bad.
struct RowLines<'a> {
    shape: ShapeCheck<'a>,
    cells: Cells<'a>,
}

impl RowLines<'_> {
    fn send(
        &mut self,
        number: u64,
        fields: &mut Fields,
        parsed: Result<(), String>,
        sink: &mut Sink<'_>,
    ) {
        let layout = self.shape.layout;
        if sink.options.fill_rows {
            fields.fill_to(layout.header.count().min(layout.columns.least));
        }
        sink.row += 1;
        let row = parsed.and_then(|()| {
            self.shape.check(number, fields, sink)?;
            self.cells.row(number, fields, sink)
        });
        sink.send(number, row);
    }

    fn send_held(&mut self, held: &mut Trailer<(Fields, Result<(), String>)>, sink: &mut Sink<'_>) {
        for (number, (mut fields, parsed)) in held.release() {
            self.send(number, &mut fields, parsed, sink);
        }
    }
}

/// Compares rows with the layout.
struct ShapeCheck<'a> {
    layout: &'a Layout,
    /// Number of rows that had the right columns.
    rows: u64,
    /// The line and the number of fields of the first of them.
    first: Option<(u64, usize)>,
    /// Line and text of the only row so far, if it has a single cell.
    title: Option<(u64, Vec<u8>)>,
}

impl ShapeCheck<'_> {
    fn skip_blank(&mut self, fields: &Fields, sink: &mut Sink<'_>) {
        if let Some((number, text)) = self.title.take() {
            let why = format!(
                "may be a title: --skip-lines {number} leaves it out, and --skip-lines 0 imports it"
            );
            sink.refuse(number, &text, &why);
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
            self.check_surplus(fields, sink)?;
        }
        self.rows += 1;
        self.title = None;
        if let Some((line, first_count)) = self.first
            && first_count > count.max(layout.columns.most)
            && !self.is_narrow_or_tabbed()
        {
            let why = format!(
                "begins a row with fewer separators than line {line}, which has more than the header: quote the values \
                 there that contain the separator, or remove it from the end of that line"
            );
            sink.refuse(number, first, &why);
        }
        if self.rows > 1 {
            return Ok(());
        }
        self.first = Some((number, count));
        if layout.header.count() == 0 {
            let has = |name: &str| fields.iter().any(|f| f.eq_ignore_ascii_case(name.as_bytes()));
            if sink.options.header.is_none() && has("key") && has("value") {
                let why =
                    "begins what may be a header: use --header, or --no-header if it is a row";
                sink.refuse(number, first, why);
            }
            if sink.options.skip_lines.is_none() && fields.filled() == 1 {
                self.title = Some((number, first.to_vec()));
            }
        }
        Ok(())
    }

    fn is_narrow_or_tabbed(&self) -> bool {
        self.layout.columns.most == 2 || self.layout.dialect.separator == b'\t'
    }

    /// Accepts separators at the end of a row. In a wide CSV file they can also be an empty last cell, pushed aside by
    /// a value such as 1,300 without quotes. So there all rows must have them.
    fn check_surplus(&self, fields: &Fields, sink: &mut Sink<'_>) -> Result<(), String> {
        let (count, most) = (fields.count(), self.layout.columns.most);
        let is_empty = fields.iter().skip(most).all(|field| field.trim_ascii().is_empty());
        if is_empty && (self.is_narrow_or_tabbed() || self.first.is_none_or(|own| own.1 == count)) {
            sink.recognized("separators at the end of rows");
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
