//! Counts what the cells of one column look like, and chooses its type from that.

use crate::cell::{Cell, Origin};
use crate::dates::{DateSpelling, ORDERS, Order, resembles_date};
use crate::missing::is_placeholder;
use crate::numbers::{Marks, Numbers, resembles_number};
use crate::total_names::total_in;
use crate::type_flags::{DateFormat, Kind};
use isotherm_plan::value::Time;
use serde::de::IgnoredAny;
use std::net::Ipv4Addr;
use xxhash_rust::xxh3::xxh3_64;

/// Number of words after which a column of mostly words is text for good, so that its further cells cost nothing.
const WORDS_MAX: u64 = 100;
/// About the years 1970 to 2060, as spreadsheets count days.
const SERIAL_DAYS: std::ops::Range<&[u8]> = b"25569".as_slice()..b"58500".as_slice();

/// Whether the text is a code such as `007` or `309944e2`. A number such as `25e3` is shorter.
pub fn is_code(text: &str, is_number: bool) -> bool {
    match is_number {
        true => {
            text.len() >= 6
                && !text.bytes().all(|byte| byte.is_ascii_digit())
                && text.bytes().all(|byte| byte.is_ascii_hexdigit())
        }
        false => text.bytes().all(|byte| byte.is_ascii_digit()),
    }
}

/// Whether it is an object or an array of JSON.
pub fn is_json(text: &str) -> bool {
    text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// The number without a plus sign.
pub fn without_plus(text: &str) -> &str {
    text.strip_prefix('+').filter(|rest| !rest.starts_with(['-', '\u{2212}'])).unwrap_or(text)
}

/// A type that does not come from the cells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// The type of the column in the table that the rows are for.
    Declared(Kind),
    /// The type that `--type` names, which also converts `007` to a number.
    Named(Kind),
    /// The `--date-format` at this position.
    Format(usize),
}

/// How the cells of a column are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// The column has no value.
    Open,
    Text,
    Number,
    Boolean,
    Json,
    /// Dates in this order. Without an order, only cells that have an evident one are converted.
    Dates(Option<Order>),
    /// Dates in the `--date-format` at this position.
    Formatted(usize),
    /// Dates that cannot be converted, with the reason.
    Ambiguous(&'static str),
}

/// The values that are neither numbers nor dates.
#[derive(Debug, Clone, Default)]
struct Words {
    count: u64,
    /// The hash of the first word.
    first: u64,
    /// Whether they may all stand for a missing value: they are one word without a digit, such as `pending`.
    is_sentinel: bool,
    /// Whether each has a number between its words, as `about 12.5` has.
    have_numbers: bool,
    /// Whether the first value of the column has a letter, as a unit or a second header has.
    begins_column: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// Number of cells, without placeholders.
    values: u64,
    /// Number of cells that a workbook or a Parquet file has as text.
    texts: u64,
    /// Whether some cell has no quotes, so that the quotes of other cells mean something.
    pub has_bare_cells: bool,
    numbers: u64,
    /// Numbers with other marks than the flags say, such as `1,300`.
    marked: u64,
    /// The marks in files without and with semicolons, because those come from programs with different locales.
    marks: [Marks; 2],
    has_plus: bool,
    /// Number of cells that resemble numbers, such as `$5`.
    near_numbers: u64,
    codes: u64,
    serial_days: u64,
    /// Whether a number has a minus sign or a fraction, as no code has.
    has_quantity: bool,
    /// The length of the last number or code, and whether another one differs.
    width: usize,
    widths_differ: bool,
    words: Words,
    booleans: u64,
    json: u64,
    iso_dates: u64,
    other_dates: u64,
    near_dates: u64,
    /// For each of `ORDERS`, whether a date rules it out.
    excluded: [bool; 3],
    needs_order: bool,
    /// The first format of the user that a cell had, and the number of cells that have it.
    formatted: Option<(usize, u64)>,
}

