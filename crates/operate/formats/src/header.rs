//! Finds the header of a table, and with it the separator.
//!
//! The header is the first line that has the selected columns, with one of the usual separators. Unlike statistics
//! over many rows, this needs no line beyond it, and the content of cells cannot mislead it. Only if no column
//! is selected, and none is named `key`, does `sniff` decide.

use crate::columns::{Columns, position_of};
use crate::fields::{Dialect, Fields, SEPARATORS};
use crate::file_lines::{FileLines, Position};
use crate::message::{NOT_UTF8, problem, quoted, utf8};
use crate::numbers::is_number;
use crate::options::{Format, Options};
use crate::sink::Sink;
use crate::sniff;
use std::io;

/// How far the header is searched for.
const TITLE_LINES_MAX: usize = 50;
const TITLE_BYTES_MAX: usize = 256 << 10;
const HEADER_BYTES_MAX: usize = 4 << 20;

pub const AMBIGUOUS_HEADER: &str = "begins a line that may be the header or a title: --skip-lines N says how many lines are above the header";

/// How the rows of a table are read.
pub struct Layout {
    pub dialect: Dialect,
    pub columns: Columns,
    /// Has no fields if the file has no header.
    pub header: Fields,
    /// The names and values of the columns that the folders of the file add after those of the header.
    pub folders: Vec<(String, Option<String>)>,
}

impl Layout {
    /// Whether `export` can have written the file, whose values must then keep their bytes.
    pub fn is_like_export(&self, options: &Options) -> bool {
        options.is_list() && matches!(self.dialect.separator, b'\t' | b',')
    }
}

/// Reads the file up to its first row. `None`: it is empty.
pub fn layout(
    file: &mut FileLines<'_>,
    format: Format,
    sink: &mut Sink<'_>,
) -> io::Result<Option<Layout>> {
    let options = sink.options;
    let has_names = options.selected().any(|column| position_of(column).is_none());
    let needs_header = |format: Format| {
        options.header.unwrap_or(format == Format::Csv || has_names || options.record)
    };
    let declared = skip_preamble(file, needs_header(format), sink)?;
    let format = if declared.is_some_and(|byte| byte != b'\t') { Format::Csv } else { format };
    let usual = if format == Format::Csv { b',' } else { b'\t' };
    let fixed = options.separator.or(declared);
    let mut separators = vec![fixed.unwrap_or(usual)];
    if fixed.is_none() && options.format != Some(Format::Tsv) {
        separators.extend(SEPARATORS.into_iter().filter(|other| *other != usual));
    }
    let dialect = |separator: u8| Dialect {
        separator,
        quotes: options.quotes.unwrap_or(format == Format::Csv || separator != b'\t'),
        trim: options.trim == Some(true),
    };
    let dialects: Vec<_> = separators.into_iter().map(dialect).collect();
    let by_number = !has_names && options.selected().next().is_some();
    let is_needed = needs_header(format);
    let is_numbered = options.key_template.is_some() && options.may_number_rows();
    let search = Search { options, dialects: &dialects, is_needed, by_number, is_numbered };
    let start = file.position();
    // Without a tab it can be a CSV file in a pipe, which only the names `key` and `value` prove.
    let may_exist = is_needed || (options.header.is_none() && !by_number);
    let mut found = if may_exist { search.run(file)? } else { None };
    if options.record
        && options.selected().next().is_none()
        && found.as_ref().is_some_and(|found| is_numbered || found.columns.is_err())
    {
        found = Search { is_numbered: true, ..search }.by_shape(file, sink)?.or(found);
    }
    let layout = match found {
        Some(found) if is_needed || found.columns.is_ok() => {
            file.go_to(found.end);
            found.accept(start, format, sink)?
        }
        None if is_needed => return Ok(None),
        _ => {
            file.go_to(start);
            let columns = Columns::by_number(options).map_err(problem)?;
            Layout { dialect: dialects[0], columns, header: Fields::default(), folders: Vec::new() }
        }
    };
    if layout.dialect.separator != dialects[0].separator {
        let separator = quoted([layout.dialect.separator]);
        sink.recognized(&format!("the separator {separator} (--separator)"));
    }
    Ok(Some(layout))
}

/// Skips empty lines and a line such as `sep=;`. Returns the separator of that line.
fn skip_preamble(
    file: &mut FileLines<'_>,
    has_header: bool,
    sink: &mut Sink<'_>,
) -> io::Result<Option<u8>> {
    let mut declared = None;
    loop {
        file.release();
        let start = file.position();
        let Some(line) = file.next_line()? else { return Ok(declared) };
        let bare = line.text.strip_prefix(b"\"").and_then(|text| text.strip_suffix(b"\""));
        match bare.unwrap_or(line.text).split_last() {
            None => {}
            // `export` writes such a line for the key `sep=`.
            Some((b'\t', name)) if !has_header && name.eq_ignore_ascii_case(b"sep=") => {
                let why =
                    format!("is imported as a row: --skip-lines {} leaves it out", line.number);
                sink.warn(("title", 0), line.number, line.text, &why);
                file.go_to(start);
                return Ok(declared);
            }
            Some((last, name))
                if name.eq_ignore_ascii_case(b"sep=")
                    && last.is_ascii()
                    && declared.is_none()
                    && sink.options.format != Some(Format::Tsv) =>
            {
                sink.recognized(&format!("the line {} (--separator)", quoted(line.text)));
                declared = Some(*last);
            }
            Some(_) => {
                file.go_to(start);
                return Ok(declared);
            }
        }
    }
}

