//! The formats of dates and timestamps. Of PostgreSQL's many spellings, those that begin with the year are read.

use crate::fault::{Fault, Result};
use crate::format::{push_padded, take_one_of, take_while, whole};
use crate::types::Scalar;
use crate::zone::Zone;
use chrono::{Datelike, NaiveDate};
use isotherm_plan::value::{HOUR, SECOND, Time};

pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const DAY: i64 = 24 * HOUR;
/// The binary formats count from the year 2000.
const EPOCH_DAYS: i64 = 10_957;

pub(crate) fn receive(scalar: Scalar, bytes: &[u8]) -> Result<Time> {
    let time = match scalar {
        Scalar::Date => match i32::from_be_bytes(whole(bytes)?) {
            i32::MIN | i32::MAX => return Err(Fault::NotFinite),
            days => Time::of_days(i64::from(days) + EPOCH_DAYS),
        },
        _ => match i64::from_be_bytes(whole(bytes)?) {
            i64::MIN | i64::MAX => return Err(Fault::NotFinite),
            micros => Time::of_micros(micros.saturating_add(EPOCH_DAYS * DAY)),
        },
    };
    time.ok_or(Fault::Range)
}

pub(crate) fn send(scalar: Scalar, time: Time, out: &mut Vec<u8>) {
    match scalar {
        Scalar::Date => out.extend_from_slice(&((time.days() - EPOCH_DAYS) as i32).to_be_bytes()),
        _ => out.extend_from_slice(&(time.micros() - EPOCH_DAYS * DAY).to_be_bytes()),
    }
}

/// A separator and two digits.
fn push_part(separator: u8, number: u64, out: &mut Vec<u8>) {
    out.extend_from_slice(&[separator, b'0' + (number / 10) as u8, b'0' + (number % 10) as u8]);
}

pub(crate) fn write_clock(micros: u64, out: &mut Vec<u8>) {
    let (seconds, fraction) = (micros / SECOND as u64, micros % SECOND as u64);
    push_padded(seconds / 3600, 2, out);
    push_part(b':', seconds / 60 % 60, out);
    push_part(b':', seconds % 60, out);
    if fraction != 0 {
        out.push(b'.');
        push_padded(fraction, 6, out);
        while out.pop_if(|last| *last == b'0').is_some() {}
    }
}

pub(crate) fn write(scalar: Scalar, time: Time, zone: &Zone, out: &mut Vec<u8>) {
    let offset = (scalar == Scalar::TimestampTz).then(|| zone.offset_at(time.micros()));
    let local = time.micros() + offset.unwrap_or(0);
    let date = NaiveDate::from_epoch_days(local.div_euclid(DAY) as i32).expect("near a valid time");
    let (is_common_era, year) = date.year_ce();
    push_padded(year.into(), 4, out);
    push_part(b'-', date.month().into(), out);
    push_part(b'-', date.day().into(), out);
    if scalar != Scalar::Date {
        out.push(b' ');
        write_clock(local.rem_euclid(DAY) as u64, out);
    }
    if let Some(offset) = offset {
        let seconds = (offset / SECOND).unsigned_abs();
        push_part(if offset < 0 { b'-' } else { b'+' }, seconds / 3600, out);
        if offset % HOUR != 0 {
            push_part(b':', seconds / 60 % 60, out);
        }
        if offset % MINUTE != 0 {
            push_part(b':', seconds % 60, out);
        }
    }
    if !is_common_era {
        out.extend_from_slice(b" BC");
    }
}

