//! Stores each cell as the type of its column says. A cell that does not fit the type ends the import.

use crate::cell::{Cell, Origin};
use crate::column_type::ImportedType;
use crate::dates::{DateSpelling, ORDERS, Order};
use crate::evidence::{Choice, Wanted, is_code, is_json, without_plus};
use crate::json_object::compact;
use crate::missing::{is_formula_error, is_null_among_words, is_placeholder};
use crate::numbers::{Decimals, Numbers};
use crate::options::Options;
use crate::profile::ColumnProfile;
use crate::sink::Sink;
use crate::type_flags::Kind;
use isotherm_plan::value::Time;
use std::borrow::Cow;

/// Longer names and cells are not repeated in a flag.
const LABEL_BYTES_MAX: usize = 60;

pub enum Stored<'t> {
    Null,
    Text(&'t str),
    /// Valid JSON.
    Json(Cow<'t, [u8]>),
    /// Text in another spelling, such as a date in ISO 8601.
    Converted(String),
}

pub struct TypedColumn {
    /// The position of the column in the profile, if the profile has it.
    id: Option<usize>,
    at: usize,
    name: String,
    /// The name of the column in a flag.
    label: String,
    choice: Choice,
    wanted: Option<Wanted>,
    numbers: Numbers,
    /// Whether its name speaks of a date, and all its numbers can be days as a spreadsheet counts them.
    may_count_days: bool,
    /// Whether quotes mark a cell as text, as in the files of PostgreSQL and R.
    heeds_quotes: bool,
    has_odd_spaces: bool,
    pub is_in_key: bool,
    /// The type that the texts of the column resemble, until the warning about that was given.
    resemblance: Option<Kind>,
    has_clock: bool,
    is_binary: bool,
    date_format: Option<String>,
    other_cells: u64,
}

/// Whether a shell reads the text between single quotes as it is, and a terminal shows it so.
fn is_plain(text: &str) -> bool {
    text.len() <= LABEL_BYTES_MAX
        && text.chars().all(|c| c.is_alphanumeric() || " _-.#/!?".contains(c))
}

impl TypedColumn {
    /// `numbers` is the spelling that the flags name, and `decimals` has the marks that all columns prove.
    pub fn new(
        at: usize,
        id: Option<usize>,
        profiled: &ColumnProfile,
        numbers: &Numbers,
        decimals: Decimals,
    ) -> Self {
        let ColumnProfile { name, wanted, evidence, has_odd_spaces } = profiled;
        let has_label = is_plain(name) && name.starts_with(char::is_alphabetic);
        Self {
            id,
            at,
            name: name.clone(),
            label: if has_label { name.clone() } else { (at + 1).to_string() },
            choice: evidence.choice(*wanted, numbers),
            wanted: *wanted,
            numbers: numbers.proven_by(evidence.marks(numbers), decimals),
            may_count_days: wanted.is_none() && evidence.may_count_days() && names_date(name),
            heeds_quotes: evidence.has_bare_cells,
            has_odd_spaces: *has_odd_spaces,
            is_in_key: false,
            resemblance: evidence.resemblance().filter(|_| wanted.is_none()),
            has_clock: matches!(wanted, Some(Wanted::Named(Kind::Timestamp | Kind::Timestamptz))),
            is_binary: false,
            date_format: None,
            other_cells: 0,
        }
    }

    pub fn choice(&self) -> Choice {
        self.choice
    }

    pub fn described(self) -> ImportedType {
        let kind = match self.choice {
            Choice::Open => "empty",
            Choice::Text if self.is_binary => "binary",
            Choice::Text => "text",
            Choice::Number => "number",
            Choice::Boolean => "boolean",
            Choice::Json => "json",
            _ if self.has_clock => "timestamp",
            Choice::Dates(_) | Choice::Formatted(_) | Choice::Ambiguous(_) => "date",
        };
        let Self { name, date_format, other_cells, .. } = self;
        ImportedType { name, kind, date_format, other_cells }
    }

    /// Converts a cell to the type of the column. After a refusal, the result has no meaning.
    pub fn store<'t>(&mut self, line: u64, cell: Cell<'t>, sink: &mut Sink<'_>) -> Stored<'t> {
        if sink.options.is_null(cell) {
            return Stored::Null;
        }
        let text = sink.options.trimmed(cell);
        let stored = match (self.choice, cell.origin) {
            (Choice::Open | Choice::Text, _) => self.text(line, cell, sink),
            (Choice::Number, Origin::Number) if self.may_count_days => self.number(text, sink),
            (Choice::Number, Origin::Number)
            | (Choice::Boolean, Origin::Boolean)
            | (Choice::Json, Origin::Json) => Ok(Stored::Json(text.as_bytes().into())),
            (Choice::Dates(_) | Choice::Formatted(_) | Choice::Ambiguous(_), Origin::Time) => {
                self.has_clock |= text.contains('T');
                Ok(Stored::Text(text))
            }
            (_, origin) if origin.is_text() && is_placeholder(text) => {
                self.missing(cell.text, sink)
            }
            (Choice::Number, _) => self.number(text, sink),
            // The check against the table knows the spellings of booleans.
            (Choice::Boolean, _) => Ok(Stored::Text(text)),
            (Choice::Json, _) if is_json(text) => Ok(Stored::Json(compact(text).into())),
            (Choice::Json, _) => Err(self.misfit("object or array of JSON", text)),
            (Choice::Formatted(at), _) => self.formatted(text, at, sink.options),
            _ if self.is_iso(text) => Ok(Stored::Text(text)),
            (Choice::Dates(order), _) => self.date(line, text, order, sink),
            (Choice::Ambiguous(why), _) => {
                Err(format!("may be a date, but {why}: {}", self.advice_on_dates(text)))
            }
        };
        stored.unwrap_or_else(|why| {
            sink.refuse(line, cell.text.as_bytes(), &format!("in the column {} {why}", self.label));
            Stored::Null
        })
    }

    fn text<'t>(
        &mut self,
        line: u64,
        cell: Cell<'t>,
        sink: &mut Sink<'_>,
    ) -> Result<Stored<'t>, String> {
        let (text, label, options) = (cell.text, &self.label, sink.options);
        let may_be_missing = match cell.origin {
            Origin::Bare | Origin::Text => true,
            Origin::Quoted => !self.heeds_quotes,
            _ => false,
        };
        if may_be_missing && !options.keeps_missing && is_null_among_words(options.trimmed(cell)) {
            return Ok(self.null(text, sink));
        }
        if cell.origin == Origin::Binary && !std::mem::replace(&mut self.is_binary, true) {
            let what = format!(
                "binary data in the column {label}, which is stored as Base64 (--type '{label}=text')"
            );
            sink.recognized_in(("binary", self.at), &what);
        }
        if let Some(id) = self.id.filter(|_| self.has_odd_spaces) {
            // A key keeps its bytes, and its field must agree with it.
            let is_merged = |text: &str| !self.is_in_key && options.profile.has_ordinary(id, text);
            if cell.has_odd_spaces() {
                let ordinary = cell.with_ordinary_spaces();
                if is_merged(&ordinary) {
                    let what = format!(
                        "odd spaces in the column {label}, whose other cells show the spelling (--no-trim)"
                    );
                    sink.recognized_in(("odd spaces", self.at), &what);
                    return Ok(Stored::Converted(ordinary));
                }
                sink.check_padding(line, cell);
            } else if options.profile.has_odd_twin(id, cell) && !is_merged(text) {
                return Err(
                    "differs from another cell only in spaces at its ends or in a no-break space: --trim removes \
                     spaces at the ends, and --no-trim keeps both spellings"
                        .to_owned(),
                );
            }
        }
        if let Some(kind) = self.resemblance.take_if(|_| !is_placeholder(text)) {
            let why = match kind {
                Kind::Number => format!(
                    "begins a column that is stored as text, which cannot be added up, because not all its cells are plain \
                     numbers: see --type '{label}=number', --decimal and --thousands"
                ),
                _ => format!("is text in the file, and stays text: {}", self.advice_on_dates(text)),
            };
            sink.warn(("text", self.at), line, text.as_bytes(), &why);
        }
        Ok(Stored::Text(text))
    }

    fn null(&self, text: &str, sink: &mut Sink<'_>) -> Stored<'static> {
        let text = text.trim_ascii();
        if !text.is_empty() && sink.is_new(("null", self.at)) {
            let what = format!("'{text}' as null in the column {} (--no-null)", self.label);
            sink.recognized_in(("null", self.at), &what);
        }
        Stored::Null
    }

    fn missing<'t>(&mut self, text: &'t str, sink: &mut Sink<'_>) -> Result<Stored<'t>, String> {
        if sink.options.keeps_missing {
            self.other_cells += u64::from(!text.is_empty());
            Ok(Stored::Text(text))
        } else if is_formula_error(text.trim_ascii()) {
            Err(format!("is the error of a formula: correct it, {}", null_flag(text)))
        } else {
            Ok(self.null(text, sink))
        }
    }

    /// The reason for refusing a cell that is not a `what`.
    fn misfit(&self, what: &str, text: &str) -> String {
        format!("is no {what}: correct or remove its line, {}, {}", null_flag(text), self.as_text())
    }

    fn as_text(&self) -> String {
        match self.wanted {
            Some(Wanted::Declared(_)) => {
                "or change the type of the column with `isotherm table alter`".to_owned()
            }
            _ => format!("or keep the column as text with --type '{}=text'", self.label),
        }
    }

    fn number<'t>(&self, text: &'t str, sink: &mut Sink<'_>) -> Result<Stored<'t>, String> {
        let (numbers, label, unsigned) = (&self.numbers, &self.label, without_plus(text));
        let mut plain = numbers.read_in_record(unsigned);
        if self.wanted == Some(Wanted::Named(Kind::Number)) {
            plain = plain.or_else(|| numbers.read_padded(text).map(Cow::Owned));
        } else if is_code(text, plain.is_some()) {
            return Err(format!(
                "looks like an id, in a column of numbers: convert it with --type '{label}=number', {}",
                self.as_text()
            ));
        }
        if let Some(ways) = numbers.ambiguity(unsigned, plain.is_some()) {
            return Err(format!("needs its marks named: {ways}; {}", self.as_text()));
        }
        let plain = plain.ok_or_else(|| self.misfit("number", text))?;
        if self.may_count_days {
            return Err(format!(
                "may be a spreadsheet's number for a date: save the column as dates, or use --type '{label}=number'"
            ));
        }
        Ok(Stored::Json(match plain {
            Cow::Borrowed(plain) => plain.as_bytes().into(),
            Cow::Owned(plain) => {
                if let Some(flags) =
                    numbers.proven_flags().filter(|_| sink.is_new(("marks", self.at)))
                {
                    let what =
                        format!("numbers such as {text:?}, which is stored as {plain} ({flags})");
                    sink.recognized_in(("marks", self.at), &what);
                }
                plain.into_bytes().into()
            }
        }))
    }

    fn date(
        &mut self,
        line: u64,
        text: &str,
        order: Option<Order>,
        sink: &mut Sink<'_>,
    ) -> Result<Stored<'static>, String> {
        let mut spelling = DateSpelling::of(text).ok_or_else(|| self.no_date(text))?;
        let order = spelling.evident_order().or(order).ok_or_else(|| self.no_date(text))?;
        let time = spelling.read(order).ok_or_else(|| self.no_date(text))?;
        let (label, stored) = (&self.label, iso(time, spelling.has_zone()));
        if self.date_format.is_none() {
            self.date_format = spelling.format(order);
            let what = format!(
                "dates such as {text:?}, which is stored as {stored} (--type '{label}=text')"
            );
            sink.recognized_in(("dates", self.at), &what);
        }
        if spelling.has_short_year() && sink.is_new(("century", self.at)) {
            let format = spelling.format(order).unwrap_or_default();
            let why = format!(
                "has no century, so years are taken from 1969 to 2068: --date-format '{label}={format}' confirms that"
            );
            sink.warn(("century", self.at), line, text.as_bytes(), &why);
        }
        self.has_clock |= !time.is_date();
        Ok(Stored::Converted(stored))
    }

    fn formatted<'t>(
        &mut self,
        text: &'t str,
        at: usize,
        options: &Options,
    ) -> Result<Stored<'t>, String> {
        let format = &options.date_formats[at];
        let Some(time) = format.read(text) else {
            return if self.is_iso(text) {
                Ok(Stored::Text(text))
            } else {
                Err(self.no_date(text))
            };
        };
        self.date_format.get_or_insert_with(|| format.text.clone());
        self.has_clock |= !time.is_date();
        Ok(Stored::Converted(iso(time, format.text.contains(['z', 'Z']))))
    }

    fn is_iso(&mut self, text: &str) -> bool {
        let time = Time::parse(text.as_bytes());
        self.has_clock |= time.is_some_and(|time| !time.is_date());
        time.is_some()
    }

    fn no_date(&self, text: &str) -> String {
        match formats_of(text).is_empty() {
            true => self.misfit("date", text),
            false => format!("contradicts the format of the dates: {}", self.advice_on_dates(text)),
        }
    }

    fn advice_on_dates(&self, text: &str) -> String {
        let (label, mut formats) = (&self.label, formats_of(text));
        if formats.is_empty() {
            formats.push("FORMAT".to_owned());
        }
        let flags: Vec<_> =
            formats.iter().map(|it| format!("--date-format '{label}={it}'")).collect();
        format!("convert it with {}, {}", flags.join(" or "), self.as_text())
    }
}

/// Spells a time in ISO 8601. It keeps its `Z` only if the cell has named a zone, because a table would otherwise take it
/// for an instant.
fn iso(time: Time, has_zone: bool) -> String {
    let mut text = time.to_string();
    if !has_zone && text.ends_with('Z') {
        text.pop();
    }
    text
}

fn null_flag(text: &str) -> String {
    format!("store null with --null '{}'", if is_plain(text) { text } else { "TEXT" })
}

fn names_date(name: &str) -> bool {
    let lower = name.to_lowercase();
    name.ends_with("Date")
        || lower == "day"
        || lower.ends_with("_at")
        || lower.split([' ', '_']).any(|word| matches!(word, "date" | "datum"))
}

/// The formats in which the text is a date.
fn formats_of(text: &str) -> Vec<String> {
    let Some(mut spelling) = DateSpelling::of(text) else { return Vec::new() };
    ORDERS.into_iter().filter_map(|order| spelling.format(order)).collect()
}