/// A line, read as the header.
struct Candidate {
    number: u64,
    end: Position,
    dialect: Dialect,
    fields: Fields,
    folders: Vec<(String, Option<String>)>,
    columns: Result<Columns, String>,
}

impl Candidate {
    fn rank(&self) -> (bool, usize) {
        (self.columns.is_ok(), self.fields.count())
    }

    /// Whether this line is a better header than `old` because it is wider. A line that cannot be parsed stays the most
    /// likely header, and so does one with some unnamed columns.
    fn is_wider_than(&self, old: &Self) -> bool {
        let filled = old.fields.filled();
        (1..self.fields.filled()).contains(&filled)
            && (filled == 1 || self.fields.count() > old.fields.count())
    }

    fn accept(self, start: Position, format: Format, sink: &mut Sink<'_>) -> io::Result<Layout> {
        let Self { number, dialect, fields, folders, columns, .. } = self;
        let columns = columns.map_err(|why| {
            let why = if fields.iter().any(|name| utf8(name).is_err()) {
                NOT_UTF8
            } else if !dialect.quotes && fields.get(0).starts_with(b"\"") {
                "the header has quotes, which are ordinary characters in TSV: --quotes removes them"
            } else {
                why.as_str()
            };
            problem(format!("line {number}: {why}"))
        })?;
        if number > start.lines + 1 {
            sink.recognized(&format!("a title above the header in line {number} (--skip-lines)"));
            let options = sink.options;
            if options.record
                && options.selected().next().is_none()
                && options.skip_lines.is_none()
                && fields.count() == 1
                && let Some(at) = columns.key.first()
            {
                let why = "may be the header below a title: use --skip-lines N, or --key-template '{}' if it is a cell";
                sink.refuse(number, fields.get(*at), why);
            }
        } else if format == Format::Tsv && sink.options.header.is_none() {
            sink.recognized(&format!("a header in line {number} (--no-header)"));
        }
        if dialect.trim && sink.options.trim.is_none() {
            sink.recognized("spaces after the separators (--no-trim)");
        }
        if let Some(name) = &columns.respelled {
            sink.recognized(&format!("the column {} in another spelling", quoted(name)));
        }
        // A line that has a column by its name is the header.
        let has_name = match sink.options.selected().next() {
            Some(_) => sink.options.selected().any(|column| position_of(column).is_none()),
            None => !columns.key.is_empty(),
        };
        if sink.options.header.is_none()
            && !has_name
            && let Some(name) = fields.iter().find(|name| utf8(name).is_ok_and(is_number))
        {
            // Without a header, the first column would become the key.
            let is_numbered = columns.key.is_empty() && sink.options.key_template.is_none();
            let flags = if is_numbered { "--no-header --key-template '{}'" } else { "--no-header" };
            let why = format!(
                "is a number, in what should be the header: use --header, or {flags} if it is data"
            );
            sink.refuse(number, name, &why);
        }
        Ok(Layout { dialect, columns, header: fields, folders })
    }
}

struct Search<'a> {
    options: &'a Options,
    /// The dialects to try, the usual one first.
    dialects: &'a [Dialect],
    is_needed: bool,
    /// Whether columns are selected by number only, which every line of enough columns satisfies.
    by_number: bool,
    /// Whether the key needs no column.
    is_numbered: bool,
}

