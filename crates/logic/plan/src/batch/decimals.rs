//! Columns of numbers whose digits have 64 bits each, but not at one scale. That is how programs print doubles.

use super::cell::{Cell, Cells};
use super::integers::write_number;
use super::layout::{Input, put_all};
use super::spellings::{self, FIRST_NULL, QUOTED, Spellings};
use crate::value::POWERS;
use std::ops::Range;

/// Bits of a spelling: `1.5e-7` has the first, `1.5E-7` the second too, and `1.5e-07` the third.
pub(crate) const SCIENTIFIC: u8 = 1;
const CAPITAL: u8 = 2;
const PADDED: u8 = 4;

/// A column whose cells are null or numbers. At least one is not null.
#[derive(Debug, Clone)]
pub struct DecimalColumn {
    pub(crate) digits: Box<[i64]>,
    pub(crate) places: Box<[u8]>,
    /// The most places.
    scale: u8,
    pub(crate) spellings: Spellings,
}

/// The digits, the places and the spelling of a JSON number that they determine.
#[inline]
fn number(text: &[u8]) -> Option<(i64, u8, u8)> {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    let (mut digits, mut point, mut end) = (0_i64, None, 0);
    while let Some(byte) = unsigned.get(end) {
        match byte.wrapping_sub(b'0') {
            digit @ ..=9 => digits = digits.checked_mul(10)?.checked_add(digit.into())?,
            _ if *byte == b'.' && point.is_none() => point = Some(end),
            _ => break,
        }
        end += 1;
    }
    let (exponent, spelling) = match unsigned.split_at(end) {
        ([] | [b'0', b'0'..=b'9', ..] | [b'.', ..] | [.., b'.'], _) => return None,
        (_, []) => (0, 0),
        (
            [b'1'..=b'9'] | [b'1'..=b'9', b'.', ..],
            [letter @ (b'e' | b'E'), b'-', exponent @ ..],
        ) => {
            let bits = if *letter == b'E' { SCIENTIFIC | CAPITAL } else { SCIENTIFIC };
            match *exponent {
                [ones @ b'0'..=b'9'] => (ones - b'0', bits),
                [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => {
                    (10 * (tens - b'0') + (ones - b'0'), bits | PADDED)
                }
                _ => return None,
            }
        }
        _ => return None,
    };
    let places =
        u8::try_from(point.map_or(0, |point| end - point - 1) + usize::from(exponent)).ok()?;
    if unsigned.len() == text.len() {
        Some((digits, places, spelling))
    } else {
        (digits != 0).then_some((-digits, places, spelling))
    }
}

impl DecimalColumn {
    /// The sum of 65,536 numbers below this one has 128 bits.
    pub(crate) const UNITS_END: u128 = 1 << 110;

    pub(super) fn of(cells: &Cells) -> Option<Self> {
        let parse = |cell| {
            let (text, wrapping) = spellings::unwrapped(cell);
            match number(text) {
                Some((digits, places, spelling)) => Some((digits, places, spelling | wrapping)),
                None => Some((0, 0, spellings::of_null(cell)?)),
            }
        };
        let (digits, places, spellings): (Vec<_>, Vec<_>, Vec<_>) =
            cells.iter().map(parse).collect::<Option<_>>()?;
        Self::pack(&digits, &places, &spellings)
    }

    /// Some rows of each column. `None` if their sizes differ too much, or all are null.
    pub(super) fn splice(runs: &[(&Self, Range<usize>)]) -> Option<Self> {
        let (mut digits, mut places, mut spellings) = (Vec::new(), Vec::new(), Vec::new());
        for (column, rows) in runs {
            digits.extend_from_slice(&column.digits[rows.clone()]);
            places.extend_from_slice(&column.places[rows.clone()]);
            column.spellings.append(rows.clone(), &mut spellings);
        }
        Self::pack(&digits, &places, &spellings)
    }

    /// The largest of the `places`. `None` if a number is too large at that scale.
    fn scale(digits: &[i64], places: &[u8]) -> Option<u8> {
        let scale = *places.iter().max().filter(|scale| usize::from(**scale) < POWERS.len())?;
        for (digits, places) in digits.iter().zip(places) {
            let factor = POWERS[usize::from(scale - places)].unsigned_abs();
            factor
                .checked_mul(digits.unsigned_abs().into())
                .filter(|units| *units < Self::UNITS_END)?;
        }
        Some(scale)
    }

    fn pack(digits: &[i64], places: &[u8], spellings: &[u8]) -> Option<Self> {
        let scale = Self::scale(digits, places)?;
        Some(Self {
            digits: digits.into(),
            places: places.into(),
            scale,
            spellings: Spellings::of(spellings)?,
        })
    }

    /// Whether any cell is a JSON string.
    pub fn has_quotes(&self) -> bool {
        self.spellings.have(QUOTED)
    }

    pub(super) fn count(&self) -> usize {
        self.digits.len()
    }

    /// The numbers of ascending `rows`, or of all, at one scale; and that scale. A null is 0.
    pub(crate) fn units(&self, rows: Option<&[u16]>) -> (Vec<i128>, u32) {
        let factors: [i128; 64] =
            std::array::from_fn(|places| POWERS[usize::from(self.scale).saturating_sub(places)]);
        let units = |(digits, places): (&i64, &u8)| {
            factors[usize::from(places % 64)].wrapping_mul((*digits).into())
        };
        let all = match rows {
            None => self.digits.iter().zip(&self.places).map(units).collect(),
            Some(rows) => rows
                .iter()
                .map(|row| usize::from(*row))
                .map(|row| units((&self.digits[row], &self.places[row])))
                .collect(),
        };
        (all, self.scale.into())
    }

    pub(super) fn cell<'a>(&self, row: usize, buffer: &'a mut Vec<u8>) -> Cell<'a> {
        let (digits, places, spelling) =
            (self.digits[row], self.places[row], self.spellings.get(row));
        spellings::wrapped(spelling, buffer, |text| {
            if spelling & SCIENTIFIC == 0 {
                return write_number(digits, places.into(), text);
            }
            let shown = digits.unsigned_abs().ilog10() as u8;
            write_number(digits, shown.into(), text);
            text.extend(if spelling & CAPITAL == 0 { b"e-" } else { b"E-" });
            text.extend((spelling & PADDED != 0).then_some(b'0' + (places - shown) / 10));
            text.push(b'0' + (places - shown) % 10);
        })
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_all(out, &self.digits, i64::to_le_bytes);
        out.extend_from_slice(&self.places);
        self.spellings.encode(out);
    }

    pub(super) fn decode(input: &mut Input<'_>, rows: usize) -> Option<Self> {
        let (digits, places) = (input.items(rows, i64::from_le_bytes)?, input.bytes(rows)?);
        let spellings = Spellings::decode(input, rows)?;
        let can_be_spelled = |row: usize| {
            spellings.get(row) & (FIRST_NULL | SCIENTIFIC) != SCIENTIFIC
                || digits[row]
                    .unsigned_abs()
                    .checked_ilog10()
                    .is_some_and(|shown| shown <= places[row].into())
        };
        let is_valid = !spellings.have(SCIENTIFIC) || (0..rows).all(can_be_spelled);
        let scale = Self::scale(&digits, places).filter(|_| is_valid)?;
        Some(Self { digits, places: places.into(), scale, spellings })
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.digits) + self.places.len() + self.spellings.heap_bytes()
    }
}
