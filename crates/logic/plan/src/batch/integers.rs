//! Columns of numbers or dates, as integers of the smallest width. They keep the spelling of every cell.

use super::cell::{Cell, Cells, NULLS};
use crate::simd;
use crate::value::{Exact, Time, Value};
use std::ops::{Range, RangeInclusive};

/// So many digits always fit into 64 bits.
const DIGITS_MAX: usize = 18;
/// Spellings from this one on stand for the [`NULLS`].
const FIRST_NULL: u8 = 0x80;
/// Set in the spelling of a [`Cell::Plain`]. The bits below are the places of a number.
const PLAIN: u8 = 0x40;

/// What integers stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Meaning {
    /// Numbers with so many decimal places.
    Scaled(u32),
    /// Text of the form `YYYY-MM-DD`, as days since 1970.
    DateText,
}

impl Meaning {
    /// The value that an integer stands for.
    #[inline]
    pub fn value(self, integer: i64) -> Value {
        match self {
            Self::Scaled(scale) => Value::Number(Exact::new(integer.into(), scale)),
            Self::DateText => Value::text(date_text(integer)),
        }
    }
}

fn date_text(days: i64) -> [u8; 10] {
    Time::of_days(days).expect("between two parsed dates").date_text()
}

/// The distance of each integer from the smallest.
#[derive(Debug, Clone)]
enum Offsets {
    U8(Vec<u8>),
    U16(Vec<u16>),
    U32(Vec<u32>),
    U64(Vec<u64>),
}

/// Compiles `$body` once for each width.
macro_rules! each_width {
    ($all:expr, $offsets:ident => $body:expr) => {
        match $all {
            Offsets::U8($offsets) => $body,
            Offsets::U16($offsets) => $body,
            Offsets::U32($offsets) => $body,
            Offsets::U64($offsets) => $body,
        }
    };
}

/// A column whose cells are null, or all numbers, or all dates. At least one is not null.
#[derive(Debug, Clone)]
pub struct IntegerColumn {
    meaning: Meaning,
    min: i64,
    max: i64,
    offsets: Offsets,
    /// How each cell is spelled; a single entry if all agree.
    spellings: Vec<u8>,
    has_nulls: bool,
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

#[inline]
fn date(cell: Cell<'_>) -> Option<(i64, u8)> {
    let (Cell::Json([b'"', text @ .., b'"']) | Cell::Plain(text)) = cell else { return None };
    Some((Time::parse_date(text)?.days(), 0))
}

impl IntegerColumn {
    pub(super) fn of(cells: &Cells) -> Option<Self> {
        let has_dates = date(cells.iter().find(|cell| !NULLS.contains(cell))?).is_some();
        let (mut integers, mut spellings) =
            (Vec::with_capacity(cells.count()), Vec::with_capacity(cells.count()));
        let mut scale = 0;
        for cell in cells.iter() {
            let parsed = if has_dates { date(cell) } else { cell.bytes().and_then(number) };
            let (integer, places) = parsed.unwrap_or_default();
            integers.push(integer);
            spellings.push(match (parsed, cell) {
                (None, _) => FIRST_NULL + NULLS.iter().position(|null| *null == cell)? as u8,
                (_, Cell::Plain(_)) => places | PLAIN,
                _ => places,
            });
            scale = scale.max(places);
        }
        let (mut min, mut max) = (i64::MAX, i64::MIN);
        for (integer, spelling) in
            integers.iter_mut().zip(&spellings).filter(|(_, spelling)| **spelling < FIRST_NULL)
        {
            if spelling % PLAIN != scale {
                *integer = integer.checked_mul(10_i64.pow((scale - spelling % PLAIN).into()))?;
            }
            (min, max) = (min.min(*integer), max.max(*integer));
        }
        let meaning = if has_dates { Meaning::DateText } else { Meaning::Scaled(scale.into()) };
        Some(Self::pack(meaning, &integers, (min, max), spellings))
    }

    /// Some rows of each column. `None` if their meanings differ, or all are null.
    pub(super) fn splice(runs: &[(&Self, Range<usize>)]) -> Option<Self> {
        let (meaning, count) = (runs.first()?.0.meaning, runs.iter().map(|run| run.1.len()).sum());
        let (mut integers, mut spellings) = (Vec::with_capacity(count), Vec::with_capacity(count));
        for (column, rows) in runs {
            if column.meaning != meaning {
                return None;
            }
            each_width!(&column.offsets, offsets => {
                integers.extend(offsets[rows.clone()].iter().map(|offset| column.min.wrapping_add(*offset as i64)));
            });
            match column.spellings[..] {
                [only] => spellings.resize(integers.len(), only),
                ref each => spellings.extend_from_slice(&each[rows.clone()]),
            }
        }
        let present =
            integers.iter().zip(&spellings).filter(|(_, spelling)| **spelling < FIRST_NULL);
        let (min, max) = present.fold((i64::MAX, i64::MIN), |(min, max), (integer, _)| {
            (min.min(*integer), max.max(*integer))
        });
        (min <= max).then(|| Self::pack(meaning, &integers, (min, max), spellings))
    }