impl Evidence {
    pub fn add(&mut self, cell: Cell<'_>, numbers: &Numbers, formats: &[DateFormat]) {
        self.has_bare_cells |= cell.origin == Origin::Bare;
        let text = cell.text;
        if self.is_text_for_good() || (cell.origin.is_text() && is_placeholder(text)) {
            return;
        }
        self.values += 1;
        match cell.origin {
            Origin::Number => {
                self.numbers += 1;
                self.add_digits(text);
                self.add_format(text, true, formats);
            }
            Origin::Boolean => self.booleans += 1,
            Origin::Time => self.iso_dates += 1,
            Origin::Json => self.json += 1,
            Origin::Binary | Origin::Null => self.add_word(text),
            Origin::Bare | Origin::Quoted => self.add_text(text, numbers, formats),
            Origin::Text | Origin::Exact => {
                self.texts += 1;
                self.add_text(text, numbers, formats);
            }
        }
    }

    fn is_text_for_good(&self) -> bool {
        let Words { count, is_sentinel, .. } = self.words;
        count >= WORDS_MAX && 2 * count > self.values && !is_sentinel && self.formatted.is_none()
    }

    fn add_text(&mut self, text: &str, numbers: &Numbers, formats: &[DateFormat]) {
        let unsigned = without_plus(text);
        let is_number = numbers.read_in_record(unsigned).is_some();
        self.add_format(text, is_number, formats);
        let marks = &mut self.marks[usize::from(numbers.has_semicolons)];
        if is_code(text, is_number) {
            self.codes += 1;
            self.add_width(text);
        } else if is_number {
            if !numbers.is_named {
                marks.add(unsigned);
            }
            self.numbers += 1;
            self.has_plus |= unsigned.len() < text.len();
            self.add_digits(unsigned);
        } else if Time::parse(text.as_bytes()).is_some() {
            self.iso_dates += 1;
        } else if self.json + 1 == self.values && is_json(text) {
            self.json += 1;
        } else if text.parse::<Ipv4Addr>().is_ok() {
            self.add_word(text);
        } else if let Some(spelling) = DateSpelling::of(text) {
            self.add_date(text, spelling);
        } else if numbers.may_have_marks(unsigned) && marks.add(unsigned) {
            self.marked += 1;
            self.add_digits(unsigned);
        } else if numbers.warns && resembles_number(text) {
            self.near_numbers += 1;
        } else if resembles_date(text) {
            self.near_dates += 1;
        } else {
            self.add_word(text);
        }
    }

    fn add_format(&mut self, text: &str, is_number: bool, formats: &[DateFormat]) {
        // `%Y%m%d` would also read the amount 123411.
        if formats.is_empty() || (is_number && text.len() < 8) {
            return;
        }
        let fits = |format: &DateFormat| format.column.is_none() && format.read(text).is_some();
        match &mut self.formatted {
            Some((at, count)) => *count += u64::from(fits(&formats[*at])),
            None => self.formatted = formats.iter().position(fits).map(|at| (at, 1)),
        }
    }

