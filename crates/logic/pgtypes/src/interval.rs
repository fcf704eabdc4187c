//! The formats of `interval`. Days are kept apart from hours, because a day in a zone need not have 24.

use crate::fault::{Fault, Result};
use crate::format::{take, take_one_of, take_while, whole};
use crate::time::{DAY, MINUTE, take_clock, write_clock};
use isotherm_plan::value::{Exact, HOUR, Rounding, SECOND, Value};

#[derive(Clone, Copy, Default)]
pub(crate) struct Interval {
    months: i32,
    days: i32,
    micros: i64,
}

/// The names of each unit, and its months, days and microseconds.
const UNITS: [(&str, [i64; 3]); 9] = [
    ("y yr yrs year years", [12, 0, 0]),
    ("mon mons month months", [1, 0, 0]),
    ("w week weeks", [0, 7, 0]),
    ("d day days", [0, 1, 0]),
    ("h hr hrs hour hours", [0, 0, HOUR]),
    ("m min mins minute minutes", [0, 0, MINUTE]),
    ("s sec secs second seconds", [0, 0, SECOND]),
    ("ms msec msecs millisecond milliseconds", [0, 0, 1000]),
    ("us usec usecs microsecond microseconds", [0, 0, 1]),
];
/// The bits of the units that a time such as `02:00` specifies.
const CLOCK_UNITS: u16 = 0b1_1111_0000;

/// The whole part, and the rest with the same sign.
fn split(number: &Exact) -> Option<(i64, Exact)> {
    let whole =
        number.rounded(0, if number.sign().is_lt() { Rounding::Ceiling } else { Rounding::Floor });
    Some((whole.to_i64()?, number.plus(&whole.negated())))
}

/// The months, days and microseconds of the text of an interval.
pub fn interval_parts(text: &[u8]) -> Option<[i64; 3]> {
    let own = Interval::parse(text.trim_ascii()).ok()?;
    Some([own.months.into(), own.days.into(), own.micros])
}

impl Interval {
    /// Parses numbers with units and a time, as in `1 day -02:00 ago`, or the form `P1DT2H` of ISO 8601.
    pub fn parse(text: &[u8]) -> Result<Self> {
        let (is_iso, lower) = (text.starts_with(b"P"), text.to_ascii_lowercase());
        let past = lower.strip_suffix(b" ago").filter(|_| !is_iso);
        let rest = &mut past.unwrap_or(&lower);
        take_one_of(rest, if is_iso { b"p" } else { b"@" });
        let (mut sum, mut seen, mut is_iso_date) = (Self::default(), 0, is_iso);
        while !rest.trim_ascii_start().is_empty() {
            *rest = rest.trim_ascii_start();
            is_iso_date = is_iso_date && take_one_of(rest, b"t").is_none();
            let is_negative = (take_one_of(rest, b"+-") == Some(b'-')) != past.is_some();
            if !is_iso {
                *rest = rest.trim_ascii_start();
            }
            let start = *rest;
            let digits = take_while(rest, |byte| matches!(byte, b'.' | b'0'..=b'9'));
            let (count, length, units) = if rest.starts_with(b":") {
                *rest = start;
                (take_clock(rest)?.into(), [0, 0, 1], CLOCK_UNITS)
            } else {
                *rest = rest.trim_ascii_start();
                let name: &[u8] = match is_iso {
                    true => rest.split_off(..1).ok_or(Fault::Syntax)?,
                    false if rest.is_empty() => b"s",
                    false => take_while(rest, u8::is_ascii_alphabetic),
                };
                let name: &[u8] = if is_iso_date && name == b"m" { b"mon" } else { name };
                let at = UNITS
                    .iter()
                    .position(|unit| unit.0.split(' ').any(|own| own.as_bytes() == name));
                let (count, at) = Exact::parse(digits).zip(at).ok_or(Fault::Syntax)?;
                (count, UNITS[at].1, 1 << at)
            };
            // PostgreSQL rounds a fraction of a year to months, which would surprise the user.
            if seen & units != 0
                || (length[0] > 1 && count.times(&length[0].into()).to_i64().is_none())
            {
                return Err(Fault::Syntax);
            }
            seen |= units;
            sum = sum
                .plus(&if is_negative { count.negated() } else { count }, length)
                .ok_or(Fault::Range)?;
        }
        if seen == 0 { Err(Fault::Syntax) } else { Ok(sum) }
    }

    /// Adds `count` units of this `length`. A fraction carries over to the next smaller field, with 30 days in a month.
    fn plus(self, count: &Exact, length: [i64; 3]) -> Option<Self> {
        let [months, days, micros] = length.map(|own| count.times(&own.into()));
        let (months, rest) = split(&months)?;
        let (days, rest) = split(&days.plus(&rest.times(&30_i64.into())))?;
        let (micros, rest) = split(&micros.plus(&rest.times(&DAY.into())))?;
        let carry = i64::from(rest > Exact::new(5, 1)) - i64::from(rest < Exact::new(-5, 1));
        Some(Self {
            months: self.months.checked_add(months.try_into().ok()?)?,
            days: self.days.checked_add(days.try_into().ok()?)?,
            micros: self
                .micros
                .checked_add(micros)?
                .checked_add(carry)
                .filter(|sum| *sum > i64::MIN)?,
        })
    }

    pub fn receive(mut bytes: &[u8]) -> Result<Self> {
        match i64::from_be_bytes(take(&mut bytes)?) {
            // Printing this value as a time would overflow.
            i64::MIN => Err(Fault::Range),
            micros => Ok(Self {
                micros,
                days: i32::from_be_bytes(take(&mut bytes)?),
                months: i32::from_be_bytes(whole(bytes)?),
            }),
        }
    }

    /// The text that the planner reads.
    pub fn value(self) -> Value {
        let parts = [
            (self.months.into(), "months"),
            (self.days.into(), "days"),
            (self.micros, "microseconds"),
        ];
        let parts = parts.iter().filter(|(count, _)| *count != 0);
        let text = Vec::from_iter(parts.map(|(count, unit)| format!("{count} {unit}"))).join(" ");
        Value::text(if text.is_empty() { "0 seconds" } else { &text })
    }

    pub fn send(self, out: &mut Vec<u8>) {
        out.extend(self.micros.to_be_bytes());
        out.extend(self.days.to_be_bytes());
        out.extend(self.months.to_be_bytes());
    }

    pub fn write(self, out: &mut Vec<u8>) {
        // The sign of a part is also shown after a negative one.
        let lead = |previous: i32, count: i64| match (previous, count) {
            (0, ..0) => "-",
            (0, _) => "",
            (_, ..0) => " -",
            (..0, _) => " +",
            _ => " ",
        };
        let mut previous = 0;
        for (count, unit) in
            [(self.months / 12, "year"), (self.months % 12, "mon"), (self.days, "day")]
        {
            if count != 0 {
                let (lead, plural) =
                    (lead(previous, count.into()), if count == 1 { "" } else { "s" });
                out.extend(format!("{lead}{} {unit}{plural}", count.unsigned_abs()).bytes());
                previous = count;
            }
        }
        if previous == 0 || self.micros != 0 {
            out.extend(lead(previous, self.micros).bytes());
            write_clock(self.micros.unsigned_abs(), out);
        }
    }
}
