//! Counts what the cells of one column look like, and chooses its type from that.

use crate::dates::{ORDERS, Order, Spelling, resembles_date};
use crate::numbers::{Numbers, resembles_number};
use crate::type_flags::DateFormat;
use isotherm_plan::value::Time;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// What people and programs write for a missing value. It says nothing about the type.
#[rustfmt::skip]
const PLACEHOLDERS: [&str; 24] = [
    "", "-", "--", "\u{2013}", "\u{2014}", ".", "..", "?", "\\N", "NA", "N/A", "n.a.", "<NA>", "#N/A", "#DIV/0!", "#VALUE!",
    "NaN", "NaT", "nil", "none", "null", "missing", "unknown", "TBD",
];
/// Those of them that hardly mean anything else among words.
const NULLS: [&str; 9] = ["\\N", "NA", "N/A", "n.a.", "<NA>", "#N/A", "NaN", "NaT", "null"];
/// Names of a last row that adds up the others.
pub const TOTALS: [&str; 7] =
    ["Total", "Totals", "Grand total", "Subtotal", "Sum", "Summe", "Gesamt"];
/// A column with fewer values is worth reading on for.
const VALUES_MIN: u64 = 100;

/// The name of a total is one too: its row has a warning of its own.
pub fn is_placeholder(text: &str) -> bool {
    let text = text.trim_ascii();
    !text.starts_with(|c: char| c.is_ascii_digit())
        && PLACEHOLDERS.iter().chain(&TOTALS).any(|known| known.eq_ignore_ascii_case(text))
}

/// If SQL takes this cell for a value although it probably stands for none: a number that tells it from other placeholders.
pub fn missing(text: &str, choice: Choice) -> Option<usize> {
    let is_text = matches!(choice, Choice::Text | Choice::Open | Choice::Doubtful(_));
    let is = |known: &&str| known.eq_ignore_ascii_case(text);
    // Beside numbers and dates, SQL reads an empty text as null.
    let is_missing = if text.is_empty() { is_text } else { !is_text || NULLS.iter().any(is) };
    PLACEHOLDERS.iter().position(is).filter(|_| is_missing)
}

/// Whether nothing is lost if the cell becomes null. `#DIV/0!` is a computation that has failed, and among words, `NA` and `Nan` are names.
pub fn is_surely_missing(text: &str, choice: Choice) -> bool {
    match choice {
        Choice::Text | Choice::Open => {
            matches!(text, "" | "NULL" | "n/a") || (text != "NA" && NULLS.contains(&text))
        }
        _ => text.is_empty() || (missing(text, choice).is_some() && !text.ends_with('!')),
    }
}

/// Whether it is like `007`, `a81f` or `309944e2`. A number such as `25e3` is shorter.
pub fn is_code(text: &str, is_number: bool) -> bool {
    if (is_number && text.len() < 6) || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return false;
    }
    match text.bytes().filter(u8::is_ascii_digit).count() {
        0 => false,
        digits if digits == text.len() => !is_number,
        _ => text.len() >= 4,
    }
}

/// Where the types of the columns of records come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Survey(pub(crate) Source);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Source {
    /// The first rows, which wait in memory meanwhile.
    #[default]
    FirstRows,
    /// This reading sends no rows, and so can go on for as long as it needs.
    ThisReading,
    Known(Vec<Evidence>),
}