    fn pack(
        meaning: Meaning,
        integers: &[i64],
        (min, max): (i64, i64),
        mut spellings: Vec<u8>,
    ) -> Self {
        // The integer of a null is any within the bounds, so that loops need not skip it.
        let offsets = integers.iter().map(|integer| (*integer).max(min).min(max).abs_diff(min));
        let offsets = match max.abs_diff(min) {
            ..=0xff => Offsets::U8(offsets.map(|offset| offset as u8).collect()),
            0x100..=0xffff => Offsets::U16(offsets.map(|offset| offset as u16).collect()),
            0x1_0000..=0xffff_ffff => Offsets::U32(offsets.map(|offset| offset as u32).collect()),
            _ => Offsets::U64(offsets.collect()),
        };
        if spellings[1..] == spellings[..spellings.len() - 1] {
            spellings = vec![spellings[0]];
        }
        let has_nulls = spellings.iter().any(|spelling| *spelling >= FIRST_NULL);
        Self { meaning, min, max, offsets, spellings, has_nulls }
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
        self.has_nulls
    }

    /// Whether equal integers are equal cells.
    pub(crate) fn has_one_spelling(&self) -> bool {
        self.spellings.len() == 1
    }

    /// The integers of ascending `rows`, or of all.
    pub(crate) fn integers(&self, rows: Option<&[u16]>) -> Vec<i64> {
        let min = self.min;
        each_width!(&self.offsets, offsets => match rows {
            None => simd::map(offsets, move |offset| min.wrapping_add(offset as i64)),
            Some(rows) => simd::gather(offsets, rows, move |offset| min.wrapping_add(offset as i64)),
        })
    }

    /// Whether each of `rows`, or of all, is null. `None` if the column has no nulls.
    pub(crate) fn nulls(&self, rows: Option<&[u16]>) -> Option<Vec<bool>> {
        self.has_nulls.then(|| match rows {
            None => self.spellings.iter().map(|spelling| *spelling >= FIRST_NULL).collect(),
            Some(rows) => simd::gather(&self.spellings, rows, |spelling| spelling >= FIRST_NULL),
        })
    }

    /// For each row, `inside` if its integer is in `range`, which lies within the bounds. It reads the narrow form.
    pub(crate) fn classify(&self, range: RangeInclusive<i64>, inside: u8, outside: u8) -> Vec<u8> {
        let (start, width) =
            (range.start().abs_diff(self.min), range.end().abs_diff(*range.start()));
        each_width!(&self.offsets, offsets => {
            simd::map(offsets, move |offset| simd::choose(offset.wrapping_sub(start as _) <= width as _, inside, outside))
        })
    }

    pub(super) fn cell<'a>(&self, row: usize, text: &'a mut Vec<u8>) -> Cell<'a> {
        let spelling = self.spellings[if self.has_one_spelling() { 0 } else { row }];
        if let Some(null) = spelling.checked_sub(FIRST_NULL) {
            return NULLS[usize::from(null)];
        }
        let integer =
            self.min.wrapping_add(each_width!(&self.offsets, offsets => offsets[row] as i64));
        let (is_plain, places) = (spelling >= PLAIN, usize::from(spelling % PLAIN));
        text.clear();
        match self.meaning {
            Meaning::DateText => {
                let quote = (!is_plain).then_some(b'"');
                text.extend(quote.into_iter().chain(date_text(integer)).chain(quote));
            }
            Meaning::Scaled(scale) => {
                let mut buffer = itoa::Buffer::new();
                let digits =
                    buffer.format(integer.unsigned_abs() / 10_u64.pow(scale - places as u32));
                text.extend((integer < 0).then_some(b'-'));
                text.extend(std::iter::repeat_n(b'0', (places + 1).saturating_sub(digits.len())));
                text.extend(digits.as_bytes());
                if places > 0 {
                    text.insert(text.len() - places, b'.');
                }
            }
        }
        if is_plain { Cell::Plain(text) } else { Cell::Json(text) }
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.spellings.capacity() + each_width!(&self.offsets, offsets => size_of_val(&offsets[..]))
    }
}
