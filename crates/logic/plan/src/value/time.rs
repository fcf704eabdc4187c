//! Dates and times. A local time has the value of the instant at which the clocks of UTC show it.

use super::exact::{Exact, Rounding};
use chrono::{Datelike, Months, NaiveDate};
use serde::{Deserialize, Serialize};
use std::fmt;

/// In microseconds.
pub const SECOND: i64 = 1_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
/// In microseconds.
pub const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;
/// The years 1 to 9999, in days since 1970.
const DAYS: std::ops::RangeInclusive<i64> = -719_162..=2_932_896;

/// A date, or a time with microseconds, in the years 1 to 9999.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "(i64, bool)", into = "(i64, bool)")]
pub struct Time {
    micros: i64,
    is_date: bool,
}

/// A part of a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum TimeUnit {
    Year,
    Quarter,
    Month,
    /// By ISO 8601: it begins on Monday.
    Week,
    Day,
    Hour,
    Minute,
    Second,
    /// Sunday is 0.
    DayOfWeek,
    /// Sunday is 7.
    IsoDayOfWeek,
    DayOfYear,
    /// Seconds since 1970.
    Epoch,
}

/// A distance between times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Interval {
    months: i64,
    micros: i64,
}

impl Interval {
    /// An interval of microseconds, without months.
    pub fn of_micros(micros: i64) -> Self {
        Self { months: 0, micros }
    }

    /// Its months, without the shorter units.
    pub fn months(self) -> i64 {
        self.months
    }

    /// Whether it leads from a date to a date.
    pub fn has_whole_days(self) -> bool {
        self.micros % DAY == 0
    }

    /// The sum of both. `None` after an overflow.
    pub fn and(self, other: Self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_add(other.months)?,
            micros: self.micros.checked_add(other.micros)?,
        })
    }

    /// A multiple, to the nearest microsecond. `None` after an overflow, or for a fraction of a month.
    pub fn times(self, factor: &Exact) -> Option<Self> {
        Some(Self {
            months: factor.times(&self.months.into()).to_i64()?,
            micros: factor.times(&self.micros.into()).rounded(0, Rounding::Nearest).to_i64()?,
        })
    }

    /// Its length, unless it has months.
    pub fn micros(self) -> Option<i64> {
        (self.months == 0).then_some(self.micros)
    }

    /// This interval and `count` times `unit`. `None` after an overflow, or if the unit is no length of time.
    pub fn plus(self, count: i64, unit: TimeUnit) -> Option<Self> {
        let (months, micros) = match unit {
            TimeUnit::Year => (12, 0),
            TimeUnit::Quarter => (3, 0),
            TimeUnit::Month => (1, 0),
            TimeUnit::Week => (0, 7 * DAY),
            TimeUnit::Day => (0, DAY),
            TimeUnit::Hour => (0, HOUR),
            TimeUnit::Minute => (0, MINUTE),
            TimeUnit::Second => (0, SECOND),
            _ => return None,
        };
        self.and(Self { months: count.checked_mul(months)?, micros: count.checked_mul(micros)? })
    }
}

impl Time {
    /// The time `micros` microseconds after the start of 1970.
    pub fn of_micros(micros: i64) -> Option<Self> {
        (micros, false).try_into().ok()
    }

    /// The date `days` days after the start of 1970.
    pub fn of_days(days: i64) -> Option<Self> {
        (days.checked_mul(DAY)?, true).try_into().ok()
    }

    fn of_date(date: NaiveDate) -> Option<Self> {
        Self::of_days(date.to_epoch_days().into())
    }

    /// Parses exactly `YYYY-MM-DD`.
    pub fn parse_date(text: &[u8]) -> Option<Self> {
        let [_, _, _, _, b'-', _, _, b'-', _, _] = text else { return None };
        Self::of_date(NaiveDate::from_ymd_opt(
            number(&text[..4])? as i32,
            number(&text[5..7])?,
            number(&text[8..])?,
        )?)
    }