    fn add_digits(&mut self, text: &str) {
        let days = text.split('.').next().unwrap_or_default().as_bytes();
        self.serial_days += u64::from(days.len() == 5 && SERIAL_DAYS.contains(&days));
        self.has_quantity = self.has_quantity
            || !text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b' ');
        self.add_width(text);
    }

    fn add_width(&mut self, text: &str) {
        self.widths_differ |= ![0, text.len()].contains(&self.width);
        self.width = text.len();
    }

    fn add_word(&mut self, text: &str) {
        let (words, hash) = (&mut self.words, xxh3_64(text.as_bytes()));
        if words.count == 0 {
            (words.first, words.have_numbers) = (hash, true);
            words.is_sentinel =
                !text.contains(|c: char| c.is_ascii_digit()) && total_in(text.as_bytes()).is_none();
            words.begins_column = self.values == 1 && text.starts_with(char::is_alphabetic);
        }
        words.is_sentinel &= words.first == hash;
        words.have_numbers = words.have_numbers && text.split(' ').any(resembles_number);
        words.count += 1;
    }

    fn add_date(&mut self, text: &str, mut spelling: DateSpelling<'_>) {
        let evident = spelling.evident_order();
        let fits = ORDERS
            .map(|order| evident.is_none_or(|own| own == order) && spelling.read(order).is_some());
        if !fits.contains(&true) {
            self.add_word(text);
        } else if evident.is_some() {
            self.other_dates += 1;
        } else if spelling.may_be_code() {
            self.near_dates += 1;
        } else {
            self.other_dates += 1;
            self.needs_order = true;
            for (excluded, fits) in self.excluded.iter_mut().zip(fits) {
                *excluded |= !fits;
            }
        }
    }

    /// The marks of its numbers in the files whose numbers are read like `numbers`.
    pub fn marks(&self, numbers: &Numbers) -> Marks {
        self.marks[usize::from(numbers.has_semicolons)]
    }

    /// Whether all values can be days as a spreadsheet counts them.
    pub fn may_count_days(&self) -> bool {
        self.serial_days == self.values
    }

    /// What a person would take the values for, although a column of text keeps them as they are written.
    pub fn resemblance(&self) -> Option<Kind> {
        let (numbers, dates) =
            (self.numbers + self.marked + self.near_numbers, self.other_dates + self.near_dates);
        if 2 * numbers > self.values && self.numbers < self.values && !self.are_ids() {
            return Some(Kind::Number);
        }
        (dates > 0 && dates + self.iso_dates == self.values).then_some(Kind::Date)
    }

    /// Chooses the type of all cells. A cell that does not fit it stops the import.
    pub fn choice(&self, wanted: Option<Wanted>, numbers: &Numbers) -> Choice {
        let formatted =
            self.formatted.filter(|(_, count)| 2 * count > self.values - self.iso_dates);
        let formatted = formatted.map(|(at, _)| Choice::Formatted(at));
        match wanted {
            Some(Wanted::Format(at)) => Choice::Formatted(at),
            Some(Wanted::Declared(kind) | Wanted::Named(kind)) => match kind {
                Kind::Text => Choice::Text,
                Kind::Number => Choice::Number,
                Kind::Boolean => Choice::Boolean,
                Kind::Json => Choice::Json,
                Kind::Date | Kind::Timestamp | Kind::Timestamptz => {
                    formatted.unwrap_or_else(|| self.choice_of_dates())
                }
            },
            None => formatted.unwrap_or_else(|| self.choice_by_cells(numbers)),
        }
    }

    fn choice_by_cells(&self, numbers: &Numbers) -> Choice {
        let Words { count, is_sentinel, have_numbers, begins_column, .. } = self.words;
        // Such stray words do not turn a column of numbers into text. The user has to say what they are.
        let are_strays = is_sentinel
            || (have_numbers && self.has_quantity)
            || (begins_column && count == 1 && self.values > 2);
        let rest = self.values - if are_strays { count } else { 0 };
        let odd_dates = self.other_dates + self.near_dates;
        let dates = self.iso_dates + odd_dates;
        if self.values == 0 {
            Choice::Open
        } else if self.texts == self.values || rest == 0 {
            Choice::Text
        } else if self.json == self.values {
            Choice::Json
        } else if self.booleans == self.values {
            Choice::Boolean
        } else if dates == rest || (self.other_dates > 0 && 2 * dates > self.values) {
            self.choice_of_dates()
        } else if self.numbers + self.marked + self.codes + self.near_numbers == rest
            && self.numbers + self.marked > 0
            && !self.are_ids()
            && (self.numbers > 0 || !numbers.is_named)
        {
            Choice::Number
        } else {
            Choice::Text
        }
    }

    /// Whether the digits are like `02134`, `+4179` or `612 345 678`. One `07` among many counts does not decide that.
    fn are_ids(&self) -> bool {
        let are_padded = self.codes > 0
            && (!self.widths_differ || 20 * self.codes >= self.numbers + self.marked);
        let are_grouped = self.marked == self.values && !self.widths_differ && self.width > 7;
        !self.has_quantity && (are_padded || are_grouped || self.has_plus)
    }

    fn choice_of_dates(&self) -> Choice {
        if self.near_dates > self.iso_dates + self.other_dates {
            return Choice::Ambiguous("its format is not certain");
        }
        let mut orders = ORDERS.into_iter().zip(self.excluded).filter(|it| !it.1).map(|it| it.0);
        match (orders.next(), orders.next()) {
            _ if !self.needs_order => Choice::Dates(None),
            (None, _) => Choice::Ambiguous("the column has day and month in both orders"),
            (order, None) => Choice::Dates(order),
            _ => Choice::Ambiguous("no row proves the order of day, month and year"),
        }
    }
}
