//! Columns of numbers or dates, as integers of the smallest width. They keep the spelling of every cell.

use super::cell::{Cell, Cells, NULLS};
use super::layout::{Input, put_all};
use super::packed::Packed;
use super::spellings::{self, FIRST_NULL, QUOTED, Spellings};
use crate::value::{DAY, Exact, Time, Value};
use std::ops::{Range, RangeInclusive};

/// Most digits that always fit into 64 bits.
const DIGITS_MAX: usize = 18;

/// What integers stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Meaning {
    /// Numbers with this count of decimal places.
    Scaled(u32),
    /// Text of the form `YYYY-MM-DD`, as days since 1970.
    DateText,
    /// Times since 1970.
    Time {
        /// The microseconds of one unit.
        step: i64,
        /// Whether they are dates.
        is_date: bool,
    },
}

impl Meaning {
    /// The value that an integer stands for.
    #[inline]
    pub fn value(self, integer: i64) -> Value {
        match self {
            Self::Scaled(scale) => Value::Number(Exact::new(integer.into(), scale)),
            Self::DateText => Value::text(date_text(integer)),
            Self::Time { step, is_date } => {
                Value::Time((integer * step, is_date).try_into().expect("between two times"))
            }
        }
    }

    /// The microseconds of one unit, and whether they are dates. `None` for numbers.
    pub(crate) fn time(self) -> Option<(i64, bool)> {
        match self {
            Self::Scaled(_) => None,
            Self::DateText => Some((DAY, true)),
            Self::Time { step, is_date } => Some((step, is_date)),
        }
    }

    /// What the integers stand for as [ordinals](Value::ordinal).
    pub(crate) fn ordinal(self) -> Self {
        self.time().map_or(self, |(step, _)| Self::Time { step, is_date: false })
    }
}

fn date_text(days: i64) -> [u8; 10] {
    Time::of_days(days).expect("between two parsed dates").date_text()
}

/// A column whose cells are null, or all numbers, or all dates. At least one is not null.
#[derive(Debug, Clone)]
pub struct IntegerColumn {
    meaning: Meaning,
    min: i64,
    max: i64,
    /// The distance of each integer from the smallest.
    offsets: Packed,
    /// The low bits are the places of a number.
    pub(crate) spellings: Spellings,
}

/// Digits and places of a JSON number that they determine: not `-0`, and without an exponent.
#[inline]
fn number(text: &[u8]) -> Option<(i64, u8)> {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    if unsigned.len() > DIGITS_MAX
        || matches!(unsigned, [] | [b'0', b'0'..=b'9', ..] | [b'.', ..] | [.., b'.'])
    {
        return None;
    }
    let (mut units, mut places) = (0_i64, 0);
    for (at, byte) in unsigned.iter().enumerate() {
        match byte.wrapping_sub(b'0') {
            digit @ ..=9 => units = units.wrapping_mul(10).wrapping_add(digit.into()),
            _ if *byte == b'.' && places == 0 => places = (unsigned.len() - at - 1) as u8,
            _ => return None,
        }
    }
    if unsigned.len() == text.len() {
        Some((units, places))
    } else {
        (units != 0).then_some((-units, places))
    }
}

/// Appends `units / 10^places`.
pub(super) fn write_number(units: i64, places: usize, text: &mut Vec<u8>) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(units.unsigned_abs());
    text.extend((units < 0).then_some(b'-'));
    text.extend(std::iter::repeat_n(b'0', (places + 1).saturating_sub(digits.len())));
    text.extend(digits.as_bytes());
    if places > 0 {
        text.insert(text.len() - places, b'.');
    }
}

#[inline]
fn date(text: &[u8]) -> Option<(i64, u8)> {
    Some((Time::parse_date(text)?.days(), 0))
}

impl IntegerColumn {
    pub(super) fn of(cells: &Cells) -> Option<Self> {
        let first = cells.iter().find(|cell| !NULLS.contains(cell))?;
        let has_dates = date(spellings::unwrapped(first).0).is_some();
        let (mut integers, mut spellings) =
            (Vec::with_capacity(cells.count()), Vec::with_capacity(cells.count()));
        let mut scale = 0;
        for cell in cells.iter() {
            let (text, wrapping) = spellings::unwrapped(cell);
            let parsed = if has_dates { date(text) } else { number(text) };
            let (integer, places) = parsed.unwrap_or_default();
            integers.push(integer);
            spellings.push(if parsed.is_some() {
                places | wrapping
            } else {
                spellings::of_null(cell)?
            });
            scale = scale.max(places);
        }
        for (integer, spelling) in integers.iter_mut().zip(&spellings) {
            if *spelling < FIRST_NULL && spelling % QUOTED != scale {
                *integer = integer.checked_mul(10_i64.pow((scale - spelling % QUOTED).into()))?;
            }
        }
        let meaning = if has_dates { Meaning::DateText } else { Meaning::Scaled(scale.into()) };
        Self::pack(meaning, &integers, &spellings)
    }

