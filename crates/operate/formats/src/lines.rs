//! Reads the rows of a file in any format.

use crate::columns::position_of;
use crate::file_lines::FileLines;
use crate::input::{buffered, peek};
use crate::message::problem;
use crate::options::{Format, LineEnds, Options};
use crate::profile::DataProfile;
use crate::sink::{Line, Sink, Summary};
use crate::{charset, compression, json_stream, jsonl, separated, typed};
use std::io::{self, Read};

/// Calls `send` for every row of `input`, until it returns `false`. `note` gets a bounded number of lines for the
/// user: what was recognized, and warnings.
///
/// A problem of the whole file, or a cell whose meaning is open, is an error of the kind [`io::ErrorKind::InvalidData`], whose text
/// names the cause. Rows before it have been sent, so a caller that must not use those reads the file twice.
pub fn read(
    input: impl Read,
    options: &Options,
    send: impl FnMut(Line) -> bool,
    note: impl FnMut(&str),
) -> io::Result<Summary> {
    Sequence::default().read(input, options, send, note)
}

/// The files of one import. Their rows are numbered together.
#[derive(Default)]
pub struct Sequence {
    rows: u64,
}

impl Sequence {
    /// Like [`read`], for the next file.
    pub fn read(
        &mut self,
        input: impl Read,
        options: &Options,
        mut send: impl FnMut(Line) -> bool,
        mut note: impl FnMut(&str),
    ) -> io::Result<Summary> {
        let mut sink = Sink::new(options, &mut send, &mut note);
        sink.rows_before = self.rows;
        let summary = read_into(input, &mut sink);
        self.rows += sink.row;
        summary
    }
}

impl DataProfile {
    /// Reads a file to its end, if its cells need types. Fails as [`read`] does.
    pub fn add_file(&mut self, input: impl Read, options: &Options) -> io::Result<()> {
        let (mut send, mut note) = (|_| true, |_: &str| {});
        let mut sink = Sink::new(options, &mut send, &mut note);
        sink.profile = Some(self);
        read_into(input, &mut sink).map(drop)
    }
}

fn read_into(input: impl Read, sink: &mut Sink<'_>) -> io::Result<Summary> {
    let options = sink.options;
    let (head, input) = peek(compression::unpack(buffered(input), sink)?, |_| true)?;
    if typed::begins(&head) {
        typed::read(&head, input, sink)?;
        return sink.finish();
    }
    if options.sheet.is_some() {
        return Err(problem("the file is no xlsx workbook: leave out --sheet"));
    }
    if let Some(extension) = typed::extension(options).filter(|_| head.len() <= 4) {
        return Err(problem(format!("the {extension} file is empty or truncated: write it again")));
    }
    let (head, input) = peek(charset::decode(input, sink)?, |_| true)?;
    let named = options
        .format
        .or(options.format_by_name)
        .or(options.rows_at.as_ref().map(|_| Format::Jsonl));
    let last = last_numbered(options);
    let ends =
        options.line_ends.unwrap_or_else(|| line_ends(&head, named.unwrap_or(Format::Tsv), last));
    if ends == LineEnds::Cr && options.line_ends.is_none() {
        sink.recognized("CR as the end of lines (--line-ends)");
    }
    let mut file = FileLines::new(input, ends);
    while file.position().lines < options.skip_lines.unwrap_or(0) && file.next_line()?.is_some() {
        file.release();
    }
    let skipped = file.position().lines;
    let is_enough = |head: &[u8]| head.trim_ascii() != b"[" || head.contains(&b'\t');
    let (head, input) = peek(file.into_input(), is_enough)?;
    let format =
        named.unwrap_or_else(|| if last.is_some() { Format::Tsv } else { by_content(&head) });
    if format == Format::Jsonl && (options.decimal.is_some() || options.thousands.is_some()) {
        return Err(problem("the file is JSON, and --decimal and --thousands are for CSV and TSV"));
    }
    let has_types = !(options.types.is_empty() || options.is_for_table);
    if format == Format::Jsonl && (has_types || !options.date_formats.is_empty()) {
        return Err(problem(
            "JSON keeps its own types: leave out --type and --date-format, and use CAST or strptime in SQL",
        ));
    }
    if format == Format::Jsonl && !options.nulls.is_empty() {
        return Err(problem("JSON has its own null: leave out --null, and use nullif in SQL"));
    }
    if format != Format::Jsonl && options.rows_at.is_some() {
        return Err(problem("--rows-at is for JSON: leave it out, or use --format jsonl"));
    }
    let has_folders = options.partition.as_ref().is_some_and(|own| !own.0.is_empty());
    if has_folders && (format == Format::Jsonl || !options.record || options.header == Some(false))
    {
        return Err(problem(
            "the names of its folders have columns, which only Parquet, and records from a table with a header, can take: \
             name the files to import them without those",
        ));
    }
    if format == Format::Jsonl && sink.profile.is_some() {
        return sink.finish();
    }
    let is_array = json_stream::is_array(&head);
    if options.rows_at.is_some() {
        json_stream::read(input, is_array, skipped, sink)?;
    } else if format == Format::Jsonl && (is_array || head.trim_ascii() == b"{") {
        sink.recognized(if is_array { "a JSON array" } else { "indented JSON objects" });
        json_stream::read(input, is_array, skipped, sink)?;
    } else {
        let mut file = FileLines::new(input, ends);
        file.count_from(skipped);
        if format == Format::Jsonl {
            if named.is_none() {
                sink.recognized("JSON Lines (--format)");
            }
            jsonl::read(file, sink)?;
        } else {
            separated::read(file, format, sink)?;
        }
    }
    sink.finish()
}