    /// Parses a date of ISO 8601, with or without a time and an offset. Digits below microseconds are dropped.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (date, rest) = text.split_at_checked(10)?;
        let date = Self::parse_date(date)?;
        let [b'T' | b't' | b' ', rest @ ..] = rest else { return rest.is_empty().then_some(date) };
        let (clock, zone) = rest
            .split_at(rest.iter().take_while(|byte| matches!(byte, b'0'..=b':' | b'.')).count());
        Self::of_micros(
            date.micros + clock_micros(clock)? - offset_micros(zone.trim_ascii_start())?,
        )
    }

    /// Whether the text of a time goes on after its clock, as with `Z` or `+02:00`.
    pub fn has_offset(text: &[u8]) -> bool {
        !text.iter().skip(11).all(|byte| matches!(byte, b'0'..=b':' | b'.'))
    }

    /// The nanoseconds that [`Self::parse`] drops of the text of a time.
    #[inline]
    pub(crate) fn dropped_nanos(text: &[u8]) -> u16 {
        let Some([b'.', fraction @ ..]) = text.get(19..).filter(|rest| rest.len() > 7) else {
            return 0;
        };
        let digits = fraction.iter().take_while(|byte| byte.is_ascii_digit()).skip(6);
        digits.zip([100, 10, 1]).map(|(digit, unit)| u16::from(digit - b'0') * unit).sum()
    }

    /// Microseconds since 1970.
    pub fn micros(self) -> i64 {
        self.micros
    }

    /// Whole days since 1970.
    pub fn days(self) -> i64 {
        self.micros.div_euclid(DAY)
    }

    /// Whether it stands for a day rather than an instant.
    pub fn is_date(self) -> bool {
        self.is_date
    }

    /// A date as its midnight.
    pub(crate) fn instant(self) -> Self {
        Self { is_date: false, ..self }
    }

    fn is_midnight(self) -> bool {
        self.micros % DAY == 0
    }

    pub(super) fn date(self) -> NaiveDate {
        NaiveDate::from_epoch_days(self.days() as i32).expect("within the years 1 to 9999")
    }

    /// Its date as `YYYY-MM-DD`.
    pub(crate) fn date_text(self) -> [u8; 10] {
        let date = self.date();
        let mut digits = date.year() as u32 * 10_000 + date.month() * 100 + date.day();
        let mut text = [b'-'; 10];
        for at in [9, 8, 6, 5, 3, 2, 1, 0] {
            text[at] = b'0' + (digits % 10) as u8;
            digits /= 10;
        }
        text
    }

    /// Adds the months first, and then the rest. A day beyond the end of the new month becomes its last.
    pub(crate) fn shifted(self, by: Interval) -> Option<Self> {
        let (date, months) = (self.date(), Months::new(by.months.unsigned_abs().try_into().ok()?));
        let date = if by.months < 0 {
            date.checked_sub_months(months)
        } else {
            date.checked_add_months(months)
        };
        let micros =
            (Self::of_date(date?)?.micros + self.micros.rem_euclid(DAY)).checked_add(by.micros)?;
        (micros, self.is_date && by.micros % DAY == 0).try_into().ok()
    }

    /// The start of its `unit`, as a date unless the unit is shorter than a day.
    pub(crate) fn truncated(self, unit: TimeUnit) -> Option<Self> {
        let date = self.date();
        let first_of = |month| Self::of_date(NaiveDate::from_ymd_opt(date.year(), month, 1)?);
        let multiple_of = |length| Self::of_micros(self.micros - self.micros.rem_euclid(length));
        match unit {
            TimeUnit::Year => first_of(1),
            TimeUnit::Quarter => first_of(date.month0() / 3 * 3 + 1),
            TimeUnit::Month => first_of(date.month()),
            TimeUnit::Week => {
                Self::of_days(self.days() - i64::from(date.weekday().num_days_from_monday()))
            }
            TimeUnit::Day => Self::of_days(self.days()),
            TimeUnit::Hour => multiple_of(HOUR),
            TimeUnit::Minute => multiple_of(MINUTE),
            TimeUnit::Second => multiple_of(SECOND),
            _ => None,
        }
    }

    /// The start of its bucket, as a date if all buckets start at midnight. Buckets of months need the start of one as `origin`.
    pub(crate) fn bucket(self, width: Interval, origin: Self) -> Option<Self> {
        match (width.months, width.micros) {
            (0, length @ 1..) => {
                let start =
                    self.micros.checked_sub((self.micros - origin.micros).rem_euclid(length))?;
                (start, width.has_whole_days() && origin.is_midnight()).try_into().ok()
            }
            (length @ 1.., 0) if origin.is_midnight() && origin.date().day() == 1 => {
                let [own, first] = [self.date(), origin.date()]
                    .map(|date| i64::from(date.year()) * 12 + i64::from(date.month()));
                let months = -(own - first).rem_euclid(length);
                self.truncated(TimeUnit::Month)?.shifted(Interval { months, micros: 0 })
            }
            _ => None,
        }
    }

    pub(crate) fn part(self, unit: TimeUnit) -> Exact {
        let (date, clock) = (self.date(), self.micros.rem_euclid(DAY));
        Exact::from(match unit {
            TimeUnit::Year => i64::from(date.year()),
            TimeUnit::Quarter => date.quarter().into(),
            TimeUnit::Month => date.month().into(),
            TimeUnit::Week => date.iso_week().week().into(),
            TimeUnit::Day => date.day().into(),
            TimeUnit::Hour => clock / HOUR,
            TimeUnit::Minute => clock % HOUR / MINUTE,
            TimeUnit::Second => clock % MINUTE / SECOND,
            TimeUnit::DayOfWeek => date.weekday().num_days_from_sunday().into(),
            TimeUnit::IsoDayOfWeek => date.weekday().number_from_monday().into(),
            TimeUnit::DayOfYear => date.ordinal().into(),
            TimeUnit::Epoch => return Exact::new(self.micros.into(), 6),
        })
    }
}

