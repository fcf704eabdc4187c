//! Stores each cell as the type of its column says. A cell that contradicts the type keeps its text, and gets a warning.

use crate::column_type::ColumnType;
use crate::dates::{ORDERS, Order, Spelling, resembles_date};
use crate::evidence::{Choice, Evidence, is_code, is_placeholder, is_surely_missing, missing};
use crate::numbers::{Numbers, is_decorated};
use crate::sink::Sink;
use isotherm_plan::value::Time;
use std::borrow::Cow;

/// Longer names are replaced by their number in the advice of a warning.
const LABEL_BYTES_MAX: usize = 60;
/// About the years 1970 to 2060, as spreadsheets count days.
const SERIAL_DAYS: std::ops::Range<f64> = 25_569.0..58_500.0;

pub enum Stored<'t> {
    AsWritten,
    Number(Cow<'t, str>),
    Time(Time),
}

pub struct TypedColumn {
    at: usize,
    /// Its name in a flag.
    label: String,
    choice: Choice,
    /// Whether a flag has made the choice.
    is_named: bool,
    expects_digits: bool,
    /// Whether its name speaks of a date, until its first number has been looked at.
    may_count_days: bool,
    has_clock: bool,
    date_format: Option<String>,
    other_cells: u64,
}

impl TypedColumn {
    pub fn new(at: usize, name: &str, named: Option<Choice>, evidence: &Evidence) -> Self {
        // Users paste the advice into a shell.
        let is_plain = name.len() <= LABEL_BYTES_MAX
            && name.starts_with(char::is_alphabetic)
            && name.chars().all(|c| c.is_alphanumeric() || " _-.".contains(c));
        Self {
            at,
            label: if is_plain { name.to_owned() } else { (at + 1).to_string() },
            choice: named.unwrap_or_else(|| evidence.choice()),
            is_named: named.is_some(),
            expects_digits: evidence.expects_digits(),
            may_count_days: named.is_none() && names_date(name),
            has_clock: false,
            date_format: None,
            other_cells: 0,
        }
    }

    pub fn choice(&self) -> Choice {
        self.choice
    }

    pub fn described(self, name: String) -> ColumnType {
        let kind = match self.choice {
            Choice::Open => "empty",
            Choice::Text | Choice::Doubtful(_) => "text",
            Choice::Number => "number",
            Choice::Dates(_) | Choice::Formatted(_) if self.has_clock => "timestamp",
            Choice::Dates(_) | Choice::Formatted(_) => "date",
        };
        ColumnType { name, kind, date_format: self.date_format, other_cells: self.other_cells }
    }

    /// To be called for a cell that would be stored as it is written. Returns whether it is to be null instead.
    pub fn check_missing(&self, line: u64, text: &str, sink: &mut Sink<'_>) -> bool {
        if sink.options.drops_missing && is_surely_missing(text, self.choice) {
            if !text.is_empty() && sink.is_new(("null", self.at)) {
                let what = format!("'{text}' as null in the column {} (--no-null)", self.label);
                sink.recognized_in(("null", self.at), &what);
            }
            return true;
        }
        if !sink.options.keeps_missing
            && let Some(topic) = missing(text, self.choice).map(|at| ("missing", at))
            && sink.is_new(topic)
        {
            // No placeholder has a quote, so a shell reads the advice as it is.
            let why = format!(
                "in the column {} is stored as text, which IS NULL may not find: --null '{text}' stores null, --no-null keeps it",
                self.label
            );
            sink.warn(topic, line, text.as_bytes(), &why);
        }
        false
    }