/// The position of the later column, if the key and the value are both selected by number. Then a row of a TSV file
/// may have any number of further columns.
fn last_numbered(options: &Options) -> Option<usize> {
    let key = position_of(options.key.as_deref()?)?;
    Some(key.max(position_of(options.value.as_deref()?)?))
}

fn first_line(head: &[u8]) -> &[u8] {
    let mut lines = head.split(|byte| *byte == b'\n');
    lines.find(|line| line.contains(&b'\t') || !line.trim_ascii().is_empty()).unwrap_or_default()
}

/// A line with a tab is a row of a TSV file, even if its key is JSON.
fn by_content(head: &[u8]) -> Format {
    let is_json = json_stream::is_array(head) || head.trim_ascii_start().starts_with(b"{");
    if is_json && !first_line(head).contains(&b'\t') { Format::Jsonl } else { Format::Tsv }
}

/// Decides what ends a line. A CR can be part of a value, so it ends lines only if the text up to the first LF makes no
/// sense as one line.
fn line_ends(head: &[u8], format: Format, last: Option<usize>) -> LineEnds {
    // Programs on Windows write this when they convert the line ends of CSV a second time.
    if format == Format::Csv && head.ends_with(b"\r\r\n") {
        return LineEnds::Cr;
    }
    let mut in_quotes = false;
    let is_end = |byte: &u8| {
        in_quotes ^= format == Format::Csv && *byte == b'"';
        *byte == b'\r' && !in_quotes
    };
    let parts: Vec<_> = first_line(head).split(is_end).filter(|part| !part.is_empty()).collect();
    let tabs = |part: &[u8]| memchr::memchr_iter(b'\t', part).count();
    let are_lines = match format {
        Format::Csv => true,
        Format::Tsv if last.is_some() && head.ends_with(b"\n") => {
            parts.iter().all(|part| Some(tabs(part)) >= last && tabs(part) == tabs(parts[0]))
        }
        Format::Tsv => parts.iter().filter(|part| part.contains(&b'\t')).count() != 1,
        Format::Jsonl => parts.iter().filter(|part| part.starts_with(b"{")).count() > 1,
    };
    if parts.len() > 1 && are_lines { LineEnds::Cr } else { LineEnds::Lf }
}
