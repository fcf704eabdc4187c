//! Reads times by a format like `%d/%m/%Y`, as `strptime` of DuckDB does.
//!
//! chrono supplies the calendar and the names. Its own formats give `%f`, `%g`, `%n`, `%x` and `%y` another meaning.

use super::time::Time;
use chrono::{Month, NaiveDate, Weekday};

const MAX_FORMAT_BYTES: usize = 256;
const HELP: &str = "write the format like '%d/%m/%Y %H:%M:%S', with %Y or %y for the year, %m, %b or %B for the \
    month, %d or %j for the day, %a or %A for its name, %H or %I and %p for the hour, %M, %S, %f for a fraction, \
    %z for an offset, and %% for a percent sign";

/// How a date or a time is spelled.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TimeFormat {
    items: Vec<Item>,
    has_clock: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Item {
    Byte(u8),
    Spaces,
    /// The letter after `%`.
    Part(u8),
}

impl TimeFormat {
    /// Checks a format. The error says what to write.
    pub fn new(format: &[u8]) -> Result<Self, String> {
        if format.len() > MAX_FORMAT_BYTES {
            return Err(format!("the format is longer than {MAX_FORMAT_BYTES} bytes: {HELP}"));
        }
        let mut this = Self { items: Vec::new(), has_clock: false };
        this.append(format.trim_ascii())?;
        if !this.items.iter().any(|item| matches!(item, Item::Part(_))) {
            return Err(format!("the format names no part of a time: {HELP}"));
        }
        Ok(this)
    }

    fn append(&mut self, mut format: &[u8]) -> Result<(), String> {
        while let Some(&byte) = format.split_off_first() {
            if byte.is_ascii_whitespace() {
                format = format.trim_ascii_start();
                self.items.push(Item::Spaces);
            } else if byte == b'%' {
                format = format.strip_prefix(b"-").unwrap_or(format);
                let letter = format.split_off_first();
                self.append_part(*letter.ok_or_else(|| format!("the format ends in %: {HELP}"))?)?;
            } else {
                self.items.push(Item::Byte(byte));
            }
        }
        Ok(())
    }

    fn append_part(&mut self, letter: u8) -> Result<(), String> {
        match letter {
            b'%' => self.items.push(Item::Byte(b'%')),
            b'c' => self.append(b"%x %X")?,
            b'x' => self.append(b"%Y-%m-%d")?,
            b'X' | b'T' => self.append(b"%H:%M:%S")?,
            _ if b"YymbhBdjaA".contains(&letter) => self.items.push(Item::Part(letter)),
            _ if b"HIpMSgfnzZ".contains(&letter) => {
                self.has_clock = true;
                self.items.push(Item::Part(letter));
            }
            _ => return Err(format!("%{} is not supported: {HELP}", letter.escape_ascii())),
        }
        Ok(())
    }

    /// Reads all of `text`, as a date if the format has no clock. Missing parts are those of 1900-01-01 00:00 UTC.
    pub fn parse(&self, text: &[u8]) -> Option<Time> {
        let mut text = text.trim_ascii();
        let mut parts = Parts { year: 1900, month: 1, day: 1, ..Parts::default() };
        for item in &self.items {
            match *item {
                Item::Byte(byte) => text = text.strip_prefix(&[byte])?,
                Item::Spaces => _ = take(&mut text, usize::MAX, u8::is_ascii_whitespace)?,
                Item::Part(letter) => parts.read(letter, &mut text)?,
            }
        }
        let date = parts.date().filter(|_| text.is_empty())?;
        if self.has_clock { Time::of_micros(date.micros() + parts.clock()?) } else { Some(date) }
    }
}

#[derive(Default)]
struct Parts {
    year: u32,
    month: u32,
    day: u32,
    day_of_year: Option<u32>,
    hour: u32,
    is_afternoon: Option<bool>,
    minute: u32,
    second: u32,
    micros: u32,
    offset_minutes: i64,
}

impl Parts {
    fn read(&mut self, letter: u8, text: &mut &[u8]) -> Option<()> {
        match letter {
            b'Y' => self.year = number(text, 4)?,
            b'y' => self.year = 1969 + (number(text, 2)? + 31) % 100,
            b'm' => self.month = number(text, 2)?,
            b'b' | b'h' => self.month = word(text, 3)?.parse::<Month>().ok()?.number_from_month(),
            b'B' => {
                let name = word(text, 9)?;
                let month = name.parse::<Month>().ok().filter(|it| it.name().len() == name.len());
                self.month = month?.number_from_month();
            }
            b'd' => self.day = number(text, 2)?,
            b'j' => self.day_of_year = Some(number(text, 3)?),
            b'a' => _ = word(text, 3)?.parse::<Weekday>().ok()?,
            b'A' => _ = word(text, 9).filter(|name| name.len() > 3)?.parse::<Weekday>().ok()?,
            b'H' => self.hour = number(text, 2).filter(|hour| *hour < 24)?,
            b'I' => self.hour = number(text, 2).filter(|hour| (1..=12).contains(hour))?,
            b'p' => self.is_afternoon = Some(one_of(word(text, 2)?, &["AM", "PM"])? == 1),
            b'M' => self.minute = number(text, 2).filter(|minute| *minute < 60)?,
            b'S' => self.second = number(text, 2).filter(|second| *second < 60)?,
            b'g' => self.micros = fraction(text, 3)?,
            b'f' => self.micros = fraction(text, 6)?,
            b'n' => self.micros = fraction(text, 9)?,
            b'z' => self.offset_minutes = offset_minutes(text)?,
            // Other abbreviations are ambiguous.
            _ => _ = one_of(word(text, 3)?, &["UTC", "GMT", "Z"])?,
        }
        Some(())
    }