    pub fn store<'t>(
        &mut self,
        line: u64,
        text: &'t str,
        numbers: &Numbers,
        sink: &mut Sink<'_>,
    ) -> Stored<'t> {
        if self.choice == Choice::Open {
            let mut evidence = Evidence::default();
            evidence.add(text, numbers, &sink.options.date_formats);
            (self.choice, self.expects_digits) = (evidence.choice(), evidence.expects_digits());
        }
        let cell = &mut Cell { line, at: self.at, text, sink };
        match self.choice {
            _ if text.is_empty() => {}
            Choice::Number => return self.number(cell, numbers),
            Choice::Dates(order) => return self.date(cell, order),
            Choice::Formatted(at) => return self.formatted(cell, at),
            Choice::Doubtful(why) => self.doubt(cell, why),
            Choice::Text if !self.is_named => self.check_text(cell, numbers),
            Choice::Text | Choice::Open => {}
        }
        Stored::AsWritten
    }

    fn check_text(&self, cell: &mut Cell<'_, '_, '_>, numbers: &Numbers) {
        if numbers.read_in_record(cell.text).is_none() {
            cell.check_near_number(numbers);
        } else if !self.expects_digits {
            cell.warn("number as text", || {
                format!(
                    "is stored as text, like the rest of its column: --type '{}=number' stores numbers",
                    self.label
                )
            });
        }
    }

    fn number<'t>(&mut self, cell: &mut Cell<'t, '_, '_>, numbers: &Numbers) -> Stored<'t> {
        let (text, label) = (cell.text, &self.label);
        let mut plain = numbers.read_in_record(text);
        if self.is_named {
            plain = plain.or_else(|| numbers.read_padded(text).map(Cow::Owned));
        }
        let is_code = !self.is_named && is_code(text, plain.is_some());
        if is_code {
            cell.warn("code", || {
                format!("looks like an id, in a column of numbers: use --type '{label}=text' or --type '{label}=number'")
            });
        }
        if let Some(plain) = plain {
            cell.check_marks(numbers);
            if std::mem::take(&mut self.may_count_days)
                && plain.parse().is_ok_and(|days: f64| SERIAL_DAYS.contains(&days))
            {
                cell.warn("serial", || {
format!("may be a spreadsheet's number for a date: save the column as dates, or use --type '{label}=number'")
});
            }
            return Stored::Number(plain);
        }
        self.other_cells += 1;
        if !is_code && !is_placeholder(text) && !cell.check_near_number(numbers) {
            cell.warn("no number", || {
                format!("is stored as text, in a column of numbers: --type '{label}=text' makes all cells text")
            });
        }
        Stored::AsWritten
    }

    fn date(&mut self, cell: &mut Cell<'_, '_, '_>, order: Option<Order>) -> Stored<'static> {
        if self.is_iso(cell.text) {
            return Stored::AsWritten;
        }
        let Some(mut spelling) = Spelling::of(cell.text) else { return self.no_date(cell) };
        let Some(order) = spelling.evident_order().or(order) else { return self.no_date(cell) };
        let Some(time) = spelling.read(order) else { return self.no_date(cell) };
        if self.date_format.is_none() {
            self.date_format = spelling.format(order);
            let what = format!(
                "dates such as {:?}, which is stored as {time} (--type '{}=text')",
                cell.text, self.label
            );
            cell.sink.recognized_in(("dates", self.at), &what);
        }
        if spelling.has_short_year() {
            cell.warn("century", || {
                let format = spelling.format(order).unwrap_or_default();
                format!("has no century, so years are taken from 1969 to 2068: --date-format '{}={format}' confirms that", self.label)
            });
        }
        self.has_clock |= !time.is_date();
        Stored::Time(time)
    }

    fn formatted(&mut self, cell: &mut Cell<'_, '_, '_>, at: usize) -> Stored<'static> {
        let format = &cell.sink.options.date_formats[at];
        let Some(time) = format.read(cell.text) else {
            return if self.is_iso(cell.text) { Stored::AsWritten } else { self.no_date(cell) };
        };
        self.date_format.get_or_insert_with(|| format.text.clone());
        self.has_clock |= !time.is_date();
        Stored::Time(time)
    }

    fn is_iso(&mut self, text: &str) -> bool {
        let time = Time::parse(text.as_bytes());
        self.has_clock |= time.is_some_and(|time| !time.is_date());
        time.is_some()
    }

    fn no_date(&mut self, cell: &mut Cell<'_, '_, '_>) -> Stored<'static> {
        self.other_cells += 1;
        let text = cell.text;
        // Two topics, so that a stray word does not use up the warning that casts doubt on the whole column.
        if !formats_of(text).is_empty() {
            cell.warn("other format", || {
                format!("contradicts the format of its column and is stored as text, so check the other dates: {}", self.advice(text))
            });
        } else if !is_placeholder(text) {
            cell.warn("no date", || {
                format!(
                    "is stored as text, in a column of dates: correct it, or use --type '{}=text'",
                    self.label
                )
            });
        }
        Stored::AsWritten
    }

    fn doubt(&self, cell: &mut Cell<'_, '_, '_>, why: &str) {
        let text = cell.text;
        if cell.sink.is_new(("doubtful date", self.at))
            && Time::parse(text.as_bytes()).is_none()
            && (!formats_of(text).is_empty() || resembles_date(text))
        {
            cell.warn("doubtful date", || {
                format!(
                    "is stored as text, which does not sort as a date, because {why}: {}",
                    self.advice(text)
                )
            });
        }
    }

    fn advice(&self, text: &str) -> String {
        let (label, mut formats) = (&self.label, formats_of(text));
        if formats.is_empty() {
            formats.push("FORMAT".to_owned());
        }
        let flags: Vec<_> =
            formats.iter().map(|it| format!("--date-format '{label}={it}'")).collect();
        format!("{} converts it, and --type '{label}=text' keeps it", flags.join(" or "))
    }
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
    let Some(mut spelling) = Spelling::of(text) else { return Vec::new() };
    ORDERS.into_iter().filter_map(|order| spelling.format(order)).collect()
}

/// A cell, and where its warnings go.
pub struct Cell<'t, 's, 'a> {
    pub line: u64,
    pub at: usize,
    pub text: &'t str,
    pub sink: &'s mut Sink<'a>,
}

impl Cell<'_, '_, '_> {
    fn warn(&mut self, kind: &'static str, why: impl FnOnce() -> String) {
        if self.sink.is_new((kind, self.at)) {
            self.sink.warn((kind, self.at), self.line, self.text.as_bytes(), &why());
        }
    }

    pub fn check_marks(&mut self, numbers: &Numbers) {
        if self.sink.is_new(("marks", self.at))
            && let Some(why) = numbers.doubt(self.text)
        {
            self.warn("marks", || why);
        }
    }

    /// Returns whether the user knows by now that the column has numbers which are stored as text.
    fn check_near_number(&mut self, numbers: &Numbers) -> bool {
        self.check_marks(numbers);
        if self.sink.is_new(("number", self.at)) && is_decorated(self.text) {
            self.warn("number", || {
                "is no plain number: it is stored as text, which sums leave out".to_owned()
            });
        }
        !(numbers.warns
            && self.sink.is_new(("marks", self.at))
            && self.sink.is_new(("number", self.at)))
    }
}