impl Search<'_> {
    /// The header, or else the line that is most like one.
    fn run(&self, file: &mut FileLines<'_>) -> io::Result<Option<Candidate>> {
        let mut widest: Option<Candidate> = None;
        // Most cells in a line since the last empty one, and the number of lines that were no header.
        let (mut above, mut titles) = (0, 0);
        while titles < TITLE_LINES_MAX && file.position().bytes <= TITLE_BYTES_MAX {
            let start = file.position();
            let Some(line) = file.next_line()? else { break };
            if !self.is_needed && line.text.contains(&self.dialects[0].separator) {
                return Ok(None);
            }
            let (is_comment, next) = (line.text.starts_with(b"#"), file.position());
            let mut found = self.best_at(file, start)?;
            let filled = found.fields.filled();
            // A first line without names is a header if the columns are selected by number.
            if filled == 0 && found.fields.count() > 0 && (found.columns.is_err() || titles > 0) {
                above = 0;
                file.go_to(next);
                if self.is_needed && widest.is_none() {
                    file.release();
                }
                continue;
            }
            if self.options.skip_lines.is_some() {
                return Ok(Some(found));
            }
            if found.columns.is_ok() && !self.is_title(file, &found)? {
                // Lines as wide as this one may be rows, which must not be dropped as a title.
                if above >= filled.max(2) {
                    found.columns = Err(format!(
                        "it has the selected names, but is below other rows: check the names, or \
                         use --skip-lines {} if it is the header",
                        start.lines
                    ));
                }
                return Ok(Some(found));
            }
            if found.fields.count() == 0 && self.by_number {
                // The first row would take the place of this damaged header.
                return Ok(Some(found));
            }
            titles += 1;
            if !is_comment {
                above = filled.max(above);
            }
            if widest.as_ref().is_none_or(|old| found.is_wider_than(old)) {
                widest = Some(found);
            }
            file.go_to(next);
        }
        Ok(widest)
    }

    /// The header of a table of which no column is selected.
    fn by_shape(
        &self,
        file: &mut FileLines<'_>,
        sink: &mut Sink<'_>,
    ) -> io::Result<Option<Candidate>> {
        let may_have_title = self.options.skip_lines.is_none();
        let Some(guess) = sniff::header(file, self.dialects, may_have_title)? else {
            return Ok(None);
        };
        let found = match guess.dialect {
            Some(dialect) => self.with_padding(file, guess.start, dialect)?,
            None => self.best_at(file, guess.start)?,
        };
        if guess.is_ambiguous {
            sink.refuse(found.number, found.fields.get(0), AMBIGUOUS_HEADER);
        }
        Ok(Some(found))
    }

    /// Whether a line that has the selected numbers of columns is a title all the same.
    fn is_title(&self, file: &mut FileLines<'_>, found: &Candidate) -> io::Result<bool> {
        if !self.by_number || found.fields.filled() > 1 {
            return Ok(false);
        }
        file.go_to(found.end);
        let mut next = Fields::default();
        let is_read = matches!(next.read(file, found.dialect)?, Some(Ok(())));
        let is_single = found.fields.count() == 1 && self.options.separator.is_none();
        // A spreadsheet that pads its title with separators also pads the empty row below it.
        let is_gap = is_read && next.is_blank() && next.count() >= found.fields.count();
        Ok(is_single || (is_gap && !found.fields.get(0).is_empty()))
    }

    /// The line at `start` with the separator that fits best.
    fn best_at(&self, file: &mut FileLines<'_>, start: Position) -> io::Result<Candidate> {
        let mut best = self.with_padding(file, start, self.dialects[0])?;
        if best.rank() < (true, 2) {
            for dialect in &self.dialects[1..] {
                let other = self.with_padding(file, start, *dialect)?;
                if other.fields.count() > 1 && other.rank() > best.rank() {
                    best = other;
                }
            }
        }
        Ok(best)
    }

    /// Reads a candidate, and decides about its spaces. They belong to the cells, unless the header has one after every
    /// separator too.
    fn with_padding(
        &self,
        file: &mut FileLines<'_>,
        start: Position,
        dialect: Dialect,
    ) -> io::Result<Candidate> {
        let exact = self.candidate(file, start, dialect)?;
        let fields = &exact.fields;
        let has_space = |at: usize| fields.get(at).starts_with(b" ") && !fields.is_quoted(at);
        let is_padded = self.options.trim.is_none()
            && has_space(1)
            && (2..fields.count()).all(|at| has_space(at) || fields.get(at).is_empty())
            && !self.options.selected().any(|name| name.starts_with(' '));
        if is_padded {
            return self.candidate(file, start, Dialect { trim: true, ..dialect });
        }
        Ok(exact)
    }

    /// Reads the line at `start` as a header. A line that cannot be parsed has no fields.
    fn candidate(
        &self,
        file: &mut FileLines<'_>,
        start: Position,
        dialect: Dialect,
    ) -> io::Result<Candidate> {
        file.go_to(start);
        let mut fields = Fields::default();
        let mut read = fields.read(file, dialect)?.unwrap_or(Ok(()));
        let end = file.position();
        if read.is_ok() && end.bytes - start.bytes > HEADER_BYTES_MAX {
            read = Err(format!("the header is longer than {HEADER_BYTES_MAX} bytes"));
        }
        if read.is_err() {
            fields = Fields::default();
        }
        let mut names: Vec<_> =
            fields.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect();
        let folders = self.options.partition.clone().unwrap_or_default().beside(&names).0;
        names.extend(folders.iter().map(|(name, _)| name.clone()));
        let columns =
            read.and_then(|()| Columns::by_header(self.options, &names, self.is_numbered));
        // A row has no cells for the folders.
        let columns = columns.map(|all| match folders.is_empty() {
            true => all,
            false => Columns { least: fields.count(), most: fields.count(), ..all },
        });
        Ok(Candidate { number: start.lines + 1, end, dialect, fields, folders, columns })
    }
}