/// As in PostgreSQL, a type ignores the parts of the text that it lacks. JDBC relies on that.
pub(crate) fn parse(scalar: Scalar, text: &str, zone: &Zone) -> Result<Time> {
    let text = text.to_ascii_lowercase();
    let text = match &*text {
        "infinity" | "-infinity" => return Err(Fault::NotFinite),
        "epoch" => "1970-01-01 z",
        other => other,
    };
    let before_era = text.strip_suffix(" bc");
    let rest = &mut before_era.unwrap_or(text).as_bytes();
    let days = take_date(rest, before_era.is_some())?;
    if rest.starts_with(b"-") {
        return Err(Fault::Syntax);
    }
    *rest = rest.trim_ascii_start();
    let has_clock =
        take_one_of(rest, b"t").is_some() || rest.first().is_some_and(u8::is_ascii_digit);
    let local = days * DAY + at_most(if has_clock { take_clock(rest)? } else { 0 }, DAY)?;
    let offset = match rest.trim_ascii() {
        b"" => zone.offset_of(local),
        b"z" | b"utc" | b"gmt" => 0,
        [b'+', digits @ ..] => parse_offset(digits)?,
        [b'-', digits @ ..] => -parse_offset(digits)?,
        name => {
            // Here PostgreSQL takes CET for a fixed offset, and not for the zone of that name.
            let name = str::from_utf8(name).ok().filter(|name| name.contains('/'));
            name.and_then(Zone::listed).ok_or(Fault::Syntax)?.offset_of(local)
        }
    };
    let time = match scalar {
        Scalar::Date => Time::of_days(days),
        Scalar::Timestamp => Time::of_micros(local),
        _ => Time::of_micros(local - offset),
    };
    time.ok_or(Fault::Range)
}

fn at_most(number: i64, most: i64) -> Result<i64> {
    if number <= most { Ok(number) } else { Err(Fault::Range) }
}

fn take_number(text: &mut &[u8], digits_max: usize) -> Result<i64> {
    let digits = take_while(text, u8::is_ascii_digit);
    if digits.is_empty() || digits.len() > digits_max {
        return Err(Fault::Syntax);
    }
    Ok(digits.iter().fold(0, |sum, digit| 10 * sum + i64::from(digit - b'0')))
}

/// One or two digits after a separator, if that comes next.
fn take_part(text: &mut &[u8], separator: u8) -> Result<Option<i64>> {
    take_one_of(text, &[separator]).map(|_| take_number(text, 2)).transpose()
}

/// Takes a date, and returns it in days since 1970.
fn take_date(text: &mut &[u8], is_before_era: bool) -> Result<i64> {
    let (length, first) = (text.len(), take_number(text, 8)?);
    let (year, month, day) = match (length - text.len(), text.first()) {
        (8, _) => (first / 10_000, first / 100 % 100, first % 100),
        (4 | 5, Some(&separator @ (b'-' | b'/'))) => {
            let mut part = || take_part(text, separator)?.ok_or(Fault::Syntax);
            (first, part()?, part()?)
        }
        _ => return Err(Fault::Syntax),
    };
    let counted = if is_before_era { 1 - year } else { year };
    let date = NaiveDate::from_ymd_opt(counted as i32, month as u32, day as u32);
    Ok(date.filter(|_| year > 0).ok_or(Fault::Range)?.to_epoch_days().into())
}

/// `H:M`, `H:M:S` or `H:M:S.F` in microseconds, with any number of hours.
pub(crate) fn take_clock(text: &mut &[u8]) -> Result<i64> {
    let hours = take_number(text, 10)?;
    let mut micros = at_most(take_part(text, b':')?.ok_or(Fault::Syntax)?, 59)? * MINUTE;
    if let Some(seconds) = take_part(text, b':')? {
        micros += at_most(seconds, 60)? * SECOND;
        if text.starts_with(b".") {
            // PostgreSQL goes through a double, which decides how half a microsecond is rounded.
            let fraction = take_while(text, |byte| matches!(byte, b'.' | b'0'..=b'9'));
            let fraction: f64 =
                String::from_utf8_lossy(fraction).parse().map_err(|_| Fault::Syntax)?;
            micros += (fraction * 1e6).round_ties_even() as i64;
        }
    }
    hours.checked_mul(HOUR).and_then(|hours| hours.checked_add(micros)).ok_or(Fault::Range)
}

/// `H`, `HHMM`, `H:M` or `H:M:S` in microseconds.
fn parse_offset(mut text: &[u8]) -> Result<i64> {
    let (length, first) = (text.len(), take_number(&mut text, 4)?);
    let (hours, minutes) = match take_part(&mut text, b':')? {
        None if length > 2 => (first / 100, first % 100),
        minutes => (first, minutes.unwrap_or(0)),
    };
    let seconds = take_part(&mut text, b':')?.unwrap_or(0);
    if !text.is_empty() {
        return Err(Fault::Syntax);
    }
    Ok(at_most(hours, 15)? * HOUR + at_most(minutes, 59)? * MINUTE + at_most(seconds, 59)? * SECOND)
}