/// How the cells of a column are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// There was no value yet.
    Open,
    Text,
    Number,
    /// Without an order, only cells that have an evident one are converted.
    Dates(Option<Order>),
    /// Dates in the format of the user that has this position.
    Formatted(usize),
    /// Text that resembles dates, with the reason why it is not converted.
    Doubtful(&'static str),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evidence {
    /// All cells but placeholders.
    values: u64,
    numbers: u64,
    /// Such as `$5` or `1,300`.
    near_numbers: u64,
    codes: u64,
    /// Whether a number has a sign or a fraction, as no code has.
    has_quantity: bool,
    /// The length of the last number or code, and whether another one differs.
    width: usize,
    widths_differ: bool,
    /// The hash of the first other text, and the number of cells that have it.
    word: Option<(u64, u64)>,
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
    pub fn add(&mut self, text: &str, numbers: &Numbers, formats: &[DateFormat]) {
        if is_placeholder(text) {
            return;
        }
        self.values += 1;
        let is_number = numbers.read_in_record(text).is_some();
        // `%Y%m%d` would also read the amount 123411.
        if !is_number || text.len() >= 8 {
            let fits = |format: &DateFormat| format.column.is_none() && format.read(text).is_some();
            match &mut self.formatted {
                Some((at, count)) => *count += u64::from(fits(&formats[*at])),
                None => self.formatted = formats.iter().position(fits).map(|at| (at, 1)),
            }
        }
        if is_code(text, is_number) {
            self.codes += 1;
            self.add_width(text);
        } else if is_number {
            self.numbers += 1;
            self.has_quantity |= !text.bytes().all(|byte| byte.is_ascii_alphanumeric());
            self.add_width(text);
        } else if Time::parse(text.as_bytes()).is_some() {
            self.iso_dates += 1;
        } else if let Some(spelling) = Spelling::of(text) {
            self.add_date(spelling);
        } else if resembles_number(text) {
            self.near_numbers += 1;
        } else if resembles_date(text) {
            self.near_dates += 1;
        } else {
            let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(text);
            let (first, count) = self.word.get_or_insert((hash, 0));
            *count += u64::from(*first == hash);
        }
    }

    fn add_width(&mut self, text: &str) {
        self.widths_differ |= ![0, text.len()].contains(&self.width);
        self.width = text.len();
    }

    fn add_date(&mut self, mut spelling: Spelling<'_>) {
        if let Some(order) = spelling.evident_order() {
            self.other_dates += u64::from(spelling.read(order).is_some());
            return;
        }
        let fits = ORDERS.map(|order| spelling.read(order).is_some());
        if !fits.contains(&true) {
            return;
        }
        if spelling.may_be_code() {
            self.near_dates += 1;
            return;
        }
        self.other_dates += 1;
        self.needs_order = true;
        for (excluded, fits) in self.excluded.iter_mut().zip(fits) {
            *excluded |= !fits;
        }
    }

    fn orders(&self) -> impl Iterator<Item = Order> {
        ORDERS.into_iter().zip(self.excluded).filter(|it| !it.1).map(|it| it.0)
    }

    /// Whether it has dates whose order a later cell may prove.
    pub fn awaits_order(&self) -> bool {
        self.needs_order
            && self.orders().count() > 1
            && matches!(self.choice(), Choice::Doubtful(_))
    }

    pub fn is_sufficient(&self) -> bool {
        self.values >= VALUES_MIN && !self.awaits_order()
    }

    /// Whether a cell that spells a number would be no surprise as text: it is an id, or a rare name such as `1984`.
    pub fn expects_digits(&self) -> bool {
        (self.codes > 0 && !self.has_quantity) || (1..=self.values / 20).contains(&self.numbers)
    }

    pub fn choice(&self) -> Choice {
        let dates = self.iso_dates + self.other_dates;
        // One stray `07` must not take a column of counts out of its sums.
        let are_codes = self.codes > 0
            && !self.has_quantity
            && (!self.widths_differ || 20 * self.codes >= self.numbers);
        let padded = if self.has_quantity { self.codes } else { 0 };
        match self.formatted {
            _ if self.values == 0 => Choice::Open,
            Some((at, count)) if 2 * count > self.values - self.iso_dates => Choice::Formatted(at),
            _ if 2 * (dates + self.near_dates) > self.values => self.choice_of_dates(dates),
            _ if are_codes || self.numbers == 0 => Choice::Text,
            _ if 2 * (self.numbers + self.near_numbers + padded) >= self.values => Choice::Number,
            // One word such as `pending` stands for a missing number, however often it occurs.
            _ if self.word.is_some_and(|(_, count)| {
                count + self.numbers + self.near_numbers == self.values
            }) =>
            {
                Choice::Number
            }
            _ => Choice::Text,
        }
    }

    fn choice_of_dates(&self, dates: u64) -> Choice {
        if 2 * dates <= self.values {
            return Choice::Doubtful("its format is not certain");
        }
        let mut orders = self.orders();
        match (orders.next(), orders.next()) {
            _ if !self.needs_order => Choice::Dates(None),
            (None, _) => Choice::Doubtful("the column has day and month in both orders"),
            (order, None) => Choice::Dates(order),
            _ => Choice::Doubtful(
                "the rows that were read do not prove the order of day, month and year",
            ),
        }
    }
}
