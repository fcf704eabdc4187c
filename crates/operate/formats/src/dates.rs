//! Finds the format of a cell that spells a date. Reading it is left to the `strptime` of SQL.

use isotherm_plan::value::{Time, TimeFormat};

const BYTES: std::ops::RangeInclusive<usize> = 6..=64;
#[rustfmt::skip]
const MONTHS: [&str; 12] = [
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december",
];
const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// The letters of the three parts of a date, from left to right.
pub type Order = [u8; 3];
pub const ORDERS: [Order; 3] = [*b"dmy", *b"mdy", *b"ymd"];

/// The format of a cell, except for the order of day, month and year.
pub struct DateSpelling<'t> {
    text: &'t str,
    format: Vec<u8>,
    /// Each part of the date, with the position of its letter in `format`.
    parts: Vec<(&'t str, usize)>,
}

fn is_name(part: &str) -> bool {
    part.starts_with(|c: char| c.is_ascii_alphabetic())
}

/// The specifier for a word.
fn of_word(word: &str) -> Option<&str> {
    let is = |name: &str| name.eq_ignore_ascii_case(word);
    let named = |names: &[&str], short, long| {
        let name = names.iter().find(|name| is(name) || is(&name[..3]))?;
        Some(if is(&name[..3]) { short } else { long })
    };
    match word {
        "T" | "at" => Some(word),
        _ if ["1st", "2nd", "3rd", "4th"].iter().any(|day| is(&day[1..])) => Some(word),
        "Z" | "UTC" | "GMT" => Some("%Z"),
        "Sept" => Some("%bt"),
        _ if is("am") || is("pm") => Some("%p"),
        _ => named(&MONTHS, "%b", "%B").or_else(|| named(&WEEKDAYS, "%a", "%A")),
    }
}

impl<'t> DateSpelling<'t> {
    pub fn of(text: &'t str) -> Option<Self> {
        if !BYTES.contains(&text.len()) || !text.bytes().any(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let (mut format, mut parts) = (Vec::with_capacity(32), Vec::new());
        let (mut rest, mut clock_parts) = (text, 0);
        while let Some(first) = rest.chars().next() {
            let run = |fits: fn(&u8) -> bool| 1 + rest[1..].bytes().take_while(fits).count();
            let (token, after) = rest.split_at(match first {
                '0'..='9' => run(u8::is_ascii_digit),
                'a'..='z' | 'A'..='Z' => run(u8::is_ascii_alphabetic),
                '+' | '-' if clock_parts > 0 => run(|byte| matches!(byte, b'0'..=b':')),
                _ => first.len_utf8(),
            });
            let item = match (first, clock_parts, format.last()) {
                ('0'..='9', 0, _) if token.len() <= 2 && after.starts_with(':') => "%H",
                ('0'..='9', 1, Some(b':')) => "%M",
                ('0'..='9', 2, Some(b':')) => "%S",
                ('0'..='9', 3, Some(b'.' | b',')) => "%n",
                ('0'..='9', ..) => "%?",
                ('a'..='z' | 'A'..='Z', ..) => of_word(token)?,
                // `9:00-11:00` is a span of hours, and has no offset.
                ('-', 2, Some(b'M' | b'p')) => return None,
                ('+' | '-', 1.., _) => "%z",
                (
                    ' ' | '/' | '-' | '.' | ',' | ':' | '\u{a0}' | '\u{202f}' | '年' | '月' | '日',
                    ..,
                ) => token,
                _ => return None,
            };
            match item {
                "%H" | "%M" | "%S" | "%n" => clock_parts += 1,
                "%?" | "%b" | "%bt" | "%B" => parts.push((token, format.len() + 1)),
                _ => {}
            }
            format.extend_from_slice(item.as_bytes());
            rest = after;
        }
        let this = Self { text, format, parts };
        (this.parts.len() == 3 && this.is_usual()).then_some(this)
    }

    /// Tells dates from other triples, such as the version `2024.1.5` or the list `1,2,2000`.
    fn is_usual(&self) -> bool {
        let [a, b, c] = [self.parts[0], self.parts[1], self.parts[2]];
        let mark = &self.format[a.1 + 1..b.1 - 1];
        let is_padded = self.parts.iter().all(|part| part.0.len() > 1);
        let fits = match mark {
            b"/" | b". " => true,
            b"-" => is_padded || !self.has_short_year(),
            b"." => is_padded || c.0.len() == 4,
            _ => false,
        };
        let second_mark = &self.format[b.1 + 1..c.1 - 1];
        // Such as `May 10-15`.
        let is_span = self.has_short_year()
            && mark.ends_with(b" ")
            && matches!(second_mark.trim_ascii(), b"-" | b"/");
        (self.has_month_name() && !is_span)
            || mark == "年".as_bytes()
            || (fits && mark == second_mark)
    }

    fn has_month_name(&self) -> bool {
        self.parts.iter().any(|part| is_name(part.0))
    }

    pub fn has_zone(&self) -> bool {
        self.format.iter().any(|byte| matches!(byte, b'z' | b'Z'))
    }

    pub fn has_short_year(&self) -> bool {
        self.parts.iter().all(|part| is_name(part.0) || part.0.len() < 4)
    }

    /// Whether the cell is like `10.15.20` or `12-25-34`, which are versions or codes as often as dates.
    pub fn may_be_code(&self) -> bool {
        self.has_short_year() && !self.has_month_name() && !self.text.contains(['/', ':'])
    }

    /// The order, if the spelling allows only one whatever its digits are.
    pub fn evident_order(&self) -> Option<Order> {
        match (self.parts[0].0, self.parts[1].0) {
            (first, _) if is_name(first) => Some(*b"mdy"),
            (first, _) if first.len() == 4 => Some(*b"ymd"),
            (_, second) => is_name(second).then_some(*b"dmy"),
        }
    }

    pub fn read(&mut self, order: Order) -> Option<Time> {
        for (&(part, at), letter) in self.parts.iter().zip(order) {
            self.format[at] = match (letter, part.len()) {
                (b'm', _) if is_name(part) => continue,
                _ if is_name(part) => return None,
                (b'd' | b'm', 1 | 2) | (b'y', 2) => letter,
                // Databases write the first and the last year for "always".
                (b'y', 4) if matches!(part.parse(), Ok(1 | 1500..2300 | 9999_u32)) => b'Y',
                _ => return None,
            };
        }
        TimeFormat::new(&self.format).ok()?.parse(self.text.as_bytes())
    }

    /// The format for `--date-format`, if the cell is a date in this order.
    pub fn format(&mut self, order: Order) -> Option<String> {
        self.read(order).map(|_| String::from_utf8_lossy(&self.format).into_owned())
    }
}

/// Whether the text is a date and a time with something more, such as the name of a zone, or a date with a month in another
/// language.
pub fn resembles_date(text: &str) -> bool {
    if !BYTES.contains(&text.len()) {
        return false;
    }
    if text.contains(':') {
        return text.rsplit_once(' ').is_some_and(|(start, _)| DateSpelling::of(start).is_some());
    }
    let mut words = text.split([' ', '.', '-']).filter(|word| !word.is_empty());
    words.next().is_some_and(|day| matches!(day.parse(), Ok(1..=31_u32)))
        && words.next().is_some_and(|month| month.chars().all(char::is_alphabetic))
        && words.next().is_some_and(|year| matches!(year.parse(), Ok(1900..2100_u32)))
        && words.next().is_none()
}