    /// Some rows of each column. `None` if their meanings differ, or all are null.
    pub(super) fn splice(runs: &[(&Self, Range<usize>)]) -> Option<Self> {
        let (meaning, count) = (runs.first()?.0.meaning, runs.iter().map(|run| run.1.len()).sum());
        let (mut integers, mut spellings) = (Vec::with_capacity(count), Vec::with_capacity(count));
        for (column, rows) in runs {
            if column.meaning != meaning {
                return None;
            }
            column
                .offsets
                .append(rows.clone(), &mut integers, |offset| column.min.wrapping_add(offset));
            column.spellings.append(rows.clone(), &mut spellings);
        }
        Self::pack(meaning, &integers, &spellings)
    }

    /// `None` if all are null.
    pub(super) fn pack(meaning: Meaning, integers: &[i64], spellings: &[u8]) -> Option<Self> {
        let present =
            integers.iter().zip(spellings).filter(|(_, spelling)| **spelling < FIRST_NULL);
        let (min, max) = present.fold((i64::MAX, i64::MIN), |(min, max), (integer, _)| {
            (min.min(*integer), max.max(*integer))
        });
        // After a splice, a null could otherwise carry the value of a deleted row to the disk.
        let integers = integers
            .iter()
            .zip(spellings)
            .map(|(integer, spelling)| if *spelling < FIRST_NULL { *integer } else { 0 });
        let spellings = Spellings::of(spellings)?;
        // The integer of a null is any within the bounds, so that loops need not skip it.
        let offsets = integers.map(|integer| integer.max(min).min(max).abs_diff(min));
        Some(Self { meaning, min, max, offsets: Packed::of(offsets, max.abs_diff(min)), spellings })
    }

    /// What the integers stand for.
    pub fn meaning(&self) -> Meaning {
        self.meaning
    }

    /// The smallest and the largest integer.
    pub fn bounds(&self) -> (i64, i64) {
        (self.min, self.max)
    }

    /// Whether any cell is null.
    pub fn has_nulls(&self) -> bool {
        self.spellings.has_nulls
    }

    pub(super) fn count(&self) -> usize {
        self.offsets.count()
    }

    #[inline]
    pub(crate) fn integer(&self, row: usize) -> i64 {
        self.min.wrapping_add(self.offsets.get(row))
    }

    /// The integers of ascending `rows`, or of all.
    pub(crate) fn integers(&self, rows: Option<&[u16]>) -> Vec<i64> {
        let min = self.min;
        self.offsets.map(rows, move |offset| min.wrapping_add(offset))
    }

    /// Whether each of `rows`, or of all, is null. `None` if the column has no nulls.
    pub(crate) fn nulls(&self, rows: Option<&[u16]>) -> Option<Vec<bool>> {
        self.spellings.nulls(rows)
    }

    /// For each row, `inside` if its integer is in `range`, which lies within the bounds.
    pub(crate) fn classify(&self, range: RangeInclusive<i64>, inside: u8, outside: u8) -> Vec<u8> {
        let (start, end) = range.into_inner();
        self.offsets.classify((start.abs_diff(self.min), end.abs_diff(start)), inside, outside)
    }

    pub(super) fn cell<'a>(&self, row: usize, buffer: &'a mut Vec<u8>) -> Cell<'a> {
        let (spelling, integer) = (self.spellings.get(row), self.integer(row));
        let places = spelling % QUOTED;
        spellings::wrapped(spelling, buffer, |text| match self.meaning {
            Meaning::Scaled(scale) => {
                write_number(integer / 10_i64.pow(scale - u32::from(places)), places.into(), text)
            }
            _ => text.extend(date_text(integer)),
        })
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend(match self.meaning {
            Meaning::Scaled(scale) => [0, scale as u8],
            Meaning::DateText => [1, 0],
            Meaning::Time { step, .. } => [2, step.ilog10() as u8],
        });
        put_all(out, &[self.min, self.max], i64::to_le_bytes);
        self.offsets.encode(out);
        self.spellings.encode(out);
    }

    pub(super) fn decode(input: &mut Input<'_>, rows: usize) -> Option<Self> {
        let meaning = match input.array()? {
            [0, scale] if usize::from(scale) <= DIGITS_MAX => Meaning::Scaled(scale.into()),
            [1, 0] => Meaning::DateText,
            [2, zeros @ (0 | 3 | 6)] => {
                Meaning::Time { step: 10_i64.pow(zeros.into()), is_date: false }
            }
            _ => return None,
        };
        let (min, max) = (input.integer()?, input.integer()?);
        let offsets = Packed::decode(input, rows, max.abs_diff(min))?;
        let spellings = Spellings::decode(input, rows)?;
        let time = |units: i64| Time::of_micros(units.checked_mul(meaning.time()?.0)?);
        let is_valid = match meaning {
            Meaning::Scaled(scale) => spellings.all(|own| own % QUOTED <= scale as u8),
            _ => time(min).and(time(max)).is_some(),
        };
        (is_valid && min <= max).then_some(Self { meaning, min, max, offsets, spellings })
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.spellings.heap_bytes() + self.offsets.heap_bytes()
    }
}
