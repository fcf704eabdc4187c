//! What the sampled texts of a field look like, and so whether their order by bytes would surprise.

use isotherm_plan::expr::is_placeholder;
use isotherm_plan::value::{Exact, Value};

/// Why a field that is text may be meant as something else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    Unsampled,
    Numbers,
    Times,
    /// Such as `9/2/2023`.
    LocalDates,
    Flags,
    /// It is a timestamp, although most values are dates.
    Dates,
}

#[derive(Clone, Default)]
pub(crate) struct Likeness {
    numbers: u32,
    times: u32,
    /// Those of the times that have no time of day.
    dates: u32,
    /// A bit for the [`layout`] of each time.
    layouts: u128,
    /// Whether a text has a mark with which the prefix of a table can end.
    pub has_prefix: bool,
    local_dates: u32,
    /// Those of the other texts that are `true` or `false`.
    flags: u32,
    others: u32,
    /// The length of the last number, and whether one has another length or more than digits.
    width: usize,
    are_uneven: bool,
    /// Those of the numbers that have a leading zero, as a postal code can.
    codes: u32,
    /// Those of the other texts that stand for no value.
    placeholders: u32,
}

/// Whether it begins with three numbers between equal marks, of which the last is a year.
fn is_local_date(text: &[u8]) -> bool {
    let date = text.split(|byte| *byte == b' ').next().unwrap_or_default();
    b"/.-".iter().any(|mark| {
        let parts = date.splitn(4, |byte| byte == mark);
        let widths =
            parts.map(|part| if part.iter().all(u8::is_ascii_digit) { part.len() } else { 0 });
        // With a short year, points are those of a version.
        match Vec::from_iter(widths)[..] {
            [1 | 2, 1 | 2, year] => year == 4 || (year, *mark) == (2, b'/'),
            _ => false,
        }
    })
}

/// Times with different layouts are never the same text.
fn layout(time: &[u8]) -> u128 {
    1 << (2 * time.len().min(63) + usize::from(time.get(10) == Some(&b' ')))
}

fn is_flag(text: &[u8]) -> bool {
    text.eq_ignore_ascii_case(b"true") || text.eq_ignore_ascii_case(b"false")
}

impl Likeness {
    /// Takes a value that is spelled `text`, with its [ordinal](Value::ordinal).
    pub fn add(&mut self, text: &[u8], ordinal: &Value) {
        let is_digits = text.iter().all(u8::is_ascii_digit);
        self.has_prefix |= text.contains(&b'/') || text.contains(&b':');
        self.flags += u32::from(is_flag(text));
        match ordinal {
            _ if text.is_empty() => {}
            Value::Time(_) => {
                self.dates += u32::from(text.len() <= 10);
                (self.times, self.layouts) = (self.times + 1, self.layouts | layout(text));
            }
            _ if is_digits
                || matches!(ordinal, Value::Number(_))
                || Exact::parse(text).is_some() =>
            {
                self.are_uneven |= !is_digits || (self.numbers > 0 && self.width != text.len());
                self.codes += u32::from(matches!(text, [b'0', b'0'..=b'9', ..]));
                (self.numbers, self.width) = (self.numbers + 1, text.len());
            }
            _ if text[0].is_ascii_digit() && is_local_date(text) => self.local_dates += 1,
            _ => {
                self.others += 1;
                self.placeholders += u32::from(is_placeholder(text));
            }
        }
    }

    /// Why `= constant` would find the rows that it means only if the field were no text.
    pub fn doubt_equal(&self, constant: &[u8]) -> Option<Doubt> {
        let (all, value) = (self.numbers + self.times + self.others, Value::text(constant));
        let is_abbreviation = [b"t", b"f"].iter().any(|own| constant.eq_ignore_ascii_case(*own));
        if 2 * self.flags > all && is_abbreviation {
            return Some(Doubt::Flags);
        }
        let is_other_time = value.to_time().is_some() && self.layouts & layout(constant) == 0;
        self.doubt().filter(|doubt| *doubt == Doubt::Times && is_other_time)
    }

    pub fn has_mostly_dates(&self) -> bool {
        2 * self.dates > self.times
    }

    pub fn doubt(&self) -> Option<Doubt> {
        let all = self.numbers + self.times + self.local_dates + self.others;
        let prevails =
            |count: u32| 2 * count > all || (count > 1 && count + self.placeholders == all);
        // Digits of one length have the order of their numbers.
        let differ = self.are_uneven || (self.numbers < all && self.codes == 0);
        // One odd value must not pass for a column of codes.
        let has_codes = self.codes > 1 && 10 * self.codes >= self.numbers;
        let doubts = [
            (differ && !has_codes && prevails(self.numbers), Doubt::Numbers),
            (prevails(self.times), Doubt::Times),
            (prevails(self.local_dates), Doubt::LocalDates),
        ];
        doubts.into_iter().find_map(|(holds, doubt)| holds.then_some(doubt))
    }
}