/// At most nine digits.
fn number(digits: &[u8]) -> Option<u32> {
    digits.iter().try_fold(0, |sum, digit| {
        digit.is_ascii_digit().then(|| sum * 10 + u32::from(digit - b'0'))
    })
}

fn below(digits: [u8; 2], end: u32) -> Option<i64> {
    number(&digits).filter(|number| *number < end).map(i64::from)
}

/// `HH:MM`, `HH:MM:SS` or `HH:MM:SS.FFF`.
fn clock_micros(text: &[u8]) -> Option<i64> {
    let [h1, h2, b':', m1, m2, ref rest @ ..] = *text else { return None };
    let seconds = match *rest {
        [] => 0,
        [b':', s1, s2] => below([s1, s2], 60)? * SECOND,
        [b':', s1, s2, b'.', ref fraction @ ..] if (1..=9).contains(&fraction.len()) => {
            below([s1, s2], 60)? * SECOND
                + i64::from(number(fraction)?) * SECOND / 10_i64.pow(fraction.len() as u32)
        }
        _ => return None,
    };
    Some(below([h1, h2], 24)? * HOUR + below([m1, m2], 60)? * MINUTE + seconds)
}

fn offset_micros(text: &[u8]) -> Option<i64> {
    let [sign @ (b'+' | b'-'), h1, h2, ref rest @ ..] = *text else {
        return matches!(text, b"" | b"Z" | b"z" | b"UTC").then_some(0);
    };
    let minutes = match *rest {
        [] => 0,
        [b':', m1, m2] | [m1, m2] => below([m1, m2], 60)?,
        _ => return None,
    };
    Some((below([h1, h2], 24)? * HOUR + minutes * MINUTE) * if sign == b'-' { -1 } else { 1 })
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.date())?;
        if self.is_date {
            return Ok(());
        }
        let clock = self.micros.rem_euclid(DAY);
        let fraction = format!(".{:06}", clock % SECOND);
        let fraction = fraction.trim_end_matches(['0', '.']);
        write!(
            f,
            "T{:02}:{:02}:{:02}{fraction}Z",
            clock / HOUR,
            clock % HOUR / MINUTE,
            clock % MINUTE / SECOND
        )
    }
}

impl From<Time> for (i64, bool) {
    fn from(time: Time) -> Self {
        (time.micros, time.is_date)
    }
}

impl TryFrom<(i64, bool)> for Time {
    type Error = &'static str;

    fn try_from((micros, is_date): (i64, bool)) -> Result<Self, Self::Error> {
        let time = Self { micros, is_date };
        let is_valid = DAYS.contains(&time.days()) && (!is_date || time.is_midnight());
        is_valid.then_some(time).ok_or("a time outside of the years 1 to 9999")
    }
}