    fn date(&self) -> Option<Time> {
        let date = match self.day_of_year {
            Some(day) => NaiveDate::from_yo_opt(self.year as i32, day),
            None => NaiveDate::from_ymd_opt(self.year as i32, self.month, self.day),
        };
        Time::of_days(date?.to_epoch_days().into())
    }

    fn clock(&self) -> Option<i64> {
        let hour = match self.is_afternoon {
            None => self.hour,
            Some(_) if self.hour > 12 => return None,
            Some(is_afternoon) => self.hour % 12 + 12 * u32::from(is_afternoon),
        };
        let minutes = i64::from(hour * 60 + self.minute) - self.offset_minutes;
        Some((minutes * 60 + i64::from(self.second)) * 1_000_000 + i64::from(self.micros))
    }
}

/// At least one byte, and at most `most`.
fn take<'a>(text: &mut &'a [u8], most: usize, fits: impl Fn(&u8) -> bool) -> Option<&'a [u8]> {
    let length = text.iter().take(most).take_while(|byte| fits(byte)).count();
    text.split_off(..length).filter(|taken| !taken.is_empty())
}

fn word<'a>(text: &mut &'a [u8], most: usize) -> Option<&'a str> {
    str::from_utf8(take(text, most, u8::is_ascii_alphabetic)?).ok()
}

fn one_of(word: &str, words: &[&str]) -> Option<usize> {
    words.iter().position(|known| known.eq_ignore_ascii_case(word))
}

fn number(text: &mut &[u8], most: usize) -> Option<u32> {
    let digits = take(text, most, u8::is_ascii_digit)?;
    Some(digits.iter().fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0')))
}

/// In microseconds.
fn fraction(text: &mut &[u8], most: usize) -> Option<u32> {
    let before = text.len();
    let digits = number(text, most)?;
    Some(digits * 10_u32.pow(9 - (before - text.len()) as u32) / 1000)
}

fn offset_minutes(text: &mut &[u8]) -> Option<i64> {
    let sign = match text.split_off_first()? {
        b'+' => 1,
        b'-' => -1,
        other => return (*other == b'Z').then_some(0),
    };
    let below = |text: &mut &[u8], end| {
        let mut digits = text.split_off(..2)?;
        number(&mut digits, 2).filter(|number| digits.is_empty() && *number < end)
    };
    let hours = below(text, 24)?;
    let has_colon = take(text, 1, |byte| *byte == b':').is_some();
    let has_minutes = has_colon || text.first().is_some_and(u8::is_ascii_digit);
    let minutes = if has_minutes { below(text, 60)? } else { 0 };
    Some(sign * i64::from(hours * 60 + minutes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_by_their_format() {
        for (format, text, expected) in [
            ("%d/%m/%Y", " 3/04/2024 ", "2024-04-03"),
            ("%Y%m%d", "20240229", "2024-02-29"),
            ("%-d-%b-%y", "1-JAN-69", "1969-01-01"),
            ("%B %y", "march  68", "2068-03-01"),
            ("%Y %j", "2024 366", "2024-12-31"),
            ("%I:%M %p", "12:05 am", "1900-01-01T00:05:00Z"),
            ("%c.%f%z", "2024-01-01 00:00:10.5+05:30", "2023-12-31T18:30:10.5Z"),
            ("%a, %d %b %Y %T %Z", "Tue, 05 Mar 2024 13:00:00 GMT", "2024-03-05T13:00:00Z"),
            ("%d/%m/%Y", "30/02/2024", ""),
            ("%d/%m/%Y", "03/02/2024 10:00", ""),
            ("%H %p", "13 PM", ""),
            ("%H %Z", "13 CET", ""),
        ] {
            let time = TimeFormat::new(format.as_bytes()).expect(format).parse(text.as_bytes());
            assert_eq!(time.map(|time| time.to_string()).unwrap_or_default(), expected, "{text}");
        }
    }

    #[test]
    fn a_bad_format_says_what_to_write() {
        for format in ["DD/MM/YYYY", "%Y%", "%Q", &"%Y".repeat(200)] {
            assert!(TimeFormat::new(format.as_bytes()).expect_err(format).contains("%d/%m/%Y"));
        }
    }
}
