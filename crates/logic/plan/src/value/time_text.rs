//! Writes times by a format like `%d/%m/%Y`, as `strftime` of DuckDB does.

use super::time::{DAY, HOUR, MINUTE, SECOND, Time};
use chrono::{Datelike, Month};

const FORMAT_BYTES_MAX: usize = 256;
const WEEKDAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// The text of a time. `None` if the format is too long, or has an unknown specifier.
///
/// After `%`, the flag `-` drops leading zeros, `^` gives a name in capitals, and `<` fills it up to nine characters.
pub(crate) fn formatted(time: Time, mut format: &[u8]) -> Option<Vec<u8>> {
    let mut out = (format.len() <= FORMAT_BYTES_MAX).then(Vec::new)?;
    while let Some(&byte) = format.split_off_first() {
        if byte != b'%' {
            out.push(byte);
            continue;
        }
        let flags = format.split_off(..format.iter().position(|own| !b"-^<".contains(own))?)?;
        match part(time, *format.split_off_first()?)? {
            Part::Number(number, width) => {
                let width = if flags.contains(&b'-') { 0 } else { width };
                out.extend(format!("{number:0width$}").bytes());
            }
            Part::Name(name) => {
                let width = if flags.contains(&b'<') { 9 } else { 0 };
                let name = format!("{name:width$}");
                out.extend(if flags.contains(&b'^') { name.to_uppercase() } else { name }.bytes());
            }
            Part::Format(inner) => out.extend(formatted(time, inner.as_bytes())?),
        }
    }
    Some(out)
}

/// The length of the spans within which all times have one text, in microseconds.
pub(crate) fn resolution(format: &[u8]) -> i64 {
    let of_letter = |letter: &u8| match letter {
        b'f' | b'g' | b'n' => 1,
        b'S' | b'c' | b'X' | b'T' => SECOND,
        b'M' => MINUTE,
        b'H' | b'I' | b'p' => HOUR,
        _ => DAY,
    };
    let specifiers = format.split(|byte| *byte == b'%').skip(1);
    let letters = specifiers.filter_map(|rest| rest.iter().find(|own| own.is_ascii_alphabetic()));
    letters.map(of_letter).min().unwrap_or(DAY)
}

enum Part {
    /// With its least number of digits.
    Number(i64, usize),
    Name(&'static str),
    Format(&'static str),
}

fn part(time: Time, letter: u8) -> Option<Part> {
    use Part::{Format, Name, Number};
    let (date, clock) = (time.date(), time.micros().rem_euclid(DAY));
    let (month, weekday) = (Month::try_from(date.month() as u8).ok()?.name(), date.weekday());
    let week = |days_into_it: u32| Number(((date.ordinal() + 6 - days_into_it) / 7).into(), 2);
    Some(match letter {
        b'Y' => Number(date.year().into(), 4),
        b'y' => Number((date.year() % 100).into(), 2),
        b'G' => Number(date.iso_week().year().into(), 4),
        b'q' => Number(date.quarter().into(), 1),
        b'm' => Number(date.month().into(), 2),
        b'b' | b'h' => Name(&month[..3]),
        b'B' => Name(month),
        b'V' => Number(date.iso_week().week().into(), 2),
        b'U' => week(weekday.num_days_from_sunday()),
        b'W' => week(weekday.num_days_from_monday()),
        b'd' => Number(date.day().into(), 2),
        b'j' => Number(date.ordinal().into(), 3),
        b'a' => Name(&WEEKDAYS[weekday as usize][..3]),
        b'A' => Name(WEEKDAYS[weekday as usize]),
        b'u' => Number(weekday.number_from_monday().into(), 1),
        b'w' => Number(weekday.num_days_from_sunday().into(), 1),
        b'H' => Number(clock / HOUR, 2),
        b'I' => Number((clock / HOUR + 11) % 12 + 1, 2),
        b'p' => Name(if clock < DAY / 2 { "AM" } else { "PM" }),
        b'M' => Number(clock % HOUR / MINUTE, 2),
        b'S' => Number(clock % MINUTE / SECOND, 2),
        b'g' => Number(clock % SECOND / 1000, 3),
        b'f' => Number(clock % SECOND, 6),
        b'n' => Number(clock % SECOND * 1000, 9),
        b'z' => Name("+00"),
        b'Z' => Name("UTC"),
        b'%' => Name("%"),
        b'c' => Format("%x %X"),
        b'x' | b'F' => Format("%Y-%m-%d"),
        b'X' | b'T' => Format("%H:%M:%S"),
        _ => return None,
    })
}
